//! Sends a request for one object as kube-apiserver does, and checks the response.

use anyhow::{Result, ensure};
use bytes::Bytes;
use taffrail_proto::etcdserverpb::compare::{CompareResult, TargetUnion};
use taffrail_proto::etcdserverpb::request_op::Request;
use taffrail_proto::mvccpb::KeyValue;

use super::plan::Action;
use crate::requests::{With, compare, get, op, op_delete, op_get, put, txn};
use crate::{Client, calls};

/// The state of a key. The default stands for a key that does not exist.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Version {
    pub revision: i64,
    pub value: Bytes,
}

impl Version {
    pub fn of(kv: Option<&KeyValue>) -> Self {
        kv.map_or_else(Self::default, |kv| Self {
            revision: kv.mod_revision,
            value: kv.value.clone(),
        })
    }
}

/// Returns the version after the request. That of a deletion has its revision and no value, as in a watch event.
pub async fn send(client: &Client, key: &str, action: Action, before: &Version) -> Result<Version> {
    let (change, value) = match action {
        Action::Get => {
            let response = client.kv().range(get(key.to_owned())).await?.into_inner();
            let found = Version::of(response.kvs.first());
            ensure!(
                found == *before,
                "a get did not return the write of revision {}",
                before.revision
            );
            return Ok(before.clone());
        }
        Action::Put { value, lease } => {
            let request = put(key.to_owned(), value.clone()).with(|put| put.lease = lease);
            (op(Request::RequestPut(request)), value)
        }
        Action::Delete => (op_delete(key.to_owned(), ""), Bytes::new()),
    };
    let unchanged = compare(
        key.to_owned(),
        CompareResult::Equal,
        TargetUnion::ModRevision(before.revision),
    );
    let on_conflict = Vec::from_iter((before.revision != 0).then(|| op_get(key.to_owned())));
    let response = client
        .kv()
        .txn(txn(vec![unchanged], vec![change], on_conflict))
        .await?
        .into_inner();
    ensure!(
        response.succeeded,
        "the compare with its last revision {} failed",
        before.revision
    );
    let revision = calls::revision(&response.header);
    Ok(Version { revision, value })
}
