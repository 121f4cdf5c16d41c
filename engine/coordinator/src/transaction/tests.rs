//! A coordinator whose batches and markers are durable when the test says so, against Kafka's
//! tables.

mod producer_ids;

use std::collections::VecDeque;
use std::sync::Arc;

use crate::group::coordinator::BatchNumber;
use crate::id::{
    Instant, LeaderEpoch, Now, PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicId,
    TopicPartition,
};
use crate::limits::Limit;
use crate::metadata::command::ProducerIdBlock;
use crate::metadata::record::{Broker, BrokerId, DirectoryId, Record as Metadata};
use crate::metadata::{Image, first_state};
use crate::record::{Marker, TransactionEnd};
use crate::transaction::coordinator::{
    Marked, Markers, Output, TransactionCoordinator, TransactionSettings,
};
use crate::transaction::record::Record;
use crate::transaction::request::{
    AddRequest, Added, Asker, EndRequest, InitRequest, Missing, Reply, Request, TransactionError,
};
use crate::transaction::state::{Stage, Transaction, TransactionalId};

use TransactionEnd::{Aborted, Committed};

const TOPIC: TopicId = TopicId([5; 16]);

/// What a producer goes on with.
type Identity = (i64, i16);

struct World {
    coordinator: TransactionCoordinator,
    now: Now,
    asked: u64,
    replies: Vec<(Asker, Reply)>,
    batches: VecDeque<(BatchNumber, Vec<Record>)>,
    markers: VecDeque<Markers>,
    limits: Vec<Limit>,
    log: Vec<Record>,
    next_id: i64,
    image: Arc<Image>,
}

impl World {
    fn new() -> World {
        let mut image = Image::default();
        let topic = Metadata::Topic { name: "t".into(), id: TOPIC };
        let broker = Broker { id: BrokerId(0), directory: DirectoryId([1; 16]) };
        let partition =
            |index| Metadata::Partition(first_state(broker, TOPIC, PartitionIndex(index)));
        for record in [topic, partition(0), partition(1)] {
            image.replay(&record).expect("a record that fits");
        }
        let now = Now { instant: Instant(0), wall: Timestamp(1_000_000) };
        let mut world = World {
            coordinator: World::coordinator(),
            now,
            asked: 0,
            replies: Vec::new(),
            batches: VecDeque::new(),
            markers: VecDeque::new(),
            limits: Vec::new(),
            log: Vec::new(),
            next_id: 100,
            image: Arc::new(image),
        };
        world.begin();
        world
    }

    fn coordinator() -> TransactionCoordinator {
        let settings = TransactionSettings::default();
        TransactionCoordinator::new(settings, LeaderEpoch(4), None)
    }

    fn begin(&mut self) {
        self.coordinator.learn(&self.image);
        let output = self.coordinator.loaded(self.now);
        self.take(output);
    }

    /// The broker stops, with what is durable.
    fn restart(&mut self) {
        self.restart_before_timers();
        self.pass(0);
    }

    fn restart_before_timers(&mut self) {
        self.coordinator = World::coordinator();
        let records = self.log.iter().map(|record| {
            let stored = record.encode();
            Record::decode(&stored.key, stored.value.as_deref()).expect("a record").expect("known")
        });
        records.for_each(|record| self.coordinator.replay(record));
        (self.batches, self.markers, self.replies) = Default::default();
        self.begin();
    }

    /// Time passes, and timers do what is due.
    fn pass(&mut self, ms: u64) {
        self.now.instant = self.now.instant.plus_ms(ms);
        self.now.wall = Timestamp(self.now.wall.0 + ms as i64);
        while self.coordinator.next_deadline().is_some_and(|at| at <= self.now.instant) {
            let output = self.coordinator.tick(self.now);
            self.take(output);
        }
    }

    fn take(&mut self, output: Output) {
        self.coordinator.check_all();
        self.batches.extend(output.batch);
        self.replies.extend(output.replies);
        self.markers.extend(output.markers);
        self.limits.extend(output.limits);
        if output.wants_ids {
            let ids =
                ProducerIdBlock::new(ProducerId(self.next_id), ProducerId(self.next_id + 1000));
            self.next_id += 1000;
            let output = self.coordinator.take_ids(self.now, Some(ids));
            self.take(output);
        }
    }

    /// The first batch that waits is durable, or cannot be written; whether there was one.
    fn write(&mut self, result: Result<(), TransactionError>) -> bool {
        let Some((number, records)) = self.batches.pop_front() else { return false };
        let output = match result {
            Ok(()) => {
                self.log.extend(records);
                self.coordinator.durable(self.now, number)
            }
            Err(error) => {
                self.batches.clear();
                self.coordinator.failed(self.now, number, error)
            }
        };
        self.take(output);
        true
    }

    /// The same of the first markers that wait.
    fn mark(&mut self, marked: Marked) -> Option<(TransactionEnd, Identity)> {
        let markers = self.markers.pop_front()?;
        self.answer_markers(&markers, &markers.partitions, marked);
        let Markers { header, batch, .. } = markers;
        let marker = Marker::of(&header, &batch).expect("a marker");
        assert_eq!(marker.coordinator_epoch, 4);
        Some((marker.end, (header.producer_id.0, header.producer_epoch.0)))
    }

    /// Some of the partitions answer their markers.
    fn answer_markers(&mut self, markers: &Markers, from: &[TopicPartition], marked: Marked) {
        let results = from.iter().map(|partition| (*partition, marked)).collect();
        let output = self.coordinator.marked(self.now, (&markers.id, markers.number), results);
        self.take(output);
    }

    fn ask(&mut self, request: Request) -> Asker {
        self.asked += 1;
        let asker = Asker(self.asked);
        let output = self.coordinator.request(self.now, asker, request);
        self.take(output);
        asker
    }

    fn reply(&mut self, to: Asker) -> Option<Reply> {
        let at = self.replies.iter().position(|(asker, _)| *asker == to)?;
        Some(self.replies.remove(at).1)
    }

    /// Asks, and lets everything become durable.
    fn answer(&mut self, request: Request) -> Reply {
        let asker = self.ask(request);
        self.settle();
        self.reply(asker).expect("an answer")
    }

    fn settle(&mut self) {
        while self.write(Ok(())) || self.mark(Marked::Over).is_some() {}
    }

    fn identity(&mut self, request: Request) -> Result<Identity, TransactionError> {
        match self.answer(request) {
            Reply::Producer(result) => result.map(|(producer, epoch)| (producer.0, epoch.0)),
            other => panic!("{other:?}"),
        }
    }

    fn begin_producer(&mut self) -> Identity {
        self.identity(init(None)).expect("a producer")
    }
}

fn id() -> TransactionalId {
    TransactionalId("x".into())
}

fn had((producer, epoch): Identity) -> (ProducerId, ProducerEpoch) {
    (ProducerId(producer), ProducerEpoch(epoch))
}

fn init(known: Option<Identity>) -> Request {
    Request::Init(InitRequest { id: id(), timeout_ms: 60_000, had: known.map(had) })
}

fn add(who: Identity, partitions: &[i32], missing: Missing) -> Request {
    let partitions = partitions.iter().map(|index| ("t".into(), *index)).collect();
    let (producer, epoch) = had(who);
    Request::Add(AddRequest { id: id(), producer, epoch, partitions, missing })
}

const ADDED: Missing = Missing::Added { raises_epoch: true };

fn end(who: Identity, end: TransactionEnd, raises_epoch: bool) -> Request {
    let (producer, epoch) = had(who);
    Request::End(EndRequest { id: id(), producer, epoch, end, raises_epoch })
}

#[test]
fn an_end_is_answered_once_it_is_durable_and_what_follows_waits_for_the_markers() {
    let mut world = World::new();
    let who = world.begin_producer();
    assert_eq!(who, (100, 0));
    assert!(matches!(world.answer(add(who, &[0, 1], ADDED)), Reply::Added(Ok(_))));
    let ended = world.ask(end(who, Committed, true));
    assert!(world.reply(ended).is_none() && world.write(Ok(())));
    assert!(matches!(world.reply(ended), Some(Reply::Producer(Ok(next))) if next == had((100, 1))));
    let next = world.ask(add((100, 1), &[0], ADDED));
    assert!(world.reply(next).is_none(), "it waits for the end");
    assert_eq!(world.mark(Marked::Over), Some((Committed, (100, 1))));
    world.settle();
    assert!(matches!(world.reply(next), Some(Reply::Added(Ok(_)))));
}

#[test]
fn the_end_of_the_next_transaction_is_not_taken_for_one_that_comes_again() {
    let rows =
        [(Marked::Over, Ok(had((100, 2)))), (Marked::Not, Err(TransactionError::Concurrent))];
    for (marked, expected) in rows {
        let mut world = World::new();
        let who = world.begin_producer();
        world.answer(add(who, &[0], ADDED));
        world.ask(end(who, Aborted, true));
        world.write(Ok(()));
        let next = world.ask(end((100, 1), Aborted, true));
        world.mark(marked);
        world.settle();
        assert!(matches!(world.reply(next), Some(Reply::Producer(told)) if told == expected));
    }
}

#[test]
fn a_producer_that_was_replaced_does_not_end_the_next_ones_transaction() {
    for (how, raises_epoch) in [(Committed, true), (Aborted, true), (Committed, false)] {
        let mut world = World::new();
        let (old, new) = (world.begin_producer(), world.begin_producer());
        world.answer(add(new, &[0], Missing::Added { raises_epoch }));
        let ended = world.ask(end(old, how, raises_epoch));
        let fenced = Err(TransactionError::ProducerFenced);
        assert!(matches!(world.reply(ended), Some(Reply::Producer(told)) if told == fenced));
        assert!(world.batches.is_empty(), "{how:?}, {raises_epoch}: nothing is written");
    }
}

/// Kafka's table in `TransactionCoordinator`: an end that comes again has the epoch before.
#[test]
fn ends_are_judged_as_kafka_does() {
    use TransactionError::{InvalidState, ProducerFenced};
    let before = |stage: Stage| {
        let mut world = World::new();
        let mut who = world.begin_producer();
        if let Stage::Ended(how) = stage {
            world.answer(add(who, &[0], ADDED));
            who = world.identity(end(who, how, true)).expect("it ends");
        }
        (world, who)
    };
    let rows = [
        (Stage::Empty, Aborted, Err(ProducerFenced), Ok(1)),
        (Stage::Empty, Committed, Err(ProducerFenced), Err(InvalidState)),
        (Stage::Ended(Aborted), Aborted, Ok(0), Ok(1)),
        (Stage::Ended(Aborted), Committed, Err(InvalidState), Err(InvalidState)),
        (Stage::Ended(Committed), Aborted, Err(InvalidState), Ok(1)),
        (Stage::Ended(Committed), Committed, Ok(0), Err(InvalidState)),
    ];
    for (stage, how, again, next) in rows {
        for (back, expected) in [(1, again), (0, next)] {
            let (mut world, (producer, epoch)) = before(stage);
            let told = world.identity(end((producer, epoch - back), how, true));
            let expected = expected.map(|raised| (producer, epoch + raised));
            assert_eq!(told, expected, "{stage:?}, {how:?}, epoch - {back}");
        }
    }
    for (how, told) in [(Committed, Ok((100, 0))), (Aborted, Err(InvalidState))] {
        let mut world = World::new();
        let who = world.begin_producer();
        assert_eq!(world.identity(end(who, how, false)), Err(InvalidState), "nothing has begun");
        world.answer(add(who, &[0], Missing::Added { raises_epoch: false }));
        assert_eq!(world.identity(end(who, Committed, false)), Ok(who));
        assert_eq!(world.identity(end(who, how, false)), told, "{how:?} in the old protocol");
    }
}

/// A deposed coordinator cannot write, and the request may mean a transaction of its successor.
#[test]
fn a_repeated_end_of_the_old_protocol_is_confirmed_only_after_a_write() {
    use TransactionError::{Concurrent, NotCoordinator};
    let mut world = World::new();
    let who = world.begin_producer();
    world.answer(add(who, &[0], Missing::Added { raises_epoch: false }));
    world.ask(end(who, Aborted, false));
    world.write(Ok(()));
    let early = world.ask(end(who, Aborted, false));
    world.mark(Marked::Not);
    assert!(matches!(world.reply(early), Some(Reply::Producer(Err(Concurrent)))));
    world.pass(1_000);
    world.settle();
    for written in [Err(NotCoordinator), Ok(())] {
        let again = world.ask(end(who, Aborted, false));
        assert!(world.reply(again).is_none() && world.write(written));
        let expected = written.map(|()| had(who));
        assert!(matches!(world.reply(again), Some(Reply::Producer(told)) if told == expected));
    }
}

/// A coordinator may be deposed before it has loaded the decision, or has heard that it is durable.
#[test]
fn an_earlier_decision_confirms_no_end_of_the_old_protocol() {
    for is_loaded in [false, true] {
        for written in [Err(TransactionError::NotCoordinator), Ok(())] {
            let mut world = World::new();
            let who = world.begin_producer();
            world.answer(add(who, &[0], Missing::Added { raises_epoch: false }));
            let first = world.ask(end(who, Aborted, false));
            if is_loaded {
                world.write(Ok(()));
                world.restart_before_timers();
            }
            let again = world.ask(end(who, Aborted, false));
            world.pass(0);
            if !is_loaded {
                world.write(Ok(()));
                assert!(matches!(world.reply(first), Some(Reply::Producer(Ok(_)))));
            }
            assert_eq!(world.mark(Marked::Over), Some((Aborted, who)));
            assert!(world.reply(again).is_none() && world.write(written), "loaded: {is_loaded}");
            let expected = written.map(|()| had(who));
            assert!(matches!(world.reply(again), Some(Reply::Producer(told)) if told == expected));
        }
    }
}

#[test]
fn a_repeated_end_does_not_delay_the_expiry_of_its_id() {
    let mut world = World::new();
    let who = world.begin_producer();
    world.answer(add(who, &[0], Missing::Added { raises_epoch: false }));
    assert_eq!(world.identity(end(who, Committed, false)), Ok(who));
    world.pass(6 * 24 * 3_600_000);
    let again = world.ask(end(who, Committed, false));
    world.pass(2 * 24 * 3_600_000);
    world.settle();
    assert!(matches!(world.reply(again), Some(Reply::Producer(Ok(_)))));
    let told = world.identity(end(who, Committed, false));
    assert_eq!(told, Err(TransactionError::InvalidProducerIdMapping));
}

#[test]
fn whoever_begins_fences_those_before() {
    let mut world = World::new();
    let first = world.begin_producer();
    world.answer(add(first, &[0], ADDED));
    let second = world.identity(init(None)).expect("it takes over");
    assert_eq!(second, (100, 2), "the abort has raised the epoch, too");
    let fenced = world.answer(add(first, &[0], ADDED));
    assert!(matches!(fenced, Reply::Added(Err(TransactionError::ProducerFenced))), "{fenced:?}");
    assert_eq!(world.identity(end(first, Committed, true)), Err(TransactionError::ProducerFenced));
    assert_eq!(world.identity(init(Some(first))), Err(TransactionError::ProducerFenced));
    // Who goes on after an error says what it had, and may ask again.
    assert_eq!(world.identity(init(Some(second))), Ok((100, 3)));
    assert_eq!(world.identity(init(Some(second))), Ok((100, 3)));
    assert_eq!(world.identity(init(Some((99, 0)))), Err(TransactionError::ProducerFenced));
}

/// With an open transaction in the last epoch of its producer.
fn in_the_last_epoch() -> (World, Identity) {
    let mut world = World::new();
    world.begin_producer();
    let known = Transaction {
        epoch: ProducerEpoch(i16::MAX - 1),
        ..Transaction::new(ProducerId(100), 60_000, world.now.wall)
    };
    world.coordinator.replay(Record { id: id(), transaction: Some(known) });
    let who = (100, i16::MAX - 1);
    world.answer(add(who, &[0], ADDED));
    (world, who)
}

#[test]
fn a_producer_that_follows_waits_for_the_markers_of_the_one_before() {
    let next = (101, 0);
    for request in [end(next, Aborted, true), init(Some(next))] {
        let (mut world, who) = in_the_last_epoch();
        let ended = world.ask(end(who, Aborted, true));
        world.write(Ok(()));
        world.mark(Marked::Not);
        assert!(matches!(world.reply(ended), Some(Reply::Producer(Ok(told))) if told == had(next)));
        let concurrent = Err(TransactionError::Concurrent);
        for (marked, expected) in [(Marked::Not, concurrent), (Marked::Over, Ok(had((101, 1))))] {
            let asker = world.ask(request.clone());
            world.pass(1_000);
            world.mark(marked);
            world.settle();
            let told = world.reply(asker);
            assert!(matches!(told, Some(Reply::Producer(told)) if told == expected), "{told:?}");
        }
    }
}

#[test]
fn another_producer_follows_when_the_epochs_are_used_up() {
    let (mut world, who) = in_the_last_epoch();
    let ended = world.ask(end(who, Committed, true));
    world.write(Ok(()));
    assert_eq!(world.mark(Marked::Over), Some((Committed, (100, i16::MAX))));
    let told = world.reply(ended);
    assert!(matches!(told, Some(Reply::Producer(Ok(next))) if next == had((101, 0))), "{told:?}");
    assert_eq!(world.identity(end(who, Committed, true)), Ok((101, 0)), "asked again");
}

#[test]
fn what_was_ending_goes_on_to_after_a_restart() {
    let mut world = World::new();
    let who = world.begin_producer();
    world.answer(add(who, &[0, 1], ADDED));
    world.ask(end(who, Aborted, true));
    assert!(world.write(Ok(())));
    world.restart();
    let next = world.ask(add((100, 1), &[1], ADDED));
    assert_eq!(world.markers[0].partitions.len(), 2);
    assert_eq!(world.mark(Marked::Over), Some((Aborted, (100, 1))));
    world.settle();
    let Some(Reply::Added(Ok(Added { missing, .. }))) = world.reply(next) else { panic!("added") };
    assert!(missing.is_empty());
    // Nothing is lost of one that is open either: its time goes on.
    world.restart();
    world.now.instant = world.now.instant.plus_ms(60_001);
    assert!(world.coordinator.next_deadline() <= Some(world.now.instant));
    let output = world.coordinator.tick(world.now);
    world.take(output);
    assert!(world.write(Ok(())));
    assert_eq!(world.mark(Marked::Over), Some((Aborted, (100, 2))));
}

#[test]
fn what_cannot_be_written_has_not_happened() {
    let mut world = World::new();
    let who = world.begin_producer();
    world.answer(add(who, &[0], ADDED));
    let ended = world.ask(end(who, Committed, true));
    let waits = world.ask(init(None));
    world.write(Err(TransactionError::NotAvailable));
    for asker in [ended, waits] {
        let told = world.reply(asker);
        assert!(matches!(told, Some(Reply::Producer(Err(TransactionError::NotAvailable)))));
    }
    assert_eq!(world.identity(end(who, Committed, true)), Ok((100, 1)));
}

#[test]
fn markers_that_cannot_be_written_keep_nobody_waiting() {
    let mut world = World::new();
    let who = world.begin_producer();
    world.answer(add(who, &[0], ADDED));
    let ended = world.ask(end(who, Committed, true));
    world.write(Ok(()));
    world.mark(Marked::Not);
    assert!(matches!(world.reply(ended), Some(Reply::Producer(Ok(next))) if next == had((100, 1))));
    world.now.instant = world.now.instant.plus_ms(1_000);
    let output = world.coordinator.tick(world.now);
    world.take(output);
    assert_eq!(world.mark(Marked::Over), Some((Committed, (100, 1))));
}

#[test]
fn partitions_are_verified_or_added() {
    let mut world = World::new();
    let who = world.begin_producer();
    let missing = |reply| match reply {
        Reply::Added(Ok(Added { missing, .. })) => missing,
        other => panic!("{other:?}"),
    };
    assert_eq!(missing(world.answer(add(who, &[0, 1], Missing::Told))), [0, 1]);
    assert_eq!(missing(world.answer(add(who, &[1], ADDED))), []);
    assert_eq!(missing(world.answer(add(who, &[0, 1], Missing::Told))), [0]);
    let unknown = world.answer(add((99, 0), &[0], ADDED));
    assert!(matches!(unknown, Reply::Added(Err(TransactionError::InvalidProducerIdMapping))));
}

#[test]
fn ids_that_nobody_uses_are_forgotten() {
    let mut world = World::new();
    let who = world.begin_producer();
    world.now.wall.0 += 8 * 24 * 3_600_000;
    world.now.instant = world.now.instant.plus_ms(8 * 24 * 3_600_000);
    let output = world.coordinator.tick(world.now);
    world.take(output);
    world.settle();
    assert_eq!(world.log.last(), Some(&Record { id: id(), transaction: None }));
    let told = world.identity(end(who, Aborted, true));
    assert_eq!(told, Err(TransactionError::InvalidProducerIdMapping));
}

#[test]
fn records_are_kafkas() {
    let transaction = Transaction {
        next_producer: ProducerId(9),
        previous_producer: ProducerId(7),
        epoch: ProducerEpoch(3),
        stage: Stage::Ending(Committed),
        partitions: [("t".into(), 1), ("t".into(), 2)].into(),
        started: Timestamp(5),
        updated: Timestamp(6),
        raises_epoch: true,
        ..Transaction::new(ProducerId(8), 1_000, Timestamp(6))
    };
    let record = Record { id: id(), transaction: Some(transaction) };
    let stored = record.encode();
    assert_eq!(stored.key[..], [0, 0, 0, 1, b'x']);
    let value = [
        &[0, 1][..],
        &8i64.to_be_bytes(),
        &[0, 3, 0, 0, 3, 0xe8, 2],
        // One topic with two partitions, and no tagged fields.
        &[2, 2, b't', 3, 0, 0, 0, 1, 0, 0, 0, 2, 0],
        &6i64.to_be_bytes(),
        &5i64.to_be_bytes(),
        &[3, 0, 8],
        &7i64.to_be_bytes(),
        &[1, 8],
        &9i64.to_be_bytes(),
        &[2, 2, 0, 2],
    ]
    .concat();
    assert_eq!(stored.value.as_deref(), Some(&value[..]));
    assert_eq!(Record::decode(&stored.key, Some(&value)), Ok(Some(record)));
    let gone = Record { id: id(), transaction: None };
    assert_eq!(Record::decode(&gone.encode().key, None), Ok(Some(gone)));
}

#[test]
fn an_end_that_cannot_be_written_down_is_tried_again() {
    let mut world = World::new();
    let who = world.begin_producer();
    world.answer(add(who, &[0], ADDED));
    let ended = world.ask(end(who, Committed, true));
    assert!(world.write(Ok(())));
    assert_eq!(world.mark(Marked::Over), Some((Committed, (100, 1))));
    // Its partitions know, and the coordinator's is full.
    assert!(world.write(Err(TransactionError::NotAvailable)));
    assert!(matches!(world.reply(ended), Some(Reply::Producer(_))));
    let next = world.ask(add((100, 1), &[0], ADDED));
    world.pass(1_000);
    world.settle();
    assert!(matches!(world.reply(next), Some(Reply::Added(Ok(_)))));
}

#[test]
fn what_comes_while_an_end_goes_on_after_a_restart_is_decided_later() {
    let mut world = World::new();
    let who = world.begin_producer();
    world.answer(add(who, &[0], ADDED));
    world.ask(end(who, Committed, true));
    assert!(world.write(Ok(())));
    world.restart_before_timers();
    let next = world.ask(add((100, 1), &[0], ADDED));
    world.pass(0);
    assert!(world.reply(next).is_none());
    world.settle();
    assert!(matches!(world.reply(next), Some(Reply::Added(Ok(_)))));
}

#[test]
fn without_producer_ids_a_producer_is_asked_to_come_again() {
    let mut world = World::new();
    world.coordinator = World::coordinator();
    assert!(world.coordinator.loaded(world.now).wants_ids);
    let asker = world.ask(init(None));
    let output = world.coordinator.take_ids(world.now, None);
    world.take(output);
    let reply = world.reply(asker);
    assert!(matches!(reply, Some(Reply::Producer(Err(TransactionError::LoadInProgress)))));
    assert!(world.identity(init(None)).is_ok());
}

#[test]
fn a_late_marker_answer_does_not_complete_the_next_transaction() {
    for is_prepare_durable in [false, true] {
        let mut world = World::new();
        let who = world.begin_producer();
        world.answer(add(who, &[0], ADDED));
        world.ask(end(who, Aborted, true));
        world.write(Ok(()));
        let late = world.markers[0].clone();
        world.settle();
        world.answer(add((100, 1), &[0], ADDED));
        world.ask(end((100, 1), Committed, true));
        if is_prepare_durable {
            world.write(Ok(()));
        }
        world.answer_markers(&late, &late.partitions, Marked::Over);
        while world.write(Ok(())) {}
        let stage = world.log.last().and_then(|last| Some(last.transaction.as_ref()?.stage));
        assert_eq!(stage, Some(Stage::Ending(Committed)), "durable: {is_prepare_durable}");
        assert_eq!(world.mark(Marked::Over), Some((Committed, (100, 2))));
    }
}

/// Without an epoch per transaction, a second copy could end the producer's next transaction.
#[test]
fn a_marker_is_not_resent_while_it_is_in_flight() {
    let mut world = World::new();
    let who = world.begin_producer();
    world.answer(add(who, &[0, 1], Missing::Added { raises_epoch: false }));
    world.ask(end(who, Committed, false));
    world.write(Ok(()));
    let first = world.markers.pop_front().expect("markers");
    let (failed, slow) = first.partitions.split_at(1);
    world.answer_markers(&first, failed, Marked::Not);
    world.pass(1_000);
    assert_eq!(world.markers[0].partitions, failed);
    world.mark(Marked::Over);
    assert!(world.batches.is_empty(), "one partition has not answered");
    world.answer_markers(&first, slow, Marked::Over);
    assert_eq!(world.batches.len(), 1, "the transaction is complete");
}

#[test]
fn new_ids_are_refused_and_reported_while_their_memory_is_full() {
    const MEMORY: u64 = 10_000;
    let named = |number: usize, length: usize| {
        let id = TransactionalId(format!("{number:length$}").into());
        Request::Init(InitRequest { id, timeout_ms: 60_000, had: None })
    };
    for (length, fit) in [(10, 20..40), (5_000, 2..3)] {
        let mut world = World::new();
        let settings = TransactionSettings { memory_bytes: MEMORY, ..Default::default() };
        world.coordinator = TransactionCoordinator::new(settings, LeaderEpoch(4), None);
        world.begin();
        let ids = (0..100).take_while(|id| world.identity(named(*id, length)).is_ok()).count();
        assert!(fit.contains(&ids), "{ids} ids of {length} bytes");
        assert_eq!(world.limits, [Limit::TransactionalIds(MEMORY)]);
        assert_eq!(world.identity(named(ids, length)), Err(TransactionError::NotAvailable));
        assert!(world.identity(named(0, length)).is_ok(), "a known id");
        world.pass(8 * 24 * 3_600_000);
        world.settle();
        assert!(world.identity(named(ids, length)).is_ok(), "after others have expired");
    }
}

#[test]
fn open_transactions_do_not_grow_without_bound() {
    const MEMORY: u64 = 10_000;
    let mut world = World::new();
    let settings = TransactionSettings { memory_bytes: MEMORY, ..Default::default() };
    world.coordinator = TransactionCoordinator::new(settings, LeaderEpoch(4), None);
    world.begin();
    let who = world.begin_producer();
    let other = TransactionalId("other".into());
    let init = InitRequest { id: other.clone(), timeout_ms: 1_000, had: None };
    let (producer, epoch) = had(world.identity(Request::Init(init)).expect("a producer"));
    assert!(matches!(world.answer(add(who, &[0], ADDED)), Reply::Added(Ok(_))));
    // A transaction is never refused for its own size.
    for indexes in [0..500, 500..1_000] {
        let partitions = indexes.map(|index| ("t".into(), index)).collect();
        let large = AddRequest { id: other.clone(), producer, epoch, partitions, missing: ADDED };
        assert!(matches!(world.answer(Request::Add(large)), Reply::Added(Ok(_))));
    }
    let refused = world.answer(add(who, &[1], ADDED));
    assert!(matches!(refused, Reply::Added(Err(TransactionError::NotAvailable))), "{refused:?}");
    assert_eq!(world.limits, [Limit::TransactionalIds(MEMORY)]);
    assert!(matches!(world.answer(add(who, &[0], ADDED)), Reply::Added(Ok(_))), "added before");
    world.pass(1_000);
    world.settle();
    assert!(matches!(world.answer(add(who, &[1], ADDED)), Reply::Added(Ok(_))), "after a timeout");
}

/// The share of one of 50 coordinators by default, on a machine with 4 GiB.
#[test]
fn twenty_thousand_ids_fit_a_coordinator_of_a_small_server() {
    let mut world = World::new();
    let settings = TransactionSettings { memory_bytes: (512 << 20) / 50, ..Default::default() };
    world.coordinator = TransactionCoordinator::new(settings, LeaderEpoch(4), None);
    let transaction = Some(Transaction::new(ProducerId(1), 60_000, world.now.wall));
    for number in 0..20_000 {
        let id = TransactionalId(format!("{number:100}").into());
        world.coordinator.replay(Record { id, transaction: transaction.clone() });
    }
    world.begin();
    assert!(world.identity(init(None)).is_ok());
}
