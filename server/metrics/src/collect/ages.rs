//! Lag in seconds: the age of the first batch that a group has not read, by the batch's header.

use std::collections::HashMap;
use std::time::Duration;

use corelog_core::id::{Instant, Offset, Timestamp, TopicPartition};
use corelog_core::io::request::{Fetch, FetchPart, Reply, Request};
use corelog_core::log::Isolation;
use corelog_core::record::BatchHeader;
use corelog_core::record::batch::HEADER_LEN;
use corelog_drive::peek;
use tokio::time::timeout;

use super::disk;
use super::groups::{Lag, PartitionLag};
use crate::monitor::Shards;

/// How long a scrape reads headers. The next one need not read the same ones again.
const PATIENCE: Duration = Duration::from_secs(2);

/// Batches without records that are skipped, such as markers of transactions.
const MOST_SKIPPED: usize = 16;

/// Batches that are asked for at a time.
const AT_ONCE: usize = 32;

/// What a reader finds at an offset.
enum Unread {
    Nothing,
    Since(Timestamp),
    /// No records before this offset.
    Behind(Offset),
}

/// For the first record that a group has not read.
struct Search<'a> {
    lag: &'a mut PartitionLag,
    at: Offset,
    skipped: usize,
}

/// When what groups had to read next at the last scrape was written, so that a group that stands
/// still causes no reads.
#[derive(Default)]
pub(super) struct Ages(HashMap<(TopicPartition, Offset), Timestamp>);

impl Ages {
    /// Fills in the seconds of partitions and groups.
    pub(super) async fn fill(&mut self, shards: &Shards, now: Timestamp, lag: &mut Lag) {
        let filled = timeout(PATIENCE, self.fill_partitions(shards, now, &mut lag.partitions));
        lag.is_complete &= filled.await == Ok(true);
        let mut oldest: HashMap<&str, f64> = HashMap::new();
        for partition in lag.partitions.iter().filter(|partition| partition.records > 0) {
            if let Some(seconds) = partition.seconds {
                let oldest = oldest.entry(&partition.group).or_default();
                *oldest = oldest.max(seconds);
            }
        }
        for group in &mut lag.groups {
            group.seconds = group.seconds.or(oldest.get(group.group.as_str()).copied());
        }
    }

    /// Says whether all batches could be read.
    async fn fill_partitions(
        &mut self,
        shards: &Shards,
        now: Timestamp,
        all: &mut [PartitionLag],
    ) -> bool {
        let behind: Vec<_> = all.iter_mut().filter(|lag| lag.records > 0).collect();
        let known = std::mem::take(&mut self.0);
        let mut searches = Vec::new();
        for lag in behind {
            match known.get(&(lag.partition, lag.next)) {
                Some(written) => self.note(lag, *written, now),
                None => searches.push(Search { at: lag.next, skipped: 0, lag }),
            }
        }
        let mut is_complete = true;
        while !searches.is_empty() {
            let some: Vec<_> = searches.drain(..AT_ONCE.min(searches.len())).collect();
            let requests = some.iter().map(one_batch).collect();
            let Ok(replies) = shards.submit(requests).await else { return false };
            for (Search { lag, at, skipped }, reply) in some.into_iter().zip(replies) {
                match unread(shards, reply, at).await {
                    Some(Unread::Nothing) => lag.seconds = Some(0.0),
                    Some(Unread::Since(written)) => self.note(lag, written, now),
                    Some(Unread::Behind(at)) if skipped < MOST_SKIPPED => {
                        searches.push(Search { lag, at, skipped: skipped + 1 });
                    }
                    _ => is_complete = false,
                }
            }
        }
        is_complete
    }

    fn note(&mut self, lag: &mut PartitionLag, written: Timestamp, now: Timestamp) {
        self.0.insert((lag.partition, lag.next), written);
        lag.seconds = (written.0 >= 0).then(|| now.ms_since(written).max(0) as f64 / 1e3);
    }
}

/// Its reply says where the batch is; none of it is read.
fn one_batch(search: &Search<'_>) -> Request {
    let (partition, offset) = (search.lag.partition, search.at);
    let part = FetchPart { partition, offset, max_bytes: 1, epoch: None, last_epoch: None };
    Request::Fetch(Fetch {
        max_bytes: 1,
        min_bytes: 0,
        deadline: Instant::default(),
        isolation: Isolation::ReadUncommitted,
        parts: [part].into(),
    })
}

async fn unread(shards: &Shards, reply: Reply, offset: Offset) -> Option<Unread> {
    let Reply::Fetch(mut results) = reply else { return None };
    let fetched = results.pop()?.ok()?;
    if fetched.is_empty() {
        return Some(Unread::Nothing);
    }
    let identity = shards.identity.clone();
    let bytes = disk::call(move || peek(&identity, &fetched.pieces, HEADER_LEN).ok()).await?;
    let header = BatchHeader::parse(&bytes).ok()?;
    if header.is_control() || header.record_count <= 0 || header.next_offset() <= offset {
        return Some(Unread::Behind(offset.max(header.next_offset())));
    }
    // A delete horizon takes the place of the first record's timestamp.
    let first = header.delete_horizon().is_none().then(|| header.timestamp_of(0));
    Some(Unread::Since(first.unwrap_or(header.max_timestamp)))
}
