//! When the records at many offsets were written, which is what lag in seconds needs. Only the
//! records tell. A fetch names a partition once, so groups at different offsets take several.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use bytes::Bytes;
use corelog_core::id::Timestamp;
use corelog_core::record::split;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};

use super::{Brokers, PartitionKey};
use crate::client::{Refusal, Topic, records};
use crate::failure::{Failure, check};
use crate::unread::{First, Waited, first};

const WHAT: &str = "lags in seconds";

/// The partitions of a fetch, and the bytes of each. A partition whose first batch does not fit
/// moves on to the next size; a batch that is fetched alone is complete.
const SIZES: [(usize, i32); 3] = [(512, 16 << 10), (8, 1_100 << 10), (1, 16 << 10)];
/// What one list may fetch from one broker.
const MAX_FETCHES: usize = 256;
const MAX_BYTES: usize = 128 << 20;
/// The records are there, but the broker may have to read them from its disk.
const MAX_WAIT_MS: i32 = 500;

/// Offsets below the ends of their partitions.
pub(crate) type Wanted = BTreeMap<PartitionKey, BTreeSet<i64>>;
/// The timestamp of the first record at or after an offset.
pub(crate) type Timestamps = BTreeMap<(PartitionKey, i64), Timestamp>;

/// The partitions of one leader that have offsets left, for each of [`SIZES`].
#[derive(Debug, Default)]
struct Queues([Wanted; 3]);

pub(crate) fn find(brokers: &mut Brokers<'_>, topics: &[Topic], mut wanted: Wanted) -> Timestamps {
    let (mut found, mut waited) = (Timestamps::new(), Waited::default());
    for (leader, led) in brokers.by_leader(WHAT, topics, wanted.keys().copied()) {
        let mut queues = Queues::default();
        queues.0[0] = led.iter().filter_map(|key| wanted.remove_entry(key)).collect();
        from_leader(brokers, leader, topics, queues, &mut waited, &mut found);
    }
    found
}

fn from_leader(
    brokers: &mut Brokers<'_>,
    leader: i32,
    topics: &[Topic],
    mut queues: Queues,
    waited: &mut Waited,
    found: &mut Timestamps,
) {
    let (mut fetches, mut bytes) = (0, 0);
    while let Some((size, mut asked)) = queues.next_fetch() {
        if fetches == MAX_FETCHES || bytes > MAX_BYTES {
            let limit = format!("{MAX_FETCHES} fetches or {} MiB", MAX_BYTES >> 20);
            let why = format!("a list reads {limit} from a broker; describe the group instead");
            return brokers.gaps.add(WHAT, why);
        }
        fetches += 1;
        let (request, began) = (request(topics, &asked, SIZES[size].1), Instant::now());
        let response = brokers.ask(leader, WHAT, |broker| {
            let response = broker.call(&request)?;
            check(response.error_code, None, String::new).map(|()| response)
        });
        let Some(response) = response else { return };
        let (took, bytes_before) = (began.elapsed(), bytes);
        for (key, answer) in answers(topics, &asked, response) {
            let Some(mut offsets) = asked.remove(&key) else { continue };
            let next_size = match answer {
                Ok(batches) => {
                    bytes += batches.len();
                    size + usize::from(!take(key, &batches, &mut offsets, found))
                }
                // The records are deleted.
                Err(Refusal::OutOfRange | Refusal::Diverged { .. }) => {
                    offsets.pop_first();
                    size
                }
                Err(Refusal::ForNow(failure) | Refusal::ForGood(failure)) => {
                    brokers.gaps.add_failure(WHAT, &Failure::from(failure));
                    continue;
                }
            };
            if let Some(queue) = queues.0.get_mut(next_size).filter(|_| !offsets.is_empty()) {
                queue.insert(key, offsets);
            }
        }
        // Each further broker still gives what it has at hand.
        if waited.note(took, bytes == bytes_before) && waited.is_over() {
            let why = "records are slow to come from the store; see `corelog cluster status`";
            return brokers.gaps.add(WHAT, why);
        }
    }
}

impl Queues {
    /// Takes the partitions of the next fetch, and returns them with the index of their size.
    fn next_fetch(&mut self) -> Option<(usize, Wanted)> {
        let size = self.0.iter().position(|queue| !queue.is_empty())?;
        let next = std::iter::from_fn(|| self.0[size].pop_first());
        Some((size, next.take(SIZES[size].0).collect()))
    }
}

/// From the lowest offset of each partition.
fn request(topics: &[Topic], asked: &Wanted, partition_max_bytes: i32) -> FetchRequest {
    let mut by_topic: BTreeMap<usize, Vec<FetchPartition>> = BTreeMap::new();
    for (&(topic, partition), offsets) in asked {
        let fetch_offset = *offsets.first().expect("a queue has no empty set");
        let one =
            FetchPartition { partition, fetch_offset, partition_max_bytes, ..Default::default() };
        by_topic.entry(topic).or_default().push(one);
    }
    let topic = |(at, partitions): (usize, Vec<FetchPartition>)| FetchTopic {
        topic: topics[at].wire_name(),
        topic_id: topics[at].id,
        partitions,
    };
    FetchRequest {
        max_wait_ms: MAX_WAIT_MS,
        min_bytes: 1,
        max_bytes: 16 << 20,
        is_probe: true,
        topics: by_topic.into_iter().map(topic).collect(),
        ..Default::default()
    }
}

/// A response names topics by name or by id.
fn answers(
    topics: &[Topic],
    asked: &Wanted,
    response: FetchResponse,
) -> Vec<(PartitionKey, Result<Bytes, Refusal>)> {
    let mut all = Vec::new();
    for answer in response.responses {
        let is_named = |at: &usize| match answer.topic_id.is_zero() {
            true => *topics[*at].name == *answer.topic,
            false => topics[*at].id == answer.topic_id,
        };
        let Some(at) = asked.keys().map(|key| key.0).find(is_named) else { continue };
        for data in answer.partitions {
            let index = data.partition_index;
            all.push(((at, index), records(&topics[at], index, data)));
        }
    }
    all
}

/// Removes the lowest offset, and all others that these batches answer. Returns false, and removes
/// none, if no batch is complete.
fn take(
    key: PartitionKey,
    batches: &Bytes,
    offsets: &mut BTreeSet<i64>,
    found: &mut Timestamps,
) -> bool {
    if split(batches).next().is_none_or(|batch| batch.is_err()) {
        return false;
    }
    let lowest = offsets.first().copied();
    while let Some(&offset) = offsets.first() {
        match first(batches, offset) {
            First::Written(timestamp) => found.extend([((key, offset), timestamp)]),
            First::NotThere if Some(offset) != lowest => break,
            // Only the markers of transactions follow, or the record has no timestamp.
            First::NotThere | First::Unknown => {}
        }
        offsets.pop_first();
    }
    true
}

#[cfg(test)]
mod tests {
    use corelog_core::id::Offset;
    use corelog_core::record::{BatchBuilder, Codec, NewRecord};

    use super::*;

    #[test]
    fn one_fetch_answers_every_offset_in_its_batches() {
        let mut builder = BatchBuilder::new(Codec::Lz4).base_offset(Offset(10));
        for timestamp in [100, 101, 102].map(Timestamp) {
            builder.append(NewRecord { timestamp, value: Some(b"value"), ..Default::default() });
        }
        let whole = builder.build().expect("small");
        let cut = whole.slice(..whole.len() - 1);
        for (batches, wanted, has_batch, times, left) in [
            (&whole, vec![10, 12, 13, 20], true, vec![100, 102], vec![13, 20]),
            (&whole, vec![13, 20], true, vec![], vec![20]),
            (&cut, vec![10, 12], false, vec![], vec![10, 12]),
            (&Bytes::new(), vec![10], false, vec![], vec![10]),
        ] {
            let (mut offsets, mut found) = (BTreeSet::from_iter(wanted), Timestamps::new());
            assert_eq!(take((0, 0), batches, &mut offsets, &mut found), has_batch);
            assert_eq!(found.values().map(|time| time.0).collect::<Vec<i64>>(), times);
            assert_eq!(Vec::from_iter(offsets), left);
        }
    }

    #[test]
    fn small_fetches_come_first_and_are_full() {
        let partitions = |count: i32| (0..count).map(|index| ((0, index), BTreeSet::from([0])));
        let mut queues = Queues([600, 9, 2].map(|count: i32| partitions(count).collect()));
        let fetches = std::iter::from_fn(|| queues.next_fetch());
        let fetches: Vec<_> = fetches.map(|(size, asked)| (size, asked.len())).collect();
        assert_eq!(fetches, [(0, 512), (0, 88), (1, 8), (1, 1), (2, 1), (2, 1)]);
    }
}
