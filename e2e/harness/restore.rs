//! Sub-commands of Taffrail and etcd's tools that work on snapshot files.

use std::path::Path;
use std::process::Command;

use crate::{Exit, Member, program};

/// Runs a program until it ends.
pub fn run(program: &Path, args: &[&str]) -> Exit {
    let output = Command::new(program).args(args).output();
    let output = output.expect("the program can be run");
    let log = [output.stdout, output.stderr].concat();
    Exit {
        code: output.status.code(),
        log: String::from_utf8_lossy(&log).into_owned(),
    }
}

impl Exit {
    /// Returns what a program printed that must have succeeded.
    pub fn success(self) -> String {
        assert_eq!(self.code, Some(0), "{}", self.log);
        self.log
    }
}

/// The program with `snapshot restore`: Taffrail itself, or etcdutl if the program under test is etcd.
pub fn snapshot_tool() -> Option<std::path::PathBuf> {
    if program::is_taffrail() {
        Some(program::taffrail().to_path_buf())
    } else {
        program::tool("etcdutl")
    }
}

impl Member {
    /// Creates the data directory from a snapshot file, before the first start.
    pub fn restore(&self, tool: &Path, snapshot: &Path, more: &[&str]) -> Exit {
        let snapshot = snapshot.display().to_string();
        let data_dir = format!("--data-dir={}", self.data_dir().display());
        let flags = self.bootstrap_flags();
        let mut args = vec!["snapshot", "restore", &snapshot, &data_dir];
        args.extend(flags.iter().map(String::as_str));
        args.extend(more);
        run(tool, &args)
    }
}
