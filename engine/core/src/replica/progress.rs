//! A leader's knowledge of one follower, within one leader epoch.

use crate::id::{BrokerEpoch, Instant, Offset};
use crate::metadata::record::BrokerId;
use crate::replica::presence::Presence;
use crate::replica::view::View;

/// The progress that a follower's fetch reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FollowerFetch {
    pub(crate) id: BrokerId,
    pub(crate) broker_epoch: BrokerEpoch,
    /// The follower has all records below this offset.
    pub(crate) offset: Offset,
    pub(crate) log_start: Offset,
}

#[derive(Clone, Copy, Debug)]
struct LastFetch {
    fetch: FollowerFetch,
    at: Instant,
    /// The leader's log end offset at that time.
    leader_end: Offset,
}

/// A replica's part in the decision whether the ISR needs a sidelined broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Usual,
    /// It is in the ISR only if the other members are too few.
    Sidelined,
    /// It is about to stop or to be removed, so it does not count among those members.
    Leaving,
}

/// One follower.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    pub(super) id: BrokerId,
    pub(super) is_in_isr: bool,
    /// Whether its broker has reported the replica's directory as lost (KIP-858).
    pub(super) is_lost: bool,
    pub(super) standing: Standing,
    /// The last time at which the leader had no record that the follower has not fetched since.
    pub(super) caught_up_at: Option<Instant>,
    /// When it may join the ISR again, if the controller has removed it over a broken link.
    held_until: Option<Instant>,
    last: Option<LastFetch>,
    /// Whether it has fetched at the log end, and no record has been appended since.
    is_at_end: bool,
    /// The last high watermark and log start offset that it was sent without delay.
    pub(super) sent_high: Offset,
    pub(super) sent_start: Offset,
}

impl Progress {
    pub(super) fn new(id: BrokerId) -> Progress {
        Progress {
            id,
            is_in_isr: false,
            is_lost: false,
            standing: Standing::Usual,
            caught_up_at: None,
            held_until: None,
            last: None,
            is_at_end: false,
            sent_high: Offset::ZERO,
            sent_start: Offset::ZERO,
        }
    }

    pub(super) fn fetch(&self) -> Option<FollowerFetch> {
        self.last.map(|last| last.fetch)
    }

    pub(super) fn offset(&self) -> Option<Offset> {
        self.last.map(|last| last.fetch.offset)
    }

    pub(super) fn broker_epoch(&self) -> BrokerEpoch {
        self.fetch().map_or(BrokerEpoch::NONE, |fetch| fetch.broker_epoch)
    }

    /// Under steady load a follower never reaches the log end, so it also counts as caught up as of
    /// its previous fetch if it now has everything that the leader had then.
    pub(super) fn record(&mut self, fetch: FollowerFetch, view: &View<'_>) {
        if self.last.is_some_and(|last| last.fetch.broker_epoch != fetch.broker_epoch) {
            // A new incarnation may have lost its disk.
            self.last = None;
            self.caught_up_at = self.caught_up_at.filter(|_| self.is_in_isr);
        }
        let previous = self.last.filter(|last| fetch.offset >= last.leader_end).map(|last| last.at);
        let reached = if fetch.offset >= view.end { Some(view.now) } else { previous };
        self.caught_up_at = self.caught_up_at.max(reached);
        self.last = Some(LastFetch { fetch, at: view.now, leader_end: view.end });
        self.is_at_end = fetch.offset >= view.end;
    }

    /// The leader's log now ends at `end`. A fetch beyond that says nothing about the next records.
    pub(super) fn on_cut(&mut self, end: Offset, now: Instant) {
        if self.last.take_if(|last| last.fetch.offset.max(last.leader_end) > end).is_some() {
            (self.is_at_end, self.sent_high) = (false, self.sent_high.min(end));
            self.caught_up_at = self.is_in_isr.then_some(now);
        }
    }

    /// If the log has just grown past this follower, it was caught up at its broker's last fetch.
    pub(super) fn note_growth(&mut self, presence: &Presence, view: &View<'_>) {
        if self.is_at_end && self.offset() < Some(view.end) {
            self.is_at_end = false;
            if self.is_in_isr {
                self.caught_up_at = self.caught_up_at.max(presence.last_fetch(self.id));
            }
        }
    }

    /// When it has lagged for too long, unless it catches up; `None` if it has the whole log.
    pub(super) fn lags_at(&self, view: &View<'_>) -> Option<Instant> {
        let deadline = |at: Instant| {
            // Its link may still be broken, and outside the ISR the controller cannot end the wait.
            let is_doubted = self.held_until.is_some_and(|until| at < until.plus_ms(view.lag_ms));
            let ms = if is_doubted && !self.is_in_isr { view.lag_ms / 30 } else { view.lag_ms };
            at.plus_ms(ms.saturating_add(1))
        };
        let is_behind = self.offset().is_none_or(|offset| offset < view.end);
        is_behind.then(|| self.caught_up_at.map_or(Instant::default(), deadline))
    }

    pub(super) fn is_caught_up(&self, view: &View<'_>) -> bool {
        self.lags_at(view).is_none_or(|at| view.now < at)
    }

    /// The controller has removed it from the ISR. If its broker is active, the cause is a broken
    /// link, which a long poll that is still open or a small fetch does not disprove.
    pub(super) fn on_removed(&mut self, view: &View<'_>) {
        let is_active = view.brokers.get(self.id).is_some_and(|broker| broker.is_active());
        self.held_until = (is_active && !self.is_lost).then(|| view.now.plus_ms(view.lag_ms / 10));
    }

    pub(super) fn is_held(&self, view: &View<'_>) -> bool {
        self.held_until.is_some_and(|until| view.now < until)
    }

    /// Whether the controller would admit it to the ISR: its broker is active (KIP-841), and the
    /// incarnation that fetches is the registered one (KIP-903).
    pub(super) fn is_eligible(&self, view: &View<'_>) -> bool {
        let (Some(fetch), Some(broker)) = (self.fetch(), view.brokers.get(self.id)) else {
            return false;
        };
        let is_current = [BrokerEpoch::NONE, broker.epoch].contains(&fetch.broker_epoch);
        broker.is_active() && is_current && !self.is_lost
    }
}
