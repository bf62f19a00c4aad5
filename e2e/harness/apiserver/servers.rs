//! Starts members as kubeadm configures them, with mTLS for clients and peers.

use std::path::Path;
use std::sync::Arc;

use rustls::ClientConfig;

use crate::certificates::{self, Authority, CertificateFiles};
use crate::{Client, Member};

pub struct Datastore {
    pub members: Vec<Member>,
    config: Arc<ClientConfig>,
    _files: CertificateFiles,
}

impl Datastore {
    pub async fn start(program: &Path, members: usize, flags: &[String]) -> Self {
        let (authority, files) = Authority::with_member_files();
        let config = certificates::client(&[&authority], Some(&authority.issue_local("kube-apiserver")));
        let builders = (0..members).map(|_| {
            Member::builder()
                .program(program)
                .secure(config.clone())
                .secure_peer()
                .flags(files.flags(""))
                .flags(files.flags("peer-"))
                .flags(["--client-cert-auth=true", "--peer-client-cert-auth=true"])
                .flags(flags)
        });
        let members = Member::start_cluster(builders).await;
        Self {
            members,
            config,
            _files: files,
        }
    }

    /// Returns a new connection to each member.
    pub(super) fn connect(&self) -> impl Iterator<Item = Client> {
        self.members
            .iter()
            .map(|member| Client::secure(member.address(), self.config.clone()))
    }
}
