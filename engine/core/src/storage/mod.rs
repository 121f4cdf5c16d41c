//! Where the logs of a shard are kept: in memory and in the journal first, then in segments. Takes
//! batches, makes them durable, and tells of it; what that means to anybody is not known here.
//!
//! - `append`: admission, and the way into a log
//! - `commit`: the journal; `in_flight`: commits on their way to it; `coalescing`: delayed ones
//! - `direct`: what goes past the journal
//! - `flusher`: from memory into segments; `release`: then the journal is free again
//! - `index`: what index files have, for readers
//! - `deletion`: records that go from the start of a log; `cut`: from its end; `replace`: all
//! - `erasure`: old copies of records in the journal and in recycled files; `spent_rescues`
//! - `turnover`: logs with very many producers
//! - `removal`: logs that leave, and may return
//! - `retention`: records that are too old or too many
//! - `retention_report`: the log lines for deleted records
//! - `cleaner`: which log is compacted; `cleaning`: one that is; `reading`: its segments
//! - `backlog`, `pauses`: the cleaner's pace
//! - `lender`, `loans`, `rate_share`: the key buffer and the rates, which all shards share
//! - `move_out`, `move_in`: logs that go to another directory, and come from one
//! - `handover`: logs that pass between the shards of this directory; `transfers`: their states
//! - `machines`, `cleaning_step`: the parts of the storage that the cleaner and the moves borrow
//! - `memory`, `disk`: how much room there is; `reserve`: who may use the last of the disk
//! - `operation`: effects in flight; `overwrites`: those that wait for disk space
//! - `offline`: what happens after an I/O error
//! - `invariants`: what must hold of all these together

mod append;
mod backlog;
mod cleaner;
mod cleaning;
mod cleaning_step;
mod coalescing;
mod commit;
mod cut;
mod deletion;
mod describe;
mod direct;
mod disk;
mod erasure;
pub(crate) mod flush_ahead;
mod flusher;
mod handover;
mod holdings;
mod in_flight;
mod index;
mod invariants;
mod late;
mod lender;
mod loans;
mod logs;
mod machines;
mod memory;
mod merge;
mod mirrored;
mod move_check;
mod move_in;
mod move_out;
mod offline;
mod operation;
mod overwrites;
mod pace;
mod pauses;
mod rate_share;
mod reading;
mod release;
mod removal;
mod repair;
mod replace;
pub(crate) mod reserve;
mod retention;
mod retention_report;
mod room;
mod route;
mod spent_rescues;
mod suspects;
mod tombstones;
mod transfers;
mod turnover;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use crate::autopilot::gauge::Gauge;
use crate::id::{DirectoryIndex, EffectId, Instant, ShardId, Ticket, TopicPartition};
use crate::io::context::Context;
use crate::io::event::{Adopted, Failure, Health, Outcome};
use crate::io::message::{CallPart, METADATA_SHARD};
use crate::io::setup::{ShardLimits, ShardSetup};
use crate::io::traffic::LogTraffic;
use crate::journal::commit::Seq;
use crate::log::{CopiedBatch, Log, LogConfig, ReadError};
use crate::map::Map;
use crate::placement::meter::{Mark, Meter};
use crate::position::LogVersion;
use cleaner::Cleaner;
use coalescing::Coalescer;
use commit::Commits;
use cut::Cutting;
use deletion::DeletedFiles;
use disk::DiskRoom;
use erasure::Erasure;
use flusher::Flusher;
use index::Indexes;
use lender::Lender;
use memory::Memory;
use move_in::Arrivals;
use move_out::Departures;
use operation::{Operation, Pending};
use overwrites::RefusedOverwrites;
use removal::Departed;
use replace::Replacing;
use retention::Expiry;
use suspects::Suspects;
use transfers::Transfers;
use turnover::Turnover;

pub(crate) use append::{Admission, Appending, Source};
pub(crate) use memory::{CACHING_STEPS, Share, caching_step};
pub(crate) use move_out::Readiness;
pub(crate) use replace::Successor;

/// A log's number within its shard. Numbers of deleted ones are not used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct LogSlot(pub(crate) u64);

/// What others want to know of.
#[derive(Debug)]
pub(crate) enum StorageNews {
    /// More of a log is durable; whether consumers may read more.
    Durable(LogSlot, Readable),
    /// Records of a log are deleted: it starts elsewhere.
    Started(LogSlot),
    /// A log has nothing under way, and takes no batches.
    Settled(LogSlot),
    /// Records that a truncation removes are kept aside.
    Kept(LogSlot),
    /// Those of a truncation or a replacement cannot be. The log stays settled.
    NotKept(LogSlot),
    /// A log is replaced, which the manifest has yet to record.
    Emptied(LogSlot),
    /// A log is cut or replaced, and takes batches again.
    Cut(LogSlot),
    /// In a cluster, a log takes no batches, as its move is about to end.
    Paused(LogSlot),
    /// It takes them again, as that move has not ended.
    Resumed(LogSlot),
    /// A log is served no more: it goes over to another directory.
    Moved(LogSlot),
    /// A log, or all of them, is offline.
    Offline(LogSlot),
    /// What waits to be appended to a log goes on, or cannot: its last block is in memory, or the
    /// first batch copied.
    Prepared(LogSlot, Result<Option<CopiedBatch>, Failure>),
    /// The index that these readers wait for is in memory, or cannot be read.
    Index(LogSlot, Vec<CallPart>, Result<(), ReadError>),
    /// Everything is written, as was asked for.
    Stopped(Ticket),
}

/// Whether there is more for consumers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Readable {
    More,
    Same,
}

/// A log, and where it is in the lists of those that have something to do.
#[derive(Debug)]
struct Stored {
    log: Log,
    health: Health,
    rescue: Rescue,
    cutting: Cutting,
    replacing: Option<Box<Replacing>>,
    /// The share to which its unflushed bytes are charged.
    share: Share,
    /// Whether it is among those that the next commit takes from.
    queued: Queued,
    /// Its place among those that may give memory back.
    evictable: Option<u64>,
    /// The key under which the flusher has sorted it.
    aged: Option<Seq>,
    /// Whether it has come from another shard, and the manifest has yet to record it.
    is_received: bool,
    traffic: LogTraffic,
    mark: Mark,
    gauge: Gauge,
}

/// Where what a failed segment would not take is.
#[derive(Clone, Debug)]
enum Rescue {
    /// No segment has failed.
    None,
    /// Being written to a rescue file, or to be written again once the disk has room.
    Writing(Bytes),
    /// In a rescue file, durably.
    Done,
}

/// Whether a log is in a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Queued {
    Yes,
    /// Not before the [`Coalescer`] says so.
    Delayed,
    No,
}

/// All logs of a shard.
#[derive(Debug)]
pub(crate) struct Storage {
    shard: ShardId,
    core: u16,
    directory: DirectoryIndex,
    /// Those of its directory.
    shards: u16,
    /// Of all directories: whether a shard of theirs has failed.
    directories: Vec<Health>,
    version: LogVersion,
    limits: ShardLimits,
    logs: BTreeMap<LogSlot, Stored>,
    next_slot: u64,
    pending: Pending,
    commits: Commits,
    coalescer: Coalescer,
    /// Logs whose active segments are being given room.
    making_room: BTreeSet<LogSlot>,
    /// Logs for which the disk had none.
    lacking_room: BTreeSet<LogSlot>,
    flusher: Flusher,
    memory: Memory,
    disk: DiskRoom,
    overwrites: RefusedOverwrites,
    /// Whether nothing may be promised any more.
    health: Health,
    /// Logs for whose next batch something is under way: their last block is being read, or it is
    /// being copied.
    preparing: BTreeSet<LogSlot>,
    /// Logs whose rescue files wait for room on the disk, or for their names.
    unrescued: BTreeSet<LogSlot>,
    indexes: Indexes,
    suspects: Suspects,
    /// The work for each log, for the balancer.
    meter: Meter<LogSlot, ()>,
    read_bytes: u64,
    deleted_files: DeletedFiles,
    erasure: Erasure,
    turnover: Turnover,
    expiry: Expiry,
    cleaner: Cleaner,
    /// On shard 0.
    lender: Option<Lender>,
    departures: Departures,
    arrivals: Arrivals,
    departed: Departed,
    transfers: Transfers,
    /// Whether a truncation has advanced since the last turn ended, and no event may follow.
    wants_turn: bool,
    news: VecDeque<StorageNews>,
}

impl Storage {
    pub(crate) fn new(setup: &ShardSetup) -> Storage {
        let directory = setup.directory();
        let shards = setup.placement().shards_of(directory).len() as u16;
        Storage {
            shard: setup.id,
            core: setup.placement().core_of(setup.id),
            directory,
            shards,
            directories: vec![Health::Online; setup.directories.len()],
            version: LogVersion { start: setup.start, change: 0 },
            limits: setup.limits.clone(),
            logs: BTreeMap::new(),
            next_slot: 0,
            pending: Map::default(),
            commits: Commits::new(setup),
            coalescer: Coalescer::new(caching_step(&setup.limits)),
            making_room: BTreeSet::new(),
            lacking_room: BTreeSet::new(),
            flusher: Flusher::new(setup.manifest_bytes, setup.rescues.clone()),
            memory: Memory::new(&setup.limits),
            disk: DiskRoom::new(&setup.limits, shards),
            overwrites: RefusedOverwrites::default(),
            health: Health::Online,
            preparing: BTreeSet::new(),
            unrescued: BTreeSet::new(),
            indexes: Indexes::default(),
            suspects: Suspects::default(),
            meter: Meter::default(),
            read_bytes: 0,
            deleted_files: DeletedFiles::default(),
            erasure: Erasure::new(setup),
            turnover: Turnover::new(&setup.limits),
            expiry: Expiry::new(
                setup.limits.retention_check_ms,
                u64::from(setup.limits.transactions.max_timeout_ms.unsigned_abs()),
            ),
            cleaner: Cleaner::new(setup),
            lender: (setup.id == METADATA_SHARD)
                .then(|| Lender::new(setup.limits.cleaner.map_bytes)),
            departures: Departures::new(&setup.limits),
            arrivals: Arrivals::new(setup),
            departed: Departed::default(),
            transfers: Transfers::new(setup),
            wants_turn: false,
            news: VecDeque::new(),
        }
    }

    /// Keeps one more log.
    fn insert(&mut self, adopted: Adopted) -> LogSlot {
        let Adopted { partition, mut log, config, epoch, health, entry } = adopted;
        if self.limits.remote.is_some() && partition != TopicPartition::METADATA {
            log.tiered_start.get_or_insert(log.log_start);
        }
        if let Some(sent) = self.transfers.supersede(partition) {
            self.take_log(sent);
        }
        let slot = LogSlot(self.next_slot);
        self.next_slot += 1;
        log.segments.iter().for_each(|segment| self.expiry.time.was(segment.appended));
        if config.compaction.compacts {
            self.cleaner.wake();
        }
        let log = Log::new(partition, log, config, epoch, entry).in_directory(self.directory);
        if health == Health::Online && log.next_sync().is_some() {
            self.flusher.wants_sync(slot);
        }
        log.damage().for_each(|damage| self.suspects.add(slot, damage.from));
        self.turnover.note(slot, &log);
        self.cleaner.note_start((slot, &log), Instant::default(), Some(erasure::AFTER_START));
        let stored = Stored {
            log,
            health,
            rescue: Rescue::None,
            cutting: Cutting::No,
            replacing: None,
            share: Share::Leaders,
            queued: Queued::No,
            evictable: None,
            aged: None,
            mark: Mark::default(),
            gauge: Gauge::default(),
            traffic: LogTraffic::default(),
            is_received: false,
        };
        self.logs.insert(slot, stored);
        slot
    }

    /// A log, unless it is offline.
    pub(crate) fn log(&self, slot: LogSlot) -> Result<&Log, ReadError> {
        if self.departures.has_moved(slot) {
            return Err(ReadError::Moved);
        }
        let stored = self.logs.get(&slot).ok_or(ReadError::UnknownPartition)?;
        match self.is_offline() || stored.health == Health::Offline {
            true => Err(ReadError::Offline),
            false => Ok(&stored.log),
        }
    }

    /// A log is kept differently from now on.
    pub(crate) fn set_config(&mut self, slot: LogSlot, config: Arc<LogConfig>) {
        if let Some(stored) = self.logs.get_mut(&slot) {
            if config.compaction.compacts {
                self.cleaner.wake();
            }
            stored.log.set_config(config);
        }
    }

    /// All logs, those included that are offline.
    pub(crate) fn logs(&self) -> impl Iterator<Item = &Log> {
        self.logs.values().map(|stored| &stored.log)
    }

    /// An effect is wanted; its name.
    fn begin(&mut self, operation: Operation, cx: &mut Context<'_>) -> EffectId {
        operation.begin(&mut self.pending, cx)
    }

    /// An effect has ended; gives it back if it was somebody else's.
    pub(crate) fn on_done(
        &mut self,
        id: EffectId,
        outcome: Outcome,
        cx: &mut Context<'_>,
    ) -> Option<Outcome> {
        let Some(operation) = self.pending.remove(&id) else { return Some(outcome) };
        if self.overwrites.on_done(id, &operation, &outcome) {
            self.pending.insert(id, operation);
            self.disk_full();
            return None;
        }
        match operation {
            Operation::Commit(write) => {
                // The commit's buffer is reused only if nothing else refers to it.
                drop(write);
                self.on_commit(id, &outcome, cx);
            }
            Operation::Segment(slot) => self.on_segment(slot, &outcome, cx),
            Operation::Direct(slot, write) => {
                self.on_direct(id, (slot, write.segment), &outcome, cx);
            }
            Operation::Room(slot, allocation) => self.on_room(slot, allocation, &outcome, cx),
            Operation::Seal(slot, ..) => self.on_seal(slot, &outcome, cx),
            Operation::Format(file) => self.on_format(file, &outcome, cx),
            Operation::Erase(file, bytes) => self.on_erased(file, bytes, &outcome, cx),
            Operation::Pages(slot) => self.on_pages(slot, &outcome),
            Operation::Barrier => self.on_barrier(&outcome, cx),
            Operation::Manifest => self.on_manifest(&outcome, cx),
            Operation::Rescue(slot) => self.on_rescue(slot, &outcome, cx),
            Operation::SpentRescue(file) => self.on_spent_rescue(file),
            Operation::LastBlock(slot) => self.on_last_block(slot, outcome, cx),
            Operation::Index { slot, segment, until } => {
                self.on_index(slot, segment, until, outcome, cx);
            }
            Operation::Rebuild(slot, rebuild) => self.on_rebuild(slot, rebuild, outcome, cx),
            Operation::Cleaning => self.on_cleaning(outcome, cx),
            Operation::Departing(lacked) => {
                self.with_departures(|moves, view| moves.on_departing(lacked, outcome, view, cx));
            }
            Operation::Arriving(of) => {
                let action =
                    self.with_arrivals(|moves, view| moves.on_arriving(of, &outcome, view, cx));
                self.act_for_arrival(action, cx);
            }
            Operation::Keeping(slot) => self.on_kept(slot, &outcome, cx),
            Operation::Removal(partition) => self.on_removal(partition),
            // A job, whose end is told otherwise.
            Operation::Copying(_) | Operation::Nothing => {}
        }
        None
    }

    /// What an effect in flight is for, in words, and the log that it is about.
    pub(crate) fn label(&self, id: EffectId) -> Option<(&'static str, Option<LogSlot>)> {
        Some(match self.pending.get(&id)? {
            Operation::Commit(_) => ("a commit's end", None),
            Operation::Segment(slot) => ("a segment write's end", Some(*slot)),
            Operation::Direct(slot, _) => ("a large run's end", Some(*slot)),
            Operation::Room(slot, ..) => ("room for large runs", Some(*slot)),
            Operation::Seal(slot, ..) => ("a segment's close", Some(*slot)),
            Operation::Format(_) | Operation::Erase(..) => ("a journal file", None),
            Operation::Pages(slot) => ("pages of an index", Some(*slot)),
            Operation::Barrier => ("a barrier's end", None),
            Operation::Manifest => ("a manifest's end", None),
            Operation::Rescue(slot) => ("a rescue file's end", Some(*slot)),
            Operation::Keeping(slot) => ("records kept aside", Some(*slot)),
            Operation::LastBlock(slot) => ("a last block", Some(*slot)),
            Operation::Copying(slot) => ("a batch copied", Some(*slot)),
            Operation::Index { slot, .. } => ("an index", Some(*slot)),
            Operation::Rebuild(slot, _) => ("an index made anew", Some(*slot)),
            Operation::Cleaning => ("a piece of a log being cleaned", self.cleaner.slot()),
            Operation::Departing(_) | Operation::Arriving(_) => {
                ("a piece of a log being moved", None)
            }
            Operation::Removal(_) | Operation::SpentRescue(_) | Operation::Nothing => {
                ("a file's end", None)
            }
        })
    }

    /// What has happened since it was last asked, in order.
    pub(crate) fn next_news(&mut self) -> Option<StorageNews> {
        self.news.pop_front()
    }

    /// Whether no log has anything to do.
    #[cfg(test)]
    pub(crate) fn lists_nothing(&self) -> bool {
        self.flusher.lists_nothing()
    }

    /// The machine has so much memory to spare, or lacks it.
    pub(crate) fn on_memory_free(&mut self, bytes: i64) {
        self.memory.set_room(bytes);
    }

    /// Whether it should be told again soon what is free of disk and memory, although nothing
    /// happens.
    pub(crate) fn wants_measures(&self) -> bool {
        self.disk.is_short() || self.memory.holds_much()
    }

    /// Bytes of slabs.
    pub(crate) fn slabs(&self) -> usize {
        self.memory.slabs()
    }

    /// Bytes of batches that wait for their logs' last blocks.
    pub(crate) fn waiting(&self) -> u64 {
        self.memory.waiting()
    }
}
