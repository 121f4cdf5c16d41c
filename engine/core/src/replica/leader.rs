//! The leader of a partition with followers: its high watermark, and the changes of its ISR.
//!
//! The controller decides the ISR. While a proposal is pending either outcome may be committed, so
//! the high watermark waits for the *maximal ISR*, the union of both.

use std::iter::once;

use crate::id::{BrokerEpoch, Instant, LeaderEpoch, Offset, TopicPartition};
use crate::io::notice::replica::ReplicaNotice;
use crate::io::peer::{CommittedIsr, IsrChange, PeerError};
use crate::io::request::FetchPart;
use crate::io::role::ReplicaCounts;
use crate::log::ReadError;
use crate::metadata::image::PartitionState;
use crate::metadata::record::{BrokerId, LeaderRecovery};
use crate::metadata::replica_defaults;
use crate::replica::presence::Presence;
use crate::replica::progress::{FollowerFetch, Progress, Standing};
use crate::replica::view::View;

/// Milliseconds between a failed proposal and the next one.
pub(super) const BACKOFF_MS: u64 = 250;

/// A proposal whose outcome is not known.
#[derive(Debug)]
struct Pending {
    change: IsrChange,
    /// Whether it must be sent again.
    is_due: bool,
}

/// A leader in one leader epoch.
#[derive(Debug)]
pub(crate) struct Leader {
    partition: TopicPartition,
    id: BrokerId,
    epoch: LeaderEpoch,
    /// The log end offset when the epoch began.
    epoch_start: Offset,
    partition_epoch: i32,
    adding: u16,
    standing: Standing,
    followers: Vec<Progress>,
    pending: Option<Box<Pending>>,
    /// No proposal is sent before this.
    backoff_until: Instant,
    /// When [`Leader::on_timer`] is going to be called.
    timer: Option<Instant>,
}

impl Leader {
    /// `lost` are the replicas whose directories are lost.
    pub(crate) fn new(
        partition: TopicPartition,
        (state, lost): (&PartitionState<'_>, &[BrokerId]),
        epoch_start: Offset,
        view: &View<'_>,
    ) -> Leader {
        let mut leader = Leader {
            partition,
            id: state.leader,
            epoch: state.epochs.leader,
            epoch_start,
            partition_epoch: state.epochs.partition,
            adding: 0,
            standing: Standing::Usual,
            followers: Vec::with_capacity(state.replicas.len().saturating_sub(1)),
            pending: None,
            backoff_until: Instant::default(),
            timer: None,
        };
        leader.update((state, lost), view);
        leader
    }

    /// Notes the previous leader, which the election may have removed from the ISR.
    pub(crate) fn succeed(&mut self, previous: BrokerId, view: &View<'_>) {
        if let Some(follower) = self.follower_mut(previous).filter(|one| !one.is_in_isr) {
            follower.on_removed(view);
        }
    }

    pub(crate) fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    pub(crate) fn partition_epoch(&self) -> i32 {
        self.partition_epoch
    }

    /// Whether the outcome of a proposal is unknown.
    pub(crate) fn has_proposal(&self) -> bool {
        self.pending.is_some()
    }

    /// Takes the metadata's state of this leader epoch, unless a response of the controller is
    /// ahead of it. Returns the notice of a proposal that it confirms.
    pub(crate) fn update(
        &mut self,
        (state, lost): (&PartitionState<'_>, &[BrokerId]),
        view: &View<'_>,
    ) -> Option<ReplicaNotice> {
        if state.epochs.partition < self.partition_epoch {
            return None;
        }
        self.followers.retain(|follower| state.replicas.contains(&follower.id));
        for &id in state.replicas {
            if id != self.id && self.follower(id).is_none() {
                self.followers.push(Progress::new(id));
            }
        }
        self.followers.iter_mut().for_each(|one| one.is_lost = lost.contains(&one.id));
        self.adding = state.adding.len() as u16;
        self.update_standings(state, view);
        // The reason for a refusal may be gone.
        self.backoff_until = Instant::default();
        // The controller may still accept a proposal that names the current partition epoch.
        let decided = self.pending.take_if(|_| state.epochs.partition > self.partition_epoch);
        let proposed = decided.as_ref().map(|pending| &pending.change.isr);
        for follower in self.followers.iter_mut().filter(|one| one.is_in_isr) {
            let is_wanted = proposed.is_none_or(|isr| isr.iter().any(|(id, _)| *id == follower.id));
            if is_wanted && !state.isr.contains(&follower.id) {
                follower.on_removed(view);
            }
        }
        self.commit(state.isr, state.epochs.partition, decided, view)
    }

    /// A reassignment waits for the replicas that it adds, and if it lowers their number, for all
    /// that it keeps. Those must get into the ISR even if they are slow.
    fn update_standings(&mut self, state: &PartitionState<'_>, view: &View<'_>) {
        let shrinks = state.adding.len() < state.removing.len();
        let is_awaited =
            |id| state.adding.contains(&id) || shrinks && !state.removing.contains(&id);
        let sidelined = view.brokers.sidelined().filter(|id| !is_awaited(*id));
        let has_added = state.adding.iter().all(|id| state.isr.contains(id));
        let leaves = |id| view.brokers.is_drained(id) || has_added && state.removing.contains(&id);
        let standing = |id| match sidelined {
            Some(slow) if slow == id => Standing::Sidelined,
            Some(_) if leaves(id) => Standing::Leaving,
            _ => Standing::Usual,
        };
        self.standing = standing(self.id);
        self.followers.iter_mut().for_each(|follower| follower.standing = standing(follower.id));
    }

    /// Whether a follower is sidelined, and the ISR has two members and its minimum without it.
    fn is_spare(&self, follower: &Progress, view: &View<'_>) -> bool {
        let counts = |one: &&Progress| one.is_in_isr && one.standing == Standing::Usual;
        let own = usize::from(self.standing == Standing::Usual);
        let others = || own + self.followers.iter().filter(counts).count();
        follower.standing == Standing::Sidelined && others() >= self.min_isr(view).max(2).into()
    }

    fn spare_member(&self, view: &View<'_>) -> Option<BrokerId> {
        let mut members = self.followers.iter().filter(|follower| follower.is_in_isr);
        members.find(|follower| self.is_spare(follower, view)).map(|follower| follower.id)
    }

    fn commit(
        &mut self,
        isr: &[BrokerId],
        partition_epoch: i32,
        decided: Option<Box<Pending>>,
        view: &View<'_>,
    ) -> Option<ReplicaNotice> {
        self.partition_epoch = partition_epoch;
        let (mut added, mut removed) = (None, Vec::new());
        for follower in &mut self.followers {
            match (follower.is_in_isr, isr.contains(&follower.id)) {
                (false, true) => {
                    (added, follower.caught_up_at) = (Some(follower.id), Some(view.now))
                }
                (true, false) => removed.push(follower.id),
                _ => continue,
            }
            follower.is_in_isr = !follower.is_in_isr;
        }
        let proposed = decided?.change.isr;
        if proposed.len() != isr.len() || !proposed.iter().all(|(id, _)| isr.contains(id)) {
            return None;
        }
        let (partition, isr, min_isr) = (self.partition, isr.to_vec(), self.min_isr(view));
        match added {
            Some(added) => Some(ReplicaNotice::IsrExpanded { partition, added, isr }),
            None if removed.is_empty() => None,
            None => Some(ReplicaNotice::IsrShrunk { partition, removed, isr, min_isr }),
        }
    }

    fn follower(&self, id: BrokerId) -> Option<&Progress> {
        self.followers.iter().find(|follower| follower.id == id)
    }

    fn follower_mut(&mut self, id: BrokerId) -> Option<&mut Progress> {
        self.followers.iter_mut().find(|follower| follower.id == id)
    }

    fn isr_size(&self) -> u16 {
        1 + self.followers.iter().filter(|follower| follower.is_in_isr).count() as u16
    }

    fn min_isr(&self, view: &View<'_>) -> u16 {
        let replicas = 1 + self.followers.len();
        let default = || replica_defaults::min_isr(replicas.saturating_sub(self.adding.into()));
        view.min_isr.unwrap_or_else(default).min(replicas as u32) as u16
    }

    pub(crate) fn is_under_min_isr(&self, view: &View<'_>) -> bool {
        self.isr_size() < self.min_isr(view)
    }

    /// Whether the epoch's first record must wait for a member of the ISR that may have a divergent
    /// log. That member could be elected, and commit records of an earlier epoch in place of this
    /// one's. A rollback would then revive a log that wrongly looks later (Raft's figure 8).
    pub(crate) fn awaits_reconciliation(&self, view: &View<'_>) -> bool {
        view.end <= self.epoch_start
            && self.epoch > LeaderEpoch(0)
            && self.followers.iter().any(|one| one.is_in_isr && one.fetch().is_none())
    }

    pub(crate) fn is_in_isr(&self, id: BrokerId) -> bool {
        self.follower(id).is_some_and(|follower| follower.is_in_isr)
    }

    pub(crate) fn has_full_isr(&self) -> bool {
        self.followers.iter().all(|follower| follower.is_in_isr)
    }

    fn is_in_maximal_isr(&self, follower: &Progress) -> bool {
        let proposed = self.pending.as_ref().map_or(&[][..], |pending| &pending.change.isr);
        follower.is_in_isr || proposed.iter().any(|(id, _)| *id == follower.id)
    }

    /// The leader and all followers that the controller may have in the ISR.
    pub(crate) fn maximal_isr(&self) -> Vec<BrokerId> {
        let members = self.followers.iter().filter(|follower| self.is_in_maximal_isr(follower));
        once(self.id).chain(members.map(|follower| follower.id)).collect()
    }

    /// Checks the sender of a follower's fetch.
    pub(crate) fn admit(&self, fetch: &FollowerFetch, view: &View<'_>) -> Result<(), ReadError> {
        // The follower may know of an assignment that the leader does not know yet.
        let follower = self.follower(fetch.id).ok_or(ReadError::UnknownEpoch)?;
        if fetch.broker_epoch == BrokerEpoch::NONE {
            return Ok(());
        }
        let registered = view.brokers.get(fetch.id).filter(|broker| !broker.is_fenced);
        let is_replaced = registered.is_some_and(|broker| broker.epoch > fetch.broker_epoch);
        // A delayed fetch must not overwrite the progress of its successor (KAFKA-15221).
        match is_replaced || follower.broker_epoch() > fetch.broker_epoch {
            true => Err(ReadError::NotLeader),
            false => Ok(()),
        }
    }

    /// Records an admitted fetch whose offset is in range and does not diverge. Returns whether it
    /// can change anything, which a repeated fetch by a member of the ISR cannot.
    pub(crate) fn record(&mut self, fetch: FollowerFetch, view: &View<'_>) -> bool {
        let follower = self.follower_mut(fetch.id).expect("the fetch is admitted");
        let is_news = !follower.is_in_isr || follower.fetch() != Some(fetch);
        follower.record(fetch, view);
        is_news
    }

    /// The log now ends at `end`, where this leader's epoch starts.
    pub(crate) fn on_cut(&mut self, end: Offset, now: Instant) {
        self.epoch_start = end;
        self.followers.iter_mut().for_each(|follower| follower.on_cut(end, now));
    }

    /// Must follow every append, before any decision about lag.
    pub(crate) fn note_growth(&mut self, presence: &Presence, view: &View<'_>) {
        self.followers.iter_mut().for_each(|follower| follower.note_growth(presence, view));
    }

    /// Whether a fetch of a parked partition would tell neither side anything.
    pub(crate) fn is_idle_for(&self, id: BrokerId, known: &FetchPart, view: &View<'_>) -> bool {
        let stays = |one: &&Progress| one.is_in_isr || self.is_spare(one, view);
        (view.start, view.high, view.end) == (known.log_start, known.offset, known.offset)
            && self.follower(id).filter(stays).is_some_and(|one| one.offset() == Some(view.end))
    }

    /// Whether a follower must get a response now, for a new log start offset or, if it
    /// `serves_reads`, for a new high watermark. True once for each value.
    pub(crate) fn take_urgent(
        &mut self,
        fetch: &FollowerFetch,
        serves_reads: bool,
        view: &View<'_>,
    ) -> bool {
        let follower = self.follower_mut(fetch.id).expect("the fetch is admitted");
        let has_start = view.start > follower.sent_start.max(fetch.log_start);
        let has_high = serves_reads && view.high > follower.sent_high;
        (follower.sent_start, follower.sent_high) = (view.start, view.high);
        has_start || has_high
    }

    /// It stands still below the minimum ISR, so that the eligible leader replicas have all
    /// committed records (KIP-966). It also waits for followers that are about to join the ISR,
    /// which under steady load would never reach it otherwise.
    pub(crate) fn high_watermark(&self, view: &View<'_>) -> Offset {
        if self.is_under_min_isr(view) {
            return view.high;
        }
        let awaited = self.followers.iter().filter(|follower| {
            self.is_in_maximal_isr(follower)
                || follower.is_caught_up(view)
                    && follower.is_eligible(view)
                    && !follower.is_held(view)
                    && !self.is_spare(follower, view)
        });
        let offsets = awaited.map(|follower| follower.offset().unwrap_or(view.high));
        offsets.fold(view.durable, Offset::min).max(view.high)
    }

    /// The lowest log start offset of the replicas whose brokers are not fenced.
    pub(crate) fn low_watermark(&self, view: &View<'_>) -> Offset {
        let is_live = |follower: &&Progress| {
            !follower.is_lost && view.brokers.get(follower.id).is_some_and(|one| !one.is_fenced)
        };
        let live = self.followers.iter().filter(is_live);
        let starts = live.map(|one| one.fetch().map_or(Offset::ZERO, |fetch| fetch.log_start));
        starts.fold(view.start, Offset::min)
    }

    /// The offset below which every follower in the ISR has deleted its records.
    pub(crate) fn lowest_start_in_isr(&self) -> Option<Offset> {
        let in_sync = self.followers.iter().filter(|follower| follower.is_in_isr);
        in_sync.map(|one| one.fetch().map_or(Offset::ZERO, |fetch| fetch.log_start)).min()
    }

    /// Proposes to add a follower that has just fetched, if it has every committed record.
    pub(crate) fn expand(&mut self, id: BrokerId, view: &View<'_>) -> Option<IsrChange> {
        let follower =
            self.follower(id).filter(|one| !one.is_in_isr && !self.is_spare(one, view))?;
        // The previous leader may have committed everything below the epoch's start (KAFKA-7128).
        let has_committed = follower.offset()? >= view.high.max(self.epoch_start);
        // A high watermark that stands still says nothing about lag (KAFKA-19996).
        let keeps_up = match self.is_under_min_isr(view) {
            true => follower.is_caught_up(view),
            false => !follower.is_held(view),
        };
        // Below the log start offset no epoch can confirm a record, so the follower drops those.
        let fetch = follower.fetch()?;
        let is_confirmed = fetch.offset > view.start || fetch.log_start >= view.start;
        if !(has_committed && keeps_up && is_confirmed && follower.is_eligible(view)) {
            return None;
        }
        self.propose(|follower| follower.is_in_isr || follower.id == id, view)
    }

    fn propose(
        &mut self,
        is_member: impl Fn(&Progress) -> bool,
        view: &View<'_>,
    ) -> Option<IsrChange> {
        if self.pending.is_some() || view.now < self.backoff_until {
            return None;
        }
        let members = self.followers.iter().filter(|follower| is_member(follower));
        let members = members.map(|follower| (follower.id, follower.broker_epoch()));
        let change = IsrChange {
            partition: self.partition,
            leader_epoch: self.epoch,
            partition_epoch: self.partition_epoch,
            isr: once((self.id, view.broker_epoch)).chain(members).collect(),
            // A leader has nothing to recover after an unclean election (KIP-704).
            recovery: LeaderRecovery::Recovered,
        };
        self.pending = Some(Box::new(Pending { change: change.clone(), is_due: false }));
        Some(change)
    }

    /// Returns a time at which [`on_timer`](Self::on_timer) must be called, unless an earlier one
    /// is set. A leader whose followers have the whole log needs none.
    pub(crate) fn set_timer(&mut self, view: &View<'_>) -> Option<Instant> {
        let lags = self.followers.iter().filter_map(|follower| match follower.lags_at(view)? {
            at if at > view.now => Some(at),
            _ if follower.is_in_isr && self.pending.is_none() => Some(self.backoff_until),
            _ => None,
        });
        let resend = self.pending.as_ref().filter(|one| one.is_due).map(|_| self.backoff_until);
        let spare = self.spare_member(view).filter(|_| self.pending.is_none());
        let at = lags.chain(resend).chain(spare.map(|_| self.backoff_until)).min()?.max(view.now);
        self.timer.is_none_or(|timer| at < timer).then(|| *self.timer.insert(at))
    }

    /// The leader goes to another shard, and its timer stays behind.
    pub(crate) fn forget_timer(&mut self) {
        self.timer = None;
    }

    /// The timer that was set for `at` has expired. Proposes to remove the followers that lag, or
    /// else a sidelined one, or repeats a failed proposal.
    pub(crate) fn on_timer(&mut self, at: Instant, view: &View<'_>) -> Option<IsrChange> {
        self.timer.take_if(|timer| *timer == at)?;
        if let Some(pending) = &mut self.pending {
            let is_sent = pending.is_due && view.now >= self.backoff_until;
            pending.is_due &= !is_sent;
            return is_sent.then(|| pending.change.clone());
        }
        if self.followers.iter().all(|one| !one.is_in_isr || one.is_caught_up(view)) {
            let spare = self.spare_member(view)?;
            return self.propose(|follower| follower.is_in_isr && follower.id != spare, view);
        }
        self.propose(|follower| follower.is_in_isr && follower.is_caught_up(view), view)
    }

    /// Takes the controller's response to a proposal.
    pub(crate) fn on_response(
        &mut self,
        change: &IsrChange,
        result: Result<CommittedIsr, PeerError>,
        view: &View<'_>,
    ) -> Option<ReplicaNotice> {
        let pending = self.pending.as_mut().filter(|pending| pending.change == *change)?;
        let error = match result {
            Ok(state) => {
                let is_ours = (state.leader, state.leader_epoch) == (self.id, self.epoch);
                if !is_ours || state.partition_epoch < self.partition_epoch {
                    return None;
                }
                let decided = self.pending.take();
                return self.commit(&state.isr, state.partition_epoch, decided, view);
            }
            Err(error) => error,
        };
        match error {
            // The controller has not changed the ISR. Corelog's has also voided earlier attempts.
            PeerError::IneligibleReplica | PeerError::OperationNotAttempted => self.pending = None,
            // It has a newer state, perhaps from an earlier attempt of this proposal. The maximal
            // ISR must not shrink until the metadata tell which (KAFKA-12686).
            PeerError::FencedLeaderEpoch
            | PeerError::InvalidUpdateVersion
            | PeerError::UnknownTopicId
            | PeerError::UnknownTopicOrPartition
            | PeerError::InvalidRequest => {}
            // The change has completed a reassignment that removes this leader.
            PeerError::NewLeaderElected => return None,
            _ => pending.is_due = true,
        }
        self.backoff_until = view.now.plus_ms(BACKOFF_MS);
        Some(ReplicaNotice::IsrChangeFailed { partition: self.partition, error })
    }

    /// The follower that a consumer in `rack` should read `offset` from (KIP-392): the most
    /// advanced member of the ISR in that rack, unless the leader is in it too.
    pub(crate) fn preferred_replica(
        &self,
        rack: &str,
        offset: Offset,
        view: &View<'_>,
    ) -> Option<BrokerId> {
        let is_near = |id| {
            view.brokers
                .get(id)
                .is_some_and(|one| !one.is_fenced && one.rack.as_deref() == Some(rack))
        };
        if is_near(self.id) {
            return None;
        }
        let near = self.followers.iter().filter(|one| one.is_in_isr && is_near(one.id));
        let covering = near.filter(|follower| {
            follower.fetch().is_some_and(|fetch| (fetch.log_start..=fetch.offset).contains(&offset))
        });
        covering.max_by_key(|one| (one.offset(), one.caught_up_at)).map(|follower| follower.id)
    }

    pub(crate) fn counts(&self, view: &View<'_>) -> ReplicaCounts {
        let unknown = |follower: &Progress| if follower.is_in_isr { view.high } else { view.start };
        let offsets = self.followers.iter().map(|one| one.offset().unwrap_or_else(|| unknown(one)));
        ReplicaCounts {
            replicas: 1 + self.followers.len() as u16,
            adding: self.adding,
            isr: self.isr_size(),
            min_isr: self.min_isr(view),
            max_lag: view.end.0.abs_diff(offsets.fold(view.end, Offset::min).0),
        }
    }
}
