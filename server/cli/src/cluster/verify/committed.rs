//! Fetches the records that a `read_committed` consumer would get from a replica.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use corelog_core::record::batch::crc_matches;
use corelog_core::record::{Records, split};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{AbortedTransaction, PartitionData};

use super::compare::{Entry, Page, Replicas};
use super::{Target, scan};
use crate::client::{Cluster, committed_at};
use crate::failure::{Failure, check};
use corelog_core::record::compress::MAX_DECOMPRESSED;

/// How long a follower has to learn of the leader's last stable offset.
const PATIENCE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(50);

/// Reads two replicas of a partition.
pub(super) struct Fetcher<'a> {
    pub(super) cluster: &'a mut Cluster,
    pub(super) target: Target<'a>,
    pub(super) brokers: [i32; 2],
    /// The leader's last stable offset before the comparison.
    pub(super) end: i64,
}

impl Fetcher<'_> {
    fn fetch(&mut self, broker: i32, offset: i64) -> Result<PartitionData, Failure> {
        let (Target { topic, partition, .. }, deadline) = (self.target, Instant::now() + PATIENCE);
        loop {
            let data = committed_at(self.cluster.broker(broker)?, topic, partition.index, offset)?;
            let is_pending = may_be_pending(&data, offset)
                && offset < scan::log_start(self.cluster, self.target, broker)?;
            if data.error_code != ErrorCode::OffsetNotAvailable && !is_pending {
                check(data.error_code, None, || format!("offset {offset} on broker {broker}"))?;
                if data.last_stable_offset >= self.end {
                    return Ok(data);
                }
            }
            if Instant::now() > deadline {
                let why = match is_pending {
                    true => format!("broker {broker} waits for offset {offset} from its store"),
                    false => format!("broker {broker} has not reached offset {}", self.end),
                };
                return Err(Failure::Replica(why));
            }
            thread::sleep(PAUSE);
        }
    }
}

/// Such a response means a gap at the log's end, or a download that is under way.
fn may_be_pending(data: &PartitionData, offset: i64) -> bool {
    let bytes = data.records.as_ref().and_then(|records| records.as_bytes());
    data.error_code == ErrorCode::None
        && offset < data.last_stable_offset
        && bytes.is_none_or(|bytes| bytes.is_empty())
}

impl Replicas for Fetcher<'_> {
    fn read(&mut self, side: usize, from: i64) -> Result<Page, Failure> {
        let broker = self.brokers[side];
        let data = self.fetch(broker, from)?;
        let bytes = data.records.as_ref().and_then(|records| records.as_bytes()).cloned();
        let (bytes, stable) = (bytes.unwrap_or_default(), data.last_stable_offset);
        let aborted = data.aborted_transactions.unwrap_or_default();
        let (entries, next) = entries(&bytes, aborted, from)
            .map_err(|why| Failure::Replica(format!("broker {broker} serves {why}")))?;
        Ok(Page { entries, next: if bytes.is_empty() { stable } else { next }, stable })
    }
}

/// The committed records from an offset on, and the offset after the last batch.
fn entries(
    bytes: &Bytes,
    mut aborted: Vec<AbortedTransaction>,
    from: i64,
) -> Result<(Vec<Entry>, i64), String> {
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    let bad = |offset: i64, why: &dyn Display| format!("a bad batch at offset {offset}: {why}");
    aborted.sort_by_key(|one| std::cmp::Reverse(one.first_offset));
    let (mut entries, mut next, mut aborting) = (Vec::new(), from, BTreeSet::new());
    // A Java broker's response may end within a batch.
    for (header, batch) in split(bytes).map_while(Result::ok) {
        let first = next;
        if !crc_matches(&header, &batch) {
            return Err(bad(first, &"its checksum does not match"));
        }
        next = next.max(header.next_offset().0);
        while let Some(begun) = aborted.pop_if(|one| one.first_offset < next) {
            aborting.insert(begun.producer_id);
        }
        let producer = header.producer().filter(|_| header.is_transactional()).map(|one| one.id.0);
        if header.is_control() {
            aborting.retain(|id| Some(*id) != producer);
        } else if producer.is_none_or(|id| !aborting.contains(&id)) {
            let records = Records::open(&header, &batch, MAX_DECOMPRESSED);
            for record in records.map_err(|why| bad(first, &why))?.iter() {
                let record = record.map_err(|why| bad(first, &why))?;
                let headers = Vec::from_iter(record.headers);
                entries.extend((record.offset.0 >= first).then(|| Entry {
                    offset: record.offset.0,
                    key: record.key.map(|key| hasher.hash_one(key)),
                    content: hasher.hash_one((record.timestamp.0, record.value, headers)),
                    is_tombstone: record.value.is_none(),
                }));
            }
        }
    }
    if next == from && !bytes.is_empty() {
        return Err(bad(from, &"its length or its offset is wrong"));
    }
    Ok((entries, next))
}
