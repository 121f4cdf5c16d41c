//! The partitions of a group's topics that have records but no committed offset. The group's lag
//! there depends on its consumers' `auto.offset.reset`, which no broker knows, so a sum lacks it.

use std::collections::{BTreeMap, BTreeSet};

use crate::bulk::offsets::{self, End};
use crate::bulk::{Brokers, PartitionKey};
use crate::client::Topic;

/// The topics that a group reads, and the partitions in which it has committed.
pub(super) type Reading<'a> = (&'a BTreeSet<usize>, &'a [(PartitionKey, i64)]);

/// The number of such partitions for each group. One whose ends are unknown counts.
pub(super) fn count(
    brokers: &mut Brokers<'_>,
    topics: &[Topic],
    groups: &[Reading<'_>],
) -> Vec<usize> {
    let mut lacking: BTreeSet<usize> = BTreeSet::new();
    for (read, committed) in groups {
        let mut commits: BTreeMap<usize, usize> = BTreeMap::new();
        committed.iter().for_each(|((at, _), _)| *commits.entry(*at).or_default() += 1);
        let lacks = |at: &usize| *commits.get(at).unwrap_or(&0) < topics[*at].partitions.len();
        lacking.extend(read.iter().copied().filter(lacks));
    }
    let keys = |at: &usize| Vec::from_iter(topics[*at].partitions.iter().map(|it| (*at, it.index)));
    let mut filled = BTreeSet::from_iter(lacking.iter().flat_map(keys));
    let [earliest, latest] = [End::Earliest, End::Latest]
        .map(|end| offsets::find(brokers, topics, filled.iter().copied(), end));
    filled.retain(|key| earliest.get(key).zip(latest.get(key)).is_none_or(|(from, to)| from < to));
    let mut by_topic: BTreeMap<usize, usize> = BTreeMap::new();
    filled.iter().for_each(|(at, _)| *by_topic.entry(*at).or_default() += 1);
    let without_commit = |(read, committed): &Reading<'_>| {
        let all: usize = read.iter().filter_map(|at| by_topic.get(at)).sum();
        all - committed.iter().filter(|(key, _)| filled.contains(key)).count()
    };
    groups.iter().map(without_commit).collect()
}
