//! Runs commands.

use std::process::Stdio;

use tokio::io::AsyncWriteExt;
use tokio::process::Command;

/// A command that failed.
#[derive(Debug, thiserror::Error)]
#[error("{command}: {stderr}")]
pub struct CommandError {
    pub command: String,
    pub stderr: String,
}

/// Runs a command to its end and returns its output.
pub async fn run(program: &str, args: &[&str], input: Option<&str>) -> Result<String, CommandError> {
    let fail = |stderr: String| CommandError {
        command: format!("{program} {}", args.join(" ")),
        stderr,
    };
    let mut command = Command::new(program);
    command.args(args).kill_on_drop(true);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().map_err(|error| fail(error.to_string()))?;
    if let Some(mut stdin) = child.stdin.take() {
        let written = stdin.write_all(input.unwrap_or_default().as_bytes()).await;
        written.map_err(|error| fail(error.to_string()))?;
    }
    let output = child
        .wait_with_output()
        .await
        .map_err(|error| fail(error.to_string()))?;
    if !output.status.success() {
        return Err(fail(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Runs kubectl. `args` are separated by white space, so none of them can contain any.
pub(crate) async fn kubectl(args: &str, input: Option<&str>) -> Result<String, CommandError> {
    run("kubectl", &args.split_whitespace().collect::<Vec<_>>(), input).await
}

/// Panics with the command and its error output if it failed.
pub(crate) fn expect_success(result: Result<String, CommandError>) -> String {
    result.unwrap_or_else(|error| panic!("{error}"))
}
