//! Certificate chains. An input is the number of intermediates, a leaf, these, and an anchor with its trust settings.

use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, CustomExtension, DnType, ExtendedKeyUsagePurpose, GeneralSubtree,
    IsCa, Issuer, KeyUsagePurpose, NameConstraints, PublicKeyData, SanType, SignatureAlgorithm, SigningKey,
};
use rustls::pki_types::{AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, UnixTime, alg_id};
use taffrail_x509::{Anchors, Certificate, Requirements, Usage, verify, without_trust_settings};

use crate::Target;
use crate::allocations::unmeasured;

pub const TARGET: Target = Target {
    seeds,
    parse,
    expansion_max: 128,
};
const SIGNATURE: &[u8] = b"signed";

/// Signs everything alike, so that mutated certificates reach the rules behind the signature check.
#[derive(Debug)]
struct FakeKey;

impl PublicKeyData for FakeKey {
    fn der_bytes(&self) -> &[u8] {
        &[7; 32]
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &rcgen::PKCS_ED25519
    }
}

impl SigningKey for FakeKey {
    fn sign(&self, _message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        Ok(SIGNATURE.to_vec())
    }
}

impl SignatureVerificationAlgorithm for FakeKey {
    fn verify_signature(&self, _key: &[u8], _message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        (signature == SIGNATURE).then_some(()).ok_or(InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ED25519
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ED25519
    }
}

fn parse(input: &[u8]) -> bool {
    let Some((count, mut rest)) = input.split_first() else {
        return false;
    };
    let chain = Vec::from_iter((0..=count % 4).filter_map(|_| rest.split_off(..without_trust_settings(rest).len())));
    let mut anchors = Anchors::default();
    let has_anchor = anchors.add(rest).is_ok();
    let requirements = Requirements {
        anchors: &anchors,
        usage: if count & 4 == 0 { Usage::Client } else { Usage::Server },
        now: UnixTime::since_unix_epoch(Duration::from_secs(1_800_000_000)),
        algorithms: &[&FakeKey],
    };
    let verified = verify(chain[0], &chain[1..], &requirements).map_err(|refusal| refusal.to_string());
    let Ok(leaf) = verified else { return false };
    assert!(has_anchor);
    unmeasured(|| compare_with_x509_parser(&leaf, chain[0]));
    ["m1.example.com", "10.0.0.1"]
        .iter()
        .all(|host| leaf.is_valid_for(host))
}

fn compare_with_x509_parser(leaf: &Certificate<'_>, der: &[u8]) {
    if let Ok((_, other)) = x509_parser::parse_x509_certificate(der) {
        assert!(leaf.public_key_info().starts_with(other.public_key().raw));
        assert!(other.raw_serial().ends_with(leaf.serial()));
    }
}

fn named(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.use_authority_key_identifier_extension = true;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    // The policy 1.2.3.
    params
        .custom_extensions
        .push(extension(32, b"\x30\x06\x30\x04\x06\x02\x2a\x03"));
    params
}

fn authority(name: &str) -> CertificateParams {
    let mut params = named(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params.name_constraints = Some(NameConstraints {
        permitted_subtrees: vec![
            GeneralSubtree::DnsName("example.com".into()),
            GeneralSubtree::IpAddress(CidrSubnet::from_v4_prefix([10, 0, 0, 0], 8)),
        ],
        excluded_subtrees: vec![GeneralSubtree::Rfc822Name("root@example.com".into())],
    });
    // policyMappings, policyConstraints and inhibitAnyPolicy.
    params.custom_extensions.extend([
        extension(33, b"\x30\x0a\x30\x08\x06\x02\x2a\x04\x06\x02\x2a\x05"),
        extension(36, b"\x30\x06\x80\x01\x00\x81\x01\x01"),
        extension(54, b"\x02\x01\x01"),
    ]);
    params
}

fn extension(number: u64, content: &[u8]) -> CustomExtension {
    CustomExtension::from_oid_content(&[2, 5, 29, number], content.to_vec())
}

fn seeds() -> Vec<Vec<u8>> {
    let (root, intermediate, mut leaf) = (authority("root"), authority("intermediate"), named("leaf"));
    let ascii = |text: &str| text.try_into().expect("it is ASCII");
    leaf.subject_alt_names = vec![
        SanType::DnsName(ascii("*.example.com")),
        SanType::Rfc822Name(ascii("alice@example.com")),
        SanType::URI(ascii("spiffe://example.com:1/alice")),
        SanType::IpAddress([10, 0, 0, 1].into()),
    ];
    let signed = |subject: &CertificateParams, issuer: &CertificateParams| {
        let certificate = subject.signed_by(&FakeKey, &Issuer::from_params(issuer, FakeKey));
        certificate.expect("the parameters are valid").der().to_vec()
    };
    let trusted_for_all = b"\x30\x08\x30\x06\x06\x04\x55\x1d\x25\x00".to_vec();
    vec![
        [vec![0], signed(&leaf, &root), signed(&root, &root), trusted_for_all].concat(),
        [
            vec![1],
            signed(&leaf, &intermediate),
            signed(&intermediate, &root),
            signed(&root, &root),
        ]
        .concat(),
    ]
}
