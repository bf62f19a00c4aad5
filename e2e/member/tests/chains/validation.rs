//! The validation function without a member: the complete matrix, its limits, and mutated certificates.

use std::time::Duration;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm, UnixTime, alg_id,
};
use taffrail_e2e::random::Random;
use taffrail_pki::{Leaf, create_authority, issue};
use taffrail_x509::{Anchors, Cause, Certificate, Requirements, Usage};

use crate::chain::Chain;
use crate::{assert_recorded, matrix};

fn verify_with<'a>(
    sent: &'a [CertificateDer<'_>],
    trusted: &[Vec<u8>],
    usage: Usage,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
) -> Result<Certificate<'a>, Cause> {
    let mut anchors = Anchors::default();
    trusted
        .iter()
        .try_for_each(|der| anchors.add(der))
        .map_err(Cause::Malformed)?;
    let requirements = Requirements {
        anchors: &anchors,
        usage,
        now: UnixTime::now(),
        algorithms,
    };
    taffrail_x509::verify(&sent[0], &sent[1..], &requirements).map_err(|refusal| refusal.cause)
}

fn verify<'a>(sent: &'a [CertificateDer<'_>], trusted: &[Vec<u8>], usage: Usage) -> Result<Certificate<'a>, Cause> {
    let provider = rustls::crypto::ring::default_provider();
    verify_with(sent, trusted, usage, provider.signature_verification_algorithms.all)
}

#[test]
#[ignore = "slow"]
fn the_complete_matrix_has_etcds_verdicts() {
    let verdict = |description: &String| {
        let Chain { sent, trusted, .. } = Chain::new(0, description);
        let incoming = verify(&sent, &trusted, Usage::Client).is_ok();
        let outgoing = verify(&sent, &trusted, Usage::Server).is_ok_and(|leaf| leaf.is_valid_for("127.0.0.1"));
        [if incoming { "cp" } else { "--" }, if outgoing { "o" } else { "-" }].concat()
    };
    let descriptions = matrix::descriptions(true);
    let verdicts: Vec<_> = descriptions
        .iter()
        .map(|description| (description, verdict(description)))
        .collect();
    assert_recorded(&verdicts, true);
}

#[test]
fn certificates_of_the_operator_are_accepted() {
    let (now, life) = (jiff::Timestamp::now(), Duration::from_secs(86_400));
    let der = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
    // Two CAs are trusted during a rotation.
    let authorities = [(); 2].map(|()| create_authority("demo", now, life).unwrap());
    let trusted = authorities
        .each_ref()
        .map(|authority| der(&authority.certificate).to_vec());
    let (member, client) = (
        Leaf::server("demo", ["*.demo.ns.svc".to_owned()], life),
        Leaf::client("root", life),
    );
    for authority in &authorities {
        for (leaf, usage) in [
            (&member, Usage::Server),
            (&member, Usage::Client),
            (&client, Usage::Client),
        ] {
            let sent = [der(&issue(authority, leaf, now).unwrap().certificate)];
            let accepted = verify(&sent, &trusted, usage).unwrap();
            assert!(usage == Usage::Client || accepted.is_valid_for("demo-0.demo.ns.svc"));
        }
    }
}

#[test]
fn the_work_for_one_chain_is_bounded() {
    let names = "dns:a.test,".repeat(501);
    for (description, cause) in [
        // 3^30 paths, none of which is trusted.
        (
            format!("leaf{}", " < ca + ca + ca".repeat(30)),
            Cause::TooManySignatures,
        ),
        (format!("leaf san={names} < root permit={names}"), Cause::TooManyNames),
    ] {
        let Chain { sent, trusted, .. } = Chain::new(0, &description);
        assert_eq!(verify(&sent, &trusted, Usage::Client).err(), Some(cause));
    }
}

/// Lets mutated certificates reach the rules behind the signature check.
#[derive(Debug)]
struct AnySignature;

impl SignatureVerificationAlgorithm for AnySignature {
    fn verify_signature(&self, _: &[u8], _: &[u8], _: &[u8]) -> Result<(), InvalidSignature> {
        Ok(())
    }
    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_P256
    }
    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_SHA256
    }
}

fn mutated(der: &[u8], random: &mut Random) -> Vec<u8> {
    let (mut der, offset) = (der.to_vec(), random.below(der.len() as u64) as usize);
    match random.below(10) {
        0 => der.truncate(offset),
        1 => der.insert(offset, random.next_u64() as u8),
        2..6 => der[offset] ^= 1 << random.below(8),
        _ => der[offset] ^= random.between(1, 255) as u8,
    }
    der
}

#[test]
fn a_mutated_certificate_is_refused_without_a_panic() {
    let description = "leaf eku=client policy=b 35=3003800101 san=ip:::1,dns:*.a.test,email:u@a.test,uri:s://u@a.test:1/%20 \
        < ca subject=bmp 14=040101 policy=a,any! map=a:b require=0,1! inhibit-any=1 exclude=dns:b.test,email:v@a.test \
        < root ca=true,1 time=200101000000+0100 permit=dns:a.test,uri:a.test,email:a.test,ip:::/ff00::!";
    let chain = Chain::new(0, description);
    verify(&chain.sent, &chain.trusted, Usage::Client).unwrap();
    let mut causes = std::collections::HashSet::new();
    for seed in 0..if taffrail_e2e::is_thorough() { 500_000 } else { 10_000 } {
        let mut random = Random::new(seed);
        let (mut sent, mut trusted) = (chain.sent.clone(), chain.trusted.clone());
        if let Some(der) = sent.get_mut(random.below(3) as usize) {
            *der = mutated(der, &mut random).into();
            assert!(verify(&sent, &trusted, Usage::Client).is_err(), "seed {seed}: {sent:?}");
        } else {
            trusted[0] = mutated(&trusted[0], &mut random);
        }
        let refused = verify_with(&sent, &trusted, Usage::Client, &[&AnySignature]).err();
        causes.extend(refused.as_ref().map(std::mem::discriminant));
    }
    assert!(causes.len() >= 8, "the mutations reach too few rules: {causes:?}");
}
