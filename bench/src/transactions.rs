//! `transactions`: producers that write a batch to each partition and commit, again and again.
//!
//! Each has a thread and its own connections, and waits for every answer. They are producers of
//! `transaction.version` 2 (KIP-890), to which partitions need not be added beforehand. Whoever is
//! asked to try again does so after 2 ms, where real clients wait for 20 and more.

use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use clap::Args;
use corelog_measure::address::Address;
use corelog_measure::latencies::Latencies;
use corelog_measure::process::Usage;
use corelog_measure::report::Report;
use corelog_measure::units;
use corelog_wire::api::ApiKey;
use corelog_wire::messages::end_txn::EndTxnRequest;
use corelog_wire::messages::init_producer_id::InitProducerIdRequest;
use corelog_wire::messages::produce::ProduceRequest;
use corelog_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use corelog_wire::text::Str;
use serde::Serialize;

use crate::batch::{Batch, BatchSpec, Fill, Producer, set_sequence, set_transactional};
use crate::client::{
    ClientError, Connection, GROUP_KEY, TRANSACTION_KEY, accepted, connect, coordinator, persist,
};
use crate::failure::Failure;
use crate::report::ResultArgs;
use crate::request::{Acks, produce_request};
use crate::steady::Warming;
use crate::threads::measure_each;
use crate::topic::{Share, Topic, TopicArgs};

const TIMEOUT_MS: i32 = 60_000;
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
    /// Each transaction also commits a group's offset, as an exactly-once processor does
    #[arg(long)]
    offsets: bool,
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
    connections: Connections,
    transaction_coordinator: Address,
    /// With `--offsets`. The group has the name of the transactional id.
    group_coordinator: Option<Address>,
    offset: i64,
    id: Str,
    producer: Producer,
    topic: &'a Topic,
    /// The partitions of each leader.
    shares: &'a [Share],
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
    let shares = topic.shares(topic.leaders())?;
    let mut report = args.result.report("transactions", args);
    let batch = BatchSpec::plain(args.record_size, Fill::Records(1)).build()?;
    let open = |nth| Transactional::open(args, &topic, &shares, &batch, nth);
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
            producer.send_offset()?;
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
        shares: &'a [Share],
        batch: &Batch,
        nth: usize,
    ) -> Result<Transactional<'a>, ClientError> {
        let mut connections = Connections::default();
        for share in shares {
            connections.of(&share.leader)?;
        }
        let connection = connections.of(&args.topic.bootstrap)?;
        if connection.version::<EndTxnRequest>()? < NEXT_EPOCH_FROM {
            return Err(ClientError::NoVersion(ApiKey::EndTxn));
        }
        let name = format!("bench-{nth}");
        let transaction_coordinator = coordinator(connection, TRANSACTION_KEY, &name)?;
        let group_coordinator =
            if args.offsets { Some(coordinator(connection, GROUP_KEY, &name)?) } else { None };
        let (id, connection) = (Str::from(name), connections.of(&transaction_coordinator)?);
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
        Ok(Transactional {
            connections,
            transaction_coordinator,
            group_coordinator,
            offset: 0,
            id,
            producer,
            topic,
            shares,
            batch,
        })
    }

    /// Writes to every partition, with concurrent requests to the leaders.
    fn write(&mut self) -> Result<(), ClientError> {
        // Sequences begin anew with each epoch.
        set_sequence(&mut self.batch, self.producer, 0);
        let batch = Batch { bytes: Bytes::copy_from_slice(&self.batch), records: 1 };
        let mut left = self.shares.to_vec();
        persist(|| {
            left.retain(|share| !share.partitions.is_empty());
            let mut sent = Vec::new();
            for share in &left {
                let parts: Vec<_> = share.partitions.iter().map(|index| (*index, &batch)).collect();
                let request = ProduceRequest {
                    transactional_id: Some(self.id.clone()),
                    ..produce_request(self.topic, Acks::All, &parts)
                };
                sent.push(self.connections.of(&share.leader)?.send(&request)?);
            }
            let mut refused = Ok(());
            for (share, pending) in left.iter_mut().zip(sent) {
                let response = self.connections.of(&share.leader)?.receive(pending)?;
                let told = response.responses.iter().flat_map(|topic| &topic.partition_responses);
                for partition in told {
                    match accepted(ApiKey::Produce, partition.error_code) {
                        Ok(()) => share.partitions.retain(|index| *index != partition.index),
                        error => refused = error,
                    }
                }
            }
            refused
        })
    }

    /// With `--offsets`, adds the next offset of the producer's group to the transaction.
    fn send_offset(&mut self) -> Result<(), ClientError> {
        let Some(address) = &self.group_coordinator else { return Ok(()) };
        self.offset += 1;
        let partitions = vec![TxnOffsetCommitRequestPartition {
            committed_offset: self.offset,
            ..TxnOffsetCommitRequestPartition::default()
        }];
        let (name, topic_id) = (self.topic.name.clone(), self.topic.id);
        let request = TxnOffsetCommitRequest {
            transactional_id: self.id.clone(),
            group_id: self.id.clone(),
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            topics: vec![TxnOffsetCommitRequestTopic { name, topic_id, partitions }],
            ..TxnOffsetCommitRequest::default()
        };
        let (api, connection) = (ApiKey::TxnOffsetCommit, self.connections.of(address)?);
        persist(|| {
            let response = connection.call(&request)?;
            let found = response.topics.first().and_then(|topic| topic.partitions.first());
            accepted(api, found.ok_or(ClientError::Missing { api })?.error_code)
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
            let response = self.connections.of(&self.transaction_coordinator)?.call(&request)?;
            accepted(ApiKey::EndTxn, response.error_code).map(|()| response)
        })?;
        self.producer = Producer { id: response.producer_id, epoch: response.producer_epoch };
        Ok(())
    }
}

/// One connection to each broker, opened at its first use.
#[derive(Default)]
struct Connections(BTreeMap<Address, Connection>);

impl Connections {
    fn of(&mut self, broker: &Address) -> Result<&mut Connection, ClientError> {
        Ok(match self.0.entry(broker.clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(connect(broker)?),
        })
    }
}
