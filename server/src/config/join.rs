//! Determines the identity of a member without data from what running members report about their cluster.

use anyhow::{Context, Result, bail, ensure};
use taffrail_consensus::ClusterDescription;

use super::addresses::find_same;
use super::bootstrap::{BootstrapConfig, InitialMember, MemberAssignment};

/// Returns the member's identity in a new or an existing cluster. `facts` is None if no member could be reached. Fails
/// with etcd's error texts (bootstrap.go, api/membership/cluster.go) if flags and cluster do not match.
pub fn join(
    facts: Option<&ClusterDescription>,
    bootstrap: &BootstrapConfig,
    learners_max: usize,
) -> Result<MemberAssignment> {
    match (facts, bootstrap.joining) {
        (None, false) => bootstrap.new_cluster_assignment(),
        (Some(facts), false) => join_new_cluster(facts, bootstrap),
        (None, true) => bail!("cannot fetch cluster info from peer urls: no member of --initial-cluster responds"),
        (Some(facts), true) => join_existing_cluster(facts, bootstrap, learners_max),
    }
}

/// A member that has lost its data must not start under its old ID: it could vote twice in one term.
fn refuse_emptied(facts: &ClusterDescription, id: u64) -> Result<()> {
    ensure!(
        !facts.members.iter().any(|member| member.id == id && member.started),
        "member {id:x} has already been bootstrapped, but its data directory is empty. Check --data-dir. If the data is \
         lost, run `etcdctl member remove {id:x}` and `etcdctl member add`, then start it with \
         --initial-cluster-state=existing. If the cluster has no quorum, first restart the member with the newest data with \
         --force-new-cluster"
    );
    Ok(())
}

/// Other initial members may have started before this one.
fn join_new_cluster(facts: &ClusterDescription, bootstrap: &BootstrapConfig) -> Result<MemberAssignment> {
    let assignment = bootstrap.new_cluster_assignment()?;
    let known = facts.members.iter().find(|member| member.id == assignment.member_id);
    refuse_emptied(facts, assignment.member_id)?;
    ensure!(
        known.is_some() && facts.cluster_id == assignment.cluster_id,
        "cluster ID mismatch: the members of --initial-cluster that answer belong to cluster {:x}, which does not have \
         member {:x} of cluster {:x}; to join them, add this member there and start it with \
         --initial-cluster-state=existing",
        facts.cluster_id,
        assignment.member_id,
        assignment.cluster_id
    );
    Ok(assignment)
}

fn join_existing_cluster(
    facts: &ClusterDescription,
    bootstrap: &BootstrapConfig,
    learners_max: usize,
) -> Result<MemberAssignment> {
    let named = bootstrap.members()?;
    let mine = bootstrap.find_self(&named)?;
    bootstrap.check_duplicates(&named)?;
    let id =
        find_own_id(facts, &named, mine).with_context(|| format!("error validating peerURLs {}", describe(facts)))?;
    refuse_emptied(facts, id)?;
    let learners = facts.members.iter().filter(|member| member.learner).count();
    ensure!(
        learners <= learners_max,
        "membership: too many learner members in cluster"
    );
    Ok(MemberAssignment {
        member_id: id,
        cluster_id: facts.cluster_id,
        initial_members: Vec::new(),
    })
}

/// Finds this member's id. The members named in the flags and those of the cluster must have the same URLs.
fn find_own_id(facts: &ClusterDescription, named: &[InitialMember], mine: &InitialMember) -> Result<u64> {
    ensure!(facts.members.len() == named.len(), "member count is unequal");
    let named_urls: Vec<&[String]> = named.iter().map(|member| member.peer_urls.as_slice()).collect();
    let mut own = None;
    for existing in &facts.members {
        let Some(found) = find_same(&existing.peer_urls, &named_urls)? else {
            bail!(
                "PeerURLs: no match found for existing member ({:x}, {:?})",
                existing.id,
                existing.peer_urls
            );
        };
        if named[found].name == mine.name {
            own = Some(existing.id);
        }
    }
    own.context("unmatched member while checking PeerURLs")
}

fn describe(facts: &ClusterDescription) -> String {
    let members = facts
        .members
        .iter()
        .map(|member| format!("{:x}={}", member.id, member.peer_urls.join(",")));
    let members: Vec<String> = members.collect();
    format!("{{ClusterID:{:x} Members:[{}]}}", facts.cluster_id, members.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Settings;
    use taffrail_consensus::KnownMember;

    fn flags(state: &str) -> BootstrapConfig {
        let words = [
            "--name=b",
            "--initial-cluster=a=http://127.0.0.1:1,b=http://127.0.0.1:2",
            "--initial-advertise-peer-urls=http://127.0.0.1:2",
            &format!("--initial-cluster-state={state}"),
        ];
        let settings = Settings::of(&words);
        BootstrapConfig::new(&settings.expect("flags"), "b").expect("valid")
    }

    fn known(id: u64, port: u16) -> KnownMember {
        KnownMember {
            id,
            peer_urls: vec![format!("http://127.0.0.1:{port}")],
            ..KnownMember::default()
        }
    }

    fn running(members: Vec<KnownMember>) -> ClusterDescription {
        ClusterDescription { cluster_id: 9, members }
    }

    fn refusal(facts: Option<&ClusterDescription>, state: &str) -> String {
        format!("{:#}", join(facts, &flags(state), 1).expect_err("refused"))
    }

    #[test]
    fn a_joining_member_takes_the_id_that_belongs_to_its_urls() {
        let facts = running(vec![known(7, 1), known(8, 2)]);
        let assignment = join(Some(&facts), &flags("existing"), 1).expect("fits");
        let expected = MemberAssignment {
            member_id: 8,
            cluster_id: 9,
            initial_members: Vec::new(),
        };
        assert_eq!(assignment, expected);
    }

    #[test]
    fn a_mismatch_has_etcds_error_text() {
        let unequal = running(vec![known(7, 1)]);
        assert!(refusal(Some(&unequal), "existing").ends_with("member count is unequal"));
        let other = running(vec![known(7, 1), known(8, 3)]);
        let text = "PeerURLs: no match found for existing member (8, [\"http://127.0.0.1:3\"])";
        assert!(refusal(Some(&other), "existing").ends_with(text));
        assert!(refusal(None, "existing").starts_with("cannot fetch cluster info from peer urls"));
        let learners = [7, 8].map(|id| KnownMember {
            learner: true,
            ..known(id, id as u16 - 6)
        });
        assert!(refusal(Some(&running(learners.into())), "existing").contains("too many learner members"));
    }

    #[test]
    fn initial_members_may_start_one_after_the_other_but_not_twice() {
        let assignment = flags("new").new_cluster_assignment().expect("valid");
        let mut facts = ClusterDescription {
            cluster_id: assignment.cluster_id,
            members: vec![known(assignment.member_id, 2)],
        };
        assert_eq!(join(Some(&facts), &flags("new"), 1).expect("first time"), assignment);
        assert_eq!(join(None, &flags("new"), 1).expect("the very first"), assignment);
        facts.members[0].started = true;
        let text = format!("member {:x} has already been bootstrapped", assignment.member_id);
        assert!(refusal(Some(&facts), "new").starts_with(&text));
    }

    #[test]
    fn an_unknown_member_does_not_create_a_second_cluster() {
        let facts = running(vec![known(7, 1)]);
        assert!(refusal(Some(&facts), "new").starts_with("cluster ID mismatch"));
    }
}
