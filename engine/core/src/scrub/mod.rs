//! Finds and records damage. Readers only suspect it: the scrubber reads the device again, and
//! records the exact ranges in their logs. It also serves requests to verify a log.

pub mod schedule;
mod task;

use std::collections::{BTreeMap, VecDeque};

use crate::finding::{Finding, Findings};
use crate::id::{EffectId, Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::event::Outcome;
use crate::io::message::{Answer, Message, OwnerCall};
use crate::io::verify::{DamageNotice, Verify};
use crate::log::{Damage, Log};
use crate::partition::Partitions;
use crate::storage::{LogSlot, Storage};
use task::Task;

/// Requests that run at once. One scan of the shard's own runs beside them.
const RUNNING_CALLS: usize = 3;

/// Milliseconds until damage is read again, doubled from the first to the last. A device may
/// recover, and an operator may restore a file.
const RECHECK_MS: (u64, u64) = (1_000, 600_000);

/// A shard's verifications, and its list of damaged logs.
#[derive(Debug, Default)]
pub(crate) struct Scrubber {
    running: Vec<Task>,
    calls: VecDeque<Task>,
    rechecks: VecDeque<Task>,
    /// Logs that had damage at their last check, with the time of the next and the pause before it.
    damaged: BTreeMap<LogSlot, (Instant, u64)>,
    due: Option<Instant>,
}

impl Scrubber {
    /// The online logs that have damage.
    pub(crate) fn damaged<'a>(
        &'a self,
        storage: &'a Storage,
    ) -> impl Iterator<Item = (LogSlot, &'a Log)> {
        let logs = self.damaged.keys().filter_map(|slot| Some((*slot, storage.log(*slot).ok()?)));
        logs.filter(|(_, log)| log.damage().next().is_some())
    }

    pub(crate) fn on_call(
        &mut self,
        call: OwnerCall,
        verify: Verify,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        let Verify { partition, from, until, max_bytes, .. } = verify;
        match partitions.slot(partition) {
            Some(slot) => {
                self.calls.push_back(Task::new(slot, Some(call), (from, until), max_bytes))
            }
            None => {
                let answer = Answer::Verify(Err(partitions.why_missing(partition)));
                cx.send(call.from, Message::Answer(call.id, answer));
            }
        }
    }

    pub(crate) fn awaits(&self, id: EffectId) -> bool {
        self.running.iter().any(|task| task.awaits(id))
    }

    /// One of its reads has ended. Returns the partition if the read has found damage.
    pub(crate) fn on_done(
        &mut self,
        id: EffectId,
        outcome: Outcome,
        storage: &mut Storage,
        cx: &mut Context<'_>,
    ) -> Option<TopicPartition> {
        let mut damaged = None;
        let task = self.running.iter_mut().find(|task| task.awaits(id)).expect("it is awaited");
        let due = cx.now.instant.plus_ms(RECHECK_MS.0);
        for (damage, is_new) in task.on_read(outcome, storage) {
            let log = storage.log(task.slot).expect("it was just scanned");
            if damage.until <= log.watermarks().log_start() {
                continue;
            }
            damaged = Some(log.partition());
            if is_new || !self.damaged.contains_key(&task.slot) {
                self.damaged.insert(task.slot, (due, RECHECK_MS.0));
                self.due = Some(self.due.map_or(due, |earlier| earlier.min(due)));
            }
            if is_new {
                let is_replicated = log.is_replicated();
                cx.notice(Notice::Damaged(Box::new(DamageNotice { damage, is_replicated })));
            }
        }
        damaged
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    /// Continues the running tasks, and starts others in place of those that have ended.
    pub(crate) fn end_of_turn(&mut self, storage: &mut Storage, cx: &mut Context<'_>) {
        if self.due.take_if(|due| *due <= cx.now.instant).is_some() && !storage.is_stopping() {
            self.queue_rechecks(storage, cx.now.instant);
        }
        self.running.retain_mut(|task| advance(task, storage, cx));
        while let Some(mut task) = self.next_task(storage) {
            if advance(&mut task, storage, cx) {
                self.running.push(task);
            }
        }
    }

    fn next_task(&mut self, storage: &mut Storage) -> Option<Task> {
        let calls = self.running.iter().filter(|task| task.call.is_some()).count();
        if calls < RUNNING_CALLS && !self.calls.is_empty() {
            return self.calls.pop_front();
        }
        if calls < self.running.len() {
            return None;
        }
        let scan = |(slot, from)| Task::new(slot, None, (from, Offset(i64::MAX)), u64::MAX);
        storage.next_suspect().map(scan).or_else(|| self.rechecks.pop_front())
    }

    fn queue_rechecks(&mut self, storage: &Storage, now: Instant) {
        let is_behind = !self.rechecks.is_empty();
        self.damaged.retain(|slot, (due, pause_ms)| {
            let ranges = || storage.log(*slot).into_iter().flat_map(Log::damage);
            if *due <= now && !is_behind {
                *pause_ms = RECHECK_MS.1.min(2 * *pause_ms);
                *due = now.plus_ms(*pause_ms);
                let recheck = |one: Damage| Task::new(*slot, None, (one.from, one.until), u64::MAX);
                self.rechecks.extend(ranges().map(recheck));
            }
            ranges().next().is_some()
        });
        let earliest = self.damaged.values().map(|(due, _)| *due).min();
        self.due = earliest.map(|due| due.max(now.plus_ms(RECHECK_MS.0)));
    }

    /// Adds a finding for each damaged range.
    pub(crate) fn report(&self, storage: &Storage, findings: &mut Findings, cx: &Context<'_>) {
        let all = Vec::from_iter(self.damaged(storage).flat_map(|(_, log)| {
            log.damage().map(|damage| DamageNotice { damage, is_replicated: log.is_replicated() })
        }));
        findings.add_all(all.iter().map(|notice| {
            let partition = notice.damage.segment.partition;
            let remedy = notice.remedy(cx.placement.image());
            Finding::fault("segment_damaged", notice.problem(), remedy).of(partition)
        }));
    }
}

/// Lets a task take a step, and answers its call at the end. Returns whether the task goes on.
fn advance(task: &mut Task, storage: &mut Storage, cx: &mut Context<'_>) -> bool {
    let Some(result) = task.advance(storage, cx).transpose() else { return true };
    if let Some(call) = task.call {
        cx.send(call.from, Message::Answer(call.id, Answer::Verify(result)));
    }
    false
}
