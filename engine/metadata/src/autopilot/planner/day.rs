//! The figures of each partition and broker, as their means over the last day. A daily wave does
//! not show in those, so replicas move by them. The day advances by quarters.

use std::collections::BTreeMap;

use super::round::DAY;
use super::survey::Survey;
use super::watch::Watch;
use crate::balance::{Broker, Partition};
use crate::id::{TopicId, TopicPartition};
use crate::metadata::record::BrokerId;

/// The rounds from one sample to the next.
pub(super) const SAMPLE: u64 = 20;

const QUARTERS: usize = 4;
const SAMPLES_PER_QUARTER: u64 = DAY / SAMPLE / QUARTERS as u64;

/// Bytes, load and a leader's load.
type Values = [f32; 3];

#[derive(Clone, Copy, Debug, Default)]
struct Series {
    /// The last trusted values. They stand in while reports are missing.
    held: Values,
    /// The size by the last survey, trusted or not.
    bytes: f32,
    /// Of the quarter that has begun.
    sum: Values,
    quarters: [Values; QUARTERS],
    samples: u64,
}

impl Series {
    fn sample(&mut self, ends_quarter: Option<usize>) {
        self.sum.iter_mut().zip(self.held).for_each(|(sum, value)| *sum += value);
        self.samples += 1;
        if let Some(quarter) = ends_quarter {
            self.quarters[quarter] = std::mem::take(&mut self.sum);
        }
    }

    /// The quarter that has begun has `partial` samples. A new series has the mean of all its own.
    fn mean(&self, partial: u64) -> Values {
        let whole = |at: usize| self.quarters.iter().map(|sums| sums[at]).sum::<f32>();
        [0, 1, 2].map(|at| match self.samples {
            0 => self.held[at],
            own if own < DAY / SAMPLE + partial => (whole(at) + self.sum[at]) / own as f32,
            _ => whole(at) / (DAY / SAMPLE) as f32,
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct Day {
    topics: BTreeMap<TopicId, Vec<Series>>,
    /// What the partitions' figures leave unexplained.
    brokers: BTreeMap<BrokerId, Series>,
    samples: u64,
}

impl Day {
    /// Whether a whole day has been seen.
    pub(super) fn is_complete(&self) -> bool {
        self.samples >= DAY / SAMPLE
    }

    /// Takes the figures of a survey.
    pub(super) fn note(&mut self, survey: &Survey, watch: &Watch) {
        let (mut earlier, mut position) = (std::mem::take(&mut self.topics), 0);
        for ids in survey.ids.chunk_by(|a, b| a.topic == b.topic) {
            let mut all = earlier.remove(&ids[0].topic).unwrap_or_default();
            all.resize(ids.len(), Series::default());
            for series in &mut all {
                let Partition { bytes, load, leader_load, .. } = survey.partitions[position];
                series.bytes = bytes as f32;
                if survey.traits[position].is_measured {
                    series.held = [bytes, load, leader_load].map(|value| value as f32);
                }
                position += 1;
            }
            self.topics.insert(ids[0].topic, all);
        }
        self.brokers.retain(|id, _| watch.is(*id, |seen| !seen.is_gone));
        for (id, rest) in &survey.rests {
            if watch.is(*id, |seen| seen.is_steady() && seen.is_current) {
                let held = [rest.bytes as f32, rest.load as f32, 0.0];
                self.brokers.entry(*id).or_default().held = held;
            }
        }
    }

    pub(super) fn sample(&mut self) {
        let quarter = (self.samples / SAMPLES_PER_QUARTER) as usize % QUARTERS;
        self.samples += 1;
        let ends = self.samples.is_multiple_of(SAMPLES_PER_QUARTER).then_some(quarter);
        let all = self.topics.values_mut().flatten().chain(self.brokers.values_mut());
        all.for_each(|series| series.sample(ends));
    }

    /// Whether the last survey had a partition.
    pub(super) fn knows(&self, id: TopicPartition) -> bool {
        self.series(id).is_some()
    }

    /// The size of a replica at the last survey.
    pub(super) fn bytes(&self, id: TopicPartition) -> u64 {
        self.series(id).map_or(0, |series| series.bytes as u64)
    }

    fn series(&self, id: TopicPartition) -> Option<&Series> {
        self.topics.get(&id.topic)?.get(id.index.0 as usize)
    }

    /// Replaces the figures of the last survey with their means.
    pub(super) fn average(&self, brokers: &mut [Broker], partitions: &mut [Partition]) {
        let partial = self.samples % SAMPLES_PER_QUARTER;
        for (partition, series) in partitions.iter_mut().zip(self.topics.values().flatten()) {
            [partition.bytes, partition.load, partition.leader_load] =
                series.mean(partial).map(|value| value as u64);
        }
        for Broker { id, resources, .. } in brokers {
            let [bytes, load, _] =
                self.brokers.get(id).map_or([0.0; 3], |series| series.mean(partial));
            (resources.other_bytes, resources.other_load) = (bytes as i64, load as i64);
        }
    }
}
