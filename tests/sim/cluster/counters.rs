//! Counts of the rare paths that runs have reached.

use std::collections::BTreeMap;
use std::fmt;

use corelog_core::io::effect::Notice;
use corelog_core::io::handover::HandoverStep;
use corelog_core::io::notice::ClusterNotice;
use corelog_core::io::notice::lane::{FollowerEvent, LaneNotice};
use corelog_core::io::notice::lifecycle::{LifecycleNotice, Return};
use corelog_core::io::notice::observer::ObserverNotice;
use corelog_core::io::notice::repair::RepairNotice;
use corelog_core::io::peer::{
    Channel, LaneClass, MetadataFetched, PeerError, PeerFailure, PeerRequest, PeerResponse,
};

use super::network::PeerResult;
use crate::sim::mirror::MirrorPath;
use crate::sim::tiers::TierPath;

/// Something that a run may reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Path {
    /// A batch with `acks=all` was acknowledged.
    Acknowledged,
    /// A consumer has read records from a follower.
    FollowerRead,
    /// A transaction was committed.
    Transaction,
    /// A group's offset was committed.
    OffsetCommit,
    /// A member of the ISR was elected.
    Election,
    /// An eligible leader replica was elected.
    EligibleElection,
    /// Another replica was elected.
    UncleanElection,
    /// A reassignment was completed or cancelled.
    ReassignmentEnded,
    /// The controller has accepted an ISR change.
    IsrChange,
    /// It has refused one.
    IsrChangeRefused,
    /// A follower has truncated its log.
    Truncation,
    /// A follower has dropped its log for the leader's log start.
    LogReset,
    /// A follower has dropped a log that ended below the leader's purged offset.
    Rebuild,
    /// A broker has found that it cannot fetch from an unfenced one.
    LinkBroken,
    /// A broker that was sidelined as slow has returned.
    SidelinedReturn,
    /// A fetch was sent on a catch-up lane.
    CatchUpFetch,
    /// The autopilot has begun or ended a move.
    AutopilotMove,
    /// A replica that it adds has fetched.
    PacedFetch,
    /// A leader had evicted a fetch session.
    SessionEvicted,
    /// A parked partition had news for its follower.
    Unparked,
    /// A broker had no memory for a reassigned replica.
    ReplicaRefused,
    /// An observer has installed a snapshot.
    SnapshotInstalled,
    /// A failover has truncated the quorum's log.
    QuorumTruncation,
    /// An observer had fetched batches that the quorum has lost.
    ObserverDiverged,
    /// A broker's disks have lost confirmed writes.
    Rollback,
    /// A broker has started with a torn segment block whose commits are lost.
    TornBlock,
    /// A flipped bit has moved a batch within a gap of a compacted log.
    MovedBatch,
    /// A comparison has shown that an eligible replica lacks committed records.
    StaleReplica,
    /// A restarted replica was elected after the wait for other logs.
    UnconfirmedElection,
    /// A new incarnation has claimed a clean shutdown.
    CleanClaim,
    /// A broker has assigned replicas to directories.
    DirectoryAssignment,
    /// A broker has recovered from damaged files.
    Salvage,
    /// Transaction markers were sent to another broker.
    RemoteMarker,
    /// A leader has asked a transaction coordinator on another broker.
    RemoteVerification,
    /// A request has arrived after its connection was given up.
    LateRequest,
    /// A broker has refused or dropped a request that may be late.
    TurnedAway,
    /// A controller has fenced a broker because of a probe.
    FencedByEvidence,
    /// A committed batch did not start at the log end offset.
    VoidEntry,
    /// A leader has begun a second time in one epoch.
    SecondActivation,
    /// A controller has installed the leader's snapshot.
    StandbySnapshot,
    /// A leader of the quorum has handed over.
    HandOver,
    /// A voter was added or removed.
    VoterChange,
    /// A quorum has begun again from a survivor.
    Recovery,
    /// A damaged segment has got batches of another replica.
    SegmentPatched,
    /// A damaged log was replaced by a differently compacted copy.
    LogCopied,
    /// An offline replica was rebuilt.
    ReplicaRebuilt,
    /// A log was sent to another shard.
    ShardHandover,
    /// A log was removed on another shard than its default owner.
    RemovalAfterHandover,
    /// A replica has moved to another directory.
    DirectoryMove,
    /// The whole copy of a leader's log was ready for that.
    LeaderCopied,
    /// Such a log was served again, as its move was not committed in time.
    MoveWithdrawn,
    /// The controller has committed a move that its broker had given up, or lost in a crash.
    Anchored,
    /// A broker has started with an anchored replica.
    AnchoredAtStart,
    /// A worker's acceptance or rejection of records was confirmed.
    ShareAcknowledged,
    /// A worker has found its share-partition empty, and no record skipped.
    QueueDrained,
    /// A share coordinator has refused another broker's Write.
    ShareWriteRefused,
    /// A worker's heartbeat has found partitions assigned.
    ShareAssigned,
    /// A share group with hung workers was reset or deleted.
    ShareGroupChanged,
    /// A `read_committed` queue has drained past an aborted record.
    AbortedSkipped,
    /// A record that no worker had accepted had its dead letter.
    DeadLetter,
    /// A worker has acquired records of a log that compaction had changed.
    CompactedQueue,
    /// Something has happened to a partition of a queue at work.
    Share(ShareRole, Incident),
    /// A client of a mirrored partition has got this result.
    Mirror(MirrorPath),
    /// A consumer has read records below the leader's local start.
    RemoteRead,
    /// The same, with a list of aborted transactions.
    RemoteAborts,
    /// A search by time has found such a record.
    RemoteSearch,
    /// The operator has reclaimed a partition.
    Reclaim,
    /// A path of tiered storage.
    Tier(TierPath),
}

/// What the leader of a partition is to a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ShareRole {
    /// The leader of its records.
    Leader,
    /// Its share coordinator, or that of another queue.
    Coordinator,
}

/// Something that happens to a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Incident {
    /// Its leader was killed, or has lost power.
    Crash,
    /// Another replica was elected.
    Election,
    /// A reassignment has ended.
    Reassignment,
    /// The leader's log was sent to another shard.
    Handover,
    /// A damaged replica was repaired.
    Repair,
}

/// How often each path was reached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters(BTreeMap<Path, u64>);

impl Counters {
    /// How often a path was reached.
    #[must_use]
    pub fn get(&self, path: Path) -> u64 {
        self.0.get(&path).copied().unwrap_or(0)
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Counters) {
        other.0.iter().for_each(|(path, count)| *self.0.entry(*path).or_default() += count);
    }

    /// Counts a path once more.
    pub fn count(&mut self, path: Path) {
        *self.0.entry(path).or_default() += 1;
    }

    pub(super) fn count_request(&mut self, channel: Channel, request: &PeerRequest) {
        self.count(match (channel, request) {
            (Channel::Lane(_, LaneClass::CatchUp), PeerRequest::Fetch(_)) => Path::CatchUpFetch,
            (Channel::Lane(_, LaneClass::Paced), PeerRequest::Fetch(_)) => Path::PacedFetch,
            (_, PeerRequest::AssignDirectories(..)) => Path::DirectoryAssignment,
            (_, PeerRequest::WriteMarkers(_)) => Path::RemoteMarker,
            (_, PeerRequest::AddPartitions(_)) => Path::RemoteVerification,
            _ => return,
        });
    }

    pub(super) fn count_handover(&mut self, step: &HandoverStep) {
        self.count(match step {
            HandoverStep::Log(..) => Path::ShardHandover,
            HandoverStep::Removed(_) => Path::RemovalAfterHandover,
            HandoverStep::Recorded(_) => return,
        });
    }

    pub(super) fn count_notice(&mut self, notice: &Notice) {
        let notice = match notice {
            Notice::Cluster(notice) => notice,
            Notice::Moved(..) => return self.count(Path::DirectoryMove),
            Notice::Repair(_, RepairNotice::Patched(..)) => {
                return self.count(Path::SegmentPatched);
            }
            Notice::Repair(_, RepairNotice::Copied(..)) => return self.count(Path::LogCopied),
            Notice::Repair(_, RepairNotice::Rebuilt) => return self.count(Path::ReplicaRebuilt),
            _ => return,
        };
        self.count(match notice {
            ClusterNotice::Lane(LaneNotice::LinkBroken(..)) => Path::LinkBroken,
            ClusterNotice::Lane(LaneNotice::Follower(.., FollowerEvent::Rebuilding { .. })) => {
                Path::Rebuild
            }
            ClusterNotice::Observer(ObserverNotice::SnapshotInstalled(_)) => {
                Path::SnapshotInstalled
            }
            ClusterNotice::Observer(ObserverNotice::Anchored(_)) => Path::Anchored,
            ClusterNotice::Lifecycle(LifecycleNotice::Registered(_, Return::Clean)) => {
                Path::CleanClaim
            }
            _ => return,
        });
    }

    pub(super) fn count_response(&mut self, result: &PeerResult) {
        self.count(match result {
            Ok(PeerResponse::FetchMetadata(_, Ok(MetadataFetched::Diverging(_)))) => {
                Path::ObserverDiverged
            }
            Ok(PeerResponse::AlterPartition(all)) if all.iter().all(|(_, one)| one.is_ok()) => {
                Path::IsrChange
            }
            Ok(PeerResponse::AlterPartition(_)) => Path::IsrChangeRefused,
            Err(PeerFailure::Refused(PeerError::FetchSessionIdNotFound)) => Path::SessionEvicted,
            _ => return,
        });
    }
}

impl fmt::Display for Counters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = self.0.iter().map(|(path, count)| format!("{path:?} {count}"));
        f.write_str(&Vec::from_iter(counts).join(", "))
    }
}
