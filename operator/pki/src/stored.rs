//! The contents of a CA's Secret.
//!
//! | key | content |
//! |---|---|
//! | `tls.crt`, `tls.key` | the CA that signs |
//! | `ca.crt` | the bundle that everybody trusts |
//! | `next.crt`, `next.key` | the CA that will sign next |
//! | `probe.crt`, `probe.key` | a leaf of the next CA: members that accept it already trust that CA |
//! | `step`, `since` | the step of a rotation, and its start (RFC 3339) |
//! | `rotation` | the last `caRotation` that was started or completed |

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::facts::certificates;
use super::{Flaw, Pair};

/// The step of a rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RotationStep {
    /// No rotation is in progress.
    Steady,
    /// The next CA is trusted as well, but the old one still signs.
    Bundled,
    /// The new CA signs, and the old one is still trusted.
    Signed,
}

impl RotationStep {
    pub fn word(self) -> &'static str {
        match self {
            Self::Steady => "",
            Self::Bundled => "Bundled",
            Self::Signed => "Signed",
        }
    }

    pub fn of(word: &str) -> Result<Self, Flaw> {
        [Self::Steady, Self::Bundled, Self::Signed]
            .into_iter()
            .find(|step| step.word() == word)
            .ok_or_else(|| Flaw::Other(format!("unknown rotation step {word}")))
    }
}

/// The contents of a CA's Secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredAuthority {
    /// The key is empty if an earlier release found it lost. Then nothing is signed until the next CA may sign.
    pub signing: Pair,
    pub bundle: String,
    pub next: Option<Pair>,
    pub probe: Option<Pair>,
    pub step: RotationStep,
    pub since: Option<Timestamp>,
    pub rotation: Option<String>,
}

impl StoredAuthority {
    /// Parses a CA's Secret. If that fails, the Secret must be left unchanged for a person to inspect.
    pub fn from_data(data: &BTreeMap<String, Vec<u8>>) -> Result<Self, Flaw> {
        let stored = Self {
            signing: Pair {
                certificate: text(data, "tls.crt")?.unwrap_or_default(),
                key: text(data, "tls.key")?.unwrap_or_default(),
            },
            bundle: text(data, "ca.crt")?.unwrap_or_default(),
            next: pair(data, "next")?,
            probe: pair(data, "probe")?,
            step: RotationStep::of(&text(data, "step")?.unwrap_or_default())?,
            since: text(data, "since")?.and_then(|since| since.parse().ok()),
            rotation: text(data, "rotation")?,
        };
        certificates(&stored.signing.certificate)?;
        Ok(stored)
    }

    pub fn to_data(&self) -> BTreeMap<String, Vec<u8>> {
        let mut data = BTreeMap::new();
        let mut put = |key: &str, value: &str| data.insert(key.to_owned(), value.as_bytes().to_vec());
        put("tls.crt", &self.signing.certificate);
        put("tls.key", &self.signing.key);
        put("ca.crt", &self.bundle);
        put("step", self.step.word());
        for (name, pair) in [("next", &self.next), ("probe", &self.probe)] {
            if let Some(pair) = pair {
                put(&format!("{name}.crt"), &pair.certificate);
                put(&format!("{name}.key"), &pair.key);
            }
        }
        if let Some(since) = self.since {
            put("since", &since.to_string());
        }
        if let Some(rotation) = &self.rotation {
            put("rotation", rotation);
        }
        data
    }
}

fn text(data: &BTreeMap<String, Vec<u8>>, key: &str) -> Result<Option<String>, Flaw> {
    let Some(bytes) = data.get(key).filter(|bytes| !bytes.is_empty()) else {
        return Ok(None);
    };
    let text = String::from_utf8(bytes.clone()).map_err(|_| Flaw::BrokenPem(format!("{key} is not UTF-8")))?;
    Ok(Some(text))
}

fn pair(data: &BTreeMap<String, Vec<u8>>, name: &str) -> Result<Option<Pair>, Flaw> {
    let certificate = text(data, &format!("{name}.crt"))?;
    let key = text(data, &format!("{name}.key"))?;
    Ok(certificate.zip(key).map(|(certificate, key)| Pair { certificate, key }))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::create_authority;
    use crate::testing::at;

    fn full() -> StoredAuthority {
        let make = || create_authority("a", at(0), Duration::from_secs(1000)).unwrap();
        let (signing, next) = (make(), make());
        StoredAuthority {
            bundle: format!("{}{}", signing.certificate, next.certificate),
            signing,
            probe: Some(next.clone()),
            next: Some(next),
            step: RotationStep::Bundled,
            since: Some(at(7)),
            rotation: Some("may".into()),
        }
    }

    #[test]
    fn stored_authority_round_trips() {
        let bare = StoredAuthority {
            next: None,
            probe: None,
            since: None,
            rotation: None,
            step: RotationStep::Steady,
            ..full()
        };
        for stored in [full(), bare] {
            assert_eq!(StoredAuthority::from_data(&stored.to_data()), Ok(stored));
        }
    }

    #[test]
    fn unreadable_authority_is_not_treated_as_missing() {
        for (key, value) in [("tls.crt", "rubbish"), ("tls.crt", ""), ("step", "Sideways")] {
            let mut data = full().to_data();
            data.insert(key.into(), value.into());
            assert!(StoredAuthority::from_data(&data).is_err(), "{key}");
        }
    }
}
