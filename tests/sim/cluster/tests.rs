//! The simulator itself: it repeats, and it reaches the rare paths.

use super::{Counters, Path, run, run_with};
use crate::sim::scenario::Workloads;
use crate::sim::trace::Detail;

#[test]
fn a_seed_repeats() {
    // Under Kafka's controllers, and under Corelog's.
    for seed in [0, 1] {
        let summary = || run(seed, Detail::Hash).expect("the seed passes");
        assert_eq!(summary(), summary());
    }
}

#[test]
fn a_few_seeds_reach_the_rare_paths() {
    let mut missing = vec![
        Path::Acknowledged,
        Path::FollowerRead,
        Path::Transaction,
        Path::OffsetCommit,
        Path::EligibleElection,
        Path::UncleanElection,
        Path::ReassignmentEnded,
        Path::IsrChangeRefused,
        Path::Truncation,
        Path::LogReset,
        Path::CatchUpFetch,
        Path::AutopilotMove,
        Path::PacedFetch,
        Path::SessionEvicted,
        Path::Unparked,
        Path::SnapshotInstalled,
        Path::ObserverDiverged,
        Path::Rollback,
        Path::UnconfirmedElection,
        Path::CleanClaim,
        Path::DirectoryAssignment,
        Path::Salvage,
        Path::RemoteMarker,
        Path::RemoteVerification,
        Path::LateRequest,
        Path::TurnedAway,
        Path::FencedByEvidence,
        Path::VoidEntry,
        Path::SecondActivation,
        Path::StandbySnapshot,
        Path::HandOver,
        Path::SidelinedReturn,
        Path::VoterChange,
        Path::Recovery,
        Path::SegmentPatched,
        Path::ShardHandover,
        Path::RemovalAfterHandover,
    ];
    let mut counters = Counters::default();
    for seed in 0..200u64 {
        // Only Kafka's controllers serve uncommitted batches.
        if missing == [Path::ObserverDiverged] && !seed.is_multiple_of(3) {
            continue;
        }
        let summary =
            run(seed, Detail::Hash).unwrap_or_else(|broken| panic!("{seed}: {}", broken.why));
        counters.add(&summary.counters);
        missing.retain(|path| counters.get(*path) == 0);
        if missing.is_empty() {
            return;
        }
    }
    panic!("never reached: {missing:?}");
}

#[test]
fn a_few_seeds_reach_the_rare_paths_of_moves_between_directories() {
    let mut missing =
        vec![Path::DirectoryMove, Path::LeaderCopied, Path::MoveWithdrawn, Path::Anchored];
    let workloads = Workloads { has_moves: true, ..Workloads::default() };
    for seed in 0..200 {
        let summary = run_with(seed, workloads, Detail::Hash)
            .unwrap_or_else(|broken| panic!("{seed}: {}", broken.why));
        missing.retain(|path| summary.counters.get(*path) == 0);
        if missing.is_empty() {
            return;
        }
    }
    panic!("never reached: {missing:?}");
}
