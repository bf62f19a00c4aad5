//! A disk that only one member sees, so that a test can fill it or let it hang. It is gone when the member ends.

use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use crate::{Member, MemberBuilder};

/// The disk is a file in a second file system. While that one is frozen, writes still reach the page cache but no fsync
/// returns, as with a real disk that hangs. With a journal, the file system would soon block those writes too.
const MOUNT_ON_A_FILE: &str = r#"
    format() { truncate --size="$1" "$2" && mkfs.ext4 -q -O ^has_journal "$2" && mount -o loop "$2" "$3"; }
    mkdir "$0/below" && format 10G "$0/image" "$0/below" && format 8G "$0/below/image" "$0/disk""#;

/// Thaws the file system when its input ends, so also if the test is killed.
const FREEZE: &str =
    r#"exec 3<"$0" && fsfreeze --freeze /dev/fd/3 && echo && read -r _; fsfreeze --unfreeze /dev/fd/3"#;

pub struct OwnDisk {
    folder: TempDir,
    /// A shell command that mounts `$0/disk`.
    mount: String,
}

/// The disk answers again when this is dropped.
pub struct Hanging(Child);

impl OwnDisk {
    /// Returns None without the privilege to mount.
    pub fn in_memory(mib: usize) -> Option<Self> {
        Self::new(format!(r#"mount -t tmpfs -o size={mib}m tmpfs "$0/disk""#))
    }

    /// Returns None without the privilege to mount, or without loop devices.
    pub fn that_can_hang() -> Option<Self> {
        Self::new(MOUNT_ON_A_FILE.to_owned()).filter(|_| Path::new("/dev/loop-control").exists())
    }

    fn new(mount: String) -> Option<Self> {
        let allowed = Command::new("unshare").args(["--mount", "true"]).status();
        let folder = tempfile::tempdir().expect("the temp folder is writable");
        std::fs::create_dir(folder.path().join("disk")).expect("the temp folder is writable");
        allowed.ok()?.success().then_some(Self { folder, mount })
    }

    /// Lets the member mount the disk when it starts, which it may do only once.
    pub fn mounted_by(&self, member: MemberBuilder) -> MemberBuilder {
        let script = format!(r#"{} && exec "$@""#, self.mount);
        let folder = self.folder.path().display().to_string();
        member.started_by(["unshare", "--mount", "sh", "-c", &script, &folder])
    }

    /// Returns a folder on the disk, as the member names it.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join("disk").join(name)
    }

    /// Returns once the disk hangs.
    pub fn hang(&self, member: &Member) -> Hanging {
        let below = member.path_from_outside(&self.folder.path().join("below"));
        let device = |path: &Path| path.metadata().expect("the disk can hang").dev();
        assert_ne!(device(&below), device(self.folder.path()), "this is the machine's disk");
        let mut command = Command::new("sh");
        // In a group of its own, Ctrl-C does not end it before the thaw.
        command.args(["-c", FREEZE]).arg(below).process_group(0);
        let shell = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut hanging = Hanging(shell.expect("a shell can be run"));
        let output = hanging.0.stdout.as_mut().expect("the output is piped");
        output.read_exact(&mut [0]).expect("the file system can be frozen");
        hanging
    }
}

impl Drop for Hanging {
    fn drop(&mut self) {
        // Waiting closes the input.
        let _ = self.0.wait();
    }
}
