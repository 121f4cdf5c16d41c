//! Reads the partitions of a fetch from the engine. The engine splits and joins a request in one
//! step, so a fetch of very many partitions becomes several requests.

use std::future::poll_fn;
use std::task::Poll;

use corelog_core::id::{LeaderEpoch, Offset, TopicPartition};
use corelog_core::io::request::{Fetch, FetchPart, Fetched, Reply, Request};
use corelog_core::log::ReadError;
use corelog_drive::ShardHandle;
use corelog_wire::messages::fetch::FetchPartition;

use crate::cost::ONE_STEP;

/// How much later than the first portion the others time out. They are cancelled before that:
/// timing out together would be one long step.
const LATER_MS: u64 = 1_000;

type Results = Vec<Result<Fetched, ReadError>>;

/// A partition of a request, for the engine.
pub(crate) fn part(partition: TopicPartition, wanted: &FetchPartition) -> FetchPart {
    let known = |epoch: i32| (epoch >= 0).then_some(LeaderEpoch(epoch));
    FetchPart {
        partition,
        offset: Offset(wanted.fetch_offset),
        max_bytes: wanted.partition_max_bytes.max(0) as u32,
        epoch: known(wanted.current_leader_epoch),
        last_epoch: known(wanted.last_fetched_epoch),
        log_start: Offset(wanted.log_start_offset),
    }
}

/// The engine requests of one fetch. All have the limits of the whole fetch.
pub(crate) struct FetchPortions {
    first: Fetch,
    rest: Vec<Fetch>,
}

impl FetchPortions {
    /// Splits `parts`, and makes a request of each portion.
    pub(crate) async fn new(
        shard: &ShardHandle,
        parts: Vec<FetchPart>,
        request: impl Fn(&[FetchPart]) -> Fetch,
    ) -> FetchPortions {
        let mut chunks = parts.chunks(ONE_STEP);
        let first = request(chunks.next().unwrap_or_default());
        let mut rest = Vec::new();
        for chunk in chunks {
            shard.yield_if_needed().await;
            rest.push(request(chunk));
        }
        FetchPortions { first, rest }
    }

    /// All partitions, in the order of the results.
    pub(crate) fn parts(&self) -> impl Iterator<Item = &FetchPart> {
        self.all().flat_map(|fetch| fetch.parts.iter())
    }

    /// Waits for enough records or for the deadline, and returns a result for each partition.
    pub(crate) async fn read(&self, shard: &ShardHandle) -> Results {
        if self.rest.is_empty() {
            let since = shard.instant();
            let results = read(shard, self.first.clone()).await;
            let deadline = remote_wait_ms(&results).map(|ms| since.plus_ms(ms.into()));
            return match deadline.filter(|deadline| *deadline > shard.instant()) {
                Some(deadline) => {
                    Box::pin(read(shard, Fetch { min_bytes: 1, deadline, ..self.first.clone() }))
                        .await
                }
                None => results,
            };
        }
        if self.first.min_bytes > 0 && self.first.deadline > shard.instant() {
            Box::pin(self.wait(shard)).await;
        }
        Box::pin(self.read_in_order(shard)).await
    }

    fn all(&self) -> impl Iterator<Item = &Fetch> {
        [&self.first].into_iter().chain(&self.rest)
    }

    /// Waits until one portion has its share of `min_bytes`. That is never later than the whole
    /// fetch has `min_bytes`.
    async fn wait(&self, shard: &ShardHandle) {
        let min_bytes = self.first.min_bytes.div_ceil(self.all().count() as u32);
        let wait = |(index, fetch): (usize, &Fetch)| {
            let deadline = self.first.deadline.plus_ms(if index == 0 { 0 } else { LATER_MS });
            Box::pin(read(shard, Fetch { min_bytes, deadline, ..fetch.clone() }))
        };
        let mut waits: Vec<_> = self.all().enumerate().map(wait).collect();
        poll_fn(|cx| match waits.iter_mut().any(|wait| wait.as_mut().poll(cx).is_ready()) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        })
        .await;
        shard.free(waits).await;
    }

    /// Reads each portion without waiting, within the bytes that the earlier ones have left.
    async fn read_in_order(&self, shard: &ShardHandle) -> Results {
        let mut results = Vec::with_capacity(self.all().map(|fetch| fetch.parts.len()).sum());
        let (mut max_bytes, mut has_records) = (self.first.max_bytes, false);
        for fetch in self.all() {
            let at_once = Fetch { max_bytes, deadline: shard.instant(), ..fetch.clone() };
            let portion = read(shard, at_once).await;
            assert_eq!(portion.len(), fetch.parts.len(), "the engine answers each partition");
            for (mut result, part) in portion.into_iter().zip(fetch.parts.iter()) {
                shard.yield_if_needed().await;
                if let Ok(fetched) = &mut result {
                    let len = u32::try_from(fetched.len()).unwrap_or(u32::MAX);
                    // The engine lets the first batch of each request exceed the limits, but only
                    // the first batch of the response may.
                    if has_records && len > max_bytes.min(part.max_bytes) {
                        fetched.pieces.clear();
                        fetched.aborted.clear();
                    } else {
                        max_bytes = max_bytes.saturating_sub(len);
                        has_records |= len > 0;
                    }
                }
                results.push(result);
            }
        }
        results
    }
}

/// How long a fetch that has only pending records waits for the object store, whatever its own
/// `max_wait_ms` and `min_bytes` are.
fn remote_wait_ms(results: &Results) -> Option<u32> {
    let ms = results.iter().flatten().find_map(|fetched| fetched.pending_ms)?;
    results.iter().all(|result| result.as_ref().is_ok_and(Fetched::is_empty)).then_some(ms)
}

async fn read(shard: &ShardHandle, fetch: Fetch) -> Results {
    let at_once = Fetch { deadline: shard.now().instant, ..fetch.clone() };
    let (patient, at_once) = (Request::Fetch(fetch), Request::Fetch(at_once));
    match shard.submit_with_fallback(patient, at_once).await {
        Reply::Fetch(results) => results,
        _ => Vec::new(),
    }
}
