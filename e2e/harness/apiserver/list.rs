//! Lists and counts objects, and compares the responses with what was written.

use anyhow::{Result, ensure};

use super::object::Version;
use super::plan::Resource;
use super::{Workload, bounds};
use crate::calls;
use crate::requests::{With, range};

const PAGE_KEYS: usize = 500;

/// A way to read pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum List {
    /// All pods, in pages of one revision.
    Paged,
    KeysOnly,
    /// The first page of all pods.
    FirstPage,
    /// A page with the first pod of a namespace.
    FirstOfNamespace,
    Count,
}

impl List {
    pub const ALL: [Self; 5] = [
        Self::Paged,
        Self::KeysOnly,
        Self::FirstPage,
        Self::FirstOfNamespace,
        Self::Count,
    ];
}

impl Workload {
    /// `turn` selects the member and the namespace.
    pub async fn list(&self, list: List, turn: usize) -> Result<()> {
        let all = Resource::Pod.directory().to_owned();
        let (directory, limit) = match list {
            List::Count => return self.count(Resource::Pod, turn).await,
            List::Paged | List::FirstPage => (all, Some(PAGE_KEYS)),
            List::KeysOnly => (all, None),
            List::FirstOfNamespace => (Resource::Pod.namespace(turn as u64), Some(1)),
        };
        let (start, end) = bounds(&directory);
        let stored = Vec::from_iter(self.stored.range(start.clone()..end.clone()));
        let mut remaining = &stored[..];
        let mut request = range(start, end);
        request.limit = limit.unwrap_or(0) as i64;
        request.keys_only = list == List::KeysOnly;
        loop {
            let page = self.client(turn).kv().range(request.clone()).await?.into_inner();
            let (expected, rest) = remaining.split_at(remaining.len().min(limit.unwrap_or(usize::MAX)));
            let found = (page.kvs.len(), page.count as usize, page.more);
            let wanted = (expected.len(), remaining.len(), !rest.is_empty());
            ensure!(
                found == wanted,
                "a page of {directory} has (keys, count, more) = {found:?} instead of {wanted:?}"
            );
            for (kv, (key, Version { revision, value })) in page.kvs.iter().zip(expected) {
                let value: &[u8] = if request.keys_only { &[] } else { value };
                ensure!(
                    kv.key == key.as_bytes() && kv.mod_revision == *revision && kv.value == value,
                    "a list did not return {key} as it was written in revision {revision}"
                );
            }
            let Some((last, _)) = expected.last().filter(|_| list == List::Paged && page.more) else {
                return Ok(());
            };
            request.key = format!("{last}\0").into();
            request.revision = calls::revision(&page.header);
            remaining = rest;
        }
    }

    pub(super) async fn count(&self, resource: Resource, turn: usize) -> Result<()> {
        let (start, end) = bounds(resource.directory());
        let stored = self.stored.range(start.clone()..end.clone()).count();
        let request = range(start, end).with(|range| range.count_only = true);
        let count = self.client(turn).kv().range(request).await?.into_inner().count;
        ensure!(
            count == stored as i64,
            "the count of {} is {count} instead of {stored}",
            resource.directory()
        );
        Ok(())
    }
}
