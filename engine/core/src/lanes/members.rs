//! The followed partitions of a shard: performs the steps of their followers, and chooses their
//! lanes.

use std::mem;

use crate::id::{CallId, Instant, LeaderEpoch, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::message::{Answer, Call, Message};
use crate::io::notice::lane::{FollowerEvent, FollowerFault, LaneNotice};
use crate::io::peer::LaneClass;
use crate::io::request::Deletion;
use crate::lanes::follower::{Follower, Step};
use crate::lanes::lane::{CLASSES, Lane, LaneKey};
use crate::lanes::roster::Turn;
use crate::lanes::untruncated::{Outlook, Remedy};
use crate::lanes::{Lanes, PIECE};
use crate::metadata::image::Reason;
use crate::metadata::record::BrokerId;
use crate::partition::Partitions;
use crate::replica::Role;

/// Milliseconds between two checks whether a new log start offset is durable.
const START_CHECK_MS: u64 = 100;

/// A followed partition.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) follower: Follower,
    pub(super) leader: BrokerId,
    pub(super) place: Place,
    /// The log start offset that the leader was told last.
    pub(super) reported_start: Offset,
    lag: u64,
    /// The least lag that a paced response of this leader has shown.
    least_lag: u64,
    /// Whether it has had a fault, and no progress since.
    is_failed: bool,
    /// The repair that its truncation waits for.
    repair: Option<Outlook>,
    /// Whether it is in [`Lanes::starts`].
    checks_start: bool,
    /// Whether the role has ended. The member stays until its calls are answered.
    is_retired: bool,
}

/// The list that holds a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// It waits for a truncation, a ListOffsets response or the store.
    Nowhere,
    Roster(LaneKey, Turn),
    /// It appends batches that this lane has fetched in this round.
    Committing(LaneKey, u64),
    Backoff(Instant),
    /// It waits for new metadata, or a repair.
    Stopped,
}

impl Member {
    fn new(leader: BrokerId, epoch: LeaderEpoch) -> Member {
        Member {
            follower: Follower::new(epoch),
            leader,
            place: Place::Nowhere,
            reported_start: Offset::ZERO,
            lag: 0,
            least_lag: u64::MAX,
            is_failed: false,
            repair: None,
            checks_start: false,
            is_retired: false,
        }
    }

    /// Whether it is closer to its leader than at any earlier call.
    pub(super) fn take_gain(&mut self) -> bool {
        let has_gained = self.lag < self.least_lag;
        self.least_lag = self.least_lag.min(self.lag);
        has_gained
    }

    /// The lane in whose roster it is.
    pub(super) fn lane(&self) -> Option<LaneKey> {
        if let Place::Roster(key, _) = self.place { Some(key) } else { None }
    }
}

impl Lanes {
    /// A partition has another role, leader epoch or ISR.
    pub(crate) fn on_role(
        &mut self,
        partition: TopicPartition,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        self.old_logs.review(partition, partitions, cx);
        let Role::Follower { leader, epoch } = partitions.role(partition) else {
            self.revival.note(partition, partitions, cx);
            if let Some(member) = self.members.get_mut(&partition) {
                member.is_retired = true;
                let last = (member.leader, member.follower.epoch());
                self.start_over(partition, last, partitions, cx);
            }
            return;
        };
        let is_new = !self.members.contains_key(&partition);
        let member = self.members.entry(partition).or_insert_with(|| Member::new(leader, epoch));
        let is_same = (member.leader, member.follower.epoch()) == (leader, epoch);
        if is_same && !is_new && !member.is_retired && member.place != Place::Stopped {
            return self.reclassify(partition, partitions, cx);
        }
        member.is_retired = false;
        // A broker that is elected is probably up again.
        for class in CLASSES {
            if let Some(lane) = self.lanes.get_mut(&LaneKey { class, leader }) {
                lane.not_before = Instant::default();
            }
        }
        self.start_over(partition, (leader, epoch), partitions, cx);
    }

    /// A follower that waits for the repair tries its truncation again, since only a fetch tells
    /// whether the leader has deleted the damaged records meanwhile.
    pub(crate) fn on_repair_blocked(
        &mut self,
        partition: TopicPartition,
        outlook: Outlook,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let waits = |one: &&Member| one.repair.is_some() && one.place == Place::Stopped;
        if let Some(member) = self.members.get(&partition).filter(waits) {
            self.start_over(partition, (member.leader, member.follower.epoch()), partitions, cx);
            self.set_failed(partition, true);
            self.member(partition).repair = Some(outlook);
        }
    }

    fn start_over(
        &mut self,
        partition: TopicPartition,
        (leader, epoch): (BrokerId, LeaderEpoch),
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        self.leave_place(partition);
        self.restarts.cancel(partition);
        // The follower forgets the offsets that the earlier leader's sessions have told it.
        let earlier = mem::replace(&mut self.member(partition).leader, leader);
        for class in CLASSES {
            if let Some(lane) = self.lanes.get_mut(&LaneKey { class, leader: earlier }) {
                lane.roster.note_ignored(partition, false);
            }
        }
        self.set_lag(partition, 0);
        self.member(partition).least_lag = u64::MAX;
        self.set_failed(partition, false);
        self.member(partition).repair = None;
        let step = self.member(partition).follower.reset(epoch);
        self.perform(partition, step, partitions, cx);
    }

    /// An append or a truncation is answered.
    pub(crate) fn on_answer(
        &mut self,
        call: CallId,
        answer: Answer,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        self.answers.push_back((call, answer));
        self.take_answers(partitions, cx);
    }

    pub(super) fn take_answers(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        while let Some((call, answer)) = self.answers.pop_front_if(|_| self.answered < PIECE) {
            self.answered += 1;
            self.take_answer(call, answer, partitions, cx);
        }
    }

    fn take_answer(
        &mut self,
        call: CallId,
        answer: Answer,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let partition = self.calls.remove(&call).expect("the call is awaited");
        let follower = &mut self.member(partition).follower;
        let outcome = match answer {
            Answer::Append(results) => (follower.on_appended(results), None),
            Answer::Delete(results) => follower.on_truncated(results[0]),
            other => panic!("a follower is answered {other:?}"),
        };
        self.go_on(partition, outcome, partitions, cx);
    }

    /// A follower's log has changed, or has failed to.
    pub(super) fn go_on(
        &mut self,
        partition: TopicPartition,
        (step, event): (Step, Option<FollowerEvent>),
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let step = match step {
            Step::Fail(Some(fault @ FollowerFault::Untruncated(_))) => {
                self.on_untruncated(partition, fault, partitions, cx)
            }
            step => step,
        };
        if let Some(event) = event {
            if matches!(event, FollowerEvent::Rebuilding { .. }) {
                self.old_logs.insert(partition);
            }
            self.facts.truncations += 1;
            self.report(partition, event, cx);
        }
        if step == Step::Fetch {
            self.set_failed(partition, false);
            self.member(partition).repair = None;
        }
        if step != Step::Append {
            self.follow_leader(partition, partitions, cx);
        }
        self.perform(partition, step, partitions, cx);
    }

    fn on_untruncated(
        &mut self,
        partition: TopicPartition,
        fault: FollowerFault,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) -> Step {
        let Some(slot) = partitions.slot(partition) else { return Step::BackOff(Some(fault)) };
        let Ok(log) = partitions.storage().log(slot) else { return Step::BackOff(Some(fault)) };
        let member = self.member(partition);
        match Remedy::of(log, member.follower.leader_start(), member.repair, cx) {
            Remedy::Repair => {
                let is_reported = member.repair.replace(Outlook::Open).is_some();
                Step::Fail((!is_reported).then_some(fault))
            }
            Remedy::Rebuild if !member.is_retired => {
                partitions.storage_mut().fail_log(slot, cx);
                Step::BackOff(Some(fault))
            }
            Remedy::Rebuild | Remedy::Retry => Step::BackOff(Some(fault)),
        }
    }

    pub(super) fn perform(
        &mut self,
        partition: TopicPartition,
        step: Step,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let member = self.member(partition);
        let home = LaneKey { class: LaneClass::InSync, leader: member.leader };
        let (from, is_retired) = (member.lane(), member.is_retired);
        if step != Step::Continue {
            self.due = Some(cx.now.instant);
            self.leave_place(partition);
        }
        let place = match step {
            Step::Continue => return,
            _ if is_retired => return drop(self.members.remove(&partition)),
            Step::Fetch => {
                partitions.drop_empty_epochs(partition);
                let key = self.choose_lane(partition, cx);
                Place::Roster(key, self.lane(key).roster.insert(partition))
            }
            Step::Append => {
                // The removal of a log resets its follower before any further answer is taken.
                let slot = partitions.slot(partition).expect("a follower with batches has a log");
                let purged = self.member(partition).follower.leader_purged();
                partitions.storage_mut().any_log_mut(slot).inherit_purged(purged);
                let key = from.unwrap_or(home.with(LaneClass::CatchUp));
                self.lane(key).appending.push_back(partition);
                Place::Committing(key, self.lane(key).commits.begin())
            }
            Step::Truncate(range) => {
                self.call(partition, Call::Delete(vec![Deletion { partition, range }]), cx);
                Place::Nowhere
            }
            Step::SeekRestart(local_start) => {
                self.seek_restart(partition, local_start, partitions, cx);
                Place::Nowhere
            }
            Step::List(_) => {
                self.lane(home.with(LaneClass::CatchUp)).questions.push_back(partition);
                Place::Nowhere
            }
            Step::BackOff(fault) => {
                self.report_fault(partition, fault, FollowerEvent::Retrying, cx);
                let failures = self.member(partition).follower.count_failure();
                let at = cx.now.instant.plus_ms(self.backoff_ms(failures));
                self.backoffs.insert((at, partition));
                Place::Backoff(at)
            }
            Step::Fail(fault) => {
                let is_reported = fault.is_none() && self.member(partition).repair.is_some();
                self.set_failed(partition, is_reported);
                self.report_fault(partition, fault, FollowerEvent::Failed, cx);
                Place::Stopped
            }
        };
        self.member(partition).place = place;
    }

    pub(super) fn call(&mut self, partition: TopicPartition, call: Call, cx: &mut Context<'_>) {
        let id = cx.next_call();
        self.calls.insert(id, partition);
        cx.send(cx.shard, Message::Call(id, call));
    }

    pub(super) fn member(&mut self, partition: TopicPartition) -> &mut Member {
        self.members.get_mut(&partition).expect("the partition is followed")
    }

    fn leave_place(&mut self, partition: TopicPartition) {
        let member = self.member(partition);
        member.follower.withdraw();
        match mem::replace(&mut member.place, Place::Nowhere) {
            Place::Nowhere | Place::Stopped => {}
            Place::Roster(key, turn) => self.lane(key).roster.remove(turn),
            Place::Committing(key, round) => self.lane(key).commits.end(round),
            Place::Backoff(at) => _ = self.backoffs.remove(&(at, partition)),
        }
    }

    /// Moves a member from one roster to another.
    pub(super) fn transfer(&mut self, partition: TopicPartition, to: LaneKey) {
        self.leave_place(partition);
        self.member(partition).place = Place::Roster(to, self.lane(to).roster.insert(partition));
    }

    /// A replica is in sync if it is in the ISR, or has reached the leader's high watermark.
    fn class_of(&mut self, partition: TopicPartition, cx: &Context<'_>) -> LaneClass {
        let (member, image, own) =
            (self.member(partition), cx.placement.image(), cx.placement.broker());
        let is_in_isr = || image.partition(partition).is_some_and(|state| state.isr.contains(&own));
        if (member.follower.leader().is_some() && member.lag == 0) || is_in_isr() {
            LaneClass::InSync
        } else if self.throttle.holds(partition, own, cx) {
            LaneClass::Throttled
        } else if image.move_to(partition, own).is_some_and(|it| it.reason != Reason::Operator) {
            LaneClass::Paced
        } else {
            LaneClass::CatchUp
        }
    }

    pub(super) fn choose_lane(&mut self, partition: TopicPartition, cx: &Context<'_>) -> LaneKey {
        let class = self.class_of(partition, cx);
        let key = LaneKey { class, leader: self.member(partition).leader };
        let is_blocked = self.lanes.get(&key).is_some_and(Lane::is_in_long_poll);
        if is_blocked { key.with(LaneClass::Joining) } else { key }
    }

    /// Moves a member whose class has changed to its new lane.
    pub(super) fn reclassify(
        &mut self,
        partition: TopicPartition,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let Some(LaneKey { class, .. }) = self.member(partition).lane() else { return };
        let class = if class == LaneClass::Joining { LaneClass::InSync } else { class };
        if self.class_of(partition, cx) != class {
            self.perform(partition, Step::Fetch, partitions, cx);
        }
    }

    /// Takes over the leader's high watermark and log start offset, as far as the log reaches.
    pub(super) fn follow_leader(
        &mut self,
        partition: TopicPartition,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let leader = self.member(partition).follower.leader();
        let Some((leader, slot)) = leader.zip(partitions.slot(partition)) else { return };
        partitions.follow_high_watermark(slot, leader.high_watermark, cx);
        partitions.follow_log_start(slot, leader.start);
        let Some(log) = partitions.follower_log(partition) else { return };
        let lag = leader.high_watermark.0.saturating_sub(log.end.0);
        self.set_lag(partition, u64::try_from(lag).unwrap_or(0));
        let member = self.member(partition);
        if member.reported_start.min(log.start) < leader.start.min(log.high_watermark)
            && !mem::replace(&mut member.checks_start, true)
        {
            self.starts.push_back((cx.now.instant.plus_ms(START_CHECK_MS), partition));
        }
        if lag <= 0 {
            self.revival.on_caught_up(partition, partitions, cx);
            self.old_logs.on_caught_up(partition, cx.now.instant);
        }
        self.old_logs.review(partition, partitions, cx);
    }

    /// Tells leaders of new log start offsets: DeleteRecords waits for those of all replicas.
    pub(super) fn check_starts(&mut self, partitions: &Partitions, cx: &Context<'_>) {
        let now = cx.now.instant;
        for _ in 0..PIECE {
            let Some((_, partition)) = self.starts.pop_front_if(|(at, _)| *at <= now) else {
                return;
            };
            let member = self.members.get_mut(&partition);
            let Some((member, log)) = member.zip(partitions.follower_log(partition)) else {
                continue;
            };
            let wanted = member.follower.leader().map(|leader| leader.start);
            member.checks_start = wanted.min(Some(log.high_watermark)) > Some(log.start);
            if member.checks_start {
                self.starts.push_back((now.plus_ms(START_CHECK_MS), partition));
            }
            if let Place::Roster(key, turn) = &mut member.place
                && member.reported_start != log.start
            {
                *turn = self.lanes.entry(*key).or_default().roster.renew(*turn);
            }
        }
    }

    pub(super) fn end_backoffs(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        for _ in 0..PIECE {
            let due = self.backoffs.first().filter(|(at, _)| *at <= cx.now.instant);
            let Some(&(_, partition)) = due else { return };
            self.perform(partition, Step::Fetch, partitions, cx);
        }
    }

    fn set_lag(&mut self, partition: TopicPartition, lag: u64) {
        let before = mem::replace(&mut self.member(partition).lag, lag);
        if lag > 0 {
            *self.lags.entry(lag).or_default() += 1;
        }
        if let Some(count) = self.lags.get_mut(&before) {
            *count -= 1;
            if *count == 0 {
                self.lags.remove(&before);
            }
        }
    }

    /// Returns whether the member had failed before.
    pub(super) fn set_failed(&mut self, partition: TopicPartition, is_failed: bool) -> bool {
        let was_failed = mem::replace(&mut self.member(partition).is_failed, is_failed);
        self.facts.failed = self.facts.failed + u64::from(is_failed) - u64::from(was_failed);
        if was_failed && !is_failed {
            self.restarts.cancel(partition);
        }
        was_failed
    }

    /// Reports the first fault since the member's last progress.
    fn report_fault(
        &mut self,
        partition: TopicPartition,
        fault: Option<FollowerFault>,
        event: fn(FollowerFault) -> FollowerEvent,
        cx: &mut Context<'_>,
    ) {
        if let Some(fault) = fault
            && !self.set_failed(partition, true)
        {
            self.report(partition, event(fault), cx);
        }
    }

    fn report(&mut self, partition: TopicPartition, event: FollowerEvent, cx: &mut Context<'_>) {
        let leader = self.member(partition).leader;
        self.notices.give(LaneNotice::Follower(partition, leader, event), cx);
    }
}
