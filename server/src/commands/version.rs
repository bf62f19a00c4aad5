//! `--version`. The first line is the same as etcd's, because scripts parse it.

use std::io::Write;
use std::process::ExitCode;

use crate::config::ETCD_VERSION;

pub fn print() -> ExitCode {
    // The reader may have closed the pipe after the first line, as `head` does.
    let _ = write(&mut std::io::stdout());
    ExitCode::SUCCESS
}

/// `etcdutl version`.
pub fn print_as_etcdutl() -> ExitCode {
    let version = compatibility_version();
    let api = version.rsplit_once('.').map_or(version.as_str(), |(api, _)| api);
    let own = env!("CARGO_PKG_VERSION");
    let _ = writeln!(
        std::io::stdout(),
        "etcdutl version: {version}\nAPI version: {api}\nTaffrail Version: {own}"
    );
    ExitCode::SUCCESS
}

fn compatibility_version() -> String {
    std::env::var("ETCD_COMPATIBILITY_VERSION").unwrap_or_else(|_| ETCD_VERSION.to_owned())
}

fn write(to: &mut impl Write) -> std::io::Result<()> {
    writeln!(to, "etcd Version: {}", compatibility_version())?;
    writeln!(to, "Git SHA: {}", option_env!("TAFFRAIL_GIT_SHA").unwrap_or("unknown"))?;
    writeln!(to, "Go Version: none")?;
    writeln!(to, "Go OS/Arch: {}/{}", std::env::consts::OS, std::env::consts::ARCH)?;
    writeln!(to, "Taffrail Version: {}", env!("CARGO_PKG_VERSION"))?;
    Ok(())
}
