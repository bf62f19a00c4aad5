//! Reads a bbolt file page by page, in key order.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use bytes::Bytes;

use super::format::{
    BUCKET_HEADER_BYTES, IS_BUCKET, META_BYTES, Meta, PAGE_BYTES_POSSIBLE, PAGE_HEADER_BYTES, PageHeader, u64_at,
};
use super::page::{LeafEntry, Page};

/// Why a file could not be read.
#[derive(Debug, thiserror::Error)]
pub enum BoltReadError {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("this is not a bbolt file: neither meta page is valid")]
    NoMeta,
    #[error("the file is truncated: it should have at least {expected_bytes} bytes and has {found_bytes}")]
    Cut { expected_bytes: u64, found_bytes: u64 },
    #[error("page {page} is damaged: {why}")]
    Damaged { page: u64, why: &'static str },
}

fn damaged(page: u64, why: &'static str) -> BoltReadError {
    BoltReadError::Damaged { page, why }
}

/// An open file.
pub struct BoltReader {
    file: File,
    meta: Meta,
}

/// Where the entries of a bucket are.
#[derive(Debug, Clone)]
pub enum Bucket {
    Paged(u64),
    Inline(Bytes),
}

impl BoltReader {
    pub fn open(file: File) -> Result<Self, BoltReadError> {
        let meta = newest_meta(&file)?;
        let found_bytes = file.metadata()?.len();
        let expected_bytes = meta.high_water.saturating_mul(u64::from(meta.page_bytes));
        if expected_bytes > found_bytes {
            return Err(BoltReadError::Cut {
                expected_bytes,
                found_bytes,
            });
        }
        Ok(Self { file, meta })
    }

    /// Returns the size of the data, without anything appended to the file.
    pub fn data_bytes(&self) -> u64 {
        self.meta.high_water * u64::from(self.meta.page_bytes)
    }

    /// Returns all buckets, ordered by name.
    pub fn buckets(&self) -> Result<Vec<(Bytes, Bucket)>, BoltReadError> {
        let mut walk = LeafWalk::new(self, self.meta.root)?;
        let mut buckets = Vec::new();
        while let Some((page, entry)) = walk.next_entry()? {
            if entry.flags != IS_BUCKET {
                return Err(damaged(page, "it has an entry among the buckets that is not a bucket"));
            }
            buckets.push((entry.key, parse_bucket(page, &entry.value)?));
        }
        Ok(buckets)
    }

    /// Iterates over keys and values, in strictly ascending order of keys.
    pub fn entries(&self, bucket: &Bucket) -> Result<BucketEntries<'_>, BoltReadError> {
        let walk = match bucket {
            Bucket::Paged(root) => LeafWalk::new(self, *root)?,
            Bucket::Inline(bytes) => LeafWalk::inline(self, bytes.clone())?,
        };
        Ok(BucketEntries {
            walk,
            last_key: None,
            last_value: None,
            failed: false,
        })
    }

    pub fn read(&self, place: Range<u64>) -> io::Result<Bytes> {
        let mut bytes = vec![0; (place.end - place.start) as usize];
        self.file.read_exact_at(&mut bytes, place.start)?;
        Ok(bytes.into())
    }

    /// Returns the page with its overflow, and the number of pages it takes.
    fn page(&self, id: u64) -> Result<(Page, u64), BoltReadError> {
        let damaged = |why| damaged(id, why);
        if id < 2 || id >= self.meta.high_water {
            return Err(damaged("it is outside of the file"));
        }
        let page_bytes = u64::from(self.meta.page_bytes);
        let mut header = [0; PAGE_HEADER_BYTES];
        self.file.read_exact_at(&mut header, id * page_bytes)?;
        let header = PageHeader::decode(&header).ok_or_else(|| damaged("its header is truncated"))?;
        let pages = u64::from(header.overflow) + 1;
        if header.id != id || pages > self.meta.high_water - id {
            return Err(damaged("its header is wrong"));
        }
        let bytes = self.read(id * page_bytes..(id + pages) * page_bytes)?;
        let page = Page::parse(bytes).ok_or_else(|| damaged("it is not a valid branch or leaf"))?;
        Ok((page, pages))
    }
}

fn parse_bucket(page: u64, value: &Bytes) -> Result<Bucket, BoltReadError> {
    match u64_at(value, 0) {
        Some(0) if value.len() >= BUCKET_HEADER_BYTES => Ok(Bucket::Inline(value.slice(BUCKET_HEADER_BYTES..))),
        Some(root) if root != 0 && value.len() >= BUCKET_HEADER_BYTES => Ok(Bucket::Paged(root)),
        _ => Err(damaged(page, "a bucket's header is truncated")),
    }
}

/// Returns the newer of the valid meta pages. The first is at offset 0. The offset of the second depends on the page
/// size, which only a valid meta page contains.
fn newest_meta(file: &File) -> Result<Meta, BoltReadError> {
    let first = read_meta(file, 0)?;
    let sizes = PAGE_BYTES_POSSIBLE
        .iter()
        .filter(|size| first.is_none_or(|first| first.page_bytes == **size));
    let mut newest = first.filter(|first| PAGE_BYTES_POSSIBLE.contains(&first.page_bytes));
    for size in sizes {
        let found = read_meta(file, u64::from(*size))?.filter(|found| found.page_bytes == *size);
        newest = newest.into_iter().chain(found).max_by_key(|meta| meta.txid);
    }
    newest.ok_or(BoltReadError::NoMeta)
}

fn read_meta(file: &File, at: u64) -> Result<Option<Meta>, BoltReadError> {
    let mut bytes = [0; META_BYTES];
    match file.read_exact_at(&mut bytes, at + PAGE_HEADER_BYTES as u64) {
        Ok(()) => Ok(Meta::decode(&bytes)),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Iterates over the leaves of one tree, from left to right.
struct LeafWalk<'a> {
    reader: &'a BoltReader,
    /// The pages from the root down to the current one, each with the index of its next element.
    path: Vec<(u64, Page, u16)>,
    /// A page belongs to a tree only once. Visiting more pages than the file has means that the tree has a cycle.
    pages_left: u64,
}

impl<'a> LeafWalk<'a> {
    fn new(reader: &'a BoltReader, root: u64) -> Result<Self, BoltReadError> {
        let mut walk = Self {
            reader,
            path: Vec::new(),
            pages_left: reader.meta.high_water,
        };
        walk.descend(root)?;
        Ok(walk)
    }

    fn inline(reader: &'a BoltReader, bytes: Bytes) -> Result<Self, BoltReadError> {
        let damaged = damaged(0, "an inline bucket is not a leaf");
        let page = Page::parse(bytes).filter(Page::is_leaf).ok_or(damaged)?;
        Ok(Self {
            reader,
            path: vec![(0, page, 0)],
            pages_left: 0,
        })
    }

    fn descend(&mut self, id: u64) -> Result<(), BoltReadError> {
        let (page, pages) = self.reader.page(id)?;
        let circle = damaged(id, "it is part of the tree twice");
        self.pages_left = self.pages_left.checked_sub(pages).ok_or(circle)?;
        self.path.push((id, page, 0));
        Ok(())
    }

    /// Leaves out everything before the last entry.
    fn skip_to_last(&mut self) -> Result<(), BoltReadError> {
        while let Some((id, page, next)) = self.path.last_mut()
            && page.count() > 0
        {
            *next = page.count() - 1;
            if page.is_leaf() {
                break;
            }
            let child = page.child(*next);
            let child = child.ok_or_else(|| damaged(*id, "an element points outside of it"))?;
            *next += 1;
            self.descend(child)?;
        }
        Ok(())
    }

    /// Returns the next entry and the page it is on.
    fn next_entry(&mut self) -> Result<Option<(u64, LeafEntry)>, BoltReadError> {
        while let Some((id, page, next)) = self.path.last_mut() {
            let (id, index) = (*id, *next);
            if index >= page.count() {
                self.path.pop();
                continue;
            }
            *next += 1;
            let damaged = damaged(id, "an element points outside of it");
            if page.is_leaf() {
                return Ok(Some((id, page.entry(index).ok_or(damaged)?)));
            }
            let child = page.child(index).ok_or(damaged)?;
            self.descend(child)?;
        }
        Ok(None)
    }
}

/// Iterates over the entries of a bucket. Ends after an error.
pub struct BucketEntries<'a> {
    walk: LeafWalk<'a>,
    last_key: Option<Bytes>,
    last_value: Option<Range<u64>>,
    failed: bool,
}

impl BucketEntries<'_> {
    /// Returns the last entry without reading the others.
    pub fn into_last(mut self) -> Result<Option<(Bytes, Bytes)>, BoltReadError> {
        self.walk.skip_to_last()?;
        self.step()
    }

    /// Returns where in the file the value is that was returned last. None in an inline bucket.
    pub fn place(&self) -> Option<Range<u64>> {
        self.last_value.clone()
    }

    fn step(&mut self) -> Result<Option<(Bytes, Bytes)>, BoltReadError> {
        let Some((page, entry)) = self.walk.next_entry()? else {
            return Ok(None);
        };
        if entry.flags != 0 {
            return Err(damaged(page, "it has a bucket inside of a bucket"));
        }
        if self.last_key.as_ref().is_some_and(|last| *last >= entry.key) {
            return Err(damaged(page, "its keys are not in order"));
        }
        self.last_key = Some(entry.key.clone());
        let start = page * u64::from(self.walk.reader.meta.page_bytes) + entry.value_start as u64;
        self.last_value = (page != 0).then(|| start..start + entry.value.len() as u64);
        Ok(Some((entry.key, entry.value)))
    }
}

impl Iterator for BucketEntries<'_> {
    type Item = Result<(Bytes, Bytes), BoltReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed {
            return None;
        }
        let step = self.step();
        self.failed = step.is_err();
        step.transpose()
    }
}
