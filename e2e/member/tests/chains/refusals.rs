//! Refusals that the matrix does not show: their log messages, trust settings, and stolen certificates.

use taffrail_e2e::{program, wait};

use crate::chain::{Chain, pem, sequence, usage, value};
use crate::probe::{Probe, TLS12, TLS13};

#[tokio::test]
async fn a_valid_chain_is_refused_without_its_private_key() {
    let mut chains = [0, 1].map(|id| Chain::new(id, "leaf < root"));
    chains[1].key = rcgen::KeyPair::generate().unwrap();
    let probe = Probe::trusting(&chains).await;
    for versions in [TLS12, TLS13] {
        assert_eq!(probe.verdicts(&chains, versions).await, ["cpo", "---"]);
    }
}

#[tokio::test]
async fn the_log_names_the_cause_and_the_certificate_at_fault() {
    let table = [
        (
            "leaf < root ca=false",
            "certificate signed by unknown authority",
            "CA:TRUE",
        ),
        (
            "leaf < root ku=sign",
            "certificate signed by unknown authority",
            "keyCertSign",
        ),
        (
            "leaf < root time=expired",
            "certificate has expired",
            "2020-01-01T00:00:00Z",
        ),
        (
            "leaf < root eku=server",
            "certificate specifies an incompatible key usage",
            "clientAuth",
        ),
        ("leaf < root 99=0500!", "unhandled critical extension", "2.5.29.99"),
    ];
    let chains: Vec<_> = table
        .iter()
        .enumerate()
        .map(|(id, (description, ..))| Chain::new(id, description))
        .collect();
    let probe = Probe::trusting(&chains).await;
    probe.verdicts(&chains, TLS13).await;
    for (id, (description, text_of_go, detail)) in table.into_iter().enumerate() {
        let mut parts = vec![format!("tls: failed to verify certificate: x509: {text_of_go}")];
        if program::is_taffrail() {
            parts.extend([detail.to_owned(), format!("\"{id}.1")]);
        }
        let has_all = |line: &str| parts.iter().all(|part| line.contains(part));
        wait::until(description, async || probe.member.log().lines().any(has_all)).await;
    }
}

#[tokio::test]
async fn trust_settings_of_openssl_are_honoured() {
    // etcd does not start with such a file.
    if !program::is_taffrail() {
        return;
    }
    let (trust, reject) = (|name| sequence([usage(name)]), |name| value(0xa0, usage(name)));
    let table = [
        ("leaf < root", reject("client"), "--o"),
        ("leaf < root", reject("server"), "cp-"),
        ("leaf < root", reject("any"), "---"),
        ("leaf < root", reject("other"), "cpo"),
        ("leaf < root", trust("client"), "cp-"),
        ("leaf < root", [trust("any"), reject("client")].concat(), "--o"),
        ("leaf < root", value(0x0c, "an alias"), "cpo"),
        ("leaf trusted=yes", reject("client"), "--o"),
        ("leaf < root + root", reject("any"), "---"),
        ("leaf < root + ca < root", reject("any"), "---"),
    ];
    let (mut chains, mut file) = (Vec::new(), String::new());
    for (id, (description, settings, _)) in table.iter().enumerate() {
        let mut chain = Chain::new(id, description);
        chain.trusted.last_mut().unwrap().extend(value(0x30, settings));
        file.extend(chain.trusted.iter().map(|der| pem("TRUSTED CERTIFICATE", der)));
        chains.push(chain);
    }
    let verdicts = Probe::start(&file).await.verdicts(&chains, TLS13).await;
    assert_eq!(verdicts, table.map(|(.., expected)| expected));
}
