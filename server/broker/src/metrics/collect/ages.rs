//! Lag in seconds: the age of the first batch that a group has not read, by the batch's header.

use std::collections::HashMap;
use std::time::Duration;

use corelog_core::id::{Instant, Offset, Timestamp, TopicPartition};
use corelog_core::io::request::{Fetch, FetchPart, Fetched, Reply, Request, Target};
use corelog_core::log::Isolation;
use corelog_core::record::BatchHeader;
use corelog_core::record::batch::HEADER_LEN;
use corelog_drive::peek;
use tokio::time::timeout;

use super::disk;
use super::groups::{Lag, PartitionLag};
use super::logs;
use crate::metrics::monitor::Shards;

/// How long a scrape reads headers. The next one need not read the same ones again.
const PATIENCE: Duration = Duration::from_secs(2);

/// Batches without records that are skipped, such as markers of transactions.
const MOST_SKIPPED: usize = 16;

/// What a reader finds at an offset.
enum Unread {
    Nothing,
    Since(Timestamp),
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
        let partitions: Vec<_> = behind.iter().map(|lag| lag.partition).collect();
        let Ok(starts) = logs::offsets(shards, &partitions, Target::Earliest).await else {
            return false;
        };
        // What was deleted is not going to be read.
        let places: Vec<_> = (behind.iter().zip(starts))
            .map(|(lag, start)| (lag.partition, lag.committed.max(start.unwrap_or_default())))
            .collect();
        self.0 = places.iter().filter_map(|place| Some((*place, *self.0.get(place)?))).collect();
        let mut is_complete = true;
        for (lag, place) in behind.into_iter().zip(places) {
            let unread = match self.0.get(&place) {
                Some(written) => Some(Unread::Since(*written)),
                None => first_unread(shards, place).await,
            };
            is_complete &= unread.is_some();
            lag.seconds = unread.and_then(|unread| match unread {
                Unread::Nothing => Some(0.0),
                Unread::Since(written) => {
                    self.0.insert(place, written);
                    (written.0 >= 0).then(|| now.ms_since(written).max(0) as f64 / 1e3)
                }
            });
        }
        is_complete
    }
}

async fn first_unread(shards: &Shards, place: (TopicPartition, Offset)) -> Option<Unread> {
    let (partition, mut offset) = place;
    for _ in 0..=MOST_SKIPPED {
        let fetched = one_batch(shards, partition, offset).await?;
        if fetched.is_empty() {
            return Some(Unread::Nothing);
        }
        let identity = shards.identity.clone();
        let bytes = disk::call(move || peek(&identity, &fetched.pieces, HEADER_LEN).ok()).await?;
        let header = BatchHeader::parse(&bytes).ok()?;
        if !header.is_control() && header.record_count > 0 && header.next_offset() > offset {
            // A delete horizon takes the place of the first record's timestamp.
            let first = header.delete_horizon().is_none().then(|| header.timestamp_of(0));
            return Some(Unread::Since(first.unwrap_or(header.max_timestamp)));
        }
        offset = offset.max(header.next_offset());
    }
    None
}

/// Says where the batch is, and reads none of it.
async fn one_batch(shards: &Shards, partition: TopicPartition, offset: Offset) -> Option<Fetched> {
    let part = FetchPart { partition, offset, max_bytes: 1, epoch: None, last_epoch: None };
    let fetch = Fetch {
        max_bytes: 1,
        min_bytes: 0,
        deadline: Instant::default(),
        isolation: Isolation::ReadUncommitted,
        parts: [part].into(),
    };
    match shards.submit(Request::Fetch(fetch)).await {
        Ok(Reply::Fetch(mut results)) => results.pop()?.ok(),
        _ => None,
    }
}
