//! The election service.

use taffrail_e2e::calls::{assert_status, revision};
use taffrail_e2e::requests::grant;
use taffrail_e2e::{Client, Member, wait};
use taffrail_proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest, ResignRequest,
};
use tokio::task::JoinHandle;
use tonic::{Code, Status, Streaming};

type Campaign = Result<CampaignResponse, Status>;

async fn with_leases(count: i64) -> Member {
    let member = Member::fresh().await;
    for lease in 1..=count {
        member.grant(grant(600, lease)).await;
    }
    member
}

async fn campaign(client: Client, lease: i64, value: &'static str) -> Campaign {
    let (name, value) = ("e".into(), value.into());
    let request = CampaignRequest { name, lease, value };
    Ok(client.election().campaign(request).await?.into_inner())
}

async fn win(member: &Member, lease: i64, value: &'static str) -> LeaderKey {
    let won = campaign((**member).clone(), lease, value).await.unwrap();
    won.leader.unwrap()
}

/// Starts the campaign of lease 2 while another candidate leads.
async fn queue_second(member: &Member, value: &'static str) -> JoinHandle<Campaign> {
    let second = tokio::spawn(campaign((**member).clone(), 2, value));
    wait::until("the second candidate", async || member.text("e/2").await).await;
    second
}

async fn leader(member: &Member) -> Result<LeaderResponse, Status> {
    let request = LeaderRequest { name: "e".into() };
    Ok(member.election().leader(request).await?.into_inner())
}

async fn assert_leader_value(member: &Member, value: &str) {
    assert_eq!(leader(member).await.unwrap().kv.unwrap().value, value);
}

async fn proclaim(member: &Member, leader: &LeaderKey, value: &'static str) -> Result<(), Status> {
    let (leader, value) = (Some(leader.clone()), value.into());
    member
        .election()
        .proclaim(ProclaimRequest { leader, value })
        .await
        .map(drop)
}

async fn resign(member: &Member, leader: LeaderKey) {
    let request = ResignRequest { leader: Some(leader) };
    member.election().resign(request).await.unwrap();
}

async fn observe(member: &Member) -> Streaming<LeaderResponse> {
    let request = LeaderRequest { name: "e".into() };
    member.election().observe(request).await.unwrap().into_inner()
}

/// Returns the next leader as `KEY=VALUE`.
async fn next_leader(stream: &mut Streaming<LeaderResponse>) -> String {
    let response = wait::timeout("a leader", stream.message()).await.unwrap().unwrap();
    let kv = response.kv.unwrap();
    assert!(revision(&response.header) >= kv.mod_revision);
    String::from_utf8([&kv.key[..], b"=", &kv.value].concat()).unwrap()
}

#[tokio::test]
async fn a_candidate_leads_until_it_resigns() {
    let member = with_leases(2).await;
    let first = win(&member, 1, "one").await;
    let (name, key) = ("e".into(), "e/1".into());
    let (rev, lease) = (2, 1);
    assert_eq!(first, LeaderKey { name, key, rev, lease });
    let second = queue_second(&member, "two").await;
    assert_leader_value(&member, "one").await;
    resign(&member, first).await;
    let second = wait::timeout("the second candidate to win", second)
        .await
        .unwrap()
        .unwrap();
    assert_eq!(second.leader.unwrap().rev, 3);
    assert_leader_value(&member, "two").await;
}

#[tokio::test]
async fn only_the_leader_can_proclaim() {
    let member = with_leases(1).await;
    let first = win(&member, 1, "one").await;
    proclaim(&member, &first, "more").await.unwrap();
    assert_leader_value(&member, "more").await;
    let mut other = first.clone();
    other.rev = 1;
    let refused = proclaim(&member, &other, "x").await;
    assert_status(refused, Code::Unknown, "election: not leader");
    // To resign without leading is no error.
    resign(&member, other).await;
    assert_leader_value(&member, "more").await;
    resign(&member, first).await;
    assert_status(leader(&member).await, Code::Unknown, "election: no leader");
}

#[tokio::test]
async fn a_leader_that_campaigns_again_changes_its_value() {
    let member = with_leases(1).await;
    let first = win(&member, 1, "one").await;
    assert_eq!(win(&member, 1, "two").await, first);
    assert_leader_value(&member, "two").await;
}

#[tokio::test]
async fn a_candidate_whose_lease_ended_does_not_win() {
    let member = with_leases(2).await;
    win(&member, 1, "one").await;
    let second = queue_second(&member, "two").await;
    member.revoke(2).await;
    let refused = wait::timeout("a refusal", second).await.unwrap();
    assert_eq!(refused.unwrap_err().message(), "election: not leader");
}

#[tokio::test]
async fn observers_receive_all_leaders_and_their_values() {
    let member = with_leases(2).await;
    let mut early = observe(&member).await;
    let first = win(&member, 1, "a").await;
    assert_eq!(next_leader(&mut early).await, "e/1=a");
    let mut late = observe(&member).await;
    assert_eq!(next_leader(&mut late).await, "e/1=a");
    proclaim(&member, &first, "b").await.unwrap();
    let second = queue_second(&member, "c").await;
    member.revoke(1).await;
    second.await.unwrap().unwrap();
    for stream in [&mut early, &mut late] {
        assert_eq!(next_leader(stream).await, "e/1=b");
        assert_eq!(next_leader(stream).await, "e/2=c");
    }
    member.revoke(2).await;
    member.grant(grant(600, 3)).await;
    win(&member, 3, "d").await;
    assert_eq!(next_leader(&mut early).await, "e/3=d");
}

#[tokio::test]
async fn the_leader_field_is_required() {
    let member = Member::fresh().await;
    let text = "\"leader\" field must be provided";
    let proclaimed = member.election().proclaim(ProclaimRequest::default()).await;
    assert_status(proclaimed, Code::Unknown, text);
    let resigned = member.election().resign(ResignRequest::default()).await;
    assert_status(resigned, Code::Unknown, text);
}
