//! Manages users and roles in etcd as EtcdUsers and EtcdRoles declare them.
//!
//! Input: an EtcdUser or EtcdRole, or an EtcdCluster for which some of them were deleted. Output: the declared users
//! and roles in etcd, and a condition with the result. Invariant: `EtcdCluster.status.access` records a user or role
//! before it is created in etcd, and until after it is removed. Users and roles that are not recorded there are never
//! touched.

mod claim;
mod observe;
mod reconcile;
mod roles;
mod status;
mod sweep;
mod users;

use kube::ResourceExt;
use strum::IntoStaticStr;
use taffrail_crds::{ADOPT, AccessStatus, ClusterRef, DeletionPolicy, KeptAccess};
use taffrail_etcd_client::AccessChange;

use crate::error::Error;
use crate::kube::objects::Managed;
use crate::problem::Problem;
use crate::state::context::Context;
use observe::EtcdTarget;

pub use reconcile::reconcile;
pub use sweep::sweep;

/// Users and roles in etcd, not those of Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum AccessKind {
    User,
    Role,
}

impl AccessKind {
    pub fn word(self) -> &'static str {
        self.into()
    }

    pub fn delete(self, name: String) -> AccessChange {
        match self {
            Self::User => AccessChange::DeleteUser { name },
            Self::Role => AccessChange::DeleteRole { name },
        }
    }
}

/// An EtcdUser or an EtcdRole.
pub trait AccessObject: Managed {
    const KIND: AccessKind;
    /// The present state in etcd.
    type State: Send + Sync;

    fn fields(&self) -> AccessFields<'_>;
    fn read(
        context: &Context,
        target: &EtcdTarget,
        object: &Self,
    ) -> impl Future<Output = Result<Self::State, Error>> + Send;
    /// Plans the changes. Pure. `fresh`: as far as known, this object has never been applied to this etcd cluster.
    fn plan(object: &Self, found: &Self::State, fresh: bool) -> AccessPlan;

    fn cluster_name(&self) -> &str {
        &self.fields().cluster_ref.name
    }

    fn last_status(&self) -> Option<&AccessStatus> {
        self.fields().status.as_ref()
    }

    fn name_in_etcd(&self) -> String {
        self.fields().given_name.clone().unwrap_or_else(|| self.name_any())
    }

    fn is_not_deleted(&self) -> bool {
        self.meta().deletion_timestamp.is_none()
    }

    /// The object's entry in the access record.
    fn entry(&self) -> KeptAccess {
        KeptAccess {
            name: self.name_in_etcd(),
            object: self.name_any(),
            uid: self.uid().unwrap_or_default(),
            deletion_policy: self.fields().deletion_policy,
        }
    }

    /// Returns whether the object may take over an existing user or role that no object owns: either an annotation
    /// allows it, or the object has managed it before.
    fn may_adopt(&self) -> bool {
        let annotated = self.annotations().get(ADOPT).is_some_and(|value| value == "true");
        annotated || self.last_status().is_some_and(|status| status.cluster_id.is_some())
    }
}

/// The fields that EtcdUsers and EtcdRoles have in common.
pub struct AccessFields<'a> {
    pub cluster_ref: &'a ClusterRef,
    /// The name in etcd if it differs from the object's name.
    pub given_name: &'a Option<String>,
    pub deletion_policy: DeletionPolicy,
    pub status: &'a Option<AccessStatus>,
}

/// The changes to apply, and the state after them.
#[derive(Default)]
pub struct AccessPlan {
    pub changes: Vec<AccessChange>,
    /// What prevents the declared state even after the changes.
    pub problem: Option<Problem>,
    /// Whether it exists in etcd after the changes, as this object declares it.
    pub made: bool,
    pub password_hash: Option<String>,
    /// The Secret has changed, so that the changes do not count as drift.
    pub declared_anew: bool,
}
