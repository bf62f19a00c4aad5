//! The machine under the built-in cluster, which the `kubernetes` program of this crate runs.

use std::io::Write;
use std::path::PathBuf;

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use kube::Api;

use crate::Cluster;
use crate::command::{CommandError, expect_success, run};

/// Set by `kubernetes run`.
const PROGRAM: &str = "TAFFRAIL_KUBERNETES_PROGRAM";

/// Controls nodes, processes and files, which is only possible on the built-in cluster.
#[derive(Clone)]
pub struct Machine {
    /// Path of the `kubernetes` program.
    program: String,
}

impl Machine {
    /// Panics on other clusters. The calling test must be ignored without the feature `built-in`.
    pub fn required(action: &str) -> Self {
        Self::or_skip(action).expect("this test needs the cluster that e2e/operator/run starts")
    }

    /// Returns None on other clusters, after a message that an `action`, such as "stopping a node", is skipped.
    pub fn or_skip(action: &str) -> Option<Self> {
        let program = std::env::var(PROGRAM).ok();
        if program.is_none() {
            skip(&format!(
                "{action} is only possible on the cluster that e2e/operator/run starts"
            ));
        }
        Some(Self { program: program? })
    }

    /// Kills all processes of a node, like a power failure.
    pub async fn stop_node(&self, node: &str) {
        expect_success(run(&self.program, &["stop", node], None).await);
    }

    pub async fn start_node(&self, node: &str) {
        expect_success(run(&self.program, &["start", node], None).await);
    }

    /// Kills a program such as `apiserver`. [`Self::start_node`] starts it again.
    pub async fn kill(&self, component: &str) {
        expect_success(run(&self.program, &["stop", component, "KILL"], None).await);
    }

    /// Runs a command on a node. Its arguments are separated by white space.
    pub async fn run_on_node(&self, node: &str, command: &str, input: Option<&str>) {
        let args: Vec<&str> = ["on", node].into_iter().chain(command.split_whitespace()).collect();
        expect_success(run(&self.program, &args, input).await);
    }

    /// Sends a signal to the process of a member.
    pub async fn signal(&self, cluster: &Cluster, member: &str, signal: &str) {
        expect_success(self.try_signal(cluster, member, signal).await);
    }

    pub async fn try_signal(&self, cluster: &Cluster, member: &str, signal: &str) -> Result<String, CommandError> {
        let pid = find_process(
            &format!("--name={member}"),
            &format!(".{}.svc.", cluster.namespace.name()),
        );
        run("kill", &["-s", signal, &pid.unwrap_or_default()], None).await
    }

    /// Returns the folder of a member's volume.
    pub async fn data_folder(&self, cluster: &Cluster, member: &str) -> PathBuf {
        let claims: Api<PersistentVolumeClaim> = cluster.namespace.api();
        let claim = claims.get(&format!("data-{member}")).await.expect("the claim exists");
        let name = claim
            .spec
            .and_then(|spec| spec.volume_name)
            .expect("the claim is bound");
        let volumes: Api<PersistentVolume> = Api::all(cluster.namespace.kubernetes.client.clone());
        let volume = volumes.get(&name).await.expect("the volume exists");
        let local = volume.spec.and_then(|spec| spec.local);
        local.expect("the volume is local").path.into()
    }
}

/// Prints that a test, or a part of it, is skipped. Panics on the built-in cluster, which can run everything.
pub fn skip(reason: &str) {
    assert!(std::env::var_os(PROGRAM).is_none(), "{reason}");
    let thread = std::thread::current();
    let test = thread.name().unwrap_or_default();
    // The test harness hides the output of `eprintln!` if the test passes.
    drop(writeln!(std::io::stderr(), "skipped in {test}: {reason}"));
}

/// Returns the ID of the process with this argument, and another one that contains `part`.
fn find_process(argument: &str, part: &str) -> Option<String> {
    let entries = std::fs::read_dir("/proc").ok()?.flatten();
    let mut pids = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    pids.find(|pid| {
        let command_line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let command_line = String::from_utf8_lossy(&command_line);
        let mut args = command_line.split('\0');
        args.clone().any(|one| one == argument) && args.any(|one| one.contains(part))
    })
}
