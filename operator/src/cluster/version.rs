//! etcd versions, and the allowed upgrades and downgrades.

use std::fmt;
use std::str::FromStr;

use super::observe::{Observed, ObservedMember};
use crate::problem::Problem;

/// For example `3.7.4`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EtcdVersion {
    pub major: u32,
    pub minor: u32,
    pub patch: u32,
}

/// The text is not a version.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("is not a version such as 3.7.4")]
pub struct NotAVersion;

impl FromStr for EtcdVersion {
    type Err = NotAVersion;

    fn from_str(text: &str) -> Result<Self, NotAVersion> {
        let plain = text.split(['-', '+']).next().unwrap_or(text);
        let mut parts = plain.split('.').map(|part| part.parse().map_err(|_| NotAVersion));
        let mut next = || parts.next().unwrap_or(Err(NotAVersion));
        let (major, minor, patch) = (next()?, next()?, next()?);
        Ok(Self { major, minor, patch })
    }
}

impl fmt::Display for EtcdVersion {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

impl EtcdVersion {
    /// The cluster version, which has no patch level: `3.6.0`.
    pub fn of_cluster(self) -> String {
        format!("{}.{}.0", self.major, self.minor)
    }
}

impl ObservedMember {
    pub fn version(&self) -> Option<EtcdVersion> {
        self.facts.as_ref().ok()?.version.parse().ok()
    }
}

/// Returns a problem unless the change is at most one minor version up or down.
pub fn skew(observed: &Observed, desired: EtcdVersion) -> Option<Problem> {
    let running: Vec<EtcdVersion> = observed.members.iter().filter_map(ObservedMember::version).collect();
    let (lowest, highest) = (running.iter().min()?, running.iter().max()?);
    let cluster: EtcdVersion = observed
        .cluster_version
        .as_ref()
        .and_then(|text| text.parse().ok())
        .unwrap_or(*lowest);
    if desired.major != highest.major {
        return Some(refused(format!(
            "the cluster runs {highest}, and the major version cannot be changed"
        )));
    }
    if desired.minor > cluster.minor + 1 {
        let step = format!("{}.{}", cluster.major, cluster.minor + 1);
        return Some(refused(format!(
            "the cluster version is {cluster}: upgrade to {step}.x first"
        )));
    }
    if desired.minor + 1 < highest.minor.min(cluster.minor.max(desired.minor)) || desired.minor + 1 < highest.minor {
        let step = format!("{}.{}", highest.major, highest.minor - 1);
        return Some(refused(format!(
            "the cluster runs {highest}: downgrade to {step}.x first"
        )));
    }
    None
}

fn refused(message: String) -> Problem {
    Problem::new("VersionSkew", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_numerically() {
        let version = |text: &str| text.parse::<EtcdVersion>();
        assert!(version("3.10.0").unwrap() > version("3.9.9").unwrap());
        assert_eq!(version("3.7.4-taffrail").unwrap().of_cluster(), "3.7.0");
        for bad in ["", "3", "3.6", "three", "3.6.x"] {
            assert_eq!(version(bad), Err(NotAVersion), "{bad}");
        }
    }
}
