//! openraft's storage traits over a [`Store`].

use std::fmt::Debug;
use std::io;
use std::marker::PhantomData;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::file::SnapshotId;
use corelog_core::id::{LeaderEpoch, Offset};
use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::{
    AsyncRuntime, EntryPayload, LogIdOptionExt, LogState, RaftLogReader, RaftSnapshotBuilder,
};

use super::handle::Store;
use crate::types::{
    Entry, LogId, Snapshot, SnapshotFile, SnapshotMeta, StoredMembership, Types, Vote, batch_of,
};

/// The bytes of the entries in one append, unless a single entry has more.
const APPEND_BYTES: usize = 1 << 20;

/// The vote and the entries.
pub(crate) struct RaftLog(pub(crate) Arc<Store>);

impl<R: AsyncRuntime> RaftLogReader<Types<R>> for RaftLog {
    async fn try_get_log_entries<B: RangeBounds<u64> + Clone + Debug + Send>(
        &mut self,
        range: B,
    ) -> io::Result<Vec<Entry>> {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(start) => start + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(end) => end + 1,
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        Ok(self.0.entries(start..end, usize::MAX))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let entries = self.0.entries(start..end, APPEND_BYTES);
        // A deposed leader's replication may still ask for entries that a snapshot has replaced.
        let is_whole = entries.first().is_some_and(|first| first.log_id.index == start);
        Ok(if is_whole { entries } else { Vec::new() })
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.0.vote())
    }
}

impl<R: AsyncRuntime> RaftLogStorage<Types<R>> for RaftLog {
    type LogReader = RaftLog;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types<R>>> {
        Ok(LogState { last_purged_log_id: self.0.purged(), last_log_id: self.0.last() })
    }

    async fn get_log_reader(&mut self) -> RaftLog {
        RaftLog(self.0.clone())
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.0.save_vote(*vote).await
    }

    /// Returns at once: openraft's core awaits this, and sends and takes no heartbeat meanwhile.
    /// The entries count only at the callback.
    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types<R>>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + Send,
        I::IntoIter: Send,
    {
        self.0.append(entries);
        self.0.when_durable(move || callback.io_completed(Ok(())));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.0.truncate(last.next_index());
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        self.0.purge(upto);
        Ok(())
    }
}

/// A committed change.
pub(crate) enum Applied {
    Entry(Entry),
    Snapshot(Snapshot),
}

/// Passes the committed entries on, and keeps track of the last one and of the membership.
pub(crate) struct StateMachine<R> {
    store: Arc<Store>,
    applied: SnapshotMeta,
    last_batch: Option<LogId>,
    deliver: Box<dyn Fn(Applied) + Send + Sync>,
    runtime: PhantomData<fn() -> R>,
}

impl<R> StateMachine<R> {
    /// A state machine at the store's snapshot.
    pub(crate) fn new(
        store: Arc<Store>,
        deliver: impl Fn(Applied) + Send + Sync + 'static,
    ) -> Self {
        let applied = store.snapshot().map(|snapshot| snapshot.meta).unwrap_or_default();
        let deliver = Box::new(deliver);
        StateMachine { store, applied, last_batch: None, deliver, runtime: PhantomData }
    }

    fn builder(&self, is_forced: bool) -> SnapshotBuilder {
        let upto = is_forced.then(|| self.applied.clone());
        SnapshotBuilder { store: self.store.clone(), upto, last_batch: self.last_batch }
    }
}

impl<R: AsyncRuntime> RaftStateMachine<Types<R>> for StateMachine<R> {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied.last_log_id, self.applied.last_membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types<R>>>> + Unpin + Send,
    {
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let id = Some(entry.log_id);
            self.applied.last_log_id = id;
            if let EntryPayload::Membership(membership) = &entry.payload {
                self.applied.last_membership = StoredMembership::new(id, membership.clone());
            } else if batch_of(&entry).is_some() {
                self.last_batch = id;
            }
            (self.deliver)(Applied::Entry(entry));
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, is_forced: bool) -> Option<SnapshotBuilder> {
        Some(self.builder(is_forced))
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        self.builder(true)
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        file: SnapshotFile,
    ) -> io::Result<()> {
        let snapshot = Snapshot { meta: meta.clone(), snapshot: file };
        self.store.install(snapshot.clone()).await?;
        self.applied = meta.clone();
        (self.deliver)(Applied::Snapshot(snapshot));
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.store.snapshot())
    }
}

/// The controller decides when to write a snapshot. This only reports the stored one to openraft.
pub(crate) struct SnapshotBuilder {
    store: Arc<Store>,
    /// The entry at which a forced snapshot must end. The stored file can stand for it as long as
    /// no batch lies between the two.
    upto: Option<SnapshotMeta>,
    last_batch: Option<LogId>,
}

impl<R: AsyncRuntime> RaftSnapshotBuilder<Types<R>> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        if let Some(meta) = self.upto.take() {
            let stored = self.store.snapshot();
            if self.last_batch > stored.as_ref().and_then(|stored| stored.meta.last_log_id) {
                return Err(io::Error::other(
                    "only the controller can write a snapshot of batches",
                ));
            }
            let id = SnapshotId { end: Offset::ZERO, epoch: LeaderEpoch(0) };
            let empty = SnapshotFile { id, bytes: Bytes::new(), image: None };
            let snapshot = stored.map_or(empty, |stored| stored.snapshot);
            if meta.last_log_id.is_none() {
                return Ok(Snapshot { meta, snapshot });
            }
            self.store.save_snapshot(Snapshot { meta, snapshot }).await?;
        }
        self.store.snapshot().ok_or_else(|| io::Error::other("there is no snapshot"))
    }
}
