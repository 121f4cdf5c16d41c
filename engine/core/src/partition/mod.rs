//! The partitions that a shard owns: calls of any shard come in, and are answered when every part
//! of them is decided. What is stored is the storage's; here is who waits for what of it.
//!
//! - `append`: batches go to the storage, and are acknowledged when they are durable
//! - `write_throttle`: the rate of acknowledgements from memory
//! - `read`: what memory and indexes tell at once, else after a look at stored bytes
//! - `lookup`, `search`: offsets by position, epoch and time
//! - `remote`: reads and searches below the local start
//! - `delete`: records that go from the start of a log; `cut`: from its end
//! - `roles`: leader or follower, by the metadata; `recovery`: leaders that wait for the store
//! - `isr`: the high watermark and ISR changes; `replica_read`: reads of replicated logs
//! - `moving`: to another directory; `tiers`: the starts of tiered logs, and their restarts
//! - `holdings`: all that waits, counted

mod append;
mod cut;
mod delete;
mod describe;
mod follow;
mod holdings;
mod isr;
mod look;
mod lookup;
mod moving;
mod pieces;
mod presence;
mod read;
pub(crate) mod recovery;
mod remote;
mod replica_read;
mod returns;
mod roles;
mod search;
mod tiers;
mod unmirrored;
mod write_throttle;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::answers::Answers;
use crate::cleaner::{Uncleanable, Worked};
use crate::file::SegmentId;
use crate::group::coordinator::BatchNumber;
use crate::id::{EffectId, Instant, Offset, ProducerId, ShardId, Ticket, TopicPartition};
use crate::io::context::Context;
use crate::io::event::{Adopted, Outcome};
use crate::io::job::Match;
use crate::io::message::{Call, CallPart, OwnerCall};
use crate::io::request::{Append, AppendError, Appended, FoundOffset};
use crate::io::setup::ShardSetup;
use crate::log::{CopiedBatch, LogConfig, ReadError};
use crate::map::{LargeMap, Map};
use crate::placement::Placement;
use crate::position::Position;
use crate::record::TransactionEnd;
use crate::replica::Replica;
use crate::storage::{LogSlot, Readable, Storage, StorageNews, caching_step};
use cut::Cut;
use delete::{DeleteCall, Deleting};
use look::{Look, Purpose};
use pieces::Pieces;
use read::{Limits, ReadCall, Reader};
use roles::Replication;
use search::Searches;
use write_throttle::WriteThrottle;

pub(crate) use follow::FollowerLog;
pub(crate) use roles::lost_replicas;
pub(crate) use search::Search;

/// What waits for an index.
#[derive(Debug)]
enum Interrupted {
    Read(Reader),
    Search(Search),
    Cut(CallPart),
}

impl Interrupted {
    /// Whose it is.
    fn part(&self) -> CallPart {
        match self {
            Interrupted::Read(reader) => reader.key(),
            Interrupted::Search(search) => search.key(),
            Interrupted::Cut(part) => *part,
        }
    }
}

/// Who gets to know how an append went.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Waiter {
    /// One part of an append call.
    Call {
        /// The call.
        call: OwnerCall,
        /// The part's place in it.
        part: u32,
    },
    /// The metadata controller.
    Controller,
    /// The coordinator of the partition.
    Coordinator {
        /// The partition.
        slot: LogSlot,
        /// What it has called the batch.
        number: BatchNumber,
    },
}

/// What others on the shard want to know of.
#[derive(Debug)]
pub(crate) enum PartitionNews {
    /// An append of the controller or of a coordinator is decided.
    Decided(Waiter, Result<(), AppendError>),
    /// A transaction of this producer has ended on a partition, durably.
    Ended(LogSlot, ProducerId, TransactionEnd),
    /// What is known of a partition's records counts no more: it is offline, cut or moved.
    Reset(LogSlot),
    /// A leader's last records are set aside, and others will get their offsets.
    SetAside(TopicPartition),
    /// A partition has another role, leader epoch or ISR, or is gone or offline.
    Role(TopicPartition),
    /// A log has restarted with this end offset, durably, or has failed to.
    Restarted(TopicPartition, Result<Offset, ReadError>),
    /// Everything is written, as was asked for.
    Stopped(Ticket),
}

/// An acknowledgement that waits for `end` to be durable, or replicated.
#[derive(Clone, Copy, Debug)]
struct Ack {
    end: Offset,
    waiter: Waiter,
    answer: Appended,
    /// The transaction that ends then.
    ends: Option<(ProducerId, TransactionEnd)>,
}

/// A partition: who waits for what of its log.
#[derive(Debug, Default)]
struct Partition {
    replica: Replica,
    /// Acknowledgements that wait for this broker's disk or its write throttle, in offset order.
    acks: VecDeque<Ack>,
    /// Those that also wait for the high watermark, in offset order.
    replicated_acks: VecDeque<Ack>,
    /// Appends that wait for the log's last block, or for the ISR's first fetches, in order.
    parked: Vec<(Append, Waiter)>,
    /// Whether a parked append waits for those fetches.
    is_deferring: bool,
    /// Reads that wait for the high watermark to move.
    watchers: BTreeSet<OwnerCall>,
    /// Followers' reads, which wait for an append.
    follower_watchers: BTreeSet<OwnerCall>,
    /// Deletions of records that are not durable.
    deleting: Vec<Deleting>,
    /// The end of the last batch that this replica may have taken without waiting for the ISR.
    unreplicated_end: Offset,
    /// See [`Partitions::note_unstored`].
    unstored_from: Option<Offset>,
    /// The first is under way.
    cuts: VecDeque<Cut>,
    /// Whether the storage replaces its log by a restart state. No cut is under way then.
    is_restarting: bool,
}

/// All partitions of a shard, and the calls that are not answered.
#[derive(Debug)]
pub(crate) struct Partitions {
    shard: ShardId,
    placement: Arc<Placement>,
    storage: Storage,
    slots: LargeMap<TopicPartition, LogSlot>,
    all: BTreeMap<LogSlot, Partition>,
    appends: Map<OwnerCall, Answers<Result<Appended, AppendError>>>,
    reads: Map<OwnerCall, ReadCall>,
    lookups: Map<OwnerCall, Answers<Result<FoundOffset, ReadError>>>,
    deletes: Map<OwnerCall, DeleteCall>,
    /// The partitions that each watching reader waits for.
    watched: Map<OwnerCall, Vec<LogSlot>>,
    /// Readers that are to be woken at the end of this turn.
    wakes: BTreeSet<OwnerCall>,
    /// When those are woken that were too many for a turn.
    wakes_due: Option<Instant>,
    /// Looks at stored bytes that are under way.
    looks: Map<EffectId, Look>,
    /// Jobs that read a batch; the search goes on behind it.
    finds: Map<EffectId, (Search, Position)>,
    /// Who waits for an index.
    interrupted: BTreeMap<CallPart, Interrupted>,
    searches: Searches,
    /// If the broker has an object store.
    remote: Option<Box<remote::Remote>>,
    pieces: Pieces,
    write_throttle: WriteThrottle,
    returns: returns::Returns,
    replication: Replication,
    /// Appends of this shard's own, decided, and markers that are durable.
    decided: VecDeque<PartitionNews>,
}

impl Partitions {
    pub(crate) fn new(setup: &ShardSetup) -> Partitions {
        Partitions {
            shard: setup.id,
            placement: Arc::new(setup.placement()),
            storage: Storage::new(setup),
            slots: LargeMap::default(),
            all: BTreeMap::new(),
            appends: Map::default(),
            reads: Map::default(),
            lookups: Map::default(),
            deletes: Map::default(),
            watched: Map::default(),
            wakes: BTreeSet::new(),
            wakes_due: None,
            looks: Map::default(),
            finds: Map::default(),
            interrupted: BTreeMap::new(),
            searches: Searches::default(),
            remote: setup.limits.remote.map(remote::Remote::new),
            pieces: Pieces::default(),
            write_throttle: WriteThrottle::new(caching_step(&setup.limits)),
            returns: returns::Returns::default(),
            replication: Replication::new(setup),
            decided: VecDeque::new(),
        }
    }

    /// Where their logs are.
    pub(crate) fn storage(&self) -> &Storage {
        &self.storage
    }

    /// Where their logs are, to be told of what concerns all of them.
    pub(crate) fn storage_mut(&mut self) -> &mut Storage {
        &mut self.storage
    }

    /// One more partition.
    pub(crate) fn adopt(&mut self, adopted: Adopted) {
        let partition = adopted.partition;
        let slot = self.storage.adopt(adopted);
        self.slots.insert(partition, slot);
        self.all.insert(slot, Partition::default());
        self.resume_replicated(slot, partition);
    }

    /// Where a partition's log is.
    pub(crate) fn slot(&self, partition: TopicPartition) -> Option<LogSlot> {
        self.slots.get(&partition).copied()
    }

    /// A partition is gone: whoever waits for it hears so.
    pub(crate) fn remove(
        &mut self,
        partition: TopicPartition,
        cx: &mut Context<'_>,
    ) -> Option<LogSlot> {
        let is_reassigned = self.placement.image().has(partition);
        let slot = self.slots.remove(&partition)?;
        let (append_error, read_error) = match is_reassigned {
            true => (AppendError::NotLeader, ReadError::NotLeader),
            false => (AppendError::UnknownPartition, ReadError::UnknownPartition),
        };
        self.fail_waiters(slot, &append_error, cx);
        self.fail_deletes(slot, read_error, cx);
        self.decided.push_back(PartitionNews::Role(partition));
        self.all.remove(&slot);
        self.forget_remote(partition);
        self.storage.remove(slot, cx);
        Some(slot)
    }

    /// A partition is kept differently from now on.
    pub(crate) fn set_config(&mut self, partition: TopicPartition, config: Arc<LogConfig>) {
        if let Some(slot) = self.slot(partition) {
            self.storage.set_config(slot, config);
        }
    }

    /// A partition's slot, unless it is offline.
    pub(crate) fn online(&self, partition: TopicPartition) -> Option<LogSlot> {
        self.slot(partition).filter(|slot| self.storage.log(*slot).is_ok())
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let own = [self.searches.next_deadline(), self.pieces.next_deadline(), self.wakes_due];
        own.into_iter()
            .chain([self.storage.next_deadline(), self.replication.next_deadline()])
            .flatten()
            .chain(self.write_throttle.next_deadline())
            .chain(self.remote.as_ref().and_then(|remote| remote.next_deadline()))
            .min()
    }

    /// An owner is asked.
    pub(crate) fn on_call(&mut self, call: OwnerCall, asked: Call, cx: &mut Context<'_>) {
        match asked {
            Call::Append(parts) => self.append_call(call, parts, cx),
            Call::Read { parts, max_bytes, enough, isolation, reader } => {
                let limits = Limits { max_bytes, enough, isolation };
                self.read_call(call, &parts, (limits, &reader), cx);
            }
            Call::Lookup(parts) => self.lookup_call(call, &parts, cx),
            Call::Delete(parts) => self.delete_call(call, &parts, cx),
            Call::Describe(parts) => self.describe_call(call, &parts, |_| None, cx),
            Call::Move(parts) => self.move_call(call, &parts, cx),
            Call::Producers(partition) => self.producers_call(call, partition, cx),
            Call::Verify(_) => unreachable!("the scrubber verifies"),
        }
    }

    /// A job of a cleaning has ended.
    pub(crate) fn on_worked(
        &mut self,
        id: EffectId,
        worked: Result<Worked, Uncleanable>,
        cx: &mut Context<'_>,
    ) {
        self.storage.on_worked(id, worked, cx);
    }

    /// A job has copied a large batch.
    pub(crate) fn on_copied(&mut self, id: EffectId, copied: CopiedBatch) {
        self.storage.on_copied(id, copied);
    }

    /// Nobody waits for a call any more. What it appends is appended all the same.
    pub(crate) fn on_cancel(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        self.end_append(call, cx);
        self.end_read(call, cx);
        self.end_lookup(call, cx);
        self.end_delete(call, cx);
    }

    /// Takes in what has happened to logs, up to the next thing that others want to know of.
    pub(crate) fn next_news(&mut self, cx: &mut Context<'_>) -> Option<PartitionNews> {
        while let Some(news) = self.storage.next_news() {
            if let Some(news) = self.on_storage_news(news, cx) {
                return Some(news);
            }
        }
        self.send_proposals(cx);
        self.decided.pop_front()
    }

    fn on_storage_news(
        &mut self,
        news: StorageNews,
        cx: &mut Context<'_>,
    ) -> Option<PartitionNews> {
        match news {
            StorageNews::Durable(slot, readable) => {
                self.write_throttle.update(slot, self.storage.log(slot).ok());
                if readable == Readable::More {
                    self.wake_consumers(slot);
                }
                self.advance(slot, cx);
            }
            StorageNews::Started(slot) => {
                self.wake_watchers(slot);
                self.on_started(slot, cx);
            }
            StorageNews::Settled(slot) => self.on_settled(slot, cx),
            StorageNews::Kept(slot) => self.go_on_cutting(slot, cx),
            // A follower retries after this error.
            StorageNews::NotKept(slot) => self.fail_cut(slot, ReadError::OffsetNotAvailable, cx),
            StorageNews::Emptied(slot) => self.on_begun(slot, cx),
            StorageNews::Cut(slot) => {
                self.on_cut(slot, cx);
                return Some(PartitionNews::Reset(slot));
            }
            StorageNews::Prepared(slot, prepared) => self.on_prepared(slot, prepared, cx),
            StorageNews::Index(slot, readers, result) => {
                readers.into_iter().for_each(|reader| self.resume(slot, reader, result, cx));
            }
            StorageNews::Paused(slot) => self.on_paused(slot, cx),
            StorageNews::Resumed(slot) => self.on_resumed(slot, cx),
            StorageNews::Moved(slot) => {
                self.fail_waiters(slot, &AppendError::Moved, cx);
                self.fail_deletes(slot, ReadError::Moved, cx);
                self.announce_role(slot);
                // The turn has ended already.
                self.wake_readers(cx);
                return Some(PartitionNews::Reset(slot));
            }
            StorageNews::Offline(slot) => {
                self.fail_waiters(slot, &AppendError::Offline, cx);
                self.fail_deletes(slot, ReadError::Offline, cx);
                self.all.get_mut(&slot).into_iter().for_each(|one| one.replica = Replica::Idle);
                self.announce_role(slot);
                return Some(PartitionNews::Reset(slot));
            }
            StorageNews::Stopped(ticket) => return Some(PartitionNews::Stopped(ticket)),
        }
        None
    }

    /// An effect has ended; gives the outcome back if it was somebody else's.
    pub(crate) fn on_done(
        &mut self,
        id: EffectId,
        outcome: Outcome,
        cx: &mut Context<'_>,
    ) -> Option<Outcome> {
        let outcome = self.storage.on_done(id, outcome, cx)?;
        let Some(look) = self.looks.remove(&id) else { return Some(outcome) };
        self.on_look(look, outcome, cx);
        None
    }

    /// A job has read a batch's records.
    pub(crate) fn on_match(&mut self, id: EffectId, found: Match, cx: &mut Context<'_>) {
        if let Some((search, behind)) = self.finds.remove(&id) {
            self.on_found(search, behind, found, cx);
        }
    }

    /// Time has passed: what was left goes on.
    pub(crate) fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.storage.on_tick(cx);
        self.on_remote_tick(cx);
        self.go_on_searching(cx);
        self.go_on_with_pieces(cx);
        self.on_replication_tick(cx);
    }

    /// Closes a turn: builds the commit, flushes what is due, wakes readers.
    pub(crate) fn end_of_turn(&mut self, cx: &mut Context<'_>) {
        self.release_throttled(cx);
        self.storage.end_of_turn(cx);
        self.wake_readers(cx);
    }

    /// Has a segment's index read, if it is not yet.
    fn await_index(
        &mut self,
        slot: LogSlot,
        segment: SegmentId,
        then: Interrupted,
        cx: &mut Context<'_>,
    ) {
        let part = then.part();
        self.interrupted.insert(part, then);
        self.storage.load_index(slot, segment, part, cx);
    }

    /// Nobody waits for a call any more: what of it waited for indexes.
    fn leave_indexes(&mut self, call: OwnerCall) -> Vec<Interrupted> {
        self.storage.leave_indexes(call);
        let parts: Vec<_> = self.interrupted.range(call.parts()).map(|(part, _)| *part).collect();
        parts.iter().filter_map(|part| self.interrupted.remove(part)).collect()
    }

    /// An index is there, or cannot be: who waits for it goes on.
    fn resume(
        &mut self,
        slot: LogSlot,
        reader: CallPart,
        index: Result<(), ReadError>,
        cx: &mut Context<'_>,
    ) {
        match self.interrupted.remove(&reader) {
            Some(Interrupted::Read(reader)) => self.resume_read(slot, reader, index, cx),
            Some(Interrupted::Search(search)) => self.resume_search(search, index, cx),
            Some(Interrupted::Cut(_)) => match index {
                Ok(()) => self.go_on_cutting(slot, cx),
                Err(error) => self.fail_cut(slot, error, cx),
            },
            None => {}
        }
    }

    /// What a look or a job under way is for, in words, and the log that it is about.
    pub(crate) fn label(&self, id: EffectId) -> Option<(&'static str, Option<LogSlot>)> {
        let stored = self.storage.label(id);
        let found = self.finds.get(&id);
        let found = found.map(|(search, _)| ("a record found by its time", Some(search.slot)));
        stored.or(found).or_else(|| self.looks.get(&id).map(Look::label))
    }
}
