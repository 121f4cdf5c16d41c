//! `corelog topic retention`. Only Corelog reports most of this, in a field that other brokers
//! ignore.

use std::collections::BTreeMap;
use std::fmt;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsPartition, DescribeLogDirsRequest,
    DescribeLogDirsResponse,
};
use serde::Serialize;

use crate::client::{ClientArguments, Config, Resource, Topic, connect};
use crate::escape::Escaped;
use crate::failure::{Failure, check};
use crate::holding;
use crate::mirror::topics::mirror_of;
use crate::output::{Table, duration, print, size};
use crate::remote::{Remote, Tiers};

#[derive(Debug, PartialEq, Serialize)]
struct TopicRetention {
    name: String,
    /// The mirror that writes the topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    mirror: Option<String>,
    /// The topic to which a holding topic sends its records.
    #[serde(skip_serializing_if = "Option::is_none")]
    target: Option<String>,
    partitions: Vec<LogRow>,
    /// Only of a tiered topic whose configs the user may see.
    #[serde(skip_serializing_if = "Option::is_none")]
    remote_retention: Option<RemoteRetention>,
}

/// `retention.ms` and `retention.bytes`, which cover both tiers. Null is no limit.
#[derive(Debug, PartialEq, Serialize)]
struct RemoteRetention {
    ms: Option<i64>,
    bytes: Option<i64>,
}

#[derive(Debug, PartialEq, Serialize)]
struct LogRow {
    partition: i32,
    /// Null if the partition is offline.
    bytes: Option<i64>,
    /// Null if the broker does not say what holds the records.
    oldest_segment: Option<OldestSegment>,
    /// Null if the log is not compacted.
    compaction: Option<Compaction>,
    /// Absent unless the topic is tiered or backed up.
    #[serde(skip_serializing_if = "Option::is_none")]
    remote: Option<Remote>,
}

#[derive(Debug, PartialEq, Serialize)]
struct OldestSegment {
    first_offset: i64,
    bytes: i64,
    /// Until its newest record is older than `retention.ms`; null without such a limit.
    expires_in_ms: Option<i64>,
    /// Bytes until the log has `retention.bytes` without it; null without such a limit.
    bytes_until_too_large: Option<i64>,
}

#[derive(Debug, PartialEq, Serialize)]
struct Compaction {
    /// The part that has not been compacted.
    dirty_ratio: f64,
    /// Since the start of the broker.
    last_ms_ago: Option<i64>,
    /// Why it could not be done since.
    error: Option<String>,
}

pub(super) fn run(name: &str, client: &ClientArguments) -> Result<(), Failure> {
    let mut cluster = connect(&client.bootstrap)?;
    let topic = cluster.topic(name)?;
    let led = topic.partitions.iter().filter(|partition| partition.leader.is_some());
    let indexes: Vec<i32> = led.map(|partition| partition.index).collect();
    let mut told = BTreeMap::new();
    cluster.ask_leaders(&topic, &indexes, |leader, some| {
        let rows = rows(name, leader.call(&request(&topic, some.to_vec()))?)?;
        told.extend(rows.into_iter().map(|row| (row.partition, row)));
        Ok(())
    })?;
    let all = topic.partitions.iter().map(|partition| partition.index);
    let partitions: Vec<LogRow> =
        all.map(|index| told.remove(&index).unwrap_or(LogRow::offline(index))).collect();
    let mirror = mirror_of(&mut cluster, &topic);
    let is_tiered = partitions.iter().any(LogRow::is_tiered);
    let configs = cluster.configs(&Resource::topic(name)).ok();
    let target = configs.as_deref().and_then(holding::target).map(str::to_owned);
    let remote_retention = configs.as_deref().filter(|_| is_tiered).map(RemoteRetention::of);
    let name = name.to_owned();
    print(client.output, &TopicRetention { name, mirror, target, partitions, remote_retention })
}

fn request(topic: &Topic, partitions: Vec<i32>) -> DescribeLogDirsRequest {
    let topic = DescribableLogDirTopic { topic: topic.wire_name(), partitions };
    DescribeLogDirsRequest {
        topics: Some(vec![topic]),
        include_retention: true,
        include_remote: true,
        ..Default::default()
    }
}

fn rows(name: &str, response: DescribeLogDirsResponse) -> Result<Vec<LogRow>, Failure> {
    let what = || format!("logs of topic `{name}`");
    check(response.error_code, None, what)?;
    let mut rows = Vec::new();
    // As long as one directory works, the partitions of the others are shown as offline.
    let any_works = response.results.iter().any(|one| one.error_code == ErrorCode::None);
    for directory in response.results {
        if !any_works {
            check(directory.error_code, None, what)?;
        }
        let partitions = directory.topics.into_iter().flat_map(|topic| topic.partitions);
        rows.extend(partitions.filter(|partition| !partition.is_future_key).map(LogRow::new));
    }
    Ok(rows)
}

impl LogRow {
    fn new(partition: DescribeLogDirsPartition) -> LogRow {
        let known = |number: i64| (number >= 0).then_some(number);
        let retention = partition.retention;
        LogRow {
            partition: partition.partition_index,
            bytes: Some(partition.partition_size),
            remote: partition.remote.as_ref().map(Remote::new),
            oldest_segment: known(retention.oldest_offset).map(|first_offset| OldestSegment {
                first_offset,
                bytes: retention.oldest_bytes,
                expires_in_ms: known(retention.expires_in_ms),
                bytes_until_too_large: known(retention.room),
            }),
            compaction: known(retention.dirty.into()).map(|dirty| Compaction {
                dirty_ratio: dirty as f64 / 1e6,
                last_ms_ago: known(retention.compacted_ms_ago),
                error: retention.uncompactable.map(String::from),
            }),
        }
    }

    fn offline(partition: i32) -> LogRow {
        LogRow { partition, bytes: None, oldest_segment: None, compaction: None, remote: None }
    }

    fn is_tiered(&self) -> bool {
        self.remote.is_some_and(|remote| remote.tiered)
    }

    /// A tiered log's segment stays until the store has it.
    fn goes(&self, oldest: &OldestSegment) -> String {
        let has_limit = oldest.expires_in_ms.or(oldest.bytes_until_too_large).is_some();
        let waits = self.remote.is_some_and(|it| it.tiered && !it.has(oldest.first_offset));
        match waits && has_limit && oldest.bytes > 0 {
            true => format!("{}, once uploaded", oldest.goes()),
            false => oldest.goes(),
        }
    }

    fn words(&self) -> Vec<String> {
        let none = || "-".to_owned();
        let oldest = self.oldest_segment.as_ref();
        vec![
            self.partition.to_string(),
            self.bytes.map_or_else(|| "offline".to_owned(), size),
            oldest.map_or_else(none, |one| format!("{}, {}", one.first_offset, size(one.bytes))),
            oldest.map_or_else(none, |one| self.goes(one)),
            self.compaction.as_ref().map_or_else(none, Compaction::words),
        ]
    }
}

impl OldestSegment {
    /// When it will be deleted.
    fn goes(&self) -> String {
        let time = self.expires_in_ms.map(|ms| match ms {
            0 => "at the next look".to_owned(),
            ms => format!("in {}", duration(ms)),
        });
        let room = self.bytes_until_too_large.map(|bytes| match bytes {
            0 => "at the next look".to_owned(),
            bytes => format!("after {} more", size(bytes)),
        });
        match (time, room) {
            _ if self.bytes == 0 => "it is empty".to_owned(),
            (None, None) => "never".to_owned(),
            (Some(one), None) | (None, Some(one)) => one,
            (Some(time), Some(room)) if time == room => time,
            (Some(time), Some(room)) => format!("{time}, or {room}"),
        }
    }
}

impl RemoteRetention {
    fn of(configs: &[Config]) -> RemoteRetention {
        let text = |name: &str| configs.iter().find(|one| one.name == name).and_then(Config::text);
        let deletes = text("cleanup.policy").is_some_and(|policy| policy.contains("delete"));
        let limit = |name: &str| text(name)?.parse::<i64>().ok().filter(|it| deletes && *it >= 0);
        RemoteRetention { ms: limit("retention.ms"), bytes: limit("retention.bytes") }
    }

    fn words(&self) -> String {
        let time = self.ms.map(|ms| format!("after {} (retention.ms)", duration(ms)));
        let room =
            self.bytes.map(|most| format!("beyond a total of {} (retention.bytes)", size(most)));
        match Vec::from_iter(time.into_iter().chain(room)).join(", or ") {
            limits if limits.is_empty() => "the store keeps records without a limit".to_owned(),
            limits => format!("records are deleted from both tiers {limits}"),
        }
    }
}

impl Compaction {
    fn words(&self) -> String {
        let dirty = format!("{:.0} % to do", self.dirty_ratio * 100.0);
        let last = self.last_ms_ago.map(|ms| format!(", last {} ago", duration(ms)));
        let error = self.error.as_ref().map(|why| format!(", failed: {why}"));
        [Some(dirty), last, error].into_iter().flatten().collect()
    }
}

impl fmt::Display for TopicRetention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(mirror) = &self.mirror {
            let rule = "records go when the source deletes them, until the topic is promoted";
            writeln!(f, "mirrored by `{}`: {rule}\n", Escaped(mirror))?;
        } else if let Some(target) = &self.target {
            let rule = "waiting records stay, and the scheduler applies the retention to sent ones";
            writeln!(f, "holding topic of `{}`: {rule}\n", Escaped(target))?;
        }
        let is_tiered = self.partitions.iter().any(LogRow::is_tiered);
        let fate = if is_tiered { "leaves the disk" } else { "is deleted" };
        let head = ["partition", "size", "oldest segment", fate, "compaction"];
        let mut rows = vec![head.map(str::to_owned).to_vec()];
        rows.extend(self.partitions.iter().map(LogRow::words));
        Table(rows).fmt(f)?;
        let tiers = self.partitions.iter().map(|row| (row.partition, row.bytes, row.remote));
        Tiers(tiers.collect()).fmt(f)?;
        let is_plain = self.mirror.is_none() && self.target.is_none();
        let limits = self.remote_retention.as_ref().filter(|_| is_plain);
        limits.map_or(Ok(()), |limits| write!(f, "\n\n{}", limits.words()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_wire::messages::describe_log_dirs::{
        DescribeLogDirsResult, DescribeLogDirsTopic, LogRetention,
    };

    const DAY: i64 = 86_400_000;

    fn answer(retentions: Vec<LogRetention>) -> DescribeLogDirsResponse {
        let partition = |(partition_index, retention)| DescribeLogDirsPartition {
            partition_index,
            partition_size: 3 << 29,
            retention,
            ..Default::default()
        };
        let partitions = (0..).zip(retentions).map(partition).collect();
        let topics = vec![DescribeLogDirsTopic { name: "t".into(), partitions }];
        let result = DescribeLogDirsResult { topics, ..Default::default() };
        DescribeLogDirsResponse { results: vec![result], ..Default::default() }
    }

    fn held(expires_in_ms: i64, room: i64) -> LogRetention {
        let (oldest_offset, oldest_bytes) = (7, 1 << 30);
        LogRetention { oldest_offset, oldest_bytes, expires_in_ms, room, ..Default::default() }
    }

    #[test]
    fn what_holds_the_records_is_said() {
        let compacted = LogRetention {
            dirty: 250_000,
            compacted_ms_ago: 61_000,
            uncompactable: Some("why".into()),
            ..held(-1, -1)
        };
        let all = vec![
            held(3 * DAY + 7_200_000, -1),
            held(-1, 5 << 20),
            held(0, 5 << 20),
            compacted,
            LogRetention::default(),
        ];
        let partitions = rows("t", answer(all)).expect("rows");
        let words: Vec<_> = partitions.iter().map(|row| row.words()[2..].join(" | ")).collect();
        assert_eq!(
            words,
            [
                "7, 1.0 GiB | in 3 d 2 h | -",
                "7, 1.0 GiB | after 5.0 MiB more | -",
                "7, 1.0 GiB | at the next look, or after 5.0 MiB more | -",
                "7, 1.0 GiB | never | 25 % to do, last 1 min 1 s ago, failed: why",
                "- | - | -",
            ]
        );
        let found = TopicRetention {
            name: "t".to_owned(),
            mirror: None,
            target: None,
            partitions,
            remote_retention: None,
        };
        assert!(found.to_string().contains("\n0          1.5 GiB  7, 1.0 GiB"), "{found}");
        let json = serde_json::to_value(&found).expect("serializes");
        assert_eq!(json["partitions"][1]["oldest_segment"]["bytes_until_too_large"], 5 << 20);
        assert_eq!(json["partitions"][3]["compaction"]["dirty_ratio"], 0.25);
    }

    #[test]
    fn copies_and_other_directories_that_are_offline_are_passed_over() {
        let mut response = answer(vec![LogRetention::default(); 2]);
        response.results[0].topics[0].partitions[1].is_future_key = true;
        let error_code = ErrorCode::KafkaStorageError;
        response.results.push(DescribeLogDirsResult { error_code, ..Default::default() });
        assert_eq!(rows("t", response).expect("rows").len(), 1);
    }

    #[test]
    fn the_only_directory_being_offline_is_an_error() {
        let mut response = answer(Vec::new());
        response.results[0].error_code = ErrorCode::KafkaStorageError;
        let text = rows("t", response).expect_err("refused").to_string();
        assert!(text.starts_with("logs of topic `t`: "), "{text}");
    }
}
