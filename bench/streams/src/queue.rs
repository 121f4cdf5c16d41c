//! `queue`: workers accept a backlog, each from one partition's queue.
//!
//! A queue may forget what was accepted, so the warm-up and the measurement are two stretches of
//! one pass over the backlog.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use corelog_measure::latencies::Latencies;
use corelog_measure::process::Usage;
use corelog_measure::report::Report;
use futures_util::future::try_join_all;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::content::Content;
use crate::failure::Failure;
use crate::load::Run;
use crate::queue_system::{Fill, Queues};
use crate::scenario::{Plan, Work};

/// The longest fill, in multiples of the measured time.
const FILL_TIMES: u32 = 2;
/// The longest warm-up. The fill has warmed the broker too, and none of these is a JVM.
const WARM_UP: Duration = Duration::from_secs(3);
/// Tenths of a queue's backlog at which the warm-up ends.
const WARM_UP_TENTHS: u64 = 2;
/// Tenths at which the measurement ends, so that no worker waits at an empty queue.
const MEASURED_TENTHS: u64 = 9;
/// How often the progress is read.
const TICK: Duration = Duration::from_millis(10);

/// The progress on one queue.
struct Backlog {
    messages: u64,
    accepted: Arc<AtomicU64>,
}

/// The workers' tasks, which end when this is dropped, and their queues.
struct Workers {
    tasks: JoinSet<Result<(), Failure>>,
    backlogs: Vec<Backlog>,
}

/// Fills the queues, has the workers accept, and reports.
///
/// # Errors
/// The broker does not do its part, or the backlog is too small to measure anything.
pub(crate) async fn run(
    run: &Run<'_>,
    work: Work,
    queues: &impl Queues,
    report: &mut Report,
) -> Result<(), Failure> {
    let plan = run.plan;
    queues.prepare().await?;
    let mut workers = Workers { tasks: JoinSet::new(), backlogs: fill(plan, work, queues).await? };
    let mut waits = Latencies::new();
    for group in 0..work.new_groups {
        if let Some(wait) = queues.first_record(group).await? {
            waits.record(wait);
        }
    }
    let mut connected = Vec::new();
    for (partition, backlog) in (0..).zip(&workers.backlogs).cycle().take(work.workers) {
        connected.push(queues.worker(partition, Arc::clone(&backlog.accepted)).await?);
    }
    workers.tasks = connected.into_iter().collect();
    workers.watch(plan.warm_up.min(WARM_UP), WARM_UP_TENTHS).await?;
    let usage = || Usage::now(run.broker).map_err(Failure::Account);
    let (used, before, from) = (usage()?, workers.accepted(), Instant::now());
    workers.watch(plan.time, MEASURED_TENTHS).await?;
    let (accepted, elapsed) = (workers.accepted() - before, from.elapsed());
    let used = usage()?.since(used);
    if accepted == 0 {
        return Err(Failure::NothingAccepted);
    }
    report.rate("accepted", accepted, elapsed);
    used.sides().for_each(|side| report.cost(side, accepted as f64 / 1e6, "1M records"));
    report.footprint(used, elapsed);
    if waits.count() > 0 {
        report.reading("first record", waits.at(0.5).as_secs_f64() * 1e3, "ms");
    }
    let backlog: u64 = workers.backlogs.iter().map(|backlog| backlog.messages).sum();
    let extent = format!("{:.1} s of a backlog of {backlog} messages", elapsed.as_secs_f64());
    report.setting("translation", &format!("{}; measured over {extent}", queues.translation()));
    Ok(())
}

async fn fill(plan: &Plan, work: Work, queues: &impl Queues) -> Result<Vec<Backlog>, Failure> {
    let (shape, now) = (plan.shape, Instant::now());
    let fill = Fill {
        request: Content::fixed(shape.messages, shape.message_bytes).at(now),
        messages: work.fill / shape.message_bytes.max(1) as u64 / u64::from(shape.partitions),
        deadline: now + plan.time * FILL_TIMES,
    };
    let filled = try_join_all((0..shape.partitions).map(|at| queues.fill(at, &fill))).await?;
    Ok(filled.into_iter().map(|messages| Backlog { messages, accepted: Arc::default() }).collect())
}

impl Backlog {
    fn accepted(&self) -> u64 {
        self.accepted.load(Ordering::Relaxed)
    }
}

impl Workers {
    fn accepted(&self) -> u64 {
        self.backlogs.iter().map(Backlog::accepted).sum()
    }

    /// Waits for so long, or until so many tenths of any queue are accepted.
    async fn watch(&mut self, time: Duration, tenths: u64) -> Result<(), Failure> {
        let from = Instant::now();
        let has_more = |backlog: &Backlog| backlog.accepted() * 10 < backlog.messages * tenths;
        while from.elapsed() < time && self.backlogs.iter().all(has_more) {
            if let Ok(ended) = timeout(TICK, self.tasks.join_next()).await {
                ended.ok_or(Failure::Silent)?.map_err(|_| Failure::Panicked)??;
                return Err(Failure::Silent);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::pending;

    #[tokio::test]
    async fn a_stretch_ends_with_its_time_the_first_queue_or_a_worker() {
        for (accepted, time, fails, expected) in [
            ([0, 89], TICK, false, Ok(())),
            ([0, 90], Duration::MAX, false, Ok(())),
            ([89, 89], Duration::MAX, true, Err("the broker: gone".to_owned())),
        ] {
            let backlog =
                |count| Backlog { messages: 100, accepted: Arc::new(AtomicU64::new(count)) };
            let backlogs = accepted.map(backlog).into();
            let mut workers = Workers { tasks: JoinSet::new(), backlogs };
            workers.tasks.spawn(async move {
                if fails { Err(Failure::broker("gone")) } else { pending().await }
            });
            let ended = workers.watch(time, MEASURED_TENTHS).await;
            assert_eq!(ended.map_err(|failure| failure.to_string()), expected, "{accepted:?}");
        }
    }
}
