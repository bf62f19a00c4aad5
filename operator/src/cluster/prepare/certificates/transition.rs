//! Moves members and clients to certificates of another CA, whatever their source. Pure.
//!
//! First everybody trusts both CAs and keeps the old certificate (Bundled). Once all members accept the new
//! certificates, everybody gets them (Signed). Once all members present theirs, the old CA is removed. Only the stage is
//! stored and not the target, so the spec may change again in between.

use std::time::Duration;

use jiff::Timestamp;

use super::CertificateSet;
use super::published::Published;
use taffrail_etcd_client::ClientTls;
use taffrail_pki::RotationStep::{self, Bundled, Signed};
use taffrail_pki::bundle::{contains, issuers, joined};
use taffrail_pki::{facts, is_trusted, patience};

#[derive(Clone, Copy)]
pub(super) struct Stage {
    pub step: RotationStep,
    pub since: Timestamp,
}

/// What handshakes with all members have shown.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Acceptance {
    Pending,
    TrustsNewAuthority,
    /// The desired certificates work without any additional CA.
    Complete,
}

pub(super) struct Transition<'a> {
    published: &'a Published,
    desired: &'a CertificateSet,
    /// The published certificates, as far as they are usable, with the old and the new CAs.
    bundled: CertificateSet,
    /// The desired certificates with the old and the new CAs.
    signed: CertificateSet,
    now: Timestamp,
}

impl<'a> Transition<'a> {
    /// Returns None if the desired certificates can be published at once.
    pub fn between(published: &'a Published, desired: &'a CertificateSet, now: Timestamp) -> Option<Self> {
        let is_unchanged = published.member.as_ref() == Some(&desired.member)
            && (&published.operator, &published.application) == (&desired.operator, &desired.application);
        if !published.is_in_use || (is_unchanged && published.stage.is_none()) {
            return None;
        }
        let operator = desired
            .operator
            .as_ref()
            .and_then(|_| published.operator_or_substitute(now));
        let with_both = |old: Option<&ClientTls>, new: &ClientTls| {
            trusting(new, joined(old.map_or("", |old| &old.authorities), &new.authorities))
        };
        let application = published.application.as_ref().or(operator.as_ref());
        let mut signed = CertificateSet {
            member: with_both(published.member.as_ref(), &desired.member),
            operator: desired.operator.as_ref().map(|new| with_both(operator.as_ref(), new)),
            application: desired.application.as_ref().map(|new| with_both(application, new)),
            files: desired.files.clone(),
        };
        // If the members' Secret was deleted, those of the clients still have the CA.
        for client in operator
            .iter()
            .chain(application)
            .filter(|_| published.member.is_none())
        {
            let issuers = issuers(&client.authorities, &client.certificate, now);
            signed.member.authorities = joined(&signed.member.authorities, &issuers);
        }
        let member = published.member.as_ref();
        let member = member.filter(|member| is_trusted(&member.certificate, &signed.authorities(), now));
        let keeping = |old: Option<&ClientTls>, new: &ClientTls| trusting(old.unwrap_or(new), new.authorities.clone());
        let bundled = CertificateSet {
            member: keeping(member, &signed.member),
            operator: signed.operator.as_ref().map(|new| keeping(operator.as_ref(), new)),
            application: signed
                .application
                .as_ref()
                .map(|new| keeping(published.application.as_ref(), new)),
            files: published
                .files
                .clone()
                .into_iter()
                .chain(desired.files.clone())
                .collect(),
        };
        let transition = Self {
            published,
            desired,
            bundled,
            signed,
            now,
        };
        // Without a usable certificate to compare with, only the members can tell whether the CA is new to them.
        let is_unknown = member.is_none() && published.is_mounted;
        (published.stage.is_some() || is_unknown || transition.changes_any_issuer()).then_some(transition)
    }

    /// Returns whether members were already given a certificate of the desired CA.
    pub fn is_signed(&self) -> bool {
        self.stage(Signed).is_some() && !self.changes_issuer(&self.bundled.member, &self.desired.member)
    }

    /// Returns the credentials with which every member must be reachable before the next stage.
    pub fn probes(&self) -> Vec<ClientTls> {
        let mut probes = self.signed.clients();
        if self.is_signed() {
            let only_new = issuers(&self.desired.authorities(), &self.desired.member.certificate, self.now);
            for probe in &mut probes {
                probe.authorities.clone_from(&only_new);
            }
        }
        probes
    }

    /// Returns what to publish now. `overlap`: the time that applications get to load a changed Secret.
    pub fn next(&self, acceptance: Acceptance, overlap: Duration) -> (CertificateSet, Option<Stage>) {
        let begin = |step| Some(Stage { step, since: self.now });
        if let Some(stage) = self.stage(Signed).filter(|_| self.is_signed()) {
            let removes_nothing = contains(&self.desired.authorities(), &self.signed.authorities());
            if acceptance == Acceptance::Complete && (removes_nothing || self.now >= stage.since + overlap) {
                return (self.desired.clone(), None);
            }
            return (self.signed.clone(), Some(stage));
        }
        let stage = self.stage(Bundled);
        let may_sign = match acceptance {
            Acceptance::Pending => false,
            Acceptance::TrustsNewAuthority => stage.is_some_and(|stage| self.are_applications_ready(stage, overlap)),
            Acceptance::Complete => true,
        };
        if may_sign || !self.changes_any_issuer() {
            (self.signed.clone(), begin(Signed))
        } else {
            (self.bundled.clone(), stage.or(begin(Bundled)))
        }
    }

    /// Returns the stored stage if it has this step. A further CA starts the transition again.
    fn stage(&self, step: RotationStep) -> Option<Stage> {
        let is_bundled = contains(
            &self.published.member.as_ref()?.authorities,
            &self.desired.member.authorities,
        );
        self.published.stage.filter(|stage| stage.step == step && is_bundled)
    }

    /// The old certificates are not renewed any more, so their expiry shortens the wait.
    fn are_applications_ready(&self, stage: Stage, overlap: Duration) -> bool {
        let mut application = self.published.application.iter().zip(&self.desired.application);
        let ends = self
            .bundled
            .all()
            .filter_map(|tls| Some(facts(&tls.certificate).ok()?.not_after));
        application.all(|(old, new)| contains(&old.authorities, &new.authorities))
            && self.now >= stage.since + patience(stage.since, ends.min().unwrap_or(self.now), overlap)
    }

    fn changes_any_issuer(&self) -> bool {
        let mut pairs = self.bundled.all().zip(self.desired.all());
        pairs.any(|(old, new)| self.changes_issuer(old, new))
    }

    fn changes_issuer(&self, old: &ClientTls, new: &ClientTls) -> bool {
        let issuers = |tls: &ClientTls| issuers(&self.signed.authorities(), &tls.certificate, self.now);
        old.certificate != new.certificate && issuers(old) != issuers(new)
    }
}

impl CertificateSet {
    fn all(&self) -> impl Iterator<Item = &ClientTls> {
        std::iter::once(&self.member)
            .chain(&self.operator)
            .chain(&self.application)
    }

    fn authorities(&self) -> String {
        self.all()
            .fold(String::new(), |all, tls| joined(&all, &tls.authorities))
    }

    /// Returns the credentials of those who connect to this surface. For the peer port, these are the members.
    pub fn clients(&self) -> Vec<ClientTls> {
        self.all().skip(usize::from(self.operator.is_some())).cloned().collect()
    }
}

fn trusting(tls: &ClientTls, authorities: String) -> ClientTls {
    ClientTls {
        authorities,
        ..tls.clone()
    }
}
