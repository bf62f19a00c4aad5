//! Queues that take turns. They can be nested: users take turns, and so do the addresses of each user.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

pub(super) trait Queue: Default {
    type Item;

    fn first(&self) -> Option<&Self::Item>;
    fn pop(&mut self) -> Option<Self::Item>;
}

impl<T> Queue for VecDeque<T> {
    type Item = T;

    fn first(&self) -> Option<&T> {
        self.front()
    }

    fn pop(&mut self) -> Option<T> {
        self.pop_front()
    }
}

/// Named queues in round-robin order. None of them is empty.
#[derive(Default)]
pub(super) struct Turns<Q> {
    queues: HashMap<Arc<str>, Q>,
    order: VecDeque<Arc<str>>,
}

impl<Q: Queue> Turns<Q> {
    /// Returns the queue with this name. If it is empty, the caller must add to it.
    pub fn queue(&mut self, name: &Arc<str>) -> &mut Q {
        self.queues.entry(Arc::clone(name)).or_insert_with(|| {
            self.order.push_back(Arc::clone(name));
            Q::default()
        })
    }
}

impl<Q: Queue> Queue for Turns<Q> {
    type Item = Q::Item;

    fn first(&self) -> Option<&Q::Item> {
        self.queues.get(self.order.front()?)?.first()
    }

    fn pop(&mut self) -> Option<Q::Item> {
        let name = self.order.pop_front()?;
        let queue = self.queues.get_mut(&name)?;
        let item = queue.pop();
        match queue.first() {
            Some(_) => self.order.push_back(name),
            None => drop(self.queues.remove(&name)),
        }
        item
    }
}
