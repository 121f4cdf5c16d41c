//! What a compacted topic may lose: records whose keys have later ones, and tombstones after their
//! time. What is left of a batch is where and what it was.

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_core::id::TopicPartition;
use corelog_core::record::BatchHeader;
use corelog_core::record::batch::crc_matches;
use corelog_core::record::records::{Record, Records};

use super::{Batch, Check, Model, Uid};
use crate::sim::excuse::Excuse;

/// The header of each record of a compacted topic that says which batch it is of.
pub const UID: &str = "u";

/// Bytes that no batch expands to.
const LIMIT: u64 = 1 << 30;

impl Batch {
    /// Offset within the batch, and what it is, of each record.
    fn records(&self) -> Vec<(i64, Vec<u8>, Is)> {
        let records = Records::open(&self.header, &self.bytes, LIMIT).expect("it was made so");
        let records = records.iter().flatten().map(|record| {
            let key = record.key.unwrap_or_default().to_vec();
            let is = if record.value.is_none() { Is::Tombstone } else { Is::Value };
            (record.offset.0 - self.header.base_offset.0, key, is)
        });
        records.collect()
    }

    /// Whether it has a tombstone of this key that may have gone by now.
    fn had(&self, wanted: &[u8], wall: i64, retention: i64) -> bool {
        let is_old = wall - self.sent >= retention;
        is_old && self.records().iter().any(|(_, key, is)| key == wanted && *is == Is::Tombstone)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Is {
    Value,
    Tombstone,
}

impl Model {
    /// Milliseconds for which a compacted log keeps tombstones; `None` for others.
    #[must_use]
    pub fn compacted(&self, partition: TopicPartition) -> Option<i64> {
        self.topics.get(&partition.topic)?.compacted
    }

    /// Something of a batch was found in a compacted log; gives the offset behind it.
    pub(super) fn observe_part(
        &mut self,
        partition: TopicPartition,
        bytes: &Bytes,
    ) -> Result<i64, String> {
        let header = BatchHeader::parse(bytes).map_err(|error| error.to_string())?;
        let base = header.base_offset.0;
        if header.total_len() != bytes.len() || !crc_matches(&header, bytes) {
            return Err(format!("the batch at {base} does not match its checksum"));
        }
        let records = Records::open(&header, bytes, LIMIT).map_err(|error| error.to_string())?;
        let records: Result<Vec<_>, _> = records.iter().collect();
        let records = records.map_err(|error| error.to_string())?;
        let next = header.next_offset().0;
        let Some(first) = records.first() else { return Ok(next) };
        let uid = uid_of(first).ok_or(format!("the batch at {base} was never sent"))?;
        let sent = self.batches.get(&uid).ok_or(format!("batch {uid} at {base} is unknown"))?;
        let whole = Records::open(&sent.header, &sent.bytes, LIMIT).expect("it was made so");
        let whole: Vec<_> = whole.iter().flatten().collect();
        let is_same = |record: &Record<'_>| {
            let index = usize::try_from(record.offset.0 - base).unwrap_or(usize::MAX);
            let facts = |record: &Record<'_>| {
                (record.timestamp, record.key.map(<[u8]>::to_vec), record.value.map(<[u8]>::to_vec))
            };
            uid_of(record) == Some(uid) && whole.get(index).map(facts) == Some(facts(record))
        };
        let is_sent = sent.partition == partition && sent.epochs.contains(&header.leader_epoch.0);
        let is_long = header.last_offset_delta == sent.header.last_offset_delta;
        if !is_sent || !is_long || !records.iter().all(is_same) {
            return Err(format!("batch {uid} at {base} of {partition:?} is not what was sent"));
        }
        let offsets: Vec<i64> = records.iter().map(|record| record.offset.0).collect();
        self.position(partition, uid, base, Some(header.leader_epoch.0))?;
        self.logs.entry(partition).or_default().seen.extend(offsets);
        Ok(next)
    }

    /// All of a compacted log has been read: of each key the latest record must be there.
    pub(super) fn keeps_latest(&self, partition: TopicPartition, retention: i64) -> Check {
        let Some(log) = self.logs.get(&partition) else { return Ok(()) };
        let mut latest = BTreeMap::new();
        for (base, stored) in &log.batches {
            for (delta, key, is) in self.batches[&stored.uid].records() {
                latest.insert(key, (base + delta, is, stored.uid));
            }
        }
        for (key, (offset, is, uid)) in latest {
            let is_old = self.wall - self.batches[&uid].sent >= retention;
            let may_have_gone = is == Is::Tombstone && is_old;
            if offset < log.start || log.seen.contains(&offset) || may_have_gone {
                continue;
            }
            // A tombstone behind it may have come and gone without anybody's knowledge.
            let unseen = self.batches.values().filter(|batch| batch.partition == partition);
            let unseen = unseen.filter(|batch| batch.stored.is_none());
            let may_be_deleted = { unseen }.any(|batch| batch.had(&key, self.wall, retention));
            if !Excuse::UnseenTombstone.covers(may_be_deleted) {
                return Err(format!("{key:?} of {partition:?} has lost its latest, at {offset}"));
            }
        }
        Ok(())
    }
}

fn uid_of(record: &Record<'_>) -> Option<Uid> {
    let mut headers = record.headers;
    let (_, value) = headers.find(|(name, _)| *name == UID.as_bytes())?;
    value?.first_chunk().copied().map(u64::from_be_bytes)
}
