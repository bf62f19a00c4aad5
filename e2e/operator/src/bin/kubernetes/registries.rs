//! Two image registries on the control plane: one that is open to everybody, and one that requires a login.

use anyhow::{Result, ensure};

use crate::component::Component;
use crate::network::CONTROL;
use crate::state::State;

/// Ports of the registries. Nodes reach them without TLS.
pub const PORTS: [u16; 2] = [5000, 5001];
/// The second registry knows the user `user` with the password `password`.
const USERS: &str = "user:$2y$05$abcdefghijklmnopqrstuuWG29KuyeAicPCJODk1zjyGvyQUU2awu\n";

/// Returns HOST:PORT of all registries, separated by commas.
pub fn addresses() -> String {
    PORTS.map(|port| format!("{CONTROL}:{port}")).join(",")
}

pub fn start(state: &State) -> Result<()> {
    let program = state.options()?.tools.join("registry");
    ensure!(
        program.is_file(),
        "{} does not exist: run `e2e/tools/build registry`",
        program.display()
    );
    let users = state.write("registry/users", USERS)?;
    let login = format!("auth: {{htpasswd: {{realm: registry, path: {}}}}}\n", users.display());
    for (port, auth) in PORTS.into_iter().zip(["", &login]) {
        let data = state.folder(&format!("registry/{port}"))?;
        let config = format!(
            "version: 0.1\nlog: {{level: warn}}\nstorage: {{filesystem: {{rootdirectory: {}}}}}\n\
            http: {{addr: \"{CONTROL}:{port}\"}}\n{auth}",
            data.display()
        );
        let config = state.write(&format!("registry/{port}.yaml"), &config)?;
        let command = [
            program.display().to_string(),
            "serve".into(),
            config.display().to_string(),
        ];
        Component::new(&format!("registry{port}"), command.to_vec()).start(state)?;
    }
    Ok(())
}
