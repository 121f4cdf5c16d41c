//! The last move of each partition: who began it, why and when, and how fast it may copy.
//!
//! It is stored as a config of Kafka's unknown resource type, which Java brokers and earlier
//! releases ignore. The resource is named after the topic's id, and the config after the partition.

use std::cmp::{Ordering, Reverse};
use std::sync::Arc;

use crate::id::{PartitionIndex, Timestamp, TopicId, TopicPartition};
use crate::metadata::image::Image;
use crate::metadata::record::{BrokerId, ConfigRecord, ConfigResource, Record};
use crate::sorted::Sorted;

const RESOURCE: ConfigResource = ConfigResource::Other(0);
const PREFIX: &str = "corelog.move.";

/// Why a partition has moved. The autopilot's reasons are in the order of their priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// A person or a tool has asked for it.
    Operator,
    /// A replica was on a broker that stays absent.
    Repair,
    /// A replica was on a disk that is filling up.
    Disk,
    /// Too many replicas were in one rack.
    Rack,
    /// A broker had too much load.
    Load,
    /// A broker had too many bytes or replicas.
    Bytes,
}

impl Reason {
    /// In the order of their numbers.
    pub const ALL: [Reason; 6] =
        [Reason::Operator, Reason::Repair, Reason::Disk, Reason::Rack, Reason::Load, Reason::Bytes];

    /// Its stable name, in the metadata and for programs.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Reason::Operator => "operator",
            Reason::Repair => "repair",
            Reason::Disk => "disk",
            Reason::Rack => "rack",
            Reason::Load => "load",
            Reason::Bytes => "bytes",
        }
    }
}

/// The latest change of a partition's replicas or of their order. It is still in progress while the
/// partition has replicas that are being added or removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastMove {
    /// Why it began.
    pub reason: Reason,
    /// When it began, by the clock of the active controller.
    pub at: Timestamp,
    /// An operator's throttle, which applies only while the move is in progress. All throttled
    /// moves share [one rate](Image::move_rate).
    pub rate: Option<u64>,
    /// The replicas before it.
    pub before: Vec<BrokerId>,
}

impl LastMove {
    /// The record that makes it the last move of a partition.
    #[must_use]
    pub fn record(&self, partition: TopicPartition) -> Record {
        let rate = self.rate.map_or_else(|| "-".to_owned(), |rate| rate.to_string());
        let before = Vec::from_iter(self.before.iter().map(|id| id.0.to_string())).join(",");
        Record::Config(ConfigRecord {
            resource: RESOURCE,
            resource_name: format!("{PREFIX}{}", partition.topic),
            name: partition.index.0.to_string(),
            value: Some(format!("{} {} {rate} {before}", self.reason.name(), self.at.0)),
        })
    }

    /// A later release may append fields, or have further reasons. Those count as an operator's.
    fn parse(text: &str) -> Option<LastMove> {
        let mut fields = text.split(' ');
        let (reason, at, rate) = (fields.next()?, fields.next()?, fields.next()?);
        let before = fields.next()?.split_terminator(',').map(|id| id.parse().ok().map(BrokerId));
        let reason = Reason::ALL.into_iter().find(|one| one.name() == reason);
        Some(LastMove {
            reason: reason.unwrap_or(Reason::Operator),
            at: Timestamp(at.parse().ok()?),
            rate: rate.parse().ok(),
            before: before.collect::<Option<_>>()?,
        })
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Moves {
    /// By partition.
    all: Sorted<(TopicPartition, Arc<LastMove>)>,
    /// Those with a rate, the latest first.
    throttled: Sorted<(Reverse<Timestamp>, TopicPartition)>,
}

impl Moves {
    /// Returns whether the record is about a move.
    pub(super) fn replay(&mut self, record: &ConfigRecord) -> bool {
        let topic =
            record.resource_name.strip_prefix(PREFIX).filter(|_| record.resource == RESOURCE);
        let Some((topic, index)) = topic.and_then(TopicId::parse).zip(record.name.parse().ok())
        else {
            return false;
        };
        let partition = TopicPartition { topic, index: PartitionIndex(index) };
        self.remove(|other| other.cmp(&partition));
        if let Some(last) = record.value.as_deref().and_then(LastMove::parse) {
            if last.rate.is_some() {
                let key = (Reverse(last.at), partition);
                self.throttled.insert(key, |other| other.cmp(&key));
            }
            self.all.insert((partition, Arc::new(last)), |(other, _)| other.cmp(&partition));
        }
        true
    }

    pub(super) fn remove_topic(&mut self, topic: TopicId) {
        while self.remove(|other| other.topic.cmp(&topic)) {}
    }

    /// Removes one move. Returns whether there was any.
    fn remove(&mut self, order: impl Fn(&TopicPartition) -> Ordering) -> bool {
        let removed = self.all.remove(|(other, _)| order(other));
        if let Some((partition, last)) = &removed {
            self.throttled.remove(|other| other.cmp(&(Reverse(last.at), *partition)));
        }
        removed.is_some()
    }

    pub(super) fn records(&self) -> impl Iterator<Item = Record> {
        self.all.iter().map(|(partition, last)| last.record(*partition))
    }
}

impl Image {
    /// A partition's last move, if one of Corelog's controllers has recorded any.
    #[must_use]
    pub fn last_move(&self, partition: TopicPartition) -> Option<&LastMove> {
        self.moves.all.get(|(other, _)| other.cmp(&partition)).map(|(_, last)| &**last)
    }

    /// The move in progress that adds this replica. A controller that records no moves may have
    /// begun another since the last one was recorded, and that has none.
    #[must_use]
    pub fn move_to(&self, partition: TopicPartition, broker: BrokerId) -> Option<&LastMove> {
        let state = self.partition(partition).filter(|state| state.adding.contains(&broker))?;
        let is_old = |id: &BrokerId| state.replicas.contains(id) && !state.adding.contains(id);
        self.last_move(partition).filter(|last| {
            last.before.len() + state.adding.len() == state.replicas.len()
                && last.before.iter().all(is_old)
        })
    }

    /// The bytes per second that a broker sends, or receives, for all throttled moves together, and
    /// since when. It is the rate of the latest of them.
    #[must_use]
    pub fn move_rate(&self) -> Option<(u64, Timestamp)> {
        let (Reverse(at), partition) = self.moves.throttled.iter().next()?;
        Some((self.last_move(*partition)?.rate?, *at))
    }

    /// The last moves of all partitions. The snapshot of an earlier release can have those of
    /// deleted topics too, and they are left out.
    pub fn last_moves(&self) -> impl Iterator<Item = (TopicPartition, &LastMove)> {
        let all = self.moves.all.iter().map(|(partition, last)| (*partition, &**last));
        all.filter(|(partition, _)| self.has(*partition))
    }
}
