//! How the load generator authenticates.

use std::sync::Arc;

use clap::ValueEnum;
use rustls::ClientConfig;
use taffrail_e2e::Member;
use taffrail_e2e::certificates::{Authority, CertificateFiles, client};
use taffrail_e2e::users::ROOT;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Method {
    Plain,
    /// Servers and clients verify each other's certificates
    Tls,
    /// A user with a simple token
    Auth,
}

pub struct Access {
    method: Method,
    /// Flags for servers.
    pub server: Vec<String>,
    /// Flags for the load generator.
    pub tool: Vec<String>,
    /// For the requests of the benchmark itself.
    pub config: Option<Arc<ClientConfig>>,
    _files: Option<CertificateFiles>,
}

impl Access {
    pub fn new(method: Method) -> Self {
        let mut access = Access {
            method,
            server: Vec::new(),
            tool: Vec::new(),
            config: None,
            _files: None,
        };
        match method {
            Method::Plain => {}
            Method::Auth => access.tool.push(format!("--user={ROOT}:{ROOT}")),
            Method::Tls => {
                let authority = Authority::new("authority");
                let member = authority.issue_local("member");
                let files = CertificateFiles::new(&member, &[&authority]);
                access.server = files.flags("");
                access.server.push("--client-cert-auth=true".to_owned());
                // The load generator uses the certificate of the server.
                access.tool = files.client_flags("").into();
                access.config = Some(client(&[&authority], Some(&member)));
                access._files = Some(files);
            }
        }
        access
    }

    pub fn endpoint(&self, address: String) -> String {
        match self.method {
            Method::Tls => format!("https://{address}"),
            _ => address,
        }
    }

    /// Enables authentication if the load generator needs a user.
    pub async fn prepare(&self, member: &Member) {
        if self.method == Method::Auth {
            member.enable_auth(&[(ROOT, ROOT)]).await;
        }
    }
}
