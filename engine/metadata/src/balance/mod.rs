//! Plans reassignments: an even spread over brokers and racks, the evacuation of a broker, or
//! another replication factor.
//!
//! A plan depends only on its input. Planning again on its result gives an empty plan, so an
//! interrupted command needs no stored state.

mod layout;
mod loads;
mod ranking;
mod required;
mod spread;

use crate::metadata::record::BrokerId;
use layout::Layout;
use loads::Subject;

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
    /// Whether it cannot move, such as for lack of a leader. It still counts as load.
    pub is_pinned: bool,
}

/// The purpose of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// Even bytes and counts of replicas and of preferred leaders, each partition in as many racks
    /// as possible. Differences within a tenth of the mean start no move.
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
    let (mut layout, order) = Layout::new(brokers, partitions, goal);
    match goal {
        Goal::Balance => {
            required::fix_racks(&mut layout, &order);
            spread::even_out(&mut layout, &order, Subject::Replicas);
        }
        Goal::Evacuate(_) => required::resize(&mut layout, &order, None)?,
        Goal::Factor { factor, .. } => {
            assert!(factor > 0, "a partition needs a replica");
            required::resize(&mut layout, &order, Some(factor))?;
        }
    }
    spread::even_out(&mut layout, &order, Subject::Leaders);
    Ok(layout.moves())
}

#[cfg(test)]
mod tests;
