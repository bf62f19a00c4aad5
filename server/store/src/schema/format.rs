//! The format version of everything in this folder. It has a file of its own, so that it can be read before the engine
//! is opened.

use std::fs;
use std::io::{ErrorKind, Write};
use std::path::Path;

use crate::{OpenError, StoreFailure};

const FILE: &str = "format";
/// Like [`INSTALLED`] and [`IN_PLACE`], with large records in the keyspace `values`.
const SEPARATED_INSTALLED: u64 = 5;
const SEPARATED_IN_PLACE: u64 = 4;
/// The current state may be in a subfolder, because it came from another member.
const INSTALLED: u64 = 3;
/// The state is directly in this folder.
const IN_PLACE: u64 = 2;
/// Every row of `history` was written immediately. Such a store can be opened as it is: it has no mark up to where
/// `history` is complete, so all of `history` is rebuilt from `log`.
const HISTORY_AT_ONCE: u64 = 1;

/// Where a store keeps its state, as known before the engine is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StateLocation {
    /// The state is directly in this folder, or will be created there.
    Plain,
    /// A state from another member has replaced the first one, or was about to.
    Installed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Format {
    pub(crate) location: StateLocation,
    pub(crate) separates_values: bool,
}

/// Refuses a folder with a newer format. Marks a new folder, and one of format 1, because older versions of this program
/// would miss data that is written from now on. `separates_values` applies only to a new folder.
pub(crate) fn check(dir: &Path, separates_values: bool) -> Result<Format, OpenError> {
    let mark = |number| write(dir, number).map(|()| number).map_err(StoreFailure::from);
    let number = match fs::read_to_string(dir.join(FILE)) {
        Ok(text) => match parse(dir, &text)? {
            HISTORY_AT_ONCE => mark(IN_PLACE)?,
            number => number,
        },
        Err(why) if why.kind() == ErrorKind::NotFound => {
            mark(if separates_values { SEPARATED_IN_PLACE } else { IN_PLACE })?
        }
        Err(why) => return Err(StoreFailure::from(why).into()),
    };
    Ok(Format {
        location: match number {
            INSTALLED | SEPARATED_INSTALLED => StateLocation::Installed,
            _ => StateLocation::Plain,
        },
        separates_values: number >= SEPARATED_IN_PLACE,
    })
}

fn parse(dir: &Path, text: &str) -> Result<u64, OpenError> {
    let dir = dir.to_path_buf();
    match text.trim().parse() {
        Ok(number @ HISTORY_AT_ONCE..=SEPARATED_INSTALLED) => Ok(number),
        Ok(found @ 1..) => Err(OpenError::Newer {
            dir,
            found,
            known: SEPARATED_INSTALLED,
        }),
        _ => Err(OpenError::Damaged {
            dir,
            why: format!("format {text:?} is not known"),
        }),
    }
}

/// Must be called before the first state from another member replaces the original one. Versions that only know the
/// original location would otherwise find an empty folder and start from scratch.
pub(crate) fn mark_installed(dir: &Path, separates_values: bool) -> std::io::Result<()> {
    write(
        dir,
        if separates_values {
            SEPARATED_INSTALLED
        } else {
            INSTALLED
        },
    )
}

/// Writes to a temporary file and renames it, so that a crash never leaves an incomplete file.
fn write(dir: &Path, format: u64) -> std::io::Result<()> {
    let aside = dir.join("format.new");
    let mut file = fs::File::create(&aside)?;
    writeln!(file, "{format}")?;
    file.sync_all()?;
    fs::rename(aside, dir.join(FILE))?;
    fs::File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_folder_is_marked_and_then_known() {
        for (separates_values, installed) in [(false, "3\n"), (true, "5\n")] {
            let dir = tempfile::tempdir().unwrap();
            let format = |location| Format {
                location,
                separates_values,
            };
            assert_eq!(
                check(dir.path(), separates_values).unwrap(),
                format(StateLocation::Plain)
            );
            assert_eq!(
                check(dir.path(), !separates_values).unwrap(),
                format(StateLocation::Plain)
            );
            mark_installed(dir.path(), separates_values).unwrap();
            assert_eq!(check(dir.path(), true).unwrap(), format(StateLocation::Installed));
            assert_eq!(fs::read_to_string(dir.path().join(FILE)).unwrap(), installed);
        }
    }

    #[test]
    fn a_newer_format_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(FILE), "6\n").unwrap();
        assert!(matches!(
            check(dir.path(), true),
            Err(OpenError::Newer { found: 6, known: 5, .. })
        ));
    }

    #[test]
    fn an_older_format_is_upgraded() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(FILE), "1\n").unwrap();
        check(dir.path(), true).unwrap();
        assert_eq!(fs::read_to_string(dir.path().join(FILE)).unwrap(), "2\n");
    }

    #[test]
    fn an_unreadable_format_is_damage() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(FILE), "").unwrap();
        assert!(matches!(check(dir.path(), true), Err(OpenError::Damaged { .. })));
    }
}
