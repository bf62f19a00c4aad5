//! Keys for the encryption of backups (age-encryption.org/v1): post-quantum ones, and classic ones of age before 1.4.
#![expect(deprecated, reason = "people have classic keys")]

use std::fs::File;
use std::io::Read;
use std::path::Path;

use age::{pq, x25519};

use super::{Reason, WorkFailure, mount_paths};

const SECRET_KEY: &str = "AGE-SECRET-KEY-";

#[derive(Clone)]
pub enum Identity {
    Classic(x25519::Identity),
    PostQuantum(Box<pq::Identity>),
}

#[derive(Clone, Debug, PartialEq)]
pub enum Recipient {
    Classic(x25519::Recipient),
    PostQuantum(Box<pq::Recipient>),
}

impl Identity {
    #[cfg(test)]
    pub fn generate() -> Self {
        Self::Classic(x25519::Identity::generate())
    }

    pub fn key(&self) -> &dyn age::Identity {
        match self {
            Self::Classic(key) => key,
            Self::PostQuantum(key) => key.as_ref(),
        }
    }

    fn recipient(&self) -> Recipient {
        match self {
            Self::Classic(key) => Recipient::Classic(key.to_public()),
            Self::PostQuantum(key) => Recipient::PostQuantum(Box::new(key.to_public())),
        }
    }
}

impl Recipient {
    pub fn key(&self) -> &dyn age::Recipient {
        match self {
            Self::Classic(key) => key,
            Self::PostQuantum(key) => key.as_ref(),
        }
    }

    fn is_post_quantum(&self) -> bool {
        matches!(self, Self::PostQuantum(_))
    }
}

/// Reads the secret keys of a mounted Secret. Fails if there is none although `wanted`, or if a line is not a key.
pub fn identities(folder: &Path, required: bool) -> Result<Vec<Identity>, WorkFailure> {
    let text = match required {
        true => mount_paths::needed(folder, "identity")?,
        false => mount_paths::text(folder, "identity")?.unwrap_or_default(),
    };
    let identities: Vec<_> = lines(&text).map(identity).collect::<Result<_, _>>()?;
    match identities.is_empty() && required {
        true => Err(invalid(&format!(
            "the key identity of the Secret must contain a line that begins with {SECRET_KEY}"
        ))),
        false => Ok(identities),
    }
}

/// Reads a file with secret keys, as `age-keygen` writes it.
pub fn identity_file(path: &Path) -> Result<Vec<Identity>, WorkFailure> {
    let unusable = |why: &str| invalid(&format!("cannot read keys from {}: {why}", path.display()));
    let mut text = String::new();
    let read = File::open(path).and_then(|file| file.take(mount_paths::SECRET_BYTES_MAX).read_to_string(&mut text));
    read.map_err(|error| unusable(&error.to_string()))?;
    let identities: Option<Vec<Identity>> = lines(&text).map(|line| identity(line).ok()).collect();
    identities.filter(|identities| !identities.is_empty()).ok_or_else(|| {
        unusable(&format!(
            "it must consist of lines that begin with {SECRET_KEY}, not of a public key or base64"
        ))
    })
}

/// Returns the recipients of a backup: the named public keys, and those of the secret keys. age does not mix the two
/// kinds. So beside a post-quantum secret key, classic ones only decrypt earlier backups.
pub fn recipients(named: &[String], identities: &[Identity]) -> Result<Vec<Recipient>, WorkFailure> {
    let mut all: Vec<_> = identities.iter().map(Identity::recipient).collect();
    if all.iter().any(Recipient::is_post_quantum) {
        all.retain(Recipient::is_post_quantum);
    }
    for text in named.iter().map(|text| text.trim()) {
        let classic = text.parse().map(Recipient::Classic);
        let key = classic.or_else(|_| text.parse().map(Box::new).map(Recipient::PostQuantum));
        all.push(key.map_err(|_| invalid(&format!("{text:.62} is not a public age key, which begins with age1")))?);
    }
    if all.iter().any(Recipient::is_post_quantum) && !all.iter().all(Recipient::is_post_quantum) {
        return Err(invalid(
            "age cannot encrypt for post-quantum keys (age1pq1) and classic ones together: use one kind in recipients \
            and in the Secret of identitySecretRef",
        ));
    }
    Ok(all)
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.trim_start_matches('\u{feff}')
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn identity(line: &str) -> Result<Identity, WorkFailure> {
    // The line is secret, so the message must not contain it.
    let classic = line.parse().map(Identity::Classic);
    let key = classic.or_else(|_| line.parse().map(Box::new).map(Identity::PostQuantum));
    key.map_err(|_| {
        invalid(&format!(
            "the key identity of the Secret has an invalid line: keys begin with {SECRET_KEY}"
        ))
    })
}

fn invalid(message: &str) -> WorkFailure {
    WorkFailure::new(Reason::InvalidConfiguration, message)
}

#[cfg(test)]
mod tests {
    use age::secrecy::ExposeSecret;

    use super::*;

    #[test]
    fn age_keygen_file_is_parsed() {
        let (folder, identity) = (tempfile::tempdir().unwrap(), x25519::Identity::generate());
        let file = format!(
            "# created: today\n# public key: {}\n{}\n",
            identity.to_public(),
            identity.to_string().expose_secret()
        );
        std::fs::write(folder.path().join("identity"), file).unwrap();
        let found = identities(folder.path(), true).unwrap();
        assert_eq!(
            recipients(&[], &found).unwrap(),
            [Recipient::Classic(identity.to_public())]
        );
    }

    #[test]
    fn invalid_key_is_rejected_without_revealing_it() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(identities(folder.path(), false).unwrap().len(), 0);
        assert!(identities(folder.path(), true).err().unwrap().permanent);
        std::fs::write(folder.path().join("identity"), "AGE-SECRET-KEY-1WRONG").unwrap();
        let failure = identities(folder.path(), false).err().unwrap();
        assert!(!failure.message.contains("WRONG"), "{failure}");
        assert!(recipients(&["age1x".into()], &[]).is_err());
    }

    #[test]
    fn classic_keys_beside_post_quantum_ones_only_decrypt() {
        let (old, new) = (x25519::Identity::generate(), pq::Identity::generate());
        let both = [old.to_string(), new.to_string()].map(|line| identity(line.expose_secret()).unwrap());
        let public = new.to_public().to_string();
        assert_eq!(public.len(), 1959, "as the CRDs expect");
        assert_eq!(
            recipients(&[public], &both).unwrap(),
            [both[1].recipient(), both[1].recipient()]
        );
        let mixed = recipients(&[old.to_public().to_string()], &both).unwrap_err();
        assert!(mixed.permanent && mixed.message.contains("use one kind"));
    }
}
