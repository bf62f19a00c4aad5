//! The steps of a plan. Each is idempotent: if it is repeated or only partly applied, the next reconcile finds what is
//! left.

use std::time::Duration;

use strum::IntoStaticStr;
use taffrail_crds::{EtcdBackup, EtcdClusterStatus, Leaving, RecoveryStatus, RestoreStatus, RollBackStatus};

use taffrail_etcd_client::{Alarm, Downgrade, Endpoint};

/// The next step and its reason.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    pub step: Step,
    pub why: String,
    pub phase: Phase,
}

/// The cluster's phase, shown to users.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
pub enum Phase {
    Creating,
    Running,
    Scaling,
    Updating,
    Repairing,
    /// A member is unhealthy, and the operator can only wait for it.
    Degraded,
    /// There is no quorum at the moment.
    Unavailable,
    /// Members are ready, but the operator cannot reach them.
    Unreachable,
    QuorumLost,
    Recovering,
    /// A backup is being restored.
    Restoring,
    /// The cluster takes over another one, whose clients go on.
    Adopting,
    Hibernated,
    Paused,
    Invalid,
}

#[derive(Clone, Debug, PartialEq, IntoStaticStr)]
pub enum Step {
    /// The cluster matches its spec.
    Nothing,
    /// Kubernetes, etcd or a person must act first. Reconcile again after this time.
    Wait(Duration),
    /// Create an EtcdMember with the next serial number.
    CreateMember {
        serial: i64,
        seed: bool,
    },
    /// Recreate an EtcdMember whose volume still exists and belongs to this cluster.
    RecreateMember {
        claim: String,
        member: String,
    },
    /// Transfer a volume claim of a deleted cluster with the same name to this cluster.
    AdoptVolume {
        claim: String,
    },
    /// Transfer an EtcdMember of a deleted cluster with the same name to this cluster.
    AdoptMember {
        member: String,
        /// UID of its present volume claim.
        volume_uid: Option<String>,
    },
    CreateVolume {
        member: String,
    },
    /// Store the UID of the volume claim that holds the member's data.
    RecordVolume {
        member: String,
        uid: String,
    },
    AddLearner {
        member: String,
    },
    /// Store etcd's ID of the member and its `--initial-cluster`.
    RecordMemberId {
        member: String,
        id: u64,
        initial_cluster: String,
    },
    RecordClusterId {
        id: u64,
    },
    CreatePod {
        member: String,
    },
    DeletePod {
        pod: String,
        uid: String,
    },
    /// Set the role label by which the client Service and the disruption budget select members.
    LabelPod {
        pod: String,
        role: &'static str,
    },
    /// Store the generation of the spec that a pod was last up to date with.
    RecordGeneration {
        pod: String,
        generation: i64,
    },
    /// Remove the cluster label from a pod that is not a member.
    ReleasePod {
        pod: String,
    },
    PromoteLearner {
        member: String,
        id: u64,
    },
    MoveLeader {
        from: Endpoint,
        to: u64,
    },
    StartMemberRemoval {
        member: String,
        leaving: Leaving,
    },
    /// Keep a member that etcd has not removed yet.
    CancelMemberRemoval {
        member: String,
    },
    /// Remove a member from etcd's member list.
    RemoveMember {
        id: u64,
        member: String,
    },
    DeleteVolume {
        claim: String,
        uid: String,
    },
    /// Mark a volume claim as kept for people.
    RetainVolume {
        claim: String,
        reason: String,
    },
    /// Like `RetainVolume`, but only for the retention period.
    RetireVolume {
        claim: String,
        reason: String,
    },
    /// Use the kept volume of a removed member again, to recover the quorum from it.
    ReviveVolume {
        claim: String,
        member: String,
    },
    ExpandVolume {
        claim: String,
        size: String,
    },
    /// Delete the EtcdMember after its pod and volume have been dealt with.
    DeleteMember {
        member: String,
    },
    DisarmAlarm(Alarm),
    Downgrade {
        action: Downgrade,
        version: String,
    },
    /// Create a backup before an upgrade.
    CreateBackup(Box<EtcdBackup>),
    /// Store the progress of a quorum recovery, or cancel it.
    RecoverQuorum(Option<RecoveryStatus>),
    /// Start the copy of the survivor's volume.
    CopyVolume {
        survivor: String,
        claim: String,
    },
    /// Turn `--force-new-cluster` on or off in an EtcdMember.
    ForceNewCluster {
        member: String,
        on: bool,
    },
    /// Store the chosen backup and the progress of the restore.
    Restore(Box<RestoreStatus>),
    /// Start the pod that restores the backup to a member's volume.
    RestoreVolume {
        member: String,
    },
    /// Store in the EtcdMember that its volume has been restored.
    CompleteRestore {
        member: String,
        key: String,
    },
    /// Start the pod that copies the changes of the old cluster and serves its clients.
    StartAdoption,
    /// Tell that pod to move the clients.
    MoveClients {
        pod: String,
    },
    /// Start the pod that checks a stored backup before the cluster is rolled back to it.
    CheckBackup(Box<RestoreStatus>),
    /// Store the progress of a roll-back and, at its start, the chosen backup.
    RollBack {
        roll_back: RollBackStatus,
        restore: Option<Box<RestoreStatus>>,
    },
}

impl Phase {
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl Step {
    /// Name in events and metrics.
    pub fn name(&self) -> &'static str {
        self.into()
    }

    /// Returns whether the operator removes a member because it appears to have failed, not because somebody requested
    /// it.
    pub fn replaces_failed_member(&self) -> bool {
        use taffrail_crds::LeavingReason::{DataLost, Lost, Stuck};
        matches!(self, Self::StartMemberRemoval { leaving, .. } if matches!(leaving.reason, Lost | DataLost | Stuck))
    }

    /// The member that the step changes.
    pub fn member(&self) -> Option<&str> {
        match self {
            Self::RecreateMember { member, .. }
            | Self::AdoptMember { member, .. }
            | Self::CreateVolume { member }
            | Self::AddLearner { member }
            | Self::CreatePod { member }
            | Self::DeletePod { pod: member, .. }
            | Self::PromoteLearner { member, .. }
            | Self::StartMemberRemoval { member, .. }
            | Self::CancelMemberRemoval { member }
            | Self::RemoveMember { member, .. }
            | Self::DeleteMember { member }
            | Self::ForceNewCluster { member, .. }
            | Self::RestoreVolume { member } => Some(member),
            _ => None,
        }
    }

    /// Returns whether the step removes a member or a volume. Its event is a warning, so that people find the reason
    /// later.
    pub fn is_removal(&self) -> bool {
        matches!(
            self,
            Self::StartMemberRemoval { .. } | Self::RemoveMember { .. } | Self::DeleteVolume { .. }
        )
    }

    /// Returns whether the step is bookkeeping that needs no event.
    pub fn is_bookkeeping(&self) -> bool {
        matches!(
            self,
            Self::Nothing
                | Self::Wait(_)
                | Self::RecordVolume { .. }
                | Self::RecordMemberId { .. }
                | Self::RecordClusterId { .. }
                | Self::LabelPod { .. }
                | Self::RecordGeneration { .. }
        )
    }
}

impl Plan {
    /// Returns whether the step stops a member so that it starts with the present spec.
    pub fn is_restart(&self) -> bool {
        matches!(self.step, Step::DeletePod { .. }) && self.phase == Phase::Updating
    }

    /// Returns whether the step changes something.
    pub fn acts(&self) -> bool {
        !matches!(self.step, Step::Nothing | Step::Wait(_))
    }

    pub fn new(phase: Phase, step: Step, why: impl Into<String>) -> Self {
        Self {
            step,
            why: why.into(),
            phase,
        }
    }

    /// Waits for a change that is expected soon: requeues after a second, or earlier if a watched object changes.
    pub fn wait(phase: Phase, why: impl Into<String>) -> Self {
        Self::new(phase, Step::Wait(Duration::from_secs(1)), why)
    }

    /// Waits for something that the operator cannot influence: requeues after 15 seconds.
    pub fn blocked(phase: Phase, why: impl Into<String>) -> Self {
        Self::new(phase, Step::Wait(Duration::from_secs(15)), why)
    }
}

/// Returns the serial number after the highest one ever used.
pub fn next_serial(status: Option<&EtcdClusterStatus>, observed: impl Iterator<Item = i64>) -> i64 {
    let written = status.map_or(0, |status| status.next_serial);
    observed
        .map(|serial| serial + 1)
        .chain([written])
        .max()
        .unwrap_or(written)
}
