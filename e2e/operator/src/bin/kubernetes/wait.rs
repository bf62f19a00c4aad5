//! Waits for conditions, and prints progress.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};

const POLL: Duration = Duration::from_millis(50);

/// Polls until the condition is true. Fails after `timeout` with an error that says what it waited for.
pub fn until(what: &str, timeout: Duration, mut probe: impl FnMut() -> bool) -> Result<()> {
    let start = Instant::now();
    while !probe() {
        if start.elapsed() > timeout {
            bail!("timed out after {} s while waiting until {what}", timeout.as_secs());
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}

/// Prints lines that begin with the seconds since `up` began.
pub struct Progress(Instant);

impl Progress {
    pub fn start() -> Self {
        Self(Instant::now())
    }
    pub fn print(&self, text: &str) {
        println!("{:6.1} s  {text}", self.0.elapsed().as_secs_f64());
    }
}
