//! JSON web tokens (RFC 7519): signed, so that members do not have to store them.
//!
//! A token contains the auth revision at which it was issued; any later change of users or roles invalidates it (etcd
//! auth/jwt.go). Keys are checked at start, so that a member does not start with unusable keys.

mod crypto;
mod rsa;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, EncodingKey, Header, Validation};
use serde::{Deserialize, Serialize};
use taffrail_store::Caller;

/// How tokens are signed.
#[derive(Debug, Clone, Default)]
pub struct JwtConfig {
    /// For example RS256.
    pub sign_method: String,
    /// A public key or a certificate in PEM.
    pub public_key: Option<Vec<u8>>,
    /// A private key in PEM, or the secret itself for HS methods. Without it, tokens can only be verified.
    pub private_key: Option<Vec<u8>>,
    pub ttl: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JwtKeyError {
    #[error(
        "auth: invalid auth signature method: {0:?} is not HS, RS or PS with 256, 384 or 512, nor ES256, ES384 or EdDSA"
    )]
    Method(String),
    #[error("auth: missing key data")]
    Missing,
    #[error("auth: public and private keys don't match")]
    Mismatch,
    #[error("cannot use the {which} key for {method}: {why}")]
    Unreadable {
        which: &'static str,
        method: String,
        why: String,
    },
}

/// Signs and verifies tokens.
pub struct Jwt {
    algorithm: Algorithm,
    signing: Option<EncodingKey>,
    verifying: DecodingKey,
    ttl: Duration,
}

impl std::fmt::Debug for Jwt {
    /// Omits the keys.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Jwt")
            .field("algorithm", &self.algorithm)
            .finish_non_exhaustive()
    }
}

#[derive(Serialize, Deserialize)]
struct Claims {
    username: String,
    revision: f64,
    /// Written only. On reading, `jsonwebtoken` validates it, because it also accepts fractions of a second.
    #[serde(skip_deserializing)]
    exp: u64,
}

impl Jwt {
    pub fn new(config: &JwtConfig) -> Result<Jwt, JwtKeyError> {
        crypto::install();
        let algorithm: Algorithm = config
            .sign_method
            .parse()
            .map_err(|_| JwtKeyError::Method(config.sign_method.clone()))?;
        let keys = JwtKeys { config, algorithm };
        let signing = keys.signing()?;
        Ok(Jwt {
            algorithm,
            verifying: keys.verifying(signing.as_ref())?,
            signing,
            ttl: config.ttl,
        })
    }

    /// Returns a signed token, or an error text for the client if there is no key to sign with.
    pub(crate) fn token(&self, user: &str, auth_revision: u64) -> Result<String, String> {
        let Some(key) = &self.signing else {
            return Err("auth: token signing attempted with verify-only key".to_owned());
        };
        let claims = Claims {
            username: user.to_owned(),
            revision: auth_revision as f64,
            exp: (now() + self.ttl).as_secs(),
        };
        jsonwebtoken::encode(&Header::new(self.algorithm), &claims, key).map_err(|error| error.to_string())
    }

    /// Returns the caller that the token was issued for, or None if it is malformed, expired or has an invalid
    /// signature.
    pub(crate) fn caller(&self, token: &str) -> Option<Caller> {
        let mut validation = Validation::new(self.algorithm);
        validation.required_spec_claims.clear();
        validation.validate_aud = false;
        validation.validate_nbf = true;
        validation.leeway = 0;
        let claims = jsonwebtoken::decode::<Claims>(token, &self.verifying, &validation)
            .ok()?
            .claims;
        Some(Caller {
            user: claims.username,
            auth_revision: claims.revision as u64,
        })
    }
}

struct JwtKeys<'a> {
    config: &'a JwtConfig,
    algorithm: Algorithm,
}

impl JwtKeys<'_> {
    fn signing(&self) -> Result<Option<EncodingKey>, JwtKeyError> {
        let Some(key) = &self.config.private_key else {
            return Ok(None);
        };
        let read = match self.algorithm.family() {
            AlgorithmFamily::Hmac => Ok(EncodingKey::from_secret(key)),
            AlgorithmFamily::Rsa => EncodingKey::from_rsa_pem(key),
            AlgorithmFamily::Ec => EncodingKey::from_ec_pem(&to_pkcs8(key)),
            AlgorithmFamily::Ed => EncodingKey::from_ed_pem(key),
        };
        Ok(Some(read.map_err(|error| self.unreadable("private", &error))?))
    }

    /// Returns the key for verification: the public key, or one derived from the private key. If both are given, they
    /// must match.
    fn verifying(&self, signing: Option<&EncodingKey>) -> Result<DecodingKey, JwtKeyError> {
        match (self.public()?, signing) {
            (Some(public), Some(signing)) => self.check_match(public, signing),
            (None, Some(signing)) => self.check_match(self.derive(signing)?, signing),
            (Some(public), None) => Ok(public),
            (None, None) => Err(JwtKeyError::Missing),
        }
    }

    fn public(&self) -> Result<Option<DecodingKey>, JwtKeyError> {
        let Some(key) = &self.config.public_key else {
            return Ok(None);
        };
        let read = match self.algorithm.family() {
            // Symmetric keys have no public key.
            AlgorithmFamily::Hmac => return Ok(None),
            AlgorithmFamily::Rsa => DecodingKey::from_rsa_pem(key),
            AlgorithmFamily::Ec => DecodingKey::from_ec_pem(key),
            AlgorithmFamily::Ed => DecodingKey::from_ed_pem(key),
        };
        Ok(Some(read.map_err(|error| self.unreadable("public", &error))?))
    }

    fn derive(&self, signing: &EncodingKey) -> Result<DecodingKey, JwtKeyError> {
        let derived = crypto::verifying_key(self.algorithm, signing);
        derived.map_err(|error| self.unreadable("private", &error))
    }

    /// Checks that the public key verifies what the private key signs.
    fn check_match(&self, verifying: DecodingKey, signing: &EncodingKey) -> Result<DecodingKey, JwtKeyError> {
        let probe = Jwt {
            algorithm: self.algorithm,
            signing: Some(signing.clone()),
            verifying,
            ttl: Duration::from_secs(60),
        };
        let token = probe.token("", 1).map_err(|error| self.unreadable("private", &error))?;
        probe.caller(&token).ok_or(JwtKeyError::Mismatch)?;
        Ok(probe.verifying)
    }

    fn unreadable(&self, which: &'static str, why: &dyn std::fmt::Display) -> JwtKeyError {
        JwtKeyError::Unreadable {
            which,
            method: self.config.sign_method.clone(),
            why: why.to_string(),
        }
    }
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

const BEGIN: &str = "-----BEGIN EC PRIVATE KEY-----";
const END: &str = "-----END EC PRIVATE KEY-----";
/// DER-encoded object identifiers of elliptic curve keys and of the curves.
const EC_PUBLIC_KEY: &[u8] = &[0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01];
const P256: &[u8] = &[0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];
const P384: &[u8] = &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x22];
const VERSION_0: &[u8] = &[0x02, 0x01, 0x00];
const SEQUENCE: u8 = 0x30;
const OCTETS: u8 = 0x04;

/// Returns the key in PKCS #8. Anything else is returned unchanged; the caller parses and rejects it.
pub(super) fn to_pkcs8(pem: &[u8]) -> Vec<u8> {
    wrapped(pem).unwrap_or_else(|| pem.to_vec())
}

fn wrapped(pem: &[u8]) -> Option<Vec<u8>> {
    let text = std::str::from_utf8(pem).ok()?;
    let (_, rest) = text.split_once(BEGIN)?;
    let (body, _) = rest.split_once(END)?;
    let body: String = body.split_whitespace().collect();
    let key = STANDARD.decode(body).ok()?;
    let holds = |curve: &[u8]| key.windows(curve.len()).any(|window| window == curve);
    let curve = [P256, P384].into_iter().find(|curve| holds(curve))?;
    let kind = der(SEQUENCE, &[EC_PUBLIC_KEY, curve].concat());
    let der = der(SEQUENCE, &[VERSION_0, &kind, &der(OCTETS, &key)].concat());
    let body = STANDARD.encode(der);
    Some(format!("-----BEGIN PRIVATE KEY-----\n{body}\n-----END PRIVATE KEY-----\n").into_bytes())
}

/// Encodes tag, length and content. Keys are shorter than 64 KiB.
fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = match content.len() {
        short @ 0..=0x7f => vec![short as u8],
        middle @ 0x80..=0xff => vec![0x81, middle as u8],
        long => vec![0x82, (long >> 8) as u8, long as u8],
    };
    [&[tag], length.as_slice(), content].concat()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    // Generated for these tests only.
    const CURVE_KEY: &str = "-----BEGIN EC PRIVATE KEY-----
MHcCAQEEIM2WPRfJnOWLAk+YyTvcrJgyKQtlUXU9NUsof9zj/1zBoAoGCCqGSM49
AwEHoUQDQgAEzxeAWx7lcW8rok/3l9As3iUyT4hb9S3IHkYtkYAJvsQdI47/7l9Z
pJxXGT4yBMpfsIibjwCQSVbYF7JVTrn4xw==
-----END EC PRIVATE KEY-----";
    const CURVE_PUBLIC: &str = "-----BEGIN PUBLIC KEY-----
MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEzxeAWx7lcW8rok/3l9As3iUyT4hb
9S3IHkYtkYAJvsQdI47/7l9ZpJxXGT4yBMpfsIibjwCQSVbYF7JVTrn4xw==
-----END PUBLIC KEY-----";
    const OTHER_PUBLIC: &str = "-----BEGIN PUBLIC KEY-----
MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEjMSRv2NKePAozZpZe1lN1Mtt83BG
7qJuAlL8rHDDyzRGrlRn0kvms8z5idjz6MDSQqXK55Txv5HZNmELxhKv2A==
-----END PUBLIC KEY-----";
    const EDWARDS_KEY: &str = "-----BEGIN PRIVATE KEY-----
MC4CAQAwBQYDK2VwBCIEIOCH/vHEHy0SYnun2i7V1aNzqlVWjKTGnD0tCidCXChh
-----END PRIVATE KEY-----";

    fn config(method: &str, private: Option<&str>, public: Option<&str>) -> JwtConfig {
        JwtConfig {
            sign_method: method.into(),
            private_key: private.map(Into::into),
            public_key: public.map(Into::into),
            ttl: Duration::from_secs(60),
        }
    }

    fn jwt(method: &str, private: Option<&str>, public: Option<&str>) -> Jwt {
        Jwt::new(&config(method, private, public)).expect("usable keys")
    }

    #[test]
    fn a_signed_token_can_be_verified() {
        let alice = Caller {
            user: "alice".into(),
            auth_revision: 7,
        };
        for (method, key) in [("HS256", "secret"), ("ES256", CURVE_KEY), ("EdDSA", EDWARDS_KEY)] {
            let jwt = jwt(method, Some(key), None);
            let token = jwt.token("alice", 7).expect("signed");
            assert_eq!(jwt.caller(&token), Some(alice.clone()), "{method}");
        }
    }

    fn testdata(name: &str) -> String {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/src/auth/jwt/testdata");
        std::fs::read_to_string(format!("{folder}/{name}")).expect(name)
    }

    #[test]
    fn keys_and_tokens_of_earlier_versions_keep_working() {
        for line in testdata("tokens.txt").lines().filter(|line| !line.starts_with('#')) {
            let [method, private, public, token] = line.split(' ').collect::<Vec<_>>().try_into().expect("four fields");
            let public = (public != "-").then(|| testdata(public));
            // This also signs and verifies a new token.
            let jwt = jwt(method, Some(&testdata(private)), public.as_deref());
            assert_eq!(jwt.caller(token).expect(line).user, "root");

            let [header, claims, signature] = token.split('.').collect::<Vec<_>>().try_into().expect("three parts");
            let other_claims = URL_SAFE_NO_PAD.encode(r#"{"username":"root","revision":99}"#);
            assert_eq!(
                jwt.caller(&format!("{header}.{other_claims}.{signature}")),
                None,
                "{line}"
            );
            let valid = URL_SAFE_NO_PAD.decode(signature).expect("base64");
            for invalid in [
                Vec::new(),
                vec![0; valid.len()],
                vec![0xff; valid.len()],
                [&[0], &valid[..]].concat(),
            ] {
                let invalid = URL_SAFE_NO_PAD.encode(invalid);
                assert_eq!(jwt.caller(&format!("{header}.{claims}.{invalid}")), None, "{line}");
            }
        }
    }

    #[test]
    fn an_rsa_key_of_an_unusable_size_is_rejected_at_start() {
        for (method, key, reason) in [
            ("PS512", "rsa1024", "too short"),
            ("RS512", "rsa512", "too short"),
            ("RS256", "rsa4224", "more than 4096 bits"),
        ] {
            let error = Jwt::new(&config(method, Some(&testdata(key)), None)).expect_err(key);
            assert!(error.to_string().contains(reason), "{error}");
        }
    }

    #[test]
    fn a_public_key_verifies_but_does_not_sign() {
        let token = jwt("ES256", Some(CURVE_KEY), None).token("alice", 1).expect("signed");
        let reader = jwt("ES256", None, Some(CURVE_PUBLIC));
        assert!(reader.caller(&token).is_some());
        assert!(reader.token("alice", 1).expect_err("no key").contains("verify-only"));
    }

    #[test]
    fn a_foreign_malformed_or_expired_token_is_rejected() {
        let ours = jwt("HS256", Some("secret"), None);
        let foreign = jwt("HS256", Some("other"), None).token("alice", 1).expect("signed");
        let stronger = jwt("HS512", Some("secret"), None).token("alice", 1).expect("signed");
        let ended = with_claim("exp", now().as_secs_f64() - 2.5);
        let not_yet = with_claim("nbf", now().as_secs_f64() + 600.0);
        let unsigned = "eyJhbGciOiJub25lIn0.eyJ1c2VybmFtZSI6ImFsaWNlIiwicmV2aXNpb24iOjF9.";
        for token in [&foreign, &stronger, &ended, &not_yet, unsigned, "", "a.b.c", "no token"] {
            assert_eq!(ours.caller(token), None, "{token}");
        }
    }

    #[derive(Serialize)]
    #[serde(untagged)]
    enum Claim {
        Number(f64),
        Text(&'static str),
    }

    /// A token signed by another program that knows the secret.
    fn with_claim(name: &str, value: f64) -> String {
        let claims = BTreeMap::from([
            ("username", Claim::Text("alice")),
            ("revision", Claim::Number(1.0)),
            (name, Claim::Number(value)),
        ]);
        let key = EncodingKey::from_secret(b"secret");
        jsonwebtoken::encode(&Header::new(Algorithm::HS256), &claims, &key).expect("signed")
    }

    #[test]
    fn times_in_a_token_may_have_fractions() {
        let ours = jwt("HS256", Some("secret"), None);
        for token in [
            with_claim("exp", now().as_secs_f64().floor() + 600.5),
            with_claim("nbf", now().as_secs_f64().floor() - 0.5),
        ] {
            assert!(ours.caller(&token).is_some(), "{token}");
        }
    }

    #[test]
    fn unusable_keys_are_rejected_at_start() {
        let refused = |method, private, public| Jwt::new(&config(method, private, public)).expect_err(method);
        assert!(matches!(refused("none", Some("x"), None), JwtKeyError::Method(_)));
        assert_eq!(refused("RS256", None, None), JwtKeyError::Missing);
        assert_eq!(refused("HS256", None, Some("x")), JwtKeyError::Missing);
        assert_eq!(
            refused("ES256", Some(CURVE_KEY), Some(OTHER_PUBLIC)),
            JwtKeyError::Mismatch
        );
        let unreadable = refused("RS256", Some(CURVE_KEY), None);
        assert!(
            matches!(unreadable, JwtKeyError::Unreadable { which: "private", .. }),
            "{unreadable}"
        );
    }
}
