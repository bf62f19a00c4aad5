//! A folder with recorded changes.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::file::{ChangeFile, write_record};
use super::revisions::{Revision, by_revision};

pub struct ChangeFolder {
    files: Vec<ChangeFile>,
}

/// Files that together contain every revision from one to another.
#[derive(Debug, PartialEq, Eq)]
pub struct Chain<'a> {
    pub files: Vec<&'a ChangeFile>,
    /// The first and the last revision that are missing afterwards. None if there is nothing later.
    pub gap: Option<(i64, i64)>,
}

impl ChangeFolder {
    pub fn open(dir: &Path) -> Result<Self> {
        let context = || format!("cannot read {}", dir.display());
        let mut files = Vec::new();
        for entry in fs::read_dir(dir).with_context(context)? {
            files.extend(ChangeFile::of(entry.with_context(context)?.path()));
        }
        files.sort_by_key(|file| (file.first, -file.last));
        Ok(Self { files })
    }

    /// Returns all files, those with the lowest revisions first.
    pub fn files(&self) -> &[ChangeFile] {
        &self.files
    }

    /// Returns the file with the last revision.
    pub fn last(&self) -> Option<&ChangeFile> {
        self.files.iter().max_by_key(|file| file.last)
    }

    /// Returns the last revision and the ID of the cluster.
    pub fn last_revision(&self) -> Result<Option<(Revision, u64)>> {
        let Some(file) = self.last() else { return Ok(None) };
        let records = file.read()?;
        let (cluster_id, mut last) = (records.cluster_id, None);
        for changes in records {
            last = by_revision(changes?.events).pop().or(last);
        }
        Ok(last.map(|last| (last, cluster_id)))
    }

    /// Returns as few files as possible that contain all revisions from `first` on, up to a gap or the end.
    pub fn chain(&self, first: i64) -> Chain<'_> {
        let (mut chain, mut next) = (Vec::new(), first);
        let mut files = self.files.iter().peekable();
        while let Some(file) = std::iter::from_fn(|| files.next_if(|file| file.first <= next))
            .filter(|file| next <= file.last)
            .max_by_key(|file| file.last)
        {
            next = file.last + 1;
            chain.push(file);
        }
        let later = self.files.iter().find(|file| file.first > next);
        Chain {
            files: chain,
            gap: later.map(|later| (next, later.first - 1)),
        }
    }
}

/// Replaces files that follow each other by one.
pub fn merge(dir: &Path, files: &[ChangeFile]) -> Result<()> {
    let (Some(first), Some(last)) = (files.first(), files.last()) else {
        return Ok(());
    };
    let cluster_id = first.read()?.cluster_id;
    ChangeFile::write(dir, cluster_id, (first.first, last.last), first.since, |out| {
        for file in files {
            let records = file.read()?;
            ensure!(
                records.cluster_id == cluster_id,
                "{} is of another cluster",
                file.path.display()
            );
            for record in records {
                write_record(out, &record?)?;
            }
        }
        Ok(())
    })?;
    for file in files {
        fs::remove_file(&file.path).with_context(|| format!("cannot delete {}", file.path.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder(files: &[(i64, i64)]) -> ChangeFolder {
        let file = |(first, last): &(i64, i64)| ChangeFile {
            first: *first,
            last: *last,
            since: jiff::Timestamp::UNIX_EPOCH,
            path: Path::new("").into(),
        };
        ChangeFolder {
            files: files.iter().map(file).collect(),
        }
    }

    fn revisions(chain: &Chain<'_>) -> Vec<(i64, i64)> {
        chain.files.iter().map(|file| (file.first, file.last)).collect()
    }

    #[test]
    fn the_chain_ends_at_a_gap() {
        // Two small files were merged, but not deleted yet.
        let folder = folder(&[(2, 9), (2, 5), (6, 9), (10, 12), (15, 20)]);
        let chain = folder.chain(4);
        assert_eq!(revisions(&chain), [(2, 9), (10, 12)]);
        assert_eq!(chain.gap, Some((13, 14)));
        assert_eq!(folder.chain(15).gap, None);
        assert_eq!(folder.chain(13).gap, Some((13, 14)));
        assert!(folder.chain(21).files.is_empty());
    }
}
