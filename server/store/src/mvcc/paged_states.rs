//! Pins states that clients read page by page, so that each page is as cheap to read as the first. A pinned state costs
//! memory for the memtables of its time, and disk space for what was overwritten since. So it is released if nobody has
//! used it for a while, or if there is too much in memory; later pages are then read from history.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use crate::pinned::Pinned;

const PINNED_MAX: usize = 16;

#[derive(Default)]
pub(crate) struct PagedStates {
    pages: Mutex<VecDeque<PagedState>>,
}

struct PagedState {
    pinned: Arc<Pinned>,
    /// Whether the state was used since the last call of [`release_unused`](Pages::release_unused).
    used: bool,
}

impl PagedStates {
    /// Keeps the state pinned if `is_live` returns true. It is called under the lock, so that no [clear](Self::clear)
    /// can come in between.
    pub(crate) fn remember(&self, pinned: &Arc<Pinned>, is_live: impl FnOnce() -> bool) {
        self.with(|pages| {
            if !is_live() || find(pages, pinned.state.row.revision).is_some() {
                return;
            }
            if pages.len() == PINNED_MAX {
                pages.pop_front();
            }
            pages.push_back(PagedState {
                pinned: pinned.clone(),
                used: true,
            });
        });
    }

    pub(crate) fn at(&self, revision: i64) -> Option<Arc<Pinned>> {
        self.with(|pages| find(pages, revision))
    }

    /// Releases states that must not be read any more.
    pub(crate) fn forget_below(&self, floor: i64) {
        self.with(|pages| pages.retain(|page| page.pinned.state.row.revision >= floor));
    }

    /// Releases states that were not used since the last call.
    pub(crate) fn release_unused(&self) {
        self.with(|pages| pages.retain_mut(|page| std::mem::take(&mut page.used)));
    }

    /// Returns whether there was one.
    pub(crate) fn release_oldest(&self) -> bool {
        self.with(VecDeque::pop_front).is_some()
    }

    /// Returns the number of states, and its bound.
    pub(crate) fn usage(&self) -> (usize, usize) {
        (self.with(|pages| pages.len()), PINNED_MAX)
    }

    pub(crate) fn clear(&self) {
        self.with(VecDeque::clear);
    }

    fn with<T>(&self, act: impl FnOnce(&mut VecDeque<PagedState>) -> T) -> T {
        // A panic cannot leave an incomplete list, so a poisoned lock can still be used.
        act(&mut self.pages.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

fn find(pages: &mut VecDeque<PagedState>, revision: i64) -> Option<Arc<Pinned>> {
    let page = pages
        .iter_mut()
        .find(|page| page.pinned.state.row.revision == revision)?;
    page.used = true;
    Some(page.pinned.clone())
}
