//! Since when a reader could have gone on: when the oldest record was written that it has not read.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use corelog_core::id::{Offset, Timestamp};
use corelog_core::record::records::first_at_or_after;
use corelog_core::record::{FrameError, split};

use crate::client::{Cluster, Found, Refusal, Start, Topic, records};
use crate::failure::Failure;

/// Of a partition, where many are asked for: the first batch is wanted, and most are smaller.
const FEW_BYTES: i32 = 64 << 10;
/// Partitions in one fetch: so many fit into a response with `FEW_BYTES` each.
const PARTITIONS_PER_FETCH: usize = 512;

/// How long a command waits for records that do not come, as from a store that hangs.
const PATIENCE: Duration = Duration::from_secs(6);
/// A fetch that takes so long has used up most of its wait.
const SLOW: Duration = Duration::from_millis(400);

/// The time that a command's fetches have waited in vain.
#[derive(Debug, Default)]
pub(super) struct Waited(Duration);

impl Waited {
    /// Notes a fetch, and returns whether it has waited in vain.
    pub(super) fn note(&mut self, took: Duration, lacks_records: bool) -> bool {
        let is_vain = lacks_records && took >= SLOW;
        if is_vain {
            self.0 += took;
        }
        is_vain
    }

    pub(super) fn is_over(&self) -> bool {
        self.0 >= PATIENCE
    }

    /// Whether a search leaves out some of its fetches.
    pub(super) fn is_hurried(&self) -> bool {
        self.0 >= PATIENCE / 2
    }
}

/// The time that a fetch took, and the batches of each partition without an error.
type Answers = (Duration, Vec<(i32, Bytes)>);

/// When the first records at or after these offsets were written, where that can be found out.
/// The refusals of partitions are added to `refusals`.
pub(super) fn since(
    cluster: &mut Cluster,
    topic: &Topic,
    starts: &[Start],
    waited: &mut Waited,
    refusals: &mut Vec<Refusal>,
) -> Result<BTreeMap<i32, Timestamp>, Failure> {
    let mut found = search(starts, waited, |some| fetch_batches(cluster, topic, some, refusals))?;
    if waited.is_hurried() && found.len() < starts.len() {
        // Records on a disk do not wait for the store.
        let partitions = Vec::from_iter(starts.iter().map(|start| start.partition));
        let firsts = cluster.local_starts(topic, &partitions).unwrap_or_default();
        let (local, waited) = (lacking_on_disk(starts, &found, &firsts), &mut Waited::default());
        found.extend(search(&local, waited, |some| fetch_batches(cluster, topic, some, refusals))?);
    }
    Ok(found)
}

fn fetch_batches(
    cluster: &mut Cluster,
    topic: &Topic,
    some: &[Start],
    refusals: &mut Vec<Refusal>,
) -> Result<Answers, Failure> {
    let began = Instant::now();
    let answers = cluster.probe(topic, some.to_vec(), FEW_BYTES)?.partitions;
    let mut batches = Vec::new();
    for (partition, answer) in answers {
        match records(topic, partition, answer) {
            Ok(bytes) => batches.push((partition, bytes)),
            Err(refusal) => refusals.push(refusal),
        }
    }
    Ok((began.elapsed(), batches))
}

/// The starts without a time that are not below their partitions' first local offsets.
fn lacking_on_disk(
    starts: &[Start],
    found: &BTreeMap<i32, Timestamp>,
    firsts: &Found,
) -> Vec<Start> {
    let is_wanted = |start: &Start| {
        let local = firsts.get(&start.partition).copied().flatten();
        !found.contains_key(&start.partition) && local.is_some_and(|local| local <= start.offset)
    };
    starts.iter().copied().filter(is_wanted).collect()
}

fn search(
    starts: &[Start],
    waited: &mut Waited,
    mut fetch: impl FnMut(&[Start]) -> Result<Answers, Failure>,
) -> Result<BTreeMap<i32, Timestamp>, Failure> {
    let (mut found, mut left) = (BTreeMap::new(), Vec::new());
    for some in starts.chunks(PARTITIONS_PER_FETCH) {
        if !waited.is_over() {
            left.extend(take(some, fetch(some)?, waited, &mut found));
        }
    }
    // A batch that is fetched alone is complete, however large it is. Half of the patience is
    // left for other topics.
    for start in left {
        if !waited.is_hurried() {
            take(&[start], fetch(&[start])?, waited, &mut found);
        }
    }
    Ok(found)
}

/// Returns the starts for which more bytes may have a record.
fn take(
    starts: &[Start],
    (took, answers): Answers,
    waited: &mut Waited,
    found: &mut BTreeMap<i32, Timestamp>,
) -> Vec<Start> {
    waited.note(took, answers.iter().any(|(_, batches)| batches.is_empty()));
    let mut left = Vec::new();
    for (partition, batches) in answers {
        let Some(start) = starts.iter().find(|start| start.partition == partition) else {
            continue;
        };
        match first(&batches, start.offset) {
            First::Written(timestamp) => found.extend([(partition, timestamp)]),
            First::NotThere => left.push(*start),
            First::Unknown => {}
        }
    }
    left
}

/// The first record at or after an offset.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum First {
    Written(Timestamp),
    /// More bytes may have it.
    NotThere,
    /// It has no timestamp, or cannot be read.
    Unknown,
}

pub(super) fn first(batches: &Bytes, offset: i64) -> First {
    for batch in split(batches) {
        let (header, batch) = match batch {
            Ok(batch) => batch,
            Err(FrameError::Truncated { .. }) => return First::NotThere,
            Err(_) => return First::Unknown,
        };
        // Consumers skip transaction markers.
        if header.next_offset().0 <= offset || header.is_control() {
            continue;
        }
        match first_at_or_after(&header, &batch, Timestamp(i64::MIN), Offset(offset)) {
            Ok(Some((_, timestamp))) if timestamp.0 >= 0 => return First::Written(timestamp),
            // The rest of the batch was compacted away.
            Ok(None) => {}
            Ok(Some(_)) | Err(_) => return First::Unknown,
        }
    }
    First::NotThere
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_core::record::{BatchBuilder, Codec, NewRecord};

    /// Records from an offset on, with these timestamps.
    fn batch(first: i64, timestamps: &[i64]) -> Bytes {
        let mut builder = BatchBuilder::new(Codec::Lz4).base_offset(Offset(first));
        for timestamp in timestamps {
            builder.append(NewRecord {
                timestamp: Timestamp(*timestamp),
                value: Some(b"value"),
                ..Default::default()
            });
        }
        builder.build().expect("small")
    }

    #[test]
    fn only_waits_in_vain_end_the_search() {
        let start = |partition| Start { partition, offset: 0, last_epoch: None };
        let starts = Vec::from_iter((0..10).map(start));
        // The milliseconds of a fetch, and the most partitions with which it brings records.
        for (ms, most, expected) in [(500, 0, (12, 0)), (500, 10, (20, 200)), (100, 1, (220, 200))]
        {
            let (mut waited, mut fetches, mut ages) = (Waited::default(), 0, 0);
            for _topic in 0..20 {
                let found = search(&starts, &mut waited, |some| {
                    fetches += 1;
                    let bytes = if some.len() <= most { batch(0, &[1]) } else { Bytes::new() };
                    let answers = some.iter().map(|one| (one.partition, bytes.clone()));
                    Ok((Duration::from_millis(ms), answers.collect()))
                });
                ages += found.expect("no fetch fails").len();
            }
            assert_eq!((fetches, ages), expected, "{ms} {most}");
        }
    }

    #[test]
    fn a_store_that_hangs_hides_no_local_record() {
        let starts = [Start { partition: 0, offset: 5, last_epoch: None }];
        for (local, is_found, expected) in
            [(Some(5), false, 1), (Some(6), false, 0), (None, false, 0), (Some(0), true, 0)]
        {
            let found = BTreeMap::from_iter(is_found.then_some((0, Timestamp(1))));
            let lacking = lacking_on_disk(&starts, &found, &Found::from([(0, local)]));
            assert_eq!(lacking.len(), expected, "{local:?} {is_found}");
        }
    }

    #[test]
    fn the_record_at_the_offset_or_behind_it_counts() {
        let bytes = Bytes::from([batch(10, &[500, 300, 400]), batch(20, &[600])].concat());
        for (offset, written) in [(0, 500), (10, 500), (11, 300), (12, 400), (13, 600), (20, 600)] {
            assert_eq!(first(&bytes, offset), First::Written(Timestamp(written)), "{offset}");
        }
        assert_eq!(first(&bytes, 21), First::NotThere);
    }

    #[test]
    fn what_is_cut_off_may_come_whole() {
        let whole = batch(10, &[500]);
        for len in 0..whole.len() {
            assert_eq!(first(&whole.slice(..len), 10), First::NotThere, "{len} bytes");
        }
        let bytes = Bytes::from([&batch(5, &[1])[..], &whole[..whole.len() - 1]].concat());
        assert_eq!(first(&bytes, 10), First::NotThere);
        assert_eq!(first(&bytes, 5), First::Written(Timestamp(1)));
    }

    #[test]
    fn what_has_no_time_or_makes_no_sense_is_unknown() {
        assert_eq!(first(&batch(10, &[-1]), 10), First::Unknown);
        let mut old = batch(10, &[500]).to_vec();
        old[16] = 1;
        assert_eq!(first(&old.into(), 10), First::Unknown);
        let mut damaged = batch(10, &[500]).to_vec();
        damaged[61..].fill(0xff);
        assert_eq!(first(&damaged.into(), 10), First::Unknown);
    }
}
