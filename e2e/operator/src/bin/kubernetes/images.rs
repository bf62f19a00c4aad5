//! Imports images from docker-archives. Nothing is pulled.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::namespaces;
use crate::node::Node;
use crate::state::State;

/// Returns all archives of a folder.
pub fn archives(folder: &Path) -> Result<Vec<PathBuf>> {
    let entries =
        std::fs::read_dir(folder).with_context(|| format!("cannot read the images in {}", folder.display()))?;
    let mut paths: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "tar"));
    paths.sort();
    Ok(paths)
}

/// Imports archives on every running node.
pub fn load(state: &State, archives: &[PathBuf]) -> Result<()> {
    let nodes = (1..=state.options()?.nodes).map(|number| Node::new(state, number));
    for node in nodes.filter(|node| namespaces::holder(state, &node.name()).is_some()) {
        for archive in archives {
            let path = std::path::absolute(archive)?.display().to_string();
            node.import(&path)
                .with_context(|| format!("{path} on {}", node.name()))?;
        }
    }
    Ok(())
}
