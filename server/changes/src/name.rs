//! Names of files and objects with recorded changes: `FIRST-LAST-TIME.changes[.zst][.age]`.

use std::cmp::Reverse;

use jiff::Timestamp;

const ENDING: &str = ".changes";

/// The first and the last revision in a file or object, and when the first one was received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangesName {
    pub first: i64,
    pub last: i64,
    pub since: Timestamp,
    pub name: String,
}

impl ChangesName {
    /// Returns the name of a file.
    pub(crate) fn text((first, last): (i64, i64), since: Timestamp) -> String {
        format!(
            "{first:020}-{last:020}-{}{ENDING}",
            since.strftime("%Y%m%dT%H%M%S%.3fZ")
        )
    }

    /// Returns None for other files.
    pub fn parse(name: &str) -> Option<Self> {
        let (stem, ending) = name.split_once(ENDING)?;
        let mut parts = stem.splitn(3, '-');
        let (first, last) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        let since = parts.next()?.parse().ok()?;
        let is_known = ["", ".zst", ".age", ".zst.age"].contains(&ending);
        (is_known && first <= last).then(|| Self {
            first,
            last,
            since,
            name: name.into(),
        })
    }

    /// Returns whether it is neither compressed nor encrypted.
    pub(crate) fn is_plain(&self) -> bool {
        self.name.ends_with(ENDING)
    }

    /// Returns the name after decryption and decompression.
    pub fn plain_name(&self) -> &str {
        self.name.split_inclusive(ENDING).next().unwrap_or_default()
    }

    /// Sorts by the first revision. Of those with the same one, the largest comes first.
    pub fn sort(all: &mut [Self]) {
        all.sort_by_key(|one| (one.first, Reverse(one.last)));
    }

    /// Returns whether this contains all revisions of the other.
    pub fn covers(&self, other: &Self) -> bool {
        self.first <= other.first && other.last <= self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_parsed_with_any_compression_and_encryption() {
        let stem = "00000000000000000005-00000000000000000007-20261222T013528.123Z.changes";
        for ending in ["", ".zst", ".age", ".zst.age"] {
            let found = ChangesName::parse(&format!("{stem}{ending}")).unwrap();
            assert_eq!((found.first, found.last), (5, 7));
            assert_eq!(found.since.as_millisecond() % 100_000, 28_123);
        }
        for other in ["", "5-7.changes", "7-5-20261222T013528.123Z.changes", "a.snap"] {
            assert_eq!(ChangesName::parse(other), None, "{other}");
        }
        assert_eq!(ChangesName::parse(&format!("{stem}.partial")), None);
    }
}
