//! Leader election among several operators with a Lease.
//!
//! Clocks of different machines are never compared: a Lease has expired when it has not changed for its duration by the
//! observer's own clock. A leader that cannot renew in time stops at once. Nevertheless all steps are safe with two
//! active operators, because a request may still be in flight when a Lease expires.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::Client;
use kube::api::{Api, ObjectMeta, PostParams};

/// Timing of the leader election: duration of the Lease, deadline for renewals, and interval between attempts.
#[derive(Clone, Copy, Debug)]
pub struct LeaseTimings {
    pub lease: Duration,
    pub renew: Duration,
    pub retry: Duration,
    /// Timeout of one attempt.
    pub attempt: Duration,
}

impl Default for LeaseTimings {
    fn default() -> Self {
        Self {
            lease: Duration::from_secs(15),
            renew: Duration::from_secs(10),
            retry: Duration::from_secs(2),
            attempt: Duration::from_secs(5),
        }
    }
}

/// A participant in the leader election.
pub struct Candidate {
    api: Api<Lease>,
    name: String,
    identity: String,
    timings: LeaseTimings,
    /// The last observed version of the Lease, and when it was first observed.
    seen: Option<(String, Instant)>,
}

/// What to do with a Lease.
#[derive(Debug, PartialEq, Eq)]
enum LeaseAction {
    /// We hold the Lease: renew it.
    Renew,
    /// Nobody holds the Lease, or it has expired.
    Take,
    Wait,
}

impl Candidate {
    pub fn new(client: Client, namespace: &str, name: &str, identity: String, timings: LeaseTimings) -> Self {
        Self {
            api: Api::namespaced(client, namespace),
            name: name.into(),
            identity,
            timings,
            seen: None,
        }
    }

    /// Returns once the Lease is acquired. Errors are logged and retried.
    pub async fn acquire(&mut self) {
        loop {
            match self.attempt().await {
                Ok(true) => return,
                Ok(false) => {}
                Err(error) => tracing::warn!(%error, "cannot acquire the Lease, will retry"),
            }
            tokio::time::sleep(self.timings.retry).await;
        }
    }

    /// Renews the Lease. Returns when it is lost or may have expired.
    pub async fn hold(&mut self) {
        let mut renewed = Instant::now();
        while renewed.elapsed() < self.timings.renew {
            tokio::time::sleep(self.timings.retry).await;
            let began = Instant::now();
            match self.attempt().await {
                Ok(true) => renewed = began,
                Ok(false) => return,
                Err(error) => tracing::warn!(%error, "cannot renew the Lease, will retry"),
            }
        }
    }

    /// Releases the Lease, so that the next leader need not wait. If that fails, the Lease expires.
    pub async fn release(&mut self) {
        let release = async {
            let lease = self.api.get(&self.name).await?;
            if holder(&lease) == Some(self.identity.as_str()) {
                self.write(lease, "").await?;
            }
            Ok::<_, kube::Error>(())
        };
        if let Ok(Err(error)) = tokio::time::timeout(self.timings.retry, release).await {
            tracing::warn!(%error, "cannot release the Lease, it will expire");
        }
    }

    /// Tries to acquire or renew the Lease. Returns whether we hold it now.
    async fn attempt(&mut self) -> Result<bool, AttemptError> {
        let timings = self.timings;
        tokio::time::timeout(timings.attempt, self.try_acquire())
            .await
            .map_err(|_| AttemptError::Late(timings.attempt))?
            .map_err(AttemptError::Kube)
    }

    async fn try_acquire(&mut self) -> Result<bool, kube::Error> {
        let Some(lease) = self.api.get_opt(&self.name).await? else {
            return written_by_us(self.api.create(&PostParams::default(), &self.new_lease()).await);
        };
        match self.decide(&lease, Instant::now()) {
            LeaseAction::Wait => Ok(false),
            LeaseAction::Renew | LeaseAction::Take => {
                let identity = self.identity.clone();
                written_by_us(self.write(lease, &identity).await)
            }
        }
    }

    fn decide(&mut self, lease: &Lease, now: Instant) -> LeaseAction {
        let version = lease.metadata.resource_version.clone().unwrap_or_default();
        let since = match &self.seen {
            Some((seen, since)) if *seen == version => *since,
            _ => now,
        };
        self.seen = Some((version, since));
        match holder(lease) {
            None => LeaseAction::Take,
            Some(holder) if holder == self.identity => LeaseAction::Renew,
            Some(_) if now.duration_since(since) >= self.duration_of(lease) => LeaseAction::Take,
            Some(_) => LeaseAction::Wait,
        }
    }

    /// The duration that the holder set, which may differ from ours.
    fn duration_of(&self, lease: &Lease) -> Duration {
        let duration = lease.spec.as_ref().and_then(|spec| spec.lease_duration_seconds);
        let duration = duration.and_then(|seconds| u64::try_from(seconds).ok());
        duration.map_or(self.timings.lease, |seconds| {
            self.timings.lease.max(Duration::from_secs(seconds))
        })
    }

    fn new_lease(&self) -> Lease {
        Lease {
            metadata: ObjectMeta {
                name: Some(self.name.clone()),
                ..ObjectMeta::default()
            },
            spec: Some(self.spec(&LeaseSpec::default(), &self.identity)),
        }
    }

    /// Writes the Lease. Fails with a conflict if somebody else has written it in the meantime.
    async fn write(&self, mut lease: Lease, holder: &str) -> Result<Lease, kube::Error> {
        let before = lease.spec.take().unwrap_or_default();
        lease.spec = Some(self.spec(&before, holder));
        self.api.replace(&self.name, &PostParams::default(), &lease).await
    }

    fn spec(&self, before: &LeaseSpec, holder: &str) -> LeaseSpec {
        let now = Some(MicroTime(Timestamp::now()));
        let same = before.holder_identity.as_deref() == Some(holder);
        let changes = before.lease_transitions.unwrap_or_default();
        LeaseSpec {
            holder_identity: Some(holder.into()),
            lease_duration_seconds: i32::try_from(self.timings.lease.as_secs().max(1)).ok(),
            renew_time: now.clone(),
            acquire_time: if same { before.acquire_time.clone() } else { now },
            lease_transitions: Some(if same { changes } else { changes.saturating_add(1) }),
            ..before.clone()
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum AttemptError {
    #[error(transparent)]
    Kube(kube::Error),
    #[error("no answer within {0:?}")]
    Late(Duration),
}

fn holder(lease: &Lease) -> Option<&str> {
    let holder = lease.spec.as_ref()?.holder_identity.as_deref()?;
    Some(holder).filter(|holder| !holder.is_empty())
}

/// A conflict means that another operator was faster, which is not an error.
fn written_by_us(written: Result<Lease, kube::Error>) -> Result<bool, kube::Error> {
    match written {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
#[path = "leader_tests.rs"]
mod tests;
