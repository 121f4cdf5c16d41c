//! Which shard of its directory has each log (docs/design/placement.md).
//!
//! A replica gets a *default owner* when it first comes to this broker, and keeps it for the rest
//! of the start, also if it leaves and returns. So shards agree on it whichever versions of the
//! metadata they skip. Any other shard that has the log *claims* it.

use std::cmp::Ordering;
use std::sync::Arc;

use crate::id::{DirectoryIndex, PartitionIndex, ShardId, TopicId, TopicPartition};
use crate::metadata::{Image, Topic};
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
    totals: Vec<Count>,
}

/// The place that a replica was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Seat {
    pub(super) shard: ShardId,
    /// Its number among the topic's replicas in its directory. Preferred leaders count up from 0
    /// and the others down from -1, so both are even on any shards that they go round.
    pub(super) rank: i16,
}

/// The replicas of a shard.
#[derive(Clone, Copy, Debug, Default)]
struct Count {
    leaders: u32,
    followers: u32,
}

impl Count {
    fn of(&mut self, is_leader: bool) -> &mut u32 {
        if is_leader { &mut self.leaders } else { &mut self.followers }
    }

    /// A new replica goes to the shard with the fewest of its role, then of the other role. So a
    /// shard has one more of both roles only if every shard has one more of either, and the sums
    /// differ by at most one, in whatever order the replicas come.
    fn key(self, is_leader: bool) -> (u32, u32) {
        if is_leader { (self.leaders, self.followers) } else { (self.followers, self.leaders) }
    }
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
        let empty = self.with(Arc::default()).with_owners(Owners::default());
        let mut placement = empty.following(self.image.clone(), empty.defaults_for(&self.image));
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

    /// The default owners for a later image. It takes time in proportion to the changed topics, so
    /// it runs in a job.
    #[must_use]
    pub fn defaults_for(&self, image: &Image) -> Arc<DefaultOwners> {
        let mut next = DefaultOwners::clone(&self.owners.defaults);
        next.totals.resize(self.shards().len(), Count::default());
        for [old, new] in self.image.topic_set().clone().compare(image.topic_set()) {
            for replica in old.iter().flat_map(|topic| self.replicas_of(topic)) {
                let total = next.totals[self.default_of(replica)].of(replica.is_leader);
                *total = total.saturating_sub(1);
            }
            match (old, new) {
                (old, Some(new)) => self.seat_topic(old.as_deref(), &new, &mut next),
                (Some(old), None) => _ = next.topics.remove(place(old.id)),
                (None, None) => {}
            }
        }
        Arc::new(next)
    }

    /// Counts a topic's replicas, and gives those that are new here their default owners.
    fn seat_topic(&self, old: Option<&Topic>, topic: &Topic, next: &mut DefaultOwners) {
        let was_here = |index: PartitionIndex| {
            let old = old.filter(|old| index.0 < old.partitions);
            old.is_some_and(|old| matches!(self.location_in(old, index), Location::Hosted(_)))
        };
        let (mut counts, mut new) = (vec![Count::default(); next.totals.len()], Vec::new());
        for replica in self.replicas_of(topic) {
            if was_here(replica.partition.index) || next.seat(replica.partition).is_some() {
                let at = self.default_of(replica);
                *counts[at].of(replica.is_leader) += 1;
                *next.totals[at].of(replica.is_leader) += 1;
            } else {
                new.push(replica);
            }
        }
        if new.is_empty() {
            return;
        }
        let mut seats = next.topics.remove(place(topic.id)).map_or(Vec::new(), |it| it.1.to_vec());
        seats.resize(seats.len().max(topic.partitions as usize), None);
        // Followers that chose first could force leaders onto the shards that lead most topics.
        new.sort_by_key(|replica| !replica.is_leader);
        for replica in new {
            let seat = self.choose(replica, &counts, &next.totals);
            let at = usize::from(seat.shard.0);
            *counts[at].of(replica.is_leader) += 1;
            *next.totals[at].of(replica.is_leader) += 1;
            seats[replica.partition.index.0 as usize] = Some(seat);
        }
        next.topics.insert((topic.id, seats.into()), place(topic.id));
    }

    /// The shard with the fewest replicas of the topic, then of all topics.
    fn choose(&self, replica: Replica, counts: &[Count], totals: &[Count]) -> Seat {
        let Replica { partition, directory, is_leader } = replica;
        let key = |of: &[Count], shard: &ShardId| of[usize::from(shard.0)].key(is_leader);
        let shards = self.map.shards_of(directory);
        let (last, first) = shards.split_at(turn(partition) as usize % shards.len());
        let best = first.iter().chain(last).min_by_key(|one| (key(counts, one), key(totals, one)));
        let earlier = shards.iter().map(|shard| key(counts, shard).0).sum::<u32>() as i16;
        let rank = if is_leader { earlier } else { !earlier };
        Seat { shard: *best.expect("a directory has a shard"), rank }
    }

    fn default_of(&self, replica: Replica) -> usize {
        usize::from(self.default_owner_in(replica.directory, replica.partition).0)
    }

    /// This broker's replicas of a topic of any image.
    fn replicas_of(&self, topic: &Topic) -> impl Iterator<Item = Replica> {
        topic.partitions_from(0).filter_map(|partition| {
            let Location::Hosted(directory) = self.location_in(topic, partition.index) else {
                return None;
            };
            let first = topic.replicas(partition.index).next();
            let is_leader = first.is_some_and(|(broker, _)| broker == self.broker);
            Some(Replica { partition, directory, is_leader })
        })
    }
}
