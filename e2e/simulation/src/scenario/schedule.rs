//! The faults of a run, all chosen before it begins, so that a run can be repeated with fewer of them.

use std::fmt::{Display, Formatter};
use std::time::Duration;

use taffrail_e2e::random::Random;

use super::settings::latency;
use crate::cluster::{ClusterSettings, Replacement};
use crate::machine::DiskCall;
use crate::network::Latency;

/// The member that a fault hits, chosen when it happens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    Member(usize),
    Leader,
}

#[derive(Debug, Clone)]
pub enum Fault {
    /// The processes end at once.
    Kill(Vec<Target>),
    /// The processes end, and their disks lose what was not synced.
    PowerCut(Vec<Target>),
    /// The same, but just before a process changes its disk once more.
    PowerCutAtWrite(Vec<Target>, DiskCall),
    Pause(Target),
    /// Cuts the first members off from the others.
    Partition(Vec<Target>),
    /// Nothing arrives from the first member at the second.
    OneWay(Target, Target),
    SlowNetwork(Latency),
    SlowDisk(Target, u64),
    /// Each fsync of a table of the storage engine takes so many seconds. Others are quick.
    SlowTables(Target, u64),
    HungDisk(Target),
    /// The disk hangs for so long that the others must go on without this member.
    DeadDisk(Target),
    FullDisk(Target),
    /// One fsync fails.
    FailedSync(Target),
    Restart(Target),
    Replace(Target, Replacement),
    /// One member is forced into a new cluster, and then the others return.
    ForcedRecovery {
        survivor_loses_power: bool,
    },
    MoveLeader(Target),
    Compactions,
    Defragment(Target),
    /// A backup is taken, restored, and compared with the members.
    Backup(Target),
    /// Users without permissions try to do things.
    Users,
    /// Clients compete for a lock.
    Locks,
    /// The quota is filled with large values, which are then deleted.
    FullQuota,
    /// The member comes back while clients write without pauses.
    ReturnUnderLoad(Target),
    /// The member ends while it receives the whole state, perhaps because its power is cut.
    InterruptSnapshot(Target, bool),
}

#[derive(Debug, Clone)]
pub struct Event {
    /// How many requests the clients send without pauses.
    pub burst: usize,
    /// How long they have done so when the fault begins.
    pub burst_lead: Duration,
    pub fault: Fault,
    /// A second fault that begins while the first one lasts.
    pub second: Option<Fault>,
    pub lasts: Duration,
    /// The next fault does not wait until the cluster has recovered.
    pub recovers: bool,
    pub pause: Duration,
}

type ChooseFault = fn(&mut Schedule) -> Fault;

/// With how often each is chosen on average.
const FAULTS: [(u64, ChooseFault); 25] = [
    (30, |schedule| Fault::Kill(schedule.some())),
    (20, |schedule| Fault::PowerCut(schedule.some())),
    (30, |schedule| {
        Fault::PowerCutAtWrite(schedule.some(), schedule.disk_call())
    }),
    (20, |schedule| Fault::Pause(schedule.target())),
    (20, |schedule| Fault::Partition(schedule.some())),
    (14, |schedule| Fault::OneWay(schedule.target(), schedule.target())),
    (6, |schedule| Fault::SlowNetwork(latency(&mut schedule.random))),
    (10, |schedule| {
        Fault::SlowDisk(schedule.target(), 1 << schedule.random.between(4, 11))
    }),
    (8, |schedule| {
        Fault::SlowTables(schedule.target(), 1 << schedule.random.below(4))
    }),
    (8, |schedule| Fault::HungDisk(schedule.target())),
    (4, |schedule| Fault::DeadDisk(schedule.target())),
    (4, |schedule| Fault::FullDisk(schedule.target())),
    (6, |schedule| Fault::FailedSync(schedule.target())),
    (10, |schedule| Fault::Restart(schedule.target())),
    (10, |schedule| Fault::Replace(schedule.target(), schedule.replacement())),
    (10, |schedule| Fault::MoveLeader(Target::Member(schedule.member()))),
    (5, |schedule| Fault::ForcedRecovery {
        survivor_loses_power: schedule.random.percent(50),
    }),
    (10, |_| Fault::Compactions),
    (4, |schedule| Fault::Defragment(schedule.target())),
    (5, |schedule| Fault::Backup(schedule.target())),
    (5, |_| Fault::Users),
    (5, |_| Fault::Locks),
    (5, |_| Fault::FullQuota),
    (2, |schedule| Fault::ReturnUnderLoad(schedule.target())),
    (4, |schedule| {
        Fault::InterruptSnapshot(schedule.target(), schedule.random.percent(50))
    }),
];

/// In each run, some kinds of faults are frequent and others rare, so that runs differ in which ones meet.
const FREQUENCIES: [(u64, u64); 3] = [(4, 1), (4, 4), (2, 24)];

/// Enough to fill two tiny memtables while one table is written, and then the 1,000 places in the queue of the engine's
/// worker.
const ENGINE_FLOOD_REQUESTS: usize = 6_000;
const TINY_MEMTABLE_BYTES_MAX: u64 = 64 << 10;

/// Bounds the lead of a burst, as a power of two.
const BURST_LEAD_MILLIS_LOG2_MAX: u64 = 11;

pub struct Schedule {
    random: Random,
    faults: [(u64, ChooseFault); FAULTS.len()],
    members: usize,
    /// Durations are chosen in relation to this.
    election_timeout: Duration,
    has_tiny_memtables: bool,
}

impl Schedule {
    pub fn new(mut random: Random, cluster: &ClusterSettings) -> Self {
        let faults = FAULTS.map(|(weight, choose)| (weight * random.weighted(&FREQUENCIES), choose));
        Self {
            random,
            faults,
            members: cluster.members,
            election_timeout: cluster.node.election_timeout,
            has_tiny_memtables: cluster.store.memtable_bytes <= TINY_MEMTABLE_BYTES_MAX,
        }
    }

    pub fn next_event(&mut self) -> Event {
        let fault = self.fault();
        let second = self.random.percent(45).then(|| self.fault()).filter(Fault::may_overlap);
        let needs_long = matches!(fault, Fault::HungDisk(_) | Fault::FullDisk(_) | Fault::SlowTables(..));
        let percent = if needs_long { (500, 4_000) } else { (20, 600) };
        let burst = self.random.weighted(&[(6, 0), (2, 100), (2, 400)]);
        let floods_engine = self.has_tiny_memtables && matches!(fault, Fault::SlowTables(..));
        Event {
            burst: if floods_engine { ENGINE_FLOOD_REQUESTS } else { burst },
            burst_lead: Duration::from_millis(1 << self.random.below(BURST_LEAD_MILLIS_LOG2_MAX)),
            lasts: self.election_timeout * self.random.between(percent.0, percent.1) as u32 / 100,
            recovers: self.random.percent(75),
            pause: self.pause(),
            fault,
            second,
        }
    }

    /// Often short, so that faults meet each other's consequences.
    fn pause(&mut self) -> Duration {
        let longest_percent = self.random.weighted(&[(4, 100), (3, 500), (3, 12_000)]);
        self.election_timeout * self.random.between(5, longest_percent) as u32 / 100
    }

    fn fault(&mut self) -> Fault {
        self.random.weighted(&self.faults)(self)
    }

    fn member(&mut self) -> usize {
        self.random.below(self.members as u64) as usize
    }

    fn target(&mut self) -> Target {
        if self.random.percent(40) {
            Target::Leader
        } else {
            Target::Member(self.member())
        }
    }

    /// One member, a majority or all.
    fn some(&mut self) -> Vec<Target> {
        let count = self
            .random
            .weighted(&[(6, 1), (2, self.members / 2 + 1), (2, self.members)]);
        if count == 1 {
            return vec![self.target()];
        }
        let mut members: Vec<_> = (0..self.members).map(Target::Member).collect();
        self.random.shuffle(&mut members);
        members.truncate(count);
        members
    }

    /// Few calls more often than many. Often soon after a rename, because with it databases make their changes valid.
    fn disk_call(&mut self) -> DiskCall {
        let after_rename = self.random.percent(40);
        let calls_max = 1 << self.random.below(if after_rename { 4 } else { 11 });
        DiskCall {
            after: self.random.below(calls_max),
            after_rename,
        }
    }

    fn replacement(&mut self) -> Replacement {
        Replacement {
            learner: self.random.percent(60),
            away: self.random.percent(40),
        }
    }
}

impl Fault {
    fn may_overlap(&self) -> bool {
        !self.needs_healthy_cluster() && !matches!(self, Self::Defragment(_))
    }

    pub fn needs_healthy_cluster(&self) -> bool {
        matches!(
            self,
            Self::DeadDisk(_)
                | Self::Restart(_)
                | Self::Replace(..)
                | Self::ForcedRecovery { .. }
                | Self::Backup(_)
                | Self::Users
                | Self::Locks
                | Self::FullQuota
                | Self::ReturnUnderLoad(_)
                | Self::InterruptSnapshot(..)
        )
    }
}

impl Display for Target {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Member(member) => write!(f, "m{member}"),
            Self::Leader => f.write_str("the leader"),
        }
    }
}

impl Display for Fault {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        let names = |targets: &[Target]| targets.iter().map(Target::to_string).collect::<Vec<_>>().join(", ");
        match self {
            Self::Kill(targets) => write!(f, "kill {}", names(targets)),
            Self::PowerCut(targets) => write!(f, "cut the power of {}", names(targets)),
            Self::PowerCutAtWrite(targets, DiskCall { after, after_rename }) => {
                let since = if *after_rename { " since the next rename" } else { "" };
                write!(
                    f,
                    "cut the power of {} after {after} changes of the disk{since}",
                    names(targets)
                )
            }
            Self::Pause(target) => write!(f, "pause {target}"),
            Self::Partition(targets) => write!(f, "cut {} off from the others", names(targets)),
            Self::OneWay(from, to) => write!(f, "let nothing arrive from {from} at {to}"),
            Self::SlowNetwork(Latency {
                min_micros,
                max_micros,
                lost_one_in,
            }) => write!(
                f,
                "delay packets by {min_micros} to {max_micros} us, lose one in {lost_one_in}"
            ),
            Self::SlowDisk(target, factor) => write!(f, "slow the disk of {target} down {factor} times"),
            Self::SlowTables(target, seconds) => write!(f, "delay each fsync of a table of {target} by {seconds} s"),
            Self::HungDisk(target) => write!(f, "hang the disk of {target}"),
            Self::DeadDisk(target) => write!(f, "hang the disk of {target} for long"),
            Self::FullDisk(target) => write!(f, "fill the disk of {target}"),
            Self::FailedSync(target) => write!(f, "fail an fsync of {target}"),
            Self::Restart(target) => write!(f, "restart {target}"),
            Self::Replace(target, Replacement { learner, away }) => {
                let while_away = if *away { ", which is away," } else { "" };
                let by = if *learner { "learner" } else { "voter" };
                write!(f, "replace {target}{while_away} by a {by}")
            }
            Self::MoveLeader(target) => write!(f, "transfer leadership to {target}"),
            Self::ForcedRecovery { survivor_loses_power } => {
                let power_cut = if *survivor_loses_power { ", cut its power," } else { "" };
                write!(
                    f,
                    "force one member into a new cluster{power_cut} and let the others return"
                )
            }
            Self::Compactions => f.write_str("compact often"),
            Self::Defragment(target) => write!(f, "defragment {target}"),
            Self::Backup(target) => write!(f, "back up {target} and restore it"),
            Self::Users => f.write_str("let a user try what it may not do"),
            Self::Locks => f.write_str("let clients compete for a lock"),
            Self::FullQuota => f.write_str("fill the quota"),
            Self::ReturnUnderLoad(target) => write!(f, "restart {target} while clients write without pauses"),
            Self::InterruptSnapshot(target, power_cut) => {
                let how = if *power_cut { "cut the power of" } else { "kill" };
                write!(f, "{how} {target} while it receives the whole state")
            }
        }
    }
}

impl Display for Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.fault)?;
        if let Some(second) = &self.second {
            write!(f, ", then {second}")?;
        }
        write!(f, ", for {:?}", self.lasts)?;
        match self.burst {
            0 => Ok(()),
            burst => write!(f, ", while clients send {burst} requests without pauses"),
        }
    }
}
