//! The runs with tiered storage repeat, and reach the rare paths.

use super::{Fate, TierPath};
use crate::sim::cluster::{Path, Summary, run_with};
use crate::sim::scenario::{Scenario, Workloads};
use crate::sim::trace::Detail;
use crate::sim::world;

fn run(seed: u64) -> Summary {
    let workloads = Workloads { has_tiers: true, ..Workloads::default() };
    run_with(seed, workloads, Detail::Hash).unwrap_or_else(|it| panic!("{seed}: {}", it.why))
}

#[test]
fn a_seed_repeats() {
    assert_eq!(run(35), run(35));
}

#[test]
fn a_few_seeds_reach_the_rare_paths() {
    let mut missing = vec![
        TierPath::Store(Fate::Outage),
        TierPath::Store(Fate::Late),
        TierPath::WriteAfterCrash,
        TierPath::Conflict,
        TierPath::Page,
        TierPath::RangeRead,
        TierPath::LocalDeletion,
        TierPath::FollowerRestart,
        TierPath::LeaderRestart,
        TierPath::Fenced,
        TierPath::Orphan,
        TierPath::HistoryExpired,
        TierPath::Recalled,
    ];
    // These seeds aim at stale leaders.
    for seed in (25..500).step_by(5) {
        let counters = run(seed).counters;
        missing.retain(|path| counters.get(Path::Tier(*path)) == 0);
        if missing.is_empty() {
            return;
        }
    }
    panic!("never reached: {missing:?}");
}

#[test]
fn a_few_seeds_restore_through_crashes_and_damage() {
    let mut missing = vec![TierPath::Restored, TierPath::RestoredWithGap, TierPath::RestoreResumed];
    let workloads = Workloads { has_tiers: true, ..Workloads::default() };
    for seed in 0..100 {
        let run = world::run_with(seed, Scenario::of(seed), workloads, Detail::Hash);
        let paths = run.unwrap_or_else(|it| panic!("{seed}: {}", it.why)).tier_paths;
        missing.retain(|path| !paths.contains(path));
        if missing.is_empty() {
            return;
        }
    }
    panic!("never reached: {missing:?}");
}
