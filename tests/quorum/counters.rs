//! Counts of the rare paths that runs have reached.

use std::collections::BTreeMap;
use std::fmt;

macro_rules! paths {
    ($($(#[$doc:meta])* $name:ident,)+) => {
        /// A path that a run may reach.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Path {
            $($(#[$doc])* $name,)+
        }

        const ALL: &[Path] = &[$(Path::$name,)+];
    };
}

paths! {
    /// A batch was committed.
    Commit,
    /// A committed entry did not start at the log end offset.
    VoidEntry,
    /// A change of topics was acknowledged.
    Acknowledged,
    /// A node has led a new epoch.
    Election,
    /// A leader has led its epoch again, after a lapsed lease or a refused proposal.
    Resumption,
    /// A voter has accepted a hand-over.
    Transfer,
    /// A follower has rejected an append.
    AppendRejected,
    /// Durable entries were truncated.
    Truncation,
    /// A request for a former identity or another quorum, or on a full disk, was refused.
    RequestRefused,
    /// A node has written a snapshot.
    Snapshot,
    /// It could not.
    SnapshotFailed,
    /// A running node has installed a snapshot later than the seed.
    SnapshotInstalled,
    /// A broker has downloaded a snapshot.
    SnapshotFetched,
    /// A probe has found a broker's port closed.
    DeadBroker,
    /// A power cut has kept only a part of a write.
    TornWrite,
    /// A start has failed to sync the erasure of a torn commit.
    ErasureFailed,
    /// A killed process has left unsynced data.
    UnsyncedAtKill,
    /// A process has crashed before it had started.
    CrashAtStart,
    /// A process has crashed before the first commit.
    CrashWhileForming,
    /// A write has found the disk full.
    DiskFull,
    /// A start has found its directory damaged.
    DamageFound,
    /// A quorum directory was deleted.
    Wipe,
    /// That has happened before the first commit.
    WipeWhileForming,
    /// A disk has forgotten entries.
    LogRolledBack,
    /// A voter was restored to when it was the only one.
    FounderRestored,
    /// A disk has forgotten a vote.
    VoteRolledBack,
    /// A voter has taken the place of its former identity.
    VoterReplaced,
    /// A voter was added.
    VoterAdded,
    /// A voter was removed.
    VoterRemoved,
    /// A leader has committed its own removal.
    LeaderRemoved,
    /// A voter's new address was committed.
    VoterMoved,
    /// A node has started on a log that ends in a joint membership.
    JointAtStart,
    /// A quorum was recovered from a survivor.
    Recovery,
    /// A single node has grown into a quorum.
    Growth,
    /// The time of a failover was checked.
    TimedFailover,
}

/// How often each path was reached.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counters(BTreeMap<Path, u64>);

impl Counters {
    pub(crate) fn count(&mut self, path: Path) {
        *self.0.entry(path).or_default() += 1;
    }

    pub(crate) fn add(&mut self, other: &Counters) {
        other.0.iter().for_each(|(path, count)| *self.0.entry(*path).or_default() += count);
    }

    pub(crate) fn missing(&self) -> Vec<Path> {
        ALL.iter().copied().filter(|path| !self.0.contains_key(path)).collect()
    }
}

impl fmt::Display for Counters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = self.0.iter().map(|(path, count)| format!("{path:?} {count}"));
        f.write_str(&Vec::from_iter(counts).join(", "))
    }
}
