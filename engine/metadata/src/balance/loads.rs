//! The load, bytes and partitions of each broker, and one figure for their imbalance.
//!
//! A broker's *level* is its amount, scaled to a broker of the mean size. Even brokers have equal
//! levels. The imbalance is the sum over brokers of `BYTES_WEIGHT * bytes² + (unit * count)²`,
//! where the unit is the mean size of a partition. Every move for bytes or counts lowers it, and
//! every move for load lowers the sum of the squared loads, so planning ends.

use std::ops::Index;

use super::Resources;
use super::layout::Layout;
use super::thresholds::{Band, NOISE_BYTES, NOISE_LOAD};

/// An excess of bytes or of load matters this much more than the same excess of partitions.
const BYTES_WEIGHT: f64 = 4.0;

/// Figures come from peers. With this bound no cost overflows.
const LARGEST: u64 = 1 << 48;

/// Scales are fractions with so many binary places.
const PLACES: u32 = 10;
/// A broker counts as at most so many times larger or smaller than the mean.
const MOST_UNEQUAL: i128 = 32;

/// The replicas that count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subject {
    /// Each has an equal part of its leader's load, so that no election changes the figures.
    Replicas,
    /// The first replica of each partition. The load of followers counts too, but does not move.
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
    Load,
}

/// One figure for each measure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Amounts([i128; 3]);

impl Amounts {
    fn of(bytes: u64, load: u64) -> Amounts {
        Amounts([bytes.min(LARGEST).into(), 1, load.min(LARGEST).into()])
    }

    /// Those of a replica without load.
    pub(super) fn idle(bytes: u64) -> Amounts {
        Amounts::of(bytes, 0)
    }

    fn with(self, other: Amounts, combine: impl Fn(i128, i128) -> i128) -> Amounts {
        let ([a, b, c], [x, y, z]) = (self.0, other.0);
        Amounts([combine(a, x), combine(b, y), combine(c, z)])
    }
}

impl Index<Measure> for Amounts {
    type Output = i128;

    fn index(&self, measure: Measure) -> &i128 {
        &self.0[measure as usize]
    }
}

#[derive(Debug)]
pub(super) struct Loads {
    subject: Subject,
    nodes: Vec<Amounts>,
    scales: Vec<Amounts>,
    /// Of the available brokers. Moves between them change neither this nor the units.
    mean: Amounts,
    unit_squared: f64,
    /// The square of the bytes that a unit of load is worth; 0 if all load is noise.
    load_weight: f64,
    /// A hundredth of the mean load.
    load_percent: i128,
}

impl Loads {
    pub(super) fn new(layout: &Layout<'_>, subject: Subject) -> Loads {
        let other = |resources: Resources| {
            let bytes = if subject == Subject::Replicas { resources.other_bytes } else { 0 };
            Amounts([bytes.into(), 0, resources.other_load.into()])
        };
        let mut loads = Loads {
            subject,
            nodes: layout.nodes.iter().map(|node| other(node.resources)).collect(),
            scales: scales(layout, subject),
            mean: Amounts::default(),
            unit_squared: 0.0,
            load_weight: 0.0,
            load_percent: 0,
        };
        for (partition, replicas) in layout.replicas.iter().enumerate() {
            let amounts = loads.amounts(layout, partition);
            subject.of(replicas).iter().for_each(|node| loads.add(*node, amounts));
            if subject == Subject::Leaders {
                let load = layout.size(partition).load.min(LARGEST).into();
                replicas.iter().for_each(|node| loads.add(*node, Amounts([0, 0, load])));
            }
        }
        let (mut sum, mut brokers) = (Amounts::default(), 0_i128);
        for (one, _) in loads.nodes.iter().zip(&layout.nodes).filter(|(_, node)| node.is_available)
        {
            (sum, brokers) = (sum.with(*one, |sum, one| sum + one.max(0)), brokers + 1);
        }
        loads.mean = Amounts(sum.0.map(|sum| sum / brokers.max(1)));
        let count = sum[Measure::Count].max(1);
        let unit = (sum[Measure::Bytes] / count).max(NOISE_BYTES.into()) as f64;
        loads.unit_squared = unit * unit;
        loads.load_percent = loads.part(Measure::Load, 1);
        if loads.has_load() {
            let worth = unit * count as f64 / sum[Measure::Load] as f64;
            loads.load_weight = worth * worth;
        }
        loads
    }

    /// Whether the load is more than noise.
    pub(super) fn has_load(&self) -> bool {
        self.mean(Measure::Load) > NOISE_LOAD.into()
    }

    /// What moves with one replica, or one leadership, of a partition.
    pub(super) fn amounts(&self, layout: &Layout<'_>, partition: usize) -> Amounts {
        let size = layout.size(partition);
        match self.subject {
            Subject::Replicas => Amounts::of(size.bytes, size.shared_load),
            Subject::Leaders => Amounts::of(size.bytes, size.leader_load),
        }
    }

    pub(super) fn add(&mut self, node: usize, amounts: Amounts) {
        self.nodes[node] = self.nodes[node].with(amounts, |old, one| old + one);
    }

    pub(super) fn remove(&mut self, node: usize, amounts: Amounts) {
        self.nodes[node] = self.nodes[node].with(amounts, |old, one| old - one);
    }

    /// A broker's level.
    pub(super) fn get(&self, node: usize, measure: Measure) -> i128 {
        self.step(node, self.nodes[node], measure).max(0)
    }

    /// The change of a broker's level by these amounts.
    pub(super) fn step(&self, node: usize, amounts: Amounts, measure: Measure) -> i128 {
        (amounts[measure] * self.scales[node][measure]) >> PLACES
    }

    pub(super) fn mean(&self, measure: Measure) -> i128 {
        self.mean[measure]
    }

    /// A percentage of the mean.
    pub(super) fn part(&self, measure: Measure, percent: u64) -> i128 {
        self.mean(measure) * i128::from(percent) / 100
    }

    /// Orders brokers by how much a replica adds to the imbalance there, that of load included.
    pub(super) fn cost(&self, node: usize, amounts: Amounts) -> i128 {
        let load = amounts[Measure::Load] as f64 * self.get(node, Measure::Load) as f64;
        let sizes = self.slope(node, amounts, 0.0) / f64::from(1 << PLACES);
        (sizes + BYTES_WEIGHT * self.load_weight * load) as i128
    }

    /// Whether a move lowers the imbalance by more than a `margin`, a part of the source's.
    pub(super) fn improves(&self, from: usize, to: usize, amounts: Amounts, margin: f64) -> bool {
        let (gain, loss) = (self.slope(from, amounts, -0.5), self.slope(to, amounts, 0.5));
        gain - loss > gain.abs() * margin
    }

    /// Whether a move keeps the load within a band, or makes it no less even.
    pub(super) fn keeps_load(&self, from: usize, to: usize, amounts: Amounts, band: Band) -> bool {
        if amounts[Measure::Load] == 0 {
            return true;
        }
        let (source, target) = (self.get(from, Measure::Load), self.get(to, Measure::Load));
        let source_after = source - self.step(from, amounts, Measure::Load);
        let target_after = target + self.step(to, amounts, Measure::Load);
        let (mean, part) =
            (self.mean(Measure::Load), |percent: u64| self.load_percent * i128::from(percent));
        let Band { above, below, apart } = band;
        (target_after <= source && source_after >= target)
            || (target_after <= mean + part(above) && source_after >= mean - part(below))
            || target_after - source_after <= part(apart).max((NOISE_LOAD / 4).into())
    }

    /// The growth of the imbalance with a replica, once the broker has a `part` of it more.
    fn slope(&self, node: usize, amounts: Amounts, part: f64) -> f64 {
        let (own, bytes) = (self.nodes[node], amounts[Measure::Bytes] as f64);
        let of_bytes = BYTES_WEIGHT * bytes * (own[Measure::Bytes] as f64 + part * bytes);
        let of_count = self.unit_squared * (own[Measure::Count] as f64 + part);
        (of_bytes + of_count) * self.scales[node][Measure::Bytes] as f64
    }
}

/// The mean size of the available brokers, divided by each broker's own.
fn scales(layout: &Layout<'_>, subject: Subject) -> Vec<Amounts> {
    let by = |size: fn(&Resources) -> u64| {
        let available = layout.nodes.iter().filter(|node| node.is_available);
        let sizes = Vec::from_iter(available.map(|node| i128::from(size(&node.resources))));
        let (sum, count) = (sizes.iter().sum::<i128>(), sizes.len() as i128);
        let (is_known, one) = (count > 0 && !sizes.contains(&0), 1 << PLACES);
        move |resources: &Resources| match i128::from(size(resources)) {
            own if is_known && own > 0 => {
                ((sum << PLACES) / (count * own)).clamp(one / MOST_UNEQUAL, one * MOST_UNEQUAL)
            }
            _ => one,
        }
    };
    let (by_space, by_shards) = (by(|one| one.space), by(|one| one.shards));
    let scale = |resources: &Resources| match (subject, by_shards(resources)) {
        (Subject::Replicas, load) => Amounts([by_space(resources), by_space(resources), load]),
        (Subject::Leaders, load) => Amounts([load; 3]),
    };
    layout.nodes.iter().map(|node| scale(&node.resources)).collect()
}
