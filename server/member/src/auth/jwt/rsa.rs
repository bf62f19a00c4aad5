//! RSA signatures (RFC 8017), with keys in PKCS #1 DER.
//!
//! ring signs with keys of 2048, 3072 or 4096 bits and an exponent of at least 65537, and verifies from 2048 bits. For
//! other keys, this module pads the message itself and uses the constant-time exponentiation of `crypto-bigint`.

use crypto_bigint::modular::runtime_mod::{DynResidue, DynResidueParams};
use crypto_bigint::{U1024, U2048, U4096, Uint};
use jsonwebtoken::signature::Error;
use pkcs1::der::{Decode, Encode};
use pkcs1::{RsaPrivateKey, RsaPublicKey};
use ring::digest::{self, SHA256, SHA384, SHA512, digest};
use ring::rand::SystemRandom;
use ring::signature::{self, RsaEncoding, RsaKeyPair, RsaParameters, UnparsedPublicKey};

const RING_MODULUS_BITS_MIN: usize = 2048;
/// The object identifiers of the SHA-2 functions differ in one further byte.
const SHA2_OID_PREFIX: &[u8] = b"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02";

pub(super) struct Scheme {
    hash: &'static digest::Algorithm,
    padding: Padding,
    signing: &'static dyn RsaEncoding,
    verifying: &'static RsaParameters,
}

enum Padding {
    Pkcs1 {
        hash_id: u8,
    },
    /// The salt is as long as the hash (RFC 7518 section 3.5).
    Pss,
}

pub(super) static RS256: Scheme = Scheme {
    hash: &SHA256,
    padding: Padding::Pkcs1 { hash_id: 1 },
    signing: &signature::RSA_PKCS1_SHA256,
    verifying: &signature::RSA_PKCS1_2048_8192_SHA256,
};
pub(super) static PS256: Scheme = Scheme {
    hash: &SHA256,
    padding: Padding::Pss,
    signing: &signature::RSA_PSS_SHA256,
    verifying: &signature::RSA_PSS_2048_8192_SHA256,
};
pub(super) static RS384: Scheme = Scheme {
    hash: &SHA384,
    padding: Padding::Pkcs1 { hash_id: 2 },
    signing: &signature::RSA_PKCS1_SHA384,
    verifying: &signature::RSA_PKCS1_2048_8192_SHA384,
};
pub(super) static PS384: Scheme = Scheme {
    hash: &SHA384,
    padding: Padding::Pss,
    signing: &signature::RSA_PSS_SHA384,
    verifying: &signature::RSA_PSS_2048_8192_SHA384,
};
pub(super) static RS512: Scheme = Scheme {
    hash: &SHA512,
    padding: Padding::Pkcs1 { hash_id: 3 },
    signing: &signature::RSA_PKCS1_SHA512,
    verifying: &signature::RSA_PKCS1_2048_8192_SHA512,
};
pub(super) static PS512: Scheme = Scheme {
    hash: &SHA512,
    padding: Padding::Pss,
    signing: &signature::RSA_PSS_SHA512,
    verifying: &signature::RSA_PSS_2048_8192_SHA512,
};

pub(super) fn public_key(private: &[u8]) -> Result<Vec<u8>, Error> {
    RsaPrivateKey::from_der(private)
        .and_then(|key| key.public_key().to_der())
        .map_err(Error::from_source)
}

impl Scheme {
    pub fn sign(&self, private: &[u8], message: &[u8]) -> Result<Vec<u8>, Error> {
        if let Some(signature) = self.sign_with_ring(private, message) {
            return Ok(signature);
        }
        let key = RsaPrivateKey::from_der(private).map_err(Error::from_source)?;
        let modulus = key.modulus.as_bytes();
        let mut salt = vec![0; self.hash.output_len()];
        getrandom::fill(&mut salt).map_err(|error| Error::from_source(error.to_string()))?;
        let encoded = self.encode(message, &salt, modulus);
        let encoded = encoded.ok_or_else(|| Error::from_source("the RSA key is too short: use 2048 bits or more"))?;
        // The number of steps depends on the modulus, not on the secret exponent.
        let signature = power(&encoded, key.private_exponent.as_bytes(), 8 * modulus.len(), modulus);
        signature.ok_or_else(|| Error::from_source("the RSA key is invalid or has more than 4096 bits"))
    }

    fn sign_with_ring(&self, private: &[u8], message: &[u8]) -> Option<Vec<u8>> {
        let key = RsaKeyPair::from_der(private).ok()?;
        let mut signature = vec![0; key.public().modulus_len()];
        key.sign(self.signing, &SystemRandom::new(), message, &mut signature)
            .ok()?;
        Some(signature)
    }

    pub fn verify(&self, public: &[u8], message: &[u8], signature: &[u8]) -> Result<(), Error> {
        let key = RsaPublicKey::from_der(public).map_err(Error::from_source)?;
        let verified = if bits(key.modulus.as_bytes()) >= RING_MODULUS_BITS_MIN {
            UnparsedPublicKey::new(self.verifying, public)
                .verify(message, signature)
                .ok()
        } else {
            self.verify_with_short_key(&key, message, signature)
        };
        verified.ok_or_else(Error::new)
    }

    /// Encodes the message again and compares all bytes, so that there is no padding parser that could be too lenient.
    fn verify_with_short_key(&self, key: &RsaPublicKey<'_>, message: &[u8], signature: &[u8]) -> Option<()> {
        let (modulus, exponent) = (key.modulus.as_bytes(), key.public_exponent.as_bytes());
        if signature.len() != modulus.len() || signature >= modulus || bits(exponent) < 2 {
            return None;
        }
        let encoded = power(signature, exponent, bits(exponent), modulus)?;
        let salt = match self.padding {
            Padding::Pkcs1 { .. } => Vec::new(),
            Padding::Pss => self.recover_salt(&encoded, modulus)?,
        };
        (self.encode(message, &salt, modulus)? == encoded).then_some(())
    }

    /// Returns EMSA-PKCS1-v1_5 or EMSA-PSS in the length of the modulus, or None if that is too short.
    fn encode(&self, message: &[u8], salt: &[u8], modulus: &[u8]) -> Option<Vec<u8>> {
        let hash = digest(self.hash, message);
        let hash = hash.as_ref();
        match self.padding {
            Padding::Pkcs1 { hash_id } => {
                let length = hash.len() as u8;
                let digest_info = [
                    &[0x30, length + 17, 0x30, 13],
                    SHA2_OID_PREFIX,
                    &[hash_id, 5, 0, 4, length],
                    hash,
                ]
                .concat();
                let filler = modulus
                    .len()
                    .checked_sub(digest_info.len() + 3)
                    .filter(|bytes| *bytes >= 8)?;
                Some([vec![0, 1], vec![0xff; filler], vec![0], digest_info].concat())
            }
            Padding::Pss => {
                let encoded_bits = bits(modulus).checked_sub(1)?;
                let length = encoded_bits.div_ceil(8);
                let seed = digest(self.hash, &[&[0; 8], hash, salt].concat());
                let block = left_padded(&[&[1], salt].concat(), length.checked_sub(hash.len() + 1)?)?;
                let mut block = self.masked(&block, seed.as_ref());
                block[0] &= 0xff >> (8 * length - encoded_bits);
                left_padded(&[&block, seed.as_ref(), &[0xbc]].concat(), modulus.len())
            }
        }
    }

    fn recover_salt(&self, encoded: &[u8], modulus: &[u8]) -> Option<Vec<u8>> {
        let (length, hash_length) = (bits(modulus).checked_sub(1)?.div_ceil(8), self.hash.output_len());
        let (_trailer, rest) = encoded[encoded.len() - length..].split_last()?;
        let (block, seed) = rest.split_at(rest.len().checked_sub(hash_length)?);
        Some(
            self.masked(block, seed)
                .split_off(block.len().checked_sub(hash_length)?),
        )
    }

    /// Applies or removes the mask of MGF1.
    fn masked(&self, block: &[u8], seed: &[u8]) -> Vec<u8> {
        let mask = (0u32..).flat_map(|counter| {
            digest(self.hash, &[seed, &counter.to_be_bytes()].concat())
                .as_ref()
                .to_vec()
        });
        block.iter().zip(mask).map(|(byte, mask)| byte ^ mask).collect()
    }
}

/// Counts the bits of a big-endian number without leading zero bytes.
fn bits(number: &[u8]) -> usize {
    number
        .first()
        .map_or(0, |first| 8 * number.len() - first.leading_zeros() as usize)
}

fn left_padded(bytes: &[u8], length: usize) -> Option<Vec<u8>> {
    Some([&vec![0; length.checked_sub(bytes.len())?], bytes].concat())
}

/// Returns `base ^ exponent % modulus` in the length of the modulus, or None if that is even or a number is too large.
fn power(base: &[u8], exponent: &[u8], exponent_bits: usize, modulus: &[u8]) -> Option<Vec<u8>> {
    let power = match bits(modulus) {
        ..=1024 => fixed_width_power::<{ U1024::LIMBS }>,
        1025..=2048 => fixed_width_power::<{ U2048::LIMBS }>,
        _ => fixed_width_power::<{ U4096::LIMBS }>,
    };
    power(base, exponent, exponent_bits, modulus)
}

fn fixed_width_power<const LIMBS: usize>(
    base: &[u8],
    exponent: &[u8],
    exponent_bits: usize,
    modulus: &[u8],
) -> Option<Vec<u8>> {
    if modulus.last()? & 1 == 0 {
        return None;
    }
    let number = |bytes| Some(Uint::<LIMBS>::from_be_slice(&left_padded(bytes, Uint::<LIMBS>::BYTES)?));
    let base = DynResidue::new(&number(base)?, DynResidueParams::new(&number(modulus)?));
    let result = base.pow_bounded_exp(&number(exponent)?, exponent_bits).retrieve();
    let bytes = result.as_words().iter().rev().flat_map(|word| word.to_be_bytes());
    Some(bytes.skip(Uint::<LIMBS>::BYTES - modulus.len()).collect())
}
