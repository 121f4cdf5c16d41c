//! Lag in seconds: the age of the first committed record that a group has not read. Its batch's
//! header usually tells. Aborted batches, markers and batches that compaction has emptied are
//! skipped.

use std::collections::{HashMap, HashSet, VecDeque};
use std::iter;
use std::time::Duration;

use corelog_core::id::{Instant, Offset, ProducerId, Timestamp, TopicPartition};
use corelog_core::io::request::{Fetch, FetchPart, Reader, Reply, Request};
use corelog_core::log::Isolation;
use corelog_core::metadata::Image;
use corelog_core::record::BatchHeader;
use corelog_core::record::batch::HEADER_LEN;
use corelog_core::record::records::first_at_or_after;
use corelog_core::tiered::is_tiered;
use corelog_drive::peek;
use tokio::time::{sleep, timeout};

use super::disk;
use super::groups::{Lag, PartitionLag};
use super::leaders::Leaders;
use super::rotation::Rotation;
use crate::monitor::Shards;

/// How long a scrape reads headers. The next one need not read the same ones again.
const PATIENCE: Duration = Duration::from_secs(2);

/// The pause between two reads of batches that are being downloaded.
const POLL: Duration = Duration::from_millis(25);

/// Bytes that are read at a time once a batch has been skipped.
const SKIP_BYTES: u32 = 64 << 10;

/// Milliseconds after which a batch is looked up again, since compaction may have removed it.
const RECHECK_MS: i64 = 60_000;

/// The same in a tiered topic, which is not compacted, and where a read may be a download.
const TIERED_RECHECK_MS: i64 = 86_400_000;

/// A batch whose records span so many milliseconds is read whole for a group that stands inside it.
const LONG_BATCH_MS: i64 = 1_000;

/// Batches that are asked for at a time.
const AT_ONCE: usize = 32;

/// What a reader finds at an offset.
#[derive(Debug, PartialEq)]
enum Unread {
    Nothing,
    Since(Timestamp),
    /// The record is inside a long batch, and so many bytes must be read for its timestamp.
    Within(usize),
    /// No records before this offset.
    Behind(Offset),
    /// The group is beyond the last stable offset, so it reads uncommitted records.
    Unstable,
    /// The batch is on its way from the object store, for which a fetch waits so long.
    Pending(Duration),
}

/// For the first record that a group has not read.
struct Search<'a> {
    lag: &'a mut PartitionLag,
    at: Offset,
    max_bytes: u32,
    isolation: Isolation,
}

/// The result of a search, as far as it has come.
#[derive(Clone, Copy)]
enum Progress {
    /// The group has no committed record to read before this offset.
    SkippedTo(Offset),
    /// A search from `at` found a batch, at the time `checked`.
    Found { at: Offset, written: Timestamp, checked: Timestamp },
}

/// The searches of the last scrape, by the offset that the group reads next. So a group that stands
/// still causes few reads, and a long aborted transaction is skipped over several scrapes.
#[derive(Default)]
pub(super) struct Ages(HashMap<(TopicPartition, Offset), Progress>);

impl Ages {
    /// Fills in the seconds of partitions and groups. A rotation limits the reads.
    pub(super) async fn fill(
        &mut self,
        shards: &Shards,
        leaders: Option<(&mut Leaders, &Image)>,
        now: Timestamp,
        lag: &mut Lag,
        rotation: Option<&mut Rotation>,
    ) {
        let position = |lag: &PartitionLag| (lag.partition, lag.next);
        let all = Vec::from_iter(lag.partitions.iter().map(position));
        let mut searches = self.resume(now, &mut lag.partitions);
        if let Some(rotation) = rotation {
            let unknown: HashSet<_> = searches.iter().map(|search| position(search.lag)).collect();
            let behind = Vec::from_iter(all.into_iter().map(|one| (one, unknown.contains(&one))));
            let mut chosen = rotation.choose(&behind);
            searches.retain(|search| chosen.remove(&position(search.lag)));
        }
        let (remote, local) = searches.into_iter().partition(|search| search.lag.is_remote);
        let filled = timeout(PATIENCE, async {
            let mut is_complete = self.search_here(shards, now, local).await;
            if let Some((leaders, image)) = leaders {
                is_complete &= self.search_at_leaders(leaders, image, now, remote).await;
            }
            is_complete
        });
        lag.is_complete &= filled.await == Ok(true);
        // Groups at the same position share one read.
        let read = lag.partitions.iter().filter(|one| one.records > 0);
        let read: HashMap<_, _> =
            read.filter_map(|one| Some((position(one), one.seconds?))).collect();
        for partition in &mut lag.partitions {
            partition.seconds = partition.seconds.or(read.get(&position(partition)).copied());
        }
        let mut oldest: HashMap<&str, (f64, u64)> = HashMap::new();
        for partition in lag.partitions.iter().filter(|partition| partition.records > 0) {
            if let Some(seconds) = partition.seconds {
                let (oldest, count) = oldest.entry(&partition.group).or_default();
                (*oldest, *count) = (oldest.max(seconds), *count + 1);
            }
        }
        for group in &mut lag.groups {
            if let Some(&(seconds, count)) = oldest.get(group.group.as_str()) {
                group.seconds = group.seconds.or(Some(seconds));
                group.unknown_ages = group.unknown_ages.saturating_sub(count);
            }
        }
    }

    /// Says whether all batches could be read.
    async fn search_at_leaders(
        &mut self,
        leaders: &mut Leaders,
        image: &Image,
        now: Timestamp,
        mut searches: VecDeque<Search<'_>>,
    ) -> bool {
        let mut is_complete = true;
        while let Some(search) = searches.pop_front() {
            if let Some(unread) = unread_at_leader(leaders, image, &search).await {
                searches.extend(self.advance(search, &unread, now));
            } else {
                self.0.remove(&(search.lag.partition, search.lag.next));
                is_complete = false;
            }
        }
        is_complete
    }

    /// Says whether all batches could be read.
    async fn search_here(
        &mut self,
        shards: &Shards,
        now: Timestamp,
        mut searches: VecDeque<Search<'_>>,
    ) -> bool {
        let mut is_complete = true;
        let (mut pending, mut waited) = (VecDeque::new(), Duration::ZERO);
        while !searches.is_empty() || !pending.is_empty() {
            if searches.is_empty() {
                sleep(POLL).await;
                waited += POLL;
                searches.append(&mut pending);
            }
            let some: Vec<_> = searches.drain(..AT_ONCE.min(searches.len())).collect();
            let requests = some.iter().map(request).collect();
            let Ok(replies) = shards.submit(requests).await else { return false };
            for (search, reply) in some.into_iter().zip(replies) {
                match unread(shards, reply, &search).await {
                    Some(Unread::Pending(wait)) if waited < wait => pending.push_back(search),
                    Some(Unread::Pending(_)) => is_complete = false,
                    Some(unread) => searches.extend(self.advance(search, &unread, now)),
                    None => {
                        self.0.remove(&(search.lag.partition, search.lag.next));
                        is_complete = false;
                    }
                }
            }
        }
        is_complete
    }

    /// Fills in the ages that are known, and returns the searches for the others.
    fn resume<'a>(&mut self, now: Timestamp, all: &'a mut [PartitionLag]) -> VecDeque<Search<'a>> {
        let known = std::mem::take(&mut self.0);
        let mut searches = VecDeque::new();
        for lag in all.iter_mut().filter(|lag| lag.records > 0) {
            let key = (lag.partition, lag.next);
            let progress = known.get(&key).copied().unwrap_or(Progress::SkippedTo(lag.next));
            self.0.insert(key, progress);
            let at = match progress {
                Progress::SkippedTo(at) => at,
                Progress::Found { at, written, checked } => {
                    lag.seconds = age(written, now);
                    let valid_ms = if lag.is_tiered { TIERED_RECHECK_MS } else { RECHECK_MS };
                    if (0..valid_ms).contains(&now.ms_since(checked)) {
                        continue;
                    }
                    at
                }
            };
            let (max_bytes, isolation) = (HEADER_LEN as u32, Isolation::ReadCommitted);
            searches.push_back(Search { lag, at, max_bytes, isolation });
        }
        searches
    }

    /// Records the result of one read. Returns the search if it needs another.
    fn advance<'a>(
        &mut self,
        search: Search<'a>,
        unread: &Unread,
        now: Timestamp,
    ) -> Option<Search<'a>> {
        let (key, at) = ((search.lag.partition, search.lag.next), search.at);
        // An uncommitted batch may be aborted by the next scrape.
        let is_final = search.isolation == Isolation::ReadCommitted;
        let (progress, next) = match *unread {
            Unread::Nothing => {
                search.lag.seconds = Some(0.0);
                (Progress::SkippedTo(at), None)
            }
            Unread::Since(written) => {
                search.lag.seconds = age(written, now);
                (Progress::Found { at, written, checked: now }, None)
            }
            Unread::Behind(at) => {
                (Progress::SkippedTo(at), Some(Search { at, max_bytes: SKIP_BYTES, ..search }))
            }
            Unread::Within(bytes) => {
                // A read that should have brought the whole batch is not repeated.
                let more = u32::try_from(bytes).ok().filter(|bytes| *bytes > search.max_bytes);
                return more.map(|max_bytes| Search { max_bytes, ..search });
            }
            Unread::Pending(_) => return None,
            Unread::Unstable => {
                return Some(Search { isolation: Isolation::ReadUncommitted, ..search });
            }
        };
        if is_final {
            self.0.insert(key, progress);
        }
        next
    }
}

fn age(written: Timestamp, now: Timestamp) -> Option<f64> {
    (written.0 >= 0).then(|| now.ms_since(written).max(0) as f64 / 1e3)
}

/// Its reply says where the batches are; none of them is read.
fn request(search: &Search<'_>) -> Request {
    let Search { at: offset, max_bytes, isolation, .. } = *search;
    let partition = search.lag.partition;
    let part = FetchPart {
        partition,
        offset,
        max_bytes,
        epoch: None,
        last_epoch: None,
        log_start: Default::default(),
    };
    Request::Fetch(Fetch {
        max_bytes,
        min_bytes: 0,
        deadline: Instant::default(),
        isolation,
        parts: [part].into(),
        reader: Reader::AnyReplica { rack: None },
    })
}

async fn unread(shards: &Shards, reply: Reply, search: &Search<'_>) -> Option<Unread> {
    let Reply::Fetch(mut results) = reply else { return None };
    let fetched = results.pop()?.ok()?;
    if search.isolation == Isolation::ReadCommitted && search.lag.next > fetched.last_stable {
        return Some(Unread::Unstable);
    }
    if let Some(ms) = fetched.pending_ms {
        return Some(Unread::Pending(Duration::from_millis(ms.into())));
    }
    if fetched.is_empty() {
        return Some(Unread::Nothing);
    }
    let (identity, most, at) = (shards.identity.clone(), search.max_bytes as usize, search.at);
    let (pieces, aborted) = (fetched.pieces, fetched.aborted);
    disk::call(move || unread_in(&peek(&identity, &pieces, most).ok()?, at, aborted)).await
}

async fn unread_at_leader(
    leaders: &mut Leaders,
    image: &Image,
    search: &Search<'_>,
) -> Option<Unread> {
    let Search { at, max_bytes, isolation, .. } = *search;
    let data = leaders.fetch(image, (search.lag.partition, at), max_bytes, isolation).await?;
    if isolation == Isolation::ReadCommitted && search.lag.next.0 > data.last_stable_offset {
        return Some(Unread::Unstable);
    }
    let bytes = data.records.as_ref().and_then(|records| records.as_bytes());
    let Some(bytes) = bytes.filter(|bytes| !bytes.is_empty()) else {
        // Remote records may be on their way.
        let topic = image.topic_by_id(search.lag.partition.topic)?;
        return (!is_tiered(topic) || at.0 >= data.last_stable_offset).then_some(Unread::Nothing);
    };
    let aborted = data.aborted_transactions.iter().flatten();
    let aborted = aborted.map(|one| (ProducerId(one.producer_id), Offset(one.first_offset)));
    let (bytes, aborted) = (bytes.clone(), aborted.collect());
    disk::call(move || unread_in(&bytes, at, aborted)).await
}

/// As [`first_unread`], but looks into a long batch if `bytes` have all of it. That may decompress
/// the batch, so it is not for the control thread.
fn unread_in(bytes: &[u8], offset: Offset, aborted: Vec<(ProducerId, Offset)>) -> Option<Unread> {
    let found = first_unread(headers(bytes), offset, aborted)?;
    let Unread::Within(len) = found else { return Some(found) };
    let earlier = headers(bytes).take_while(|header| header.next_offset() <= offset);
    let start: usize = earlier.map(|header| header.total_len()).sum();
    let Some(batch) = bytes.get(start..start + len) else {
        return Some(Unread::Within(start + len));
    };
    let header = BatchHeader::parse(batch).ok()?;
    Some(match first_at_or_after(&header, batch, Timestamp(i64::MIN), offset).ok()? {
        Some((_, written)) => Unread::Since(written),
        // Compaction has removed the rest of the batch.
        None => Unread::Behind(header.next_offset()),
    })
}

fn headers(mut rest: &[u8]) -> impl Iterator<Item = BatchHeader> {
    iter::from_fn(move || {
        let header = BatchHeader::parse(rest).ok()?;
        rest = rest.get(header.total_len()..).unwrap_or_default();
        Some(header)
    })
}

/// Finds the first batch with records to read from `offset` on. `aborted` has the producer and the
/// first offset of each aborted transaction that ends there or later.
fn first_unread(
    headers: impl Iterator<Item = BatchHeader>,
    offset: Offset,
    mut aborted: Vec<(ProducerId, Offset)>,
) -> Option<Unread> {
    let mut end = None;
    for header in headers.filter(|header| header.next_offset() > offset) {
        let covers = |(producer, first): &(ProducerId, Offset)| {
            *producer == header.producer_id && *first <= header.base_offset
        };
        let is_aborted = header.is_transactional() && aborted.iter().any(covers);
        if header.is_control() {
            aborted.retain(|transaction| !covers(transaction));
        } else if header.record_count > 0 && !is_aborted {
            // A delete horizon takes the place of the first record's timestamp.
            let first = header.delete_horizon().is_none().then(|| header.timestamp_of(0));
            let is_long = first.is_none_or(|at| header.max_timestamp.ms_since(at) >= LONG_BATCH_MS);
            return Some(match header.base_offset < offset && is_long {
                true => Unread::Within(header.total_len()),
                false => Unread::Since(first.unwrap_or(header.max_timestamp)),
            });
        }
        end = Some(header.next_offset());
    }
    end.map(Unread::Behind)
}

#[cfg(test)]
mod tests {
    use corelog_core::record::{BatchBuilder, Codec, NewRecord};

    use super::*;

    /// The header of a batch of producer 7 whose timestamp is its offset: `p` is plain, `t`
    /// transactional, `m` a marker, `e` emptied by compaction. A space is a gap.
    fn header((offset, kind): (i64, char)) -> Option<BatchHeader> {
        let mut batch = BatchBuilder::new(Codec::None);
        batch.append(NewRecord { timestamp: Timestamp(offset), ..NewRecord::default() });
        let mut header = BatchHeader::parse(&batch.build().expect("a batch")).expect("a header");
        (header.base_offset, header.producer_id) = (Offset(offset), ProducerId(7));
        match kind {
            'p' => {}
            't' => header.attributes = header.attributes.transactional(),
            'm' => header.attributes = header.attributes.transactional().control(),
            'e' => header.record_count = 0,
            _ => return None,
        }
        Some(header)
    }

    #[test]
    fn a_group_that_stands_still_causes_one_download_a_day() {
        let (partition, next, zero) = (TopicPartition::METADATA, Offset(0), Timestamp(0));
        for (is_tiered, now, reads) in [
            (false, RECHECK_MS - 1, 0),
            (false, RECHECK_MS, 1),
            (true, TIERED_RECHECK_MS - 1, 0),
            (true, TIERED_RECHECK_MS, 1),
        ] {
            let found = Progress::Found { at: next, written: zero, checked: zero };
            let mut ages = Ages(HashMap::from([((partition, next), found)]));
            let mut lags = [PartitionLag {
                group: "g".into(),
                topic: "t".into(),
                partition,
                committed: next,
                next,
                is_remote: false,
                is_tiered,
                records: 1,
                seconds: None,
            }];
            assert_eq!(ages.resume(Timestamp(now), &mut lags).len(), reads, "{is_tiered} {now}");
            assert!(lags[0].seconds.is_some());
        }
    }

    #[test]
    fn batches_without_committed_records_are_skipped() {
        let since = |offset| Some(Unread::Since(Timestamp(offset)));
        let behind = |offset| Some(Unread::Behind(Offset(offset)));
        for (log, aborted, expected) in [
            ("  p", &[][..], since(2)),
            ("e m", &[], behind(3)),
            ("ttm", &[(7, 0)], behind(3)),
            ("tmtm", &[(7, 0)], since(2)),
            ("tmtm", &[(7, 2)], since(0)),
            ("tmtm", &[(7, 0), (7, 2)], behind(4)),
            ("tm", &[(8, 0)], since(0)),
            ("tpm", &[(7, 0)], since(1)),
            ("", &[], None),
        ] {
            let headers = (0..).zip(log.chars()).filter_map(header);
            let aborted = aborted.iter().map(|(id, first)| (ProducerId(*id), Offset(*first)));
            assert_eq!(first_unread(headers, Offset(0), aborted.collect()), expected, "{log:?}");
        }
    }
}
