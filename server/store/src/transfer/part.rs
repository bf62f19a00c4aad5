//! The parts of a transferred state, and their order.

use fjall::Keyspace;

use crate::StoreFailure;
use crate::engine::{Engine, Rows, Snapshot};
use crate::schema::{cleaned, history, installed, revision};

/// A keyspace in the stream. The numbers are part of the stream's format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StatePart {
    Current = 0,
    Log = 1,
    History = 2,
    System = 3,
}

pub(super) const PARTS: [StatePart; 4] = [
    StatePart::Current,
    StatePart::Log,
    StatePart::History,
    StatePart::System,
];

impl StatePart {
    pub(super) fn from_number(number: u8) -> Option<Self> {
        PARTS.into_iter().find(|part| *part as u8 == number)
    }

    pub(super) fn keyspace(self, engine: &Engine) -> &Keyspace {
        match self {
            Self::Current => &engine.current,
            Self::Log => &engine.log,
            Self::History => &engine.history,
            Self::System => &engine.system,
        }
    }

    /// Changes at the floor can still be read as events, so the log is sent from there on.
    pub(super) fn rows(self, engine: &Engine, snapshot: &Snapshot, floor: i64) -> Rows {
        match self {
            Self::Log => snapshot.range(&engine.log, revision::first_of(floor)..),
            Self::Current | Self::History | Self::System => snapshot.iter(self.keyspace(engine)),
        }
    }

    /// Leaves out versions superseded at or below the floor, because they cannot be read, and rows that concern only
    /// one member.
    pub(super) fn takes(self, key: &[u8], floor: i64) -> Result<bool, StoreFailure> {
        Ok(match self {
            Self::Current | Self::Log => true,
            Self::History => history::split_key(key)?.1.main > floor,
            Self::System => key != cleaned::KEY && key != installed::KEY,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mvcc::Revision;

    #[test]
    fn parts_are_found_by_their_numbers() {
        assert!(
            PARTS
                .into_iter()
                .all(|part| StatePart::from_number(part as u8) == Some(part))
        );
        assert_eq!(StatePart::from_number(4), None);
    }

    #[test]
    fn data_below_the_floor_or_of_one_member_is_not_sent() {
        let row = |main| history::key(b"k", Revision { main, sub: 0 });
        assert!(!StatePart::History.takes(&row(5), 5).unwrap());
        assert!(StatePart::History.takes(&row(6), 5).unwrap());
        assert!(!StatePart::System.takes(&cleaned::KEY, 5).unwrap());
        assert!(!StatePart::System.takes(&installed::KEY, 5).unwrap());
        assert!(StatePart::System.takes(b"s", 5).unwrap());
        assert!(StatePart::Current.takes(b"x", 5).unwrap());
    }
}
