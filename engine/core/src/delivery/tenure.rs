//! A share-partition lives from its load to the end of its leader epoch, or until it has neither a
//! session nor a record in back-off.
//!
//! The load fences the writes of earlier leaders. A handover has no new epoch and so no fence: it
//! waits until no write is in flight, and the state goes ahead of the log, with locks and pauses.

use crate::delivery::queue::{Queue, QueueId, lead};
use crate::delivery::waits::Validations;
use crate::delivery::{Delivery, Pending};
use crate::id::{LeaderEpoch, Offset, ShardId, Timestamp, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::message::{Call, Message};
use crate::io::request::{Lookup, LookupReader, Target};
use crate::io::share::{HandedQueue, ShareCall, ShareError, ShareRequest};
use crate::io::share_state::{StateResult, coordinator_of};
use crate::limits::Limit;
use crate::log::{Isolation, ReadError};
use crate::partition::Partitions;
use crate::share::ShareKey;
use crate::share::partition::SharePartition;
use crate::share::settings::OffsetReset;
use crate::share::state::{LogHistory, Reply, Request, StateError};

/// Loads of a shard in flight. They pile up while a share coordinator is unavailable.
const LOADS: usize = 16_384;

/// What a client learns of a share coordinator's error.
pub(super) fn error_of(error: StateError) -> ShareError {
    match error {
        StateError::FencedLeaderEpoch | StateError::FencedStateEpoch => {
            ShareError::Log(ReadError::NotLeader)
        }
        StateError::UnknownPartition => ShareError::Log(ReadError::UnknownPartition),
        error if error.is_retriable() => ShareError::CoordinatorUnavailable,
        _ => ShareError::StateRefused,
    }
}

impl Delivery {
    pub(super) fn find(&self, group: &str, partition: TopicPartition) -> Option<QueueId> {
        self.ids.get(&partition)?.get(group).copied()
    }

    fn all_of(&self, partition: TopicPartition) -> Vec<QueueId> {
        self.ids.get(&partition).map_or_else(Vec::new, |groups| groups.values().copied().collect())
    }

    /// The share-partition of the present leadership, if it is in memory.
    pub(super) fn current(
        &mut self,
        group: &str,
        partition: TopicPartition,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) -> Result<Option<QueueId>, ShareError> {
        match self.find(group, partition) {
            Some(id) if self.refresh(id, partitions, cx).is_ok() => Ok(Some(id)),
            _ => lead(partition, partitions).map(|_| None).map_err(ShareError::Log),
        }
    }

    /// The same, and starts the load if it is not.
    pub(super) fn open(
        &mut self,
        asked: &ShareCall,
        partition: TopicPartition,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) -> Result<QueueId, ShareError> {
        if let Some(id) = self.current(&asked.group, partition, partitions, cx)? {
            return Ok(id);
        }
        let (slot, leader_epoch) = lead(partition, partitions).map_err(ShareError::Log)?;
        let key = ShareKey { group: asked.group.clone(), partition };
        if self.orphans.contains(&(key.clone(), leader_epoch)) {
            return Err(ShareError::Log(ReadError::NotLeader));
        }
        if self.loads_in_flight >= LOADS {
            if let Some(coordinator) = coordinator_of(&key, cx.placement.image()) {
                cx.notice(Notice::LimitReached(coordinator, Limit::Backlog));
            }
            return Err(ShareError::CoordinatorUnavailable);
        }
        let log = partitions.storage().log(slot).map_err(ShareError::Log)?;
        let log = Some(LogHistory::new(log.epochs().all(), log.watermarks().end().offset));
        self.loads_in_flight += 1;
        let queue = self.insert(key.clone(), leader_epoch, cx);
        queue.slot = Some(slot);
        if !matches!(asked.request, ShareRequest::Load) {
            // The load is this member's validation.
            queue.members.insert(asked.member.clone(), (asked.session, cx.now.instant));
        }
        let (id, call) = (queue.id, cx.next_call());
        self.pending.insert(call, (id, Pending::Load));
        self.counts.loads += 1;
        let read = Request::Read { key, leader_epoch, log };
        cx.send(cx.shard, Message::Persist(call, Box::new(read)));
        Ok(id)
    }

    fn insert(&mut self, key: ShareKey, epoch: LeaderEpoch, cx: &Context<'_>) -> &mut Queue {
        self.serial += 1;
        let id = QueueId(self.serial);
        let before = self.ids.entry(key.partition).or_default().insert(key.group.clone(), id);
        assert!(before.is_none(), "{key} is loaded twice");
        let queue = Box::new(Queue::new((id, key), epoch, &self.settings, cx));
        self.queues.entry(id).or_insert(queue)
    }

    pub(super) fn on_loaded(
        &mut self,
        id: QueueId,
        result: StateResult,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        self.loads_in_flight -= 1;
        let Some(queue) = self.queues.get_mut(&id) else { return };
        let (start, batches) = match result {
            Ok(Reply::State { state_epoch, start, batches }) => {
                (queue.state_epoch, queue.validations.confirmed) =
                    (state_epoch, Some(cx.now.instant));
                (start, batches)
            }
            Ok(_) => return self.remove(id, ShareError::StateRefused, cx),
            Err(error) => return self.remove(id, error_of(error), cx),
        };
        if start >= Offset::ZERO {
            self.spent += batches.len() as u64 / 16;
            let state = queue.state.insert(SharePartition::load(start, &batches));
            state.begin_backoff(cx.now.instant, &queue.config);
            if !batches.is_empty() {
                // Only a summary has the count of finished records, which validations compare.
                queue.validations.request(Validations::NO_FETCH, cx.now.instant);
            }
            return;
        }
        // Only a member's fetch chooses a start offset.
        if queue.is_unused() {
            return self.remove(id, ShareError::NotLoaded, cx);
        }
        if self.refresh(id, partitions, cx).is_err() {
            return;
        }
        let queue = &self.queues[&id];
        let target = match queue.config.offset_reset {
            OffsetReset::Earliest => Target::Earliest,
            OffsetReset::Latest => Target::Latest,
            OffsetReset::ByDuration(ms) => {
                Target::At(Timestamp(cx.now.wall.0.saturating_sub_unsigned(ms).max(0)))
            }
        };
        let (partition, epoch) = (queue.key.partition, Some(queue.leader_epoch));
        let (isolation, reader) = (Isolation::ReadUncommitted, LookupReader::Consumer);
        let (lookup, call) =
            (Lookup { partition, epoch, target, isolation, reader }, cx.next_call());
        self.pending.insert(call, (id, Pending::Start(queue.readable)));
        cx.send(cx.shard, Message::Call(call, Call::Lookup(vec![lookup])));
    }

    /// The start offset that `share.auto.offset.reset` gives is found, or not.
    pub(super) fn on_start(
        &mut self,
        id: QueueId,
        start: Result<Offset, ReadError>,
        cx: &mut Context<'_>,
    ) {
        let Some(queue) = self.queues.get_mut(&id) else { return };
        match start {
            Ok(start) => queue.state = Some(SharePartition::new(start)),
            // Clients retry this error, but not those of a lookup.
            Err(_) => self.remove(id, ShareError::Log(ReadError::NotLeader), cx),
        }
    }

    /// Brings a share-partition up to date, or drops it if its leadership is over.
    pub(super) fn refresh(
        &mut self,
        id: QueueId,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) -> Result<(), ReadError> {
        let queue = self.queues.get_mut(&id).expect("the share-partition is in memory");
        let result = queue.refresh(&self.settings, partitions, cx);
        let awaits_log = queue.slot.is_none() && result == Err(ReadError::Moved);
        if let (Err(error), false) = (result, awaits_log) {
            self.remove(id, ShareError::Log(error), cx);
        }
        result
    }

    /// A partition has another role or epoch, or its log has come or gone.
    pub(crate) fn follow_role(
        &mut self,
        partition: TopicPartition,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        for id in self.all_of(partition) {
            // The share-partition is dropped if that fails.
            _ = self.refresh(id, partitions, cx);
            self.mark_ready(id);
            self.due = Some(cx.now.instant);
        }
    }

    /// A leader's log is truncated. Its share-partitions are read again, with the log's new end.
    pub(crate) fn forget_records(&mut self, partition: TopicPartition, cx: &mut Context<'_>) {
        for id in self.all_of(partition) {
            self.remove(id, ShareError::Log(ReadError::NotLeader), cx);
        }
    }

    /// Drops a share-partition. Its fetches and unconfirmed acknowledgements get `error`.
    pub(super) fn remove(&mut self, id: QueueId, error: ShareError, cx: &mut Context<'_>) {
        self.take(id, error, cx);
    }

    fn take(&mut self, id: QueueId, error: ShareError, cx: &mut Context<'_>) -> Option<Box<Queue>> {
        self.fail_waiters(id, error, cx);
        let mut queue = self.queues.remove(&id)?;
        queue.report_discards(true, &mut self.counts, cx);
        let groups = self.ids.get_mut(&queue.key.partition).expect("it is listed");
        groups.remove(&queue.key.group);
        if groups.is_empty() {
            self.ids.remove(&queue.key.partition);
        }
        if let Some(timer) = queue.timer {
            self.timers.remove(&(timer, id));
        }
        self.counts.cached_bytes -= queue.charged;
        self.unwatch(queue.reads.watch, cx);
        if queue.state.as_ref().is_some_and(SharePartition::is_writing) {
            self.orphans.insert((queue.key.clone(), queue.leader_epoch));
        }
        queue.writes.sent.append(&mut queue.writes.next);
        self.confirm(&queue.writes.sent, Err(error), cx);
        Some(queue)
    }

    /// Refuses further acknowledgements of a partition that is ready for its handover. Returns
    /// whether the earlier ones, and all writes, have ended.
    pub(crate) fn drain(&mut self, partition: TopicPartition) -> bool {
        let mut is_drained = true;
        for id in self.all_of(partition) {
            let queue = self.queues.get_mut(&id).expect("it is listed");
            queue.writes.is_draining = true;
            is_drained &= !queue.is_writing();
        }
        is_drained
    }

    /// Sends the drained share-partitions of a log that is about to follow them.
    pub(crate) fn hand_over(
        &mut self,
        partition: TopicPartition,
        to: ShardId,
        cx: &mut Context<'_>,
    ) {
        let handed = self.all_of(partition).into_iter().filter_map(|id| {
            let queue = *self.take(id, ShareError::Log(ReadError::Moved), cx)?;
            let Queue { key, leader_epoch, state_epoch, state, members, .. } = queue;
            let sessions = members.into_iter().map(|(member, known)| (member, known.0)).collect();
            Some(HandedQueue { key, leader_epoch, state_epoch, state: state?, sessions })
        });
        let handed: Vec<_> = handed.collect();
        if !handed.is_empty() {
            cx.send(to, Message::ShareHandover(handed));
        }
    }

    /// Share-partitions have come from another shard, and their log follows.
    pub(crate) fn on_handed(&mut self, handed: Vec<HandedQueue>, cx: &mut Context<'_>) {
        for HandedQueue { key, leader_epoch, state_epoch, mut state, sessions } in handed {
            assert!(!state.is_writing(), "{key} is handed over during a write");
            if let Some(stale) = self.find(&key.group, key.partition) {
                self.remove(stale, ShareError::Log(ReadError::Moved), cx);
            }
            let queue = self.insert(key, leader_epoch, cx);
            state.adapt_pauses(&queue.config);
            (queue.state_epoch, queue.state) = (state_epoch, Some(state));
            let now = cx.now.instant;
            queue
                .members
                .extend(sessions.into_iter().map(|(member, session)| (member, (session, now))));
            // A member may have waited for a validation at the other shard.
            queue.validations.request(0, now);
            let id = queue.id;
            self.mark_ready(id);
            self.due = Some(cx.now.instant);
        }
    }
}
