//! Counts the records that would go, and those of them that the store has. What cannot be found out
//! is reported as unknown: a topic must be deletable while it is offline.

use std::collections::BTreeMap;

use corelog_config::keeping::Loss;
use corelog_wire::messages::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsPartition, DescribeLogDirsRequest,
};
use serde::Serialize;

use super::Cut;
use crate::client::{Cluster, Config, Found, Topic};
use crate::failure::{Failure, check};
use crate::{clock, progress};

/// Records are counted by their offsets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Count {
    /// Those that go.
    pub(super) records: i64,
    pub(super) precision: Precision,
    /// All that the counted partitions have.
    pub(super) total: i64,
    /// Those that go and are in the store. Null if the user may not see that.
    pub(super) saved: Option<i64>,
    pub(super) uncounted_partitions: usize,
    /// Whether a leader reports that it makes backups.
    #[serde(skip)]
    pub(super) has_backups: bool,
    /// Whether a leader reports that the store keeps a history.
    #[serde(skip)]
    pub(super) has_history: bool,
}

/// How `records` is to be read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Precision {
    #[default]
    Exact,
    /// Retention deletes whole segments, and records differ in size.
    About,
    /// Compaction leaves fewer records than offsets, and drops an unknown part of them.
    AtMost,
}

/// What the leader of a partition reports. An offset that it does not report is `None`.
#[derive(Clone, Copy, Debug, Default)]
struct Log {
    start: i64,
    end: i64,
    /// Of the first record that is young enough.
    young: Option<i64>,
    local_start: Option<i64>,
    bytes: Option<i64>,
}

impl Log {
    /// The first offset that a loss spares.
    fn spared(&self, loss: Loss) -> (i64, Precision) {
        match (loss, self.bytes, self.local_start) {
            (Loss::Age(_), ..) => (self.young.unwrap_or(self.end), Precision::About),
            (Loss::Size(limit), Some(bytes), _) => {
                let all = i128::from(self.end - self.start);
                let kept = (all * i128::from(limit)).checked_div(bytes.into()).unwrap_or(all);
                (self.end - kept.min(all) as i64, Precision::About)
            }
            (Loss::Untiering, _, Some(local_start)) => (local_start, Precision::Exact),
            _ => (self.end, Precision::AtMost),
        }
    }

    /// The first offset that stays.
    fn cut(&self, partition: i32, cut: Cut<'_>) -> (i64, Precision) {
        let (offset, precision) = match cut {
            Cut::Topic => (self.end, Precision::Exact),
            Cut::Before(offsets) => {
                (offsets.get(&partition).copied().flatten().unwrap_or(self.end), Precision::Exact)
            }
            Cut::Losses(losses) => (losses.iter().map(|loss| self.spared(*loss)))
                .fold((self.start, Precision::Exact), |a, b| (a.0.max(b.0), a.1.max(b.1))),
        };
        (offset.clamp(self.start, self.end), precision)
    }
}

impl Count {
    pub(super) fn of(
        cluster: &mut Cluster,
        topic: &Topic,
        configs: &[Config],
        cut: Cut<'_>,
    ) -> Count {
        progress::set(format_args!("counting the records of `{}`", topic.name));
        let all = topic.partitions.iter().filter(|partition| match cut {
            Cut::Before(offsets) => offsets.contains_key(&partition.index),
            _ => true,
        });
        let led = Vec::from_iter(all.clone().filter(|it| it.leader.is_some()).map(|it| it.index));
        let mut logs = logs(cluster, topic, &led, cut).unwrap_or_default();
        let stored = stored(cluster, topic, &Vec::from_iter(logs.keys().copied())).ok();
        let mut count = Count {
            uncounted_partitions: all.count() - logs.len(),
            saved: stored.as_ref().map(|_| 0),
            ..Count::default()
        };
        for (index, log) in &mut logs {
            let known = |number: i64| (number >= 0).then_some(number);
            let facts = stored.as_ref().and_then(|stored| stored.get(index));
            let remote = facts.and_then(|facts| facts.remote.as_ref());
            let tier = remote.filter(|remote| !remote.is_backup);
            log.local_start = tier.and_then(|tier| known(tier.local_start_offset));
            log.bytes = tier
                .map_or(facts.map(|facts| facts.partition_size), |tier| Some(tier.total_bytes))
                .and_then(known);
            let (first, precision) = log.cut(*index, cut);
            let saved_end = remote.map_or(log.start, |remote| remote.remote_end_offset);
            count.add(Count {
                records: first - log.start,
                precision,
                total: log.end - log.start,
                saved: Some(saved_end.clamp(log.start, first) - log.start),
                uncounted_partitions: 0,
                has_backups: remote.is_some_and(|it| it.unsaved_ms >= 0),
                has_history: remote.is_some_and(|it| it.history_bytes > 0),
            });
        }
        let mut policies = configs.iter().filter(|one| one.name == "cleanup.policy");
        if policies.any(|one| one.text().is_some_and(|policy| policy.contains("compact"))) {
            count.precision = Precision::AtMost;
        }
        count
    }

    /// Whether it is certain that there is no such record.
    pub(super) fn is_nothing(&self) -> bool {
        self.records == 0 && self.uncounted_partitions == 0
    }

    /// The same, as a bound.
    pub(super) fn at_most(self) -> Count {
        Count { precision: Precision::AtMost, ..self }
    }

    pub(super) fn add(&mut self, other: Count) {
        self.records = self.records.saturating_add(other.records);
        self.precision = self.precision.max(other.precision);
        self.total = self.total.saturating_add(other.total);
        self.saved = self.saved.zip(other.saved).map(|(own, other)| own.saturating_add(other));
        self.uncounted_partitions += other.uncounted_partitions;
        self.has_backups |= other.has_backups;
        self.has_history |= other.has_history;
    }
}

/// The partitions whose leaders know their offsets.
fn logs(
    cluster: &mut Cluster,
    topic: &Topic,
    partitions: &[i32],
    cut: Cut<'_>,
) -> Result<BTreeMap<i32, Log>, Failure> {
    let starts = cluster.known_starts(topic, partitions)?;
    let ends = cluster.known_ends(topic, partitions)?;
    let mut young = Found::new();
    if let Cut::Losses(losses) = cut
        && let Some(Loss::Age(ms)) = losses.iter().find(|loss| matches!(loss, Loss::Age(_)))
    {
        let oldest = clock::now().0.saturating_sub_unsigned(*ms).max(0);
        young = cluster.offsets(topic, partitions, oldest)?;
    }
    let log = |index: &i32| {
        let [start, end, young] = [&starts, &ends, &young].map(|all| *all.get(index)?);
        let (start, end) = start.zip(end)?;
        Some((*index, Log { start, end: end.max(start), young, ..Log::default() }))
    };
    Ok(partitions.iter().filter_map(log).collect())
}

/// The sizes of the leaders' logs, and what the store has of them.
fn stored(
    cluster: &mut Cluster,
    topic: &Topic,
    partitions: &[i32],
) -> Result<BTreeMap<i32, DescribeLogDirsPartition>, Failure> {
    let mut found = BTreeMap::new();
    cluster.ask_leaders(topic, partitions, |leader, some| {
        let wanted = DescribableLogDirTopic { topic: topic.wire_name(), partitions: some.to_vec() };
        let topics = Some(vec![wanted]);
        let request = DescribeLogDirsRequest { topics, include_remote: true, ..Default::default() };
        let response = leader.call(&request)?;
        check(response.error_code, None, || format!("logs of topic `{}`", topic.name))?;
        let topics = response.results.into_iter().flat_map(|directory| directory.topics);
        let logs = topics.flat_map(|topic| topic.partitions).filter(|log| !log.is_future_key);
        found.extend(logs.map(|log| (log.partition_index, log)));
        Ok(())
    })?;
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::Precision::{About, AtMost, Exact};
    use super::*;

    #[test]
    fn the_strictest_limit_decides() {
        let (young, local_start, bytes) = (Some(130), Some(120), Some(1_000));
        let log = Log { start: 100, end: 200, young, local_start, bytes };
        let blind = Log { start: 100, end: 200, ..Log::default() };
        let before = Found::from([(0, Some(150)), (1, None), (2, Some(7))]);
        for (log, partition, cut, expected) in [
            (log, 0, Cut::Topic, (200, Exact)),
            (log, 0, Cut::Before(&before), (150, Exact)),
            (log, 1, Cut::Before(&before), (200, Exact)),
            (log, 2, Cut::Before(&before), (100, Exact)),
            (log, 0, Cut::Losses(&[Loss::Age(1)]), (130, About)),
            (log, 0, Cut::Losses(&[Loss::Age(1), Loss::Size(250)]), (175, About)),
            (log, 0, Cut::Losses(&[Loss::Size(i64::MAX as u64)]), (100, About)),
            (Log { bytes: Some(0), ..log }, 0, Cut::Losses(&[Loss::Size(0)]), (100, About)),
            (log, 0, Cut::Losses(&[Loss::Untiering]), (120, Exact)),
            (log, 0, Cut::Losses(&[Loss::Compaction]), (200, AtMost)),
            (blind, 0, Cut::Losses(&[Loss::Age(1)]), (200, About)),
            (blind, 0, Cut::Losses(&[Loss::Size(250)]), (200, AtMost)),
        ] {
            assert_eq!(log.cut(partition, cut), expected);
        }
    }
}
