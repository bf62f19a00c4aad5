//! The folder with a cluster's data, configuration and logs.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::args::ClusterOptions;

pub struct State(PathBuf);

impl State {
    pub fn open(path: &Path) -> Result<Self> {
        Ok(Self(std::path::absolute(path)?))
    }
    pub fn dir(&self) -> &Path {
        &self.0
    }
    pub fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
    /// Returns the path as text, for command lines and configuration.
    pub fn text(&self, name: &str) -> String {
        self.path(name).display().to_string()
    }
    pub fn folder(&self, name: &str) -> Result<PathBuf> {
        let path = self.path(name);
        fs::create_dir_all(&path).with_context(|| format!("cannot create {}", path.display()))?;
        Ok(path)
    }
    pub fn write(&self, name: &str, content: &str) -> Result<PathBuf> {
        let path = self.path(name);
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder)?;
        }
        fs::write(&path, content).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(path)
    }
    pub fn read(&self, name: &str) -> Result<String> {
        let path = self.path(name);
        fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))
    }
    pub fn exists(&self, name: &str) -> bool {
        self.path(name).exists()
    }
    pub fn remove_file(&self, name: &str) {
        // A missing file is fine.
        let _ = fs::remove_file(self.path(name));
    }

    pub fn save_options(&self, options: &ClusterOptions) -> Result<()> {
        self.write("options.json", &serde_json::to_string_pretty(options)?)?;
        Ok(())
    }
    pub fn options(&self) -> Result<ClusterOptions> {
        let text = self
            .read("options.json")
            .context("there is no cluster: start one with `kubernetes up`")?;
        Ok(serde_json::from_str(&text)?)
    }
    pub fn kubeconfig(&self) -> String {
        self.text("admin.kubeconfig")
    }
}
