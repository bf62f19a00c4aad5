//! Runs helm.

use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::command::{expect_success, run};

/// Keeps helm's files in a temporary folder, so that those of the user are neither read nor written.
pub struct Helm {
    home: TempDir,
}

impl Helm {
    #[expect(clippy::new_without_default, reason = "it creates a folder")]
    pub fn new() -> Self {
        let home = tempfile::tempdir().expect("a temporary folder can be created");
        Self { home }
    }

    /// Runs helm and returns its output. `args` are separated by white space. Panics if it fails.
    pub async fn run(&self, args: &str) -> String {
        let path = |name: &str| format!("{name}={}", self.home.path().join(name).display());
        let variables = ["HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME"].map(path);
        let mut command: Vec<&str> = variables.iter().map(String::as_str).collect();
        command.push("helm");
        command.extend(args.split_whitespace());
        expect_success(run("env", &command, None).await)
    }

    /// Copies one of the repository's charts, so that a test can change it.
    pub fn copy(&self, chart: &str) -> PathBuf {
        let target = self.home.path().join(chart);
        copy(&Self::chart(chart), &target).expect("the chart can be copied");
        target
    }

    pub fn chart(chart: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../charts").join(chart)
    }
}

fn copy(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let to = to.join(entry.file_name());
        match entry.file_type()?.is_dir() {
            true => copy(&entry.path(), &to)?,
            false => drop(std::fs::copy(entry.path(), to)?),
        }
    }
    Ok(())
}
