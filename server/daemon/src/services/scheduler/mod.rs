//! The broker's side of the scheduler.
//!
//! ```text
//! shards, scrapes -> surveyor -> link  == control socket ==  the scheduler's process
//! ```

mod figures;
mod findings;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use corelog_core::finding::Findings;
use corelog_core::metadata::Image;
use corelog_metrics::scheduler::{SchedulerSurvey, Scheduling};
use corelog_scheduler::assignment::{Assignment, Holding};
use corelog_scheduler::report::PartitionReport;
use corelog_security::clock::now_ms;
use futures_util::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::messages::{Reply, ToWorker};
use super::worker::{Work, WorkerLink};
use figures::Tallies;

/// How long the scheduler may take for a report, including its restart.
const REPORT_TIME: Duration = Duration::from_secs(3);

impl Work for Assignment {
    fn advance(&mut self, old: &Image, new: &Image) -> Option<ToWorker> {
        if Assignment::advance(self, old, new) { self.whole(new) } else { None }
    }

    fn whole(&self, _: &Image) -> Option<ToWorker> {
        Some(ToWorker::Assign(self.holdings().cloned().collect()))
    }

    fn needs_process(&self) -> bool {
        !self.is_empty()
    }
}

/// Answers scrapes and commands on the supervisor's thread.
pub(super) struct Surveyor {
    link: Arc<WorkerLink<Assignment>>,
    runtime: Handle,
    /// One report at a time, so that the tallies get them in order.
    turn: Semaphore,
    tallies: Mutex<Tallies>,
}

impl Surveyor {
    pub(super) fn new(link: Arc<WorkerLink<Assignment>>, runtime: Handle) -> Arc<Surveyor> {
        Arc::new(Surveyor { link, runtime, turn: Semaphore::new(1), tallies: Mutex::default() })
    }

    fn tallies(&self) -> MutexGuard<'_, Tallies> {
        self.tallies.lock().expect("a panic ends the process")
    }

    /// Waits for a process that answers, as long as one is due.
    async fn reports(&self) -> Vec<PartitionReport> {
        let _turn = self.turn.acquire().await;
        while self.link.with_work(Assignment::needs_process) && !self.link.is_retired() {
            let _process = self.link.demand_process().await;
            if let Ok(Reply::Scheduler(reports)) = self.link.query(ToWorker::Report).await {
                return reports;
            }
        }
        Vec::new()
    }
}

impl Scheduling for Surveyor {
    fn publish(&self, image: Arc<Image>) {
        self.link.publish(image);
    }

    fn survey(self: Arc<Self>) -> BoxFuture<'static, SchedulerSurvey> {
        if !self.link.is_wanted() {
            *self.tallies() = Tallies::default();
            return Box::pin(ready(SchedulerSurvey::default()));
        }
        let task = self.runtime.clone().spawn(async move {
            let reports = timeout(REPORT_TIME, self.reports()).await.ok();
            self.link.with_work(|assignment| {
                let all = Vec::from_iter(assignment.holdings());
                survey(&all, reports.as_deref(), now_ms(), &mut self.tallies())
            })
        });
        Box::pin(async { task.await.unwrap_or_default() })
    }
}

/// `reports` is `None` if the process has not answered.
fn survey(
    all: &[&Holding],
    reports: Option<&[PartitionReport]>,
    now_ms: i64,
    tallies: &mut Tallies,
) -> SchedulerSurvey {
    let mut by_topic = HashMap::<&str, Vec<&PartitionReport>>::new();
    for report in reports.unwrap_or_default() {
        by_topic.entry(&report.topic).or_default().push(report);
    }
    let (mut found, mut topics) = (Findings::default(), Vec::new());
    if let (None, Some(first)) = (reports, all.first()) {
        found.add(findings::silence(first, all.len()));
    }
    let mut earlier = std::mem::take(tallies);
    for holding in all {
        let mut own = by_topic.remove(holding.name.as_str()).unwrap_or_default();
        own.retain(|report| holding.led.contains_key(&report.partition));
        findings::of_topic(holding, &own, now_ms).into_iter().for_each(|one| found.add(one));
        let mut tally = earlier.remove(&holding.id).unwrap_or_default();
        topics.push(tally.advance(holding, &own, now_ms));
        tallies.insert(holding.id, tally);
    }
    SchedulerSurvey { findings: found, topics, omitted_topics: 0 }
}
