//! An open quorum directory: its contents in memory, and the queue of their writes.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use bytes::{Bytes, BytesMut};
use corelog_core::quorum::forming::QuorumId;
use corelog_core::quorum::foundation::{Foundation, QuorumSnapshot};
use corelog_core::quorum::voters::VoterSet;
use futures_util::future::join;
use openraft::{AsyncRuntime, EntryPayload};
use tokio::sync::{mpsc, oneshot};

use super::files::{Identity, Mark, MarkId, Record, STATE, Standing, State};
use super::load::Contents;
use super::sector::sectors_for;
use super::space::Space;
use super::writer::{Write, Writer};
use crate::codec::Codec;
use crate::platform::{Boxed, Disk, lock};
use crate::types::{
    Entry, LogId, Membership, NodeId, Snapshot, SnapshotFile, SnapshotMeta, StoredMembership, Vote,
    batch_of, term_of,
};

/// The bytes that an entry is assumed to have besides its batch.
const ENTRY_BYTES: usize = 32;

/// An open quorum directory. Entries and the vote are readable before they are durable.
pub(crate) struct Store {
    pub(crate) identity: Identity,
    memory: Mutex<Memory>,
    space: Arc<Space>,
    queue: mpsc::UnboundedSender<Write>,
    /// Held from the first file of a snapshot until the state names it.
    snapshotting: tokio::sync::Mutex<()>,
}

struct Memory {
    standing: Standing,
    vote: Option<Vote>,
    purged: Option<LogId>,
    entries: VecDeque<Entry>,
    snapshot: Option<Snapshot>,
    /// A snapshot whose files are durable, and which the state does not name.
    staged: Option<MarkId>,
    foundation: Option<Bytes>,
}

impl Memory {
    fn purge(&mut self, upto: LogId) {
        while self.entries.pop_front_if(|entry| entry.log_id.index <= upto.index).is_some() {}
        self.purged = Some(upto);
    }
}

fn mark_id(snapshot: &Snapshot) -> MarkId {
    let last = snapshot.meta.last_log_id.expect("a snapshot has a last entry");
    MarkId { snapshot: snapshot.snapshot.id, index: last.index }
}

/// The first snapshot of a quorum: the foundation at index 0, in a term below that of every leader.
pub(crate) fn first_snapshot(foundation: Foundation, voters: VoterSet) -> Result<Snapshot, String> {
    let nodes = voters.iter().map(|voter| (NodeId(voter.id), voter.endpoints.clone()));
    let membership = Membership::from(nodes.collect::<BTreeMap<_, _>>());
    let last_log_id = Some(LogId::new_term_index(term_of(foundation.epoch), 0));
    let last_membership = StoredMembership::new(last_log_id, membership);
    let (id, bytes) = (
        foundation.metadata.id,
        QuorumSnapshot { metadata: foundation.metadata, voters }.encode()?,
    );
    let snapshot = SnapshotFile { id, bytes, image: None };
    Ok(Snapshot { meta: SnapshotMeta { last_log_id, last_membership }, snapshot })
}

impl Store {
    /// Opens a loaded directory. The returned task does its writes, and ends at an I/O error.
    pub(crate) async fn open<R: AsyncRuntime>(
        disk: Arc<dyn Disk>,
        contents: Contents,
    ) -> io::Result<(Arc<Store>, Boxed<io::Result<()>>)> {
        let Contents { identity, mut state, log, snapshot, foundation, leftovers } = contents;
        let space = Arc::new(Space::new(disk.clone(), &identity, state.segments, log.end));
        if log.written_end > log.end.max(state.torn_end) {
            // If this process is killed, the next one may read blank sectors that are not durable.
            state.torn_end = log.written_end;
            disk.overwrite(STATE, 0, state.file(space.sealer)).await?;
        }
        // The last writes of a killed process may be in the page cache only, and must be durable
        // before they are acknowledged. A torn commit becomes blank again.
        let unsynced = log.last.filter(|_| log.end > state.end);
        let start = unsynced.as_ref().map_or(log.end, |(start, _)| *start);
        let last = unsynced.map(|(_, records)| space.sealer.commit(start, &records));
        let tail =
            [last.unwrap_or_default(), space.sealer.blank(log.end..log.end.max(state.torn_end))]
                .concat();
        let state_write = disk.overwrite(STATE, 0, state.file(space.sealer));
        let (tail_written, state_written) =
            join(space.write(start, tail.into()), state_write).await;
        tail_written.and(state_written)?;
        space.discard(leftovers);
        space.remove_obsolete().await?;

        let positions = log.entries.iter().map(|(at, entry)| (entry.log_id.index, *at)).collect();
        let entries = log.entries.into_iter().map(|(_, entry)| entry).collect();
        let (standing, vote, purged) = (state.standing.clone(), state.vote, state.purged);
        let memory =
            Memory { standing, vote, purged, entries, snapshot, staged: None, foundation }.into();
        let (sender, queue) = mpsc::unbounded_channel();
        let writer = Writer { space: space.clone(), queue, state, end: log.end, positions };
        let (growth, maintained) = (sender.clone(), space.clone());
        let task = async move {
            // Every write of the state records the new segments.
            let on_growth = move || drop(growth.send(Write::State(Box::new(|_| {}))));
            tokio::select! {
                biased;
                result = writer.run::<R>() => result,
                result = maintained.maintain::<R>(on_growth) => result,
            }
        };
        let snapshotting = tokio::sync::Mutex::new(());
        let store = Store { identity, memory, space, queue: sender, snapshotting };
        Ok((Arc::new(store), Box::pin(task)))
    }

    /// The durable standing.
    pub(crate) fn standing(&self) -> Standing {
        lock(&self.memory).standing.clone()
    }

    pub(crate) fn vote(&self) -> Option<Vote> {
        lock(&self.memory).vote
    }

    pub(super) fn purged(&self) -> Option<LogId> {
        lock(&self.memory).purged
    }

    pub(crate) fn last(&self) -> Option<LogId> {
        let memory = lock(&self.memory);
        memory.entries.back().map(|entry| entry.log_id).or(memory.purged)
    }

    pub(crate) fn snapshot(&self) -> Option<Snapshot> {
        lock(&self.memory).snapshot.clone()
    }

    /// Whether the snapshot or any entry has this directory as a voter.
    pub(crate) fn was_voter(&self) -> bool {
        let memory = lock(&self.memory);
        let logged = memory.entries.iter().rev().filter_map(|entry| match &entry.payload {
            EntryPayload::Membership(membership) => Some(membership),
            _ => None,
        });
        let first = memory.snapshot.iter().map(|it| it.meta.last_membership.membership());
        first.chain(logged).any(|it| it.voter_ids().any(|id| id.0 == self.identity.id))
    }

    /// The file of a single node's foundation, until there is a quorum.
    pub(crate) fn foundation(&self) -> Option<Bytes> {
        lock(&self.memory).foundation.clone()
    }

    /// The entries in a range, as far as they fit in so many bytes, but at least one.
    pub(super) fn entries(&self, range: Range<u64>, mut bytes: usize) -> Vec<Entry> {
        let memory = lock(&self.memory);
        let first = memory.entries.front().map_or(0, |entry| entry.log_id.index);
        let place =
            |index: u64| index.saturating_sub(first).min(memory.entries.len() as u64) as usize;
        let mut found = Vec::new();
        for entry in memory.entries.range(place(range.start)..place(range.end.max(range.start))) {
            let size = ENTRY_BYTES + batch_of(entry).map_or(0, Bytes::len);
            if size > bytes && !found.is_empty() {
                break;
            }
            bytes = bytes.saturating_sub(size);
            found.push(entry.clone());
        }
        found
    }

    /// Whether the disk is full and the log's reserve is used up.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.space.is_exhausted()
    }

    /// Makes room for entries whose batches have so many bytes. An append that waited for room
    /// would hold up the votes behind it. Must not be cancelled.
    pub(crate) async fn admit(&self, entries: usize, bytes: usize) -> io::Result<()> {
        self.space.admit(sectors_for(entries * ENTRY_BYTES + bytes)).await
    }

    /// If the writer has stopped, the write is dropped, and with it any waiter.
    fn send(&self, write: Write) {
        drop(self.queue.send(write));
    }

    fn change(&self, change: impl FnOnce(&mut State) + Send + 'static) {
        self.send(Write::State(Box::new(change)));
    }

    pub(super) fn when_durable(&self, notify: impl FnOnce() + Send + 'static) {
        self.send(Write::Notify(Box::new(notify)));
    }

    /// Waits until all changes so far are durable.
    pub(crate) async fn flush(&self) -> io::Result<()> {
        let (sender, receiver) = oneshot::channel();
        self.when_durable(move || sender.send(()).unwrap_or(()));
        receiver.await.map_err(|_| io::Error::other("the store has stopped"))
    }

    /// Waits for the writes that have begun, also those of segments.
    pub(crate) async fn settle(&self) {
        self.space.settle().await;
        // The writer's task reports an error.
        drop(self.flush().await);
    }

    /// Records the end of the log, so that the next start also notices a lost last commit.
    pub(crate) async fn close(&self) -> io::Result<()> {
        self.change(|_| {});
        self.flush().await?;
        self.space.remove_obsolete().await
    }

    fn send_records(&self, bytes: BytesMut, from: u64, count: u64) {
        self.space.promise(sectors_for(bytes.len()));
        self.send(Write::Records { bytes: bytes.freeze(), from, count });
    }

    pub(super) fn append(&self, entries: impl IntoIterator<Item = Entry>) {
        let (mut memory, mut bytes) = (lock(&self.memory), BytesMut::new());
        let before = memory.entries.len();
        for entry in entries {
            let (last, next) = (memory.entries.back().map(|last| last.log_id), entry.log_id);
            assert!(last.is_none_or(|last| last.index + 1 == next.index), "{next} after {last:?}");
            Record::Append(entry.clone()).put(&mut bytes);
            memory.entries.push_back(entry);
        }
        if let Some(first) = memory.entries.get(before) {
            self.send_records(bytes, first.log_id.index, (memory.entries.len() - before) as u64);
        }
    }

    /// Removes the entries from an index on.
    pub(super) fn truncate(&self, from: u64) {
        let (mut memory, mut bytes) = (lock(&self.memory), BytesMut::new());
        while memory.entries.pop_back_if(|entry| entry.log_id.index >= from).is_some() {}
        Record::Truncate(from).put(&mut bytes);
        self.send_records(bytes, from, 0);
    }

    pub(super) fn purge(&self, upto: LogId) {
        let mut memory = lock(&self.memory);
        if memory.purged.is_none_or(|purged| purged.index < upto.index) {
            memory.purge(upto);
            self.change(move |state| state.purged = state.purged.max(Some(upto)));
        }
    }

    /// That the candidate has won is not stored, which saves a sync on each node in an election.
    pub(crate) async fn save_vote(&self, vote: Vote) -> io::Result<()> {
        let earlier = lock(&self.memory).vote.replace(vote);
        if earlier.is_some_and(|earlier| earlier.leader_id == vote.leader_id) {
            return Ok(());
        }
        self.change(move |state| state.vote = Some(Vote { committed: false, ..vote }));
        self.flush().await
    }

    /// Changes the standing of a node that has no quorum.
    pub(crate) async fn save_standing(&self, standing: Standing) -> io::Result<()> {
        let saved = standing.clone();
        self.change(move |state| state.standing = saved);
        self.flush().await?;
        let mut memory = lock(&self.memory);
        memory.foundation.take_if(|_| standing.quorum.is_some());
        memory.standing = standing;
        Ok(())
    }

    /// Writes the files of a snapshot, unless they are staged already.
    async fn stage(&self, snapshot: &Snapshot) -> io::Result<()> {
        let (id, file) = (mark_id(snapshot), snapshot.snapshot.bytes.clone());
        if lock(&self.memory).staged != Some(id) {
            let mark = Mark { id, meta: snapshot.meta.clone(), checksum: crc32c::crc32c(&file) };
            let (disk, [snapshot_name, mark_name]) = (&self.space.disk, id.names());
            lock(&self.memory).staged = Some(id);
            let written =
                join(disk.create(&snapshot_name, file), disk.create(&mark_name, mark.file()));
            if let (Err(error), _) | (_, Err(error)) = written.await {
                self.unstage().await?;
                return Err(error);
            }
        }
        Ok(())
    }

    async fn unstage(&self) -> io::Result<()> {
        let staged = lock(&self.memory).staged.take();
        for name in staged.map(MarkId::names).into_iter().flatten() {
            self.space.disk.remove(&name).await?;
        }
        Ok(())
    }

    /// Stores a snapshot, and makes it the current one together with another change of the state.
    async fn mark(
        &self,
        mut snapshot: Snapshot,
        change: impl FnOnce(&mut State) + Send + 'static,
    ) -> io::Result<()> {
        self.stage(&snapshot).await?;
        let id = lock(&self.memory).staged.take();
        self.change(move |state| {
            state.snapshot = id;
            change(state);
        });
        self.flush().await?;
        snapshot.snapshot.image = None;
        lock(&self.memory).snapshot = Some(snapshot);
        Ok(())
    }

    fn is_newer(&self, snapshot: &Snapshot) -> bool {
        let current = lock(&self.memory).snapshot.as_ref().map(mark_id);
        current.is_none_or(|current| current.index < mark_id(snapshot).index)
    }

    /// Stores a snapshot of this node's applied entries. Returns false if it is not the newest.
    pub(crate) async fn save_snapshot(&self, snapshot: Snapshot) -> io::Result<bool> {
        let _alone = self.snapshotting.lock().await;
        if !self.is_newer(&snapshot) {
            return Ok(false);
        }
        self.mark(snapshot, |_| {}).await.map(|()| true)
    }

    /// Writes the files of a leader's snapshot before `install` runs, which may or may not call
    /// [`Store::install`]. A full disk thus refuses the snapshot instead of stalling openraft.
    pub(crate) async fn with_staged<F: Future>(
        &self,
        snapshot: &Snapshot,
        install: F,
    ) -> io::Result<F::Output> {
        let _alone = self.snapshotting.lock().await;
        if self.is_newer(snapshot) {
            self.stage(snapshot).await?;
        }
        let output = install.await;
        self.unstage().await.map(|()| output)
    }

    /// Replaces the log up to a leader's snapshot, in one write of the state.
    pub(super) async fn install(&self, snapshot: Snapshot) -> io::Result<()> {
        let last = snapshot.meta.last_log_id.expect("a snapshot has a last entry");
        self.mark(snapshot, move |state| state.purged = Some(last)).await?;
        lock(&self.memory).purge(last);
        Ok(())
    }

    /// Begins a new quorum with its first snapshot, and drops any other, in one write of the state.
    pub(crate) async fn found(
        &self,
        cluster_id: Arc<str>,
        quorum: QuorumId,
        snapshot: Snapshot,
    ) -> io::Result<()> {
        let standing =
            Standing { cluster_id: Some(cluster_id), quorum: Some(quorum), is_lost: false };
        let (purged, saved) = (snapshot.meta.last_log_id, standing.clone());
        let vote = purged.map(|last| Vote::new(last.leader_id.term, NodeId(self.identity.id)));
        let change =
            move |it: &mut State| (it.standing, it.vote, it.purged) = (saved, vote, purged);
        self.mark(snapshot, change).await?;
        let mut memory = lock(&self.memory);
        memory.entries.clear();
        (memory.standing, memory.vote, memory.purged, memory.foundation) =
            (standing, vote, purged, None);
        Ok(())
    }
}
