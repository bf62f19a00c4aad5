//! Paths of the programs that tests run.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// The program under test: `TAFFRAIL_BIN`, or `taffrail` of the same build as this test.
pub fn taffrail() -> &'static Path {
    static FOUND: OnceLock<PathBuf> = OnceLock::new();
    FOUND.get_or_init(|| std::env::var_os("TAFFRAIL_BIN").map_or_else(|| build("taffrail"), PathBuf::from))
}

/// The kubectl plugin of the same build as this test.
pub fn plugin() -> &'static Path {
    static FOUND: OnceLock<PathBuf> = OnceLock::new();
    FOUND.get_or_init(|| build("kubectl-taffrail"))
}

/// Returns false if the program under test is etcd, run to check the tests themselves.
pub fn is_taffrail() -> bool {
    taffrail().file_name().is_some_and(|name| name == "taffrail")
}

/// Returns a program of `e2e/tools/build`, if it was built.
pub fn tool(name: &str) -> Option<PathBuf> {
    let default = || profile_dir().parent().map(|target| target.join("tools/bin"));
    let dir = std::env::var_os("TAFFRAIL_TOOLS").map(PathBuf::from).or_else(default)?;
    Some(dir.join(name)).filter(|path| path.is_file())
}

/// Returns a program of `e2e/tools/build`, or panics. Mark the calling test with `#[ignore = "needs etcd"]`, so that it
/// shows as ignored by default and fails in CI if the program is missing.
pub fn required(name: &str) -> PathBuf {
    tool(name).unwrap_or_else(|| panic!("{name} is missing: run `e2e/tools/build etcd previous-etcd`"))
}

/// Returns the newest upstream etcd. See [`required`].
pub fn etcd() -> PathBuf {
    required("upstream/etcd")
}

/// Like [`releases`], but the two newest releases are [`required`].
pub fn required_releases(name: &str) -> Vec<PathBuf> {
    required(name);
    required(&format!("3.6/{name}"));
    releases(name)
}

/// Returns a program of each release of etcd that is there, the newest first.
pub fn releases(name: &str) -> Vec<PathBuf> {
    let paths = ["", "3.6/", "3.5/", "3.4/"].map(|release| format!("{release}{name}"));
    paths.iter().filter_map(|path| tool(path)).collect()
}

/// Builds a binary, because cargo builds a package's programs only for that package's own tests. If nothing has changed,
/// cargo only compares file times.
fn build(name: &str) -> PathBuf {
    let dir = profile_dir();
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or("cargo".into()));
    cargo
        .args(["build-for-tests", "--quiet", "--bin", name])
        .current_dir(env!("CARGO_MANIFEST_DIR"));
    // The folder of the profile `dev` is called debug.
    if let Some(profile) = dir.file_name().filter(|name| *name != "debug") {
        cargo.arg("--profile").arg(profile);
    }
    // Cargo sets these variables for the package of this test, and build scripts depend on them. With them, this build and
    // builds from a shell would invalidate most of each other's dependencies.
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("CARGO_MANIFEST_") || name.to_string_lossy().starts_with("CARGO_PKG_") {
            cargo.env_remove(name);
        }
    }
    let built = cargo.status().is_ok_and(|status| status.success());
    let program = dir.join(name);
    assert!(built && program.is_file(), "cannot build {}", program.display());
    program
}

/// Returns `target/debug`, `target/release` or `target/dist`, whichever this program was built into.
pub fn profile_dir() -> PathBuf {
    let this = std::env::current_exe().expect("a running program has a path");
    let dir = this.parent().expect("a program lies in a folder");
    // Tests are in a sub-folder.
    let profile = dir.parent().filter(|_| dir.ends_with("deps"));
    profile.unwrap_or(dir).to_path_buf()
}
