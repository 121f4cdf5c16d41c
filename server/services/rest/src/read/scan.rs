//! Reads a topic or one of its partitions without a group.

use std::mem;
use std::str::FromStr;
use std::time::Duration;

use corelog_client::nonblocking::{EARLIEST, Fetcher, LATEST};
use corelog_http_listener::ApiError;

use super::cursor::Cursor;
use crate::admin::topics;
use crate::context::Context;
use crate::decode::{self, Layout, Lines};
use crate::error::{self, Result};
use crate::gather::{self, Gathering};

/// Where a read begins in each partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Start {
    Offset(i64),
    /// So many offsets before the end.
    BeforeEnd(i64),
    Time(i64),
    /// A partition that the cursor lacks is new, and is read from its beginning.
    Cursor(Cursor),
}

/// Parses the parameter `offset`.
impl FromStr for Start {
    type Err = &'static str;

    fn from_str(text: &str) -> std::result::Result<Start, &'static str> {
        match (text, text.parse::<i64>()) {
            ("earliest", _) => Ok(Start::Offset(0)),
            ("latest", _) => Ok(Start::BeforeEnd(0)),
            (_, Ok(offset @ 0..)) => Ok(Start::Offset(offset)),
            (_, Ok(negative)) => Ok(Start::BeforeEnd(negative.saturating_neg())),
            _ => Err("expected earliest, latest, an offset, or -N for the last N records"),
        }
    }
}

/// What is read, and how it is shown.
pub(super) struct Source {
    pub(super) context: Context,
    pub(super) topic: String,
    /// `None` is every partition.
    pub(super) partition: Option<i32>,
    pub(super) layout: Layout,
    pub(super) is_read_committed: bool,
}

/// A read in progress.
pub(super) struct Scan {
    source: Source,
    fetcher: Fetcher,
    /// What comes after the records that were taken.
    cursor: Cursor,
    /// The ends of the logs when the scan began.
    ends: Vec<(i32, i64)>,
}

impl Scan {
    pub(super) async fn open(source: Source, start: &Start) -> Result<Scan> {
        let (client, topic) = (&source.context.client, source.topic.as_str());
        let indexes = match source.partition {
            Some(index) => {
                vec![topics::partition(client, topic, index, error::PARTITION_NOT_FOUND).await?]
            }
            None => topics::describe(client, topic, false).await?.partitions,
        };
        let named = Vec::from_iter(indexes.iter().map(|one| (topic, one.partition_index)));
        let earliest = match start {
            Start::Time(time) => topics::positions(client, &named, *time).await?,
            _ => topics::offsets(client, &named, EARLIEST).await?,
        };
        let latest = topics::offsets(client, &named, LATEST).await?;
        let (mut cursor, mut ends) = (Cursor::default(), Vec::new());
        for ((&(_, index), first), end) in named.iter().zip(earliest).zip(latest) {
            let offset = match start {
                Start::Offset(offset) => *offset,
                Start::BeforeEnd(count) => end.saturating_sub(*count),
                Start::Time(_) => first,
                Start::Cursor(given) => given.0.get(&index).copied().unwrap_or(0),
            };
            cursor.0.insert(index, within(topic, index, offset, first, end)?);
            ends.push((index, end));
        }
        let fetcher = gather::fetcher(client, source.is_read_committed);
        let mut scan = Scan { source, fetcher, cursor, ends };
        scan.align();
        Ok(scan)
    }

    pub(super) fn cursor(&self) -> &Cursor {
        &self.cursor
    }

    /// Whether all records that were there at the beginning are fetched.
    pub(super) fn has_caught_up(&self) -> bool {
        let topic = &self.source.topic;
        self.ends.iter().all(|&(index, end)| {
            // An open transaction keeps a reader of committed records from the end.
            let stable = self.fetcher.last_stable_offset(topic, index);
            let end = stable.filter(|_| self.source.is_read_committed).unwrap_or(end).min(end);
            self.fetcher.position(topic, index).is_none_or(|at| at >= end)
        })
    }

    fn align(&mut self) {
        for (&index, &offset) in &self.cursor.0 {
            if self.fetcher.position(&self.source.topic, index) != Some(offset) {
                self.fetcher.seek(&self.source.topic, index, offset);
            }
        }
    }

    /// Begins to read the partitions that were added to the topic.
    pub(super) async fn add_partitions(&mut self) -> Result<()> {
        let count =
            topics::partition_count(&self.source.context.client, &self.source.topic).await?;
        if self.source.partition.is_none() {
            for index in 0..count {
                self.cursor.0.entry(index).or_insert(0);
            }
            self.align();
        }
        Ok(())
    }

    /// Fetches once. Skips what retention has deleted.
    pub(super) async fn poll(&mut self, gathering: &mut Gathering, wait: Duration) -> Result<()> {
        gathering.poll(&mut self.fetcher, wait).await?;
        let (client, topic) = (&self.source.context.client, self.source.topic.as_str());
        if !gathering.deleted.is_empty() {
            let message = format!("topic `{topic}` was deleted");
            return Err(ApiError::new(error::UNKNOWN_TOPIC_OR_PARTITION, message));
        }
        for (_, index) in mem::take(&mut gathering.out_of_range) {
            let first = topics::offsets(client, &[(topic, index)], EARLIEST).await?[0];
            let end = topics::offsets(client, &[(topic, index)], LATEST).await?[0];
            let offset = self.fetcher.position(topic, index).unwrap_or(self.cursor.0[&index]);
            self.fetcher.seek(topic, index, within(topic, index, offset, first, end)?);
        }
        Ok(())
    }

    /// Decodes what was gathered, and moves the cursor behind the records that are returned.
    pub(super) async fn take(&mut self, gathering: &mut Gathering) -> Result<Lines> {
        let records = mem::take(&mut gathering.records);
        let count = records.len();
        let lines = decode::lines(&self.source.context, self.source.layout, records);
        let lines = Box::pin(lines).await?;
        if lines.len() == count && !gathering.has_dropped {
            for (&index, offset) in &mut self.cursor.0 {
                *offset = self.fetcher.position(&self.source.topic, index).unwrap_or(*offset);
            }
        } else {
            self.cursor.0.extend(lines.iter().map(|line| (line.partition, line.offset + 1)));
            self.align();
        }
        Ok(lines)
    }
}

/// The first offset from `offset` on that the log has. An offset after the end is an error.
fn within(topic: &str, index: i32, offset: i64, first: i64, end: i64) -> Result<i64> {
    if offset > end {
        let message = format!(
            "{topic}-{index} ends at offset {end}, before offset {offset}; if the topic was \
             created again, start with offset=earliest"
        );
        return Err(ApiError::new(error::REFUSED_BY_KAFKA, message));
    }
    Ok(offset.max(first))
}
