//! The known situations in which a check accepts, skips or ends. Each may apply to a stated share
//! of the seeds, so that a fault of the broker cannot hide behind one for long.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

macro_rules! excuses {
    ($($(#[$doc:meta])* $name:ident = $shares:expr,)+) => {
        /// A known situation in which a check does not fail.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Excuse {
            $($(#[$doc])* $name,)+
        }

        /// The shares in percent: of a single node's seeds, a cluster's and a quorum's. Each holds
        /// for every mix of workloads.
        const SHARES: &[(Excuse, [f64; 3])] = &[$((Excuse::$name, $shares),)+];
    };
}

excuses! {
    /// A request is refused or waits while its disk is full.
    FullDisk = [27.0, 0.0, 0.0],
    /// A request fails because a disk fault has taken its partition offline.
    OfflinePartition = [21.0, 0.0, 0.0],
    /// A broker with a full or failing disk reports a failure.
    DiskFaultNotice = [33.0, 31.0, 0.0],
    /// A broker or a controller exits after an I/O error.
    ExitOnDiskFault = [0.0, 15.0, 28.0],
    /// A start fails, or leaves a partition offline, after an I/O error.
    FailedStart = [24.0, 6.0, 0.0],
    /// A move fails because the target's disk has faults.
    FailedMove = [14.0, 0.0, 0.0],
    /// A life of a node ends while a request, a move or a stop waits for a faulty disk.
    StalledByDisk = [2.0, 0.0, 0.0],
    /// A broker that was told to stop amid the faults is killed after 10 seconds.
    StalledStop = [0.0, 0.2, 0.0],
    /// A read gets bytes that a failed write or barrier has torn.
    TornRead = [0.7, 0.2, 0.0],
    /// A log cannot be read from end to end at the start of a life.
    UnverifiedLog = [11.0, 0.0, 0.0],
    /// A replica starts offline that was removed on a full disk, or after a commit that a rollback
    /// has taken.
    UnrecordedRemoval = [0.2, 0.7, 0.0],
    /// A broker with a bad or torn block reports damage.
    DefectNotice = [0.0, 28.0, 0.0],
    /// A damaged replica starts offline, or a directory starts with `lost.log.dirs`.
    DamagedAtStart = [0.0, 6.0, 0.0],
    /// The operator skips damage in the only copy. That ends the mirror checks, T5 and T3's search
    /// for gaps in that partition.
    SkippedDamage = [0.0, 0.7, 0.0],
    /// The operator restarts a broker whose damaged replica is offline and the only candidate.
    OfflineCandidate = [0.0, 0.2, 0.0],
    /// A crash takes records that were acknowledged under `write.caching`.
    CachedWrites = [33.0, 0.0, 0.0],
    /// A response overlaps a truncation, so only its batches are checked.
    DuringTruncation = [23.0, 0.0, 0.0],
    /// The model cannot know the result of a lookup in a compacted, expiring or copied log.
    UncheckedLookup = [87.0, 0.0, 0.0],
    /// A key is gone, and a tombstone without a response may have deleted it.
    UnseenTombstone = [0.6, 0.0, 0.0],
    /// A file of a compacted or expiring log is left over at the end.
    FileBeingRemoved = [0.7, 0.0, 0.0],
    /// A producer's earlier batches are forgotten, because a crash took the later ones that had
    /// displaced them.
    DisplacedBatches = [6.0, 0.2, 0.0],
    /// A producer is forgotten in a log that has deleted records.
    DeletedProducer = [0.0, 0.6, 0.0],
    /// A truncation or rescan forgets a producer's batches that are only in the store.
    OffloadedProducer = [0.0, 0.8, 0.0],
    /// K9 cannot derive the producers from a log that lacks some of its batches.
    PartialLog = [0.0, 95.0, 0.0],
    /// The same in a log that keeps all records, after a skip of damage, or after an unclean
    /// election in a tiered topic.
    UnknownHistory = [0.0, 30.0, 0.0],
    /// A repair or a compaction copies a deleted batch with a wrong leader epoch.
    DeletedBatchEpoch = [0.2, 0.7, 0.0],
    /// A leader commits a batch and loses its log in one turn. The whole ISR must have the batch.
    UnseenCommit = [0.0, 0.2, 0.0],
    /// A deposed leader responds from its own state.
    DeposedLeader = [0.2, 2.5, 0.0],
    /// A broker exits because the delayed registration of an earlier life has replaced its own.
    DelayedRegistration = [0.0, 0.2, 0.0],
    /// An offset commit without a response arrives after a later one.
    LateOffsetCommit = [0.0, 2.0, 0.0],
    /// Under `transaction.version` 1, a marker that timed out may have ended the next transaction.
    RepeatedMarker = [0.0, 0.3, 0.0],
    /// The topic allows the unclean election.
    AllowedUncleanElection = [0.0, 31.0, 0.0],
    /// The operator elects uncleanly, since every candidate is wiped or offline.
    OperatorsElection = [0.0, 19.0, 0.0],
    /// A candidate whose disk was wiped is elected.
    WipedLeader = [0.0, 10.0, 0.0],
    /// The last leader is elected although it could not claim a clean shutdown. It must have all
    /// records.
    DoubtedLastLeader = [0.0, 38.0, 0.0],
    /// A rollback takes records that no other replica had.
    RolledBackOnlyCopy = [0.0, 13.0, 0.0],
    /// Kafka's controllers elect a rolled-back last leader, as they would a Java broker.
    RolledBackLastLeader = [0.0, 7.0, 0.0],
    /// A rolled-back replica is elected without eligible leader replicas, or in a topic that allows
    /// unclean elections.
    RolledBackUncompared = [0.0, 6.0, 0.0],
    /// A wiped or rolled-back candidate lacks committed records, until it leads or rejoins.
    HarmedCandidate = [0.0, 67.0, 0.0],
    /// A replica stays eligible through an unclean election, with the earlier history.
    ForkedReplica = [0.0, 2.0, 0.0],
    /// After an unclean election, a broker other than the new leader responds or appends. Its
    /// batches must have been committed once.
    FormerHistory = [0.0, 36.0, 0.0],
    /// After an unclean election, a replica has other batches below the leader's log start offset.
    BelowLeaderStart = [0.0, 0.2, 0.0],
    /// Replicas or a backup differ in a key or a marker that a lost batch had superseded.
    CompactedBeforeLoss = [0.2, 0.7, 0.0],
    /// A log or its backup lacks a deleted record, after the log start has fallen below it again.
    ForgottenStart = [0.0, 0.2, 0.0],
    /// A producer is refused or leaves a gap, after a batch of its own was lost.
    LostProducer = [0.0, 24.0, 0.0],
    /// A transaction is torn or stays open, after a partition that transactions use has lost
    /// batches.
    LostTransactions = [0.0, 3.5, 0.0],
    /// A group goes back, after `__consumer_offsets` has lost batches.
    LostGroups = [0.0, 2.0, 0.0],
    /// A queue repeats records or needs a reset, after its coordinator has lost batches.
    LostShareState = [0.0, 1.5, 0.0],
    /// A queue reports that its state is beyond the log's end, after an unclean election.
    LostLogEnd = [0.0, 3.0, 0.0],
    /// A queue need not deliver the records of a key that a lost batch had superseded.
    LostQueueKeys = [0.0, 8.0, 0.0],
    /// A queue skips a record that an unclean election has put in the place of a later epoch's.
    RevivedRecords = [0.0, 0.2, 0.0],
    /// A mirror's scan differs in a key of a lost or unacknowledged batch.
    LostMirrorKeys = [0.0, 1.5, 0.0],
    /// Acquisitions without a response may have brought a record to its delivery limit.
    UnansweredAcquisition = [0.2, 4.0, 0.0],
    /// A reset or deletion of a share group that may still arrive repeats records, or removes the
    /// state.
    LateGroupChange = [0.2, 0.5, 0.0],
    /// A seal's marker for deleted records follows a local batch.
    LateAbort = [0.2, 0.2, 0.0],
    /// Under `delete.retention.ms=0`, compaction overtakes a mirror's scan or removes the seal's
    /// markers unread.
    PurgedAtOnce = [0.3, 3.5, 0.0],
    /// A leader appends below the store's end, after a rollback of the only copy or while tiering
    /// was off.
    UnheldLeader = [0.2, 1.5, 0.0],
    /// A quorum is recovered from a survivor, which may lack acknowledged changes.
    LostMajority = [0.0, 0.0, 8.0],
    /// A second quorum is seeded, or a node logs an error, after a wipe while forming or a lost
    /// majority.
    SecondQuorum = [0.0, 0.0, 4.0],
    /// A rolled-back voter counts as having a batch, until it has caught up.
    RolledBackVoter = [0.0, 0.0, 9.0],
    /// A grown node that was restored to before its quorum refuses to join, and the operator
    /// empties it.
    RestoredGrownNode = [0.0, 0.0, 0.2],
    /// A node that is no voter does not know the leader, since the voters have moved.
    FormerAddresses = [0.0, 0.0, 0.6],
    /// A voter has lost its directory and has moved, so rest may take a restart wait longer.
    SilentVoter = [0.0, 0.0, 0.2],
    /// A deposed controller hands out its block of producer ids after its successor's.
    DeposedController = [0.0, 0.0, 0.2],
    /// A controller logs an unclean election for a model broker that has lost its epoch.
    LostBrokerEpoch = [0.0, 0.0, 0.9],
}

/// A count fails a run if chance alone gives it less often than this, at the stated share.
const CHANCE: f64 = 0.001;

thread_local! {
    /// The excuses of the seed that this thread runs.
    static APPLIED: RefCell<BTreeSet<Excuse>> = const { RefCell::new(BTreeSet::new()) };
}

/// The seeds of a run.
#[derive(Clone, Copy, Debug)]
pub enum Simulator {
    /// Those of a single node.
    Node,
    /// The same in one scenario, which may have its faults in every seed.
    NodeScenario,
    /// Those of a cluster.
    Cluster,
    /// Those of a quorum.
    Quorum,
}

impl Excuse {
    /// Counts the excuse for the current seed.
    pub fn count(self) {
        APPLIED.with_borrow_mut(|applied| applied.insert(self));
    }

    /// Counts the excuse if it applies, and returns whether it does. Ask only once the check would
    /// fail without it, where that is possible.
    pub fn covers(self, applies: bool) -> bool {
        if applies {
            self.count();
        }
        applies
    }

    /// In percent.
    fn share(self, simulator: Simulator) -> f64 {
        let (_, [node, cluster, quorum]) = SHARES[self as usize];
        match simulator {
            Simulator::NodeScenario if node > 0.0 => 100.0,
            Simulator::Node | Simulator::NodeScenario => node,
            Simulator::Cluster => cluster,
            Simulator::Quorum => quorum,
        }
    }
}

/// Whether so many of the seeds are more than a share of them, beyond chance. This is Chernoff's
/// bound: it allows a small run some slack, a large one almost none, and a share of 0 none at all.
fn exceeds(count: u64, seeds: u64, percent: f64) -> bool {
    let (found, share) = (count as f64 / seeds as f64, percent / 100.0);
    let term =
        |found: f64, share: f64| if found > 0.0 { found * (found / share).ln() } else { 0.0 };
    let divergence = term(found, share) + term(1.0 - found, 1.0 - share);
    found > share && (-(seeds as f64) * divergence).exp() < CHANCE
}

/// The number of seeds to which each excuse has applied.
#[derive(Debug, Default)]
pub struct Tally {
    seeds: u64,
    counts: BTreeMap<Excuse, u64>,
}

impl Tally {
    /// Adds the seed that this thread has just run.
    pub fn add_seed(&mut self) {
        self.seeds += 1;
        APPLIED.take().into_iter().for_each(|one| *self.counts.entry(one).or_default() += 1);
    }

    /// Prints the counts. Returns the number of excuses that exceed their shares.
    #[must_use]
    pub fn report(&self, simulator: Simulator) -> u64 {
        let counts = self.counts.iter().map(|(excuse, count)| format!("{excuse:?} {count}"));
        println!("excused of {}: {}", self.seeds, Vec::from_iter(counts).join(", "));
        let mut excesses = 0;
        for (excuse, &count) in &self.counts {
            let share = excuse.share(simulator);
            if exceeds(count, self.seeds, share) {
                println!("{excuse:?} excuses {count} of {} seeds, above {share}%", self.seeds);
                excesses += 1;
            }
        }
        excesses
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_exceeds_its_share_only_beyond_chance() {
        for (count, seeds, percent, expected) in [
            (1, 1, 0.0, true),
            (1, 30_000, 0.0, true),
            (1, 1, 0.2, false),
            (2, 20, 2.0, false),
            (6, 20, 2.0, true),
            (640, 30_000, 2.0, false),
            (720, 30_000, 2.0, true),
            (20, 20, 100.0, false),
        ] {
            assert_eq!(exceeds(count, seeds, percent), expected, "{count} of {seeds}, {percent}%");
        }
    }

    #[test]
    fn a_seed_counts_once_for_each_excuse_that_applies() {
        let mut tally = Tally::default();
        Excuse::LostMajority.count();
        assert!(Excuse::LostMajority.covers(true) && !Excuse::FullDisk.covers(false));
        tally.add_seed();
        tally.add_seed();
        assert_eq!(tally.counts, [(Excuse::LostMajority, 1)].into());
        assert_eq!((tally.report(Simulator::Quorum), tally.report(Simulator::Node)), (0, 1));
    }

    #[test]
    fn the_design_page_has_every_share() {
        let page = include_str!("../../docs/design/simulator.md");
        for (excuse, [node, cluster, quorum]) in SHARES {
            let row = format!("| {excuse:?} | {node} | {cluster} | {quorum} |");
            assert!(page.contains(&row), "the page lacks {row}");
        }
    }
}
