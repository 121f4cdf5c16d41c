//! The bytes of a manifest.

mod changes;

use bytes::{BufMut, Bytes, BytesMut};
use corelog_base::id::{LeaderEpoch, Offset, Timestamp, TopicPartition};
use corelog_base::little_endian::{Fields, put_list, put_string};

use self::changes::{get_history, put_history};
use super::changes::Change;
use super::{Claim, Name, ObjectRef, PageRef, Purpose, RemoteLog, RemoteManifest};
use crate::frame::{Format, Malformed, flag, text};

const FORMAT: Format = Format(b"CLRM", "remote manifests");

/// Version 1 has no history, but may have one replaced copy.
const VERSION: u8 = 2;

impl RemoteManifest {
    /// The object, which decodes only for the same partition.
    ///
    /// # Panics
    /// If a log is not [valid](RemoteLog::is_valid): no broker could read the manifest again.
    #[must_use]
    pub fn encode(&self, partition: TopicPartition) -> Bytes {
        let history = &self.history;
        let version = if history.is_old_format { 1 } else { VERSION };
        FORMAT.encode_version(version, &binding(partition), |out| {
            put_string(out, self.owner.as_bytes());
            out.put_i32_le(self.claim.epoch.0);
            out.put_slice(&self.claim.incarnation);
            out.put_u64_le(self.writes);
            put_purpose(out, self.purpose);
            if history.is_old_format {
                put_log(out, &self.log, Some(history.generation.reach));
                out.put_u8(u8::from(!history.changes.is_empty()));
                if let Some(change) = history.changes.first() {
                    put_log(out, &change.to_previous(), Some(Offset::ZERO));
                    out.put_i64_le(change.time.0);
                }
            } else {
                put_log(out, &self.log, None);
                out.put_u64_le(self.purged);
                put_history(out, history);
            }
        })
    }

    /// Reads and verifies the object.
    pub fn decode(partition: TopicPartition, bytes: &[u8]) -> Result<RemoteManifest, Malformed> {
        FORMAT.decode_versions(VERSION, &binding(partition), bytes, |version, f| {
            let owner = text(f)?;
            let claim = Claim { epoch: LeaderEpoch(f.i32()?), incarnation: f.array()? };
            let (writes, purpose) = (u64::try_from(f.i64()?).ok()?, get_purpose(f)?);
            let (log, reach) = get_log(f, version)?;
            let mut manifest =
                RemoteManifest { writes, ..RemoteManifest::new(owner, claim, purpose, log) };
            manifest.history.generation.reach = reach;
            if version > 1 {
                (manifest.purged, manifest.history) = (f.u64()?, get_history(f)?);
            } else if flag(f)? {
                let (log, _) = get_log(f, version)?;
                manifest.history.changes.push(Change::of_previous(log, Timestamp(f.i64()?)));
            }
            Some(manifest)
        })
    }
}

fn binding(partition: TopicPartition) -> Vec<u8> {
    [&partition.topic.0[..], &partition.index.0.to_le_bytes()[..]].concat()
}

/// Version 1 has the generation's `reach` among the log's fields.
fn put_log(out: &mut BytesMut, log: &RemoteLog, reach: Option<Offset>) {
    assert!(log.is_valid(), "the remote log is inconsistent: {log:?}");
    out.put_i64_le(log.start.0);
    out.put_i64_le(log.end.0);
    out.put_u64_le(log.bytes);
    out.put_i64_le(log.saved.0);
    if let Some(reach) = reach {
        out.put_i64_le(reach.0);
    }
    out.put_i64_le(log.dropped_until.0);
    out.put_i64_le(log.compacted.0);
    put_list(out, &log.epochs, put_epoch);
    put_list(out, &log.pages, put_page);
    put_list(out, &log.objects, put_object);
}

fn get_log(f: &mut Fields<'_>, version: u8) -> Option<(RemoteLog, Offset)> {
    let (start, end) = (Offset(f.i64()?), Offset(f.i64()?));
    let (bytes, saved) = (u64::try_from(f.i64()?).ok()?, Timestamp(f.i64()?));
    let reach = Offset(if version == 1 { f.i64()? } else { 0 });
    let log = RemoteLog {
        start,
        end,
        bytes,
        saved,
        dropped_until: Offset(f.i64()?),
        compacted: Offset(f.i64()?),
        epochs: f.list(get_epoch)?,
        pages: f.list(get_page)?,
        objects: f.list(get_object)?,
    };
    log.is_valid().then_some((log, reach))
}

fn put_purpose(out: &mut BytesMut, purpose: Purpose) {
    out.put_u8(u8::from(purpose == Purpose::Backup));
}

fn get_purpose(f: &mut Fields<'_>) -> Option<Purpose> {
    Some(if flag(f)? { Purpose::Backup } else { Purpose::Tiered })
}

fn put_epoch(out: &mut BytesMut, (epoch, first): &(LeaderEpoch, Offset)) {
    out.put_i32_le(epoch.0);
    out.put_i64_le(first.0);
}

fn get_epoch(f: &mut Fields<'_>) -> Option<(LeaderEpoch, Offset)> {
    Some((LeaderEpoch(f.i32()?), Offset(f.i64()?)))
}

fn put_page(out: &mut BytesMut, page: &PageRef) {
    put_name(out, page.name);
    out.put_i64_le(page.end.0);
    out.put_u32_le(page.objects);
    out.put_u64_le(page.bytes);
    out.put_i64_le(page.max_timestamp.0);
}

fn get_page(f: &mut Fields<'_>) -> Option<PageRef> {
    Some(PageRef {
        name: get_name(f)?,
        end: Offset(f.i64()?),
        objects: f.u32()?,
        bytes: f.u64()?,
        max_timestamp: Timestamp(f.i64()?),
    })
}

fn put_name(out: &mut BytesMut, name: Name) {
    out.put_i64_le(name.base.0);
    out.put_i32_le(name.epoch.0);
    out.put_u64_le(name.nonce);
}

fn get_name(f: &mut Fields<'_>) -> Option<Name> {
    let base = Offset(f.i64().filter(|base| *base >= 0)?);
    Some(Name { base, epoch: LeaderEpoch(f.i32()?), nonce: f.u64()? })
}

pub(crate) fn put_object(out: &mut BytesMut, object: &ObjectRef) {
    put_name(out, object.name);
    out.put_i64_le(object.end.0);
    out.put_u32_le(object.bytes);
    out.put_u32_le(object.index_bytes);
    out.put_u32_le(object.state_bytes);
    out.put_i64_le(object.max_timestamp.0);
    out.put_i64_le(object.aged_from.0);
    out.put_u32_le(object.last_crc);
}

pub(crate) fn get_object(f: &mut Fields<'_>) -> Option<ObjectRef> {
    let object = ObjectRef {
        name: get_name(f)?,
        end: Offset(f.i64()?),
        bytes: f.u32()?,
        index_bytes: f.u32()?,
        state_bytes: f.u32()?,
        max_timestamp: Timestamp(f.i64()?),
        aged_from: Timestamp(f.i64()?),
        last_crc: f.u32()?,
    };
    (object.name.base < object.end).then_some(object)
}
