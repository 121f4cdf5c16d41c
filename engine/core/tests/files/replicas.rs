//! Recovery by the metadata of a cluster keeps every replica of this broker, followed ones too.

use std::sync::Arc;

use corelog_core::boot::effect::{BootAnswer, BootEffect, BootStep};
use corelog_core::boot::{Boot, BootPlan, Role};
use corelog_core::id::{DirectoryIndex, LeaderEpoch, Offset, PartitionIndex};
use corelog_core::io::event::Failure;
use corelog_core::metadata::record::{BrokerId, DirectoryId, LeaderRecovery, PartitionRecord};
use corelog_core::metadata::{Image, Record};

use super::broker::{Broker, TOPIC, partition, plan};
use super::directory::{Directory, Name};
use super::{PARTITIONS, SHARDS};

/// Of each partition its replicas, as broker and directory. Directory 3 of broker 1 is recovered.
const REPLICAS: [&[(i32, u8)]; PARTITIONS as usize] =
    [&[(1, 3), (2, 20)], &[(2, 20), (1, 3)], &[(3, 30), (2, 20), (1, 3)], &[(2, 20), (3, 30)]];

pub(crate) fn state(index: u32, replicas: &[(i32, u8)]) -> Record {
    let brokers: Vec<_> = replicas.iter().map(|(broker, _)| BrokerId(*broker)).collect();
    Record::Partition(PartitionRecord {
        topic: TOPIC,
        index: PartitionIndex(index),
        leader: brokers[0],
        isr: brokers.clone(),
        replicas: brokers,
        removing: Vec::new(),
        adding: Vec::new(),
        recovery: LeaderRecovery::Recovered,
        leader_epoch: LeaderEpoch(0),
        partition_epoch: 0,
        directories: replicas.iter().map(|(_, id)| DirectoryId([*id; 16])).collect(),
        eligible_leaders: None,
        last_eligible_leaders: None,
    })
}

fn cluster() -> Arc<Image> {
    let mut image = Image::default();
    image.replay(&Record::Topic { name: "numbers".into(), id: TOPIC }).expect("a new topic");
    for (index, replicas) in (0..).zip(REPLICAS) {
        image.replay(&state(index, replicas)).expect("the next partition");
    }
    Arc::new(image)
}

#[test]
fn followed_partitions_are_no_strays() {
    let mut broker = Broker::start(&mut Directory::default(), SHARDS).expect("fresh");
    broker.create(PARTITIONS as i32);
    assert!((0..PARTITIONS).all(|index| broker.append(index, 0)));
    let mut directory = broker.stop();
    directory.starts += 1;
    let mut boot = Boot::new(BootPlan {
        directories: [DirectoryId([2; 16]), DirectoryId([3; 16])].into(),
        role: Role::Data(DirectoryIndex(1), cluster()),
        ..plan(&directory, SHARDS)
    });
    let (mut answers, mut strays) = (Vec::new(), Vec::new());
    let recovered = loop {
        let effects = match boot.step(std::mem::take(&mut answers)) {
            BootStep::Perform(effects) => effects,
            BootStep::Ready(recovered) => break recovered,
            BootStep::Refuse(refusal) => panic!("{refusal}"),
        };
        answers.extend(effects.iter().map(|effect| match effect {
            BootEffect::ListPartitions(_) => {
                BootAnswer::Partitions((0..PARTITIONS).map(partition).collect())
            }
            BootEffect::OrphanPartition(stray) | BootEffect::RemovePartition(stray) => {
                strays.push(stray.index.0);
                BootAnswer::Done
            }
            other => directory.carry_out(other).expect("no kill"),
        }));
    };
    let logs = recovered.shards.iter().flat_map(|shard| &shard.partitions);
    let ends: Vec<_> = logs.map(|one| (one.partition.index.0, one.log.end.offset.0)).collect();
    assert_eq!(ends, [(0, 1), (1, 1), (2, 1)]);
    assert_eq!((strays, recovered.report.orphaned_partitions), (vec![3], 1));
    assert_eq!(recovered.report.absent, [], "directories of other brokers are not missing");
}

#[test]
fn recovery_replays_nothing_of_the_log_that_a_replica_had_before_it_returned() {
    let on = |broker: u8| state(0, &[(broker.into(), broker + 2)]);
    for (is_truncated, is_flushed) in [(false, false), (false, true), (true, false)] {
        let mut broker = Broker::start(&mut Directory::default(), 1).expect("fresh");
        broker.create(1);
        if is_truncated {
            assert!(broker.append(0, 0));
            assert_eq!(broker.cut(0, 0), Ok(Offset(0)));
        }
        assert!((0..5).all(|number| broker.append(0, number)));
        broker.pass(if is_flushed { 10_000 } else { 0 });
        broker.publish(&[on(2)]);
        broker.publish(&[on(1)]);
        for count in 0..3 {
            let mut killed = broker.directory.clone();
            let mut again = Broker::start(&mut killed, 1).expect("it starts again");
            assert_eq!(
                again.read(0),
                Ok(count),
                "truncated: {is_truncated}, flushed: {is_flushed}"
            );
            assert!(broker.append(0, count));
        }
    }
}

#[test]
fn a_replica_that_returns_during_a_crash_starts_online() {
    // The published metadata are not stored, so each start finds the replica assigned again.
    for (is_flushed, is_manifest_replaced) in [(false, false), (true, false), (true, true)] {
        let mut directory = Directory::default();
        if is_manifest_replaced {
            // Whenever it has doubled.
            directory.manifest_limits.least_bytes = 0;
        }
        let mut broker = Broker::start(&mut directory, 1).expect("fresh");
        broker.create(2);
        assert!((0..5).all(|number| broker.append(0, number)));
        broker.pass(if is_flushed { 10_000 } else { 0 });
        assert!(broker.append(0, 5));
        broker.publish(&[state(0, &[(2, 4)])]);
        let (before, mut has_read_replacement) = (broker.replaced_manifests, false);
        for number in 0..if is_manifest_replaced { 50 } else { 1 } {
            has_read_replacement |= broker.replaced_manifests > before;
            let mut killed = broker.directory.clone();
            let mut again = Broker::start(&mut killed, 1).expect("it starts again");
            assert_eq!(again.read(0), Ok(0), "flushed: {is_flushed}, after {number} appends");
            assert!(broker.append(1, number));
            broker.pass(10_000);
        }
        assert_eq!(has_read_replacement, is_manifest_replaced, "flushed: {is_flushed}");
    }
}

#[test]
fn the_removal_of_a_replica_waits_for_the_manifest_unless_the_disk_is_full() {
    enum Step {
        Reassign(u32),
        /// The append to the manifest ends, with this failure.
        End(Option<Failure>),
    }
    use Step::{End, Reassign};
    const FULL: Option<Failure> = Some(Failure::Full);
    // Each step, and whether partitions 0 and 1 have segments after it.
    type Row<'a> = (&'a str, &'a [(Step, [bool; 2])]);
    let table: [Row<'_>; 3] = [
        ("with room", &[(Reassign(0), [true, true]), (End(None), [false, true])]),
        (
            "its own append finds no room",
            &[(Reassign(0), [true, true]), (End(FULL), [false, true])],
        ),
        (
            "an earlier append has found none",
            &[
                (Reassign(1), [true, true]),
                (End(FULL), [true, false]),
                (Reassign(0), [false, false]),
            ],
        ),
    ];
    for (name, steps) in table {
        let mut broker = Broker::start(&mut Directory::default(), 1).expect("fresh");
        broker.create(2);
        assert!((0..2).all(|index| broker.append(index, 0)));
        broker.pass(10_000);
        broker.held_appends = Some(Vec::new());
        for (number, (step, expected)) in steps.iter().enumerate() {
            match step {
                Reassign(index) => broker.publish(&[state(*index, &[(2, 4)])]),
                End(failure) => broker.end_held_append(*failure),
            }
            let found = [0, 1].map(|index| has_segments(&broker.directory, index));
            assert_eq!(found, *expected, "{name}, step {number}");
        }
    }
}

fn has_segments(directory: &Directory, index: u32) -> bool {
    let mut names = directory.files.keys();
    names.any(|name| matches!(name, Name::Segment(id) if id.partition == partition(index)))
}
