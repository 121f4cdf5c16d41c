//! `corelog group describe` for a share group: its queues, and its dead letters.

use std::collections::BTreeMap;
use std::fmt;

use corelog_core::group::redrive::TOPIC_CONFIG;
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use corelog_wire::messages::queues::{QueuePartition, QueueQuery};
use serde::Serialize;

use super::offsets::{self, Queues, Stored};
use crate::bulk::offsets::End;
use crate::bulk::timestamps::{self, Wanted};
use crate::bulk::{self, Brokers, Gaps, PartitionKey, position};
use crate::client::{Cluster, Topic};
use crate::clock;
use crate::failure::Failure;
use crate::group::committed::{records_behind, seconds_behind};
use crate::group::members::{Group, Heading};
use crate::group::pace::{self, Pace};
use crate::group::rebalances::Rebalance;
use crate::group::{dead_letters, number, word};
use crate::output::Table;

/// A share group and its queues.
#[derive(Debug, Serialize)]
pub(in crate::group) struct ShareDescription {
    name: String,
    #[serde(flatten)]
    group: Group,
    partitions: Vec<Queue>,
    /// Null until the coordinator has measured it.
    pace: Option<Pace>,
    /// Null without a dead-letter topic.
    dead_letters: Option<DeadLetters>,
    /// Whether the group is known to have no dead-letter topic.
    #[serde(skip)]
    discards: bool,
    /// Always empty, and there for programs that read the descriptions of all groups.
    rebalances: [Rebalance; 0],
    #[serde(flatten)]
    gaps: Gaps,
}

/// One share-partition. Only a Corelog leader reports the acquired records, the redeliveries and
/// what is known of the oldest record's deliveries, and only while the group has a session there.
#[derive(Debug, Default, Serialize)]
struct Queue {
    topic: String,
    partition: i32,
    /// All earlier records are finished.
    start: Option<i64>,
    /// The offset of the next record that will be written.
    latest: Option<i64>,
    /// The unfinished records: new, waiting or acquired.
    depth: Option<i64>,
    /// Those of which a delivery has failed, also during their next one.
    waiting: Option<i64>,
    acquired: Option<i64>,
    /// Since the leader loaded the share-partition.
    redeliveries: Option<i64>,
    oldest: Option<Oldest>,
}

/// The oldest unfinished record.
#[derive(Debug, Default, Serialize)]
struct Oldest {
    offset: i64,
    age_seconds: Option<i64>,
    delivery_count: Option<i16>,
    /// The id of the member that has acquired the record.
    holder: Option<String>,
    held_ms: Option<i64>,
}

#[derive(Debug, Serialize)]
struct DeadLetters {
    topic: String,
    /// This group's letters that no redrive has passed. Null if the topic is missing or hidden.
    waiting: Option<i64>,
    /// The offsets that were not read for that count, which is too low if they hold such letters.
    unread: i64,
    /// The offsets that were deleted before a redrive had passed them.
    deleted_offsets: i64,
}

type Rows = BTreeMap<PartitionKey, Queue>;

pub(in crate::group) fn find(
    cluster: &mut Cluster,
    name: &str,
    group: Group,
) -> Result<ShareDescription, Failure> {
    let topics = cluster.topics()?;
    let mut rows = rows(&offsets::find(cluster, name)?, &topics);
    let dead_letters = DeadLetters::find(cluster, name, &topics);
    let mut brokers = Brokers::new(cluster)?;
    let latest = bulk::offsets::find(&mut brokers, &topics, rows.keys().copied(), End::Latest);
    for (key, row) in &mut rows {
        row.reaches(latest.get(key).copied());
    }
    add_leaders_view(&mut brokers, name, &topics, &mut rows);
    add_ages(&mut brokers, &topics, &mut rows);
    let (mut gaps, discards) = (brokers.gaps, matches!(dead_letters, Ok(None)));
    let dead_letters = dead_letters.unwrap_or_else(|failure| {
        gaps.add_failure("dead letters", &failure);
        None
    });
    let started = || rows.values().filter(|row| row.start.is_some());
    let depth = started().try_fold(0_i64, |sum, row| Some(sum.saturating_add(row.depth?)));
    let pace = pace::find(cluster, name, &started().map(|row| row.topic.as_str()).collect(), depth);
    let (name, partitions) = (name.to_owned(), rows.into_values().collect());
    Ok(ShareDescription {
        name,
        group,
        partitions,
        pace,
        dead_letters,
        discards,
        rebalances: [],
        gaps,
    })
}

fn rows(queues: &Queues, topics: &[Topic]) -> Rows {
    let row = |((topic, partition), stored): (&(String, i32), &Stored)| {
        let key = (position(topics, topic)?, *partition);
        let Stored { start, depth, waiting } = *stored;
        let (topic, partition) = (topic.clone(), *partition);
        Some((key, Queue { topic, partition, start, depth, waiting, ..Queue::default() }))
    };
    queues.iter().filter_map(row).collect()
}

fn add_leaders_view(brokers: &mut Brokers<'_>, group: &str, topics: &[Topic], rows: &mut Rows) {
    let what = "holders and redeliveries";
    for (leader, led) in brokers.by_leader(what, topics, rows.keys().copied()) {
        let names = bulk::by_topic(topics, &led).into_iter().map(|(topic, _)| topic.wire_name());
        let request = DescribeLogDirsRequest {
            topics: Some(Vec::new()),
            queues: Some(QueueQuery {
                group_id: group.into(),
                topics: names.collect(),
                load: Vec::new(),
            }),
            ..Default::default()
        };
        let report = brokers.ask(leader, what, |broker| Ok(broker.call(&request)?.queues));
        let Some(report) = report.flatten() else { continue };
        brokers.gaps.check(what, report.error_code);
        for live in report.partitions {
            let key = position(topics, &live.topic).map(|at| (at, live.partition));
            if let Some(row) = key.and_then(|key| rows.get_mut(&key)) {
                row.update(live);
            }
        }
    }
}

fn add_ages(brokers: &mut Brokers<'_>, topics: &[Topic], rows: &mut Rows) {
    let oldest = |(key, row): (&PartitionKey, &Queue)| {
        row.oldest.as_ref().map(|oldest| (*key, [oldest.offset].into()))
    };
    let wanted: Wanted = rows.iter().filter_map(oldest).collect();
    let (written, now) = (timestamps::find(brokers, topics, wanted), clock::now());
    for (key, row) in rows {
        if let Some(oldest) = &mut row.oldest {
            let since = written.get(&(*key, oldest.offset));
            oldest.age_seconds = since.map(|since| seconds_behind(*since, now));
        }
    }
}

impl DeadLetters {
    fn find(cluster: &mut Cluster, group: &str, topics: &[Topic]) -> Result<Option<Self>, Failure> {
        let Some(topic) = dead_letters::topic_of(cluster, group)? else { return Ok(None) };
        let count = |at: usize| dead_letters::waiting(cluster, group, &topics[at]);
        let found = position(topics, &topic).map(count).transpose()?;
        let (waiting, unread) = (found.map(|it| it.letters), found.map_or(0, |it| it.unread));
        let deleted_offsets = found.map_or(0, |it| it.deleted);
        Ok(Some(DeadLetters { topic, waiting, unread, deleted_offsets }))
    }
}

impl Queue {
    const HEAD: &str = "topic,partition,start,latest,depth,waiting,acquired,redeliveries,\
                        oldest in s,deliveries,holder,held ms";

    fn reaches(&mut self, latest: Option<i64>) {
        self.latest = latest;
        let offsets = self.start.zip(latest).map(|(start, end)| records_behind(start, end));
        self.depth = self.depth.or(offsets);
        let offset = self.start.filter(|_| self.depth.is_some_and(|depth| depth > 0));
        self.oldest = offset.map(|offset| Oldest { offset, ..Oldest::default() });
    }

    /// The leader's figures are newer than the stored ones, and of one moment.
    fn update(&mut self, live: QueuePartition) {
        let depth = records_behind(live.start_offset, live.end_offset);
        (self.start, self.latest) = (Some(live.start_offset), Some(live.end_offset));
        self.depth = Some(records_behind(live.finished_records, depth));
        self.waiting = self.waiting.min(self.depth);
        (self.acquired, self.redeliveries) = (Some(live.acquired_records), Some(live.redeliveries));
        self.oldest = (live.oldest_offset >= 0).then(|| Oldest {
            offset: live.oldest_offset,
            age_seconds: None,
            delivery_count: Some(live.oldest_delivery_count),
            holder: live.oldest_holder.map(String::from),
            held_ms: (live.oldest_held_ms >= 0).then_some(live.oldest_held_ms),
        });
    }

    fn words(&self) -> Vec<String> {
        let oldest = self.oldest.as_ref();
        vec![
            self.topic.clone(),
            self.partition.to_string(),
            number(self.start),
            number(self.latest),
            number(self.depth),
            number(self.waiting),
            number(self.acquired),
            number(self.redeliveries),
            number(oldest.and_then(|oldest| oldest.age_seconds)),
            number(oldest.and_then(|oldest| oldest.delivery_count).map(i64::from)),
            word(oldest.and_then(|oldest| oldest.holder.as_deref())),
            number(oldest.and_then(|oldest| oldest.held_ms)),
        ]
    }
}

impl fmt::Display for ShareDescription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Heading(&self.name, &self.group))?;
        let mut rows = vec![Queue::HEAD.split(',').map(str::to_owned).collect()];
        rows.extend(self.partitions.iter().map(Queue::words));
        match self.partitions.is_empty() {
            true => write!(f, "\n\nno partitions")?,
            false => write!(f, "\n\n{}", Table(rows))?,
        }
        if let Some(pace) = &self.pace {
            write!(f, "\n\n{pace}")?;
        }
        if let Some(DeadLetters { topic, waiting, unread, deleted_offsets }) = &self.dead_letters {
            let shown = crate::escape::Escaped(topic);
            write!(f, "\n\ndead letters waiting in `{shown}`: {}", number(*waiting))?;
            if waiting.is_none() {
                write!(f, "; the topic does not exist, or needs DESCRIBE")?;
            }
            if let Some(most) = waiting.filter(|_| *unread > 0).map(|least| least + unread) {
                write!(
                    f,
                    " to {most}; the rest is too large to count, or needs READ on the topic"
                )?;
            }
            if *deleted_offsets > 0 {
                write!(f, "\n{}", dead_letters::deletion_notice(topic, *deleted_offsets))?;
            }
        } else if self.discards {
            write!(
                f,
                "\n\nno dead-letter topic: failed jobs are discarded; to keep them, set the \
                 group's {TOPIC_CONFIG}"
            )?;
        }
        write!(f, "{}", self.gaps)
    }
}
