//! One page of an untrusted file: every length and offset is checked before it is used.

use bytes::Bytes;

use super::format::{BRANCH, ELEMENT_BYTES, LEAF, PAGE_HEADER_BYTES, PageHeader, u32_at, u64_at};

/// The whole page, including its overflow pages.
#[derive(Debug, Clone)]
pub struct Page {
    header: PageHeader,
    bytes: Bytes,
}

/// An element of a leaf.
pub struct LeafEntry {
    pub flags: u32,
    pub key: Bytes,
    pub value: Bytes,
    /// Where in the page the value begins.
    pub value_start: usize,
}

impl Page {
    /// Returns None if `bytes` is neither a branch nor a leaf, or too short for its elements.
    pub fn parse(bytes: Bytes) -> Option<Self> {
        let header = PageHeader::decode(&bytes)?;
        let elements_end = PAGE_HEADER_BYTES + usize::from(header.count) * ELEMENT_BYTES;
        let known = header.flags == BRANCH || header.flags == LEAF;
        // Entries that overlap could add up to thousands of times the size of the file.
        let entries = (0..header.count).take_while(|_| header.flags == LEAF).map(element_at);
        let lengths = entries
            .flat_map(|at| [at + 8, at + 12])
            .map_while(|at| u32_at(&bytes, at));
        let end = elements_end as u64 + lengths.map(u64::from).sum::<u64>();
        (known && end <= bytes.len() as u64).then_some(Self { header, bytes })
    }
    pub fn is_leaf(&self) -> bool {
        self.header.flags == LEAF
    }
    pub fn count(&self) -> u16 {
        self.header.count
    }

    pub fn child(&self, index: u16) -> Option<u64> {
        u64_at(&self.bytes, element_at(index) + 8)
    }

    pub fn entry(&self, index: u16) -> Option<LeafEntry> {
        let at = element_at(index);
        let word = |offset: usize| u32_at(&self.bytes, at + offset);
        let key_start = at.checked_add(word(4)? as usize)?;
        let key_end = key_start.checked_add(word(8)? as usize)?;
        let value_end = key_end.checked_add(word(12)? as usize)?;
        if value_end > self.bytes.len() {
            return None;
        }
        let (key, value) = (
            self.bytes.slice(key_start..key_end),
            self.bytes.slice(key_end..value_end),
        );
        Some(LeafEntry {
            flags: word(0)?,
            key,
            value,
            value_start: key_end,
        })
    }
}

fn element_at(index: u16) -> usize {
    PAGE_HEADER_BYTES + usize::from(index) * ELEMENT_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_cannot_add_up_to_more_than_their_page() {
        let page = |value_bytes: u32| {
            let mut bytes = Vec::new();
            PageHeader {
                id: 2,
                flags: LEAF,
                count: 2,
                overflow: 0,
            }
            .encode(&mut bytes);
            bytes.extend([0, 32, 1, value_bytes].repeat(2).into_iter().flat_map(u32::to_le_bytes));
            bytes.resize(4096, 0);
            Page::parse(bytes.into())
        };
        assert!(page(10).is_some());
        assert!(page(3000).is_none());
    }
}
