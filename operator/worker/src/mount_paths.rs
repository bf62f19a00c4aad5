//! Mounted files that a pod needs in addition to its request: Secrets and a volume.

use std::path::{Path, PathBuf};

use super::request::{CLIENT, CREDENTIALS, IDENTITY, ROOT, TARGET_VOLUME};
use super::{Reason, WorkFailure};
use taffrail_etcd_client::{ClientCredentials, ClientTls};

/// Maximum size of a Secret.
pub const SECRET_BYTES_MAX: u64 = 1 << 20;

#[derive(Clone, Debug)]
pub struct MountPaths {
    pub credentials: PathBuf,
    pub identity: PathBuf,
    pub client: PathBuf,
    pub root: PathBuf,
    pub volume: PathBuf,
}

impl Default for MountPaths {
    fn default() -> Self {
        Self {
            credentials: CREDENTIALS.into(),
            identity: IDENTITY.into(),
            client: CLIENT.into(),
            root: ROOT.into(),
            volume: TARGET_VOLUME.into(),
        }
    }
}

impl MountPaths {
    /// For tests: all paths below one directory.
    pub fn below(root: &Path) -> Self {
        Self {
            credentials: root.join("credentials"),
            identity: root.join("identity"),
            client: root.join("client"),
            root: root.join("root"),
            volume: root.join("backups"),
        }
    }

    /// Returns the credentials for members with such a URL.
    pub fn member_credentials(&self, url: &str) -> Result<ClientCredentials, WorkFailure> {
        let tls = match url.starts_with("https://") {
            true => Some(self.tls()?),
            false => None,
        };
        let name = text(&self.root, "username")?.unwrap_or_else(|| "root".into());
        let user = text(&self.root, "password")?.map(|password| (name, password));
        Ok(ClientCredentials { tls, user })
    }

    fn tls(&self) -> Result<ClientTls, WorkFailure> {
        let certificate = text(&self.client, "tls.crt")?;
        Ok(ClientTls {
            authorities: needed(&self.client, "ca.crt")?,
            key: if certificate.is_some() {
                needed(&self.client, "tls.key")?
            } else {
                String::new()
            },
            certificate: certificate.unwrap_or_default(),
        })
    }
}

/// Returns the trimmed contents of a file of a Secret, or None if the file does not exist or is empty.
pub fn text(folder: &Path, name: &str) -> Result<Option<String>, WorkFailure> {
    let path = folder.join(name);
    match std::fs::metadata(&path) {
        Ok(meta) if meta.len() > SECRET_BYTES_MAX => Err(WorkFailure::new(
            Reason::InvalidConfiguration,
            format!("{} is larger than the maximum size of a Secret", path.display()),
        )),
        Ok(_) => {
            let text = std::fs::read_to_string(&path).map_err(|error| WorkFailure::disk(&path, &error))?;
            Ok(Some(text.trim().to_owned()).filter(|text| !text.is_empty()))
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(WorkFailure::disk(&path, &error)),
    }
}

/// Returns the contents of a required file.
pub fn needed(folder: &Path, name: &str) -> Result<String, WorkFailure> {
    text(folder, name)?.ok_or_else(|| {
        let path = folder.join(name);
        WorkFailure::new(
            Reason::InvalidConfiguration,
            format!("{} is missing: add the key {name} to the Secret", path.display()),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_key_of_a_secret_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let mount_paths = MountPaths::below(folder.path());
        assert!(mount_paths.member_credentials("http://127.0.0.1:2379").unwrap() == ClientCredentials::default());
        let failure = mount_paths.member_credentials("https://member:2379").err().unwrap();
        assert_eq!(failure.reason, Reason::InvalidConfiguration);
        assert!(failure.message.contains("ca.crt"), "{failure}");
    }

    #[test]
    fn root_credentials_are_used_if_mounted() {
        let folder = tempfile::tempdir().unwrap();
        let mount_paths = MountPaths::below(folder.path());
        std::fs::create_dir_all(&mount_paths.root).unwrap();
        std::fs::write(mount_paths.root.join("password"), "secret").unwrap();
        let user = || mount_paths.member_credentials("http://member:2379").unwrap().user;
        assert_eq!(user(), Some(("root".into(), "secret".into())), "the name is optional");
        std::fs::write(mount_paths.root.join("username"), "admin\n").unwrap();
        assert_eq!(user(), Some(("admin".into(), "secret".into())));
    }
}
