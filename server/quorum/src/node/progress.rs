//! The other controllers as a leader sees them, with their progress in offsets, not Raft indexes.

use std::collections::VecDeque;

use corelog_core::id::{Instant, Offset, Timestamp};
use corelog_core::quorum::io::Roll;
use corelog_core::quorum::request::ReplicaProgress;
use corelog_core::quorum::voters::Voter;
use corelog_core::record::BatchHeader;

use super::changes::voter_ids;
use super::receive::WAITING_MS;
use super::shared::{Replication, Shared};
use crate::platform::Platform;

const UNKNOWN: Offset = Offset(-1);

/// The log end offset after each applied batch, back to the older of two snapshots.
#[derive(Default)]
pub(super) struct Offsets {
    ends: VecDeque<(u64, Offset)>,
    snapshot_index: u64,
}

impl Offsets {
    pub(super) fn restart(&mut self, index: u64, end: Offset) {
        *self = Offsets { ends: VecDeque::from([(index, end)]), snapshot_index: index };
    }

    /// A void batch takes no offsets.
    pub(super) fn applied(&mut self, index: u64, batch: &[u8]) {
        let end = self.ends.back().map(|(_, end)| *end);
        if let Some(header) =
            BatchHeader::parse(batch).ok().filter(|it| Some(it.base_offset) == end)
        {
            self.ends.push_back((index, header.next_offset()));
        }
    }

    pub(super) fn snapshotted(&mut self, index: u64) {
        let previous = std::mem::replace(&mut self.snapshot_index, index);
        self.ends.drain(..self.count_upto(previous).saturating_sub(1));
    }

    fn count_upto(&self, index: u64) -> usize {
        self.ends.partition_point(|(applied, _)| *applied <= index)
    }

    /// The end of the committed batches in a log that matches up to an index.
    fn end(&self, matched: u64) -> Offset {
        self.count_upto(matched).checked_sub(1).map_or(UNKNOWN, |last| self.ends[last].1)
    }

    /// The progress of the members, and of the controllers that wait to become one.
    pub(super) fn progress<P: Platform>(&self, shared: &Shared<P>) -> Vec<ReplicaProgress> {
        let (members, now) = (shared.replication(), shared.now());
        let wall = |at: Option<Instant>| {
            at.map_or(Timestamp::NONE, |at| Timestamp(now.wall.0 - now.instant.ms_since(at) as i64))
        };
        let waiting = waiting(shared, &members);
        let volatile = shared.volatile();
        let of_members = members.iter().map(|member| {
            let caught_up = member.acknowledged.filter(|_| member.has_committed);
            ReplicaProgress {
                id: member.id.0,
                end: member.matched.map_or(UNKNOWN, |matched| self.end(matched)),
                last_contact: wall(member.acknowledged),
                last_caught_up: wall(caught_up.or(volatile.caught_up.get(&member.id).copied())),
            }
        });
        let of_waiting = waiting.iter().map(|(one, at)| {
            let (last_contact, last_caught_up) = (wall(Some(*at)), Timestamp::NONE);
            ReplicaProgress { id: one.id, end: UNKNOWN, last_contact, last_caught_up }
        });
        of_members.chain(of_waiting).collect()
    }
}

/// The controllers that have asked lately without being members, and when.
fn waiting<P: Platform>(shared: &Shared<P>, members: &[Replication]) -> Vec<(Voter, Instant)> {
    let now = shared.instant();
    let waits = |(one, at): &&(Voter, Instant)| {
        now.ms_since(*at) < WAITING_MS && members.iter().all(|it| it.id.0 != one.id)
    };
    shared.volatile().waiting.values().filter(waits).cloned().collect()
}

/// The members, and the controllers that wait to become one.
pub(super) fn controllers<P: Platform>(shared: &Shared<P>) -> Vec<Voter> {
    let members = shared.replication();
    let waiting = waiting(shared, &members).into_iter().map(|(one, _)| one);
    members.iter().filter_map(|it| shared.member(it.id)).chain(waiting).collect()
}

/// The silent members, and the spares. No spare is named while the latest voters differ from those
/// that the machine has, since an addition may be about to complete.
pub(super) fn roll<P: Platform>(shared: &Shared<P>, voters: &[Voter]) -> Roll {
    let (now, latest) = (shared.instant(), voter_ids(shared));
    let silent = shared.replication().into_iter().filter(|member| !member.is_live);
    let silent =
        silent.map(|it| (it.id.0, it.acknowledged.map_or(u64::MAX, |at| now.ms_since(at))));
    let is_settled =
        latest.len() == voters.len() && voters.iter().all(|it| latest.contains(&it.id));
    let fresh_ms = WAITING_MS + 2 * shared.timing.election_ms;
    let volatile = shared.volatile();
    let spares =
        volatile.spares.values().filter(|(_, at)| is_settled && now.ms_since(*at) < fresh_ms);
    Roll { silent: silent.collect(), spares: spares.map(|(spare, _)| spare.clone()).collect() }
}
