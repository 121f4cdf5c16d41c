//! Reads what a partition has at the offsets that dead letters name.

use std::collections::BTreeMap;
use std::ops::Range;

use corelog_client::isolation::Isolation;
use corelog_core::id::{ProducerId, Timestamp};
use corelog_core::mirror;
use corelog_core::record::{BatchHeader, Codec, Record};
use corelog_wire::error_code::ErrorCode;

use super::content::Content;
use super::letters::{Letter, digest};
use super::position::Stamp;
use crate::client::{Cluster, LATEST, Resource, Topic};
use crate::consume::{self, Print};
use crate::failure::Failure;
use crate::group::dead_letters::extents;

/// Originals that are at most so many offsets apart are read in one go.
const NEAR: i64 = 1000;

/// Bytes of originals after which a page takes no further one.
const PAGE_BYTES: usize = 4 << 20;

/// A restore raises leader epochs by 100,000. Elections do not get halfway there.
const RESTORED_EPOCHS: i32 = 50_000;

/// Whether a restore lies between two leader epochs of a partition.
pub(super) fn is_restored(before: i32, after: i32) -> bool {
    after.saturating_sub(before) >= RESTORED_EPOCHS
}

/// What is at an offset.
#[derive(Debug)]
pub(super) enum Found {
    Record(Original),
    /// Retention or compaction has removed whatever was there.
    Deleted,
    /// The log has not reached the offset, or has a transaction marker there.
    Nothing,
}

#[derive(Debug)]
pub(super) struct Original {
    pub(super) content: Content,
    pub(super) digest: u64,
    pub(super) timestamp: Timestamp,
    pub(super) leader_epoch: i32,
    pub(super) outcome: Outcome,
}

/// The outcome of a record's transaction. A record without one counts as committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Committed,
    Aborted,
    /// The record is not below the last stable offset.
    Undecided,
}

/// A partition that the group reads, or one of its dead-letter topic.
pub(super) struct Source<'a> {
    pub(super) topic: &'a Topic,
    pub(super) partition: i32,
    pub(super) log: Range<i64>,
}

impl<'a> Source<'a> {
    pub(super) fn open(
        cluster: &mut Cluster,
        topic: &'a Topic,
        partition: i32,
    ) -> Result<Source<'a>, Failure> {
        let log = extents(cluster, topic, &[partition])?.remove(&partition).unwrap_or_default();
        Ok(Source { topic, partition, log })
    }

    /// What is at the offsets of the first of these sorted letters, and of at least one.
    pub(super) fn page(
        &self,
        cluster: &mut Cluster,
        letters: &[Letter],
    ) -> Result<BTreeMap<i64, Found>, Failure> {
        let unread = |offset| match (0..self.log.end).contains(&offset) {
            true => (offset, Found::Deleted),
            false => (offset, Found::Nothing),
        };
        let found = letters.iter().map(|letter| unread(letter.key.origin.offset)).collect();
        let mut page = Page { found, header: None, bytes: 0 };
        let kept = Vec::from_iter(page.found.keys().copied().filter(|at| self.log.contains(at)));
        self.read(cluster, &kept, &mut page)?;
        cluster.set_isolation(Isolation::ReadCommitted);
        let decided = self.decide(cluster, &mut page.found);
        cluster.set_isolation(Isolation::ReadUncommitted);
        decided?;
        // A read that is retried follows the topic's name.
        match cluster.topic(&self.topic.name)?.id == self.topic.id {
            true => Ok(page.found),
            false => Err(Failure::Declined(format!(
                "topic `{}` was created again during the redrive; run the command again",
                self.topic.name
            ))),
        }
    }

    /// A stable record that `read_committed` omits is aborted.
    fn decide(
        &self,
        cluster: &mut Cluster,
        page: &mut BTreeMap<i64, Found>,
    ) -> Result<(), Failure> {
        let undecided = page.iter_mut().filter_map(|(offset, found)| match found {
            Found::Record(Original { outcome: outcome @ Outcome::Undecided, .. }) => {
                Some((*offset, outcome))
            }
            _ => None,
        });
        let mut outcomes = BTreeMap::from_iter(undecided);
        if outcomes.is_empty() {
            return Ok(());
        }
        let stable = cluster.offsets(self.topic, &[self.partition], LATEST)?[&self.partition];
        outcomes.retain(|offset, _| Some(*offset) < stable);
        outcomes.values_mut().for_each(|outcome| **outcome = Outcome::Aborted);
        let offsets = Vec::from_iter(outcomes.keys().copied());
        self.read(cluster, &offsets, &mut Visible(outcomes))
    }

    fn read(
        &self,
        cluster: &mut Cluster,
        offsets: &[i64],
        to: &mut impl Print,
    ) -> Result<(), Failure> {
        for run in offsets.chunk_by(|one, next| next - one <= NEAR) {
            if to.wants(self.partition) {
                let offsets = run[0]..run[run.len() - 1] + 1;
                consume::read_range(cluster, self.topic, self.partition, offsets, to)?;
            }
        }
        Ok(())
    }

    /// The first timestamp in the log's first batch.
    pub(super) fn first_timestamp(
        &self,
        cluster: &mut Cluster,
    ) -> Result<Option<Timestamp>, Failure> {
        Ok(self.find_batch(cluster, 0, |_| true)?.map(|header| header.timestamp_of(0)))
    }

    /// Whether a mirror has copied the topic from another cluster, where it had another id.
    pub(super) fn was_mirrored(&self, cluster: &mut Cluster) -> Result<bool, Failure> {
        let configs = match cluster.configs(&Resource::topic(&self.topic.name)) {
            Err(failure) if failure.has_code(ErrorCode::TopicAuthorizationFailed) => {
                return Err(Failure::Declined(format!(
                    "a dead letter names another id of topic `{}`, and only the topic's configs \
                     tell whether a mirror has copied it; grant DESCRIBE_CONFIGS on the topic",
                    self.topic.name
                )));
            }
            configs => configs?,
        };
        let source = configs.iter().find(|config| config.name == mirror::SOURCE);
        Ok(source.and_then(|config| config.text()).is_some_and(|text| !text.is_empty()))
    }

    /// Whether the log has the batch with this stamp, also as a restore's or a mirror's copy.
    pub(super) fn has(&self, cluster: &mut Cluster, stamp: Stamp) -> Result<bool, Failure> {
        let is_wanted = |header: &BatchHeader| {
            let producer = ProducerId(stamp.producer_id);
            [producer, producer.mirrored()].contains(&header.producer_id)
                && header.base_sequence.0 == stamp.sequence
        };
        Ok(self.find_batch(cluster, stamp.from, is_wanted)?.is_some())
    }

    /// The first offset below `end` that was written after this leader epoch and this time.
    pub(super) fn divergence(
        &self,
        cluster: &mut Cluster,
        (epoch, time): (i32, Option<i64>),
        end: i64,
    ) -> Result<Option<i64>, Failure> {
        let is_later = |header: &BatchHeader| {
            header.leader_epoch.0 > epoch
                && match time {
                    Some(time) => header.max_timestamp.0 > time,
                    None => !is_restored(epoch, header.leader_epoch.0),
                }
        };
        let last = self.find_batch(cluster, end.min(self.log.end) - 1, |_| true)?;
        if last.is_some_and(|header| !is_later(&header)) {
            return Ok(None);
        }
        let first = self.find_batch(cluster, 0, is_later)?;
        Ok(first.map(|header| header.base_offset.0.max(self.log.start)).filter(|at| *at < end))
    }

    fn find_batch(
        &self,
        cluster: &mut Cluster,
        from: i64,
        is_wanted: impl Fn(&BatchHeader) -> bool,
    ) -> Result<Option<BatchHeader>, Failure> {
        let offsets = from.max(self.log.start).min(self.log.end)..self.log.end;
        let mut search = Search { is_wanted, found: None };
        consume::read_range(cluster, self.topic, self.partition, offsets, &mut search)?;
        Ok(search.found)
    }
}

/// Picks the originals from a scan.
struct Page {
    found: BTreeMap<i64, Found>,
    /// Of the batch that is being read.
    header: Option<BatchHeader>,
    bytes: usize,
}

impl Print for Page {
    fn batch(&mut self, header: &BatchHeader) {
        self.header = Some(*header);
        if header.is_control() {
            self.found.entry(header.base_offset.0).and_modify(|found| *found = Found::Nothing);
        }
    }

    fn record(&mut self, _: i32, record: &Record<'_>) -> Result<bool, Failure> {
        let Some(found) = self.found.get_mut(&record.offset.0) else { return Ok(false) };
        let header = self.header.expect("a record follows the header of its batch");
        let content = Content::of(record, header.codec().unwrap_or(Codec::None));
        self.bytes += content.bytes();
        *found = Found::Record(Original {
            content,
            digest: digest(record),
            timestamp: record.timestamp,
            leader_epoch: header.leader_epoch.0,
            outcome: if header.is_transactional() {
                Outcome::Undecided
            } else {
                Outcome::Committed
            },
        });
        if self.bytes >= PAGE_BYTES {
            self.found.retain(|offset, _| *offset <= record.offset.0);
        }
        Ok(true)
    }

    fn wants(&self, _: i32) -> bool {
        self.bytes < PAGE_BYTES
    }
}

/// Marks the records that a scan sees as committed.
struct Visible<'a>(BTreeMap<i64, &'a mut Outcome>);

impl Print for Visible<'_> {
    fn record(&mut self, _: i32, record: &Record<'_>) -> Result<bool, Failure> {
        self.0.entry(record.offset.0).and_modify(|outcome| **outcome = Outcome::Committed);
        Ok(false)
    }
}

struct Search<F> {
    is_wanted: F,
    found: Option<BatchHeader>,
}

impl<F: Fn(&BatchHeader) -> bool> Print for Search<F> {
    fn batch(&mut self, header: &BatchHeader) {
        self.found = self.found.or(Some(*header).filter(&self.is_wanted));
    }

    fn record(&mut self, _: i32, _: &Record<'_>) -> Result<bool, Failure> {
        Ok(false)
    }

    fn wants(&self, _: i32) -> bool {
        self.found.is_none()
    }
}
