//! Recovery by the metadata of a cluster keeps every replica of this broker, followed ones too.

use std::sync::Arc;

use corelog_core::boot::effect::{BootAnswer, BootEffect, BootStep};
use corelog_core::boot::{Boot, BootPlan, Role};
use corelog_core::id::{DirectoryIndex, LeaderEpoch, PartitionIndex};
use corelog_core::metadata::record::{BrokerId, DirectoryId, LeaderRecovery, PartitionRecord};
use corelog_core::metadata::{Image, Record};

use super::broker::{Broker, TOPIC, partition, plan};
use super::directory::Directory;
use super::{PARTITIONS, SHARDS};

/// Of each partition its replicas, as broker and directory. Directory 3 of broker 1 is recovered.
const REPLICAS: [&[(i32, u8)]; PARTITIONS as usize] =
    [&[(1, 3), (2, 20)], &[(2, 20), (1, 3)], &[(3, 30), (2, 20), (1, 3)], &[(2, 20), (3, 30)]];

fn cluster() -> Arc<Image> {
    let mut image = Image::default();
    image.replay(&Record::Topic { name: "numbers".into(), id: TOPIC }).expect("a new topic");
    for (index, replicas) in (0..).zip(REPLICAS) {
        let brokers: Vec<_> = replicas.iter().map(|(broker, _)| BrokerId(*broker)).collect();
        let state = PartitionRecord {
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
        };
        image.replay(&Record::Partition(state)).expect("the next partition");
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
