//! Names of the images that tests run.
//!
//! By default they are those that `images/build` gives. If a cluster pulls them from a registry, `TAFFRAIL_IMAGES` is
//! the part before the last slash, such as `registry.example.com/team`.

const VERSION: &str = env!("CARGO_PKG_VERSION");
const ETCD_VERSION: &str = "3.7.4";

pub fn registry() -> String {
    std::env::var("TAFFRAIL_IMAGES").unwrap_or_else(|_| "localhost".into())
}

/// Returns the image of Taffrail's members.
pub fn member() -> String {
    format!("{}/taffrail:{VERSION}", registry())
}

/// Returns another name of the same image.
pub fn alias(image: &str) -> String {
    let name = image.rsplit_once(':').map_or(image, |(name, _)| name);
    format!("{name}:alias")
}

pub fn operator() -> String {
    format!("{}/taffrail-operator:{VERSION}", registry())
}

/// Returns the image with etcdctl and a shell.
pub fn client() -> String {
    format!("{}/client:{VERSION}", registry())
}

/// Returns the image of upstream's etcd.
pub fn stock_etcd() -> String {
    format!("{}/etcd:{ETCD_VERSION}", registry())
}

/// Returns the tag of the image `etcd` that runs Taffrail in kubeadm's static pod.
pub fn kubeadm_tag() -> String {
    format!("{ETCD_VERSION}-taffrail.{VERSION}")
}
