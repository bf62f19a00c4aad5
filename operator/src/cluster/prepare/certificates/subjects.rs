//! The names that certificates are issued for.

use std::time::Duration;

use crate::names::{ObjectNames, Surface};
use taffrail_pki::Leaf;

/// The members' certificate. A wildcard covers all present and future members.
pub(super) fn member(names: &ObjectNames, surface: Surface, extra: &[String], life: Duration) -> Leaf {
    let mut hosts = members(names);
    if surface == Surface::Client {
        hosts.extend(["localhost", "127.0.0.1", "::1"].map(String::from));
        hosts.extend(client_service(names));
    }
    hosts.extend(extra.iter().cloned());
    Leaf::server(&names.cluster, hosts, life)
}

/// etcd treats this common name as the user root, who has all permissions.
pub(super) fn operator(life: Duration) -> Leaf {
    Leaf::client("root", life)
}

/// With authentication enabled, etcd treats the common name as the user, whose permissions apply.
pub(super) fn application(names: &ObjectNames, life: Duration) -> Leaf {
    Leaf::client(&format!("{}-client", names.cluster), life)
}

fn members(names: &ObjectNames) -> Vec<String> {
    let service = names.peer_service();
    vec![
        format!("*.{service}.{}.svc", names.namespace),
        format!("*.{}", names.service_host(&service)),
    ]
}

fn client_service(names: &ObjectNames) -> [String; 4] {
    let service = names.client_service();
    [
        format!("{service}.{}", names.namespace),
        format!("{service}.{}.svc", names.namespace),
        names.service_host(&service),
        service,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cluster;

    const LIFE: Duration = Duration::from_secs(1000);

    #[test]
    fn server_certificate_has_all_client_facing_names() {
        let names = ObjectNames::of(&cluster(), "cluster.local");
        let leaf = member(&names, Surface::Client, &["etcd.example.org".into()], LIFE);
        let expected = [
            "*.a-peers.ns.svc",
            "*.a-peers.ns.svc.cluster.local",
            "127.0.0.1",
            "::1",
            "a-client",
            "a-client.ns",
            "a-client.ns.svc",
            "a-client.ns.svc.cluster.local",
            "etcd.example.org",
            "localhost",
        ];
        assert_eq!(leaf.names.into_iter().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn peer_certificate_has_only_member_names() {
        let names = ObjectNames::of(&cluster(), "cluster.local");
        let leaf = member(&names, Surface::Peer, &[], LIFE);
        assert_eq!(
            leaf.names,
            ["*.a-peers.ns.svc", "*.a-peers.ns.svc.cluster.local"]
                .map(String::from)
                .into()
        );
        assert!(leaf.serves && !operator(LIFE).serves && application(&names, LIFE).names.is_empty());
    }
}
