//! Writes the records of dead letters to their partitions again.

use std::borrow::Cow;
use std::collections::BTreeMap;

use corelog_client::blocking::{Sender, producer_id};
use corelog_client::produce::{Acks, Batches, record_len};
use corelog_core::id::{ProducerEpoch, ProducerId};
use corelog_core::record::{Codec, NewRecord, Record};

use super::letters::Letters;
use crate::client::{Cluster, Topic};
use crate::clock;
use crate::consume::{self, Print};
use crate::failure::Failure;
use crate::group::dead_letters::extents;

/// Originals that are at most so many offsets apart are read in one go.
const NEAR: i64 = 1000;

/// The producer of one redrive. It has connections of its own, since it writes during a read.
pub(super) struct Resender {
    sender: Sender<Failure>,
    /// By topic, so that each keeps its sequences.
    batches: BTreeMap<String, Batches>,
    producer: Option<(ProducerId, ProducerEpoch)>,
}

impl Resender {
    pub(super) fn new(mut cluster: Cluster, topic: Topic) -> Result<Resender, Failure> {
        // The sender needs the addresses, and the producer id the number of brokers.
        cluster.brokers()?;
        let id = producer_id(&mut cluster, Acks::All)?;
        Ok(Resender {
            sender: Sender { cluster, topic, acks: Acks::All, is_idempotent: id.is_some() },
            batches: BTreeMap::new(),
            producer: id,
        })
    }

    /// Writes each original, which has its headers, or else the letter's copy. Returns how many
    /// letters have neither.
    pub(super) fn resend(
        &mut self,
        cluster: &mut Cluster,
        topic: &Topic,
        partition: i32,
        letters: Letters,
    ) -> Result<u64, Failure> {
        if self.sender.topic.name != topic.name {
            self.sender.topic = topic.clone();
        }
        let log = extents(cluster, topic, &[partition])?.remove(&partition).unwrap_or_default();
        let kept: Vec<i64> = letters.keys().copied().filter(|at| log.contains(at)).collect();
        let mut originals = Originals { resender: self, letters };
        for run in kept.chunk_by(|one, next| next - one <= NEAR) {
            let offsets = run[0]..run[run.len() - 1] + 1;
            consume::read_range(cluster, topic, partition, offsets, &mut originals)?;
        }
        let (left, mut lost) = (originals.letters, 0);
        for copy in left.values() {
            match copy.is_empty() {
                true => lost += 1,
                false => self.add(partition, copy.key.as_deref(), copy.value.as_deref(), &[])?,
            }
        }
        self.flush()?;
        Ok(lost)
    }

    /// With a new timestamp, or retention could delete the record before a worker sees it.
    fn add(
        &mut self,
        partition: i32,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[(&str, Option<&[u8]>)],
    ) -> Result<(), Failure> {
        let record = NewRecord { timestamp: clock::now(), key, value, headers };
        if !self.open_batches().has_room(partition, record_len(&record)) {
            self.flush()?;
        }
        self.open_batches().add(partition, record);
        Ok(())
    }

    fn open_batches(&mut self) -> &mut Batches {
        let entry = self.batches.entry(self.sender.topic.name.clone());
        entry.or_insert_with(|| Batches::new(Codec::None, self.producer))
    }

    fn flush(&mut self) -> Result<(), Failure> {
        let batches = self.open_batches().take()?;
        self.sender.send(batches).map(drop)
    }
}

/// Picks the originals from a scan, and removes their letters.
struct Originals<'a> {
    resender: &'a mut Resender,
    letters: Letters,
}

impl Print for Originals<'_> {
    fn record(&mut self, partition: i32, record: &Record<'_>) -> Result<bool, Failure> {
        let Some(copy) = self.letters.get(&record.offset.0) else { return Ok(false) };
        let content = (copy.key.as_deref(), copy.value.as_deref());
        // The offset has another record if the topic was created again.
        if !copy.is_empty() && content != (record.key, record.value) {
            return Ok(false);
        }
        self.letters.remove(&record.offset.0);
        let named: Vec<(Cow<'_, str>, _)> =
            record.headers.map(|(name, value)| (String::from_utf8_lossy(name), value)).collect();
        let headers: Vec<_> = named.iter().map(|(name, value)| (&**name, *value)).collect();
        self.resender.add(partition, record.key, record.value, &headers)?;
        Ok(true)
    }
}
