//! Which shard of its directory has each log (docs/design/placement.md).
//!
//! A replica gets a *default owner* when it first comes to this broker, and keeps it for the rest
//! of the start, also if it leaves and returns. So shards agree on it whichever versions of the
//! metadata they skip. Any other shard that has the log *claims* it.

use std::cmp::Ordering;
use std::sync::Arc;

use crate::id::{DirectoryIndex, PartitionIndex, ShardId, TopicId, TopicPartition};
use crate::metadata::delta::{Change, Fate};
use crate::metadata::recorded::Anchors;
use crate::metadata::{Delta, Topic};
use crate::placement::even::{Place, Tally, spread};
use crate::placement::{Location, Placement, turn};
use crate::sorted::Sorted;

/// The owners of a broker's logs, as one shard knows them. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Owners {
    pub(super) defaults: Arc<DefaultOwners>,
    /// A log has two claims until the release of the earlier one has arrived.
    claims: Sorted<(TopicPartition, ShardId)>,
}

impl Owners {
    /// A shard has these logs, and is not their default owner.
    pub fn claim(&mut self, shard: ShardId, partitions: &[TopicPartition]) {
        for claim in partitions.iter().map(|partition| (*partition, shard)) {
            self.claims.insert(claim, |other| other.cmp(&claim));
        }
    }

    /// It no longer has them.
    pub fn release(&mut self, shard: ShardId, partitions: &[TopicPartition]) {
        for claim in partitions.iter().map(|partition| (*partition, shard)) {
            self.claims.remove(|other| other.cmp(&claim));
        }
    }

    /// All claims.
    pub fn claims(&self) -> impl Iterator<Item = (TopicPartition, ShardId)> {
        self.claims.iter().copied()
    }

    pub(super) fn claimant(&self, partition: TopicPartition) -> Option<ShardId> {
        let order = |(other, _): &(TopicPartition, ShardId)| {
            compare(other.topic, partition.topic).then(other.index.cmp(&partition.index))
        };
        self.claims.get(order).map(|(_, shard)| *shard)
    }
}

/// The default owners of the replicas that this broker has had since its start.
#[derive(Clone, Debug, Default)]
pub struct DefaultOwners {
    /// Each list is by partition index.
    topics: Sorted<(TopicId, Arc<[Option<Seat>]>)>,
    /// By shard id: the present replicas whose default owner it is.
    totals: Vec<Tally>,
    /// They are published with the metadata too.
    pub(super) anchors: Arc<Anchors>,
}

/// The place that a replica was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Seat {
    pub(super) shard: ShardId,
    /// Its number among the topic's replicas in its directory. Preferred leaders count up from 0
    /// and the others down from -1, so both are even on any shards that they go round.
    pub(super) rank: i16,
}

/// This broker's replica of a partition.
#[derive(Clone, Copy, Debug)]
struct Replica {
    partition: TopicPartition,
    directory: DirectoryIndex,
    /// Whether it is the preferred leader.
    is_leader: bool,
}

impl DefaultOwners {
    pub(super) fn seat(&self, partition: TopicPartition) -> Option<Seat> {
        let (_, seats) = self.topics.get(place(partition.topic))?;
        *seats.get(partition.index.0 as usize)?
    }
}

fn place<T>(topic: TopicId) -> impl Fn(&(TopicId, T)) -> Ordering {
    move |(other, _)| compare(*other, topic)
}

/// The order of ids, without a call of `memcmp`.
fn compare(one: TopicId, other: TopicId) -> Ordering {
    u128::from_be_bytes(one.0).cmp(&u128::from_be_bytes(other.0))
}

impl Placement {
    /// The same with the owners of a start: all replicas are spread anew, and all pins are met.
    #[must_use]
    pub fn at_start(self) -> Placement {
        let totals = vec![Tally::default(); self.shards().len()];
        let anchors = self.anchors().clone();
        let mut defaults = DefaultOwners { topics: Sorted::default(), totals, anchors };
        for topic in self.image.topics_by_id() {
            self.seat_replicas(topic, self.replicas_of(topic).collect(), &mut defaults);
        }
        let mut placement =
            self.with_owners(Owners { defaults: defaults.into(), claims: Sorted::default() });
        if self.image.pins().is_empty() {
            return placement;
        }
        for replica in self.image.topics_by_id().flat_map(|topic| self.replicas_of(topic)) {
            let Replica { partition, directory, .. } = replica;
            let owner = placement.pinned_owner_in(directory, partition);
            if owner != placement.default_owner_in(directory, partition) {
                placement.owners.claim(owner, &[partition]);
            }
        }
        placement
    }

    /// The default owners after a change, for a job. It looks at the partitions that were created,
    /// removed or reassigned, and at the rest of a topic only if that has a new replica here.
    #[must_use]
    pub fn defaults_for(&self, delta: &Delta) -> Arc<DefaultOwners> {
        if delta.since != self.image.version() {
            // The delta is for a shard that has skipped versions.
            return self.defaults_for(&Delta::from_snapshot(&self.image, &delta.image));
        }
        let mut next = DefaultOwners::clone(&self.owners.defaults);
        next.totals.resize(self.shards().len(), Tally::default());
        for changes in delta.changes.chunk_by(|one, other| one.topic == other.topic) {
            let id = changes[0].topic;
            let [old, new] = [&self.image, &delta.image].map(|image| image.topic_by_id(id));
            let arrived = self.recount([old, new], changes, &mut next);
            match new {
                Some(topic) => self.seat_replicas(topic, arrived, &mut next),
                None => _ = next.topics.remove(place(id)),
            }
        }
        Arc::new(next)
    }

    /// Brings the totals from a topic's old state to its new one, but for the replicas that have no
    /// default owner yet. It returns those, by ascending index.
    fn recount(
        &self,
        states: [Option<&Arc<Topic>>; 2],
        changes: &[Change],
        next: &mut DefaultOwners,
    ) -> Vec<Replica> {
        let changes = changes.iter().filter(|change| match change.fate {
            Fate::Created(_) | Fate::Removed | Fate::Moved(_) => true,
            Fate::Configured(_) | Fate::Elected | Fate::Altered => false,
        });
        let mut arrived = Vec::new();
        for index in changes.flat_map(|change| change.partitions.clone()).map(PartitionIndex) {
            let [old, new] = states.map(|topic| self.replica_of(topic?, index));
            if let Some(old) = old {
                let total = next.totals[self.default_of(old)].of(old.is_leader);
                *total = total.saturating_sub(1);
            }
            match new {
                Some(new) if old.is_some() || next.seat(new.partition).is_some() => {
                    *next.totals[self.default_of(new)].of(new.is_leader) += 1;
                }
                _ => arrived.extend(new),
            }
        }
        arrived.sort_by_key(|replica| replica.partition.index);
        arrived
    }

    /// Gives default owners to a topic's `new` replicas, which are by ascending index.
    fn seat_replicas(&self, topic: &Topic, mut new: Vec<Replica>, next: &mut DefaultOwners) {
        if new.is_empty() {
            return;
        }
        let mut counts = vec![Tally::default(); next.totals.len()];
        let is_old =
            |index: &_| new.binary_search_by_key(index, |one| one.partition.index).is_err();
        let old = (0..topic.partitions).map(PartitionIndex).filter(is_old);
        for replica in old.filter_map(|index| self.replica_of(topic, index)) {
            *counts[self.default_of(replica)].of(replica.is_leader) += 1;
        }
        let mut seats = next.topics.remove(place(topic.id)).map_or(Vec::new(), |it| it.1.to_vec());
        seats.resize(seats.len().max(topic.partitions as usize), None);
        new.sort_by_key(|replica| (replica.directory.0, !replica.is_leader));
        for new in new.chunk_by(|one, other| one.directory == other.directory) {
            let shards = self.map.shards_of(new[0].directory);
            let ids = shards.iter().map(|shard| usize::from(shard.0));
            let places =
                Vec::from_iter(ids.map(|at| Place { topic: counts[at], total: next.totals[at] }));
            let mut earlier: Tally = places.iter().map(|place| place.topic).sum();
            let wish = |one: &Replica| (one.is_leader, turn(one.partition) as usize % shards.len());
            for (replica, at) in new.iter().zip(spread(&places, new.iter().map(wish))) {
                let (shard, number) = (shards[at], earlier.of(replica.is_leader));
                let rank = if replica.is_leader { *number as i16 } else { !(*number as i16) };
                *number += 1;
                *next.totals[usize::from(shard.0)].of(replica.is_leader) += 1;
                seats[replica.partition.index.0 as usize] = Some(Seat { shard, rank });
            }
        }
        next.topics.insert((topic.id, seats.into()), place(topic.id));
    }

    fn default_of(&self, replica: Replica) -> usize {
        usize::from(self.default_owner_in(replica.directory, replica.partition).0)
    }

    /// This broker's replicas of a topic of any image.
    fn replicas_of(&self, topic: &Topic) -> impl Iterator<Item = Replica> {
        (0..topic.partitions).filter_map(|index| self.replica_of(topic, PartitionIndex(index)))
    }

    fn replica_of(&self, topic: &Topic, index: PartitionIndex) -> Option<Replica> {
        #[cfg(test)]
        tests::LOOKS.set(tests::LOOKS.get() + 1);
        let (first, _) = topic.replicas(index).next()?;
        let Location::Hosted(directory) = self.location_in(topic, index) else { return None };
        let partition = TopicPartition { topic: topic.id, index };
        Some(Replica { partition, directory, is_leader: first == self.broker })
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::metadata::record::{
        Broker, BrokerId, DirectoryId, PartitionChange, PartitionRecord,
    };
    use crate::metadata::{Record, first_state};

    thread_local! {
        /// How often a partition was looked at.
        pub(super) static LOOKS: Cell<usize> = const { Cell::new(0) };
    }

    const TOPIC: TopicId = TopicId([9; 16]);
    const DIRECTORY: DirectoryId = DirectoryId([7; 16]);

    fn state(index: u32, replicas: &[i32], isr: &[i32]) -> Record {
        let ids = |all: &[i32]| all.iter().copied().map(BrokerId).collect();
        let leader = Broker { id: BrokerId(replicas[0]), directory: DIRECTORY };
        Record::Partition(PartitionRecord {
            replicas: ids(replicas),
            isr: ids(isr),
            directories: vec![DIRECTORY; replicas.len()],
            ..first_state(leader, TOPIC, PartitionIndex(index))
        })
    }

    fn after(placement: &Placement, delta: &Delta) -> Placement {
        placement.following(delta.image.clone(), placement.defaults_for(delta))
    }

    /// Broker 1 with four shards, which leads a topic's 100 partitions.
    fn leader_of_all() -> Placement {
        let empty = Placement::new(BrokerId(1), 4, [DIRECTORY].into(), Arc::default());
        let mut records = vec![Record::Topic { name: "t".into(), id: TOPIC }];
        records.extend((0..100).map(|index| state(index, &[1, 2], &[1, 2])));
        let delta = Delta::from_records(&empty.image, &records).expect("valid records");
        after(&empty.in_cluster(true), &delta)
    }

    fn assert_totals_are_true(placement: &Placement, name: &str) {
        let mut totals = vec![Tally::default(); 4];
        for one in placement.image.topics().flat_map(|topic| placement.replicas_of(topic)) {
            assert!(placement.owners.defaults.seat(one.partition).is_some(), "{name}");
            *totals[placement.default_of(one)].of(one.is_leader) += 1;
        }
        assert_eq!(placement.owners.defaults.totals, totals, "{name}");
    }

    #[test]
    fn only_a_new_replica_costs_a_look_at_unchanged_partitions() {
        let election = PartitionChange {
            leader: Some(BrokerId(2)),
            ..PartitionChange::of(TOPIC, PartitionIndex(5))
        };
        // A reassigned partition is looked at in its old state and in its new one.
        let steps = [
            ("a smaller ISR", state(4, &[1, 2], &[1]), 0),
            ("an election", Record::PartitionChange(election), 0),
            ("another preferred leader", state(6, &[2, 1], &[2, 1]), 2),
            ("a replica leaves", state(7, &[2, 3], &[2, 3]), 2),
            ("it returns", state(7, &[2, 1], &[2, 1]), 2),
            ("a new partition elsewhere", state(100, &[2, 3], &[2, 3]), 2),
            ("a new replica here", state(100, &[2, 1], &[2, 1]), 2 + 100),
            ("a deletion", Record::RemoveTopic(TOPIC), 101),
        ];
        let mut placement = leader_of_all();
        for (name, record, looks) in steps {
            let delta = Delta::from_records(&placement.image, &[record]).expect("a valid record");
            assert!(!delta.changes.is_empty(), "{name}");
            LOOKS.set(0);
            placement = after(&placement, &delta);
            assert_eq!(LOOKS.get(), looks, "{name}");
            assert_totals_are_true(&placement, name);
        }
        assert!(placement.owners.defaults.topics.is_empty());
    }

    #[test]
    fn a_delta_for_a_shard_that_has_skipped_versions_counts_nothing_twice() {
        let first = leader_of_all();
        let records =
            [state(6, &[2, 1], &[2, 1]), state(100, &[1], &[1]), state(6, &[1, 2], &[1, 2])];
        let delta = |count| Delta::from_records(&first.image, &records[..count]).expect("records");
        let second = after(&first, &delta(2));
        assert_totals_are_true(&after(&second, &delta(2)), "the same version");
        assert_totals_are_true(&after(&second, &delta(3)), "a change that undoes a skipped one");
    }
}
