//! The same random requests, many of them wrong, get the same answers from etcd and from Taffrail.

use bytes::Bytes;
use taffrail_e2e::random::Random;
use taffrail_e2e::{Member, program};
use taffrail_proto::etcdserverpb as pb;
use taffrail_proto::etcdserverpb::compare::TargetUnion;

const REQUESTS: usize = 20_000;
/// With at most twelve, Go's sort keeps equal elements in order, too.
const KEYS: [&str; 9] = ["a", "a\0", "a/1", "a/2", "ab", "b", "b/1", "c", "ü"];

struct Requests {
    random: Random,
    /// The newest one.
    revision: i64,
}

impl Requests {
    fn key(&mut self) -> Bytes {
        if self.random.percent(1) {
            Bytes::new()
        } else {
            (*self.random.pick(&KEYS)).into()
        }
    }

    /// Never an open one: see `docs/compatibility.md`.
    fn end(&mut self) -> Bytes {
        if self.random.percent(50) {
            Bytes::new()
        } else {
            self.key()
        }
    }

    fn revision(&mut self, percent: u64) -> i64 {
        i64::from(self.random.percent(percent)) * (self.revision + 2 - self.random.below(20) as i64).max(0)
    }

    fn lease(&mut self) -> i64 {
        1 + self.random.below(3) as i64
    }

    fn range(&mut self) -> pb::RangeRequest {
        pb::RangeRequest {
            key: self.key(),
            range_end: if self.random.percent(30) {
                "\0".into()
            } else {
                self.end()
            },
            limit: self.random.below(4) as i64,
            revision: self.revision(30),
            sort_order: self.random.below(3) as i32,
            sort_target: self.random.below(5) as i32,
            serializable: self.random.percent(50),
            keys_only: self.random.percent(20),
            count_only: self.random.percent(10),
            min_mod_revision: self.revision(10),
            max_mod_revision: self.revision(10),
            min_create_revision: self.revision(10),
            max_create_revision: self.revision(10),
        }
    }

    fn put(&mut self) -> pb::PutRequest {
        pb::PutRequest {
            key: self.key(),
            value: self.end(),
            lease: i64::from(self.random.percent(30)) * self.lease(),
            prev_kv: self.random.percent(50),
            ignore_value: self.random.percent(15),
            ignore_lease: self.random.percent(10),
        }
    }

    fn delete(&mut self) -> pb::DeleteRangeRequest {
        pb::DeleteRangeRequest {
            key: self.key(),
            range_end: self.end(),
            prev_kv: self.random.percent(50),
        }
    }

    fn compare(&mut self) -> pb::Compare {
        let target = self.random.below(5) as i32;
        let operand = match target {
            0 => TargetUnion::Version(self.random.below(3) as i64),
            1 => TargetUnion::CreateRevision(self.revision(70)),
            2 => TargetUnion::ModRevision(self.revision(70)),
            3 => TargetUnion::Value(self.end()),
            _ => TargetUnion::Lease(self.lease()),
        };
        pb::Compare {
            result: self.random.below(4) as i32,
            target,
            key: self.key(),
            range_end: self.end(),
            target_union: Some(operand),
        }
    }

    fn operations(&mut self, may_nest: bool) -> Vec<pb::RequestOp> {
        let operations = (0..self.random.below(4)).map(|_| match self.random.below(7) {
            0 if may_nest => self.txn(false).into(),
            1 => self.delete().into(),
            2 | 3 => self.put().into(),
            _ => self.range().into(),
        });
        operations.collect()
    }

    fn txn(&mut self, may_nest: bool) -> pb::TxnRequest {
        pb::TxnRequest {
            compare: (0..self.random.below(3)).map(|_| self.compare()).collect(),
            success: self.operations(may_nest),
            failure: self.operations(may_nest),
        }
    }
}

/// An intended difference: with `keys_only`, etcd 3.7 leaves out the leases, unless it sorts by value.
fn without_leases_of_keys(request: &pb::RangeRequest, answer: &mut pb::RangeResponse) {
    if request.keys_only && request.sort_target() != pb::range_request::SortTarget::Value {
        answer.kvs.iter_mut().for_each(|kv| kv.lease = 0);
    }
}

fn without_leases_in_ranges(request: &pb::TxnRequest, answer: &mut pb::TxnResponse) {
    use pb::{request_op::Request::*, response_op::Response::*};
    let branch = if answer.succeeded {
        &request.success
    } else {
        &request.failure
    };
    for (request, answer) in branch.iter().zip(&mut answer.responses) {
        match (&request.request, &mut answer.response) {
            (Some(RequestRange(request)), Some(ResponseRange(answer))) => without_leases_of_keys(request, answer),
            (Some(RequestTxn(request)), Some(ResponseTxn(answer))) => without_leases_in_ranges(request, answer),
            _ => {}
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn random_requests_get_the_answers_of_etcd() {
    let etcd = program::etcd();
    let builder = || Member::builder().arg("--unsafe-no-fsync");
    let (etcd, taffrail) = (builder().program(&etcd).start().await, builder().start().await);
    let mut requests = Requests {
        random: Random::new(1),
        revision: 1,
    };
    macro_rules! compare {
        ($service:ident.$method:ident($request:expr) $(, $equalize:ident)?) => {{
            let request = $request;
            let ask = async |member: &Member| {
                let answer = member.$service().$method(request.clone()).await;
                let mut answer = answer
                    .map_err(|status| (status.code(), status.message().to_owned()))?
                    .into_inner();
                $($equalize(&request, &mut answer);)?
                Ok::<_, (tonic::Code, String)>((answer.header.take().unwrap().revision, answer))
            };
            let (expected, found) = tokio::join!(ask(&etcd), ask(&taffrail));
            assert_eq!(found, expected, "{request:?}");
            requests.revision = found.map_or(requests.revision, |(revision, _)| revision);
        }};
    }
    for _ in 0..REQUESTS {
        match requests.random.below(100) {
            0 => compare!(kv.compact(pb::CompactionRequest {
                revision: requests.revision(100).max(1),
                physical: false
            })),
            1..3 => compare!(lease.lease_revoke(pb::LeaseRevokeRequest { id: requests.lease() })),
            3..7 => compare!(lease.lease_grant(pb::LeaseGrantRequest {
                id: requests.lease(),
                ttl: 3_600
            })),
            7..12 => compare!(kv.delete_range(requests.delete())),
            12..35 => compare!(kv.put(requests.put())),
            35..60 => compare!(kv.range(requests.range()), without_leases_of_keys),
            _ => compare!(kv.txn(requests.txn(true)), without_leases_in_ranges),
        }
    }
    assert!(requests.revision > REQUESTS as i64 / 10, "many writes have succeeded");
}
