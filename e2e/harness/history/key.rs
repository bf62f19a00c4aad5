//! Keys as numbers, in the same order as their bytes on the wire.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

const DIGITS: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Key(pub u32);

impl Key {
    /// Stands for keys that the workload did not write.
    pub const FOREIGN: Self = Self(u32::MAX);

    pub fn wire(self) -> Bytes {
        format!("k{:0DIGITS$}", self.0).into()
    }

    pub fn parse(wire: &[u8]) -> Self {
        let number = std::str::from_utf8(wire).ok().and_then(|text| text.strip_prefix('k'));
        number
            .filter(|digits| digits.len() == DIGITS)
            .and_then(|digits| digits.parse().ok())
            .map_or(Self::FOREIGN, Self)
    }

    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// The keys from `from` up to `to`, without `to`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Span {
    pub from: Key,
    pub to: Key,
}

impl Span {
    pub fn single(key: Key) -> Self {
        Self::new(key.0, key.0 + 1)
    }
    pub fn new(from: u32, to: u32) -> Self {
        Self {
            from: Key(from),
            to: Key(to),
        }
    }
    /// All keys of the workload.
    pub fn all() -> Self {
        Self::new(0, 99_999_999)
    }
    pub fn contains(self, key: Key) -> bool {
        self.from <= key && key < self.to
    }
    pub fn width(self) -> u32 {
        self.to.0.saturating_sub(self.from.0)
    }
    /// Returns key and range end of a request. A single key has no range end.
    pub fn wire(self) -> (Bytes, Bytes) {
        let end = (self.width() != 1).then(|| self.to.wire());
        (self.from.wire(), end.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_parsed_from_the_wire_and_keep_their_order() {
        for key in [0, 7, 10, 1000, 12_345_678].map(Key) {
            assert_eq!(Key::parse(&key.wire()), key);
            assert!(key.wire() < key.next().wire());
        }
        assert_eq!(Key::parse(b"else"), Key::FOREIGN);
    }
}
