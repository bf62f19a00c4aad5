//! The cryptography behind `jsonwebtoken`. Its own backends need AWS-LC, or the `rsa` crate, whose timing can reveal
//! the private key (RUSTSEC-2023-0071).

use jsonwebtoken::crypto::{CryptoProvider, JwtSigner, JwtVerifier, KeyUtils};
use jsonwebtoken::signature::{Error, Signer, Verifier};
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey};
use p256::pkcs8::DecodePrivateKey;
use ring::hmac;

use super::rsa;

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |algorithm, key| Ok(Box::new(Keyed(*algorithm, key.clone()))),
    verifier_factory: |algorithm, key| Ok(Box::new(Keyed(*algorithm, key.clone()))),
    // These are for JSON web keys, which members do not use.
    key_utils: KeyUtils::new_unimplemented(),
};

/// Must be called before a token is signed or verified. Further calls have no effect.
pub(super) fn install() {
    let _ = PROVIDER.install_default();
}

enum Method {
    Hmac(hmac::Algorithm),
    Rsa(&'static rsa::Scheme),
    P256,
    P384,
    Ed25519,
}

fn method(algorithm: Algorithm) -> Result<Method, Error> {
    Ok(match algorithm {
        Algorithm::HS256 => Method::Hmac(hmac::HMAC_SHA256),
        Algorithm::HS384 => Method::Hmac(hmac::HMAC_SHA384),
        Algorithm::HS512 => Method::Hmac(hmac::HMAC_SHA512),
        Algorithm::RS256 => Method::Rsa(&rsa::RS256),
        Algorithm::RS384 => Method::Rsa(&rsa::RS384),
        Algorithm::RS512 => Method::Rsa(&rsa::RS512),
        Algorithm::PS256 => Method::Rsa(&rsa::PS256),
        Algorithm::PS384 => Method::Rsa(&rsa::PS384),
        Algorithm::PS512 => Method::Rsa(&rsa::PS512),
        Algorithm::ES256 => Method::P256,
        Algorithm::ES384 => Method::P384,
        Algorithm::EdDSA => Method::Ed25519,
        _ => return Err(Error::from_source("the sign method is not supported")),
    })
}

fn private<Key: DecodePrivateKey>(der: &[u8]) -> Result<Key, Error> {
    Key::from_pkcs8_der(der).map_err(Error::from_source)
}

/// Derives the key that verifies what `signing` signs.
pub(super) fn verifying_key(algorithm: Algorithm, signing: &EncodingKey) -> Result<DecodingKey, Error> {
    let key = signing.as_bytes();
    Ok(match method(algorithm)? {
        Method::Hmac(_) => DecodingKey::from_secret(key),
        Method::Rsa(_) => DecodingKey::from_rsa_der(&rsa::public_key(key)?),
        Method::P256 => DecodingKey::from_ec_der(&private::<p256::SecretKey>(key)?.public_key().to_sec1_bytes()),
        Method::P384 => DecodingKey::from_ec_der(&private::<p384::SecretKey>(key)?.public_key().to_sec1_bytes()),
        Method::Ed25519 => {
            DecodingKey::from_ed_der(private::<ed25519_dalek::SigningKey>(key)?.verifying_key().as_bytes())
        }
    })
}

struct Keyed<Key>(Algorithm, Key);

impl Signer<Vec<u8>> for Keyed<EncodingKey> {
    fn try_sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let key = self.1.as_bytes();
        Ok(match method(self.0)? {
            Method::Hmac(hash) => hmac::sign(&hmac::Key::new(hash, key), message).as_ref().to_vec(),
            Method::Rsa(scheme) => scheme.sign(key, message)?,
            Method::P256 => private::<p256::ecdsa::SigningKey>(key)?
                .sign_recoverable(message)?
                .0
                .to_vec(),
            Method::P384 => private::<p384::ecdsa::SigningKey>(key)?
                .sign_recoverable(message)?
                .0
                .to_vec(),
            Method::Ed25519 => private::<ed25519_dalek::SigningKey>(key)?.try_sign(message)?.to_vec(),
        })
    }
}

impl Verifier<Vec<u8>> for Keyed<DecodingKey> {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> Result<(), Error> {
        let key = self.1.try_get_as_bytes().map_err(Error::from_source)?;
        match method(self.0)? {
            Method::Hmac(hash) => {
                hmac::verify(&hmac::Key::new(hash, key), message, signature).map_err(|_| Error::new())
            }
            Method::Rsa(scheme) => scheme.verify(key, message, signature),
            Method::P256 => p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify(message, &p256::ecdsa::Signature::from_slice(signature)?),
            Method::P384 => p384::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify(message, &p384::ecdsa::Signature::from_slice(signature)?),
            Method::Ed25519 => ed25519_dalek::VerifyingKey::try_from(key)?
                .verify(message, &ed25519_dalek::Signature::from_slice(signature)?),
        }
    }
}

impl JwtSigner for Keyed<EncodingKey> {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}

impl JwtVerifier for Keyed<DecodingKey> {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}
