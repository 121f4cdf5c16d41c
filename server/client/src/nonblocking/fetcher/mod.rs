//! Reads partitions of any topics from their leaders.
//!
//! Requests run in tasks, at most one for each leader, so a poll can be cancelled at any time. A
//! fetcher keeps one response of each leader, and decompresses only what a poll returns.

mod chunk;
mod reading;

use std::sync::Arc;
use std::time::Duration;

use corelog_wire::messages::fetch::FetchResponse;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::client::Client;
use super::error::Error;
use super::pool::Usage;
use super::routing::Purpose;
use super::wait::{Wait, after};
use crate::topic::Topic;
pub use reading::{FetchOptions, Fetched, PartitionError};
use reading::{Flight, Lookup, Reading};

/// The longest that a broker holds a fetch, and so the longest that a seek waits for one.
const MAX_WAIT: Duration = Duration::from_millis(500);
/// How long after its end a poll still waits for the requests that it has made.
const GRACE: Duration = Duration::from_secs(1);

/// The positions of a reader, and the records that it has not taken yet.
#[derive(Debug)]
pub struct Fetcher {
    client: Client,
    reading: Reading,
    /// Each task returns the number of the poll that waits for it, or 0.
    tasks: JoinSet<(u64, Done)>,
    poll: u64,
    /// The tasks that the present poll waits for.
    awaited: usize,
}

#[derive(Debug)]
enum Done {
    Lookup(Lookup, Result<Arc<Topic>, Error>),
    Fetch(Flight, Result<FetchResponse, Error>),
}

impl Fetcher {
    /// A fetcher without partitions. It reports a partition that has been unavailable for the
    /// client's timeout.
    #[must_use]
    pub fn new(client: Client, options: FetchOptions) -> Fetcher {
        let reading = Reading::new(options, client.timeout());
        Fetcher { client, reading, tasks: JoinSet::new(), poll: 0, awaited: 0 }
    }

    /// Reads a partition from this offset on, and adds the partition if it is new.
    pub fn seek(&mut self, topic: &str, partition: i32, offset: i64) {
        self.reading.seek(topic, partition, offset, Instant::now());
    }

    /// Stops reading a partition.
    pub fn remove(&mut self, topic: &str, partition: i32) {
        self.reading.remove(topic, partition);
    }

    /// The offset after what polls have returned or skipped.
    #[must_use]
    pub fn position(&self, topic: &str, partition: i32) -> Option<i64> {
        self.reading.cursor(topic, partition).map(|cursor| cursor.offset)
    }

    /// The high watermark in the leader's last response.
    #[must_use]
    pub fn high_watermark(&self, topic: &str, partition: i32) -> Option<i64> {
        self.reading.cursor(topic, partition)?.high_watermark
    }

    /// The last stable offset in the leader's last response: where `read_committed` stops.
    #[must_use]
    pub fn last_stable_offset(&self, topic: &str, partition: i32) -> Option<i64> {
        self.reading.cursor(topic, partition)?.last_stable_offset
    }

    /// Returns as soon as there are records or errors, or a position has passed a transaction's
    /// marker; else after `wait`. Even without a wait each leader is asked once, and has a second
    /// to respond.
    ///
    /// The records take at most `max_bytes` of memory, but one is returned whatever its size. The
    /// call fails if a connection is refused for good. A poll that is cancelled loses nothing.
    pub async fn poll(&mut self, wait: Duration, max_bytes: usize) -> Result<Fetched, Error> {
        let until = after(wait);
        (self.poll, self.awaited) = (self.poll + 1, 0);
        loop {
            while let Some(joined) = self.tasks.try_join_next() {
                self.take(joined.expect("the tasks are not aborted, and do not panic"))?;
            }
            if let Some(fetched) = self.reading.drain(max_bytes, Instant::now()) {
                return Ok(fetched);
            }
            let now = Instant::now();
            self.start(now, until, max_bytes);
            if now >= until + GRACE || now >= until && self.awaited == 0 {
                return Ok(self.reading.drain(max_bytes, now).unwrap_or_default());
            }
            let wake = match now < until {
                true => self.reading.next_due(now).map_or(until, |due| due.min(until)),
                false => until + GRACE,
            };
            if self.tasks.is_empty() {
                sleep_until(wake).await;
            } else if let Ok(Some(joined)) = timeout_at(wake, self.tasks.join_next()).await {
                self.take(joined.expect("the tasks are not aborted, and do not panic"))?;
            }
        }
    }

    fn start(&mut self, now: Instant, until: Instant, max_bytes: usize) {
        let poll = self.poll;
        for lookup in self.reading.lookups(now) {
            let client = self.client.clone();
            let awaited_by = if lookup.is_needed { poll } else { 0 };
            self.awaited += usize::from(lookup.is_needed);
            self.tasks.spawn(async move {
                if lookup.is_doubted {
                    client.forget(&lookup.name);
                }
                let purpose = if lookup.is_needed { Purpose::Describe } else { Purpose::Read };
                let result = client.look_up(&lookup.name, purpose, client.deadline()).await;
                (awaited_by, Done::Lookup(lookup, result))
            });
        }
        let max_wait = until.saturating_duration_since(now).min(MAX_WAIT);
        for flight in self.reading.flights(now, poll, now >= until) {
            let request = self.reading.request(&flight, max_wait, max_bytes);
            let client = self.client.clone();
            self.awaited += 1;
            self.tasks.spawn(async move {
                let wait = Wait::attempt(client.deadline());
                let result = match client.known_broker(flight.leader) {
                    Ok(leader) => client.send(Some(leader), &request, Usage::Dedicated, wait).await,
                    Err(error) => Err(error),
                };
                (poll, Done::Fetch(flight, result))
            });
        }
    }

    fn take(&mut self, (poll, done): (u64, Done)) -> Result<(), Error> {
        self.awaited -= usize::from(poll == self.poll);
        match done {
            Done::Lookup(lookup, result) => self.reading.looked_up(&lookup, result, Instant::now()),
            Done::Fetch(flight, result) => self.reading.fetched(&flight, result, Instant::now()),
        }
    }
}
