//! The bytes of a manifest.

use bytes::{BufMut, Bytes, BytesMut};
use corelog_base::id::{LeaderEpoch, Offset, Timestamp, TopicPartition};
use corelog_base::little_endian::{Fields, put_list, put_string};

use super::{Claim, Name, ObjectRef, PageRef, Purpose, RemoteLog, RemoteManifest};
use crate::frame::{Format, Malformed, flag, text};

const FORMAT: Format = Format(b"CLRM", "remote manifests");

impl RemoteManifest {
    /// The object, which decodes only for the same partition.
    ///
    /// # Panics
    /// If a log is not [valid](RemoteLog::is_valid): no broker could read the manifest again.
    #[must_use]
    pub fn encode(&self, partition: TopicPartition) -> Bytes {
        FORMAT.encode(&binding(partition), |out| {
            put_string(out, self.owner.as_bytes());
            out.put_i32_le(self.claim.epoch.0);
            out.put_slice(&self.claim.incarnation);
            out.put_u64_le(self.writes);
            out.put_u8(u8::from(self.purpose == Purpose::Backup));
            put_log(out, &self.log);
            out.put_u8(u8::from(self.previous.is_some()));
            if let Some((log, replaced)) = &self.previous {
                put_log(out, log);
                out.put_i64_le(replaced.0);
            }
        })
    }

    /// Reads and verifies the object.
    pub fn decode(partition: TopicPartition, bytes: &[u8]) -> Result<RemoteManifest, Malformed> {
        FORMAT.decode(&binding(partition), bytes, |f| {
            Some(RemoteManifest {
                owner: text(f)?,
                claim: Claim { epoch: LeaderEpoch(f.i32()?), incarnation: f.array()? },
                writes: u64::try_from(f.i64()?).ok()?,
                purpose: if flag(f)? { Purpose::Backup } else { Purpose::Tiered },
                log: get_log(f)?,
                previous: if flag(f)? { Some((get_log(f)?, Timestamp(f.i64()?))) } else { None },
            })
        })
    }
}

fn binding(partition: TopicPartition) -> Vec<u8> {
    [&partition.topic.0[..], &partition.index.0.to_le_bytes()[..]].concat()
}

fn put_log(out: &mut BytesMut, log: &RemoteLog) {
    assert!(log.is_valid(), "the remote log is inconsistent: {log:?}");
    out.put_i64_le(log.start.0);
    out.put_i64_le(log.end.0);
    out.put_u64_le(log.bytes);
    out.put_i64_le(log.saved.0);
    out.put_i64_le(log.tiered_since.0);
    out.put_i64_le(log.dropped_until.0);
    out.put_i64_le(log.compacted.0);
    put_list(out, &log.epochs, |out, (epoch, first)| {
        out.put_i32_le(epoch.0);
        out.put_i64_le(first.0);
    });
    put_list(out, &log.pages, |out, page| {
        put_name(out, page.name);
        out.put_i64_le(page.end.0);
        out.put_u32_le(page.objects);
        out.put_u64_le(page.bytes);
        out.put_i64_le(page.max_timestamp.0);
    });
    put_list(out, &log.objects, put_object);
}

fn get_log(f: &mut Fields<'_>) -> Option<RemoteLog> {
    let log = RemoteLog {
        start: Offset(f.i64()?),
        end: Offset(f.i64()?),
        bytes: u64::try_from(f.i64()?).ok()?,
        saved: Timestamp(f.i64()?),
        tiered_since: Offset(f.i64()?),
        dropped_until: Offset(f.i64()?),
        compacted: Offset(f.i64()?),
        epochs: f.list(|f| Some((LeaderEpoch(f.i32()?), Offset(f.i64()?))))?,
        pages: f.list(|f| {
            Some(PageRef {
                name: get_name(f)?,
                end: Offset(f.i64()?),
                objects: f.u32()?,
                bytes: f.u64()?,
                max_timestamp: Timestamp(f.i64()?),
            })
        })?,
        objects: f.list(get_object)?,
    };
    log.is_valid().then_some(log)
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
