//! A broker on a directory in memory. The disk answers at once.

use std::array::from_fn;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use corelog_core::boot::effect::BootStep;
use corelog_core::boot::{
    Boot, BootPlan, BootRefusal, BootReport, RegistrationPlan, Role, Salvage,
};
use corelog_core::file::{JournalFile, ManifestName, SegmentId};
use corelog_core::group::request as group;
use corelog_core::id::{
    Now, Offset, PartitionIndex, ShardId, Ticket, Timestamp, TopicId, TopicPartition,
};
use corelog_core::io::effect::{Effects, FileAction, FileEffect, Notice};
use corelog_core::io::event::{Event, Failure, Outcome};
use corelog_core::io::job::RunJob;
use corelog_core::io::message::Message;
use corelog_core::io::peer::SendToPeer;
use corelog_core::io::request::{
    Append, AppendError, Delete, DeletedRange, Deletion, Fetch, FetchPart, Fetched, GroupCall,
    Lookup, Reply, Request, Target,
};
use corelog_core::io::setup::ShardLimits;
use corelog_core::io::verify::Verify;
use corelog_core::journal::commit::Incarnation;
use corelog_core::log::{BatchCheck, LogConfig, Offsets, Piece, ReadError};
use corelog_core::metadata::command::{Clamp, CreateTopics, Defaults, Limits, Mode, NewTopic};
use corelog_core::metadata::record::Broker as Identity;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::metadata::{Command, Delta, Image, Record};
use corelog_core::record::{BatchBuilder, BatchHeader, Codec, NewRecord, batch};
use corelog_core::settings::log::MetadataLimits;
use corelog_core::shard::Shard;
use corelog_core::shard::registration::Standing;

use super::directory::{Directory, Name};

pub(crate) const TOPIC: TopicId = TopicId([7; 16]);
pub(crate) const JOURNAL_BYTES: u64 = 64 << 10;
pub(crate) const SNAPSHOT_MS: u64 = 3_600_000;

/// Steps after which a boot is taken to go on for ever.
const MOST_STEPS: u32 = 10_000;

pub(crate) fn partition(index: u32) -> TopicPartition {
    TopicPartition { topic: TOPIC, index: PartitionIndex(index) }
}

/// Why there is no broker.
#[derive(Debug)]
pub(crate) enum NotStarted {
    Refused(BootRefusal),
    Killed,
}

pub(crate) struct Broker {
    pub(crate) directory: Directory,
    pub(crate) report: BootReport,
    pub(crate) image: Arc<Image>,
    /// Requests to peers that have no response yet, with their shards.
    pub(crate) peers: Vec<(usize, SendToPeer)>,
    pub(crate) notices: Vec<Notice>,
    /// A shard that is stalled, and the messages that wait for it.
    pub(crate) stalled: Option<(ShardId, Vec<Event>)>,
    pub(crate) shards: Vec<Shard>,
    pub(crate) replies: BTreeMap<Ticket, Reply>,
    tickets: u64,
    now: Now,
    /// Partitions whose segments fail.
    pub(crate) failing: BTreeSet<TopicPartition>,
    /// The start of a block that cannot be read.
    pub(crate) bad_block: Option<(SegmentId, u64)>,
    /// How often a manifest was replaced since the boot.
    pub(crate) replaced_manifests: u32,
    /// If appends to manifests wait for the test: those that do, with their shards.
    pub(crate) held_appends: Option<Vec<(usize, FileEffect)>>,
    /// If the ends of segment writes wait for the test: those that do, with their shards.
    pub(crate) held_writes: Option<VecDeque<(usize, Event)>>,
    pub(crate) segment_bytes_written: u64,
    dead: bool,
}

pub(crate) fn limits() -> ShardLimits {
    ShardLimits {
        journal_file_bytes: JOURNAL_BYTES,
        journal_files: 3,
        disk_reserve: 0,
        metadata: MetadataLimits {
            snapshot_ms: Some(SNAPSHOT_MS),
            ..ShardLimits::small().metadata
        },
        ..ShardLimits::small()
    }
}

fn journal_bytes(directory: &Directory) -> u64 {
    directory.journal_bytes.unwrap_or(JOURNAL_BYTES)
}

pub(crate) fn plan(directory: &Directory, shards: u16) -> BootPlan {
    let incarnation = |shard| {
        Incarnation([directory.starts as u8, shard as u8].repeat(8).try_into().expect("16"))
    };
    BootPlan {
        salvage: Salvage::Never,
        start: directory.starts,
        settled: directory.settled,
        incarnations: (0..shards).map(incarnation).collect(),
        shard_map: None,
        metadata_journal_bytes: None,
        limits: ShardLimits {
            journal_file_bytes: journal_bytes(directory),
            manifest: directory.manifest_limits,
            cluster: directory.cluster.clone(),
            cleaner: directory.cleaner.unwrap_or(limits().cleaner),
            ..limits()
        },
        defaults: Arc::new(LogConfig { segment_bytes: 24 << 10, ..LogConfig::default() }),
        broker: Identity { id: BrokerId(1), directory: DirectoryId([3; 16]) },
        directories: [DirectoryId([3; 16])].into(),
        role: Role::Metadata,
        lost: Vec::new(),
        anchors: Arc::default(),
        now: Timestamp(1),
    }
}

impl Broker {
    /// Starts on this directory, which stays as it is when it is refused.
    pub(crate) fn start(directory: &mut Directory, shards: u16) -> Result<Broker, NotStarted> {
        let before = directory.clone();
        directory.starts += 1;
        let mut boot = Boot::new(plan(directory, shards));
        let mut answers = Vec::new();
        for _ in 0..MOST_STEPS {
            match boot.step(std::mem::take(&mut answers)) {
                BootStep::Perform(effects) => {
                    for effect in &effects {
                        answers.push(directory.carry_out(effect).ok_or(NotStarted::Killed)?);
                    }
                }
                BootStep::Ready(mut recovered) => {
                    if !directory.lives() {
                        return Err(NotStarted::Killed);
                    }
                    directory.settled = directory.starts;
                    let least_epoch = directory.least_epoch;
                    if directory.cluster.is_some() {
                        recovered.shards.iter_mut().for_each(|one| one.is_fenced = false);
                    } else {
                        let plan = RegistrationPlan { least_epoch, ..Default::default() };
                        recovered.plan_registration(plan);
                    }
                    let mut broker = Broker {
                        directory: directory.clone(),
                        report: recovered.report,
                        image: recovered.image,
                        peers: Vec::new(),
                        notices: Vec::new(),
                        stalled: None,
                        shards: recovered.shards.into_iter().map(Shard::new).collect(),
                        replies: BTreeMap::new(),
                        tickets: 0,
                        now: Now::default(),
                        failing: BTreeSet::new(),
                        bad_block: None,
                        replaced_manifests: 0,
                        held_appends: None,
                        held_writes: None,
                        segment_bytes_written: 0,
                        dead: false,
                    };
                    broker.begin();
                    if broker.shards.iter().any(|one| *one.standing() != Standing::Registered) {
                        assert!(broker.dead, "it registers");
                        *directory = broker.directory;
                        return Err(NotStarted::Killed);
                    }
                    return Ok(broker);
                }
                BootStep::Refuse(refusal) => {
                    directory.starts = before.starts;
                    assert!(*directory == before, "a refusal changes nothing");
                    return Err(NotStarted::Refused(refusal));
                }
            }
        }
        panic!("the boot goes on and on");
    }

    fn begin(&mut self) {
        let mut events = VecDeque::new();
        for at in 0..self.shards.len() {
            let mut effects = Effects::default();
            self.shards[at].start(self.now, &mut effects);
            events.extend(self.perform(at, effects));
        }
        self.settle(events);
    }

    /// Whether the process is still there.
    pub(crate) fn lives(&self) -> bool {
        !self.dead
    }

    pub(crate) fn settle(&mut self, mut events: VecDeque<(usize, Event)>) {
        let mut steps = 0;
        loop {
            while let Some((at, event)) = events.pop_front() {
                steps += 1;
                assert!(steps < MOST_STEPS, "the shards go on and on");
                let mut effects = Effects::default();
                self.shards[at].step(self.now, event, &mut effects);
                events.extend(self.perform(at, effects));
            }
            for at in 0..self.shards.len() {
                let mut effects = Effects::default();
                self.shards[at].end_of_turn(self.now, &mut effects);
                events.extend(self.perform(at, effects));
            }
            let now = self.now.instant;
            let due = |shard: &Shard| shard.next_deadline().is_some_and(|at| at <= now);
            let due = (0..self.shards.len()).filter(|at| due(&self.shards[*at]));
            events.extend(due.map(|at| (at, Event::Tick)));
            if self.dead || events.is_empty() {
                return;
            }
        }
    }

    /// Time passes, a tick at a time.
    pub(crate) fn pass(&mut self, ms: u64) {
        (0..ms.div_ceil(100)).for_each(|_| self.leap(100));
    }

    /// Time passes, and then there is one tick.
    pub(crate) fn leap(&mut self, ms: u64) {
        self.now.instant.0 += ms * 1_000;
        self.now.wall.0 += ms as i64;
        self.settle((0..self.shards.len()).map(|at| (at, Event::Tick)).collect());
    }

    pub(crate) fn clock(&self) -> Timestamp {
        self.now.wall
    }

    /// Sets the wall clock. No time passes.
    pub(crate) fn set_clock(&mut self, wall: Timestamp) {
        self.now.wall = wall;
    }

    /// So many bytes of the disk are free.
    pub(crate) fn disk_free(&mut self, bytes: u64) {
        self.settle((0..self.shards.len()).map(|at| (at, Event::DiskFree(bytes))).collect());
    }

    pub(crate) fn ask(&mut self, request: Request) -> Option<Reply> {
        self.tickets += 1;
        let ticket = Ticket(self.tickets);
        self.settle([(0, Event::Request(ticket, request))].into());
        self.replies.remove(&ticket)
    }

    /// Has the shards apply records that are not in the metadata log.
    pub(crate) fn publish(&mut self, records: &[Record]) {
        let delta = Arc::new(Delta::from_records(&self.image, records).expect("valid records"));
        let defaults = self.shards[0].placement().defaults_for(&delta);
        let message = || Message::Publish(delta.clone(), defaults.clone());
        let publish = |at| (at, Event::Message(ShardId(0), message()));
        self.settle((0..self.shards.len()).map(publish).collect());
    }

    pub(crate) fn create(&mut self, partitions: i32) {
        self.create_with(partitions, &[]);
    }

    pub(crate) fn create_with(&mut self, partitions: i32, configs: &[(&str, &str)]) {
        let configs = configs.iter().map(|(name, value)| ((*name).into(), Some((*value).into())));
        let topic = NewTopic {
            name: "numbers".into(),
            id: TOPIC,
            partitions,
            replication_factor: 1,
            assignments: Vec::new(),
            configs: configs.collect(),
        };
        self.ask(Request::Metadata(Command::CreateTopics(CreateTopics {
            topics: vec![topic],
            mode: Mode::Apply,
            defaults: Defaults { partitions: 1, replication_factor: Some(1) },
            clamp: Clamp::Off,
            limits: Limits::of(100),
        })));
    }

    /// Appends batch `number` of a partition; whether it was acknowledged.
    pub(crate) fn append(&mut self, index: u32, number: i64) -> bool {
        self.produce(index, numbered(number)) == Some(Offset(number))
    }

    /// Appends a batch; its offset once it is acknowledged.
    pub(crate) fn produce(&mut self, index: u32, batch: Bytes) -> Option<Offset> {
        let header = BatchHeader::parse(&batch).expect("a batch");
        let append = Append::new(partition(index), header, batch);
        match self.ask(Request::Produce(vec![append])) {
            Some(Reply::Produce(parts)) => parts[0].as_ref().ok().map(|appended| appended.base),
            _ => None,
        }
    }

    /// Appends a batch of another log as it is; the offset that it has.
    pub(crate) fn copy(&mut self, index: u32, batch: Bytes) -> Result<Offset, AppendError> {
        let header = BatchHeader::parse(&batch).expect("a batch");
        let append = Append::new(partition(index), header, batch);
        let after = Offset(self.look_up(index, Target::Latest).expect("a log end offset").0);
        let append = Append { offsets: Offsets::Kept { after }, ..append };
        let Some(Reply::Produce(mut parts)) = self.ask(Request::Produce(vec![append])) else {
            panic!("an append is not answered");
        };
        parts.remove(0).map(|appended| appended.base)
    }

    /// Cuts a log: it loses the batch that has this offset, and all behind it.
    pub(crate) fn cut(&mut self, index: u32, from: i64) -> Result<Offset, ReadError> {
        self.delete(index, DeletedRange::From(Offset(from)))
    }

    /// Where a lookup finds a record, and its time.
    pub(crate) fn look_up(&mut self, index: u32, target: Target) -> Option<(i64, i64)> {
        let lookup = Lookup {
            partition: partition(index),
            epoch: None,
            target,
            isolation: Default::default(),
            reader: Default::default(),
        };
        let Some(Reply::Lookup(mut parts)) = self.ask(Request::Lookup(vec![lookup])) else {
            panic!("a lookup is not answered");
        };
        let found = parts.remove(0).expect("readable");
        found.record.map(|(offset, time)| (offset.0, time.0))
    }

    pub(crate) fn delete(&mut self, index: u32, range: DeletedRange) -> Result<Offset, ReadError> {
        let parts = vec![Deletion { partition: partition(index), range }];
        let deadline = self.now.instant.plus_ms(60_000);
        match self.ask(Request::Delete(Delete { parts, deadline })) {
            Some(Reply::Delete(mut parts)) => parts.remove(0).expect("in time"),
            _ => Err(ReadError::Offline),
        }
    }

    /// The batches from an offset on, as many as fit, and the high watermark.
    pub(crate) fn fetch(
        &mut self,
        index: u32,
        offset: i64,
        max_bytes: u32,
    ) -> Result<(Bytes, i64), String> {
        self.fetch_all(&[(index, offset)], max_bytes).remove(0)
    }

    /// The same of several partitions, in one request.
    pub(crate) fn fetch_all(
        &mut self,
        wanted: &[(u32, i64)],
        max_bytes: u32,
    ) -> Vec<Result<(Bytes, i64), String>> {
        let part = |(index, offset): &(u32, i64)| FetchPart {
            partition: partition(*index),
            offset: Offset(*offset),
            max_bytes,
            epoch: None,
            last_epoch: None,
            log_start: Default::default(),
        };
        let (deadline, parts) = (self.now.instant, wanted.iter().map(part).collect());
        let fetch = Fetch {
            isolation: Default::default(),
            max_bytes,
            min_bytes: 0,
            deadline,
            parts,
            reader: Default::default(),
        };
        let Some(Reply::Fetch(parts)) = self.ask(Request::Fetch(fetch)) else {
            return wanted.iter().map(|_| Err("no answer".to_owned())).collect();
        };
        let read = |part: Result<Fetched, ReadError>| {
            let fetched = part.map_err(|error| format!("{error:?}"))?;
            let bytes = self.bytes(&fetched.pieces);
            if let Some(mut check) = BatchCheck::of(&fetched.pieces)
                && !check.passes(bytes.as_deref().unwrap_or_default())
            {
                self.ask(Request::Verify(Verify::after(&check)));
                return Err("the check fails".to_owned());
            }
            Ok((bytes?, fetched.high_watermark.0))
        };
        parts.into_iter().map(read).collect()
    }

    /// How many batches of a partition can be read, each the one that was appended.
    pub(crate) fn read(&mut self, index: u32) -> Result<i64, String> {
        let mut next = 0;
        loop {
            let (bytes, end) = self.fetch(index, next, 1 << 20)?;
            if next >= end {
                return Ok(next);
            }
            let before = next;
            for part in batch::split(&bytes) {
                let (header, batch) = part.map_err(|error| error.to_string())?;
                if header.base_offset != Offset(next) || batch[21..] != numbered(next)[21..] {
                    return Err(format!("batch {next} is another"));
                }
                next += 1;
            }
            if next == before {
                return Err(format!("nothing at {next}"));
            }
        }
    }

    pub(crate) fn bytes(&self, pieces: &[Piece]) -> Result<Bytes, String> {
        let mut all = Vec::new();
        for piece in pieces {
            match piece {
                Piece::Memory(bytes) => all.extend_from_slice(bytes),
                Piece::File { segment, at, len, .. } => {
                    match self.read_segment(*segment, *at, *len) {
                        Outcome::Read(bytes) if bytes.len() as u64 == *len => {
                            all.extend_from_slice(&bytes)
                        }
                        _ => return Err("the file is too short".to_owned()),
                    }
                }
            }
        }
        Ok(all.into())
    }

    /// Asks the coordinator of groups that this partition would have; whether it could be read.
    pub(crate) fn load_groups(&mut self, index: u32) -> bool {
        let call = GroupCall {
            partition: partition(index),
            image: Arc::default(),
            request: group::Request::List(None),
        };
        let reply = self.ask(Request::Group(Box::new(call)));
        matches!(reply, Some(Reply::Group(Ok(_))))
    }

    /// Stops it as an operator does.
    pub(crate) fn stop(mut self) -> Directory {
        let tickets: Vec<Ticket> =
            (0..self.shards.len() as u64).map(|at| Ticket(1 << 40 | at)).collect();
        self.settle(tickets.iter().enumerate().map(|(at, t)| (at, Event::Stop(*t))).collect());
        self.pass(20_000);
        assert!(tickets.iter().all(|ticket| self.replies.contains_key(ticket)), "it stops");
        self.directory
    }

    fn perform(&mut self, at: usize, mut effects: Effects) -> Vec<(usize, Event)> {
        let mut events = Vec::new();
        let shard = ShardId(at as u16);
        if let Some(image) = &effects.published {
            self.image = image.clone();
        }
        self.peers.extend(effects.peers.drain(..).map(|request| (at, request)));
        self.notices.append(&mut effects.notices);
        let Effects { journal, segments, files, reads, indexes, jobs, messages, replies, .. } =
            effects;
        for write in journal {
            let file = JournalFile { shard, slot: write.slot };
            if self.change(|d| d.write(Name::Journal(file), write.at, &write.bytes)) {
                events.push((at, Event::Done(write.id, Outcome::Done)));
            }
        }
        for write in segments {
            if self.failing.contains(&write.segment.partition) {
                events.push((at, Event::Done(write.id, Outcome::Failed(Failure::Io(5)))));
                continue;
            }
            let mut place = write.at;
            let written = self.change(|directory| {
                for bytes in &write.bytes {
                    directory.write(Name::Segment(write.segment), place, bytes);
                    place += bytes.len() as u64;
                }
            });
            self.segment_bytes_written += place - write.at;
            let done = written.then_some((at, Event::Done(write.id, Outcome::Done)));
            match &mut self.held_writes {
                Some(held) => held.extend(done),
                None => events.extend(done),
            }
        }
        for FileEffect { id, action } in self.hold_appends(at, files) {
            if self.file(shard, action) {
                events.push((at, Event::Done(id, Outcome::Done)));
            }
        }
        for read in reads {
            let outcome = self.read_segment(read.segment, read.at, u64::from(read.len));
            events.push((at, Event::Done(read.id, outcome)));
        }
        for read in indexes {
            let outcome = self.found(Name::Index(read.segment), 0, u64::MAX >> 1);
            events.push((at, Event::Done(read.id, outcome)));
        }
        for RunJob { id, job } in jobs {
            events.push((at, Event::Finished(id, job.run())));
        }
        for (to, message) in messages {
            match self.stalled.as_mut().filter(|(stalled, _)| *stalled == to) {
                Some((_, waiting)) => waiting.push(Event::Message(shard, message)),
                None => events.push((usize::from(to.0), Event::Message(shard, message))),
            }
        }
        self.replies.extend(replies);
        if self.dead { Vec::new() } else { events }
    }

    /// Keeps the appends to a manifest if they are held, and returns the other effects.
    fn hold_appends(&mut self, at: usize, files: Vec<FileEffect>) -> Vec<FileEffect> {
        let Some(held) = &mut self.held_appends else { return files };
        let is_append = |file: &FileEffect| matches!(file.action, FileAction::AppendManifest(_));
        let (appends, others): (Vec<_>, Vec<_>) = files.into_iter().partition(is_append);
        held.extend(appends.into_iter().map(|append| (at, append)));
        others
    }

    /// Ends the last held append to a manifest: it fails, or else it is written.
    pub(crate) fn end_held_append(&mut self, failure: Option<Failure>) {
        let held = self.held_appends.as_mut().and_then(Vec::pop);
        let (at, FileEffect { id, action }) = held.expect("an append to a manifest");
        if failure.is_none() {
            assert!(self.file(ShardId(at as u16), action), "no kill");
        }
        let outcome = failure.map_or(Outcome::Done, Outcome::Failed);
        self.settle([(at, Event::Done(id, outcome))].into());
    }

    fn read_segment(&self, segment: SegmentId, at: u64, len: u64) -> Outcome {
        match self.bad_block {
            Some((bad, block)) if bad == segment && at < block + 4096 && block < at + len => {
                Outcome::Failed(Failure::Io(5))
            }
            _ => self.found(Name::Segment(segment), at, len),
        }
    }

    fn found(&self, name: Name, at: u64, len: u64) -> Outcome {
        let bytes = self.directory.read(name, at, len);
        bytes.map_or(Outcome::Failed(Failure::Missing), Outcome::Read)
    }

    /// Makes a change, unless the process is killed at it.
    fn change(&mut self, change: impl FnOnce(&mut Directory)) -> bool {
        self.dead |= !self.directory.lives();
        if !self.dead {
            change(&mut self.directory);
        }
        !self.dead
    }

    fn file(&mut self, shard: ShardId, action: FileAction) -> bool {
        let manifest = ManifestName { start: self.directory.starts, shard };
        match action {
            FileAction::FormatJournal(slot) => {
                let name = Name::Journal(JournalFile { shard, slot });
                // It may be killed when the file is half made.
                let zeros = vec![0; journal_bytes(&self.directory) as usize];
                self.change(|d| d.write(name, 0, &zeros[..zeros.len() / 2]))
                    && self.change(|d| drop(d.files.insert(name, zeros)))
            }
            FileAction::EraseJournal(slot, bytes) => {
                let zeros = vec![0; (bytes.end - bytes.start) as usize];
                let name = Name::Journal(JournalFile { shard, slot });
                self.change(|d| d.write(name, bytes.start, &zeros))
            }
            FileAction::RemoveRescue(file) => {
                self.change(|d| drop(d.files.remove(&Name::Rescue(file))))
            }
            FileAction::Barrier => true,
            FileAction::AppendManifest(bytes) => self.change(|directory| {
                let name = Name::Manifest(manifest);
                let end = directory.files.get(&name).map_or(0, Vec::len);
                directory.write(name, end as u64, &bytes);
            }),
            FileAction::DraftManifest(at, bytes) => self.change(|d| d.draft(manifest, at, &bytes)),
            FileAction::ReplaceManifest(at, bytes) => {
                self.replaced_manifests += 1;
                self.change(|d| d.draft(manifest, at, &bytes))
                    && self.change(|d| d.replace_by_draft(manifest))
            }
            FileAction::Allocate(room) => {
                self.change(|d| d.write(Name::Segment(room.segment), room.until, &[]))
            }
            FileAction::Truncate(segment, len) | FileAction::TruncateRecords(segment, len) => {
                self.change(|d| d.cut(segment, len))
            }
            FileAction::WriteIndex(segment, pages) => {
                self.change(|d| d.write(Name::Index(segment), pages.at, &pages.bytes))
            }
            FileAction::Rescue(file, bytes) => {
                self.change(|d| drop(d.files.insert(Name::Rescue(file), bytes.to_vec())))
            }
            FileAction::WriteSnapshot(id, bytes) => {
                self.change(|d| d.write(Name::Snapshot(id), 0, &bytes))
            }
            FileAction::KeepRecords(_) => panic!("a single node follows no leader"),
            FileAction::WriteRegistration(_) => panic!("a single node stores no registration"),
            FileAction::Quarantine(_) => panic!("no test of this broker skips damage"),
            FileAction::MarkStart(it) => self.change(|d| d.mark_start(it)),
            FileAction::RemoveSnapshot(id) => {
                self.change(|d| drop(d.files.remove(&Name::Snapshot(id))))
            }
            FileAction::RemoveSegment(segment) | FileAction::DetachSegment(segment, _) => {
                self.change(|d| d.remove(segment))
            }
            FileAction::RemovePartition(gone) => {
                self.change(|d| drop(d.remove_partitions(|one| one == gone)))
            }
        }
    }
}

/// A batch of one record of 1,000 bytes, which says which one it is.
pub(crate) fn numbered(number: i64) -> Bytes {
    // Made once, since the tests are not optimised.
    static VALUES: LazyLock<[Vec<u8>; 256]> =
        LazyLock::new(|| from_fn(|number| (0..1000).map(|at| (at ^ number) as u8).collect()));
    let value = &VALUES[usize::from(number as u8)];
    let mut builder = BatchBuilder::new(Codec::None);
    let timestamp = Timestamp(1_000 + number);
    builder.append(NewRecord { timestamp, key: None, value: Some(value), headers: &[] });
    builder.build().expect("a small batch")
}

/// The partition that a segment is of, for what a test says.
pub(crate) fn index_of(segment: SegmentId) -> Option<u32> {
    (segment.partition.topic == TOPIC).then_some(segment.partition.index.0)
}
