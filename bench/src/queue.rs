//! `queue`: the workers of a share group accept a backlog.
//!
//! Each worker has a thread and its own connections. As in Kafka's clients, a fetch carries the
//! acknowledgements of the one before. Only acceptances that the broker has confirmed count.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use corelog_client::blocking::{
    Acknowledgement, Acquired, Cluster, Context, ShareConsumer, ShareOptions,
};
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
use crate::topic::{Topic, TopicArgs, alter_group, name_and_value};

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
    /// Settings of each group, as name=value
    #[arg(long = "group-config", value_parser = name_and_value)]
    group_configs: Vec<(String, String)>,
    /// Release one record in so many at its first delivery, and accept it at the next
    #[arg(long, value_parser = clap::value_parser!(u32).range(2..))]
    release_every: Option<u32>,
    /// After the measurement, accept the rest, and fail unless the count is that of the backlog
    #[arg(long)]
    drain: bool,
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

/// A member of a group.
struct Worker {
    consumer: ShareConsumer,
    release_every: Option<u32>,
    released: u64,
}

/// What one group has done.
struct Worked {
    accepted: u64,
    /// Also before and after the measurement.
    released: u64,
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
        warmed += backlog.work(args.workers, args.warm_up - warmed, false)?.elapsed;
    }
    let worked = backlog.work(args.workers, args.seconds, args.drain)?;
    report.rate("accepted", worked.accepted, worked.elapsed);
    if args.release_every.is_some() {
        report.reading("released", worked.released as f64, "");
    }
    for side in worked.usage.sides() {
        report.cost(side, worked.accepted as f64 / 1e6, "1M records");
    }
    report.footprint(worked.usage, worked.elapsed);
    if let Some(workers) = args.baseline_workers {
        let baseline = backlog.work(workers, args.seconds, args.drain)?;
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
    fn new_group(&mut self, workers: u32) -> Result<Vec<Worker>, ClientError> {
        let QueueArgs { topic, max_records, exact, max_bytes, release_every, .. } = self.args;
        self.groups += 1;
        let group = format!("bench-queue-{}-{}", now_ms(), self.groups);
        let mut connection = connect(&topic.bootstrap)?;
        alter_group(&mut connection, &group, "share.auto.offset.reset", "earliest")?;
        for (name, value) in &self.args.group_configs {
            alter_group(&mut connection, &group, name, value)?;
        }
        let wanted = ShareOptions {
            group,
            topics: vec![topic.topic.clone()],
            max_records: *max_records,
            is_exact: *exact,
            max_bytes: *max_bytes,
            max_wait: MAX_WAIT,
        };
        let address = topic.bootstrap.to_string();
        let open = |_| -> Result<Worker, ClientError> {
            let cluster = Cluster::open(&address, Context::new(options(PATIENCE)))?;
            let consumer = ShareConsumer::new(cluster, wanted.clone());
            Ok(Worker { consumer, release_every: *release_every, released: 0 })
        };
        (0..workers).map(open).collect()
    }

    fn first_record(&mut self) -> Result<Duration, ClientError> {
        let mut worker = self.new_group(1)?.remove(0);
        let began = Instant::now();
        worker.await_records()?;
        let waited = began.elapsed();
        worker.consumer.close()?;
        Ok(waited)
    }

    /// Times a new group from when every worker has had a record. It leaves the last tenth of the
    /// backlog, so that no worker waits at the end of the log.
    fn work(&mut self, workers: u32, time: Duration, drains: bool) -> Result<Worked, Failure> {
        let mut workers = self.new_group(workers)?;
        let join = |worker: &mut Worker| -> Result<(), ClientError> {
            worker.await_records()?;
            Ok(worker.consumer.commit()?)
        };
        each(&mut workers, join, || ())?;
        let before = confirmed(&workers);
        let (taken, limit) = (AtomicU64::new(before), self.records / 10 * 9);
        let from = Instant::now();
        let act = |worker: &mut Worker| -> Result<(), ClientError> {
            while from.elapsed() < time && taken.load(Ordering::Relaxed) < limit {
                taken.fetch_add(worker.poll()?, Ordering::Relaxed);
            }
            Ok(worker.consumer.commit()?)
        };
        let (elapsed, usage) = measure_each(&mut workers, act, from, self.args.result.broker())?;
        let accepted = confirmed(&workers) - before;
        if drains {
            self.drain(&mut workers)?;
        }
        each(&mut workers, |worker| Ok(worker.consumer.close()?), || ())?;
        if before >= limit {
            return Err(Failure::SmallBacklog);
        }
        let released = workers.iter().map(|worker| worker.released).sum();
        Ok(Worked { accepted, released, elapsed, usage })
    }

    /// Accepts the rest of the backlog. Gives up when no worker gets a record any more.
    fn drain(&self, workers: &mut [Worker]) -> Result<(), Failure> {
        let (taken, records) = (AtomicU64::new(confirmed(workers)), self.records);
        let act = |worker: &mut Worker| -> Result<(), ClientError> {
            let (mut seen, mut since) = (taken.load(Ordering::Relaxed), Instant::now());
            while seen < records && since.elapsed() < PATIENCE {
                let count = worker.poll()?;
                let total = taken.fetch_add(count, Ordering::Relaxed) + count;
                if total > seen {
                    (seen, since) = (total, Instant::now());
                }
            }
            Ok(worker.consumer.commit()?)
        };
        each(workers, act, || ())?;
        let accepted = confirmed(workers);
        if accepted == records { Ok(()) } else { Err(Failure::Undrained { accepted, records }) }
    }
}

impl Worked {
    fn cpu_per_record(&self) -> Option<f64> {
        self.usage.broker.map(|broker| broker.cpu.as_secs_f64() / self.accepted as f64)
    }
}

impl Worker {
    /// Polls once, and returns how many records the next request accepts.
    fn poll(&mut self) -> Result<u64, ClientError> {
        let mut accepted = 0;
        for delivery in self.consumer.poll(Instant::now())? {
            let mut from = 0;
            accepted += delivery.count();
            for offset in delivery.ranges.iter().flat_map(|one| failing(one, self.release_every)) {
                self.consumer.acknowledge(&delivery, from..=offset - 1, Acknowledgement::Accept);
                self.consumer.acknowledge(&delivery, offset..=offset, Acknowledgement::Release);
                from = offset + 1;
                self.released += 1;
                accepted -= 1;
            }
            self.consumer.acknowledge(&delivery, from..=i64::MAX, Acknowledgement::Accept);
        }
        Ok(accepted)
    }

    fn await_records(&mut self) -> Result<(), ClientError> {
        let began = Instant::now();
        while self.poll()? == 0 {
            if began.elapsed() > PATIENCE {
                return Err(ClientError::Missing { api: ApiKey::ShareFetch });
            }
        }
        Ok(())
    }
}

/// The confirmed acceptances, once all workers have committed.
fn confirmed(workers: &[Worker]) -> u64 {
    workers.iter().map(|worker| worker.consumer.confirmed() - worker.released).sum()
}

/// The offsets to release: the multiples of `every`, at their first delivery.
fn failing(range: &Acquired, every: Option<u32>) -> impl Iterator<Item = i64> + use<> {
    let Acquired { first, last, delivery_count } = *range;
    every.filter(|_| delivery_count == 1).into_iter().flat_map(move |every| {
        (first + (-first).rem_euclid(i64::from(every))..=last).step_by(every as usize)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn multiples_are_released_at_their_first_delivery() {
        for (first, last, delivery_count, every, expected) in [
            (0, 7, 1, Some(3), vec![0, 3, 6]),
            (4, 9, 1, Some(3), vec![6, 9]),
            (4, 5, 1, Some(3), vec![]),
            (0, 7, 2, Some(3), vec![]),
            (0, 7, 1, None, vec![]),
        ] {
            let range = Acquired { first, last, delivery_count };
            assert_eq!(Vec::from_iter(failing(&range, every)), expected, "{range:?}");
        }
    }
}
