//! A report as bytes, for heartbeats and commands. A later release may append to them.

use bytes::{Buf, BufMut, Bytes};

use super::{Disk, Figures, LISTED, Report};
use crate::id::{Offset, PartitionIndex, TopicId, TopicPartition};
use crate::metadata::record::DirectoryId;

const FORMAT: u8 = 0;

/// A directory needs a shard of its own, so no broker has more.
const MAX_DISKS: usize = 1_024;

impl Report {
    /// Its bytes: 44 for each listed replica.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = vec![FORMAT];
        out.put_i64(self.metadata_offset.0);
        out.put_u32(self.disks.len() as u32);
        for disk in &self.disks {
            out.put_slice(&disk.id.0);
            [disk.file_system, disk.capacity, disk.free].iter().for_each(|it| out.put_u64(*it));
            out.put_u16(disk.shards);
            out.put_u32(disk.replicas);
            put_figures(&mut out, disk.total);
            out.put_u32(disk.listed.len() as u32);
            for (partition, figures) in &disk.listed {
                out.put_slice(&partition.topic.0);
                out.put_u32(partition.index.0);
                put_figures(&mut out, *figures);
            }
        }
        out.into()
    }

    /// The inverse. `None` if the bytes are cut off, in another format, or exceed the bounds.
    #[must_use]
    pub fn decode(mut bytes: &[u8]) -> Option<Report> {
        let bytes = &mut bytes;
        bytes.try_get_u8().ok().filter(|format| *format == FORMAT)?;
        let metadata_offset = Offset(bytes.try_get_i64().ok()?);
        Some(Report { metadata_offset, disks: list(bytes, MAX_DISKS, disk)? })
    }
}

fn put_figures(out: &mut Vec<u8>, figures: Figures) {
    [figures.bytes, figures.load, figures.leader_load].iter().for_each(|it| out.put_u64(*it));
}

fn list<T>(bytes: &mut &[u8], most: usize, one: fn(&mut &[u8]) -> Option<T>) -> Option<Vec<T>> {
    let count = bytes.try_get_u32().ok().filter(|count| *count as usize <= most)?;
    (0..count).map(|_| one(bytes)).collect()
}

fn disk(bytes: &mut &[u8]) -> Option<Disk> {
    Some(Disk {
        id: DirectoryId(bytes.try_get_u128().ok()?.to_be_bytes()),
        file_system: bytes.try_get_u64().ok()?,
        capacity: bytes.try_get_u64().ok()?,
        free: bytes.try_get_u64().ok()?,
        shards: bytes.try_get_u16().ok()?,
        replicas: bytes.try_get_u32().ok()?,
        total: figures(bytes)?,
        listed: list(bytes, 2 * LISTED, replica)?,
    })
}

fn replica(bytes: &mut &[u8]) -> Option<(TopicPartition, Figures)> {
    let topic = TopicId(bytes.try_get_u128().ok()?.to_be_bytes());
    let index = PartitionIndex(bytes.try_get_u32().ok()?);
    Some((TopicPartition { topic, index }, figures(bytes)?))
}

fn figures(bytes: &mut &[u8]) -> Option<Figures> {
    let mut next = || bytes.try_get_u64().ok();
    Some(Figures { bytes: next()?, load: next()?, leader_load: next()? })
}
