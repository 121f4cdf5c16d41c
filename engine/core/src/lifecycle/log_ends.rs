//! Reports the log ends of partitions without a leader, so that the controller can compare them.
//!
//! A pass over changed topics finds those partitions in pieces. The shards look up the logs of one
//! piece, a heartbeat carries the result, and its response starts the next piece.

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;

use crate::id::{Instant, LeaderEpoch, Offset, TopicPartition};
use crate::io::lifecycle::LifecycleMessage;
use crate::io::log_end::{LogEnd, REPORTED_EPOCHS};
use crate::io::message::Message;
use crate::lifecycle::walk::{Visit, Walk};
use crate::lifecycle::{Action, Step};
use crate::metadata::Image;
use crate::metadata::image::PartitionState;
use crate::metadata::record::BrokerId;
use crate::partition::Partitions;

/// Partitions and topics that one step looks at.
const PIECE: usize = if cfg!(test) { 3 } else { 1_024 };

/// Log ends in one heartbeat.
const AT_ONCE: usize = if cfg!(test) { 2 } else { 256 };

/// Milliseconds between two passes, for each piece of a pass but the first.
const PAUSE_MS: u64 = 2;

/// Milliseconds before the next search for a log that was offline, or between two shards.
const RETRY_MS: u64 = 500;

/// A replica that is unverified, or whose partition has no leader.
#[derive(Clone, Copy, Debug, Default)]
struct Tracked {
    /// Whether it owes its eligibility to an earlier process, so that its files may have changed.
    is_unverified: bool,
    /// The round and the leader epoch of its last report.
    reported: Option<(u64, LeaderEpoch)>,
}

#[derive(Debug)]
struct Pass {
    pieces: u64,
    /// The previous pass's replicas that this one has not reached; `None` in the first pass.
    previous: Option<BTreeMap<TopicPartition, Tracked>>,
}

/// The reports of one broker.
#[derive(Debug, Default)]
pub(super) struct LogEnds {
    tracked: BTreeMap<TopicPartition, Tracked>,
    walk: Walk,
    pass: Option<Pass>,
    /// The round and the version of the topics when the last pass began.
    scanned: Option<(u64, u64)>,
    idle_until: Instant,
    retry_at: Option<Instant>,
    /// Counts how often the controller has lost the reports.
    round: u64,
    activation: Option<Offset>,
    /// The logs that the shards were asked for, and the shards that have yet to answer.
    wanted: usize,
    awaited: usize,
    found: Vec<LogEnd>,
    /// Whether the last heartbeat has carried `found`.
    is_sent: bool,
}

impl LogEnds {
    /// The log ends for the next heartbeat.
    pub(super) fn unsent(&self) -> &[LogEnd] {
        if self.awaited == 0 { &self.found } else { &[] }
    }

    /// Reports everything again.
    pub(super) fn start_over(&mut self) {
        self.round += 1;
    }

    pub(super) fn on_sent(&mut self, sent: &[LogEnd]) {
        self.is_sent = !sent.is_empty();
    }

    pub(super) fn on_reply(&mut self, activation: Option<Offset>) {
        if take(&mut self.is_sent) {
            self.found = Vec::new();
        }
        if std::mem::replace(&mut self.activation, activation) != activation {
            self.start_over();
        }
    }

    /// Takes one shard's answer.
    pub(super) fn on_found(&mut self, found: Vec<LogEnd>, now: Instant) {
        for log in found {
            let tracked = self.tracked.get_mut(&log.partition).expect("the log was asked for");
            tracked.reported = Some((self.round, log.leader_epoch));
            // A log that passes between shards may be found twice.
            if self.found.iter().all(|other| other.partition != log.partition) {
                self.found.push(LogEnd { has_stayed_up: !tracked.is_unverified, ..log });
            }
        }
        self.awaited -= 1;
        if self.awaited == 0 && self.found.len() < self.wanted {
            self.retry_at = Some(now.plus_ms(RETRY_MS));
        }
    }

    /// Every shard has applied `image`, which has the registration of this process.
    pub(super) fn advance(
        &mut self,
        image: &Arc<Image>,
        broker: BrokerId,
        shards: usize,
        step: &mut Step,
    ) {
        if self.awaited > 0 || !self.found.is_empty() {
            return;
        }
        let Some(mut pass) = self.pass.take().or_else(|| self.begin(image, step)) else { return };
        let wanted = self.next_piece(&mut pass, broker);
        if !wanted.is_empty() {
            (self.wanted, self.awaited) = (wanted.len(), shards);
            let message = LifecycleMessage::FindLogEnds(wanted.into());
            step.actions.push(Action::Broadcast(Message::Lifecycle(message)));
        }
        self.idle_until = step.now.plus_ms(pass.pieces * PAUSE_MS);
        if !self.walk.is_complete() {
            self.pass = Some(Pass { pieces: pass.pieces + 1, ..pass });
            step.wake_at(step.now);
        } else if pass.pieces > 0 {
            // The need for another pass may have arisen meanwhile.
            step.wake_at(self.idle_until);
        }
    }

    fn begin(&mut self, image: &Arc<Image>, step: &mut Step) -> Option<Pass> {
        let current = (self.round, image.topics_version());
        let is_needed =
            self.scanned != Some(current) || self.retry_at.is_some_and(|at| step.is_due(at));
        (is_needed && step.is_due(self.idle_until)).then(|| {
            self.retry_at = None;
            self.walk.begin(image);
            Pass {
                pieces: 0,
                previous: self.scanned.replace(current).map(|_| take(&mut self.tracked)),
            }
        })
    }

    fn next_piece(
        &mut self,
        pass: &mut Pass,
        broker: BrokerId,
    ) -> Vec<(TopicPartition, LeaderEpoch)> {
        let mut wanted = Vec::new();
        for _ in 0..PIECE {
            let (topic, index) = match self.walk.step() {
                Some(Visit::Current(topic, index)) => (topic, index),
                Some(Visit::Outdated(..) | Visit::Between) => continue,
                None => break,
            };
            let partition = TopicPartition { topic: topic.id, index };
            let state = topic.partition(index).expect("a partition of the topic");
            if !state.replicas.contains(&broker) {
                continue;
            }
            let known = match &mut pass.previous {
                Some(previous) => previous.remove(&partition).unwrap_or_default(),
                None => Tracked { is_unverified: true, reported: None },
            };
            let is_unverified = known.is_unverified && awaits_election(broker, &state);
            let is_compared = state.leader == BrokerId::NONE && state.replicas.len() > 1;
            if is_compared && known.reported != Some((self.round, state.epochs.leader)) {
                wanted.push((partition, state.epochs.leader));
            }
            if is_unverified || is_compared {
                self.tracked.insert(partition, Tracked { is_unverified, ..known });
                self.walk.revisit(partition);
            }
            if wanted.len() == AT_ONCE {
                break;
            }
        }
        wanted
    }
}

/// Whether a replica may become the leader without having caught up with one.
fn awaits_election(broker: BrokerId, state: &PartitionState<'_>) -> bool {
    state.leader == BrokerId::NONE || state.eligible_leaders.contains(&broker)
}

/// One shard's answer to [`LifecycleMessage::FindLogEnds`].
pub(crate) fn find_log_ends(
    wanted: &[(TopicPartition, LeaderEpoch)],
    partitions: &Partitions,
) -> Vec<LogEnd> {
    let find = |&(partition, leader_epoch): &(TopicPartition, LeaderEpoch)| {
        let log = partitions.follower_log(partition)?;
        let written = log.epochs.all().partition_point(|(_, start)| *start < log.end);
        let mut epochs =
            log.epochs.all()[written.saturating_sub(REPORTED_EPOCHS)..written].to_vec();
        // A tiered log may not know its log start offset, or have the epochs of remote records.
        let is_emptied = log.local_start == log.end && written == 0;
        epochs.extend(log.epochs.last_deleted().filter(|_| is_emptied).zip(Some(log.end)));
        Some(LogEnd {
            partition,
            leader_epoch,
            end: log.end,
            high_watermark: log.high_watermark.min(log.end),
            epochs,
            has_stayed_up: false,
        })
    };
    wanted.iter().filter_map(find).collect()
}
