//! Small disks that can be filled, one for each member.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Free space on a disk that counts as full.
const FREE_BYTES: u64 = 4 << 10;
const FILL_ATTEMPTS_MAX: u32 = 10;

/// A tmpfs, mounted in the mount namespace of this process so that it disappears with the process.
pub struct Disk {
    path: PathBuf,
    size_bytes: u64,
    full: bool,
}

impl Disk {
    pub fn mount(path: &Path, size_bytes: u64) -> Result<Self> {
        std::fs::create_dir_all(path)?;
        let disk = Self {
            path: path.to_path_buf(),
            size_bytes,
            full: false,
        };
        disk.run(&["-t", "tmpfs", "-o", &format!("size={size_bytes}"), "taffrail"])?;
        Ok(disk)
    }

    /// Shrinks the disk to its contents, which has the effect of a large file but takes no memory. This fails if the
    /// member writes in the meantime, so each attempt leaves more space.
    pub fn fill(&mut self) -> Result<()> {
        self.full = true;
        let mut result = Ok(());
        for attempt in 0..FILL_ATTEMPTS_MAX {
            let size = used_bytes(&self.path)? + (FREE_BYTES << attempt);
            result = self.resize(size);
            if result.is_ok() {
                break;
            }
        }
        result
    }

    pub fn free(&mut self) -> Result<()> {
        if std::mem::take(&mut self.full) {
            self.resize(self.size_bytes)?;
        }
        Ok(())
    }

    fn resize(&self, bytes: u64) -> Result<()> {
        self.run(&["-o", &format!("remount,size={bytes}")])
    }

    fn run(&self, args: &[&str]) -> Result<()> {
        let output = Command::new("mount").args(args).arg(&self.path).output();
        let output = output.context("the program `mount` can be run")?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "mount {args:?} failed: {errors}");
        Ok(())
    }
}

fn used_bytes(path: &Path) -> Result<u64> {
    let output = Command::new("df").args(["--output=used", "-B1"]).arg(path).output();
    let output = output.context("the program `df` can be run")?;
    let text = String::from_utf8_lossy(&output.stdout);
    let used = text.lines().nth(1).and_then(|line| line.trim().parse().ok());
    used.context("df prints the used space")
}
