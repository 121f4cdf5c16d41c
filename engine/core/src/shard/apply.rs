//! Following the metadata. A change may be about a million partitions, so it is taken in in pieces,
//! between which everything else goes on as if it had not come yet.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use crate::id::{Instant, Now, ShardId, TopicId, TopicPartition};
use crate::invariant;
use crate::io::dynamic::DynamicConfigs;
use crate::io::setup::{ShardLimits, ShardSetup};
use crate::log::LogConfig;
use crate::metadata::delta::Fate;
use crate::metadata::record::BrokerId;
use crate::metadata::{Delta, Image};
use crate::placement::{DefaultOwners, Location, Placement};
use crate::tiered::grace::Grace;

/// Partitions that are taken in, or let go of, in one step: about a millisecond's worth if each
/// is of another topic and has followers.
const PIECE: usize = if cfg!(test) { 3 } else { 64 };

/// Partitions that are looked at in one step, most of which may be other shards'.
const LOOKS: usize = if cfg!(test) { 8 } else { 1 << 10 };

/// Changes that are not taken in whole.
#[derive(Debug)]
pub(crate) struct Applying {
    /// Where partitions were before the first.
    before: Placement,
    broker: BrokerId,
    /// These two are without the dynamic configs.
    defaults: Arc<LogConfig>,
    limits: ShardLimits,
    deltas: VecDeque<(Arc<Delta>, Arc<DefaultOwners>)>,
    /// How far the first is.
    at: Position,
    /// When it goes on, if there is one.
    due: Option<Instant>,
}

/// A place within a delta.
#[derive(Debug, Default)]
struct Position {
    change: usize,
    /// Partitions of that change that are done.
    partitions: u32,
    /// The configs of that change, made of what the topic was given.
    config: Option<Arc<LogConfig>>,
}

/// What becomes of a partition of this shard.
#[derive(Debug)]
pub(super) enum Change {
    Created(TopicPartition, Arc<LogConfig>),
    Configured(TopicPartition, Arc<LogConfig>),
    Removed(TopicPartition),
    /// It has come from another directory.
    Arrived(TopicPartition, Arc<LogConfig>),
    /// It has gone to one.
    Departed(TopicPartition),
    /// It has a new leader epoch, or another change of its state.
    Altered(TopicPartition),
}

impl Change {
    pub(super) fn partition(&self) -> TopicPartition {
        match self {
            Change::Created(partition, _)
            | Change::Configured(partition, _)
            | Change::Removed(partition)
            | Change::Arrived(partition, _)
            | Change::Departed(partition)
            | Change::Altered(partition) => *partition,
        }
    }
}

impl Applying {
    pub(super) fn new(setup: &ShardSetup) -> Applying {
        Applying {
            before: setup.placement(),
            broker: setup.broker,
            defaults: setup.defaults.clone(),
            limits: setup.limits.clone(),
            deltas: VecDeque::new(),
            at: Position::default(),
            due: None,
        }
    }

    /// The shard's limits by the changes that have been taken in.
    pub(super) fn limits(&self) -> ShardLimits {
        let dynamic = DynamicConfigs::of(self.before.image(), self.broker);
        dynamic.limits(&self.limits)
    }

    /// The metadata that have been taken in whole.
    pub(super) fn image(&self) -> &Arc<Image> {
        self.before.image()
    }

    /// The config of a topic's logs by those metadata.
    pub(super) fn config_of(&self, topic: TopicId) -> Arc<LogConfig> {
        let defaults = DynamicConfigs::of(self.image(), self.broker).log_defaults(&self.defaults);
        match self.image().topic_by_id(topic) {
            Some(topic) => Arc::new(LogConfig {
                grace: Grace::of(self.image(), topic.id),
                ..defaults.of_topic(&topic.configs, topic.is_internal())
            }),
            None => Arc::new(defaults),
        }
    }

    /// The metadata has changed; whether that is to be taken in now, as nothing else is.
    pub(super) fn push(&mut self, delta: Arc<Delta>, defaults: Arc<DefaultOwners>) -> bool {
        self.deltas.push_back((delta, defaults));
        self.deltas.len() == 1
    }

    /// Where partitions are by the change that is being taken in, with the claims of `current`.
    pub(super) fn placement(&self, current: &Placement) -> Option<Placement> {
        let (delta, defaults) = self.deltas.front()?;
        Some(current.following(delta.image.clone(), defaults.clone()))
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    /// The next changes to partitions of this shard, and the delta that ends with them.
    pub(super) fn next_piece(
        &mut self,
        shard: ShardId,
        has_log: impl Fn(TopicPartition) -> bool,
        now: Now,
    ) -> (Vec<Change>, Option<Arc<Delta>>) {
        let Some((delta, owners)) = self.deltas.front().cloned() else { return (Vec::new(), None) };
        self.due = Some(now.instant);
        let after = self.before.following(delta.image.clone(), owners);
        let defaults = DynamicConfigs::of(&delta.image, self.broker).log_defaults(&self.defaults);
        let (mut changes, mut looks) = (Vec::new(), LOOKS);
        while let Some(change) = delta.changes.get(self.at.change) {
            for index in change.partitions.clone().skip(self.at.partitions as usize) {
                if changes.len() == PIECE || looks == 0 {
                    return (changes, None);
                }
                looks -= 1;
                self.at.partitions += 1;
                let partition = change.partition(index);
                let here = (shard, has_log(partition));
                changes.extend(self.change(partition, &change.fate, here, &after, &defaults));
            }
            self.at = Position { change: self.at.change + 1, ..Default::default() };
            looks = looks.saturating_sub(1);
        }
        changes.extend(self.reanchored(shard, has_log, &after, &defaults));
        self.deltas.pop_front();
        self.before = after;
        self.at = Position::default();
        if self.deltas.is_empty() {
            self.due = None;
        }
        (changes, Some(delta))
    }

    /// The changes of replicas that have another directory although their record has the same: the
    /// shard has skipped both a move and a late assignment.
    fn reanchored(
        &mut self,
        shard: ShardId,
        has_log: impl Fn(TopicPartition) -> bool,
        after: &Placement,
        defaults: &LogConfig,
    ) -> Vec<Change> {
        let anchored = self.before.anchors().keys().chain(after.anchors().keys());
        let mut changes = Vec::new();
        for partition in BTreeSet::from_iter(anchored.copied()) {
            let [old, new] =
                [&self.before, after].map(|it| it.image().topic_by_id(partition.topic));
            let Some((old, new)) = old.zip(new) else { continue };
            if old.replicas(partition.index).eq(new.replicas(partition.index))
                && self.before.location(partition) != after.location(partition)
            {
                let (fate, here) = (Fate::Moved(new.configs.clone()), (shard, has_log(partition)));
                self.at.config = None;
                changes.extend(self.change(partition, &fate, here, after, defaults));
            }
        }
        changes
    }

    /// What a partition's fate means to a shard. A new log starts on its default owner; later
    /// changes follow the log, which pins or orders may have moved.
    fn change(
        &mut self,
        partition: TopicPartition,
        fate: &Fate,
        (shard, has_log): (ShardId, bool),
        after: &Placement,
        defaults: &LogConfig,
    ) -> Option<Change> {
        let mut config = |configs| {
            let made = || {
                let topic = after.image().topic_by_id(partition.topic);
                let is_internal = topic.is_some_and(|topic| topic.is_internal());
                let grace = Grace::of(after.image(), partition.topic);
                Arc::new(LogConfig { grace, ..defaults.of_topic(configs, is_internal) })
            };
            self.at.config.get_or_insert_with(made).clone()
        };
        // A log that is in no directory in use stays with the shard that had it.
        let was_here = || {
            has_log
                || self.before.default_owner(partition) == shard
                || self.before.directory(partition).is_none()
        };
        let is_here = || after.default_owner(partition) == shard;
        match fate {
            Fate::Removed => was_here().then_some(Change::Removed(partition)),
            Fate::Elected | Fate::Altered => {
                (has_log || is_here()).then_some(Change::Altered(partition))
            }
            Fate::Created(configs) => {
                let is_here = is_here() && after.directory(partition).is_some();
                is_here.then(|| Change::Created(partition, config(configs)))
            }
            Fate::Configured(configs) => {
                (has_log || is_here()).then(|| Change::Configured(partition, config(configs)))
            }
            // Its replica is, or is again, in this shard's directory.
            Fate::Moved(_)
                if has_log
                    && !is_here()
                    && after.directory(partition) == Some(after.directory_of(shard)) =>
            {
                Some(Change::Altered(partition))
            }
            Fate::Moved(configs) => {
                let (placements, here) = ((&self.before, after), (was_here(), is_here()));
                moved(partition, placements, here, || config(configs))
            }
        }
    }
}

/// The change to a shard's partition whose replicas or directories are new.
fn moved(
    partition: TopicPartition,
    (before, after): (&Placement, &Placement),
    (was_here, is_here): (bool, bool),
    config: impl FnOnce() -> Arc<LogConfig>,
) -> Option<Change> {
    match (before.directory(partition), after.directory(partition)) {
        (_, None) if after.location(partition) == Location::NotHosted => {
            let was_hosted = before.location(partition) != Location::NotHosted;
            (was_hosted && was_here).then_some(Change::Removed(partition))
        }
        // Only replicas of other brokers have changed.
        (from, to) if from == to => None,
        // Nothing comes along from a directory that was given up, or another broker.
        (None, _) if is_here => Some(Change::Created(partition, config())),
        // A log that was open when its directory became unknown must not stay beside the new one.
        (None, _) => {
            let was_lost = matches!(before.location(partition), Location::Offline(_));
            (was_lost && after.is_clustered()).then_some(Change::Removed(partition))
        }
        (Some(_), None) => {
            let location = after.location(partition);
            // In a cluster, a broker reports a failed replica's directory as lost.
            invariant::check(partition, after.is_clustered(), || {
                format!("its log is open, and the metadata move it to {location:?}")
            });
            was_here.then_some(Change::Altered(partition))
        }
        (Some(_), Some(_)) if is_here => Some(Change::Arrived(partition, config())),
        (Some(_), Some(_)) => was_here.then_some(Change::Departed(partition)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{PartitionIndex, TopicId};
    use crate::metadata::record::{Broker, DirectoryId};
    use crate::metadata::{Image, Record, first_state};
    use crate::settings::cluster::ClusterSettings;

    #[test]
    fn a_replica_changes_its_directory_by_its_record_and_its_anchor_together() {
        let (id, directories) = (TopicId([9; 16]), [3, 4].map(|byte| DirectoryId([byte; 16])));
        let partition = TopicPartition { topic: id, index: PartitionIndex(0) };
        let images = directories.map(|directory| {
            let state = first_state(Broker { id: BrokerId(1), directory }, id, partition.index);
            let records = [Record::Topic { name: "t".into(), id }, Record::Partition(state)];
            Delta::from_records(&Image::default(), &records).expect("a topic").image
        });
        let mut setup = ShardSetup { shards: 2, image: images[0].clone(), ..ShardSetup::small([]) };
        setup.directories = directories.into();
        setup.limits.cluster = Some(ClusterSettings::new(Vec::new()).into());
        // The recorded directory, that of the anchor, and whether the replica has left the first.
        for row @ (recorded, anchor, moves) in
            [(1, None, true), (1, Some(0), false), (0, Some(1), true)]
        {
            let delta = Arc::new(Delta::from_snapshot(&images[0], &images[recorded]));
            let anchors =
                anchor.map(|at: usize| (partition, directories[at])).into_iter().collect();
            let defaults = setup.placement().anchored_defaults_for(&delta, Arc::new(anchors));
            let [first, second] = [0, 1].map(|shard| {
                let mut applying = Applying::new(&setup);
                applying.push(delta.clone(), defaults.clone());
                applying.next_piece(ShardId(shard), |_| false, Now::default()).0
            });
            assert_eq!(matches!(first[..], [Change::Departed(_), ..]), moves, "{row:?}");
            assert_eq!(matches!(second[..], [Change::Arrived(..), ..]), moves, "{row:?}");
        }
    }
}
