//! Acquires records for a member, within the memory for fetches and with their batches verified.
//! Records that do not reach the response are given back, and that delivery does not count.

use std::cell::RefCell;
use std::mem;

use corelog_core::id::TopicPartition;
use corelog_core::io::request::{Fetched, Reply, Request};
use corelog_core::io::share::{
    Acquire, Acquired, AcquiredRange, ShareError, ShareReply, ShareRequest,
};
use corelog_core::log::ReadError;
use corelog_drive::{Charge, ShardHandle};

use crate::share_sessions::Member;

/// An acquisition whose records are not in a response yet.
struct Attempt<'a> {
    shard: &'a ShardHandle,
    member: &'a Member,
    partitions: &'a [TopicPartition],
    /// The latest result of each partition.
    ranges: RefCell<Vec<Result<Vec<AcquiredRange>, ShareError>>>,
}

/// Returns a result for each partition, and the charge for the memory of their records.
pub(crate) async fn acquire(
    shard: &ShardHandle,
    member: &Member,
    partitions: &[TopicPartition],
    limits: Acquire,
) -> (Vec<Result<Acquired, ShareError>>, Charge) {
    let attempt = Attempt { shard, member, partitions, ranges: RefCell::default() };
    let plan = async || attempt.plan(limits).await;
    let (batches, charge) = shard.read_revocable_records(plan, || attempt.undo()).await;
    // What is left in the attempt is undone when it is dropped.
    let mut ranges = attempt.ranges.borrow_mut();
    let results = ranges.iter_mut().zip(batches).map(|(ranges, batches)| {
        let ranges = ranges.as_mut().map_err(|error| *error)?;
        let pieces = batches.map_err(ShareError::Log)?.pieces;
        Ok(Acquired { pieces, ranges: mem::take(ranges), is_pending: false })
    });
    let results = results.collect();
    drop(ranges);
    (results, charge)
}

impl Attempt<'_> {
    /// Acquires records, and returns their batches. It stops waiting if others wait for memory.
    async fn plan(&self, limits: Acquire) -> Vec<Result<Fetched, ReadError>> {
        let deadline = limits.deadline.filter(|deadline| *deadline > self.shard.instant());
        let request = ShareRequest::Acquire(Acquire { deadline, ..limits });
        let call = self.member.call(self.partitions.to_vec(), request);
        let reply = self.shard.submit_until_shortage(Request::Share(call)).await;
        let Reply::Share(ShareReply::Acquired(results)) = reply else {
            unreachable!("an acquisition has its own reply");
        };
        let split = |result: Result<Acquired, ShareError>| match result {
            Ok(Acquired { pieces, ranges, .. }) => {
                (Ok(Fetched { pieces, ..Fetched::default() }), Ok(ranges))
            }
            Err(error) => (Ok(Fetched::default()), Err(error)),
        };
        let (batches, ranges) = results.into_iter().map(split).unzip();
        self.ranges.replace(ranges);
        batches
    }

    fn undo(&self) {
        let parts = self.partitions.iter().zip(self.ranges.take());
        let held = parts.filter_map(|(partition, ranges)| {
            ranges.ok().filter(|ranges| !ranges.is_empty()).map(|ranges| (*partition, ranges))
        });
        let (partitions, ranges): (Vec<_>, Vec<_>) = held.unzip();
        if !partitions.is_empty() {
            let call = self.member.call(partitions, ShareRequest::Undo(ranges));
            // The engine does not cancel this request.
            drop(self.shard.submit(Request::Share(call)));
        }
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        self.undo();
    }
}
