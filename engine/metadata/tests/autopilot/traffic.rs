//! The topics: their sizes and loads, and how those change with the time of day.

use std::f64::consts::TAU;

use crate::random::Random;

/// Rounds of 30 s.
pub(crate) const HOUR: u64 = 120;
pub(crate) const DAY: u64 = 24 * HOUR;

pub(crate) const GIB: f64 = (1_u64 << 30) as f64;

#[derive(Clone, Debug)]
pub(crate) struct Topic {
    pub(crate) partitions: usize,
    pub(crate) factor: usize,
    pub(crate) min_isr: Option<usize>,
    pub(crate) opts_out: bool,
    /// Of a mean partition, in the mean of a day.
    pub(crate) bytes: f64,
    pub(crate) load: f64,
    pub(crate) leader_load: f64,
    /// The part by which its partitions differ from that.
    pub(crate) skew: f64,
    /// The amplitudes of the daily waves of its load and of its bytes, and their phase.
    pub(crate) waves: [f64; 2],
    pub(crate) phase: f64,
    /// In a day.
    pub(crate) growth: f64,
}

impl Topic {
    /// Equal partitions with three replicas and constant traffic.
    pub(crate) fn plain(partitions: usize, bytes: f64, load: f64) -> Topic {
        Topic {
            partitions,
            factor: 3,
            min_isr: None,
            opts_out: false,
            bytes,
            load,
            leader_load: 2.0 * load,
            skew: 0.0,
            waves: [0.0; 2],
            phase: 0.0,
            growth: 0.0,
        }
    }

    /// A quarter of the topics are idle. The others differ in rate, in retention and in readers.
    pub(crate) fn any(random: &mut Random, most_partitions: usize, has_waves: bool) -> Topic {
        let partitions = random.pick(&[1, 3, 6, 12, 12, 24, 48, 100]).min(most_partitions);
        let rate = if random.below(4) == 0 { 0.0 } else { random.skewed(0.9) };
        let retention = random.pick(&[0.1, 0.5, 1.0, 1.0, 2.0]);
        let wave = if has_waves { random.between(0.2, 0.8) } else { 0.0 };
        let kind = random.below(40);
        let load = 2e6 * rate * random.skewed(0.3);
        Topic {
            factor: if kind < 4 { 2 } else { 3 },
            min_isr: [0, 4].contains(&kind).then_some(3),
            opts_out: kind == 5,
            leader_load: load * random.between(1.5, 3.5),
            skew: 0.3,
            waves: [wave, if retention < 0.5 { wave } else { 0.0 }],
            phase: random.pick(&[0.0, 0.0, 0.1, 0.3, 0.6]) + random.between(0.0, 0.1),
            growth: random.pick(&[0.0, 0.005, 0.01, 0.03]),
            ..Topic::plain(partitions, 3.5 * GIB * rate * retention, load)
        }
    }

    /// The factors of its load and of its bytes in a round.
    pub(crate) fn tide(&self, round: u64) -> [f64; 2] {
        let height = (TAU * (round as f64 / DAY as f64 + self.phase)).sin();
        self.waves.map(|amplitude| 1.0 + amplitude * height)
    }
}
