//! `fanout`: how long one record takes to reach many consumers that wait for it.
//!
//! One thread serves all connections, and decodes no response before it has them all. A thread for
//! each consumer would measure the scheduler.

use std::thread;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use clap::Args;
use corelog_measure::latencies::Latencies;
use corelog_measure::process::Usage;
use corelog_measure::units;
use corelog_wire::api::ApiKey;
use corelog_wire::header::decode_response;
use corelog_wire::messages::fetch::{FetchRequest, FetchResponse};
use serde::Serialize;

use crate::batch::{Batch, BatchSpec, Fill};
use crate::client::{ClientError, Connection, PATIENCE, accepted, connect};
use crate::failure::Failure;
use crate::follow::Session;
use crate::offsets::{End, offsets};
use crate::report::ResultArgs;
use crate::request::{Acks, produce_request};
use crate::topic::{Topic, TopicArgs};

/// Gets all records.
const PARTITION: i32 = 0;

/// Flags of `fanout`.
#[derive(Args, Clone, Debug, Serialize)]
pub(crate) struct FanoutArgs {
    #[command(flatten)]
    topic: TopicArgs,
    /// Consumers, each with a connection and a fetch session for all partitions
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..))]
    consumers: u32,
    /// Bytes of a record's value
    #[arg(long, default_value = "100", value_parser = units::bytes)]
    record_size: u64,
    /// Between the last fetch and the next record, so that all fetches wait in the broker
    #[arg(long, default_value = "20ms", value_parser = units::time)]
    pause: Duration,
    /// Load that is not measured, before that which is
    #[arg(long, default_value = "200ms", value_parser = units::time)]
    warm_up: Duration,
    /// How long to measure
    #[arg(long, default_value = "10s", value_parser = units::time)]
    seconds: Duration,
    #[command(flatten)]
    result: ResultArgs,
}

/// Produces one record after the other, and reports when the last consumer had each.
///
/// # Errors
/// A connection fails, a consumer misses a record, or the topic has several leaders.
pub(crate) fn run(args: &FanoutArgs) -> Result<(), Failure> {
    let topic = Topic::prepare(&args.topic)?;
    let mut fanout = Fanout::open(args, &topic)?;
    let mut report = args.result.report("fanout", args);
    // This includes the record whose fetches open the sessions.
    fanout.repeat(args.warm_up)?;
    let usage = || Usage::now(args.result.broker()).map_err(Failure::Account);
    let (before, start) = (usage()?, Instant::now());
    let receipts = fanout.repeat(args.seconds)?;
    let (used, elapsed) = (usage()?.since(before), start.elapsed());
    report.request_cost(used, receipts.count() * u64::from(args.consumers));
    report.footprint(used, elapsed);
    report.latencies("receipt", &receipts);
    args.result.publish(&report)
}

struct Fanout<'a> {
    topic: &'a Topic,
    batch: Batch,
    pause: Duration,
    producer: Connection,
    consumers: Vec<Consumer>,
    /// The end offset of [`PARTITION`].
    end: i64,
}

impl<'a> Fanout<'a> {
    fn open(args: &FanoutArgs, topic: &'a Topic) -> Result<Fanout<'a>, Failure> {
        let shares = topic.shares(topic.leaders())?;
        let [share] = shares.as_slice() else { return Err(Failure::SeveralLeaders(shares.len())) };
        let mut producer = connect(&share.leader)?;
        let ends = offsets(&mut producer, &topic.name, &share.partitions, End::Last)?;
        let version = producer.version::<FetchRequest>()?;
        let consumer = |_| -> Result<Consumer, ClientError> {
            let session = Session::new(&share.partitions, &ends);
            Ok(Consumer { connection: connect(&share.leader)?, version, session })
        };
        Ok(Fanout {
            topic,
            batch: BatchSpec::plain(args.record_size, Fill::Records(1)).build()?,
            pause: args.pause,
            producer,
            consumers: (0..args.consumers).map(consumer).collect::<Result<_, _>>()?,
            end: ends[0],
        })
    }

    /// Delivers at least one record.
    fn repeat(&mut self, time: Duration) -> Result<Latencies, Failure> {
        let (until, mut receipts) = (Instant::now() + time, Latencies::new());
        while receipts.count() == 0 || Instant::now() < until {
            receipts.record(self.deliver()?);
        }
        Ok(receipts)
    }

    /// The time from the sending of a record until every consumer has it.
    fn deliver(&mut self) -> Result<Duration, Failure> {
        let request = produce_request(self.topic, Acks::All, &[(PARTITION, &self.batch)]);
        self.consumers.iter_mut().try_for_each(|consumer| consumer.ask(self.topic))?;
        thread::sleep(self.pause);
        let sent = Instant::now();
        let pending = self.producer.send(&request)?;
        let frames: Vec<Bytes> =
            self.consumers.iter_mut().map(Consumer::receive).collect::<Result<_, _>>()?;
        let mut elapsed = sent.elapsed();
        for topic in self.producer.receive(pending)?.responses {
            let mut codes = topic.partition_responses.iter().map(|one| one.error_code);
            codes.try_for_each(|code| accepted(ApiKey::Produce, code))?;
        }
        self.end += 1;
        for (consumer, frame) in self.consumers.iter_mut().zip(frames) {
            consumer.take(frame)?;
            // After a stall, a fetch has expired without the record.
            while !consumer.session.has_reached(&[PARTITION], &[self.end]) {
                consumer.ask(self.topic)?;
                let frame = consumer.receive()?;
                elapsed = sent.elapsed();
                consumer.take(frame)?;
                if elapsed > PATIENCE {
                    return Err(Failure::ConsumerBehind);
                }
            }
        }
        Ok(elapsed)
    }
}

struct Consumer {
    connection: Connection,
    version: i16,
    session: Session,
}

impl Consumer {
    fn ask(&mut self, topic: &Topic) -> Result<(), ClientError> {
        Ok(self.connection.send_version(&self.session.request(topic), self.version)?)
    }

    fn receive(&mut self) -> Result<Bytes, ClientError> {
        Ok(self.connection.receive_into(ApiKey::Fetch, BytesMut::new())?)
    }

    fn take(&mut self, frame: Bytes) -> Result<(), Failure> {
        let (_, response) =
            decode_response::<FetchResponse>(frame, self.version).map_err(ClientError::from)?;
        self.session.advance(response).map(drop)
    }
}
