//! Reads dead letters, whose headers name their originals.

use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::str::FromStr;
use std::sync::LazyLock;

use corelog_core::id::Timestamp;
use corelog_core::io::dead_letters::{LEADER_EPOCH_HEADER, TOPIC_ID_HEADER, UNCOMMITTED_HEADER};
use corelog_core::metadata::name;
use corelog_core::record::{BatchHeader, Record};
use serde::{Deserialize, Serialize};

use super::content::Content;
use super::range::LetterRange;
use crate::client::{Cluster, Topic};
use crate::consume::{self, Print, schema_header as last_header};
use crate::failure::Failure;
use crate::group::dead_letters::is_letter_of;

/// What is held in memory before it is sent back.
const CHUNK_LETTERS: u64 = 10_000;
const CHUNK_BYTES: usize = 4 << 20;

/// Where a job was.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Origin {
    /// Empty if no topic can have the name in the letter.
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) offset: i64,
}

/// Orders the letters of a chunk.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Key {
    pub(super) origin: Origin,
    /// The letter's own offset.
    pub(super) letter: i64,
}

/// What a letter says about its original.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Claim {
    /// The letter's timestamp.
    pub(super) written: Timestamp,
    /// `None`, like the epoch, in letters of Apache Kafka and of older brokers.
    pub(super) topic_id: Option<String>,
    pub(super) leader_epoch: Option<i32>,
    /// The [`digest`] of the copy, if there is one.
    pub(super) copy: Option<u64>,
    /// Whether the copy is from a transaction that was open or aborted.
    pub(super) is_uncommitted: bool,
}

#[derive(Debug)]
pub(super) struct Letter {
    pub(super) key: Key,
    pub(super) claim: Claim,
    pub(super) copy: Option<Content>,
}

/// Compares keys and values within one process.
pub(super) fn digest(record: &Record<'_>) -> u64 {
    static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    HASHER.hash_one((record.key, record.value))
}

fn header<T: FromStr>(record: &Record<'_>, name: &str) -> Option<T> {
    str::from_utf8(last_header(record, name)?).ok()?.parse().ok()
}

impl Letter {
    /// `None` unless the record is a dead letter of `group`.
    fn parse(group: &str, record: &Record<'_>) -> Option<Letter> {
        is_letter_of(group, record).then_some(())?;
        let topic: String = header(record, "__dlq.errors.topic")?;
        let origin = Origin {
            topic: if name::check(&topic).is_ok() { topic } else { String::new() },
            partition: header(record, "__dlq.errors.partition")?,
            offset: header(record, "__dlq.errors.offset")?,
        };
        let copy = record.key.or(record.value).map(|_| Content::of_letter(record));
        let topic_id = header::<String>(record, TOPIC_ID_HEADER);
        let claim = Claim {
            written: record.timestamp,
            // No id is so long.
            topic_id: topic_id.map(|id| id.chars().take(32).collect()),
            leader_epoch: header(record, LEADER_EPOCH_HEADER),
            copy: copy.as_ref().map(|_| digest(record)),
            is_uncommitted: last_header(record, UNCOMMITTED_HEADER).is_some(),
        };
        Some(Letter { key: Key { origin, letter: record.offset.0 }, claim, copy })
    }
}

pub(super) struct Chunk {
    /// Sorted by key.
    pub(super) letters: Vec<Letter>,
    /// The offset behind the chunk.
    pub(super) end: i64,
    pub(super) latest: Option<Latest>,
}

/// No batch that was read has a higher leader epoch or timestamp.
#[derive(Clone, Copy)]
pub(super) struct Latest {
    pub(super) epoch: i32,
    pub(super) time: i64,
}

/// The letters of one group in a dead-letter topic.
#[derive(Clone, Copy)]
pub(super) struct Letters<'a> {
    pub(super) group: &'a str,
    pub(super) topic: &'a Topic,
    /// Unless this is empty, other letters are ignored.
    pub(super) only: &'a [LetterRange],
}

impl Letters<'_> {
    /// Passes letters to `take` until that returns `false`.
    pub(super) fn scan(
        self,
        cluster: &mut Cluster,
        partition: i32,
        offsets: Range<i64>,
        mut take: impl FnMut(Letter) -> bool,
    ) -> Result<Option<Latest>, Failure> {
        let is_wanted = |at: i64| {
            let has =
                |it: &LetterRange| it.partition == partition && (it.first..=it.last).contains(&at);
            self.only.is_empty() || self.only.iter().any(has)
        };
        let take = |letter: Letter| !is_wanted(letter.key.letter) || take(letter);
        let mut scan = Scan { group: self.group, take, goes_on: true, latest: None };
        consume::read_range(cluster, self.topic, partition, offsets, &mut scan)?;
        Ok(scan.latest)
    }

    /// The first letters in `offsets`.
    pub(super) fn chunk(
        self,
        cluster: &mut Cluster,
        partition: i32,
        offsets: Range<i64>,
        most: u64,
    ) -> Result<Chunk, Failure> {
        let (mut letters, mut bytes, mut end) = (Vec::new(), 0, offsets.end);
        let latest = self.scan(cluster, partition, offsets, |letter| {
            bytes += letter.copy.as_ref().map_or(0, Content::bytes);
            let is_full =
                letters.len() as u64 + 1 >= most.min(CHUNK_LETTERS) || bytes >= CHUNK_BYTES;
            if is_full {
                end = letter.key.letter + 1;
            }
            letters.push(letter);
            !is_full
        })?;
        letters.sort_by(|one, other| one.key.cmp(&other.key));
        Ok(Chunk { letters, end, latest })
    }
}

struct Scan<'a, F> {
    group: &'a str,
    take: F,
    goes_on: bool,
    latest: Option<Latest>,
}

impl<F: FnMut(Letter) -> bool> Print for Scan<'_, F> {
    fn batch(&mut self, header: &BatchHeader) {
        let (epoch, time) = (header.leader_epoch.0, header.max_timestamp.0);
        let latest = self.latest.get_or_insert(Latest { epoch, time });
        (latest.epoch, latest.time) = (latest.epoch.max(epoch), latest.time.max(time));
    }

    fn record(&mut self, _: i32, record: &Record<'_>) -> Result<bool, Failure> {
        self.goes_on = self.goes_on && Letter::parse(self.group, record).is_none_or(&mut self.take);
        Ok(true)
    }

    fn wants(&self, _: i32) -> bool {
        self.goes_on
    }
}
