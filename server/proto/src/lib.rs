//! etcd's v3 wire contract.
//!
//! The `.proto` files under `proto/` have etcd's package, message and field names and numbers, so every etcd client
//! understands them. The feature `messages` provides only the messages; `services` adds tonic's clients and servers.
//! [`etcdserverpb::InternalRaftRequest`] is also the format of an entry in the raft log.

pub mod agreements;
#[cfg(feature = "services")]
pub mod codec;
mod event_filter;

pub use event_filter::EventFilter;

/// Descriptions of all messages and services, as an encoded `google.protobuf.FileDescriptorSet`.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Versioned keys and their changes.
pub mod mvccpb {
    include!(concat!(env!("OUT_DIR"), "/mvccpb.rs"));
}

/// Users, roles and permissions as they are stored.
pub mod authpb {
    include!(concat!(env!("OUT_DIR"), "/authpb.rs"));
}

/// Log entries about members and versions.
pub mod membershippb {
    include!(concat!(env!("OUT_DIR"), "/membershippb.rs"));
}

/// Every etcd service and its messages.
pub mod etcdserverpb {
    use bytes::Bytes;

    use crate::membershippb::*;

    include!(concat!(env!("OUT_DIR"), "/etcdserverpb.rs"));

    impl PutRequest {
        pub fn new(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
            PutRequest {
                key: key.into(),
                value: value.into(),
                ..Default::default()
            }
        }
    }

    impl TxnRequest {
        /// Returns a transaction without comparisons, which always runs `success`.
        pub fn new(success: Vec<RequestOp>, failure: Vec<RequestOp>) -> Self {
            TxnRequest {
                compare: Vec::new(),
                success,
                failure,
            }
        }
    }

    /// Requests about a range of keys. An empty `range_end` means only `key`.
    macro_rules! ranges {
        ($($request:ident)*) => {
            $(impl $request {
                pub fn new(key: impl Into<Bytes>, range_end: impl Into<Bytes>) -> Self {
                    $request { key: key.into(), range_end: range_end.into(), ..Default::default() }
                }
            })*
        };
    }

    ranges! { RangeRequest DeleteRangeRequest }

    /// A request converts to the log entry that contains only this request.
    macro_rules! entries {
        ($($field:ident: $request:ident,)*) => {
            $(impl From<$request> for InternalRaftRequest {
                fn from(request: $request) -> Self {
                    InternalRaftRequest { $field: Some(request), ..Default::default() }
                }
            })*
        };
    }

    entries! {
        range: RangeRequest,
        put: PutRequest,
        delete_range: DeleteRangeRequest,
        txn: TxnRequest,
        compaction: CompactionRequest,
        lease_grant: LeaseGrantRequest,
        lease_revoke: LeaseRevokeRequest,
        lease_checkpoint: LeaseCheckpointRequest,
        alarm: AlarmRequest,
        auth_enable: AuthEnableRequest,
        auth_disable: AuthDisableRequest,
        auth_status: AuthStatusRequest,
        authenticate: InternalAuthenticateRequest,
        auth_user_add: AuthUserAddRequest,
        auth_user_delete: AuthUserDeleteRequest,
        auth_user_get: AuthUserGetRequest,
        auth_user_change_password: AuthUserChangePasswordRequest,
        auth_user_grant_role: AuthUserGrantRoleRequest,
        auth_user_revoke_role: AuthUserRevokeRoleRequest,
        auth_role_add: AuthRoleAddRequest,
        auth_role_delete: AuthRoleDeleteRequest,
        auth_role_list: AuthRoleListRequest,
        auth_role_grant_permission: AuthRoleGrantPermissionRequest,
        auth_role_revoke_permission: AuthRoleRevokePermissionRequest,
        cluster_version_set: ClusterVersionSetRequest,
        cluster_member_attr_set: ClusterMemberAttrSetRequest,
        downgrade_info_set: DowngradeInfoSetRequest,
    }

    /// A request converts to an operation of a transaction.
    macro_rules! operations {
        ($($operation:ident: $request:ident,)*) => {
            $(impl From<$request> for RequestOp {
                fn from(request: $request) -> Self {
                    RequestOp { request: Some(request_op::Request::$operation(request)) }
                }
            })*
        };
    }

    operations! {
        RequestRange: RangeRequest,
        RequestPut: PutRequest,
        RequestDeleteRange: DeleteRangeRequest,
        RequestTxn: TxnRequest,
    }
}

/// Locks by name.
pub mod v3lockpb {
    include!(concat!(env!("OUT_DIR"), "/v3lockpb.rs"));
}

/// Leader election by name.
pub mod v3electionpb {
    include!(concat!(env!("OUT_DIR"), "/v3electionpb.rs"));
}

/// gRPC's own health service.
pub mod health {
    include!(concat!(env!("OUT_DIR"), "/grpc.health.v1.rs"));
}

/// Messages for a collector of traces.
pub mod otlp {
    include!(concat!(env!("OUT_DIR"), "/opentelemetry.proto.collector.trace.v1.rs"));
}

/// Profiles in the format of `go tool pprof`.
pub mod profiles {
    include!(concat!(env!("OUT_DIR"), "/perftools.profiles.rs"));
}

/// Messages that are specific to Taffrail: between members, and in files with recorded changes.
pub mod taffrailpb {
    include!(concat!(env!("OUT_DIR"), "/taffrailpb.rs"));
}
