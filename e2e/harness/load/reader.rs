//! Linearizable reads of one member, over a connection that was opened before.

use super::connection::Connection;
use super::mix;
use super::shared::{DRIVER, Shared};
use crate::history::Span;

pub struct Reader(Connection);

impl Shared {
    /// Connects a reader, if the member is up.
    pub async fn reader(&self, member: usize) -> Reader {
        let mut connection = Connection::new(member);
        connection.channel(self).await;
        Reader(connection)
    }
}

impl Reader {
    /// Returns whether the read succeeded.
    pub async fn read(&mut self, shared: &Shared) -> bool {
        let read = self.0.call(shared, DRIVER, mix::read(Span::new(0, 16))).await;
        read.is_some_and(|operation| operation.answer().is_some())
    }
}
