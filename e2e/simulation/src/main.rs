//! Simulates a whole cluster in one process, again and again with other seeds, and checks what its clients see.

#[cfg(target_os = "linux")]
mod bugs;
#[cfg(target_os = "linux")]
mod cli;

#[cfg(target_os = "linux")]
fn main() -> anyhow::Result<std::process::ExitCode> {
    cli::main()
}

#[cfg(not(target_os = "linux"))]
fn main() -> anyhow::Result<()> {
    anyhow::bail!("the simulation intercepts Linux system calls: run it in a Linux container or virtual machine")
}
