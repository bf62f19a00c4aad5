//! Settings for a member without data that joins a new cluster.
//!
//! A member with data knows its identity and ignores these flags, as in etcd.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};
use taffrail_consensus::Peer;
use taffrail_member::{cluster_id, member_id};

use super::addresses::find_same;
use super::listen::advertised;
use super::url::Url;
use crate::args::Settings;

/// The flags about the initial members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BootstrapConfig {
    pub name: String,
    /// The peer URLs that this member advertises.
    pub peer_urls: Vec<String>,
    /// True if the cluster already exists.
    pub joining: bool,
    initial_cluster: String,
    token: String,
}

/// Stored in the data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InitialMember {
    pub id: u64,
    pub name: String,
    pub peer_urls: Vec<String>,
}

/// The identity of this member: its ids and the initial members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberAssignment {
    pub member_id: u64,
    pub cluster_id: u64,
    /// The initial members of a new cluster. Empty if the member joins an existing one.
    pub initial_members: Vec<InitialMember>,
}

/// Returns the initial members in the form that consensus needs.
pub fn peers(initial_members: &[InitialMember]) -> BTreeMap<u64, Peer> {
    let peer = |member: &InitialMember| Peer {
        peer_urls: member.peer_urls.clone(),
        learner: false,
    };
    initial_members.iter().map(|member| (member.id, peer(member))).collect()
}

impl BootstrapConfig {
    pub fn new(settings: &Settings, name: &str) -> Result<Self> {
        let joining = match settings.get("initial-cluster-state") {
            "new" => false,
            "existing" => true,
            other => bail!("unexpected clusterState {other:?}: it is \"new\" or \"existing\""),
        };
        Ok(BootstrapConfig {
            name: name.to_owned(),
            peer_urls: advertised(settings, "initial-advertise-peer-urls")?,
            joining,
            initial_cluster: settings.get("initial-cluster").to_owned(),
            token: settings.get("initial-cluster-token").to_owned(),
        })
    }

    /// Returns a copy with another cluster token.
    pub fn with_token(&self, token: &str) -> Self {
        BootstrapConfig {
            token: token.to_owned(),
            ..self.clone()
        }
    }

    /// Returns a copy with other initial members, given as `name=url` pairs.
    pub fn with_members(&self, initial_cluster: String) -> Self {
        BootstrapConfig {
            initial_cluster,
            ..self.clone()
        }
    }

    /// Returns this member's `name=url` pairs.
    pub fn own_pairs(&self) -> String {
        let mut urls = self.peer_urls.clone();
        urls.sort();
        self.pairs(&urls)
    }

    fn pairs(&self, urls: &[String]) -> String {
        let pairs: Vec<String> = urls.iter().map(|url| format!("{}={url}", self.name)).collect();
        pairs.join(",")
    }

    /// Computes the identity in a new cluster. All initial members compute the same cluster. Contradicting flags fail
    /// with etcd's error texts (config.go, VerifyBootstrap).
    pub fn new_cluster_assignment(&self) -> Result<MemberAssignment> {
        let members = self.members()?;
        let mine = self.find_self(&members)?;
        self.check_advertised(&mine.peer_urls)?;
        self.check_duplicates(&members)?;
        Ok(MemberAssignment {
            member_id: mine.id,
            cluster_id: cluster_id(members.iter().map(|member| member.id)),
            initial_members: members,
        })
    }

    /// Returns the peer URLs of all other initial members, which can describe the cluster.
    pub fn others(&self) -> Result<Vec<String>> {
        let members = self.members()?;
        let mut urls: Vec<String> = members
            .into_iter()
            .filter(|member| member.name != self.name)
            .flat_map(|member| member.peer_urls)
            .collect();
        urls.sort();
        Ok(urls)
    }

    /// Returns the initial members, sorted by name.
    pub(super) fn members(&self) -> Result<Vec<InitialMember>> {
        let mut urls: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        if self.initial_cluster.is_empty() {
            urls.insert(&self.name, self.peer_urls.clone());
        }
        for pair in self.initial_cluster.split(',').filter(|pair| !pair.is_empty()) {
            let (name, url) = pair
                .split_once('=')
                .with_context(|| format!("--initial-cluster: {pair:?} is not NAME=URL"))?;
            Url::parse(url.trim()).context("--initial-cluster")?;
            urls.entry(name).or_default().push(url.trim().to_owned());
        }
        Ok(urls.into_iter().map(|(name, urls)| self.member(name, urls)).collect())
    }

    fn member(&self, name: &str, mut peer_urls: Vec<String>) -> InitialMember {
        peer_urls.sort();
        InitialMember {
            id: member_id(&peer_urls, &self.token),
            name: name.to_owned(),
            peer_urls,
        }
    }

    pub(super) fn find_self<'a>(&self, members: &'a [InitialMember]) -> Result<&'a InitialMember> {
        let name = &self.name;
        let mine = members.iter().find(|member| member.name == *name);
        mine.with_context(|| format!("couldn't find local name {name:?} in the initial cluster configuration"))
    }

    pub(super) fn check_duplicates(&self, members: &[InitialMember]) -> Result<()> {
        let mut seen = BTreeSet::new();
        let unique = members
            .iter()
            .flat_map(|member| &member.peer_urls)
            .all(|url| seen.insert(url));
        ensure!(unique, "initial cluster {} has duplicate url", self.initial_cluster);
        Ok(())
    }

    fn check_advertised(&self, named: &[String]) -> Result<()> {
        let same = find_same(&self.peer_urls, &[named]);
        if same
            .context("cannot compare --initial-advertise-peer-urls with --initial-cluster")?
            .is_some()
        {
            return Ok(());
        }
        let missing = lacking(&self.peer_urls, named);
        ensure!(
            missing.is_empty(),
            "--initial-cluster has {} but missing from --initial-advertise-peer-urls={}",
            self.pairs(&missing),
            self.peer_urls.join(",")
        );
        let missing = lacking(named, &self.peer_urls);
        bail!(
            "--initial-advertise-peer-urls has {} but missing from --initial-cluster={}",
            missing.join(","),
            self.pairs(&self.peer_urls)
        )
    }
}

/// Returns the URLs in `urls` that are missing in `known`.
fn lacking(known: &[String], urls: &[String]) -> Vec<String> {
    urls.iter().filter(|url| !known.contains(url)).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(in crate::config) fn bootstrap(words: &[&str]) -> BootstrapConfig {
        let settings = Settings::of(words).expect("flags");
        let name = settings.get("name").to_owned();
        BootstrapConfig::new(&settings, &name).expect("valid")
    }

    fn refusal(words: &[&str]) -> String {
        format!("{:#}", bootstrap(words).new_cluster_assignment().expect_err("refused"))
    }

    const THREE: &str =
        "--initial-cluster=m1=http://127.0.0.1:31380,m2=http://127.0.0.1:32380,m3=http://127.0.0.1:33380";

    #[test]
    fn ids_are_those_that_etcd_computes() {
        let assignment = bootstrap(&[]).new_cluster_assignment().expect("valid");
        // As logged by etcd 3.6 when started without flags.
        assert_eq!(format!("{:x}", assignment.member_id), "8e9e05c52164694d");
        assert_eq!(format!("{:x}", assignment.cluster_id), "cdf818194e3a8c32");
    }

    #[test]
    fn three_initial_members_compute_the_same_ids_as_etcd() {
        let own = "--initial-advertise-peer-urls=http://127.0.0.1:32380";
        let assignment = bootstrap(&["--name=m2", THREE, own, "--initial-cluster-token=tok"]);
        let assignment = assignment.new_cluster_assignment().expect("valid");
        let ids: Vec<String> = assignment
            .initial_members
            .iter()
            .map(|member| format!("{:x}", member.id))
            .collect();
        // From the logs of three members of etcd 3.6.14 with these flags.
        assert_eq!(ids, ["f97e86855c631539", "ca7a34e16cff9c1b", "daa54702714a88a8"]);
        assert_eq!(format!("{:x}", assignment.cluster_id), "2184ec6f8bf7f6ed");
        assert_eq!(assignment.member_id, 0xca7a_34e1_6cff_9c1b);
    }

    #[test]
    fn contradictions_have_etcds_error_texts() {
        for (words, text) in [
            (
                &["--initial-cluster=other=http://localhost:2380"][..],
                "couldn't find local name \"default\" in the initial cluster configuration",
            ),
            (
                &["--initial-cluster=default=http://127.0.0.1:9"],
                "--initial-cluster has default=http://127.0.0.1:9 but missing from \
                 --initial-advertise-peer-urls=http://localhost:2380",
            ),
            (
                &[
                    "--initial-cluster=default=http://127.0.0.1:1",
                    "--initial-advertise-peer-urls=http://127.0.0.1:1,http://127.0.0.1:2",
                ],
                "--initial-advertise-peer-urls has http://127.0.0.1:2 but missing from \
                 --initial-cluster=default=http://127.0.0.1:1,default=http://127.0.0.1:2",
            ),
            (
                &["--initial-cluster=default=http://localhost:2380,b=http://localhost:2380"],
                "initial cluster default=http://localhost:2380,b=http://localhost:2380 has duplicate url",
            ),
            (&["--initial-cluster=default"], "is not NAME=URL"),
            (&["--initial-cluster=default=localhost"], "URL scheme must be http"),
        ] {
            let refusal = refusal(words);
            assert!(refusal.contains(text), "{refusal}");
        }
    }

    #[test]
    fn the_peer_urls_of_the_other_members_are_returned() {
        let others = bootstrap(&["--name=m1", THREE]).others().expect("valid");
        assert_eq!(others, ["http://127.0.0.1:32380", "http://127.0.0.1:33380"]);
    }
}
