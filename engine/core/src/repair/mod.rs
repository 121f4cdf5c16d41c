//! Repairs damaged logs from their other replicas, one segment of a shard at a time. A damaged
//! replica declines leadership, but stays in the ISR and serves its sound batches, so replicas with
//! damage in different places repair each other. The object store supplies what no replica has.
//!
//! - `case`: the methods and retries of one log
//! - `attempt`: the I/O of one rewrite
//! - `peers`: the fetches

mod attempt;
mod case;
mod peers;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::finding::{Finding, Findings};
use crate::id::{EffectId, Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::event::Event;
use crate::io::message::{Answer, METADATA_SHARD, Message, OwnerCall};
use crate::io::notice::repair::{Obstacle, RepairNotice};
use crate::lanes::{Outlook, is_redundant};
use crate::log::{Damage, Log, ReadError};
use crate::metadata::record::BrokerId;
use crate::metadata::replica_defaults;
use crate::partition::{Partitions, lost_replicas};
use crate::rewrite::PIECE_BYTES;
use crate::settings::cluster::{ClusterSettings, has_corelog_controllers};
use crate::storage::{LogSlot, Storage};
use attempt::{Attempt, Progress};
use case::{Case, Failed, Skip};
use peers::Peer;

/// Milliseconds between two checks of a log that waits for its storage, for another replica, and
/// for a download.
const STORAGE_POLL_MS: u64 = 50;
const PEER_POLL_MS: u64 = 1_000;
const DOWNLOAD_POLL_MS: u64 = 10;
/// Logs that one step checks.
const PIECE: usize = 64;

#[derive(Clone, Copy, Debug)]
enum Wait {
    Effect(EffectId),
    /// The batches from an offset on, and the time of the next poll.
    Download(Offset, Instant),
}

/// The damaged logs of a shard.
#[derive(Debug, Default)]
pub(crate) struct Repairs {
    cluster: Option<Arc<ClusterSettings>>,
    cases: BTreeMap<LogSlot, Case>,
    /// The next check of each case but the running one.
    timers: BTreeSet<(Instant, LogSlot)>,
    /// The attempt, its start, and what it waits for.
    running: Option<(Attempt, Instant, Wait)>,
    /// The requests to skip damage that are not answered.
    calls: BTreeMap<OwnerCall, LogSlot>,
    /// Failed rounds of blocked repairs, which the followers have yet to hear of.
    blocked: VecDeque<(TopicPartition, Outlook)>,
}

impl Repairs {
    pub(crate) fn new(cluster: Option<Arc<ClusterSettings>>) -> Repairs {
        Repairs { cluster, ..Repairs::default() }
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let poll = match self.running {
            Some((.., Wait::Download(_, at))) => Some(at),
            _ => None,
        };
        self.timers.first().map(|(at, _)| *at).into_iter().chain(poll).min()
    }

    pub(crate) fn next_blocked(&mut self) -> Option<(TopicPartition, Outlook)> {
        self.blocked.pop_front()
    }

    /// Whether an event ends the effect in flight.
    pub(crate) fn awaits(&self, event: &Event) -> bool {
        let Some((.., Wait::Effect(awaited))) = &self.running else { return false };
        matches!(event, Event::Done(id, _) | Event::Finished(id, _) | Event::Peer(id, _)
            if id == awaited)
    }

    /// A scan has found damage in a log.
    pub(crate) fn on_damage(
        &mut self,
        partition: TopicPartition,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        if let Some(slot) = partitions.online(partition)
            && (self.cluster.is_some() || partitions.remote_reads().is_some())
            && partition != TopicPartition::METADATA
            && !self.cases.contains_key(&slot)
        {
            self.cases.insert(slot, Case::new(partition));
            self.schedule(slot, cx.now.instant);
        }
    }

    /// The operator allows dropping the known damage of a log, unless another replica repairs it.
    pub(crate) fn on_skip(
        &mut self,
        (call, partition): (OwnerCall, TopicPartition),
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        let slot = partitions.slot(partition).ok_or(ReadError::NotLeader);
        let (slot, log) = match slot.and_then(|slot| Ok((slot, partitions.storage().log(slot)?))) {
            Ok(found) => found,
            Err(error) => return answer(call, vec![Err(error)], cx),
        };
        let case = self.cases.entry(slot).or_insert_with(|| Case::new(partition));
        case.skip.segments.extend(log.damage().map(|damage| damage.segment));
        case.skip.calls.push(call);
        self.calls.insert(call, slot);
        if self.running.as_ref().is_none_or(|(attempt, ..)| attempt.slot() != slot) {
            self.schedule(slot, cx.now.instant);
        }
    }

    /// Nobody waits for a call any more. A skip continues.
    pub(crate) fn on_cancel(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        if let Some(slot) = self.calls.remove(&call) {
            self.case(slot).skip.calls.retain(|other| *other != call);
            answer(call, Vec::new(), cx);
        }
    }

    pub(crate) fn on_tick(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        self.poll_download(partitions, cx);
        for _ in 0..PIECE {
            let due = self.timers.first().filter(|(at, _)| *at <= cx.now.instant);
            let Some(&(_, slot)) = due else { return };
            self.timers.pop_first();
            if let Some(wait_ms) = self.check(slot, partitions, cx) {
                self.schedule(slot, cx.now.instant.plus_ms(wait_ms));
            }
        }
    }

    fn poll_download(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        let Some((.., Wait::Download(offset, at))) = self.running else { return };
        let Some((mut attempt, since, _)) = self.running.take_if(|_| at <= cx.now.instant) else {
            return;
        };
        let partition = self.case(attempt.slot()).partition;
        let reads = partitions.remote_reads_mut().expect("only a shard with a store downloads");
        let result = reads.copy(partition, (offset, PIECE_BYTES), cx);
        let storage = partitions.storage_mut();
        let step = attempt.on_download((offset, result), storage, cx);
        self.settle((attempt, since), step, storage, cx);
    }

    /// Takes an event that it [`awaits`](Self::awaits).
    pub(crate) fn on_event(
        &mut self,
        event: Event,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let (mut attempt, since, _) = self.running.take().expect("the event is awaited");
        let storage = partitions.storage_mut();
        let step = attempt.on_event(event, storage, cx);
        self.settle((attempt, since), step, storage, cx);
    }

    pub(crate) fn add_findings(&self, findings: &mut Findings, cx: &Context<'_>) {
        let blocked = self.cases.values().filter_map(|case| {
            let (obstacle, image) = (case.blocked.as_ref()?, cx.placement.image());
            Some((case.partition, image.topic_by_id(case.partition.topic)?, obstacle))
        });
        findings.add_all(Vec::from_iter(blocked).into_iter().map(
            |(partition, topic, obstacle)| {
                let problem = format!("the damaged replica cannot be repaired: {obstacle}");
                let remedy = obstacle.remedy(&topic.name, partition.index.0);
                Finding::fault("repair_blocked", problem, remedy).of(partition)
            },
        ));
    }

    fn case(&mut self, slot: LogSlot) -> &mut Case {
        self.cases.get_mut(&slot).expect("a case outlives its timer, calls and attempt")
    }

    fn schedule(&mut self, slot: LogSlot, at: Instant) {
        if let Some(before) = self.case(slot).due.replace(at) {
            self.timers.remove(&(before, slot));
        }
        self.timers.insert((at, slot));
    }

    /// Advances a case. Returns the milliseconds until its next check, if it must wait.
    fn check(
        &mut self,
        slot: LogSlot,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) -> Option<u64> {
        let partition = self.case(slot).partition;
        if self.case(slot).has_failed() {
            partitions.delete_damage_that_followers_deleted(slot);
        }
        let log = partitions.storage().log(slot);
        if log.is_ok_and(Log::has_replaced) {
            return Some(STORAGE_POLL_MS);
        }
        let is_damaged = log.is_ok_and(|log| log.damage().next().is_some());
        let has_store = log.is_ok_and(|log| partitions.store_may_have(log));
        // Without another replica, an attempt is futile unless the store may have a damaged offset.
        let is_stored = log.is_ok_and(|log| {
            log.damage()
                .any(|one| partitions.store_may_repair(log, one.from.max(log.local_start())))
        });
        if self.report(slot, log, cx) || (log.is_ok() && !is_damaged) {
            // A follower whose truncation has failed, or a coordinator, tries again.
            partitions.announce_role(slot);
        }
        if self.cluster.is_some() {
            // Repeated, since the log's previous shard may withdraw its own message late.
            cx.send(METADATA_SHARD, Message::DeclineLeadership(partition, is_damaged));
        }
        let may_skip = !self.case(slot).skip.segments.is_empty();
        if !is_damaged || (self.cluster.is_none() && !has_store && !may_skip) {
            self.cases.remove(&slot);
            return None;
        }
        let peers = Peer::all(partition, self.cluster.as_deref(), cx);
        if cx.is_fenced || (peers.is_empty() && !is_stored && !may_skip) {
            return Some(PEER_POLL_MS);
        }
        let storage = partitions.storage_mut();
        if self.running.is_some() || !storage.is_free(slot) {
            return Some(STORAGE_POLL_MS.max(self.cases.len() as u64));
        }
        match self.case(slot).begin(slot, (peers, has_store), storage, cx) {
            Ok(None) => return Some(STORAGE_POLL_MS),
            Ok(Some(mut attempt)) => {
                let step = attempt.advance(storage, cx);
                self.settle((attempt, cx.now.instant), step, storage, cx);
            }
            Err(obstacle) => {
                let failure =
                    Failed { obstacle, took_ms: 0, is_unproven: false, has_heard_all: false };
                self.fail(slot, failure, storage, cx);
            }
        }
        None
    }

    /// Answers finished skips, and logs a repair that has become durable. Returns whether there was
    /// such a repair.
    fn report(
        &mut self,
        slot: LogSlot,
        log: Result<&Log, ReadError>,
        cx: &mut Context<'_>,
    ) -> bool {
        let case = self.case(slot);
        let notice = case.unrecorded.take().filter(|_| log.is_ok());
        if let Some(RepairNotice::Skipped(_, ranges)) = &notice {
            case.skip.dropped += ranges.iter().map(|one| one.end.0 - one.start.0).sum::<i64>();
        }
        let is_repaired = notice.is_some();
        cx.fx.notices.extend(notice.map(|notice| Notice::Repair(case.partition, notice)));
        let is_pending = |damage: Damage| case.skip.segments.contains(&damage.segment);
        if !log.is_ok_and(|log| log.damage().any(is_pending)) {
            let Skip { calls, dropped, .. } = std::mem::take(&mut case.skip);
            for call in calls {
                self.calls.remove(&call);
                answer(call, vec![log.map(|_| Offset(dropped))], cx);
            }
        }
        is_repaired
    }

    fn settle(
        &mut self,
        (attempt, since): (Attempt, Instant),
        step: Result<Progress, Obstacle>,
        storage: &mut Storage,
        cx: &mut Context<'_>,
    ) {
        let (slot, now) = (attempt.slot(), cx.now.instant);
        match step {
            Ok(Progress::Awaits(id)) => self.running = Some((attempt, since, Wait::Effect(id))),
            Ok(Progress::Downloads(offset)) => {
                let wait = Wait::Download(offset, now.plus_ms(DOWNLOAD_POLL_MS));
                self.running = Some((attempt, since, wait));
            }
            Ok(Progress::Replaced(notice)) => {
                self.case(slot).on_replaced(notice);
                self.schedule(slot, now);
            }
            Err(obstacle) => {
                let (took_ms, is_unproven) = (now.ms_since(since), attempt.is_unproven());
                let has_heard_all = attempt.has_heard_all(cx);
                attempt.abandon(storage, cx);
                self.fail(
                    slot,
                    Failed { obstacle, took_ms, is_unproven, has_heard_all },
                    storage,
                    cx,
                );
            }
        }
    }

    fn fail(
        &mut self,
        slot: LogSlot,
        failure: Failed,
        storage: &mut Storage,
        cx: &mut Context<'_>,
    ) {
        if let Obstacle::MoreDamage(offset) = failure.obstacle {
            storage.suspect(slot, offset);
        }
        let case = self.case(slot);
        let (partition, was_blocked) = (case.partition, case.blocked.is_some());
        let (wait_ms, outlook) = case.on_failed(failure);
        if let Some(obstacle) = &case.blocked {
            if !was_blocked {
                cx.notice(Notice::Repair(partition, RepairNotice::Blocked(obstacle.clone())));
            }
            if let Obstacle::NoCopy(offset) | Obstacle::Compacted(offset) = *obstacle
                && case.has_heard_all
                && let Ok(log) = storage.log_mut(slot)
            {
                log.note_beyond_repair(offset);
            }
            if storage.log(slot).is_ok_and(|log| needs_rebuild(log, obstacle, cx)) {
                storage.fail_log(slot, cx);
            } else if let Some(outlook) = outlook {
                self.blocked.push_back((partition, outlook));
            }
        }
        self.schedule(slot, cx.now.instant.plus_ms(wait_ms));
    }
}

/// Whether a replica is stuck with records that may never have been committed, and that no other
/// replica has. A follower cannot truncate them, and a leader's followers cannot pass them.
fn needs_rebuild(log: &Log, obstacle: &Obstacle, cx: &Context<'_>) -> bool {
    let (image, own, high) =
        (cx.placement.image(), cx.placement.broker(), log.high_watermark_offset());
    let Some(mut state) = image.partition(log.partition()) else { return false };
    let is_uncommitted = match obstacle {
        Obstacle::Undecided if state.leader != own => high < log.watermarks().end().offset,
        Obstacle::Undecided | Obstacle::NoCopy(_) | Obstacle::Compacted(_) => {
            log.damage().any(|damage| damage.until > high)
        }
        _ => false,
    };
    // The others must be able to elect a leader cleanly, and this replica must leave the ELR.
    let lost = lost_replicas(&cx.placement, log.partition());
    let is_up = |id: &&BrokerId| {
        **id != own && !lost.contains(id) && image.broker(**id).is_some_and(|one| !one.is_fenced)
    };
    let has_candidate = state.isr.iter().chain(state.eligible_leaders).any(|id| is_up(&id));
    let mut needed = log.config().min_isr.unwrap_or(replica_defaults::min_isr_of(&state)) as usize;
    if has_corelog_controllers(image) {
        // They drop an offline replica from the ELR. Apache's wait for a sufficient ISR.
        needed = needed.min(state.replicas.len() - 1);
        state.eligible_leaders = &[];
    }
    let has_successor = has_candidate && state.replicas.iter().filter(is_up).count() >= needed;
    is_uncommitted && if state.leader == own { has_successor } else { is_redundant(own, state) }
}

fn answer(call: OwnerCall, results: Vec<Result<Offset, ReadError>>, cx: &mut Context<'_>) {
    cx.send(call.from, Message::Answer(call.id, Answer::Delete(results)));
}
