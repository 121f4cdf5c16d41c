//! What readers of committed records are told is what a scan of the log says: over borders of
//! segments, compaction, deleted records, cuts, and starts with and without a manifest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::id::{Instant, Offset, ProducerEpoch, ProducerId, ShardId, Timestamp};
use corelog_core::io::request::{
    Append, AppendError, DeletedRange, Fetch, FetchPart, Fetched, Reply, Request, Target,
};
use corelog_core::log::Isolation;
use corelog_core::producer::Decision;
use corelog_core::record::{
    BatchBuilder, BatchHeader, Codec, Marker, NewRecord, Sequence, TransactionEnd, batch,
};
use proptest::prelude::*;

use super::broker::{Broker, partition};
use super::compaction::index;
use super::directory::{Directory, Name};
use super::{PARTITIONS, SHARDS};

const WRITERS: usize = 3;
/// More than the log has.
const ALL: u32 = 1 << 24;

/// What happens to a log, one after the other.
#[derive(Clone, Debug)]
enum Step {
    /// A writer appends a record to its transaction.
    Write(usize, u8),
    End(usize, TransactionEnd),
    /// A record that is part of no transaction.
    Plain(u8),
    /// So many milliseconds pass: it is flushed, and compacted.
    Wait(u64),
    /// Of a hundred, so many records are deleted.
    Delete(i64),
    /// So many records are cut off its end.
    Cut(i64),
    Restart,
    /// A start without the manifest that has the log.
    Rescan,
}

fn step() -> impl Strategy<Value = Step> {
    let end = prop_oneof![Just(TransactionEnd::Committed), Just(TransactionEnd::Aborted)];
    prop_oneof![
        30 => (0..WRITERS, 0..6_u8).prop_map(|(writer, key)| Step::Write(writer, key)),
        12 => (0..WRITERS, end).prop_map(|(writer, end)| Step::End(writer, end)),
        8 => (0..6_u8).prop_map(Step::Plain),
        3 => prop::sample::select(vec![3_000, 40_000, 90_000]).prop_map(Step::Wait),
        1 => (0..60_i64).prop_map(Step::Delete),
        1 => (1..12_i64).prop_map(Step::Cut),
        1 => Just(Step::Restart),
        1 => Just(Step::Rescan),
    ]
}

/// A log, and who writes to it.
struct World {
    broker: Broker,
    /// The epoch of each writer's open transaction, and how much it has written.
    open: [Option<(ProducerEpoch, i32)>; WRITERS],
    /// The epoch of each writer's last transaction: each has one of its own.
    epochs: [ProducerEpoch; WRITERS],
    /// A rescan forgets a writer whose records are all deleted. That writer must retry once.
    was_rescanned: bool,
}

impl World {
    fn new(policy: &str) -> World {
        let mut broker = Broker::start(&mut Directory::default(), SHARDS).expect("fresh");
        let configs = [
            ("cleanup.policy", policy),
            ("min.cleanable.dirty.ratio", "0"),
            ("segment.bytes", "4096"),
            ("file.delete.delay.ms", "1000"),
            ("delete.retention.ms", "60000"),
        ];
        broker.create_with(PARTITIONS as i32, &configs);
        let epochs = [ProducerEpoch(0); WRITERS];
        World { broker, open: [None; WRITERS], epochs, was_rescanned: false }
    }

    fn take(&mut self, step: Step) {
        self.was_rescanned |= matches!(step, Step::Rescan);
        match step {
            Step::Write(writer, key) => self.write(writer, key),
            Step::End(writer, end) => {
                self.end(writer, end);
            }
            Step::Plain(key) => self.append(record(key, BatchBuilder::new(Codec::None))),
            Step::Wait(ms) => self.broker.pass(ms),
            Step::Delete(part) => {
                let (start, end) = self.ends();
                let until = Offset(start + (end - start) * part / 100);
                self.broker.delete(index(), DeletedRange::Before(Some(until))).expect("deleted");
            }
            Step::Cut(records) => {
                let (start, end) = self.ends();
                self.broker.cut(index(), start.max(end - records)).expect("cut");
                // What they have written is gone, or a part of it, or that it has ended: their
                // coordinator aborts it.
                self.open = [None; WRITERS];
                (0..WRITERS).for_each(|writer| self.mark(writer, TransactionEnd::Aborted));
                // Only a manifest tells of a cut that nothing has followed.
                self.take(Step::Plain(0));
            }
            Step::Restart => self.restart(|_| {}),
            Step::Rescan => self.restart(|directory| {
                let is_lost =
                    |name: &Name| matches!(name, Name::Manifest(name) if name.shard == ShardId(1));
                directory.files.retain(|name, _| !is_lost(name));
            }),
        }
    }

    fn restart(&mut self, change: impl Fn(&mut Directory)) {
        let fresh = Broker::start(&mut Directory::default(), SHARDS).expect("fresh");
        let mut directory = std::mem::replace(&mut self.broker, fresh).stop();
        change(&mut directory);
        self.broker = Broker::start(&mut directory, SHARDS).expect("it starts again");
        assert!(self.broker.report.offline.is_empty(), "{:?}", self.broker.report);
    }

    fn write(&mut self, writer: usize, key: u8) {
        let (epoch, written) = self.open[writer].unwrap_or_else(|| {
            self.epochs[writer].0 += 1;
            (self.epochs[writer], 0)
        });
        self.open[writer] = Some((epoch, written + 1));
        let builder = BatchBuilder::new(Codec::None);
        let builder = builder.producer(producer(writer), epoch, Sequence(written)).transactional();
        self.append(record(key, builder));
    }

    /// Ends a writer's transaction, if it has one open.
    fn end(&mut self, writer: usize, end: TransactionEnd) {
        if self.open[writer].take().is_some() {
            self.mark(writer, end);
        }
    }

    fn mark(&mut self, writer: usize, end: TransactionEnd) {
        let marker = Marker { end, coordinator_epoch: 1 };
        let (producer, epoch) = (producer(writer), self.epochs[writer]);
        self.append(marker.batch(producer, epoch, Timestamp(1_000)).1);
    }

    fn append(&mut self, batch: Bytes) {
        let header = BatchHeader::parse(&batch).expect("a batch");
        let decided = Decision::trusted();
        let append = Append { decided, ..Append::new(partition(index()), header, batch) };
        let mut send = || match self.broker.ask(Request::Produce(vec![append.clone()])) {
            Some(Reply::Produce(mut parts)) => parts.remove(0),
            other => panic!("an append is answered {other:?}"),
        };
        let result = match send() {
            Err(AppendError::Unconfirmed) if self.was_rescanned => send(),
            result => result,
        };
        result.expect("appended");
    }

    /// The first offset that can be read, and the one behind the last.
    fn ends(&mut self) -> (i64, i64) {
        let mut at = |target| self.broker.look_up(index(), target).expect("an offset").0;
        (at(Target::Earliest), at(Target::Latest))
    }

    fn fetch(&mut self, isolation: Isolation, from: i64, max_bytes: u32) -> (Fetched, Bytes) {
        let (offset, epoch, last_epoch) = (Offset(from), None, None);
        let part = FetchPart {
            partition: partition(index()),
            offset,
            max_bytes,
            epoch,
            last_epoch,
            log_start: Default::default(),
        };
        let (deadline, parts) = (Instant(0), Arc::new([part]));
        let fetch = Fetch {
            isolation,
            max_bytes,
            min_bytes: 0,
            deadline,
            parts,
            reader: Default::default(),
        };
        let Some(Reply::Fetch(mut parts)) = self.broker.ask(Request::Fetch(fetch)) else {
            panic!("a fetch is not answered");
        };
        let fetched = parts.remove(0).expect("readable");
        let bytes = self.broker.bytes(&fetched.pieces).expect("bytes");
        (fetched, bytes)
    }

    /// All batches from an offset on.
    fn batches(&mut self, start: i64) -> Vec<(BatchHeader, Bytes)> {
        let (mut next, mut found) = (start, Vec::new());
        loop {
            let (fetched, bytes) = self.fetch(Isolation::ReadUncommitted, next, ALL);
            found.extend(batch::split(&bytes).map(|part| part.expect("a batch")));
            let behind = found.last().map_or(next, |(header, _)| header.next_offset().0);
            if fetched.high_watermark.0 <= behind {
                return found;
            }
            assert!(behind > next, "nothing at {next}");
            next = behind;
        }
    }

    /// Whose records do not count, by a scan: those that an abort follows, or nothing.
    fn scan(&mut self, (start, end): (i64, i64)) -> Scanned {
        let (mut open, mut committed) = (BTreeMap::<_, Vec<_>>::new(), BTreeSet::new());
        for (header, batch) in self.batches(start) {
            let producer = header.producer_id;
            match Marker::of(&header, &batch) {
                Some(marker) => {
                    let ended = open.remove(&producer).unwrap_or_default();
                    let count = marker.end == TransactionEnd::Committed;
                    committed.extend(ended.into_iter().filter(|_| count));
                }
                None if header.is_control() => {}
                None if header.is_transactional() => {
                    open.entry(producer).or_default().push(header.base_offset);
                }
                None => drop(committed.insert(header.base_offset)),
            }
        }
        let first = open.values().filter_map(|offsets| offsets.first()).min().copied();
        let stable = first.unwrap_or(Offset(end));
        committed.retain(|offset| *offset < stable);
        Scanned { committed, stable }
    }

    /// The batches that a reader sees who leaves out what it is told to, as Kafka's consumer does.
    fn read_committed(&mut self, from: i64, max_bytes: u32) -> BTreeSet<Offset> {
        let (mut next, mut seen) = (from, BTreeSet::new());
        loop {
            let (fetched, bytes) = self.fetch(Isolation::ReadCommitted, next, max_bytes);
            let (mut aborted, before) = (fetched.aborted, next);
            let mut aborting = BTreeSet::new();
            aborted.sort_unstable_by_key(|(_, first)| *first);
            let mut aborted = aborted.into_iter().peekable();
            for part in batch::split(&bytes) {
                let (header, batch) = part.expect("a batch");
                while let Some((id, _)) = aborted.next_if(|one| one.1 <= header.last_offset()) {
                    aborting.insert(id);
                }
                if Marker::of(&header, &batch).is_some() {
                    aborting.remove(&header.producer_id);
                } else if !header.is_control() && !aborting.contains(&header.producer_id) {
                    seen.insert(header.base_offset);
                }
                next = header.next_offset().0;
            }
            if next == before {
                return seen;
            }
        }
    }

    fn check(&mut self) {
        let (start, end) = self.ends();
        let Scanned { committed, stable } = self.scan((start, end));
        let told = self.fetch(Isolation::ReadCommitted, start, ALL).0.last_stable;
        // A transaction may have begun with records that are deleted by now.
        let is_open = self.open.iter().any(Option::is_some);
        let is_right = told == stable || (is_open && told == Offset(start));
        assert!(is_right, "{told}, by a scan {stable}");
        let expected = |from| committed.range(Offset(from)..).copied().collect::<BTreeSet<_>>();
        for (from, max_bytes) in [(start, ALL), (start, 1), (start + (end - start) / 2, 1_500)] {
            let (seen, expected) = (self.read_committed(from, max_bytes), expected(from));
            let is_right = if told == stable { seen == expected } else { seen.is_empty() };
            assert!(is_right, "from {from}: {seen:?}, by a scan {expected:?}");
        }
    }
}

/// What a scan finds.
struct Scanned {
    /// Batches whose records count, by their first offsets.
    committed: BTreeSet<Offset>,
    /// The first record of an open transaction, or else the end.
    stable: Offset,
}

fn producer(writer: usize) -> ProducerId {
    ProducerId(writer as i64)
}

fn record(key: u8, mut builder: BatchBuilder) -> Bytes {
    let (timestamp, value) = (Timestamp(1_000), [key; 500]);
    builder.append(NewRecord { timestamp, key: Some(&[key]), value: Some(&value), headers: &[] });
    builder.build().expect("small")
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn readers_are_told_what_a_scan_says(
        policy in prop::sample::select(vec!["delete", "compact"]),
        steps in prop::collection::vec(step(), 1..150),
    ) {
        let mut world = World::new(policy);
        for (number, step) in steps.into_iter().enumerate() {
            let is_event = !matches!(step, Step::Write(..) | Step::Plain(_) | Step::End(..));
            world.take(step);
            if is_event || number % 10 == 9 {
                world.check();
            }
        }
        world.check();
    }
}

/// The cleaned segment has records of after the cut, all of which the journal has, too.
#[test]
fn a_log_that_was_cut_and_compacted_starts_without_its_manifest() {
    let writes = |writer, count| (0..count).map(move |_| Step::Write(writer, 0));
    let steps = writes(0, 8).chain([Step::Cut(7)]).chain(writes(2, 6));
    let steps = steps.chain([Step::End(2, TransactionEnd::Committed), Step::Write(0, 0)]);
    let mut world = World::new("compact");
    for step in steps.chain([Step::Wait(40_000), Step::Rescan]) {
        world.take(step);
        world.check();
    }
}

#[test]
fn a_reused_journal_starts_without_its_manifest() {
    use Step::{Cut, End, Plain, Rescan, Restart, Wait, Write};
    use TransactionEnd::{Aborted, Committed};
    #[rustfmt::skip]
    let steps = [
        Write(0, 3), Write(1, 4), Write(0, 0), Write(2, 4), Write(2, 4), Write(1, 2), Plain(2),
        Write(2, 5), Write(0, 0), Write(2, 0), Write(1, 5), Write(0, 2), Write(1, 3), Write(0, 3),
        Write(1, 4), Restart, Write(1, 1), Plain(5), End(1, Aborted), End(2, Aborted), Write(1, 2),
        Write(2, 5), Plain(3), End(0, Aborted), Write(0, 5), End(1, Committed), Plain(5),
        Write(2, 0), Plain(1), Write(2, 5), Write(1, 3), Wait(90000), Plain(4), Write(1, 1), Cut(8),
        Write(2, 4), Write(1, 2), Write(1, 5), Plain(1), Write(1, 1), Wait(3000), Write(1, 2),
        Wait(3000), Write(2, 1), End(2, Committed), Write(2, 5), Write(0, 3), End(0, Committed),
        Write(2, 2), Write(0, 1), End(0, Aborted), Write(1, 1), Write(1, 1), Write(1, 5), Plain(3),
        Write(2, 5), Write(1, 2), End(1, Aborted), Write(2, 4), Plain(0), Write(0, 0), Plain(1),
        Write(1, 0), Plain(4), End(1, Aborted), Write(2, 5), Write(0, 1), End(2, Aborted),
        Write(1, 2), Plain(4), Write(2, 3), Plain(4), Write(0, 5), Write(1, 0), Wait(90000),
        Plain(4), Rescan,
    ];
    let mut world = World::new("delete");
    for step in steps {
        world.take(step);
        world.check();
    }
}

#[test]
fn a_writer_that_a_rescan_has_forgotten_goes_on() {
    use Step::{Delete, Plain, Rescan, Write};
    #[rustfmt::skip]
    let steps = [
        Plain(0), Plain(0), Write(0, 0), Write(0, 0), Write(0, 0), Write(0, 0), Write(1, 0),
        Write(2, 0), Plain(0), Write(0, 0), Write(0, 0), Write(0, 0), Write(2, 0), Write(0, 0),
        Delete(15), Write(2, 0), Delete(39), Rescan, Write(1, 0),
    ];
    let mut world = World::new("delete");
    for step in steps {
        world.take(step);
        world.check();
    }
}
