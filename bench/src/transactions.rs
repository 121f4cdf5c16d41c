//! `transactions`: producers that write a batch to each partition and commit, again and again.
//!
//! Each has a connection and a thread of its own, and waits for every answer. They are producers of
//! `transaction.version` 2 (KIP-890), to which partitions need not be added beforehand. Whoever is
//! asked to try again does so after 2 ms, where real clients wait for 20 and more.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use clap::Args;
use corelog_measure::latencies::Latencies;
use corelog_measure::process::Usage;
use corelog_measure::report::Report;
use corelog_measure::units;
use corelog_wire::api::ApiKey;
use corelog_wire::messages::end_txn::EndTxnRequest;
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::messages::init_producer_id::InitProducerIdRequest;
use corelog_wire::messages::produce::ProduceRequest;
use corelog_wire::text::Str;
use serde::Serialize;

use crate::batch::{Batch, BatchSpec, Fill, Producer, set_sequence, set_transactional};
use crate::client::{ClientError, Connection, accepted, connect, persist};
use crate::failure::Failure;
use crate::report::ResultArgs;
use crate::request::{Acks, produce_request};
use crate::steady::Warming;
use crate::threads::measure_each;
use crate::topic::{Topic, TopicArgs};

const TIMEOUT_MS: i32 = 60_000;
/// What FindCoordinator calls a transactional id.
const TRANSACTION: i8 = 1;
/// From this version on the answer tells the epoch of the next transaction.
const NEXT_EPOCH_FROM: i16 = 5;

/// Flags of `transactions`.
#[derive(Args, Clone, Debug, Serialize)]
pub(crate) struct TransactionsArgs {
    #[command(flatten)]
    topic: TopicArgs,
    /// Producers, each with one transaction at a time
    #[arg(long, default_value_t = 10)]
    producers: usize,
    /// Transactions per second of all of them together, at most
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Bytes of a record's value; each partition gets one in each transaction
    #[arg(long, default_value = "100", value_parser = units::bytes)]
    record_size: u64,
    /// Before what is measured, load until two windows of this time in a row are alike
    #[arg(long, value_parser = units::time)]
    steady: Option<Duration>,
    /// Load that is not measured, before that which is
    #[arg(long, default_value = "1s", value_parser = units::time)]
    warm_up: Duration,
    /// How long to measure
    #[arg(long, default_value = "10s", value_parser = units::time)]
    seconds: Duration,
    #[command(flatten)]
    result: ResultArgs,
}

/// A producer with what it writes.
struct Transactional<'a> {
    connection: Connection,
    id: Str,
    producer: Producer,
    topic: &'a Topic,
    batch: BytesMut,
}

/// What was measured.
struct Done {
    /// From the first record on.
    transactions: Latencies,
    /// Their last part.
    commits: Latencies,
    elapsed: Duration,
    usage: Usage,
}

/// Runs the load, and reports.
///
/// # Errors
/// A connection fails, or a transaction does.
pub(crate) fn run(args: &TransactionsArgs) -> Result<(), Failure> {
    let topic = Topic::prepare(&args.topic)?;
    if topic.leaders() > 1 {
        return Err(Failure::SeveralLeaders(topic.leaders()));
    }
    let mut report = args.result.report("transactions", args);
    let batch = BatchSpec::plain(args.record_size, Fill::Records(1)).build()?;
    let open = |nth| Transactional::open(args, &topic, &batch, nth);
    let mut producers: Vec<_> = (0..args.producers).map(open).collect::<Result<_, _>>()?;
    if let Some(window) = args.steady {
        warm(args, &mut producers, window, &mut report)?;
    }
    let done = work(args, &mut producers, args.warm_up, args.seconds)?;
    let count = done.transactions.count();
    report.rate("transactions", count, done.elapsed);
    report.request_cost(done.usage, count);
    report.footprint(done.usage, done.elapsed);
    report.latencies("transaction", &done.transactions);
    report.latencies("commit", &done.commits);
    args.result.publish(&report)
}

fn warm(
    args: &TransactionsArgs,
    producers: &mut [Transactional<'_>],
    window: Duration,
    report: &mut Report,
) -> Result<(), Failure> {
    let mut warming = Warming::begin();
    loop {
        let done = work(args, producers, Duration::ZERO, window)?;
        let rate = done.transactions.count() as f64 / done.elapsed.as_secs_f64();
        if warming.is_over(rate, 0, report) {
            return Ok(());
        }
    }
}

fn work(
    args: &TransactionsArgs,
    producers: &mut [Transactional<'_>],
    warm_up: Duration,
    time: Duration,
) -> Result<Done, Failure> {
    let from = Instant::now() + warm_up;
    let until = from + time;
    let done = Mutex::new((Latencies::new(), Latencies::new()));
    let (began, begun) = (Instant::now(), AtomicU64::new(0));
    let act = |producer: &mut Transactional<'_>| {
        let (mut transactions, mut commits) = (Latencies::new(), Latencies::new());
        while Instant::now() < until {
            if let Some(rate) = args.rate {
                let due = Duration::from_secs(begun.fetch_add(1, Ordering::Relaxed)) / rate;
                std::thread::sleep(due.saturating_sub(began.elapsed()));
            }
            let start = Instant::now();
            producer.write()?;
            let written = Instant::now();
            producer.commit()?;
            if start >= from {
                transactions.record(start.elapsed());
                commits.record(written.elapsed());
            }
        }
        if let Ok(mut all) = done.lock() {
            all.0.merge(&transactions);
            all.1.merge(&commits);
        }
        Ok(())
    };
    let (elapsed, usage) = measure_each(producers, act, from, args.result.broker())?;
    let (transactions, commits) = done.into_inner().map_err(|_| Failure::Thread)?;
    Ok(Done { transactions, commits, elapsed, usage })
}

impl Transactional<'_> {
    fn open<'a>(
        args: &TransactionsArgs,
        topic: &'a Topic,
        batch: &Batch,
        nth: usize,
    ) -> Result<Transactional<'a>, ClientError> {
        let mut connection = connect(&args.topic.bootstrap)?;
        if connection.version::<EndTxnRequest>()? < NEXT_EPOCH_FROM {
            return Err(ClientError::NoVersion(ApiKey::EndTxn));
        }
        let id = Str::from(format!("bench-{nth}").as_str());
        persist(|| find_coordinator(&mut connection, &id))?;
        let request = InitProducerIdRequest {
            transactional_id: Some(id.clone()),
            transaction_timeout_ms: TIMEOUT_MS,
            ..InitProducerIdRequest::default()
        };
        let response = persist(|| {
            let response = connection.call(&request)?;
            accepted(ApiKey::InitProducerId, response.error_code).map(|()| response)
        })?;
        let producer = Producer { id: response.producer_id, epoch: response.producer_epoch };
        let mut batch = BytesMut::from(&batch.bytes[..]);
        set_transactional(&mut batch);
        Ok(Transactional { connection, id, producer, topic, batch })
    }

    /// Writes to every partition, in one request.
    fn write(&mut self) -> Result<(), ClientError> {
        // Sequences begin anew with each epoch.
        set_sequence(&mut self.batch, self.producer, 0);
        let batch = Batch { bytes: Bytes::copy_from_slice(&self.batch), records: 1 };
        let mut left: Vec<i32> = (0..self.topic.partitions() as i32).collect();
        persist(|| {
            let parts: Vec<_> = left.iter().map(|partition| (*partition, &batch)).collect();
            let request = ProduceRequest {
                transactional_id: Some(self.id.clone()),
                ..produce_request(self.topic, Acks::All, &parts)
            };
            let response = self.connection.call(&request)?;
            let told = response.responses.iter().flat_map(|topic| &topic.partition_responses);
            let mut refused = Ok(());
            for partition in told {
                match accepted(ApiKey::Produce, partition.error_code) {
                    Ok(()) => left.retain(|index| *index != partition.index),
                    error => refused = error,
                }
            }
            refused
        })
    }

    fn commit(&mut self) -> Result<(), ClientError> {
        let request = EndTxnRequest {
            transactional_id: self.id.clone(),
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            committed: true,
        };
        let response = persist(|| {
            let response = self.connection.call(&request)?;
            accepted(ApiKey::EndTxn, response.error_code).map(|()| response)
        })?;
        self.producer = Producer { id: response.producer_id, epoch: response.producer_epoch };
        Ok(())
    }
}

fn find_coordinator(connection: &mut Connection, id: &Str) -> Result<(), ClientError> {
    let request = FindCoordinatorRequest {
        key_type: TRANSACTION,
        coordinator_keys: vec![id.clone()],
        ..FindCoordinatorRequest::default()
    };
    let response = connection.call(&request)?;
    let found = response.coordinators.first();
    let found = found.ok_or(ClientError::Missing { api: ApiKey::FindCoordinator })?;
    accepted(ApiKey::FindCoordinator, found.error_code)
}
