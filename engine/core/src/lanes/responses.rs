//! Takes in the responses of leaders. One step handles a bounded number of partitions, batches and
//! bytes; the rest waits for the next tick.

use std::mem;
use std::ops::Bound;

use crate::id::{EffectId, LeaderEpoch, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::message::Call;
use crate::io::notice::lane::LaneNotice;
use crate::io::peer::{LaneClass, LogBound, PeerError, PeerFailure, PeerResponse, ReplicaFetched};
use crate::lanes::follower::{LeaderLog, Step};
use crate::lanes::lane::{Activity, LaneKey, Reading};
use crate::lanes::pace::Transfer;
use crate::lanes::session::is_session_error;
use crate::lanes::{Lanes, PIECE};
use crate::partition::Partitions;
use crate::settings::cluster::has_corelog_controllers;
use crate::storage::Share;
use crate::storage::reserve::Claim;
use crate::tiered;

/// Bytes that one step checks and appends, unless one batch has more: about a millisecond's worth.
const PIECE_BYTES: usize = 2 << 20;

/// Milliseconds that the next request waits for the batches of a response to be durable. It then
/// leaves without the partitions that are late.
const COMMIT_WAIT_MS: u64 = 50;

/// Early responses without news, in a row, after which a lane pauses between its requests.
const FUTILE_RESPONSES: u32 = 3;

impl Lanes {
    /// A request of a lane has ended.
    pub(crate) fn on_peer(
        &mut self,
        id: EffectId,
        result: Result<PeerResponse, PeerFailure>,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let found = self.lanes.iter_mut().find(|(_, lane)| lane.request() == Some(id));
        let (&key, lane) = found.expect("the request is awaited");
        match (mem::take(&mut lane.activity), result) {
            _ if self.is_stopped => {}
            (Activity::Fetching { sent, wait_ms, .. }, Ok(PeerResponse::Fetch(session, parts))) => {
                let is_futile = cx.now.instant.ms_since(sent) <= u64::from(wait_ms / 2)
                    && !lane.roster.has_later();
                lane.session = lane.session.after_response(session);
                lane.transfer = (key.class == LaneClass::Paced).then(|| Transfer::new(sent));
                lane.sessionless =
                    if session == 0 { lane.sessionless.saturating_add(1) } else { 0 };
                lane.activity = Activity::Reading(Reading { parts: parts.into_iter(), is_futile });
                self.succeeded(key, cx);
                self.read(key, partitions, cx);
            }
            (Activity::Listing(_, asked), Ok(PeerResponse::ListOffsets(results))) => {
                self.succeeded(key, cx);
                self.on_listed(asked, results, partitions, cx);
            }
            (Activity::Closing(_), _) => {}
            (activity, result) => {
                let other = || PeerFailure::Incompatible("it responds to another request".into());
                self.failed(key, result.err().unwrap_or_else(other), cx);
                if let Activity::Listing(_, asked) = activity {
                    self.on_listed(asked, Vec::new(), partitions, cx);
                }
            }
        }
    }

    fn succeeded(&mut self, key: LaneKey, cx: &mut Context<'_>) {
        self.lane(key).failures = 0;
        self.lane(key).waiting_since = None;
        self.notices.reachable(key.leader, cx);
    }

    /// The first failure is retried at once: a leader may close idle connections and sessions.
    fn failed(&mut self, key: LaneKey, failure: PeerFailure, cx: &mut Context<'_>) {
        let earlier = self.lane(key).failures;
        let backoff_ms = earlier.checked_sub(1).map_or(0, |earlier| self.backoff_ms(earlier));
        let lane = self.lane(key);
        lane.failures = earlier.saturating_add(1);
        lane.not_before = cx.now.instant.plus_ms(backoff_ms);
        lane.session = lane.session.after_failure(&failure);
        let is_routine = earlier < if is_session_error(&failure) { 3 } else { 1 };
        if let Some(address) = lane.address.clone().filter(|_| !is_routine) {
            let notice = LaneNotice::Unreachable(key.leader, address, failure);
            self.notices.unreachable(key.leader, notice, cx);
        }
    }

    fn on_listed(
        &mut self,
        asked: Vec<(TopicPartition, LeaderEpoch, LogBound)>,
        results: Vec<Result<Offset, PeerError>>,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let mut results = results.into_iter();
        for (partition, epoch, bound) in asked {
            let (member, result) = (self.members.get_mut(&partition), results.next());
            if let Some((member, log)) = member.zip(partitions.follower_log(partition)) {
                let step = member.follower.on_listed((epoch, bound), result, &log);
                self.perform(partition, step, partitions, cx);
            }
        }
    }

    /// Continues one of the unfinished responses. The lanes take turns.
    pub(super) fn read_next(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        let after = self.last_read.map_or(Bound::Unbounded, Bound::Excluded);
        let mut lanes = self.lanes.range((after, Bound::Unbounded)).chain(&self.lanes);
        self.last_read = lanes.find(|(_, lane)| lane.is_reading()).map(|(key, _)| *key);
        if let Some(key) = self.last_read {
            self.read(key, partitions, cx);
        }
    }

    fn read(&mut self, key: LaneKey, partitions: &mut Partitions, cx: &mut Context<'_>) {
        let (mut count, mut bytes) = (PIECE, PIECE_BYTES);
        while count > 0 && bytes > 0 {
            let lane = self.lane(key);
            lane.commits.until = cx.now.instant.plus_ms(COMMIT_WAIT_MS);
            if let Some(partition) = lane.appending.pop_front() {
                let taken = self.append(key, partition, (count, bytes), partitions, cx);
                (count, bytes) = (count - taken.0.max(1), bytes.saturating_sub(taken.1));
                continue;
            }
            let Activity::Reading(reading) = &mut lane.activity else { return };
            let Some((partition, result)) = reading.parts.next() else {
                return self.end_reading(key, partitions, cx);
            };
            count -= 1;
            let has_news = self.on_part(key, partition, result, partitions, cx);
            if let Activity::Reading(reading) = &mut self.lane(key).activity {
                reading.is_futile &= !has_news;
            }
        }
    }

    fn end_reading(&mut self, key: LaneKey, partitions: &Partitions, cx: &Context<'_>) {
        let lane = self.lane(key);
        let Activity::Reading(Reading { is_futile, .. }) = mem::take(&mut lane.activity) else {
            unreachable!("the lane reads")
        };
        lane.futile = if is_futile { lane.futile.saturating_add(1) } else { 0 };
        // In-sync lanes carry the coordinators' batches: there only refused partitions back off.
        let lacks_disk =
            key.share() == Share::CatchUp && !partitions.storage().disk().admits(Claim::CatchUp);
        let pause_ms = match lane.futile {
            _ if lacks_disk => self.backoff_ms(u32::MAX),
            FUTILE_RESPONSES.. => self.backoff_ms(0),
            _ => 0,
        };
        self.lane(key).not_before = cx.now.instant.plus_ms(pause_ms);
    }

    /// Takes in one partition of a response. Returns whether it has changed anything.
    fn on_part(
        &mut self,
        key: LaneKey,
        partition: TopicPartition,
        result: Result<ReplicaFetched, PeerError>,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) -> bool {
        let bytes = result.as_ref().map_or(0, |fetched| fetched.records.len() as u64);
        self.facts.fetched_bytes += bytes;
        if key.class == LaneClass::Throttled {
            self.throttle.spend(bytes, cx);
        } else if bytes > 0 && self.throttle.applies(partition, cx) {
            self.throttle.spend_in_sync(bytes, cx);
        }
        let member = self.members.get_mut(&partition).filter(|one| one.lane() == Some(key));
        let is_member = member.is_some();
        let member = member.filter(|member| member.follower.is_fetching());
        let Some((member, log)) = member.zip(partitions.follower_log(partition)) else {
            if result.is_ok() {
                self.lane(key).roster.note_ignored(partition, is_member);
            }
            return false;
        };
        let before = member.follower.leader();
        let told = result.as_ref().ok().map(LeaderLog::of);
        let result = result.map(|fetched| cap_purged(fetched, partition, log.end, cx));
        let step = match result {
            // The objects of Kafka's tiered storage have other formats.
            Err(PeerError::OffsetMovedToTieredStorage)
                if has_corelog_controllers(cx.placement.image())
                    || tiered::owner(cx.placement.image()).is_some() =>
            {
                member.follower.list(LogBound::LocalStart)
            }
            result => member.follower.on_fetched(result, &log),
        };
        let has_news = step != Step::Continue || member.follower.leader() != before;
        if told.is_some() && member.follower.leader() != told {
            self.lane(key).roster.note_ignored(partition, true);
        }
        if !matches!(step, Step::Truncate(_)) {
            self.follow_leader(partition, partitions, cx);
        }
        if key.class == LaneClass::Paced && bytes > 0 {
            self.note_paced(key, partition, bytes, cx);
        }
        if step == Step::Continue {
            self.set_failed(partition, false);
            self.reclassify(partition, partitions, cx);
        } else {
            self.perform(partition, step, partitions, cx);
        }
        has_news
    }

    fn note_paced(&mut self, key: LaneKey, id: TopicPartition, bytes: u64, cx: &Context<'_>) {
        let has_gained = self.member(id).take_gain();
        let last = cx.placement.image().last_move(id).filter(|_| has_gained);
        if let Some(transfer) = &mut self.lane(key).transfer {
            transfer.add(bytes, last.map(|last| last.reason));
        }
    }

    /// Appends at most so many batches and about so many bytes of a partition, and returns the same
    /// two numbers for what it has appended.
    fn append(
        &mut self,
        key: LaneKey,
        partition: TopicPartition,
        (count, bytes): (usize, usize),
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) -> (usize, usize) {
        let member = self.members.get_mut(&partition);
        let Some(member) = member.filter(|member| member.follower.has_batches()) else {
            return (0, 0);
        };
        let appends = member.follower.take_batches(partition, count, bytes);
        if member.follower.has_batches() {
            self.lane(key).appending.push_front(partition);
        }
        if let Some(slot) = partitions.slot(partition) {
            partitions.storage_mut().set_share(slot, key.share());
        }
        self.old_logs.on_batches(partition, &appends, partitions, cx);
        let taken = (appends.len(), appends.iter().map(|append| append.batch.len()).sum());
        self.call(partition, Call::Append(appends), cx);
        taken
    }
}

/// A leader that has lost its manifest infers its purged offset from gaps, which a mirror also
/// copies into uncommitted batches. Only committed records are purged, so a candidate for
/// leadership keeps its log unless the high watermark proves that the log lacks some of those.
fn cap_purged(
    fetched: ReplicaFetched,
    partition: TopicPartition,
    end: Offset,
    cx: &Context<'_>,
) -> ReplicaFetched {
    let is_candidate = || {
        let (state, own) = (cx.placement.image().partition(partition), cx.placement.broker());
        state.is_some_and(|state| state.isr.contains(&own) || state.eligible_leaders.contains(&own))
    };
    match (fetched.high_watermark..fetched.purged).contains(&end) && is_candidate() {
        true => ReplicaFetched { purged: end, ..fetched },
        false => fetched,
    }
}
