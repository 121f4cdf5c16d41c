//! Ties share sessions to the connection that opened them, also across a handoff.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use corelog_core::id::{PartitionIndex, TopicPartition};
use corelog_core::io::request::Request;
use corelog_core::io::share::ShareRequest;
use corelog_drive::ShardHandle;

use super::table::{Closed, Entry, Member, Name, PartitionKey, SessionError, SessionTable};

/// A connection's place in the table.
pub(crate) struct Registration {
    table: Arc<SessionTable>,
    connection: u64,
}

/// For a connection that ends between two shards. Its members' locks are left to expire.
impl Drop for Registration {
    fn drop(&mut self) {
        self.table.disconnect(self.connection);
    }
}

/// The sessions of a connection. Dropping it closes them and releases their members' records.
#[derive(Default)]
pub(crate) struct OwnedSessions(RefCell<Option<Box<(ShardHandle, Registration)>>>);

impl OwnedSessions {
    /// Opens a session, or replaces the member's. Returns the partitions to fetch.
    pub(crate) fn open(
        &self,
        (shard, table): (&ShardHandle, &Arc<SessionTable>),
        name: Name<'_>,
        partitions: &BTreeSet<PartitionKey>,
        max_sessions: usize,
    ) -> Result<(Member, Vec<Entry>), SessionError> {
        let mut own = self.0.borrow_mut();
        let own = own.get_or_insert_with(|| {
            let registration = Registration { table: table.clone(), connection: table.register() };
            Box::new((shard.clone(), registration))
        });
        table.open(own.1.connection, name, partitions, max_sessions)
    }

    /// Takes the sessions of a connection that leaves this shard.
    pub(crate) fn take_moved(&self) -> Option<Registration> {
        self.0.take().map(|own| own.1)
    }

    /// Continues with those sessions on another shard.
    pub(crate) fn adopt(&self, shard: &ShardHandle, moved: Option<Registration>) {
        self.0.replace(moved.map(|registration| Box::new((shard.clone(), registration))));
    }
}

impl Drop for OwnedSessions {
    fn drop(&mut self) {
        let Some((shard, own)) = self.0.get_mut().as_deref() else { return };
        own.table.disconnect(own.connection).into_iter().for_each(|closed| release(shard, closed));
    }
}

/// Releases the records of a session that has ended.
pub(crate) fn release(shard: &ShardHandle, Closed { member, partitions }: Closed) {
    let image = shard.image();
    let existing = partitions.into_iter().filter_map(|(topic, index)| {
        let partition = TopicPartition { topic, index: PartitionIndex(index.try_into().ok()?) };
        image.has(partition).then_some(partition)
    });
    // The engine does not cancel this request.
    drop(shard.submit(Request::Share(member.call(existing.collect(), ShareRequest::Close))));
}
