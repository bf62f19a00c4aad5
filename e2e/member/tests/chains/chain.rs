//! Builds a certificate chain from a description such as `leaf eku=server < ca < root time=expired`.
//!
//! Each certificate is signed by the one to its right, and the last by itself. A `root` is trusted, the others are sent.
//! Attributes change an otherwise valid certificate. Those joined by ` + ` have the same subject and key, as after a
//! renewal. The DER is written here because libraries refuse to write most of these certificates.

use std::collections::BTreeMap;
use std::net::IpAddr;

use base64::Engine;
use rcgen::{KeyPair, PublicKeyData, SigningKey};
use rustls::pki_types::{CertificateDer, alg_id};

pub struct Chain {
    pub sent: Vec<CertificateDer<'static>>,
    pub trusted: Vec<Vec<u8>>,
    pub key: KeyPair,
}

type Attributes<'a> = BTreeMap<&'a str, &'a str>;

struct Entity {
    name: Vec<u8>,
    key: KeyPair,
}

impl Chain {
    /// The certificates are named `ID.POSITION`, with the leaf at 0, so that many chains can share a trusted CA file.
    pub fn new(id: usize, description: &str) -> Self {
        let (mut sent, mut trusted, mut parent) = (Vec::new(), Vec::new(), None::<Entity>);
        let levels: Vec<_> = description.split(" < ").collect();
        for (position, level) in levels.iter().enumerate().rev() {
            let entity = Entity::new(&format!("{id}.{position}"), &attributes(level), parent.as_ref());
            for attributes in level.split(" + ").map(attributes) {
                let der = certificate(&attributes, &entity, parent.as_ref().unwrap_or(&entity));
                if attributes["trusted"] == "yes" {
                    trusted.push(der.clone());
                }
                if attributes["sent"] == "yes" {
                    sent.insert(0, der.into());
                }
            }
            parent = Some(entity);
        }
        Chain {
            sent,
            trusted,
            key: parent.unwrap().key,
        }
    }
}

impl Entity {
    fn new(name: &str, attributes: &Attributes<'_>, parent: Option<&Entity>) -> Self {
        let named = |tag, text: &[u8]| sequence([value(0x31, sequence([oid(&[0x55, 4, 3]), value(tag, text)]))]);
        let name = match attributes["subject"] {
            "utf8" => named(0x0c, name.as_bytes()),
            "latin1" => named(0x14, &[name.as_bytes(), b"\xe9"].concat()),
            "bmp" => named(0x1e, &name.bytes().flat_map(|byte| [0, byte]).collect::<Vec<_>>()),
            "unprintable" => named(0x13, b"a_b"),
            "empty" => sequence([]),
            "issuer" => parent.unwrap().name.clone(),
            other => panic!("unknown subject {other}"),
        };
        let key = KeyPair::generate_for(match attributes["key"] {
            "p256" => &rcgen::PKCS_ECDSA_P256_SHA256,
            "p384" => &rcgen::PKCS_ECDSA_P384_SHA384,
            "ed25519" => &rcgen::PKCS_ED25519,
            other => panic!("unknown key {other}"),
        });
        Entity {
            name,
            key: key.unwrap(),
        }
    }
}

fn attributes(description: &str) -> Attributes<'_> {
    let common = "version=3 serial=01 time=valid subject=utf8 key=p256 signature=valid sent=yes trusted=no";
    let of_role = match description.split(' ').next().unwrap() {
        "leaf" => "ca=false ku=sign san=ip:127.0.0.1",
        "ca" => "ca=true ku=certsign",
        "root" => "ca=true ku=certsign sent=no trusted=yes",
        other => panic!("unknown role {other}"),
    };
    let mut attributes = Attributes::new();
    for words in [common, of_role, description] {
        attributes.extend(words.split(' ').filter_map(|word| word.split_once('=')));
    }
    attributes.retain(|_, setting| *setting != "absent");
    attributes
}

fn certificate(attributes: &Attributes<'_>, subject: &Entity, issuer: &Entity) -> Vec<u8> {
    let algorithm = match issuer.key.algorithm() {
        kind if *kind == rcgen::PKCS_ED25519 => value(0x30, alg_id::ED25519),
        kind if *kind == rcgen::PKCS_ECDSA_P384_SHA384 => value(0x30, alg_id::ECDSA_SHA384),
        _ => value(0x30, alg_id::ECDSA_SHA256),
    };
    let times = match attributes["time"] {
        "valid" => ["200101000000Z", "99991231235959Z"],
        "expired" => ["990101000000Z", "200101000000Z"],
        "future" => ["29990101000000Z", "30000101000000Z"],
        start => [start, "30000101000000Z"],
    };
    let mut fields = vec![
        value(2, hex(attributes["serial"])),
        algorithm.clone(),
        issuer.name.clone(),
        sequence(times.map(|time| value(if time.len() == 15 { 0x18 } else { 0x17 }, time))),
        subject.name.clone(),
        subject.key.subject_public_key_info(),
    ];
    let version: u8 = attributes["version"].parse().unwrap();
    if version > 1 {
        fields.insert(0, value(0xa0, value(2, [version - 1])));
        fields.push(value(
            0xa3,
            sequence(attributes.iter().filter_map(|(name, setting)| extension(name, setting))),
        ));
    }
    let signed = sequence(fields);
    let message = if attributes["signature"] == "valid" {
        &signed[..]
    } else {
        b"something else"
    };
    let signature = [vec![0], issuer.key.sign(message).unwrap()].concat();
    sequence([signed, algorithm, value(3, signature)])
}

/// A number as the name stands for the extension 2.5.29.NUMBER with hexadecimal content. A final `!` makes it critical.
fn extension(name: &str, setting: &str) -> Option<Vec<u8>> {
    let critical = setting.ends_with('!').then(|| value(1, [0xff]));
    let setting = setting.trim_end_matches('!');
    let items = setting.split(',').filter(|item| !item.is_empty());
    let number = |tag, text: &str| value(tag, [text.parse::<u8>().unwrap()]);
    let (id, content) = match name {
        "version" | "serial" | "time" | "subject" | "key" | "signature" | "sent" | "trusted" => return None,
        "ca" => {
            let field = |item| match item {
                "false" => Vec::new(),
                "true" => value(1, [0xff]),
                path_length => number(2, path_length),
            };
            (19, sequence(items.map(field)))
        }
        "ku" => (15, value(3, if setting == "certsign" { [2, 0x04] } else { [7, 0x80] })),
        "eku" => (37, sequence(items.map(usage))),
        "san" => (17, sequence(items.map(general_name))),
        "permit" | "exclude" => {
            let subtrees: Vec<u8> = items.flat_map(|item| sequence([general_name(item)])).collect();
            (
                30,
                sequence([value(if name == "permit" { 0xa0 } else { 0xa1 }, subtrees)]),
            )
        }
        "policy" => (32, sequence(items.map(|item| sequence([policy(item)])))),
        "map" => (33, sequence(items.map(|pair| sequence(pair.split(':').map(policy))))),
        // requireExplicitPolicy, then inhibitPolicyMapping.
        "require" => (
            36,
            sequence(items.zip([0x80, 0x81]).map(|(item, tag)| number(tag, item))),
        ),
        "inhibit-any" => (54, number(2, setting)),
        id => (id.parse().unwrap(), hex(setting)),
    };
    Some(sequence([
        oid(&[0x55, 29, id]),
        critical.unwrap_or_default(),
        value(4, content),
    ]))
}

pub fn usage(name: &str) -> Vec<u8> {
    match name {
        "any" => oid(&[0x55, 29, 37, 0]),
        "server" => oid(&[0x2b, 6, 1, 5, 5, 7, 3, 1]),
        "client" => oid(&[0x2b, 6, 1, 5, 5, 7, 3, 2]),
        other => policy(other),
    }
}

fn policy(name: &str) -> Vec<u8> {
    if name == "any" {
        oid(&[0x55, 29, 32, 0])
    } else {
        oid(&[b"\x88\x37", name.as_bytes()].concat())
    }
}

fn general_name(item: &str) -> Vec<u8> {
    let octets = |address: &str| match address.parse().unwrap() {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    match item.split_once(':').unwrap() {
        ("email", name) => value(0x81, name),
        ("dns", name) => value(0x82, name),
        ("directory", _) => value(0xa4, sequence([])),
        ("uri", name) => value(0x86, name),
        ("ip", network) => value(0x87, network.split('/').flat_map(octets).collect::<Vec<_>>()),
        _ => panic!("unknown name {item}"),
    }
}

fn hex(text: &str) -> Vec<u8> {
    (0..text.len())
        .step_by(2)
        .map(|start| u8::from_str_radix(&text[start..start + 2], 16).unwrap())
        .collect()
}

fn oid(content: &[u8]) -> Vec<u8> {
    value(6, content)
}

pub fn sequence(parts: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
    value(0x30, parts.into_iter().collect::<Vec<_>>().concat())
}

pub fn value(tag: u8, content: impl AsRef<[u8]>) -> Vec<u8> {
    let header = match u16::try_from(content.as_ref().len()).unwrap().to_be_bytes() {
        [0, low @ ..0x80] => vec![tag, low],
        [0, low] => vec![tag, 0x81, low],
        [high, low] => vec![tag, 0x82, high, low],
    };
    [&header, content.as_ref()].concat()
}

pub fn pem(label: &str, der: &[u8]) -> String {
    let body = base64::engine::general_purpose::STANDARD.encode(der);
    format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n")
}
