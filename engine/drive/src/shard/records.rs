//! Turns the engine's plan of a fetch into records that are charged and verified.

use std::collections::VecDeque;

use corelog_core::io::request::{Fetched, Request};
use corelog_core::io::verify::Verify;
use corelog_core::log::{Piece, ReadError};

use crate::memory::budget::Charge;
use crate::shard::handle::ShardHandle;
use crate::threads::bulk::file_range::FileRange;
use crate::threads::bulk::loads::{Load, Loaded};
use crate::threads::tail_growth::count_file_read;

/// File ranges of one fetch that are read at once. Other fetches get their turns in between.
const LOADS: usize = 4;

/// Failed ranges of one fetch whose damage is located. A retry locates the next.
const LOCATED: usize = 8;

/// Milliseconds for which a fetch waits until its damage is located.
const LOCATE_MS: u64 = 1_000;

type Results = Vec<Result<Fetched, ReadError>>;

impl ShardHandle {
    /// Gets the results of a fetch from `plan`, repeatedly until there is memory for them,
    /// and verifies their file ranges. Damage fails only its own partition.
    pub fn read_records(
        &self,
        plan: impl AsyncFn() -> Results,
    ) -> impl Future<Output = (Results, Charge)> {
        self.read_revocable_records(plan, || ())
    }

    /// The same for a `plan` that locks its records: `revoke` is called for discarded results.
    pub async fn read_revocable_records(
        &self,
        plan: impl AsyncFn() -> Results,
        revoke: impl Fn(),
    ) -> (Results, Charge) {
        let mut is_retry = false;
        loop {
            let mut results = plan().await;
            let pieces = || results.iter().flatten().flat_map(|fetched| &fetched.pieces);
            let Some(mut charge) = self.charge_answer(pieces()) else {
                let released = self.records_released();
                revoke();
                self.free(results).await;
                released.await;
                continue;
            };
            if pieces().all(|piece| piece.memory().is_some()) {
                return (results, charge);
            }
            let failed = Box::pin(self.verify(&mut results, &mut charge)).await;
            let locate = |verify| self.submit(Request::Verify(verify));
            let replies = Vec::from_iter(failed.into_iter().take(LOCATED).map(locate));
            if replies.is_empty() || std::mem::replace(&mut is_retry, true) {
                return (results, charge);
            }
            // Once the damage is recorded, the plan ends before it or has the right error.
            revoke();
            self.free(results).await;
            drop(charge);
            let deadline = self.instant().plus_ms(LOCATE_MS);
            for reply in replies {
                Box::pin(self.until(deadline, reply)).await;
            }
        }
    }

    /// Gives each partition that fails a retriable error. Returns the requests that locate why.
    async fn verify(&self, results: &mut Results, charge: &mut Charge) -> Vec<Verify> {
        count_file_read();
        let (mut loads, mut failed) = (VecDeque::new(), Vec::new());
        let mut results = results.iter_mut();
        loop {
            while loads.len() < LOADS
                && let Some(result) = results.next()
            {
                self.yield_if_needed().await;
                let pieces = result.as_ref().map_or(&[][..], |fetched| &fetched.pieces);
                let Some(range) = pieces.first().and_then(FileRange::of) else { continue };
                let bulk = self.bulk_for(&range);
                if !bulk.is_verified(&range, self.instant()) {
                    let rest = pieces.iter().filter_map(Piece::memory).cloned().collect();
                    let has_memory = charge.grow_if_plenty(range.len());
                    loads.push_back((result, bulk.load(Load { range, rest, has_memory })));
                }
            }
            let Some((result, load)) = loads.pop_front() else { return failed };
            match load.await {
                Ok(Ok(Loaded::PageCache)) => {}
                Ok(Ok(Loaded::Memory(parts))) => {
                    let pieces = &mut result.as_mut().expect("it has a file range").pieces;
                    pieces.splice(..1, parts.into_iter().map(Piece::Memory));
                }
                other => {
                    failed.extend(other.ok().and_then(Result::err));
                    *result = Err(ReadError::Offline);
                }
            }
        }
    }
}
