//! `queue`: the workers of a share group accept a backlog.
//!
//! Each worker has a thread and its own connections. As in Kafka's clients, a fetch carries the
//! acknowledgements of the one before. Only acceptances that the broker has confirmed count.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use corelog_client::blocking::{Acknowledgement, Cluster, Context, ShareConsumer, ShareOptions};
use corelog_measure::latencies::Latencies;
use corelog_measure::process::Usage;
use corelog_measure::report::now_ms;
use corelog_measure::units;
use corelog_wire::api::ApiKey;
use serde::Serialize;

use crate::batch::BatchArgs;
use crate::client::{ClientError, PATIENCE, connect, options};
use crate::failure::Failure;
use crate::offsets::{End, offsets};
use crate::produce::{FILL_BATCH, fill};
use crate::report::ResultArgs;
use crate::threads::{each, measure_each};
use crate::topic::{Topic, TopicArgs, alter_group};

/// The default `fetch.max.wait.ms` of Kafka's consumers.
const MAX_WAIT: Duration = Duration::from_millis(500);

/// Flags of `queue`.
#[derive(Args, Clone, Debug, Serialize)]
pub(crate) struct QueueArgs {
    #[command(flatten)]
    topic: TopicArgs,
    /// Members of the share group
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..))]
    workers: u32,
    /// Also measure this many members, and report the ratio of the broker's CPU time per record
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    baseline_workers: Option<u32>,
    /// Records of a poll, rounded up to whole batches
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(i32).range(1..))]
    max_records: i32,
    /// Do not round --max-records up (share.acquire.mode=record_limit)
    #[arg(long)]
    exact: bool,
    /// Bytes of a poll (fetch.max.bytes)
    #[arg(long, default_value_t = ShareOptions::MAX_BYTES)]
    max_bytes: i32,
    /// New groups whose first record is timed
    #[arg(long, default_value_t = 0)]
    new_groups: u32,
    /// Bytes to produce first
    #[arg(long, default_value = "100MB", value_parser = units::bytes)]
    fill: u64,
    /// Work of other groups that is not measured, before that which is
    #[arg(long, default_value = "1s", value_parser = units::time)]
    warm_up: Duration,
    /// How long to measure, unless the backlog ends earlier
    #[arg(long, default_value = "10s", value_parser = units::time)]
    seconds: Duration,
    #[command(flatten)]
    batch: BatchArgs,
    #[command(flatten)]
    result: ResultArgs,
}

/// A filled topic, which each new group reads from its start.
struct Backlog<'a> {
    args: &'a QueueArgs,
    records: u64,
    /// Groups so far.
    groups: u32,
}

/// What one group has done.
struct Worked {
    accepted: u64,
    elapsed: Duration,
    usage: Usage,
}

/// Fills the topic, has groups work on it, and reports.
///
/// # Errors
/// A connection fails, or the broker refuses a fetch or an acknowledgement.
pub(crate) fn run(args: &QueueArgs) -> Result<(), Failure> {
    let mut report = args.result.report("queue", args);
    let mut backlog = Backlog::fill(args)?;
    let mut warmed = Duration::ZERO;
    while warmed < args.warm_up {
        warmed += backlog.work(args.workers, args.warm_up - warmed)?.elapsed;
    }
    let worked = backlog.work(args.workers, args.seconds)?;
    report.rate("accepted", worked.accepted, worked.elapsed);
    for side in worked.usage.sides() {
        report.cost(side, worked.accepted as f64 / 1e6, "1M records");
    }
    report.footprint(worked.usage, worked.elapsed);
    if let Some(workers) = args.baseline_workers {
        let baseline = backlog.work(workers, args.seconds)?;
        report.rate("baseline accepted", baseline.accepted, baseline.elapsed);
        if let Some((own, other)) = worked.cpu_per_record().zip(baseline.cpu_per_record()) {
            report.reading("cpu against baseline", own / other, "");
        }
    }
    if args.new_groups > 0 {
        let mut waits = Latencies::new();
        for _ in 0..args.new_groups {
            waits.record(backlog.first_record()?);
        }
        report.reading("first record", waits.at(0.5).as_secs_f64() * 1e3, "ms");
    }
    args.result.publish(&report)
}

impl<'a> Backlog<'a> {
    fn fill(args: &'a QueueArgs) -> Result<Backlog<'a>, Failure> {
        let topic = Topic::prepare(&args.topic)?;
        fill(&topic, &args.batch.spec(FILL_BATCH).build()?, args.fill)?;
        let mut records = 0;
        for share in topic.shares(topic.leaders())? {
            let mut leader = connect(&share.leader)?;
            let mut sum = |end| {
                let found = offsets(&mut leader, &topic.name, &share.partitions, end);
                found.map(|found| found.into_iter().sum::<i64>())
            };
            records += (sum(End::Last)? - sum(End::First)?).unsigned_abs();
        }
        Ok(Backlog { args, records, groups: 0 })
    }

    /// The members of a new group, which have not joined yet.
    fn new_group(&mut self, workers: u32) -> Result<Vec<ShareConsumer>, ClientError> {
        let QueueArgs { topic, max_records, exact, max_bytes, .. } = self.args;
        self.groups += 1;
        let group = format!("bench-queue-{}-{}", now_ms(), self.groups);
        let mut connection = connect(&topic.bootstrap)?;
        alter_group(&mut connection, &group, "share.auto.offset.reset", "earliest")?;
        let wanted = ShareOptions {
            group,
            topics: vec![topic.topic.clone()],
            max_records: *max_records,
            is_exact: *exact,
            max_bytes: *max_bytes,
            max_wait: MAX_WAIT,
        };
        let address = topic.bootstrap.to_string();
        let open = |_| -> Result<ShareConsumer, ClientError> {
            let cluster = Cluster::open(&address, Context::new(options(PATIENCE)))?;
            Ok(ShareConsumer::new(cluster, wanted.clone()))
        };
        (0..workers).map(open).collect()
    }

    fn first_record(&mut self) -> Result<Duration, ClientError> {
        let mut worker = self.new_group(1)?.remove(0);
        let began = Instant::now();
        await_records(&mut worker)?;
        let waited = began.elapsed();
        worker.close()?;
        Ok(waited)
    }

    /// Times a new group from when every worker has had a record. It leaves the last tenth of the
    /// backlog, so that no worker waits at the end of the log.
    fn work(&mut self, workers: u32, time: Duration) -> Result<Worked, Failure> {
        let mut workers = self.new_group(workers)?;
        let join = |worker: &mut ShareConsumer| -> Result<(), ClientError> {
            await_records(worker)?;
            Ok(worker.commit()?)
        };
        each(&mut workers, join, || ())?;
        let before = confirmed(&workers);
        let (taken, limit) = (AtomicU64::new(before), self.records / 10 * 9);
        let from = Instant::now();
        let act = |worker: &mut ShareConsumer| -> Result<(), ClientError> {
            while from.elapsed() < time && taken.load(Ordering::Relaxed) < limit {
                taken.fetch_add(accept(worker)?, Ordering::Relaxed);
            }
            Ok(worker.commit()?)
        };
        let (elapsed, usage) = measure_each(&mut workers, act, from, self.args.result.broker())?;
        let accepted = confirmed(&workers) - before;
        each(&mut workers, |worker| Ok(worker.close()?), || ())?;
        if before >= limit {
            return Err(Failure::SmallBacklog);
        }
        Ok(Worked { accepted, elapsed, usage })
    }
}

impl Worked {
    fn cpu_per_record(&self) -> Option<f64> {
        self.usage.broker.map(|broker| broker.cpu.as_secs_f64() / self.accepted as f64)
    }
}

fn confirmed(workers: &[ShareConsumer]) -> u64 {
    workers.iter().map(ShareConsumer::confirmed).sum()
}

/// Polls once, and returns the number of records, which the next request accepts.
fn accept(worker: &mut ShareConsumer) -> Result<u64, ClientError> {
    let mut count = 0;
    for delivery in worker.poll(Instant::now())? {
        worker.acknowledge_all(&delivery, Acknowledgement::Accept);
        count += delivery.count();
    }
    Ok(count)
}

fn await_records(worker: &mut ShareConsumer) -> Result<(), ClientError> {
    let began = Instant::now();
    while accept(worker)? == 0 {
        if began.elapsed() > PATIENCE {
            return Err(ClientError::Missing { api: ApiKey::ShareFetch });
        }
    }
    Ok(())
}
