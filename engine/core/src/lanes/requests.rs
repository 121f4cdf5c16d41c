//! Decides when a lane sends its next request, and builds it.

use std::collections::BTreeSet;
use std::mem;

use crate::id::{EffectId, Instant, TopicPartition};
use crate::io::context::Context;
use crate::io::notice::lane::LaneNotice;
use crate::io::peer::{Channel, LaneClass, OffsetQuestion, PeerRequest, ReplicaFetch};
use crate::lanes::follower::Step;
use crate::lanes::lane::{Activity, Draft, LaneKey, SHORT_WAIT_MS};
use crate::lanes::members::Place;
use crate::lanes::session::Session;
use crate::lanes::{Lanes, PIECE};
use crate::metadata::image::Address;
use crate::partition::Partitions;
use crate::storage::reserve::Claim;

/// Milliseconds after which a lane without partitions closes its session.
const LINGER_MS: u64 = 5_000;

/// Milliseconds after which a lane without memory or credit checks again, at the latest.
const RECHECK_MS: u64 = 100;

/// When a lane that cannot send now wants to be called again, unless an event comes first.
type Wait = Option<Instant>;

impl Lanes {
    /// Sends the requests that are due.
    pub(crate) fn end_of_turn(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        (self.due, self.answered) = (None, 0);
        if self.is_stopped {
            return;
        }
        let mut budget = 2 * PIECE;
        let mut next = self.lanes.keys().next().copied();
        while let Some(key) = next {
            let wait = self.advance(key, &mut budget, partitions, cx).err().flatten();
            self.due = self.due.into_iter().chain(wait).min();
            next = self.lanes.range(key..).map(|(key, _)| *key).find(|other| *other != key);
        }
        self.report_overdue(cx);
    }

    fn advance(
        &mut self,
        key: LaneKey,
        budget: &mut usize,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) -> Result<(), Wait> {
        let (lane, now) = (self.lane(key), cx.now.instant);
        if lane.is_reading() {
            return Err(Some(now));
        }
        let mut draft = match mem::take(&mut lane.activity) {
            Activity::Drafting(draft) => draft,
            Activity::Idle => self.begin(key, budget, partitions, cx)?,
            in_flight => {
                lane.activity = in_flight;
                return Err(None);
            }
        };
        while *budget > 0 {
            *budget -= 1;
            if !self.extend(key, &mut draft, partitions, cx) {
                self.send_fetch(key, *draft, cx);
                return Ok(());
            }
        }
        self.lane(key).activity = Activity::Drafting(draft);
        Err(Some(now))
    }

    /// Starts a fetch request, unless the lane must wait or has sent another request.
    fn begin(
        &mut self,
        key: LaneKey,
        budget: &mut usize,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) -> Result<Box<Draft>, Wait> {
        let (lane, now) = (self.lane(key), cx.now.instant);
        if now < lane.not_before {
            return Err(Some(lane.not_before));
        }
        if !lane.questions.is_empty() {
            return Err(self.send_questions(key, cx));
        }
        if lane.commits.delays(now) {
            return Err(Some(lane.commits.until));
        }
        let has_ended = lane.commits.is_empty() || !lane.roster.is_empty();
        if let Some(transfer) = lane.transfer.take_if(|_| has_ended) {
            self.pace.charge(transfer, cx);
        }
        self.release_unthrottled(key, budget, cx);
        while let Some(partition) = self.next_joining(key).filter(|_| *budget > 1) {
            *budget -= 1;
            self.transfer(partition, key);
        }
        if self.lane(key).roster.is_empty() {
            return Err(if self.next_joining(key).is_some() {
                Some(now)
            } else {
                self.linger(key, cx)
            });
        }
        self.lane(key).empty_since = None;
        let max_bytes = self.response_limit(key, partitions, cx)?;
        let address = self.address(key, cx)?;
        let lane = self.lane(key);
        let session = lane.session;
        lane.roster.begin(session.is_full());
        lane.commits.next_round();
        let request = ReplicaFetch { max_bytes, ..empty_fetch(session, cx) };
        Ok(Box::new(Draft { address, request, has_forgotten: false }))
    }

    /// A lane that waits for credit gets no response that would move its members to other lanes.
    fn release_unthrottled(&mut self, key: LaneKey, budget: &mut usize, cx: &Context<'_>) {
        while matches!(key.class, LaneClass::Throttled | LaneClass::Paced)
            && *budget > 1
            && let Some(partition) = self.lane(key).roster.first()
            && let Some(to) = Some(self.choose_lane(partition, cx)).filter(|to| *to != key)
        {
            *budget -= 1;
            self.transfer(partition, to);
            self.due = Some(cx.now.instant);
        }
    }

    /// A partition that waits in the joining lane for this lane's next request.
    fn next_joining(&self, key: LaneKey) -> Option<TopicPartition> {
        let joining = self.lanes.get(&key.with(LaneClass::Joining));
        joining.filter(|_| key.class == LaneClass::InSync)?.roster.first()
    }

    /// The lane's part of its memory share, and of the throttle or the pace.
    fn response_limit(
        &mut self,
        key: LaneKey,
        partitions: &Partitions,
        cx: &Context<'_>,
    ) -> Result<u32, Wait> {
        let recheck = cx.now.instant.plus_ms(RECHECK_MS);
        let mut room = partitions.storage().room_for(key.share());
        if room == 0 {
            return Err(Some(recheck));
        }
        let allowance = match key.class {
            LaneClass::Throttled => self.throttle.allowance(cx),
            LaneClass::Paced => self.pace.allowance(cx),
            LaneClass::InSync | LaneClass::Joining | LaneClass::CatchUp => Ok(room),
        };
        room = room.min(allowance.map_err(|at| Some(at.min(recheck)))?);
        let peers = self.lanes.keys().filter(|other| other.class == key.class).count();
        let part = u32::try_from(room / peers as u64).unwrap_or(u32::MAX);
        Ok(part.min(self.settings.fetch_response_bytes).max(1))
    }

    /// The leader's current address. Its session does not move with it.
    fn address(&mut self, key: LaneKey, cx: &mut Context<'_>) -> Result<Address, Wait> {
        let leader = cx.placement.image().broker(key.leader);
        let Some(address) = leader.and_then(|one| one.address(&self.listener)).cloned() else {
            let notice = LaneNotice::NoAddress(key.leader, self.listener.to_string());
            self.notices.unreachable(key.leader, notice, cx);
            let at = cx.now.instant.plus_ms(self.backoff_ms(u32::MAX));
            self.lane(key).not_before = at;
            return Err(Some(at));
        };
        let lane = self.lane(key);
        if lane.address.as_ref() != Some(&address) {
            (lane.address, lane.session) = (Some(address.clone()), Session::default());
        }
        Ok(address)
    }

    /// Adds the next partition to a request. Returns false if the request is complete.
    fn extend(
        &mut self,
        key: LaneKey,
        draft: &mut Draft,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) -> bool {
        let roster = &mut self.lanes.entry(key).or_default().roster;
        if !draft.has_forgotten && draft.request.session_epoch != 0 {
            if let Some(partition) = roster.next_forgotten() {
                draft.request.forgotten.push(partition);
                return true;
            }
            draft.has_forgotten = true;
        }
        let Some((partition, is_outdated)) = roster.next_unsent() else { return false };
        let member = self.members.get_mut(&partition).expect("a roster holds members");
        if let Place::Roster(_, turn) = &mut member.place
            && is_outdated
        {
            *turn = roster.renew(*turn);
            draft.request.forgotten.push(partition);
            return true;
        }
        let disk = partitions.storage().disk();
        let claim = || Claim::of(partition, key.share(), cx.placement.image());
        let max_bytes = match disk.is_open() || disk.admits(claim()) {
            true => self.settings.fetch_partition_bytes,
            // The next batch may be a marker, and a new log start offset may free space.
            false => 1,
        };
        let log = partitions.follower_log(partition);
        match log.and_then(|log| member.follower.ask(partition, &log, max_bytes)) {
            Some(part) => {
                member.reported_start = part.log_start;
                draft.request.parts.push(part);
            }
            // A former leader's last appends are not durable yet.
            None => self.perform(partition, Step::BackOff(None), partitions, cx),
        }
        true
    }

    fn send_fetch(&mut self, key: LaneKey, draft: Draft, cx: &mut Context<'_>) {
        let Draft { address, mut request, .. } = draft;
        let (has_joining, settings) = (self.next_joining(key).is_some(), self.settings);
        let lane = self.lane(key);
        let wait_ms = if lane.roster.has_later() || has_joining {
            0
        } else if key.class == LaneClass::InSync && lane.commits.is_empty() {
            settings.fetch_wait_ms
        } else {
            settings.fetch_wait_ms.min(SHORT_WAIT_MS)
        };
        request.max_wait_ms = wait_ms;
        request.min_bytes = settings.fetch_min_bytes.min(request.max_bytes);
        let id = self.send(key, address, PeerRequest::Fetch(request), cx);
        self.lane(key).activity = Activity::Fetching { id, sent: cx.now.instant, wait_ms };
        self.facts.requests += 1;
    }

    fn send_questions(&mut self, key: LaneKey, cx: &mut Context<'_>) -> Wait {
        let address = match self.address(key, cx) {
            Ok(address) => address,
            Err(wait) => return wait,
        };
        let waiting = &mut self.lane(key).questions;
        // A request must not name a partition twice.
        let waiting: BTreeSet<_> = waiting.drain(..waiting.len().min(PIECE)).collect();
        let (asked, questions): (Vec<_>, Vec<_>) = waiting
            .into_iter()
            .filter_map(|partition| {
                let member = self.members.get(&partition).filter(|one| one.leader == key.leader)?;
                let (epoch, bound) = (member.follower.epoch(), member.follower.listing()?);
                let topic = cx.placement.image().topic_by_id(partition.topic)?.name.clone();
                let name = (topic, partition.index.0.cast_signed());
                Some(((partition, epoch, bound), OffsetQuestion { partition: name, epoch, bound }))
            })
            .unzip();
        if asked.is_empty() {
            return Some(cx.now.instant);
        }
        let id = self.send(key, address, PeerRequest::ListOffsets(questions), cx);
        self.lane(key).activity = Activity::Listing(id, asked);
        None
    }

    /// Ends a lane that has had no partitions for a while, and frees its session on the leader.
    fn linger(&mut self, key: LaneKey, cx: &mut Context<'_>) -> Wait {
        let lane = self.lane(key);
        if !lane.commits.is_empty() {
            lane.empty_since = None;
            return None;
        }
        let end = lane.empty_since.get_or_insert(cx.now.instant).plus_ms(LINGER_MS);
        if cx.now.instant < end {
            return Some(end);
        }
        let session = Session { epoch: Session::CLOSING, ..mem::take(&mut lane.session) };
        match lane.address.clone().filter(|_| session.id != 0 && lane.failures == 0) {
            Some(address) => {
                let id = self.send(key, address, PeerRequest::Fetch(empty_fetch(session, cx)), cx);
                self.lane(key).activity = Activity::Closing(id);
            }
            None => drop(self.lanes.remove(&key)),
        }
        None
    }

    fn send(
        &self,
        key: LaneKey,
        address: Address,
        request: PeerRequest,
        cx: &mut Context<'_>,
    ) -> EffectId {
        let wait_ms = u64::from(self.settings.fetch_wait_ms);
        let timeout_ms = self.settings.socket_timeout_ms.saturating_add(wait_ms);
        cx.send_to_peer(Channel::Lane(key.leader, key.class), address, timeout_ms, request)
    }
}

fn empty_fetch(session: Session, cx: &Context<'_>) -> ReplicaFetch {
    ReplicaFetch {
        broker_epoch: cx.broker_epoch,
        max_wait_ms: 0,
        min_bytes: 0,
        max_bytes: 0,
        session_id: session.id,
        session_epoch: session.epoch,
        parts: Vec::new(),
        forgotten: Vec::new(),
    }
}
