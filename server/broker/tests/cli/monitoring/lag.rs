//! The lag of groups: which records have an age, and kafka_exporter's sums.

use std::time::{SystemTime, UNIX_EPOCH};

use corelog_core::id::Timestamp;
use corelog_core::record::{BatchBuilder, Codec, NewRecord};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::end_txn::EndTxnRequest;
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use super::watched::{HOUR, Watched};
use crate::broker::Directory;
use crate::member::GroupMember;
use crate::transactions::{numbered, send};
use crate::wire::RawConnection;
use crate::{json, printed};

/// Something that happens in partition 1 of `t`. Transactional records are from 1970.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Writes so many batches in a transaction.
    Write(i32),
    Abort,
    Commit,
    /// Writes a batch outside any transaction, five hours old.
    Plain,
    /// The group commits the high watermark.
    CatchUp,
    DeleteAll,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Age {
    Zero,
    OfPlain,
    OfTransactional,
}

struct Scenario<'a> {
    watched: &'a Watched,
    connection: RawConnection,
    producer: InitProducerIdResponse,
    sequence: i32,
}

impl Scenario<'_> {
    /// Creates `t`, with group `g` at its start.
    fn new(watched: &Watched) -> Scenario<'_> {
        watched.ask("topic create t --partitions 2");
        watched.ask("group reset g --topic t --to earliest");
        let mut connection = RawConnection::open(watched.broker.address());
        let find =
            FindCoordinatorRequest { key: "orders".into(), key_type: 1, ..Default::default() };
        assert_eq!(connection.call(3, &find).error_code, ErrorCode::None);
        let init = InitProducerIdRequest {
            transactional_id: Some("orders".into()),
            transaction_timeout_ms: 600_000,
            ..Default::default()
        };
        let producer = connection.call(4, &init);
        assert_eq!(producer.error_code, ErrorCode::None);
        Scenario { watched, connection, producer, sequence: 0 }
    }

    fn run(&mut self, step: Step) {
        match step {
            Step::Write(batches) => {
                for _ in 0..batches {
                    let batch = numbered(&self.producer, self.sequence).transactional();
                    assert_eq!(send(&mut self.connection, 12, batch), ErrorCode::None);
                    self.sequence += 1;
                }
            }
            Step::Abort | Step::Commit => {
                let request = EndTxnRequest {
                    transactional_id: "orders".into(),
                    producer_id: self.producer.producer_id,
                    producer_epoch: self.producer.producer_epoch,
                    committed: matches!(step, Step::Commit),
                };
                let ended = self.connection.call(5, &request);
                assert_eq!(ended.error_code, ErrorCode::None);
                (self.producer.producer_epoch, self.sequence) = (ended.producer_epoch, 0);
                // The response may come before the marker is written; that of a retry does not.
                assert_eq!(self.connection.call(5, &request).error_code, ErrorCode::None);
            }
            Step::Plain => _ = self.watched.produce("t", 1, 5.0),
            Step::CatchUp => self.watched.ask("group reset g --topic t --to latest"),
            Step::DeleteAll => self.watched.ask("topic delete-records t --before end"),
        }
    }

    fn age(&self) -> Option<Age> {
        // A slow machine may need several scrapes.
        let mut scrapes = (0..10).map(|_| self.watched.scrape());
        let scraped = scrapes.find(|scraped| scraped.value("corelog_lag_complete") == 1.0)?;
        Some(match scraped.value("corelog_group_lag_seconds{group='g'}") {
            0.0 => Age::Zero,
            seconds if (seconds / HOUR).round() == 5.0 => Age::OfPlain,
            _ => Age::OfTransactional,
        })
    }
}

#[test]
fn only_records_that_the_group_will_read_have_an_age() {
    use Step::{Abort, CatchUp, Commit, DeleteAll, Plain, Write};
    let directory = Directory::new();
    let watched = Watched::start(&directory, &["transaction.state.log.num.partitions=1"]);
    let mut scenario = Scenario::new(&watched);
    let mut wrong = Vec::new();
    // Each row continues the one above.
    for (steps, expected) in [
        (&[Write(1)][..], Age::Zero),
        (&[Abort], Age::Zero),
        (&[Write(40), Abort, Write(1), Abort], Age::Zero),
        (&[Write(1)], Age::Zero),
        (&[Commit], Age::OfTransactional),
        (&[CatchUp, Write(2), Abort, Write(1), Commit, Write(1), Abort], Age::OfTransactional),
        (&[CatchUp, Write(1), Plain, Write(1), Abort], Age::OfPlain),
        (&[DeleteAll], Age::Zero),
        // An offset beyond the last stable offset is that of a read_uncommitted consumer.
        (&[Write(1), CatchUp, Write(1)], Age::OfTransactional),
        (&[Abort], Age::Zero),
        (&[Write(1), CatchUp, Commit], Age::Zero),
    ] {
        steps.iter().for_each(|step| scenario.run(*step));
        let age = scenario.age();
        if age != Some(expected) {
            wrong.push(format!("after {steps:?}: {age:?}, not {expected:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn sums_cover_partitions_without_a_series_and_members_are_counted() {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &["metrics.series.max=3"]);
    watched.ask("topic create a --partitions 4");
    watched.ask("topic create b");
    let produce_to_a = || (0..4).for_each(|index| _ = watched.produce("a", index, 0.0));
    produce_to_a();
    watched.ask("group reset g --topic a --to latest");
    watched.ask("group reset g --topic b --to latest");
    produce_to_a();
    produce_to_a();
    let address = watched.broker.address();
    let _members =
        [GroupMember::classic(address, "old", b""), GroupMember::consumer(address, "new", "b")];
    let scraped = watched.scrape();
    assert_eq!(scraped.series("kafka_consumergroup_lag"), 3);
    scraped.has(&[
        ("kafka_consumergroup_lag_sum{consumergroup='g',topic='a'}", 16.0),
        ("kafka_consumergroup_lag_sum{consumergroup='g',topic='b'}", 0.0),
        ("kafka_consumergroup_current_offset_sum{consumergroup='g',topic='a'}", 8.0),
        ("kafka_consumergroup_members{consumergroup='g'}", 0.0),
        ("kafka_consumergroup_members{consumergroup='old'}", 1.0),
        ("kafka_consumergroup_members{consumergroup='new'}", 1.0),
        ("kafka_topic_partition_leader_is_preferred{topic='a',partition='0'}", 1.0),
        ("corelog_series_omitted{kind='group_topics'}", 0.0),
    ]);
}

#[test]
fn a_lag_that_lacks_a_partition_says_so() {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &[]);
    watched.ask("topic create t --partitions 3");
    watched.produce("t", 0, 1.0);
    watched.ask("group reset g --topic t --partition 0 --to earliest");
    let ask = |words: &str| watched.broker.ask(&Vec::from_iter(words.split(' ')));
    // Partitions without records lack nothing.
    for (uncommitted, cell) in [(0, " 2 "), (1, " 2+ ")] {
        let is_partial = uncommitted > 0;
        if is_partial {
            watched.produce("t", 1, 2.0);
        }
        for page in
            [printed(ask("group list --lag")), printed(watched.watch("status --since-start"))]
        {
            assert!(page.lines().any(|row| row.starts_with("g ") && row.contains(cell)), "{page}");
        }
        let listed = &json(ask("group list --lag -o json"))["groups"][0];
        assert_eq!(listed["uncommitted_partitions"], uncommitted);
        assert_eq!(
            ["is_lag_partial", "is_age_partial"].map(|key| listed[key].as_bool()),
            [Some(is_partial); 2]
        );
        assert_eq!(printed(ask("group describe g")).contains("no committed offset"), is_partial);
        watched.scrape().has(&[("corelog_group_lag_complete{group='g'}", f64::from(!is_partial))]);
    }
}

#[test]
fn the_age_inside_a_long_batch_is_that_of_the_next_record() {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &[]);
    watched.ask("topic create t --partitions 1");
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_secs_f64();
    let mut batch = BatchBuilder::new(Codec::Lz4);
    for hours in [30.0, 20.0, 10.0] {
        let timestamp = Timestamp(((now - hours * HOUR) * 1e3) as i64);
        batch.append(NewRecord { timestamp, value: Some(b"value"), ..NewRecord::default() });
    }
    let records = Some(batch.build().expect("a batch"));
    let partition_data = vec![PartitionProduceData { index: 0, records }];
    let data = TopicProduceData { name: "t".into(), partition_data, ..Default::default() };
    let request = ProduceRequest { acks: -1, topic_data: vec![data], ..Default::default() };
    RawConnection::open(watched.broker.address()).call(9, &request);
    for (offset, hours) in [(0, 30.0), (1, 20.0), (2, 10.0)] {
        watched.ask(&format!("group reset g --topic t --to {offset}"));
        let seconds = watched.scrape().value("corelog_group_lag_seconds{group='g'}");
        assert_eq!((seconds / HOUR).round(), hours, "at offset {offset}");
    }
}
