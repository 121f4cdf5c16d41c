//! The log ends that brokers have reported to this leader, and how long each partition has waited.
//! A new leader begins without any: brokers report again, and the waits start over.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::node::Context;
use super::sessions::tick_ms;
use crate::finding::{Finding, Findings};
use crate::id::{Instant, TopicPartition};
use crate::io::log_end::LogEnd;
use crate::metadata::Image;
use crate::metadata::image::RegisteredBroker;
use crate::metadata::record::BrokerId;
use crate::quorum::notice::{ControllerNotice, PartitionNotice};
use crate::quorum::partitions::{Comparison, Verdict};

/// Comparisons in one decision.
const PIECE: usize = if cfg!(test) { 4 } else { 2_000 };

/// Milliseconds for which an unconfirmed election stays a finding.
const SHOWN_MS: u64 = 3_600_000;

/// The most such findings. Each stands for one decision.
const SHOWN: usize = 16;

/// The comparisons of all partitions.
#[derive(Debug, Default)]
pub(super) struct Comparisons {
    open: BTreeMap<TopicPartition, Comparison>,
    /// The open ones that have yet to be decided in this sweep.
    due: BTreeSet<TopicPartition>,
    /// The open ones that have a candidate: until when they wait, and for which brokers.
    waiting: BTreeMap<TopicPartition, (Instant, Vec<BrokerId>)>,
    /// Until when each broker counts as being in the middle of its reports.
    reporting: BTreeMap<BrokerId, Instant>,
    unconfirmed: VecDeque<(Instant, PartitionNotice)>,
}

impl Comparisons {
    /// Takes the reports of a heartbeat. Returns whether any comparison is due.
    pub(super) fn on_heartbeat(
        &mut self,
        broker: &RegisteredBroker,
        logs: &[LogEnd],
        image: &Image,
        cx: &Context<'_>,
    ) -> bool {
        if !logs.is_empty() {
            self.reporting.insert(broker.id, cx.now.instant.plus_ms(cx.settings.short_session_ms));
        }
        for log in logs {
            let is_current = image.partition(log.partition).is_some_and(|state| {
                (state.leader, state.epochs.leader) == (BrokerId::NONE, log.leader_epoch)
                    && state.replicas.contains(&broker.id)
            });
            if is_current {
                let open = self.open.entry(log.partition).or_default();
                if open.leader_epoch != log.leader_epoch {
                    *open = Comparison { leader_epoch: log.leader_epoch, ..Comparison::default() };
                    self.waiting.remove(&log.partition);
                }
                open.logs.retain(|(id, ..)| *id != broker.id);
                open.logs.push((broker.id, broker.epoch, log.clone()));
                self.due.insert(log.partition);
            }
        }
        if broker.is_fenced && image.broker(broker.id).is_some_and(RegisteredBroker::is_active) {
            self.due = self.open.keys().copied().collect();
        }
        !self.due.is_empty()
    }

    /// Takes the comparisons of the next decision, which [`Self::on_decided`] gets back.
    pub(super) fn take_piece(&mut self, now: Instant) -> Vec<(TopicPartition, Comparison)> {
        if self.due.is_empty() {
            self.due = self.open.keys().copied().collect();
        }
        self.reporting.retain(|_, until| *until > now);
        let due = std::iter::from_fn(|| self.due.pop_first()).take(PIECE);
        Vec::from_iter(due.map(|id| {
            let open = self.open.remove(&id).expect("a due one is open");
            // A broker with very many partitions may not have come to this one yet.
            let is_coming = |broker: &BrokerId| {
                self.reporting.contains_key(broker) && open.logs.iter().all(|one| one.0 != *broker)
            };
            let expired = self.waiting.get(&id).filter(|(until, _)| *until <= now);
            let is_overdue = expired.is_some_and(|(_, brokers)| !brokers.iter().any(is_coming));
            (id, Comparison { is_overdue, ..open })
        }))
    }

    /// There are no verdicts if the decision was dropped. Returns when the next one is due.
    pub(super) fn on_decided(
        &mut self,
        piece: Vec<(TopicPartition, Comparison)>,
        verdicts: Vec<Verdict>,
        image: &Image,
        cx: &mut Context<'_>,
    ) -> Option<Instant> {
        self.report(piece.iter().map(|(id, _)| *id).zip(&verdicts), image, cx);
        let (now, mut verdicts) = (cx.now.instant, verdicts.into_iter());
        for (id, comparison) in piece {
            let until = self.waiting.remove(&id).map(|(until, _)| until);
            match verdicts.next() {
                Some(Verdict::Outdated | Verdict::Elected { .. }) => continue,
                Some(Verdict::Waiting(brokers)) => {
                    let until = until.unwrap_or(now.plus_ms(cx.settings.comparison_timeout_ms));
                    self.waiting.insert(id, (until, brokers));
                }
                Some(Verdict::NoCandidate) | None => {}
            }
            self.open.insert(id, comparison);
        }
        let ms = if self.due.is_empty() { tick_ms(cx.settings).min(500) } else { 1 };
        (!self.open.is_empty()).then(|| now.plus_ms(ms))
    }

    fn report<'a>(
        &mut self,
        verdicts: impl Iterator<Item = (TopicPartition, &'a Verdict)>,
        image: &Image,
        cx: &mut Context<'_>,
    ) {
        let (mut unconfirmed, mut by_stale) = (None, BTreeMap::new());
        for (id, verdict) in verdicts {
            let Verdict::Elected { leader, missing, stale } = verdict else { continue };
            if let Some(missing) = missing.first() {
                unconfirmed.get_or_insert((0, id, *leader, *missing)).0 += 1;
            }
            if let Some(stale) = stale {
                by_stale.entry(*stale).or_insert((0, id)).0 += 1;
            }
        }
        let name = |id: TopicPartition| {
            let topic = image.topic_by_id(id.topic).expect("the partition has a leader");
            format!("{}-{}", topic.name, id.index.0)
        };
        for (broker, (count, id)) in by_stale {
            let notice = PartitionNotice::Stale(broker, count, name(id));
            cx.notice(ControllerNotice::Partitions(notice));
        }
        if let Some((partitions, id, leader, missing)) = unconfirmed {
            let first = name(id);
            let notice = PartitionNotice::Unconfirmed { partitions, first, leader, missing };
            cx.node.counters.unconfirmed_elections += partitions as u64;
            self.unconfirmed.push_front((cx.now.instant.plus_ms(SHOWN_MS), notice.clone()));
            self.unconfirmed.truncate(SHOWN);
            cx.notice(ControllerNotice::Partitions(notice));
        }
    }

    pub(super) fn add_findings(&self, findings: &mut Findings, now: Instant) {
        findings.add_all(self.waiting.iter().map(|(id, (until, brokers))| {
            let brokers = Vec::from_iter(brokers.iter().map(|id| id.0.to_string())).join(", ");
            let problem = format!(
                "no in-sync replica has stayed up; the election waits for the log of broker(s) \
                 {brokers}, for at most {} s more (`log.comparison.timeout.ms`)",
                (*until).max(now).ms_since(now).div_ceil(1_000)
            );
            Finding::fault("election_waiting", problem, "start the missing brokers").of(*id)
        }));
        for (_, notice) in self.unconfirmed.iter().filter(|(until, _)| *until > now) {
            let remedy = "if you doubt the leader's disk, copy the other broker's data directories \
                          before you start it";
            findings.add(Finding::note("election_unconfirmed", notice.to_string(), remedy));
        }
    }
}
