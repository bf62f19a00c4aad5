//! Stops a cluster.

use std::process::ExitCode;

use anyhow::{Context, Result, ensure};

use crate::state::State;
use crate::{cgroup, host, namespaces};

/// Also cleans up after an `up` that failed halfway. Only a folder that `up` created is deleted.
pub fn down(state: &State, wipe: bool) -> Result<ExitCode> {
    ensure!(
        !namespaces::is_inside(),
        "`down` cannot run inside the cluster: run it outside"
    );
    host::require_root()?;
    namespaces::destroy(state, "cluster")?;
    cgroup::remove(&cgroup::name(state))?;
    if !cgroup::any_left() {
        host::restore_sysctls()?;
    }
    for folder in ["pid", "hold"] {
        remove(state, folder)?;
    }
    if wipe && state.exists("options.json") {
        std::fs::remove_dir_all(state.dir()).with_context(|| format!("cannot delete {}", state.dir().display()))?;
    }
    Ok(ExitCode::SUCCESS)
}

fn remove(state: &State, folder: &str) -> Result<()> {
    let path = state.path(folder);
    if path.exists() {
        std::fs::remove_dir_all(&path).with_context(|| format!("cannot delete {}", path.display()))?;
    }
    Ok(())
}
