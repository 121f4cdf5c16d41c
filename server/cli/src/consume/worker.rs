//! `corelog consume --share-group`: takes records from a queue, and acknowledges each.

use std::io::{self, Write};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use corelog_client::blocking::{Acknowledgement, Delivery, ShareConsumer, ShareOptions};
use corelog_core::record::Record;
use corelog_core::record::batch::{FrameError, split};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use super::budget;
use super::job::{self, Job};
use super::printer::{Outcome, Printer};
use crate::client::Cluster;
use crate::failure::Failure;
use crate::output::counted;
use crate::progress;

const HEADING: &str = "Queues";
/// The flags that choose records, which a queue does itself. The flags that require `--share-group`
/// conflict with them too, or clap would waive that requirement.
const OF_READERS: [&str; 9] = [
    "from",
    "to",
    "filters",
    "partition",
    "newest",
    "oldest",
    "skip_offline",
    "isolation_level",
    "topic_id",
];
/// Records in one poll, unless a command is run for each.
const MAX_RECORDS: u64 = 500;
/// Also the time in which an idle worker notices a signal.
const MAX_WAIT: Duration = Duration::from_millis(500);
/// How often a worker looks after its lock and its heartbeat while a command runs.
const TICK: Duration = Duration::from_millis(100);
/// A lock is renewed so many times within its duration.
const RENEWALS: u32 = 3;

#[derive(Debug, Args)]
pub(super) struct WorkerArguments {
    /// Be a worker of this share group: wait for records, and accept each once it is printed. A new
    /// group begins where its share.auto.offset.reset says, by default at the end
    #[arg(long, value_name = "GROUP", help_heading = HEADING, conflicts_with_all = OF_READERS)]
    pub(super) share_group: Option<String>,
    /// Run this shell command for each record, with what would be printed as its input. Exit code 0
    /// accepts the record, 65 rejects it, and any other has it delivered again
    #[arg(long, value_name = "COMMAND", help_heading = HEADING)]
    #[arg(requires = "share_group", conflicts_with = "csv", conflicts_with_all = OF_READERS)]
    exec: Option<String>,
    /// End after this long without a record, such as 10s
    #[arg(long, value_name = "DURATION", help_heading = HEADING, conflicts_with_all = OF_READERS)]
    #[arg(requires = "share_group", value_parser = humantime::parse_duration)]
    idle: Option<Duration>,
}

/// A member of a share group, and what it does with records.
pub(super) struct Worker<'a, W> {
    consumer: ShareConsumer<Failure>,
    arguments: &'a WorkerArguments,
    topic: &'a str,
    printer: &'a mut Printer<W>,
    /// Records still to take.
    left: u64,
    is_stopped: Arc<AtomicBool>,
    /// The deliveries of the last poll whose locks need renewal, from the current one on.
    held: Vec<Delivery>,
    /// When those locks last began.
    locked_at: Instant,
}

impl<'a, W: Write> Worker<'a, W> {
    pub(super) fn new(
        cluster: Cluster,
        (group, topic): (&str, &'a str),
        arguments: &'a WorkerArguments,
        count: Option<u64>,
        printer: &'a mut Printer<W>,
    ) -> Worker<'a, W> {
        let options = ShareOptions {
            group: group.to_owned(),
            topics: vec![topic.to_owned()],
            max_records: 1,
            // A record that is acquired and not taken would lose one of its deliveries.
            is_exact: arguments.exec.is_some() || count.is_some(),
            max_bytes: ShareOptions::MAX_BYTES,
            max_wait: arguments.idle.map_or(MAX_WAIT, |idle| idle.min(MAX_WAIT)),
        };
        Worker {
            consumer: ShareConsumer::new(cluster, options),
            arguments,
            topic,
            printer,
            left: count.unwrap_or(u64::MAX),
            is_stopped: Arc::default(),
            held: Vec::new(),
            locked_at: Instant::now(),
        }
    }

    /// Works until the count, the idle time or a signal, and leaves the group.
    pub(super) fn run(mut self) -> Result<(), Failure> {
        // The first signal lets the current record finish, and the second ends the process.
        for signal in [SIGINT, SIGTERM] {
            flag::register_conditional_default(signal, self.is_stopped.clone())
                .and_then(|_| flag::register(signal, self.is_stopped.clone()))
                .map_err(|error| {
                    Failure::Declined(format!("signals cannot be received: {error}"))
                })?;
        }
        if self.arguments.exec.is_some() {
            progress::stop();
        }
        let worked = self.work();
        worked.and(self.consumer.close())
    }

    fn is_done(&self) -> bool {
        self.left == 0 || self.is_stopped.load(Ordering::Relaxed)
    }

    fn work(&mut self) -> Result<(), Failure> {
        let most = if self.arguments.exec.is_some() { 1 } else { MAX_RECORDS };
        let mut busy_at = Instant::now();
        while !self.is_done() {
            self.consumer.set_max_records(i32::try_from(self.left.min(most)).unwrap_or(1));
            let was_joining = self.consumer.awaits_assignment();
            let deliveries = self.consumer.poll(Instant::now())?;
            self.locked_at = Instant::now();
            if let Some(refusal) = self.consumer.take_refusal() {
                progress::warn(format_args!("records may be delivered again: {refusal}"));
            }
            for (at, delivery) in deliveries.iter().enumerate() {
                self.held = deliveries[at..].to_vec();
                self.take(delivery)?;
            }
            if !deliveries.is_empty() || was_joining {
                busy_at = Instant::now();
            } else if self.arguments.idle.is_some_and(|idle| busy_at.elapsed() >= idle) {
                break;
            }
            progress::set(format_args!("{} taken", counted(self.printer.read, "record")));
        }
        Ok(())
    }

    /// Acknowledges the records that it gets to. Closing the session releases the others.
    fn take(&mut self, delivery: &Delivery) -> Result<(), Failure> {
        let partition = delivery.partition;
        let bad = |offset, why: String| Failure::BadBatch { partition, offset, why };
        let mut next = delivery.ranges.first().map_or(0, |range| range.first);
        for batch in split(&delivery.batches) {
            let (header, batch) = match batch {
                Ok(whole) => whole,
                Err(FrameError::Truncated { .. }) => break,
                Err(error) => return Err(bad(next, error.to_string())),
            };
            let opened = budget::open(&header, &batch, next).map_err(|why| bad(next, why))?;
            let mut printed = Vec::new();
            for record in opened.records.iter().flat_map(|records| records.iter()) {
                let record = record.map_err(|error| bad(next, error.to_string()))?;
                let offset = record.offset.0;
                let Some(count) = delivery.delivery_count(offset) else { continue };
                // After a signal, acquired records are still printed, but no command is started.
                if self.left == 0 || self.arguments.exec.is_some() && self.is_done() {
                    return self.settle(delivery, printed);
                }
                printed.push((next..=offset - 1, Acknowledgement::Gap));
                printed.push((offset..=offset, self.process(partition, &record, count)?));
                next = offset.saturating_add(1);
                if self.arguments.exec.is_some() {
                    self.settle(delivery, std::mem::take(&mut printed))?;
                }
            }
            printed.push((next..=header.next_offset().0 - 1, Acknowledgement::Gap));
            next = next.max(header.next_offset().0);
            self.settle(delivery, printed)?;
        }
        self.consumer.acknowledge(delivery, next..=i64::MAX, Acknowledgement::Release);
        Ok(())
    }

    /// No record is accepted while it is only in the output's buffer.
    fn settle(
        &mut self,
        delivery: &Delivery,
        outcomes: Vec<(RangeInclusive<i64>, Acknowledgement)>,
    ) -> Result<(), Failure> {
        self.printer.out.flush()?;
        for (offsets, kind) in outcomes {
            self.consumer.acknowledge(delivery, offsets, kind);
        }
        Ok(())
    }

    fn process(
        &mut self,
        partition: i32,
        record: &Record<'_>,
        delivery_count: i16,
    ) -> Result<Acknowledgement, Failure> {
        let (offset, mut text) = (record.offset.0, Vec::new());
        self.left -= 1;
        self.printer.read += 1;
        let outcome = self.printer.renderer.write(&mut text, partition, record)?;
        if let Outcome::Undecodable(why) = outcome {
            self.printer.skip(partition, offset, &why)?;
            return Ok(Acknowledgement::Reject);
        }
        let Some(command) = &self.arguments.exec else {
            self.printer.line(&text)?;
            return Ok(Acknowledgement::Accept);
        };
        let origin = job::Origin { topic: self.topic, partition, offset, delivery_count };
        let job = Job::start(command, &origin, text).map_err(cannot_run)?;
        let mut renews = true;
        loop {
            if let Some(status) = job.wait(TICK) {
                return job::verdict(status.map_err(cannot_run)?, &origin);
            }
            // The command's result is worth waiting for, whatever happens to the lock.
            if renews && let Err(failure) = self.keep_locks(offset) {
                progress::warn(format_args!("{origin} may lose its lock: {failure}"));
                renews = false;
            }
        }
    }

    /// Renews the locks of the record at `offset`, and of those that wait behind it.
    fn keep_locks(&mut self, mut offset: i64) -> Result<(), Failure> {
        let now = Instant::now();
        if now - self.locked_at >= self.consumer.lock_duration() / RENEWALS {
            self.locked_at = now;
            for delivery in &self.held {
                self.consumer.renew(delivery, std::mem::take(&mut offset)..=i64::MAX)?;
            }
        }
        self.consumer.heartbeat(now)
    }
}

fn cannot_run(error: io::Error) -> Failure {
    Failure::Declined(format!("the command of --exec cannot be run: {error}"))
}
