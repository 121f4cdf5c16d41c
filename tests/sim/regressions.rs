//! Seeds that have failed once. A change of a simulator may give a seed another run.

use super::scenario::{Scenario, Workloads};
use super::trace::Detail;
use super::{cluster, world};

const QUEUES: Workloads =
    Workloads { has_queues: true, has_mirrors: false, has_tiers: false, has_moves: false };
const ALL: Workloads =
    Workloads { has_queues: true, has_mirrors: true, has_tiers: true, has_moves: false };

#[test]
fn seeds_of_a_single_node_keep_passing() {
    for (seed, workloads, situation) in [
        (1_799_401_377, Workloads::default(), "a deletion that a move interrupts takes effect"),
        (1_799_640_316, ALL, "the catalog sends a command just before the stop"),
        (1_799_640_922, ALL, "a journal is being erased at the stop"),
    ] {
        let result = world::run_with(seed, Scenario::of(seed), workloads, Detail::Hash);
        assert_eq!(result.err().map(|broken| broken.why), None, "{seed}: {situation}");
    }
}

#[test]
fn seeds_of_a_cluster_keep_passing() {
    for (seed, workloads, situation) in [
        (94, Workloads::default(), "a rebuilt replica fails again on another shard"),
        (1_799_501_080, ALL, "a recovering leader serves, since tiering is off"),
        (1_799_501_096, ALL, "a held leader commits a transaction of a sealed mirror"),
        (1_799_540_066, ALL, "a damaged replica goes offline after its successor has crashed"),
        (1_799_550_097, QUEUES, "a deposed leader gets an acceptance after a reset"),
        (1_799_580_858, Workloads::default(), "a deposed coordinator gets a later abort"),
        (1_799_583_866, Workloads::default(), "a load meets a gap just below the high watermark"),
        (1_799_900_069, ALL, "a rescan lowers the log start into a cleaned segment"),
        (1_799_900_085, ALL, "a held leader commits a batch of an earlier epoch"),
        (1_799_710_087, Workloads::default(), "a rollback takes the deletion of a topic"),
    ] {
        let result = cluster::run_with(seed, workloads, Detail::Hash);
        assert_eq!(result.err().map(|broken| broken.why), None, "{seed}: {situation}");
    }
}
