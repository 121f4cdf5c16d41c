//! Reads a topic or one of its partitions without a group.

use std::mem;
use std::ops::Range;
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
    /// A partition that the cursor lacks is new, and is read from offset 0.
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
        let described = topics::describe(client, topic, false).await?;
        let topic_id = described.topic_id.to_string();
        if let Start::Cursor(given) = start {
            check_topic(topic, &topic_id, given)?;
        }
        let indexes = match source.partition {
            Some(index) => {
                vec![topics::partition(client, topic, index, error::PARTITION_NOT_FOUND).await?]
            }
            None => described.partitions,
        };
        let named = Vec::from_iter(indexes.iter().map(|one| (topic, one.partition_index)));
        let earliest = match start {
            Start::Time(time) => topics::positions(client, &named, *time).await?,
            _ => topics::offsets(client, &named, EARLIEST).await?,
        };
        let latest = topics::offsets(client, &named, LATEST).await?;
        let mut cursor = Cursor { topic_id: Some(topic_id), ..Cursor::default() };
        let (mut ends, mut missed) = (Vec::new(), Vec::new());
        for ((&(_, index), first), end) in named.iter().zip(earliest).zip(latest) {
            let offset = match start {
                Start::Offset(0) | Start::Time(_) => first,
                Start::Offset(offset) => *offset,
                Start::BeforeEnd(count) => end.saturating_sub(*count).max(first),
                Start::Cursor(given) => given.offsets.get(&index).copied().unwrap_or(0),
            };
            check_end(topic, index, offset, end)?;
            missed.extend((offset < first).then_some((index, offset..first)));
            cursor.offsets.insert(index, offset.max(first));
            ends.push((index, end));
        }
        check_missed(topic, &missed, &cursor)?;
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
        for (&index, &offset) in &self.cursor.offsets {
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
                self.cursor.offsets.entry(index).or_insert(0);
            }
            self.align();
        }
        Ok(())
    }

    /// Fetches once. Fails if records that were still to be read have been deleted.
    pub(super) async fn poll(&mut self, gathering: &mut Gathering, wait: Duration) -> Result<()> {
        gathering.poll(&mut self.fetcher, wait).await?;
        let (client, topic) = (&self.source.context.client, self.source.topic.as_str());
        if !gathering.deleted.is_empty() {
            let message = format!("topic `{topic}` was deleted");
            return Err(ApiError::new(error::UNKNOWN_TOPIC_OR_PARTITION, message));
        }
        let (mut resumed, mut missed) = (None, Vec::new());
        for (_, index) in mem::take(&mut gathering.out_of_range) {
            let first = topics::offsets(client, &[(topic, index)], EARLIEST).await?[0];
            let end = topics::offsets(client, &[(topic, index)], LATEST).await?[0];
            let taken = self.cursor.offsets[&index];
            let offset = self.fetcher.position(topic, index).unwrap_or(taken);
            check_end(topic, index, offset, end)?;
            if offset < first {
                missed.push((index, taken..first));
                resumed.get_or_insert_with(|| self.cursor.clone()).offsets.insert(index, first);
            }
            self.fetcher.seek(topic, index, offset);
        }
        resumed.map_or(Ok(()), |resumed| check_missed(topic, &missed, &resumed))
    }

    /// The partitions in which an open transaction hides records that were there at the beginning.
    pub(super) fn held_back(&self) -> Vec<i32> {
        let is_held = |&&(index, end): &&(i32, i64)| {
            let stable = self.fetcher.last_stable_offset(&self.source.topic, index);
            stable.is_some_and(|stable| stable.max(self.cursor.offsets[&index]) < end)
        };
        let ends = self.ends.iter().filter(|_| self.source.is_read_committed);
        ends.filter(is_held).map(|(index, _)| *index).collect()
    }

    /// Decodes what was gathered, and moves the cursor behind the records that are returned.
    pub(super) async fn take(&mut self, gathering: &mut Gathering) -> Result<Lines> {
        let records = mem::take(&mut gathering.records);
        let count = records.len();
        let lines = decode::lines(&self.source.context, self.source.layout, records);
        let lines = Box::pin(lines).await?;
        if lines.len() == count && !gathering.has_dropped {
            for (&index, offset) in &mut self.cursor.offsets {
                *offset = self.fetcher.position(&self.source.topic, index).unwrap_or(*offset);
            }
        } else {
            self.cursor.offsets.extend(lines.iter().map(|line| (line.partition, line.offset + 1)));
            self.align();
        }
        Ok(lines)
    }
}

/// Refuses a cursor with another id. Its offsets may name other records here.
fn check_topic(topic: &str, id: &str, given: &Cursor) -> Result<()> {
    if given.topic_id.as_ref().is_none_or(|given| given == id) {
        return Ok(());
    }
    let same = Cursor { offsets: given.offsets.clone(), topic_id: Some(id.to_owned()) };
    let message = format!(
        "the cursor is of another topic. If `{topic}` was deleted and created again, start with \
         offset=earliest. If it is a mirror's copy that was failed over, new records may have the \
         offsets of lost ones: use timestamp=TIME, with a time up to which you have read all \
         partitions. If the copy was promoted or is still mirrored, use cursor={same}"
    );
    Err(ApiError::new(error::REFUSED_BY_KAFKA, message))
}

/// Refuses to skip offsets that were deleted. `resumed` is the place after them.
fn check_missed(topic: &str, missed: &[(i32, Range<i64>)], resumed: &Cursor) -> Result<()> {
    let Some((index, Range { start, end })) = missed.first() else { return Ok(()) };
    let others = if missed.len() > 1 { ", and offsets of other partitions too" } else { "" };
    let message = format!(
        "offsets {start} to {} of {topic}-{index} were deleted before they were read{others}; to \
         go on without them, use cursor={resumed}",
        end - 1
    );
    Err(ApiError::new(error::REFUSED_BY_KAFKA, message))
}

/// Refuses an offset after the end.
fn check_end(topic: &str, index: i32, offset: i64, end: i64) -> Result<()> {
    if offset > end {
        let message = format!(
            "{topic}-{index} ends at offset {end}, before offset {offset}; if the topic was \
             created again, start with offset=earliest"
        );
        return Err(ApiError::new(error::REFUSED_BY_KAFKA, message));
    }
    Ok(())
}
