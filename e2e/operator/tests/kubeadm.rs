//! Taffrail replaces etcd in a static pod whose manifest and certificates kubeadm wrote.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use taffrail_e2e::program;
use taffrail_e2e_kubernetes::{Kubernetes, Machine, images, run, wait};

const NODE: &str = "node1";

/// Runs a phase of `kubeadm init` in a chroot, so that it changes nothing on this machine.
async fn kubeadm(root: &Path, phase: &str) {
    let kubeadm = program::tool("kubeadm").expect("e2e/tools/build kubeadm has run");
    let rootfs = format!("--rootfs={}", root.display());
    let args: Vec<&str> = ["init", "phase"]
        .into_iter()
        .chain(phase.split(' '))
        .chain([&rootfs, "--config=/config.yaml"])
        .collect();
    run(&kubeadm.to_string_lossy(), &args, None)
        .await
        .expect("kubeadm succeeds");
}

/// Returns kubeadm's manifest, with its host paths inside the chroot.
async fn manifest(root: &Path, address: &str) -> Value {
    let init = json!({"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "InitConfiguration",
        "localAPIEndpoint": {"advertiseAddress": address},
        "nodeRegistration": {"name": NODE, "criSocket": "unix:///none"}});
    let cluster = json!({"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "ClusterConfiguration", "kubernetesVersion": "v1.34.0",
        "etcd": {"local": {"imageRepository": images::registry(), "imageTag": images::kubeadm_tag()}}});
    std::fs::write(root.join("config.yaml"), format!("{init}\n---\n{cluster}\n")).expect("writable");
    for phase in [
        "certs etcd-ca",
        "certs etcd-server",
        "certs etcd-peer",
        "certs etcd-healthcheck-client",
        "etcd local",
    ] {
        kubeadm(root, phase).await;
    }
    let text = std::fs::read(root.join("etc/kubernetes/manifests/etcd.yaml")).expect("kubeadm wrote it");
    let mut pod: Value = serde_yaml_ng::from_slice(&text).expect("YAML");
    for volume in pod["spec"]["volumes"].as_array_mut().expect("volumes") {
        let path = &mut volume["hostPath"]["path"];
        *path = json!(format!("{}{}", root.display(), path.as_str().expect("a path")));
    }
    pod
}

async fn start(kubernetes: &Kubernetes, file: &Path, pod: &Value) {
    std::fs::write(file, pod.to_string()).expect("writable");
    wait::until("the static pod passes kubeadm's probes", async || {
        let text = kubernetes
            .try_kubectl(&format!("-n kube-system get pod etcd-{NODE} -o json"))
            .await
            .ok()?;
        let mirror: Value = serde_json::from_str(&text).ok()?;
        let is_current = mirror["spec"]["containers"][0]["image"] == pod["spec"]["containers"][0]["image"];
        (is_current && mirror["status"]["containerStatuses"][0]["ready"] == true).then_some(())
    })
    .await;
}

#[tokio::test]
#[cfg_attr(not(feature = "built-in"), ignore = "needs the built-in cluster")]
async fn the_kubeadm_image_takes_over_the_data_of_etcd() {
    let _machine = Machine::required("a static pod");
    let kubernetes = Kubernetes::from_env().await;
    let node_dir = PathBuf::from(std::env::var_os("TAFFRAIL_KUBERNETES").unwrap()).join(NODE);
    let (root, file) = (
        tempfile::tempdir_in(&node_dir).unwrap(),
        node_dir.join("manifests/etcd.json"),
    );
    let address = kubernetes
        .kubectl(&format!("get node {NODE} -o jsonpath={{.status.addresses[0].address}}"))
        .await;
    let pod = manifest(root.path(), address.trim()).await;
    let exec = async |command: &str| {
        kubernetes
            .kubectl(&format!("-n kube-system exec etcd-{NODE} -- {command}"))
            .await
    };
    let pki = "/etc/kubernetes/pki/etcd";
    let etcdctl =
        format!("etcdctl --cacert={pki}/ca.crt --cert={pki}/healthcheck-client.crt --key={pki}/healthcheck-client.key");

    let mut stock = pod.clone();
    stock["spec"]["containers"][0]["image"] = json!(images::stock_etcd());
    // Unlike upstream's image, that of the tests does not run as root.
    stock["spec"]["securityContext"]["runAsUser"] = json!(0);
    start(&kubernetes, &file, &stock).await;
    exec(&format!("{etcdctl} put key before")).await;
    let members = exec(&format!("{etcdctl} member list")).await;

    start(&kubernetes, &file, &pod).await;
    assert!(exec("etcd --version").await.contains("Taffrail"));
    assert_eq!(
        exec(&format!("{etcdctl} get key --print-value-only")).await.trim(),
        "before"
    );
    assert_eq!(exec(&format!("{etcdctl} member list")).await, members);
    exec(&format!("{etcdctl} snapshot save /var/lib/etcd/backup.db")).await;
    assert!(
        exec("etcdutl -w json snapshot status /var/lib/etcd/backup.db")
            .await
            .contains(r#""revision":2"#)
    );
    std::fs::remove_file(file).unwrap();
}
