//! The Kubernetes cluster that tests run on.

use std::net::{IpAddr, UdpSocket};
use std::time::Duration;

use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::ListParams;
use kube::{Api, Client, Config};
use tokio::net::TcpStream;
use tokio::sync::OnceCell;
use tokio::time::timeout;

use crate::command::{CommandError, expect_success, kubectl};
use crate::{Namespace, wait};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone)]
pub struct Kubernetes {
    pub client: Client,
}

impl Kubernetes {
    /// Connects to the cluster that `KUBECONFIG` names, or to that of the pod in which the tests run. A default would
    /// be dangerous, because tests delete the operator and its CRDs.
    pub async fn from_env() -> Self {
        let variables = ["KUBECONFIG", "KUBERNETES_SERVICE_HOST"];
        assert!(
            variables.iter().any(|name| std::env::var_os(name).is_some()),
            "set KUBECONFIG to the cluster for the tests, or run e2e/operator/run, which starts one on this machine"
        );
        let config = Config::infer().await.expect("KUBECONFIG names a valid file");
        Self {
            client: Client::try_from(config).expect("the kubeconfig is complete"),
        }
    }

    /// Creates a namespace with the strictest pod security. It is deleted when the value is dropped.
    pub async fn namespace(&self) -> Namespace {
        Namespace::create(self).await
    }

    /// Applies manifests that name their namespaces themselves.
    pub async fn apply(&self, yaml: &str) {
        expect_success(kubectl("apply -f -", Some(yaml)).await);
    }

    /// Runs kubectl and returns its output. Panics if it fails.
    pub async fn kubectl(&self, args: &str) -> String {
        expect_success(self.try_kubectl(args).await)
    }

    pub async fn try_kubectl(&self, args: &str) -> Result<String, CommandError> {
        kubectl(args, None).await
    }

    /// Panics within seconds, and says what to do, if this process cannot connect to pods. Tries it with the cluster's
    /// DNS server, and only once per process.
    pub async fn require_pod_network(&self) {
        static CONNECTED: OnceCell<()> = OnceCell::const_new();
        let connect = async || {
            let pods: Api<Pod> = Api::namespaced(self.client.clone(), "kube-system");
            let pods = pods.list(&ListParams::default().labels("k8s-app=kube-dns")).await;
            let pods = pods.expect("the API server answers");
            let ips: Vec<String> = pods.into_iter().filter_map(|pod| pod.status?.pod_ip).collect();
            for ip in &ips {
                let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect((ip.as_str(), 53))).await;
                if connected.is_ok_and(|stream| stream.is_ok()) {
                    return;
                }
            }
            let routes = self.routes().await;
            assert!(
                ips.is_empty(),
                "cannot connect to pods, which this test requires. Run it on a node or in a pod, or add routes:{routes}"
            );
        };
        CONNECTED.get_or_init(connect).await;
    }

    /// Returns the commands that add routes to the pods of each node.
    async fn routes(&self) -> String {
        let nodes = self.nodes().await.into_iter();
        let route = |node: Node| {
            let (node_ip, pods) = (internal_ip(&node)?, node.spec?.pod_cidr?);
            Some(format!("\n  ip route add {pods} via {node_ip}"))
        };
        nodes.filter_map(route).collect()
    }

    async fn nodes(&self) -> Vec<Node> {
        let nodes: Api<Node> = Api::all(self.client.clone());
        let list = async || nodes.list(&ListParams::default()).await.ok();
        wait::until("the API server answers", list).await.items
    }

    /// Returns the address of this machine on the network of the nodes, where pods can connect to it.
    pub async fn address_of_this_machine(&self) -> IpAddr {
        let node = self.nodes().await.iter().find_map(internal_ip);
        let node = node.expect("a node has an address");
        let socket = UdpSocket::bind("0.0.0.0:0").expect("a port is free");
        // This sends nothing, but selects the address from which packets to the node would be sent.
        socket.connect((node, 9)).expect("there is a route to the node");
        socket.local_addr().expect("the socket is connected").ip()
    }
}

fn internal_ip(node: &Node) -> Option<String> {
    let addresses = node.status.as_ref()?.addresses.as_ref()?;
    let internal = addresses.iter().find(|one| one.type_ == "InternalIP")?;
    Some(internal.address.clone())
}
