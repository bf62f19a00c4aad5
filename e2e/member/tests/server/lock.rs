//! The lock service.

use std::time::Duration;

use taffrail_e2e::calls::{assert_status, revision};
use taffrail_e2e::requests::{delete, delete_range, grant, range};
use taffrail_e2e::{Client, Member, wait};
use taffrail_proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest};
use tokio::task::JoinHandle;
use tonic::{Code, Status};

type Locked = Result<LockResponse, Status>;

async fn with_leases(ids: &[i64]) -> Member {
    let member = Member::fresh().await;
    for id in ids {
        member.grant(grant(600, *id)).await;
    }
    member
}

async fn lock(client: Client, lease: i64) -> Locked {
    let name = "l".into();
    Ok(client.lock().lock(LockRequest { name, lease }).await?.into_inner())
}

/// Requests the lock while another lease has it, and returns once the request is in the queue.
async fn queue(member: &Member, lease: i64) -> JoinHandle<Locked> {
    let waiter = tokio::spawn(lock((**member).clone(), lease));
    let key = format!("l/{lease:x}");
    wait::until("the waiter to be queued", async || keys(member).await.contains(&key)).await;
    waiter
}

/// Returns the keys of the holder and of all waiters.
async fn keys(member: &Member) -> Vec<String> {
    let found = member.range(range("l/", "l0")).await.kvs.into_iter();
    found.map(|kv| String::from_utf8_lossy(&kv.key).into_owned()).collect()
}

async fn unlock(member: &Member, key: &str) {
    let key = key.to_owned().into();
    member.lock().unlock(UnlockRequest { key }).await.unwrap();
}

async fn next(waiter: JoinHandle<Locked>) -> Locked {
    wait::timeout("the waiter", waiter).await.unwrap()
}

#[tokio::test]
async fn waiters_get_the_lock_one_at_a_time_in_order_of_arrival() {
    let member = with_leases(&[0xa, 0xb, 0xc, 0xd]).await;
    let first = lock((*member).clone(), 0xb).await.unwrap();
    assert_eq!((first.key, revision(&first.header)), ("l/b".into(), 2));
    let mut waiters = Vec::new();
    for lease in [0xd, 0xa, 0xc] {
        waiters.push(queue(&member, lease).await);
    }
    let mut holder = "l/b".to_owned();
    for waiter in waiters {
        assert!(!waiter.is_finished(), "the next waiter must wait for {holder}");
        unlock(&member, &holder).await;
        holder = String::from_utf8_lossy(&next(waiter).await.unwrap().key).into_owned();
    }
    assert_eq!(holder, "l/c");
    assert_eq!(keys(&member).await, ["l/c"]);
}

#[tokio::test]
async fn the_holder_can_lock_again() {
    let member = with_leases(&[7]).await;
    let first = lock((*member).clone(), 7).await.unwrap();
    let again = lock((*member).clone(), 7).await.unwrap();
    assert_eq!(first.key, again.key);
    assert_eq!(revision(&again.header), 2);
}

#[tokio::test]
async fn a_waiter_whose_lease_ended_is_refused_at_once() {
    let member = with_leases(&[1, 2]).await;
    lock((*member).clone(), 1).await.unwrap();
    let waiter = queue(&member, 2).await;
    member.revoke(2).await;
    assert_status(next(waiter).await, Code::Unknown, "mutex: session is expired");
    assert_eq!(keys(&member).await, ["l/1"]);
}

#[tokio::test]
async fn a_waiter_whose_key_is_deleted_with_that_of_the_holder_is_refused() {
    let member = with_leases(&[1, 2]).await;
    lock((*member).clone(), 1).await.unwrap();
    let waiter = queue(&member, 2).await;
    member.delete(delete_range("l/", "l0")).await;
    assert_status(next(waiter).await, Code::Unknown, "mutex: session is expired");
}

#[tokio::test]
async fn the_key_of_a_waiter_that_disconnects_is_deleted() {
    let member = with_leases(&[1, 2, 3]).await;
    lock((*member).clone(), 1).await.unwrap();
    let leaving = queue(&member, 2).await;
    let staying = queue(&member, 3).await;
    leaving.abort();
    wait::until("the key to be deleted", async || keys(&member).await == ["l/1", "l/3"]).await;
    unlock(&member, "l/1").await;
    assert_eq!(next(staying).await.unwrap().key, "l/3");
}

#[tokio::test]
async fn a_lock_without_lease_gets_one() {
    let member = Member::fresh().await;
    let locked = lock((*member).clone(), 0).await.unwrap();
    let lease = member.lease_ids().await[0];
    assert_eq!(locked.key, format!("l/{lease:x}"));
    assert_eq!(member.time_to_live(lease).await.granted_ttl, 60);
}

#[tokio::test]
async fn errors_have_the_code_unknown_as_in_etcd() {
    let member = Member::fresh().await;
    let refused = lock((*member).clone(), 99).await;
    assert_status(refused, Code::Unknown, "etcdserver: requested lease not found");
    let refused = member.lock().unlock(UnlockRequest::default()).await;
    assert_status(refused, Code::Unknown, "etcdserver: key is not provided");
}

#[tokio::test]
async fn waiters_do_not_keep_a_member_from_stopping() {
    let mut member = with_leases(&[1, 2]).await;
    lock((*member).clone(), 1).await.unwrap();
    let waiter = queue(&member, 2).await;
    let exit = tokio::time::timeout(Duration::from_secs(20), member.terminate()).await;
    assert!(exit.is_ok(), "the member waits for its waiters");
    assert!(waiter.await.unwrap().is_err());
}

#[tokio::test]
async fn deleting_the_key_of_the_holder_releases_the_lock() {
    let member = with_leases(&[1, 2]).await;
    lock((*member).clone(), 1).await.unwrap();
    let waiter = queue(&member, 2).await;
    member.delete(delete("l/1")).await;
    assert_eq!(next(waiter).await.unwrap().key, "l/2");
}
