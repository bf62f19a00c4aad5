//! Installs the operator like users do: CRDs, roles and a Deployment.

use std::path::Path;

use tokio::sync::Mutex;

use crate::{Kubernetes, images};

/// What the manifest has in place of a registry.
const PLACEHOLDER: &str = "REGISTRY";
pub const NAMESPACE: &str = "taffrail-system";
/// The default would extend a test of the rotation of a CA to a day.
const AUTHORITY_OVERLAP: &str = "--authority-overlap=6s";

/// The tests of a process share one operator. The first one installs it.
static INSTALLED: Mutex<bool> = Mutex::const_new(false);

impl Kubernetes {
    /// Installs the operator with two replicas and leader election, unless it is installed already.
    pub async fn install_operator(&self) {
        let mut installed = INSTALLED.lock().await;
        if !*installed {
            self.kubectl(&format!("apply --server-side -f {}", repository_path("crds")))
                .await;
            self.apply(&deployment(&["--leader-elect"])).await;
            self.kubectl(&format!("apply -f {}", repository_path("operator/deploy/rbac.yaml")))
                .await;
            self.wait_for_operator().await;
            *installed = true;
        }
    }

    /// Restarts the operator with other flags in place of `--leader-elect`.
    pub async fn restart_operator(&self, flags: &[&str]) {
        self.apply(&deployment(flags)).await;
        self.wait_for_operator().await;
    }

    pub async fn wait_for_operator(&self) {
        let args = format!("-n {NAMESPACE} rollout status deployment/taffrail-operator --timeout=120s");
        self.kubectl(&args).await;
    }

    /// Kills all replicas at once. The Deployment replaces them.
    pub async fn kill_operators(&self) {
        let pods = "pod -l app.kubernetes.io/name=taffrail-operator --grace-period=0 --force";
        self.kubectl(&format!("-n {NAMESPACE} delete {pods}")).await;
    }
}

/// Returns the Deployment of the repository with the images under test and other flags.
fn deployment(flags: &[&str]) -> String {
    let text = std::fs::read_to_string(repository_path("operator/deploy/operator.yaml")).expect("the file is readable");
    let flags: Vec<String> = flags
        .iter()
        .chain([&AUTHORITY_OVERLAP])
        .map(|flag| format!("- {flag:?}"))
        .collect();
    text.replace(PLACEHOLDER, &images::registry())
        .replace("- --leader-elect", &flags.join("\n            "))
}

fn repository_path(path: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    root.join(path).display().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deployment_differs_from_the_repository_only_in_images_and_flags() {
        let text = deployment(&["--leader-elect=false"]);
        assert!(text.contains(&images::member()) && text.matches(&images::operator()).count() == 2);
        assert!(text.contains("- \"--leader-elect=false\"\n            - \"--authority-overlap"));
        assert!(text.contains("replicas: 2"));
    }
}
