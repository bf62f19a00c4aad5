//! Random faults, and when they happen.

use std::fmt::{Display, Formatter};
use std::time::Duration;

use clap::ValueEnum;
use taffrail_e2e::random::Random;

use crate::args::Kind;

/// Members are given by slot.
#[derive(Debug, Clone)]
pub enum Fault {
    Kill(Vec<usize>),
    Pause(usize),
    PauseLeader,
    Partition(Vec<usize>, Vec<usize>),
    /// From the first member to the second.
    DropPackets(usize, usize),
    Isolate(usize),
    IsolateLeader,
    RollingRestart,
    Replace(usize),
    FillDisk(usize),
    Compactions,
}

pub struct Schedule {
    random: Random,
    members: usize,
    kinds: Vec<(u64, Kind)>,
}

impl Schedule {
    pub fn new(random: Random, members: usize, wanted: &[Kind]) -> Self {
        let wanted = if wanted.is_empty() {
            Kind::value_variants()
        } else {
            wanted
        };
        let kinds = wanted.iter().map(|&kind| (weight(kind), kind)).collect();
        Self { random, members, kinds }
    }

    pub fn next_fault(&mut self) -> Fault {
        match self.random.weighted(&self.kinds) {
            Kind::Kill => self.kill(),
            Kind::Pause if self.random.percent(50) => Fault::PauseLeader,
            Kind::Pause => Fault::Pause(self.member()),
            Kind::Partition => self.partition(),
            Kind::Restart => Fault::RollingRestart,
            Kind::Replace => Fault::Replace(self.member()),
            Kind::Disk => Fault::FillDisk(self.member()),
            Kind::Compaction => Fault::Compactions,
        }
    }

    /// Returns a second fault for the duration of the first, in a third of the cases.
    pub fn overlapping(&mut self) -> Option<Fault> {
        if !self.random.percent(35) {
            return None;
        }
        match self.next_fault() {
            Fault::Isolate(_) | Fault::IsolateLeader => None,
            Fault::RollingRestart | Fault::Replace(_) | Fault::FillDisk(_) => None,
            fault => Some(fault),
        }
    }

    /// Returns how long a fault lasts: around and above the election timeout of a second. A full disk needs longer to have
    /// an effect.
    pub fn duration(&mut self, fault: &Fault) -> Duration {
        let (from, to) = if matches!(fault, Fault::FillDisk(_)) {
            (5_000, 20_000)
        } else {
            (300, 5_000)
        };
        Duration::from_millis(self.random.between(from, to))
    }
    pub fn pause(&mut self) -> Duration {
        Duration::from_millis(self.random.between(200, 3_000))
    }
    /// Returns false if the next fault hits a cluster that has not recovered.
    pub fn waits_for_recovery(&mut self) -> bool {
        self.random.percent(75)
    }

    fn member(&mut self) -> usize {
        self.random.below(self.members as u64) as usize
    }

    fn kill(&mut self) -> Fault {
        let majority = self.members / 2 + 1;
        let count = self.random.weighted(&[(5, 1), (2, majority), (2, self.members)]);
        let mut members = random_members(&mut self.random, self.members);
        members.truncate(count);
        Fault::Kill(members)
    }

    fn partition(&mut self) -> Fault {
        let (one, other) = (self.member(), self.member());
        match self.random.below(4) {
            0 if one != other => Fault::DropPackets(one, other),
            0 | 1 => Fault::IsolateLeader,
            2 => Fault::Isolate(one),
            _ => {
                let mut members = random_members(&mut self.random, self.members);
                let rest = members.split_off(self.members.div_ceil(2));
                Fault::Partition(members, rest)
            }
        }
    }
}

/// Returns all members in random order.
pub fn random_members(random: &mut Random, members: usize) -> Vec<usize> {
    let mut members: Vec<_> = (0..members).collect();
    random.shuffle(&mut members);
    members
}

fn weight(kind: Kind) -> u64 {
    match kind {
        Kind::Kill | Kind::Partition => 6,
        Kind::Pause => 5,
        Kind::Compaction => 3,
        Kind::Restart | Kind::Replace | Kind::Disk => 2,
    }
}

impl Display for Fault {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        let names = |members: &[usize]| {
            let names: Vec<_> = members.iter().map(|member| format!("m{}", member + 1)).collect();
            names.join(" ")
        };
        match self {
            Self::Kill(members) => write!(f, "kill -9 of {}", names(members)),
            Self::Pause(member) => write!(f, "pause of m{}", member + 1),
            Self::PauseLeader => write!(f, "pause of the leader"),
            Self::Partition(one, other) => write!(f, "partition of {} from {}", names(one), names(other)),
            Self::DropPackets(from, to) => write!(f, "no packets from m{} to m{}", from + 1, to + 1),
            Self::Isolate(member) => write!(f, "m{} is cut off from its peers", member + 1),
            Self::IsolateLeader => write!(f, "the leader is cut off from its peers"),
            Self::RollingRestart => write!(f, "rolling restart"),
            Self::Replace(member) => write!(f, "replacement of m{}", member + 1),
            Self::FillDisk(member) => write!(f, "full disk of m{}", member + 1),
            Self::Compactions => write!(f, "compactions"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(seed: u64, wanted: &[Kind]) -> Vec<String> {
        let mut schedule = Schedule::new(Random::new(seed), 3, wanted);
        (0..200).map(|_| schedule.next_fault().to_string()).collect()
    }

    #[test]
    fn the_same_seed_gives_the_same_faults() {
        assert_eq!(faults(5, &[]), faults(5, &[]));
        assert_ne!(faults(5, &[]), faults(6, &[]));
    }

    #[test]
    fn only_the_selected_kinds_of_faults_are_scheduled() {
        let kills = faults(1, &[Kind::Kill]);
        assert!(kills.iter().all(|fault| fault.starts_with("kill -9 of")));
        let everything = faults(1, &[]).join("\n");
        let kinds = "kill|pause|partition|rolling|replacement|full disk|compactions|no packets";
        for kind in kinds.split('|') {
            assert!(everything.contains(kind), "{kind} is missing");
        }
    }
}
