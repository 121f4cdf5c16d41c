//! A shard with a disk that does what it is told: what frees what is bounded, what timers bring
//! about, and that nothing is kept for those who are gone.

mod backlog;
mod cancelling;
mod cleaning;
mod commits;
mod coordinators;
mod deletion;
mod disk;
mod erasure;
mod following;
mod groups;
mod leading;
mod leaks;
mod lifecycle;
mod many_shards;
mod memory;
mod moves;
mod new_partitions;
mod persister;
mod preconditions;
mod rare_polls;
mod registration;
mod remote_reads;
mod replicas;
mod rescues;
mod retries;
mod transactions;
mod watching;

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use crate::group::coordinator::BatchNumber;
use crate::id::{
    CallId, EffectId, Instant, Now, Offset, PartitionIndex, ShardId, Ticket, Timestamp, TopicId,
    TopicPartition,
};
use crate::io::context::Context;
use crate::io::effect::{Effects, FileAction, FileEffect, Notice, Quarantine};
use crate::io::event::{Adopted, Event, Failure, Outcome};
use crate::io::job::RunJob;
use crate::io::loan::{Concurrency, FromLender, Grant, ToLender};
use crate::io::message::{Answer, Call, Message};
use crate::io::request::{Append, AppendError, Fetch, FetchPart, Reply, Request};
use crate::io::setup::ShardSetup;
use crate::journal::ring::FileSlot;
use crate::log::KeptRecords;
use crate::partition::Waiter;
use crate::record::{BatchBuilder, BatchHeader, Codec, NewRecord};
use crate::shard::Shard;

/// A partition of the one topic.
fn partition(index: u32) -> TopicPartition {
    TopicPartition { topic: TopicId([7; 16]), index: PartitionIndex(index) }
}

fn append(index: u32, value: usize) -> Append {
    let mut builder = BatchBuilder::new(Codec::None).base_offset(Offset::ZERO);
    let value = vec![7; value];
    builder.append(NewRecord { value: Some(&value), ..NewRecord::default() });
    let batch = builder.build().expect("a batch");
    let header = BatchHeader::parse(&batch).expect("a header");
    Append::new(partition(index), header, batch)
}

/// The first of so many shards, with so many partitions that all are its own.
fn setup(shards: u16, partitions: u32) -> ShardSetup {
    ShardSetup { shards, ..ShardSetup::small((0..partitions).map(partition)) }
}

/// How the disk does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Disk {
    Works,
    /// Takes no segment byte, for this reason.
    Refuses(Failure),
    /// Nothing ends.
    Hangs,
    /// No segment write ends.
    Stuck,
    /// No barrier ends, nor any other action on files.
    Unsynced,
    /// Has no room for one more journal file.
    Small,
    /// Takes no commit, for this reason.
    RefusesCommits(Failure),
    /// Has no room for the zeros that erase the journal.
    RefusesZeros,
}

/// What a shard wants of the disk.
enum Act {
    Journal,
    Segment(Vec<u8>, crate::file::SegmentId, u64),
    Format,
    /// For which there is no room.
    Zeros,
    File,
    Remove(crate::file::SegmentId),
    Read(crate::file::SegmentId, u64, u32),
    /// Of which there is none.
    Index,
}

/// A shard, its disk, and what it has said.
struct World {
    shard: Shard,
    fx: Effects,
    now: Now,
    disk: Disk,
    tickets: u64,
    turns: usize,
    /// A check of the invariants visits every partition, so a wide shard gets fewer.
    turns_per_check: usize,
    /// Effects that have not ended.
    open: Vec<(EffectId, Act)>,
    /// Jobs that have not run.
    jobs: VecDeque<RunJob>,
    /// Bytes of segments.
    stored: std::collections::BTreeMap<crate::file::SegmentId, Vec<u8>>,
    segment_writes: u64,
    /// The appends to the manifest.
    manifest: Vec<Bytes>,
    /// The zeros that were written over the journal.
    erased: Vec<(u16, std::ops::Range<u64>)>,
    written_rescues: usize,
    removed_rescues: Vec<crate::file::RescueFile>,
    kept: Vec<KeptRecords>,
    quarantine: Vec<Quarantine>,
    replies: Vec<(Ticket, Reply)>,
    notices: Vec<Notice>,
}

impl World {
    /// Has the shard do something that no event asks for.
    fn act(&mut self, act: impl FnOnce(&mut Shard, &mut Context<'_>)) {
        self.shard.within(self.now, &mut self.fx, act);
    }

    fn new(setup: ShardSetup) -> World {
        World::on(Disk::Works, setup)
    }

    fn on(disk: Disk, setup: ShardSetup) -> World {
        let mut world = World {
            turns: 0,
            turns_per_check: 1 + setup.partitions.len() / 64,
            shard: Shard::new(setup),
            fx: Effects::default(),
            now: Now { instant: Instant(1), wall: Timestamp(0) },
            disk,
            tickets: 0,
            open: Vec::new(),
            jobs: VecDeque::new(),
            stored: std::collections::BTreeMap::new(),
            segment_writes: 0,
            manifest: Vec::new(),
            erased: Vec::new(),
            written_rescues: 0,
            removed_rescues: Vec::new(),
            kept: Vec::new(),
            quarantine: Vec::new(),
            replies: Vec::new(),
            notices: Vec::new(),
        };
        world.shard.start(world.now, &mut world.fx);
        world.settle();
        world
    }

    fn step(&mut self, event: Event) {
        self.shard.step(self.now, event, &mut self.fx);
        self.settle();
    }

    fn ask(&mut self, request: Request) -> Ticket {
        self.tickets += 1;
        self.step(Event::Request(Ticket(self.tickets), request));
        Ticket(self.tickets)
    }

    /// Ends the turn, and what the disk ends, until nothing is left to do.
    fn settle(&mut self) {
        loop {
            self.grant_loan();
            self.shard.end_of_turn(self.now, &mut self.fx);
            self.turns += 1;
            if self.turns.is_multiple_of(self.turns_per_check) {
                self.shard.check();
            }
            self.take_effects();
            let ended = self.end_acts();
            if ended.is_empty() {
                return;
            }
            for (id, outcome) in ended {
                self.shard.step(self.now, Event::Done(id, outcome), &mut self.fx);
            }
        }
    }

    /// Responds as shard 0 if another shard has requested a loan of the key buffer.
    fn grant_loan(&mut self) {
        let is_request = |(_, message): &mut (ShardId, Message)| {
            matches!(message, Message::ToLender(ToLender::Borrow(_)))
        };
        if self.fx.messages.extract_if(.., is_request).count() > 0 {
            let grant = Grant { key_bytes: 1 << 20, is_largest: true };
            let alone = Concurrency { compactions: 1, earlier_copy_bytes: 0 };
            let message = Message::FromLender(FromLender::Grant(grant, alone));
            self.shard.step(self.now, Event::Message(ShardId(0), message), &mut self.fx);
        }
    }

    fn take_effects(&mut self) {
        let fx = &mut self.fx;
        let journal = fx.journal.drain(..).map(|write| (write.id, Act::Journal));
        self.open.extend(journal);
        for write in fx.segments.drain(..) {
            let bytes: Vec<u8> = write.bytes.iter().flat_map(|slice| slice.to_vec()).collect();
            self.open.push((write.id, Act::Segment(bytes, write.segment, write.at)));
        }
        let files = fx.files.drain(..).map(|FileEffect { id, action }| match action {
            FileAction::FormatJournal(_) => (id, Act::Format),
            FileAction::RemoveSegment(segment) | FileAction::DetachSegment(segment, _) => {
                (id, Act::Remove(segment))
            }
            FileAction::EraseJournal(..) if self.disk == Disk::RefusesZeros => (id, Act::Zeros),
            FileAction::EraseJournal(slot, bytes) => {
                self.erased.push((slot, bytes));
                (id, Act::File)
            }
            FileAction::Rescue(..) => {
                self.written_rescues += 1;
                (id, Act::File)
            }
            FileAction::RemoveRescue(file) => {
                self.removed_rescues.push(file);
                (id, Act::File)
            }
            FileAction::KeepRecords(piece) => {
                self.kept.push(piece);
                (id, Act::File)
            }
            FileAction::Quarantine(change) => {
                self.quarantine.push(change);
                (id, Act::File)
            }
            FileAction::AppendManifest(bytes) => {
                self.manifest.push(bytes);
                (id, Act::File)
            }
            _ => (id, Act::File),
        });
        self.open.extend(files);
        let reads = fx.reads.drain(..).map(|r| (r.id, Act::Read(r.segment, r.at, r.len)));
        self.open.extend(reads);
        self.open.extend(fx.indexes.drain(..).map(|read| (read.id, Act::Index)));
        self.jobs.extend(fx.jobs.drain(..));
        self.replies.append(&mut fx.replies);
        self.notices.append(&mut fx.notices);
    }

    fn end_acts(&mut self) -> Vec<(EffectId, Outcome)> {
        let mut ended = Vec::new();
        for (id, act) in std::mem::take(&mut self.open) {
            let stuck = self.disk == Disk::Stuck && matches!(act, Act::Segment(..));
            let hangs = self.disk == Disk::Hangs
                || stuck
                || (self.disk == Disk::Unsynced && matches!(act, Act::File));
            match (act, self.disk) {
                (act, _) if hangs => self.open.push((id, act)),
                (Act::Segment(..), Disk::Refuses(failure))
                | (Act::Journal, Disk::RefusesCommits(failure)) => {
                    ended.push((id, Outcome::Failed(failure)));
                }
                (Act::Format, Disk::Small) => ended.push((id, Outcome::Failed(Failure::Full))),
                (act, _) => ended.push((id, self.carry_out(act))),
            }
        }
        ended
    }

    fn carry_out(&mut self, act: Act) -> Outcome {
        match act {
            Act::Journal | Act::Format | Act::File => Outcome::Done,
            Act::Zeros => Outcome::Failed(Failure::Full),
            Act::Index => Outcome::Failed(Failure::Missing),
            Act::Remove(segment) => {
                self.stored.remove(&segment);
                Outcome::Done
            }
            Act::Segment(bytes, segment, at) => {
                self.segment_writes += 1;
                let file = self.stored.entry(segment).or_default();
                let end = at as usize + bytes.len();
                file.resize(file.len().max(end), 0);
                file[at as usize..end].copy_from_slice(&bytes);
                Outcome::Done
            }
            Act::Read(segment, at, len) => {
                let file = self.stored.get(&segment).map_or(&[][..], |file| &file[..]);
                let from = file.len().min(at as usize);
                let to = file.len().min(at as usize + len as usize);
                Outcome::Read(Bytes::copy_from_slice(&file[from..to]))
            }
        }
    }

    /// Lets time pass; ticks come when the shard has asked for them.
    fn pass(&mut self, ms: u64) {
        let until = self.now.instant.plus_ms(ms);
        while let Some(at) = self.shard.next_deadline().filter(|at| *at <= until) {
            self.now.instant = self.now.instant.max(at);
            self.step(Event::Tick);
        }
        self.now.instant = until;
    }

    /// Runs the oldest job, and what follows from it at once.
    fn run_job(&mut self) {
        let RunJob { id, job } = self.jobs.pop_front().expect("a job");
        self.step(Event::Finished(id, job.run()));
        self.pass(0);
    }

    fn produce(&mut self, append: Append) -> Option<Result<(), AppendError>> {
        let ticket = self.ask(Request::Produce(vec![append]));
        self.answer(ticket)
    }

    /// The same, as another shard would have it done: the partition need not be this shard's by
    /// its place.
    fn produce_here(&mut self, append: Append) -> Option<Result<(), AppendError>> {
        self.tickets += 1;
        let call = Call::Append(vec![append]);
        self.step(Event::Message(ShardId(1), Message::Call(CallId(self.tickets), call)));
        self.fx.messages.drain(..).find_map(|(_, message)| match message {
            Message::Answer(_, Answer::Append(mut parts)) => parts.pop().map(|p| p.map(drop)),
            _ => None,
        })
    }

    /// Appends what a coordinator wants to remember. It has no group here that waits for it.
    fn append_for_group(&mut self, append: Append) {
        let slot = self.shard.partitions.slot(append.partition).expect("it is there");
        let waiter = Waiter::Coordinator { slot, number: BatchNumber(1) };
        self.act(|shard, cx| {
            shard.partitions.append_or_tell(append, waiter, cx);
        });
        self.settle();
    }

    /// How the one append of a request went, if that is known.
    fn answer(&mut self, ticket: Ticket) -> Option<Result<(), AppendError>> {
        let at = self.replies.iter().position(|(of, _)| *of == ticket)?;
        match self.replies.swap_remove(at).1 {
            Reply::Produce(mut parts) => parts.pop().map(|part| part.map(drop)),
            other => panic!("{other:?} for a produce"),
        }
    }

    /// A long poll.
    fn fetch(&self, index: u32, offset: i64, wait_ms: u64) -> Request {
        let offset = Offset(offset);
        let part = FetchPart {
            partition: partition(index),
            offset,
            max_bytes: 1000,
            epoch: None,
            last_epoch: None,
            log_start: Default::default(),
        };
        let deadline = self.now.instant.plus_ms(wait_ms);
        let parts = vec![part].into();
        Request::Fetch(Fetch {
            isolation: Default::default(),
            max_bytes: 1000,
            min_bytes: 1 << 20,
            deadline,
            parts,
            reader: Default::default(),
        })
    }
}
