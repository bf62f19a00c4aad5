//! Output about a namespace after a test has failed.

use std::process::Command;

/// Prints objects, events and the last lines of every container's log to standard error.
pub fn print(namespace: &str) {
    let kubectl = |args: &str| {
        let output = Command::new("kubectl")
            .args(["-n", namespace])
            .args(args.split(' '))
            .output();
        output.map_or_else(
            |error| error.to_string(),
            |output| String::from_utf8_lossy(&output.stdout).into_owned(),
        )
    };
    let objects = kubectl("get all,pvc,pdb,etcdclusters,etcdmembers -o wide --ignore-not-found");
    eprintln!("--- {namespace}\n{objects}");
    eprintln!("--- events\n{}", kubectl("get events --sort-by=.lastTimestamp"));
    for pod in kubectl("get pod -o name").lines() {
        let logs = format!("logs {pod} --all-containers --tail=40");
        eprintln!("--- {pod}\n{}", kubectl(&logs));
        let previous = kubectl(&format!("{logs} --previous"));
        if !previous.is_empty() {
            eprintln!("--- {pod}, before its last restart\n{previous}");
        }
    }
}
