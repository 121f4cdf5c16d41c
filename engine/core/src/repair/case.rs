//! One damaged log: which segment is repaired next, by which method, and when.

use std::collections::{BTreeSet, VecDeque};

use crate::file::SegmentId;
use crate::id::{Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::message::OwnerCall;
use crate::io::notice::repair::{Obstacle, RepairNotice};
use crate::lanes::Outlook;
use crate::log::{Log, Replacement};
use crate::repair::attempt::Attempt;
use crate::repair::peers::{Peer, Peers};
use crate::rewrite::{LogCopy, Patch, Recipe};
use crate::storage::{LogSlot, Storage};

/// Milliseconds of the first pause after a failed round. It doubles so many times.
const BACKOFF_MS: u64 = 100;
const DOUBLINGS: u32 = 6;
/// A pause is at least so many times as long as the failed round, which may have copied a segment.
const REST: u64 = 4;
/// Failed rounds after which the operator is told.
const PATIENCE: u32 = 4;

#[derive(Debug)]
enum Method {
    Patch,
    Copy(Peer),
    Skip,
}

/// The methods that are left for one segment, cheapest first.
#[derive(Debug)]
struct Round {
    segment: SegmentId,
    methods: VecDeque<Method>,
    /// The time that its attempts have taken.
    spent_ms: u64,
    obstacle: Option<Obstacle>,
    is_unproven: bool,
    has_heard_all: bool,
}

impl Round {
    fn new(segment: SegmentId, methods: VecDeque<Method>) -> Round {
        let (is_unproven, has_heard_all) = (false, false);
        Round { segment, methods, spent_ms: 0, obstacle: None, is_unproven, has_heard_all }
    }
}

/// The end of an attempt that has repaired nothing.
#[derive(Debug)]
pub(super) struct Failed {
    pub(super) obstacle: Obstacle,
    pub(super) took_ms: u64,
    /// The store has sent sound batches that are not provably the lost ones.
    pub(super) is_unproven: bool,
    /// The store and all other replicas have said what they have.
    pub(super) has_heard_all: bool,
}

/// The operator's permission to drop records.
#[derive(Debug, Default)]
pub(super) struct Skip {
    /// The segments that were damaged at the time of the request.
    pub(super) segments: BTreeSet<SegmentId>,
    pub(super) calls: Vec<OwnerCall>,
    /// Offsets that have been dropped.
    pub(super) dropped: i64,
}

#[derive(Debug)]
pub(super) struct Case {
    pub(super) partition: TopicPartition,
    pub(super) due: Option<Instant>,
    pub(super) skip: Skip,
    /// A repair that the manifest has yet to record.
    pub(super) unrecorded: Option<RepairNotice>,
    /// The reason why rounds keep failing.
    pub(super) blocked: Option<Obstacle>,
    /// Whether the store and all other replicas have answered in the last round.
    pub(super) has_heard_all: bool,
    round: Option<Round>,
    /// The segment of the last round. One that no replica has must not hold up the others.
    last: Option<Offset>,
    /// The end of the segments that a copy replaces.
    copy_until: Offset,
    failures: u32,
}

impl Case {
    pub(super) fn new(partition: TopicPartition) -> Case {
        Case {
            partition,
            due: None,
            skip: Skip::default(),
            unrecorded: None,
            blocked: None,
            has_heard_all: false,
            round: None,
            last: None,
            copy_until: Offset::ZERO,
            failures: 0,
        }
    }

    /// Whether a whole round has failed since the last repair.
    pub(super) fn has_failed(&self) -> bool {
        self.failures > 0
    }

    fn plan_round(&mut self, log: &Log, peers: &[Peer], has_store: bool) -> Round {
        let later = log.damage().find(|damage| Some(damage.segment.base) > self.last);
        let segment = later.or_else(|| log.damage().next()).expect("it is damaged").segment;
        self.last = Some(segment.base);
        let may_skip = self.skip.segments.contains(&segment);
        let patch = (!peers.is_empty() || has_store || !may_skip).then_some(Method::Patch);
        let copies = peers.iter().filter(|peer| peer.may_be_copied).cloned().map(Method::Copy);
        let methods = patch.into_iter().chain(copies).chain(may_skip.then_some(Method::Skip));
        Round::new(segment, methods.collect())
    }

    /// Begins the next attempt; `None` until the manifest has its segments as closed.
    pub(super) fn begin(
        &mut self,
        slot: LogSlot,
        (mut peers, has_store): (Vec<Peer>, bool),
        storage: &mut Storage,
        cx: &Context<'_>,
    ) -> Result<Option<Attempt>, Obstacle> {
        let log = storage.log(slot).expect("a damaged log is online");
        let is_damaged = |round: &Round| log.damage().any(|one| one.segment == round.segment);
        let round = self.round.take().filter(is_damaged);
        let round = round.unwrap_or_else(|| self.plan_round(log, &peers, has_store));
        let round = self.round.insert(round);
        let (base, method, end) = (round.segment.base, &round.methods[0], log.watermarks().end());
        let mut until = base.plus(1);
        if let Method::Copy(_) = method {
            if self.copy_until <= base || !Replacement::is_uncompacted(log, self.copy_until) {
                self.copy_until = end.offset;
            }
            until = self.copy_until;
        }
        if log.recorded().position.segment < until {
            if end.position.segment < until {
                storage.close_segment(slot, cx.now);
            }
            return Ok(None);
        }
        let may_skip = matches!(method, Method::Skip);
        let (recipe, sources) = if let Method::Copy(peer) = method {
            if log.last_stable().offset < until {
                return Err(Obstacle::Undecided);
            }
            peers = vec![peer.clone()];
            let sources = log.sources(Offset::ZERO, until);
            (Recipe::Copy(LogCopy::new(&sources, log.watermarks().log_start())), sources)
        } else {
            let (sources, holes) = (log.sources(base, until), log.segment_of(base).damage.to_vec());
            (Recipe::Patch(Patch::new(log, sources[0], holes, may_skip)), sources)
        };
        let peers = Peers::new(peers, may_skip.then(|| log.high_watermark_offset()));
        Attempt::new((slot, sources), recipe, (peers, has_store), storage).map(Some)
    }

    pub(super) fn on_replaced(&mut self, notice: RepairNotice) {
        (self.unrecorded, self.round, self.blocked, self.failures) = (Some(notice), None, None, 0);
    }

    /// An attempt has failed. Returns the milliseconds until the next one, and the outlook if a
    /// round has ended and the repair is blocked.
    pub(super) fn on_failed(&mut self, failure: Failed) -> (u64, Option<Outlook>) {
        let Failed { obstacle, took_ms, is_unproven, has_heard_all } = failure;
        let mut round = self.round.take().expect("an attempt belongs to a round");
        round.spent_ms += took_ms;
        round.is_unproven |= is_unproven;
        let mut is_lost = matches!(obstacle, Obstacle::NoCopy(_) | Obstacle::Compacted(_));
        let was_patch = matches!(round.methods.pop_front(), Some(Method::Patch));
        round.has_heard_all |= was_patch && has_heard_all;
        if !was_patch && matches!(obstacle, Obstacle::Compacted(_)) {
            // The copy would be empty. The next one reaches to the present log end.
            (self.copy_until, is_lost) = (Offset::ZERO, false);
        }
        round.methods.retain(|method| match method {
            Method::Copy(_) => !was_patch || matches!(obstacle, Obstacle::Compacted(_)),
            // No record is dropped while a repair may still succeed.
            Method::Patch | Method::Skip => is_lost,
        });
        if round.obstacle.is_none() || !is_lost {
            round.obstacle = Some(obstacle);
        }
        if !round.methods.is_empty() {
            self.round = Some(round);
            return (0, None);
        }
        let backoff_ms = BACKOFF_MS << self.failures.min(DOUBLINGS);
        self.failures = self.failures.saturating_add(1);
        let has_waited =
            matches!(round.obstacle, Some(Obstacle::Unavailable(..) | Obstacle::Store(_)));
        self.has_heard_all = round.has_heard_all;
        self.blocked = round.obstacle.filter(|_| self.failures >= PATIENCE);
        let outlook = self.blocked.as_ref().map(|obstacle| match obstacle {
            Obstacle::Undecided | Obstacle::NoCopy(_) | Obstacle::Compacted(_)
                if round.is_unproven && self.skip.segments.is_empty() =>
            {
                Outlook::Unproven
            }
            _ => Outlook::Open,
        });
        (backoff_ms.max(round.spent_ms * if has_waited { 1 } else { REST }), outlook)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::SegmentGeneration;
    use crate::id::{PartitionIndex, TopicId};

    #[test]
    fn a_repair_is_unproven_only_if_no_skip_or_retry_can_end_it() {
        let partition = TopicPartition { topic: TopicId([1; 16]), index: PartitionIndex(0) };
        let generation = SegmentGeneration { cut: 0, cleaning: 0 };
        let segment = SegmentId { partition, base: Offset::ZERO, generation };
        // The obstacle, whether the store's batches are unproven, and whether a skip is pending.
        for (obstacle, is_unproven, may_skip, expected) in [
            (Obstacle::NoCopy(Offset(3)), true, false, Outlook::Unproven),
            (Obstacle::Compacted(Offset(3)), true, false, Outlook::Unproven),
            (Obstacle::Undecided, true, false, Outlook::Unproven),
            (Obstacle::Undecided, true, true, Outlook::Open),
            (Obstacle::Undecided, false, false, Outlook::Open),
            (Obstacle::Changed, true, false, Outlook::Open),
        ] {
            let mut case = Case::new(partition);
            case.skip.segments.extend(may_skip.then_some(segment));
            for rounds in 1..=PATIENCE {
                case.round = Some(Round::new(segment, [Method::Patch].into()));
                let (obstacle, has_heard_all) = (obstacle.clone(), true);
                let failure = Failed { obstacle, took_ms: 0, is_unproven, has_heard_all };
                let (_, outlook) = case.on_failed(failure);
                assert_eq!(outlook, (rounds == PATIENCE).then_some(expected), "{case:?}");
            }
        }
    }
}
