//! The bytes and partitions of each broker, and one figure for their imbalance.
//!
//! The imbalance is the sum over brokers of `BYTES_WEIGHT * bytes² + (unit * count)²`, where the
//! unit is the mean size of a partition. Every optional move lowers it, so planning ends.

use super::layout::Layout;

/// An excess of bytes matters this much more than the same excess of partitions.
const BYTES_WEIGHT: i128 = 4;

/// Smaller sizes are noise: the least unit, and the least difference worth a move.
const NOISE_BYTES: i128 = 1 << 20;

/// The replicas that count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subject {
    Replicas,
    /// The first replica of each partition.
    Leaders,
}

impl Subject {
    pub(super) fn of(self, replicas: &[usize]) -> &[usize] {
        match self {
            Subject::Replicas => replicas,
            Subject::Leaders => &replicas[..replicas.len().min(1)],
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Measure {
    Bytes,
    Count,
}

#[derive(Clone, Copy, Debug, Default)]
struct Load {
    bytes: i128,
    count: i128,
}

impl Load {
    fn get(self, measure: Measure) -> i128 {
        match measure {
            Measure::Bytes => self.bytes,
            Measure::Count => self.count,
        }
    }
}

#[derive(Debug)]
pub(super) struct Loads {
    nodes: Vec<Load>,
    /// Of the available brokers. Moves between them change neither this nor the unit.
    mean: Load,
    unit_squared: i128,
}

impl Loads {
    pub(super) fn new(layout: &Layout<'_>, subject: Subject) -> Loads {
        let nodes = vec![Load::default(); layout.nodes.len()];
        let mut loads = Loads { nodes, mean: Load::default(), unit_squared: 0 };
        for (partition, replicas) in layout.replicas.iter().enumerate() {
            subject.of(replicas).iter().for_each(|node| loads.add(*node, layout.bytes(partition)));
        }
        let (mut bytes, mut count, mut brokers) = (0, 0, 0_i128);
        for (load, _) in loads.nodes.iter().zip(&layout.nodes).filter(|(_, node)| node.is_available)
        {
            (bytes, count, brokers) = (bytes + load.bytes, count + load.count, brokers + 1);
        }
        loads.mean = Load { bytes: bytes / brokers.max(1), count: count / brokers.max(1) };
        loads.unit_squared = NOISE_BYTES.max(bytes / i128::max(count, 1)).pow(2);
        loads
    }

    pub(super) fn add(&mut self, node: usize, bytes: i128) {
        self.nodes[node].bytes += bytes;
        self.nodes[node].count += 1;
    }

    pub(super) fn remove(&mut self, node: usize, bytes: i128) {
        self.nodes[node].bytes -= bytes;
        self.nodes[node].count -= 1;
    }

    pub(super) fn get(&self, node: usize, measure: Measure) -> i128 {
        self.nodes[node].get(measure)
    }

    pub(super) fn mean(&self, measure: Measure) -> i128 {
        self.mean.get(measure)
    }

    /// A difference between two brokers of this percentage of the mean.
    pub(super) fn tolerance(&self, measure: Measure, percent: i128) -> i128 {
        let least = Load { bytes: NOISE_BYTES, count: 1 };
        least.get(measure).max(self.mean(measure) * percent / 100)
    }

    /// Orders brokers by how much a partition of this size adds to the imbalance there.
    pub(super) fn cost(&self, node: usize, bytes: i128) -> i128 {
        let load = self.nodes[node];
        BYTES_WEIGHT * bytes * load.bytes + self.unit_squared * load.count
    }

    /// Whether moving a partition of this size lowers the imbalance.
    pub(super) fn improves(&self, from: usize, to: usize, bytes: i128) -> bool {
        let own_part = BYTES_WEIGHT * bytes * bytes + self.unit_squared;
        self.cost(from, bytes) - own_part > self.cost(to, bytes)
    }
}
