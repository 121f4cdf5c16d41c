//! Properties of the default owners of the replicas that the controller places.

use std::sync::Arc;

use proptest::prelude::*;

use super::{Cluster, State, directory, ids, topic_id};
use crate::id::{DirectoryIndex, PartitionIndex, ShardId, TopicId, TopicPartition};
use crate::metadata::image::PINNED_CORES;
use crate::metadata::name::{CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE};
use crate::metadata::placer::Placer;
use crate::metadata::record::{BrokerId, ConfigRecord, ConfigResource, PartitionRecord};
use crate::metadata::{Delta, Record, Topic};
use crate::placement::Placement;
use crate::quorum::admin::placement::ClusterPlacer;

/// A cluster, and the placement of its broker 0.
struct Site {
    cluster: Cluster,
    placement: Placement,
    /// The replicas that broker 0 has been given. They go round its directories.
    replicas: usize,
}

impl Site {
    fn new(brokers: usize, shards: u16, directories: u8) -> Site {
        let cluster = Cluster::without_racks(&vec![State::Active; brokers]);
        let ids = (0..directories).map(|number| directory(0, number)).collect();
        let placement = Placement::new(BrokerId(0), shards, ids, cluster.image.clone().into());
        Site { cluster, placement: placement.in_cluster(true).at_start(), replicas: 0 }
    }

    /// Publishes records. No default owner of a replica that was here may change.
    fn publish(&mut self, records: Vec<Record>) {
        self.cluster.replay(records);
        let image = Arc::new(self.cluster.image.clone());
        let delta = Delta::from_snapshot(self.placement.image(), &image);
        let next = self.placement.following(image.clone(), self.placement.defaults_for(&delta));
        let old = self.placement.image().topics_by_id().flat_map(|topic| topic.partitions_from(0));
        for partition in old.filter(|one| image.has(*one)) {
            if let Some(at) = self.placement.directory(partition) {
                let [old, new] =
                    [&self.placement, &next].map(|it| it.default_owner_in(at, partition));
                assert_eq!(old, new, "{partition:?}");
            }
        }
        self.placement = next;
    }

    /// The record of a partition with these replicas.
    fn record(&mut self, id: TopicId, index: u32, replicas: Vec<BrokerId>) -> Record {
        let own = self.replicas % self.placement.directories().len();
        self.replicas += usize::from(replicas.contains(&BrokerId(0)));
        let directories = replicas.iter().map(|broker| directory(broker.0, own as u8)).collect();
        let placer = ClusterPlacer::new(&self.cluster.image);
        let record = placer.record(id, PartitionIndex(index), replicas);
        Record::Partition(PartitionRecord { directories, ..record })
    }

    /// Adds partitions to a topic, which is created if it is new.
    fn grow(&mut self, name: &str, id: TopicId, count: u32, factor: u16) {
        let first = self.cluster.image.topic_by_id(id).map(|topic| topic.partitions);
        let mut placer = ClusterPlacer::new(&self.cluster.image);
        let placed = placer.place(id, count, factor.min(placer.brokers())).expect("brokers");
        let topic = first.is_none().then(|| Record::Topic { name: name.into(), id });
        let placed = (first.unwrap_or(0)..).zip(placed);
        let partitions = placed.map(|(index, replicas)| self.record(id, index, replicas));
        let records = topic.into_iter().chain(partitions).collect();
        self.publish(records);
    }
}

/// The preferred leaders and the replicas of some topics on each of these shards.
fn counts(
    placement: &Placement,
    shards: impl Iterator<Item = ShardId>,
    is_wanted: impl Fn(&Topic) -> bool,
) -> [Vec<usize>; 2] {
    let topics = placement.image().topics_by_id().filter(|topic| is_wanted(topic));
    let mut all = vec![[0; 2]; placement.shards().len()];
    for partition in topics.flat_map(|topic| topic.partitions_from(0)) {
        let replicas = placement.image().partition(partition).expect("it exists").replicas;
        let [leaders, hosted] = &mut all[usize::from(placement.owner(partition).0)];
        *leaders += usize::from(replicas[0] == BrokerId(0));
        *hosted += usize::from(replicas.contains(&BrokerId(0)));
    }
    shards.map(|shard| all[usize::from(shard.0)]).map(<(_, _)>::from).unzip::<_, _, _, _>().into()
}

fn spread(counts: &[usize]) -> usize {
    counts.iter().max().expect("a shard") - counts.iter().min().expect("a shard")
}

/// The largest difference in leaders or replicas between two shards of one directory.
fn unevenness(placement: &Placement, is_wanted: impl Fn(&Topic) -> bool) -> usize {
    let directories = (0..placement.directories().len() as u16).map(DirectoryIndex);
    let all = directories.flat_map(|at| counts(placement, placement.shards_of(at), &is_wanted));
    all.map(|counts| spread(&counts)).max().expect("a directory")
}

/// Brokers, shards and directories.
fn sizes() -> impl Strategy<Value = (usize, u16, u8)> {
    (1..8usize, 1..17u16, 1..4u8).prop_map(|(b, s, d)| (b, s.max(d.into()), d))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn each_topic_is_even_as_it_grows_and_after_a_restart(
        (brokers, shards, directories) in sizes(),
        (first_id, factor) in (any::<u32>(), 1..5u16),
        steps in prop::collection::vec((0..5usize, 1..60u32), 1..8),
    ) {
        let names = [CONSUMER_OFFSETS, TRANSACTION_STATE, SHARE_GROUP_STATE, "a", "b"];
        let mut site = Site::new(brokers, shards, directories);
        for (topic, count) in steps {
            site.grow(names[topic], topic_id(u64::from(first_id) + topic as u64), count, factor);
            for placement in [site.placement.clone(), site.placement.clone().at_start()] {
                prop_assert!(unevenness(&placement, |one| *one.name == *names[topic]) <= 1);
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn many_small_topics_are_even(
        (brokers, shards, directories) in sizes(),
        (first_id, factor, most) in (any::<u32>(), 1..4u16, 1..7u32),
        lengths in prop::collection::vec(0..60u32, 60),
    ) {
        let mut site = Site::new(brokers, shards, directories);
        for (number, count) in (u64::from(first_id)..).zip(lengths) {
            site.grow(&format!("t{number}"), topic_id(number), 1 + count % most, factor);
        }
        for placement in [site.placement.clone(), site.placement.at_start()] {
            for at in (0..directories.into()).map(DirectoryIndex) {
                let [leaders, replicas] = counts(&placement, placement.shards_of(at), |_| true);
                prop_assert!(spread(&leaders) <= 1, "{:?}", leaders);
                prop_assert!(spread(&replicas) <= 1, "{:?}", replicas);
            }
        }
    }
}

#[test]
fn all_shards_lead_although_leaders_go_round_the_brokers() {
    for (brokers, shards) in [(3, 8), (3, 6), (3, 12), (4, 8)] {
        let mut site = Site::new(brokers, shards, 1);
        site.grow("t", topic_id(0), 2 * brokers as u32 * u32::from(shards), 3);
        let [leaders, _] = counts(&site.placement, site.placement.shards(), |_| true);
        assert_eq!(leaders, vec![2; shards.into()], "{brokers} brokers");

        site.publish(vec![Record::Config(ConfigRecord {
            resource: ConfigResource::Topic,
            resource_name: "t".to_owned(),
            name: PINNED_CORES.to_owned(),
            value: Some("0-5".to_owned()),
        })]);
        let pinned = counts(&site.placement.at_start(), (0..6).map(ShardId), |_| true);
        assert_eq!(pinned[0].iter().sum::<usize>(), 2 * usize::from(shards));
        assert!(pinned.iter().all(|counts| spread(counts) <= 1), "{pinned:?}");
    }
}

#[test]
fn a_follower_does_not_push_its_topics_leader_to_one_shard() {
    let mut site = Site::new(2, 2, 1);
    for number in 0..40 {
        let id = topic_id(number);
        let mut records = vec![Record::Topic { name: format!("t{number}").into(), id }];
        // Every other topic has only a follower here, and the others one before their leader.
        let replicas = [[1, 0], [0, 1]].into_iter().take(2 - number as usize % 2);
        records.extend((0..).zip(replicas).map(|(index, all)| site.record(id, index, ids(&all))));
        site.publish(records);
        let [leaders, _] = counts(&site.placement, site.placement.shards(), |_| true);
        assert!(spread(&leaders) <= 1, "{leaders:?}");
    }
}

#[test]
fn no_change_of_the_metadata_moves_a_log() {
    let mut site = Site::new(3, 4, 1);
    (0..8).for_each(|number| site.grow(&format!("t{number}"), topic_id(number), 3, 3));
    let partition = TopicPartition { topic: topic_id(0), index: PartitionIndex(1) };
    let owner = site.placement.owner(partition);
    for (step, replicas) in (1..).zip([&[0, 1][..], &[1, 0], &[1, 2], &[2], &[2, 0]]) {
        let reassigned = site.record(partition.topic, 1, ids(replicas));
        site.publish(vec![reassigned, Record::RemoveTopic(topic_id(step))]);
        site.grow("t0", partition.topic, 2, 2);
        assert_eq!(site.placement.owner(partition), owner, "{replicas:?}");
    }
}

#[test]
fn new_topics_take_the_places_of_deleted_ones() {
    let mut site = Site::new(1, 4, 1);
    let topics = || (0..12).map(topic_id);
    topics().for_each(|id| site.grow(&id.to_string(), id, 1, 1));
    let owner = |topic| site.placement.owner(TopicPartition { topic, index: PartitionIndex(0) });
    let removals = topics().filter(|id| owner(*id) == ShardId(2)).map(Record::RemoveTopic);
    let removals = removals.collect();
    site.publish(removals);
    (12..15).map(topic_id).for_each(|id| site.grow(&id.to_string(), id, 1, 1));
    assert_eq!(unevenness(&site.placement, |_| true), 0);
}
