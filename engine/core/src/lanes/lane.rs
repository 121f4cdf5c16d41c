//! The state of one lane: a connection to a leader, with at most one request in flight.

use std::collections::VecDeque;
use std::vec;

use crate::id::{EffectId, Instant, LeaderEpoch, TopicPartition};
use crate::io::peer::{LaneClass, LogBound, PeerError, ReplicaFetch, ReplicaFetched};
use crate::lanes::pace::Transfer;
use crate::lanes::roster::Roster;
use crate::lanes::session::Session;
use crate::metadata::image::Address;
use crate::metadata::record::BrokerId;
use crate::storage::Share;

/// Milliseconds that a leader may hold a request if a partition may soon wait for the next one.
pub(super) const SHORT_WAIT_MS: u32 = 20;

pub(super) const CLASSES: [LaneClass; 5] = [
    LaneClass::InSync,
    LaneClass::Joining,
    LaneClass::CatchUp,
    LaneClass::Throttled,
    LaneClass::Paced,
];

/// Names a lane of a shard. In-sync lanes sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LaneKey {
    pub(super) class: LaneClass,
    pub(super) leader: BrokerId,
}

impl LaneKey {
    pub(super) fn with(self, class: LaneClass) -> LaneKey {
        LaneKey { class, ..self }
    }

    pub(super) fn share(self) -> Share {
        match self.class {
            LaneClass::InSync | LaneClass::Joining => Share::InSync,
            LaneClass::CatchUp | LaneClass::Throttled | LaneClass::Paced => Share::CatchUp,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Lane {
    pub(super) activity: Activity,
    pub(super) roster: Roster,
    pub(super) session: Session,
    /// The address of the last request.
    pub(super) address: Option<Address>,
    /// Partitions that wait for a ListOffsets request.
    pub(super) questions: VecDeque<TopicPartition>,
    /// Partitions whose fetched batches wait for an append call.
    pub(super) appending: VecDeque<TopicPartition>,
    pub(super) commits: Commits,
    /// The last response of a paced lane, until it is charged.
    pub(super) transfer: Option<Transfer>,
    /// The earliest time of the next request.
    pub(super) not_before: Instant,
    /// Requests that have failed in a row.
    pub(super) failures: u32,
    /// Since when its requests have had no response.
    pub(super) waiting_since: Option<Instant>,
    /// Responses in a row that came early and brought nothing.
    pub(super) futile: u32,
    /// Responses in a row that have granted no fetch session.
    pub(super) sessionless: u32,
    /// Since when it has no partitions.
    pub(super) empty_since: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) enum Activity {
    #[default]
    Idle,
    /// A fetch request is being built, over several turns if it is long.
    Drafting(Box<Draft>),
    Fetching {
        id: EffectId,
        sent: Instant,
        wait_ms: u32,
    },
    /// A fetch response is being taken in, over several steps if it is long.
    Reading(Reading),
    Listing(EffectId, Vec<(TopicPartition, LeaderEpoch, LogBound)>),
    Closing(EffectId),
}

#[derive(Debug)]
pub(super) struct Draft {
    pub(super) address: Address,
    pub(super) request: ReplicaFetch,
    /// Whether the forgotten partitions are complete. They are collected before the others.
    pub(super) has_forgotten: bool,
}

#[derive(Debug)]
pub(super) struct Reading {
    pub(super) parts: vec::IntoIter<(TopicPartition, Result<ReplicaFetched, PeerError>)>,
    /// Whether the response came early, and has brought nothing so far.
    pub(super) is_futile: bool,
}

/// The partitions whose batches from this lane are not durable yet. The next request waits for
/// those of the last response, but only for a while.
#[derive(Debug, Default)]
pub(super) struct Commits {
    /// The number of the last request.
    round: u64,
    recent: usize,
    late: usize,
    /// Until when the next request waits.
    pub(super) until: Instant,
}

impl Commits {
    /// Counts a partition of the last response, and returns the round for [`end`](Self::end).
    pub(super) fn begin(&mut self) -> u64 {
        self.recent += 1;
        self.round
    }

    pub(super) fn end(&mut self, round: u64) {
        *(if round == self.round { &mut self.recent } else { &mut self.late }) -= 1;
    }

    /// A request leaves without them.
    pub(super) fn next_round(&mut self) {
        self.round += 1;
        self.late += std::mem::take(&mut self.recent);
    }

    pub(super) fn delays(&self, now: Instant) -> bool {
        self.recent > 0 && now < self.until
    }

    pub(super) fn is_empty(&self) -> bool {
        self.recent + self.late == 0
    }
}

impl Lane {
    /// The request in flight.
    pub(super) fn request(&self) -> Option<EffectId> {
        match self.activity {
            Activity::Fetching { id, .. } | Activity::Listing(id, _) | Activity::Closing(id) => {
                Some(id)
            }
            Activity::Idle | Activity::Drafting(_) | Activity::Reading(_) => None,
        }
    }

    /// Whether the leader may hold the request in flight for long.
    pub(super) fn is_in_long_poll(&self) -> bool {
        matches!(self.activity, Activity::Fetching { wait_ms, .. } if wait_ms > SHORT_WAIT_MS)
    }

    /// Whether a part of a response has not been taken in.
    pub(super) fn is_reading(&self) -> bool {
        matches!(self.activity, Activity::Reading(_)) || !self.appending.is_empty()
    }
}
