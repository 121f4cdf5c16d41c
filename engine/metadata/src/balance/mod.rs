//! Plans reassignments: an even spread over brokers and racks, the evacuation of a broker, or
//! another replication factor.
//!
//! A plan depends only on its input. Planning again on its result gives an empty plan, or a small
//! one where load counts, so an interrupted command needs no stored state. Commands call [`plan`].
//! The autopilot takes the same stages one at a time, with thresholds of its own
//! (docs/design/autopilot.md).

mod effort;
mod layout;
mod lists;
mod loads;
mod ranking;
mod required;
mod spread;
pub(crate) mod stage;
pub(crate) mod thresholds;
mod topics;

use crate::metadata::record::BrokerId;
use layout::Layout;
use loads::Subject;
use thresholds::Thresholds;

/// A registered broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    /// Its `node.id`.
    pub id: BrokerId,
    /// Brokers without a rack share one, as in Kafka's placement.
    pub rack: Option<String>,
    /// False if it is fenced or drained. It then gets no replica and no leadership, and
    /// [`Goal::Balance`] takes none from it.
    pub is_available: bool,
    /// What it has reported.
    pub resources: Resources,
}

/// The size of a broker. The default is that of one that has not reported. Unless all available
/// brokers have a size, they count as equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Resources {
    /// The size of its disks, which sets its share of bytes and of replicas.
    pub space: u64,
    /// Its shards, which set its share of load and of leaders.
    pub shards: u64,
    /// The bytes that it may still take. Of the goals, only [`Goal::Balance`] is bound by this.
    pub room: Option<u64>,
    /// The same for the number of replicas.
    pub free_replicas: Option<u64>,
    /// The difference between its measured bytes and the sum over its partitions.
    pub other_bytes: i64,
    /// The same for its load.
    pub other_load: i64,
}

/// A partition and its place.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partition {
    /// Any number that the partitions of one topic share.
    pub topic: usize,
    /// The preferred leader comes first.
    pub replicas: Vec<BrokerId>,
    /// The replicas outside the ISR, which a lower replication factor drops first.
    pub out_of_sync: Vec<BrokerId>,
    /// The size of one replica.
    pub bytes: u64,
    /// The load of each replica, in the weights of `placement::meter` per second.
    pub load: u64,
    /// The further load of its leader.
    pub leader_load: u64,
    /// Whether no report lists it, so that its figures are only the means of such partitions.
    pub is_guessed: bool,
    /// Whether it cannot move, such as for lack of a leader. It still counts as load.
    pub is_pinned: bool,
}

/// The purpose of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// Each partition in as many racks as possible; then even load; then even bytes and counts of
    /// replicas and of preferred leaders. Differences within a tenth of the mean start no move.
    /// Counts never take a broker beyond its even share of a topic, and the others only as a last
    /// resort.
    Balance,
    /// No replica on this broker, which may be dead or unregistered.
    Evacuate(BrokerId),
    /// This many replicas for each partition of a topic.
    Factor {
        /// See [`Partition::topic`].
        topic: usize,
        /// At least 1.
        factor: usize,
    },
}

/// The new replicas of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// The partition's position in the input.
    pub partition: usize,
    /// The preferred leader comes first.
    pub replicas: Vec<BrokerId>,
    /// The highest purpose that it serves.
    pub cause: Cause,
    /// Whether the plan takes a broker beyond its even share of the partition's topic, because its
    /// goal leaves no other way.
    pub gathers: bool,
}

/// The purposes of moves, the highest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// A replica must leave its broker, or the replication factor changes.
    Required,
    /// More racks.
    Racks,
    /// Even load.
    Load,
    /// Even use of the disks.
    Bytes,
    /// Even numbers.
    Count,
}

/// The available brokers cannot hold a partition's replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooFewBrokers {
    /// The partition's position in the input.
    pub partition: usize,
    /// Its replication factor.
    pub factor: usize,
}

/// The moves that reach a goal, in the order of the partitions. No move names an unregistered
/// broker, since controllers refuse that.
///
/// # Errors
///
/// The goal needs more available brokers. [`Goal::Balance`] never does.
pub fn plan(
    brokers: &[Broker],
    partitions: &[Partition],
    goal: Goal,
) -> Result<Vec<Move>, TooFewBrokers> {
    let (mut layout, order) = Layout::new(
        brokers,
        partitions,
        |id| goal == Goal::Evacuate(id),
        |partition, is_registered| match goal {
            Goal::Balance => is_registered,
            Goal::Evacuate(broker) => partition.replicas.contains(&broker),
            Goal::Factor { topic, factor } => {
                partition.topic == topic && partition.replicas.len() != factor
            }
        },
    );
    match goal {
        Goal::Balance => {
            required::fix_racks(&mut layout, &order);
            spread::even_out(&mut layout, &order, Subject::Replicas, Thresholds::COMMAND);
        }
        Goal::Evacuate(_) => required::resize(&mut layout, &order, None)?,
        Goal::Factor { factor, .. } => {
            assert!(factor > 0, "a partition needs a replica");
            required::resize(&mut layout, &order, Some(factor))?;
        }
    }
    required::succeed_leaders(&mut layout, &order);
    spread::even_out(&mut layout, &order, Subject::Leaders, Thresholds::COMMAND);
    Ok(layout.moves())
}

#[cfg(test)]
mod tests;
