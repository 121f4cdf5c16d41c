//! Collects fetched records for one response.

use std::time::Duration;

use corelog_client::nonblocking::{Client, FetchOptions, Fetcher, PartitionError, Record};
use corelog_http_listener::Reservation;
use corelog_wire::error_code::ErrorCode;

use crate::admin::offsets::Partition;
use crate::decode;
use crate::error::{Result, from_client};
use crate::limits;

/// The bytes that one poll asks for.
const POLL_BYTES: usize = 1 << 20;

pub(crate) fn fetcher(client: &Client, is_read_committed: bool) -> Fetcher {
    let options = FetchOptions {
        read_committed: is_read_committed,
        max_bytes: POLL_BYTES,
        max_batch_bytes: limits::DECOMPRESSED,
    };
    Fetcher::new(client.clone(), options)
}

/// Records in the order of their arrival, within the limits of a response.
#[derive(Debug)]
pub(crate) struct Gathering {
    pub(crate) records: Vec<Record>,
    /// Partitions whose logs do not have the fetcher's position.
    pub(crate) out_of_range: Vec<Partition>,
    /// Partitions whose topics were deleted.
    pub(crate) deleted: Vec<Partition>,
    /// The bytes of the records' keys, values and headers.
    pub(crate) bytes: usize,
    /// Whether the fetcher has passed records that are not here.
    pub(crate) has_dropped: bool,
    max_records: usize,
    max_bytes: usize,
    weight: usize,
    share: Reservation,
}

impl Gathering {
    pub(crate) fn new(max_records: usize, max_bytes: usize) -> Gathering {
        Gathering {
            records: Vec::new(),
            out_of_range: Vec::new(),
            deleted: Vec::new(),
            bytes: 0,
            has_dropped: false,
            max_records,
            max_bytes,
            weight: 0,
            share: Reservation::default(),
        }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.has_dropped
            || self.records.len() >= self.max_records
            || self.bytes >= self.max_bytes
            || self.weight >= limits::READ_BYTES
    }

    /// Polls once. The first record is taken at any size.
    /// After an error or a cancellation the fetcher may have passed records that are not here.
    pub(crate) async fn poll(&mut self, fetcher: &mut Fetcher, wait: Duration) -> Result<()> {
        let wanted = self.max_bytes.saturating_sub(self.bytes).clamp(1, POLL_BYTES);
        let fetched = Box::pin(fetcher.poll(wait, wanted)).await.map_err(from_client)?;
        for PartitionError { topic, partition, error } in fetched.errors {
            match error.code() {
                Some(ErrorCode::OffsetOutOfRange) => self.out_of_range.push((topic, partition)),
                Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId) => {
                    self.deleted.push((topic, partition));
                }
                _ => return Err(from_client(error)),
            }
        }
        for record in fetched.records {
            let bytes = self.bytes + decode::size(&record);
            if self.is_full() || (bytes > self.max_bytes && !self.records.is_empty()) {
                self.has_dropped = true;
                break;
            }
            (self.bytes, self.weight) = (bytes, self.weight + decode::weight(&record));
            self.records.push(record);
        }
        self.share.grow_to(self.weight).await
    }
}
