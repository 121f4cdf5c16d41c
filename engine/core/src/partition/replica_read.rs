//! Reads of replicated logs: which replica serves which reader, and the progress that a follower's
//! fetch reports.

use crate::id::{Instant, LeaderEpoch, ShardId};
use crate::io::context::Context;
use crate::io::message::Spent;
use crate::io::request::{FetchPart, Fetched, Reader};
use crate::log::{Found, Isolation, Oversize, Plan, ReadError, Want};
use crate::metadata::record::BrokerId;
use crate::partition::Partitions;
use crate::partition::roles::Replication;
use crate::replica::{FollowerFetch, Replica};
use crate::storage::LogSlot;

/// The decisions about one part of a read, made before any stored bytes are read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Admitted {
    slot: LogSlot,
    epoch: LeaderEpoch,
    preferred_replica: Option<BrokerId>,
    is_urgent: bool,
    charge: Charge,
    /// A repair must tell located damage from a transient error, so it gets `Damaged`.
    pub(super) is_repair: bool,
}

impl Admitted {
    fn new(slot: LogSlot, epoch: LeaderEpoch, is_repair: bool) -> Admitted {
        let charge = Charge::None;
        Admitted { slot, epoch, preferred_replica: None, is_urgent: false, charge, is_repair }
    }
}

/// How a read counts against the leader's replication throttle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Charge {
    None,
    /// It counts, but is never held back.
    InSync,
    OutOfSync,
}

/// Microseconds to which the times at which throttled followers are woken are rounded up.
const WAKE_STEP_US: u64 = 10_000;

impl Replication {
    /// Limits a read to the throttle's allowance. Returns whether there is any; if not, the
    /// partition's followers are woken when there is.
    fn throttle_read(&mut self, slot: LogSlot, want: &mut Want, cx: &Context<'_>) -> bool {
        let allowance = self.throttle.allowance(cx).unwrap_or_else(|at| {
            let at = at.0.checked_next_multiple_of(WAKE_STEP_US).unwrap_or(at.0);
            self.timers.insert((Instant(at), slot));
            0
        });
        let allowance = allowance.saturating_sub(self.throttle_reserved);
        want.max_bytes = want.max_bytes.min(u32::try_from(allowance).unwrap_or(u32::MAX));
        if allowance == 0 {
            want.oversize = Oversize::Nothing;
        }
        allowance > 0
    }
}

impl Partitions {
    /// Another shard has sent so many bytes of throttled replicas.
    pub(crate) fn on_throttle_spent(&mut self, from: ShardId, spent: Spent, cx: &Context<'_>) {
        self.replication.throttle.on_spent(from, spent, cx);
    }

    /// Checks the reader and plans its read; `want` becomes the read that it is allowed.
    pub(super) fn plan_replicated(
        &mut self,
        part: &FetchPart,
        sender: &Reader,
        want: &mut Want,
        cx: &mut Context<'_>,
    ) -> Result<(LogSlot, Plan, Admitted), ReadError> {
        let (slot, log) = self.log(part.partition, part.epoch)?;
        let epoch = log.leader_epoch();
        let is_repair =
            matches!(sender, Reader::AnyReplica { .. }) && want.isolation == Isolation::LogEnd;
        let located = |error| match error {
            ReadError::Offline if is_repair => ReadError::Damaged,
            error => error,
        };
        let mut admitted = Admitted::new(slot, epoch, is_repair);
        want.last_epoch.take_if(|last| *last < LeaderEpoch(0));
        let plan = match (sender, &self.all[&slot].replica) {
            (&Reader::Follower { id, epoch: broker_epoch }, Replica::Leader(_)) => {
                let FetchPart { offset, log_start, .. } = *part;
                let fetch = FollowerFetch { id, broker_epoch, offset, log_start };
                self.plan_for_follower(fetch, want, &mut admitted, cx)?
            }
            (Reader::Follower { .. }, Replica::Sole(_)) => return Err(ReadError::UnknownEpoch),
            (&Reader::Parked(id), Replica::Leader(leader)) => {
                let view = self.replication.view(log, &self.placement, cx);
                admitted.is_urgent = !leader.is_idle_for(id, part, &view);
                Plan::Ready(Found::default())
            }
            (Reader::Parked(_), _) => return Err(ReadError::NotLeader),
            (Reader::AnyReplica { rack: Some(rack) }, Replica::Leader(leader))
                if self.replication.selects_by_rack() =>
            {
                let view = self.replication.view(log, &self.placement, cx);
                admitted.preferred_replica = leader.preferred_replica(rack, part.offset, &view);
                match admitted.preferred_replica {
                    Some(_) => Plan::Ready(Found::default()),
                    None => log.plan(*want)?,
                }
            }
            (_, Replica::Leader(_) | Replica::Sole(_)) => log.plan(*want).map_err(located)?,
            // Only the leader can tell that an offset is out of range, or that it diverges there.
            (Reader::AnyReplica { .. }, Replica::Follower { .. }) => match part.offset {
                offset if offset > log.watermarks().end().offset => {
                    return Err(ReadError::OffsetNotAvailable);
                }
                offset
                    if offset > log.high_watermark_offset()
                        && want.isolation != Isolation::LogEnd =>
                {
                    Plan::Ready(Found::default())
                }
                _ => log.plan(*want).map_err(located)?,
            },
            _ => return Err(self.why_unserved(slot, sender)),
        };
        Ok((slot, plan, admitted))
    }

    /// The error of a reader whom the replica's role does not serve. A follower has no role while
    /// its log is handed over.
    fn why_unserved(&self, slot: LogSlot, sender: &Reader) -> ReadError {
        match matches!(sender, Reader::AnyReplica { .. }) && self.storage.is_leaving(slot) {
            true => ReadError::Moved,
            false => ReadError::NotLeader,
        }
    }

    fn plan_for_follower(
        &mut self,
        fetch: FollowerFetch,
        want: &mut Want,
        admitted: &mut Admitted,
        cx: &mut Context<'_>,
    ) -> Result<Plan, ReadError> {
        let (slot, replication) = (admitted.slot, &mut self.replication);
        let log = self.storage.log(slot)?;
        let leader = self.all.get_mut(&slot).and_then(|one| one.replica.leader_mut());
        let (leader, mut view) =
            (leader.expect("it leads"), replication.view(log, &self.placement, cx));
        leader.admit(&fetch, &view)?;
        want.isolation = Isolation::LogEnd;
        let (throttle, partition) = (&mut replication.throttle, log.partition());
        admitted.charge = match leader.is_in_isr(fetch.id) {
            _ if fetch.offset >= view.end => Charge::None,
            true if throttle.applies(partition, cx) => Charge::InSync,
            false if throttle.holds(partition, fetch.id, cx) => Charge::OutOfSync,
            _ => Charge::None,
        };
        let is_held =
            admitted.charge == Charge::OutOfSync && !replication.throttle_read(slot, want, cx);
        // Without its earlier epochs, the log cannot confirm the records below its local start.
        if fetch.offset == log.local_start() && log.lacks_epochs() && !leader.is_in_isr(fetch.id) {
            return Err(ReadError::OffsetNotAvailable);
        }
        let moved =
            |error| if error == ReadError::Remote { ReadError::MovedToRemote } else { error };
        let plan = match log.plan(*want).map_err(moved)? {
            // The follower's records up to its offset are not the leader's (KAFKA-13141).
            plan @ Plan::Diverged(_) => return Ok(plan),
            _ if is_held => Plan::Ready(Found::default()),
            plan => plan,
        };
        if admitted.charge == Charge::OutOfSync
            && matches!(plan, Plan::Look(_) | Plan::NeedIndex(_))
        {
            replication.throttle_reserved += u64::from(want.max_bytes);
        }
        let is_news = leader.record(fetch, &view);
        if is_news {
            replication.proposals.extend(leader.expand(fetch.id, &view));
            view.high = leader.high_watermark(&view);
        }
        admitted.is_urgent = leader.take_urgent(&fetch, replication.selects_by_rack(), &view);
        if is_news {
            self.advance(slot, cx);
            self.on_started(slot, cx);
        }
        Ok(plan)
    }

    /// Completes the result of a part. A read that has waited for the disk fails if the leader
    /// epoch has changed meanwhile, since the log may have been truncated.
    pub(super) fn finish_replicated(
        &mut self,
        admitted: Admitted,
        result: Result<Fetched, ReadError>,
        cx: &mut Context<'_>,
    ) -> Result<Fetched, ReadError> {
        let Admitted { slot, epoch, preferred_replica, is_urgent, charge, .. } = admitted;
        let bytes = result.as_ref().map_or(0, Fetched::len);
        match charge {
            Charge::None => {}
            Charge::InSync => self.replication.throttle.spend_in_sync(bytes, cx),
            Charge::OutOfSync => self.replication.throttle.spend(bytes, cx),
        }
        match self.storage.log(slot) {
            Ok(log) if log.leader_epoch() != epoch => Err(ReadError::FencedEpoch),
            Err(ReadError::UnknownPartition) => Err(ReadError::NotLeader),
            _ => result.map(|fetched| Fetched {
                preferred_replica,
                is_urgent: is_urgent || fetched.is_urgent,
                ..fetched
            }),
        }
    }
}
