//! The job that makes batches for a share group's dead-letter topic (KIP-1191), and the notices
//! about such a topic.

use std::borrow::Cow;
use std::iter::Peekable;
use std::sync::Arc;

use bytes::Bytes;

use crate::id::{Offset, Timestamp, TopicPartition};
use crate::io::share::{DeadLetters, DeadRange};
use crate::record::batch::HEADER_LEN;
use crate::record::{
    BatchBuilder, BatchHeader, Codec, NewRecord, Record, Records, Validated, split, validate,
};
use crate::share::settings::LetterRules;

/// Bytes after which a batch takes no further record.
const BATCH_BYTES: usize = 1 << 20;

/// Bytes to which a source batch may expand. The records of a larger one are not copied.
const MAX_EXPANDED_BYTES: u64 = 64 << 20;

/// The most bytes of a record besides its key, its value and the text of its headers.
const RECORD_OVERHEAD: usize = 64;

/// The most bytes of a copied header besides its name and its value.
const HEADER_OVERHEAD: usize = 10;

/// The header with the id of the record's topic. Kafka's letters lack this and the next two.
pub const TOPIC_ID_HEADER: &str = "__corelog.topic.id";
/// The header with the leader epoch of the record's partition when the letter was written.
pub const LEADER_EPOCH_HEADER: &str = "__corelog.leader.epoch";
/// The header of a copy whose transaction is not known to be committed.
pub const UNCOMMITTED_HEADER: &str = "__corelog.uncommitted";

/// Whether a header describes a letter. A letter's other headers are copies of its record's.
#[must_use]
pub fn is_letter_header(name: &[u8]) -> bool {
    name.starts_with(b"__dlq.errors.") || name.starts_with(b"__corelog.")
}

/// The headers of a record that its copy has.
fn copied_headers(record: Record<'_>) -> impl Iterator<Item = (Cow<'_, str>, Option<&[u8]>)> {
    let own = record.headers.filter(|(name, _)| !is_letter_header(name));
    own.map(|(name, value)| (String::from_utf8_lossy(name), value))
}

/// The most bytes that a record's copy adds to its letter.
fn copy_bytes(record: Record<'_>) -> usize {
    let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let headers = copied_headers(record).map(|(name, it)| HEADER_OVERHEAD + name.len() + len(it));
    len(record.key) + len(record.value) + headers.sum::<usize>()
}

impl DeadLetters {
    fn is_uncommitted(&self, batch: &BatchHeader) -> bool {
        let offset = batch.last_offset();
        let mut own = self.aborted.iter().filter(|one| one.producer == batch.producer_id);
        batch.is_transactional()
            && (!self.stable.contains(&offset)
                || own.any(|it| (it.first..it.last).contains(&offset)))
    }

    /// Each offset from `from` on, with its range.
    pub(crate) fn offsets(&self, from: Offset) -> impl Iterator<Item = (Offset, DeadRange)> + '_ {
        self.ranges.iter().flat_map(move |range| {
            (range.first.0.max(from.0)..=range.last.0).map(|offset| (Offset(offset), *range))
        })
    }
}

/// A batch for a partition that another broker leads.
#[derive(Clone, Debug)]
pub struct RemoteAppend {
    /// The name of the partition's topic.
    pub topic: Arc<str>,
    /// The partition.
    pub partition: TopicPartition,
    /// One batch.
    pub batch: Bytes,
}

/// A condition of a dead-letter topic that an operator should know of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetterNotice {
    /// The share group.
    pub group: Arc<str>,
    /// Its dead-letter topic.
    pub topic: Arc<str>,
    /// The condition.
    pub fault: DeadLetterFault,
}

/// Why dead letters are late or incomplete. A record waits until its letter is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeadLetterFault {
    /// The topic is missing, and the broker is to create it. The records wait.
    ToBeCreated,
    /// The write has failed for this reason, and is repeated.
    Delayed(String),
    /// Letters are written without copies, since their records are too large or unreadable, or the
    /// topic validates schemas.
    NotCopied,
    /// The topic is missing, and the broker may not create it.
    Missing,
    /// No topic can have the name.
    InvalidName,
    /// The name lacks this required prefix, or is that of an internal topic.
    WrongPrefix(Arc<str>),
    /// The topic's config does not allow dead letters.
    NotEnabled,
    /// With its present configs, the topic does not take the next letter.
    Refused,
}

impl DeadLetterFault {
    /// The cause and the remedy, if the letters wait until an operator changes a config.
    #[must_use]
    pub fn misconfiguration(&self) -> Option<(String, &'static str)> {
        const RENAME: &str = "correct the group's errors.deadletterqueue.topic.name";
        let (cause, remedy) = match self {
            Self::ToBeCreated | Self::Delayed(_) | Self::NotCopied => return None,
            Self::Missing => (
                "the topic does not exist",
                "correct the group's errors.deadletterqueue.topic.name, or create the topic with \
                 errors.deadletterqueue.group.enable=true",
            ),
            Self::InvalidName => ("no topic can have this name", RENAME),
            Self::WrongPrefix(prefix) => {
                let cause = format!(
                    "the name must begin with {prefix:?} (the brokers' \
                     errors.deadletterqueue.topic.name.prefix), and not with \"__\""
                );
                return Some((cause, RENAME));
            }
            Self::NotEnabled => (
                "the topic does not allow dead letters",
                "set errors.deadletterqueue.group.enable=true on the topic",
            ),
            Self::Refused => (
                "the topic refuses the next letter",
                "raise the topic's max.message.bytes, or set its cleanup.policy to delete: a \
                 compacted topic takes only copies of records with keys",
            ),
        };
        Some((cause.to_owned(), remedy))
    }
}

/// Makes the next batch of some dead letters.
#[derive(Debug)]
pub struct BuildLetters {
    pub(crate) letters: Arc<DeadLetters>,
    /// The name of the records' topic.
    pub(crate) source: Arc<str>,
    /// The first offset that earlier batches lack.
    pub(crate) from: Offset,
    pub(crate) rules: LetterRules,
    /// Whether the first letter may be large: see [`LetterRules::for_large`].
    pub(crate) tries_large: bool,
    pub(crate) now: Timestamp,
}

/// The result of [`BuildLetters`].
#[derive(Clone, Debug)]
pub struct LetterBatch {
    /// As a producer sends it; `None` if the topic does not take the first letter.
    pub(crate) batch: Option<(Validated, Bytes)>,
    /// The offset behind its last source record.
    pub(crate) next: Offset,
    /// Whether a record that was to be copied has only its headers.
    pub(crate) lacks_copies: bool,
    /// Whether it is a large letter, which a leader may refuse for its copy.
    pub(crate) is_large: bool,
}

/// What is known of an offset in a source batch.
#[derive(Clone, Copy)]
struct Original<'a> {
    /// The record, if it exists and may be copied.
    record: Option<Record<'a>>,
    header: &'a BatchHeader,
    is_uncommitted: bool,
}

/// A batch that is being made.
struct Draft<'a> {
    job: &'a BuildLetters,
    builder: BatchBuilder,
    tries_large: bool,
    /// The rules of a large letter, which has a batch of its own.
    large: Option<LetterRules>,
    next: Offset,
    lacks_copies: bool,
}

impl BuildLetters {
    /// Takes records while they fit and the topic takes them. Holds one decompressed batch at most.
    pub(crate) fn run(&self) -> LetterBatch {
        match self.build(self.tries_large) {
            LetterBatch { batch: None, is_large: true, .. } => self.build(false),
            built => built,
        }
    }

    fn build(&self, tries_large: bool) -> LetterBatch {
        let (builder, next) = (new_builder(&self.rules), self.from);
        let mut draft =
            Draft { job: self, builder, tries_large, large: None, next, lacks_copies: false };
        let mut offsets = self.letters.offsets(self.from).peekable();
        let source = Bytes::from(self.letters.batches.concat());
        let has_room = split(&source)
            .map_while(Result::ok)
            .all(|(header, batch)| draft.copy(&header, &batch, &mut offsets));
        if has_room {
            offsets.all(|(offset, range)| draft.add(offset, range, None));
        }
        let Draft { builder, large, next, lacks_copies, .. } = draft;
        let (is_large, rules) = (large.is_some(), large.as_ref().unwrap_or(&self.rules));
        if builder.count() == 0 {
            return LetterBatch { batch: None, next, lacks_copies, is_large };
        }
        let batch = builder.build().expect("a batch of dead letters is far below 2 GiB");
        let batch = validate(&batch, &rules.batch, self.now).ok().map(|facts| (facts, batch));
        LetterBatch { batch, next, lacks_copies, is_large }
    }
}

fn new_builder(rules: &LetterRules) -> BatchBuilder {
    BatchBuilder::new(rules.codec.unwrap_or(Codec::None))
}

impl Draft<'_> {
    /// Adds the offsets up to the end of a source batch. Returns whether they have all fitted.
    fn copy(
        &mut self,
        header: &BatchHeader,
        batch: &[u8],
        offsets: &mut Peekable<impl Iterator<Item = (Offset, DeadRange)>>,
    ) -> bool {
        let is_covered = |(offset, _): &(Offset, DeadRange)| *offset <= header.last_offset();
        if header.is_control() || !offsets.peek().is_some_and(is_covered) {
            return true;
        }
        let opened = Records::open(header, batch, MAX_EXPANDED_BYTES).ok();
        let mut records = opened.iter().flat_map(|all| all.iter().map_while(Result::ok)).peekable();
        let is_uncommitted = self.job.letters.is_uncommitted(header);
        while let Some((offset, range)) = offsets.next_if(is_covered) {
            while records.next_if(|record| record.offset < offset).is_some() {}
            let record = records.next_if(|record| record.offset == offset);
            let record = record.filter(|_| !self.job.rules.validates_schemas);
            if !self.add(offset, range, Some(Original { record, header, is_uncommitted })) {
                return false;
            }
        }
        true
    }

    /// Adds one dead letter, unless the batch is full or the topic would refuse the letter.
    fn add(&mut self, offset: Offset, range: DeadRange, original: Option<Original<'_>>) -> bool {
        let BuildLetters { letters, source, rules, now, .. } = self.job;
        let max_bytes = rules.max_uncompressed_bytes();
        // Readers of Kafka's dead letters may compare these texts.
        let message = match range.is_rejected {
            true => "Offset rejected by client.",
            false => "Offset delivery count exceeded the threshold.",
        };
        let numbers = [letters.key.partition.index.0.into(), offset.0, range.delivery_count.into()];
        let [partition, number, count] = numbers.map(|number: i64| number.to_string());
        let (id, epoch) =
            (letters.key.partition.topic.to_string(), letters.leader_epoch.0.to_string());
        let mut headers = vec![
            ("__dlq.errors.topic", &**source),
            ("__dlq.errors.partition", partition.as_str()),
            ("__dlq.errors.offset", number.as_str()),
            ("__dlq.errors.group", &*letters.key.group),
            ("__dlq.errors.delivery.count", count.as_str()),
            ("__dlq.errors.message", message),
            (TOPIC_ID_HEADER, id.as_str()),
            (LEADER_EPOCH_HEADER, epoch.as_str()),
        ];
        let is_uncommitted = original.is_some_and(|it| it.is_uncommitted);
        headers.extend(is_uncommitted.then_some((UNCOMMITTED_HEADER, "true")));
        let text_bytes: usize = headers.iter().map(|(name, text)| name.len() + text.len()).sum();
        let record = original.and_then(|it| it.record);
        let bytes = RECORD_OVERHEAD + text_bytes + record.map_or(0, copy_bytes);
        let is_large = record.is_some() && HEADER_LEN + bytes > max_bytes;
        let is_full = self.builder.uncompressed_len() + bytes > BATCH_BYTES.min(max_bytes);
        if self.builder.count() > 0 && (is_full || is_large || self.large.is_some()) {
            return false;
        }
        let record = record.filter(|_| !is_large || self.tries_large);
        if let Some(Original { header, .. }) = original.filter(|_| is_large && self.tries_large) {
            self.builder = new_builder(self.large.insert(rules.for_large(header)));
        }
        let copied = Vec::from_iter(record.into_iter().flat_map(copied_headers));
        let own = headers.iter().map(|(name, it)| (*name, Some(it.as_bytes())));
        let headers = Vec::from_iter(copied.iter().map(|(name, it)| (&**name, *it)).chain(own));
        let (key, value) = record.map_or((None, None), |record| (record.key, record.value));
        if rules.batch.compacted && key.is_none() {
            return false;
        }
        self.builder.append(NewRecord { timestamp: *now, key, value, headers: &headers });
        self.lacks_copies |= letters.config.copies_record && record.is_none();
        self.next = offset.plus(1);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::LeaderEpoch;
    use crate::record::Rules;
    use crate::share::ShareKey;
    use crate::share::settings::DeadLetterConfig;

    const LIMIT: usize = 2_000;
    const ANY: usize = usize::MAX;

    /// The letters of a small record, one of `len` bytes, and another small one.
    fn letters(len: usize, codec: Codec) -> Arc<DeadLetters> {
        let batches = (0..).zip([1, len, 1]).map(|(offset, len)| {
            let mut builder = BatchBuilder::new(codec).base_offset(Offset(offset));
            builder.append(NewRecord { value: Some(&vec![7; len]), ..NewRecord::default() });
            builder.build().expect("it is small")
        });
        let (topic, prefix, first, last) = ("dlq.t".into(), "dlq.".into(), Offset(0), Offset(2));
        Arc::new(DeadLetters {
            key: ShareKey { group: "g".into(), partition: TopicPartition::default() },
            leader_epoch: LeaderEpoch(0),
            config: DeadLetterConfig { topic, copies_record: true, prefix, creates_topic: false },
            ranges: vec![DeadRange { first, last, delivery_count: 1, is_rejected: true }],
            batches: batches.collect(),
            stable: first..last.plus(1),
            aborted: Vec::new(),
        })
    }

    #[test]
    fn a_record_that_its_topic_has_taken_is_copied_unless_a_config_or_a_leader_forbids_it() {
        // The record's size and codec; the dead-letter topic's own limit and codec; and whether a
        // leader takes large letters.
        for case @ (len, sent, ceiling, codec, tries_large, is_copied) in [
            (1_000, Codec::None, LIMIT, None, false, true),
            (1_900, Codec::None, ANY, None, true, true),
            (9_000, Codec::None, ANY, None, true, true),
            (90_000, Codec::Lz4, ANY, None, true, true),
            (90_000, Codec::Lz4, LIMIT, None, true, true),
            (90_000, Codec::Lz4, ANY, Some(Codec::None), true, false),
            (1_900, Codec::None, LIMIT, None, true, false),
            (1_900, Codec::None, ANY, None, false, false),
        ] {
            let batch = Rules { max_batch_bytes: LIMIT, ..Rules::default() };
            let rules = LetterRules { batch, codec, ceiling, validates_schemas: false };
            let (letters, source) = (letters(len, sent), "t".into());
            let (from, now) = (Offset(0), Timestamp(0));
            let mut job = BuildLetters { letters, source, from, rules, tries_large, now };
            let (mut found, mut is_reported) = (Vec::new(), false);
            while job.from <= Offset(2) {
                let built = job.run();
                let (facts, batch) = built.batch.expect("the topic takes a letter");
                assert!(batch.len() <= if built.is_large { ceiling } else { LIMIT }, "{case:?}");
                let records = Records::open(&facts.header, &batch, 1 << 20).expect("it is valid");
                found.extend(records.iter().flatten().map(|it| it.value.map(<[u8]>::len)));
                (job.from, is_reported) = (built.next, is_reported || built.lacks_copies);
            }
            assert_eq!(found, [Some(1), is_copied.then_some(len), Some(1)], "{case:?}");
            assert_eq!(is_reported, !is_copied, "{case:?}");
        }
    }
}
