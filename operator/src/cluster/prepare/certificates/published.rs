//! Reads and writes the certificates that members and the operator use.
//!
//! Each has two possible Secrets, such as `NAME-server` and `NAME-server-copy`, because users may have given the first
//! name to a Secret that they provide. All that exist get the same contents, so a pod works whichever mode it was
//! created for. The first one is written first, and counts if they differ.

use jiff::Timestamp;
use taffrail_crds::TlsMode;

use super::application::data;
use super::manager::CertificateManager;
use super::operator::pair_of;
use super::transition::Stage;
use super::{CertificateSet, members};
use crate::cluster::safety::authority::{ApprovedSecret, Dependents};
use crate::error::CertificatesError;
use crate::kube::secrets::{Data, SecretLookup, data_of};
use crate::names::{Surface, copy_of};
use taffrail_etcd_client::ClientTls;
use taffrail_pki::{CertificateUse, RotationStep, check};

/// Keys of the members' Secret that store the [`Stage`].
const STEP: &str = "rotation-step";
const SINCE: &str = "rotation-since";

/// The certificates of one surface that were last handed out.
#[derive(Default)]
pub(super) struct Published {
    pub member: Option<ClientTls>,
    /// None as well if members would refuse it, like `application`.
    pub operator: Option<ClientTls>,
    pub application: Option<ClientTls>,
    /// Everything in the members' Secret.
    pub files: Data,
    pub stage: Option<Stage>,
    /// Whether a pod mounts certificates for this surface.
    pub is_mounted: bool,
    /// Whether that is so, or may be once a missing pod is back.
    pub is_in_use: bool,
    member_secrets: Vec<Destination>,
    operator_secrets: Vec<Destination>,
}

struct Destination {
    name: String,
    found: SecretLookup,
    /// Whether it is created if it does not exist.
    is_required: bool,
}

impl Published {
    /// Reads in the reverse order of writing, so that a concurrent writer causes a conflict and is not undone.
    pub async fn read(manager: &CertificateManager<'_>, surface: Surface) -> Result<Self, CertificatesError> {
        let (names, mode) = (&manager.names, manager.source(surface).mode);
        let (mut application, mut operator_secrets) = (Data::new(), Vec::new());
        if surface == Surface::Client {
            application = manager
                .find(&names.application_secret())
                .await?
                .data()
                .unwrap_or_default();
            operator_secrets = destinations(manager, names.operator_secret(), mode != TlsMode::Operator)
                .await?
                .into();
        }
        let mut member_secrets = destinations(manager, names.member_secret(surface), mode == TlsMode::Secrets).await?;
        let mut files = contents(&member_secrets);
        let mounted: Vec<&str> = members::mounts(manager.observed, surface).flatten().collect();
        // Pods of earlier releases mount a provided Secret directly. Its first copy starts from what they have.
        let [original, copy] = &mut member_secrets;
        let is_provided = |name: &&str| *name != original.name || original.found.data().is_none();
        if matches!(copy.found, SecretLookup::Absent)
            && let Some(name) = mounted.iter().copied().find(is_provided)
            && let Some(secret) = manager.read(name).await?
            && !manager.owns(&secret.metadata)
        {
            files = data_of(&secret);
            copy.is_required = true;
        }
        let member = tls_in(&files);
        let is_usable = |tls: &ClientTls| member.as_ref().is_none_or(|member| accepts(member, tls, manager.now));
        Ok(Self {
            operator: tls_in(&contents(&operator_secrets)).filter(is_usable),
            application: tls_in(&application).filter(is_usable),
            stage: stage_in(&files),
            is_mounted: !mounted.is_empty(),
            is_in_use: !mounted.is_empty() || manager.observed.members.iter().any(|member| member.pod.is_none()),
            member,
            files,
            member_secrets: member_secrets.into(),
            operator_secrets,
        })
    }

    /// Returns the operator's certificate, or if that is lost another one that members accept.
    pub fn operator_or_substitute(&self, now: Timestamp) -> Option<ClientTls> {
        let of_members = || self.member.as_ref().filter(|member| accepts(member, member, now));
        self.operator
            .as_ref()
            .or(self.application.as_ref())
            .or_else(of_members)
            .cloned()
    }

    /// Returns these certificates as dependents of a Secret, unless no member uses the surface.
    pub fn dependents<'a>(&self, certificates: &[&'a Option<ClientTls>]) -> Dependents<'a> {
        let in_use = certificates.iter().copied().flatten().filter(|_| self.is_in_use);
        Dependents {
            certificates: in_use.map(|tls| tls.certificate.as_str()).collect(),
            ..Dependents::default()
        }
    }

    /// Provides the members' present certificate under the name that new pods mount.
    pub async fn keep(&self, manager: &mut CertificateManager<'_>, surface: Surface) -> Result<(), CertificatesError> {
        if self.member.is_none() {
            return Ok(());
        }
        let name = manager.names.mounted_secret(surface, manager.source(surface).mode);
        let approved = manager.approve(&name, &self.files, self.files.clone(), &Dependents::default())?;
        for secret in &self.member_secrets {
            if secret.is_required && matches!(secret.found, SecretLookup::Absent) {
                manager.write(&secret.name, &secret.found, &approved).await?;
            }
        }
        Ok(())
    }

    /// Returns false if the name of the Secret is taken.
    pub async fn write_member(
        &self,
        manager: &mut CertificateManager<'_>,
        surface: Surface,
        next: &CertificateSet,
        stage: Option<Stage>,
        is_confirmed: bool,
    ) -> Result<bool, CertificatesError> {
        let mut files = next.files.clone();
        files.retain(|key, _| key != STEP && key != SINCE);
        files.extend(data(&next.member));
        if let Some(Stage { step, since }) = stage {
            files.insert(STEP.into(), step.word().into());
            files.insert(SINCE.into(), since.to_string().into());
        }
        let mut dependents = match surface {
            Surface::Client => self.dependents(&[&self.operator, &self.application]),
            Surface::Peer => self.dependents(&[&self.member]),
        };
        dependents.has_unconfirmed_members = !is_confirmed;
        let name = manager.names.mounted_secret(surface, manager.source(surface).mode);
        let approved = manager.approve(&name, &self.files, files, &dependents)?;
        write(manager, &self.member_secrets, &approved).await
    }

    pub async fn write_operator(
        &self,
        manager: &mut CertificateManager<'_>,
        tls: &ClientTls,
    ) -> Result<(), CertificatesError> {
        let (name, before) = (manager.names.operator_secret(), contents(&self.operator_secrets));
        let approved = manager.approve(&name, &before, data(tls), &self.dependents(&[&self.member]))?;
        if write(manager, &self.operator_secrets, &approved).await? {
            manager.note("operator", &tls.certificate, RotationStep::Steady);
        }
        Ok(())
    }
}

async fn destinations(
    manager: &CertificateManager<'_>,
    name: String,
    uses_copy: bool,
) -> Result<[Destination; 2], kube::Error> {
    let copy = Destination {
        found: manager.find(&copy_of(&name)).await?,
        name: copy_of(&name),
        is_required: uses_copy,
    };
    let original = Destination {
        found: manager.find(&name).await?,
        name,
        is_required: !uses_copy,
    };
    Ok([original, copy])
}

async fn write(
    manager: &mut CertificateManager<'_>,
    secrets: &[Destination],
    approved: &ApprovedSecret,
) -> Result<bool, CertificatesError> {
    for secret in secrets {
        let is_used = secret.is_required || matches!(secret.found, SecretLookup::Owned(_));
        if is_used && !manager.write(&secret.name, &secret.found, approved).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn contents(secrets: &[Destination]) -> Data {
    secrets
        .iter()
        .find_map(|secret| secret.found.data())
        .unwrap_or_default()
}

fn accepts(member: &ClientTls, client: &ClientTls, now: Timestamp) -> bool {
    check(&pair_of(client), &member.authorities, &CertificateUse::Client, now).is_ok()
}

fn text<'a>(data: &'a Data, key: &str) -> Option<&'a str> {
    str::from_utf8(data.get(key)?).ok()
}

pub(super) fn tls_in(data: &Data) -> Option<ClientTls> {
    Some(ClientTls {
        authorities: text(data, "ca.crt")?.into(),
        certificate: text(data, "tls.crt")?.into(),
        key: text(data, "tls.key")?.into(),
    })
}

fn stage_in(data: &Data) -> Option<Stage> {
    Some(Stage {
        step: RotationStep::of(text(data, STEP)?).ok()?,
        since: text(data, SINCE)?.parse().ok()?,
    })
}
