//! The `cluster` and `topic` objects, from which a restore starts.

mod kept;

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};
use corelog_base::id::Timestamp;
use corelog_base::little_endian::{Fields, put_list, put_string};

pub use self::kept::{KEPT_SNAPSHOTS, KeptSnapshot, SnapshotAt};
use crate::frame::{Format, Malformed, flag, text};

const CLUSTER: Format = Format(b"CLRC", "cluster objects");

/// Orders all metadata that a store has ever held.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Revision {
    /// Rises whenever offsets may start over: at a restore, and at an adoption.
    pub generation: u32,
    /// The version of the metadata image.
    pub offset: u64,
}

/// Names the store's owner and the metadata snapshot. It changes only by conditional PUT.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterObject {
    /// The cluster's `remote.log.storage.owner`.
    pub owner: String,
    /// The owner's cluster id.
    pub cluster_id: String,
    /// Rises with every write.
    pub writes: u64,
    /// A rising number that the writer's metadata have, and an earlier copy of them lacks; or 0.
    pub mark: u64,
    /// The writer's clock.
    pub renewed: Timestamp,
    /// A running owner writes again after this time.
    pub renew_ms: u64,
    /// The newest metadata of any writer.
    pub revision: Revision,
    /// The latest snapshot.
    pub snapshot: Option<SnapshotRef>,
    /// The one before, in case the latest is damaged.
    pub previous: Option<SnapshotRef>,
    /// The keeper's defaults of the topic configs that delete records. Empty if they are unknown.
    pub defaults: BTreeMap<String, String>,
    /// The replaced snapshots that are kept, oldest first. With this field version 2 begins.
    pub kept: Vec<KeptSnapshot>,
    /// The `remote.log.backup.keep.ms` of the last keeper with backups, until those have expired.
    pub keep_ms: Option<u64>,
    /// When a keeper found that backups are turned off. What was deleted later is still in them.
    pub ended: Option<Timestamp>,
    /// The snapshots below this revision have expired with ended backups.
    pub dropped: Revision,
}

/// An object in the format of the quorum's metadata snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotRef {
    /// Its image.
    pub revision: Revision,
    /// Differs for each attempt to upload.
    pub nonce: u64,
    /// When the image was current.
    pub taken: Timestamp,
    /// Its length.
    pub bytes: u64,
    /// Its CRC-32C.
    pub checksum: u32,
}

/// Describes the topic of a prefix. It changes only by conditional PUT, to a higher revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicObject {
    /// Its writer's `remote.log.storage.owner`.
    pub owner: String,
    /// Its writer's metadata. The object wins over a snapshot with a lower revision.
    pub revision: Revision,
    /// The topic's name.
    pub name: String,
    /// The number of its partitions.
    pub partitions: u32,
    /// The number of replicas of its first partition.
    pub replicas: u32,
    /// Its own configs.
    pub configs: BTreeMap<String, String>,
}

impl ClusterObject {
    /// What a restore writes to fence the previous owner. The snapshots and defaults stay.
    #[must_use]
    pub fn taken_over(&self, owner: &str, cluster_id: &str, now: Timestamp) -> ClusterObject {
        ClusterObject {
            owner: owner.to_owned(),
            cluster_id: cluster_id.to_owned(),
            writes: self.writes.wrapping_add(1),
            mark: 0,
            renewed: now,
            revision: Revision {
                generation: self.revision.generation.saturating_add(1),
                offset: 0,
            },
            ..self.clone()
        }
    }

    /// The time at which the owner has missed two renewals, and counts as stopped.
    #[must_use]
    pub fn expires(&self) -> Timestamp {
        Timestamp(self.renewed.0.saturating_add_unsigned(self.renew_ms.saturating_mul(2)))
    }

    /// The object. It has version 1 if the later fields are empty.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let is_plain = self.kept.is_empty()
            && (self.keep_ms, self.ended, self.dropped) == (None, None, Revision::default());
        CLUSTER.encode_version(if is_plain { 1 } else { 2 }, &[], |out| {
            put_string(out, self.owner.as_bytes());
            put_string(out, self.cluster_id.as_bytes());
            out.put_u64_le(self.writes);
            out.put_u64_le(self.mark);
            out.put_i64_le(self.renewed.0);
            out.put_u64_le(self.renew_ms);
            self.revision.put(out);
            for snapshot in [self.snapshot, self.previous] {
                out.put_u8(u8::from(snapshot.is_some()));
                snapshot.into_iter().for_each(|snapshot| snapshot.put(out));
            }
            put_configs(out, &self.defaults);
            if !is_plain {
                put_list(out, &self.kept, KeptSnapshot::put);
                out.put_u8(u8::from(self.keep_ms.is_some()));
                self.keep_ms.into_iter().for_each(|ms| out.put_u64_le(ms));
                put_time(out, self.ended);
                self.dropped.put(out);
            }
        })
    }

    /// Reads and verifies the object.
    pub fn decode(bytes: &[u8]) -> Result<ClusterObject, Malformed> {
        CLUSTER.decode_versions(2, &[], bytes, |version, f| {
            let mut cluster = ClusterObject {
                owner: text(f)?,
                cluster_id: text(f)?,
                writes: f.u64()?,
                mark: f.u64()?,
                renewed: Timestamp(f.i64()?),
                renew_ms: f.u64()?,
                revision: Revision::get(f)?,
                snapshot: if flag(f)? { Some(SnapshotRef::get(f)?) } else { None },
                previous: if flag(f)? { Some(SnapshotRef::get(f)?) } else { None },
                defaults: get_configs(f)?,
                ..ClusterObject::default()
            };
            if version > 1 {
                cluster.kept = f.list(KeptSnapshot::get)?;
                cluster.keep_ms = if flag(f)? { Some(f.u64()?) } else { None };
                (cluster.ended, cluster.dropped) = (get_time(f)?, Revision::get(f)?);
            }
            Some(cluster)
        })
    }
}

impl SnapshotRef {
    /// Checks that `bytes` are this snapshot.
    pub fn verify(&self, bytes: &[u8]) -> Result<(), Malformed> {
        let is_same = bytes.len() as u64 == self.bytes && crc32c::crc32c(bytes) == self.checksum;
        if is_same { Ok(()) } else { Err(Malformed::Checksum) }
    }

    fn put(self, out: &mut BytesMut) {
        self.revision.put(out);
        out.put_u64_le(self.nonce);
        out.put_i64_le(self.taken.0);
        out.put_u64_le(self.bytes);
        out.put_u32_le(self.checksum);
    }

    fn get(f: &mut Fields<'_>) -> Option<SnapshotRef> {
        Some(SnapshotRef {
            revision: Revision::get(f)?,
            nonce: f.u64()?,
            taken: Timestamp(f.i64()?),
            bytes: f.u64()?,
            checksum: f.u32()?,
        })
    }
}

impl Revision {
    fn put(self, out: &mut BytesMut) {
        out.put_u32_le(self.generation);
        out.put_u64_le(self.offset);
    }

    fn get(f: &mut Fields<'_>) -> Option<Revision> {
        Some(Revision { generation: f.u32()?, offset: f.u64()? })
    }
}

impl TopicObject {
    pub(crate) fn put(&self, out: &mut BytesMut) {
        put_string(out, self.owner.as_bytes());
        self.revision.put(out);
        put_string(out, self.name.as_bytes());
        out.put_u32_le(self.partitions);
        out.put_u32_le(self.replicas);
        put_configs(out, &self.configs);
    }

    pub(crate) fn get(f: &mut Fields<'_>) -> Option<TopicObject> {
        Some(TopicObject {
            owner: text(f)?,
            revision: Revision::get(f)?,
            name: text(f)?,
            partitions: f.u32()?,
            replicas: f.u32()?,
            configs: get_configs(f)?,
        })
    }
}

pub(crate) fn put_time(out: &mut BytesMut, time: Option<Timestamp>) {
    out.put_u8(u8::from(time.is_some()));
    time.into_iter().for_each(|time| out.put_i64_le(time.0));
}

pub(crate) fn get_time(f: &mut Fields<'_>) -> Option<Option<Timestamp>> {
    Some(if flag(f)? { Some(Timestamp(f.i64()?)) } else { None })
}

pub(crate) fn put_configs(out: &mut BytesMut, configs: &BTreeMap<String, String>) {
    put_list(out, &Vec::from_iter(configs), |out, (name, value)| {
        put_string(out, name.as_bytes());
        put_string(out, value.as_bytes());
    });
}

pub(crate) fn get_configs(f: &mut Fields<'_>) -> Option<BTreeMap<String, String>> {
    Some(f.list(|f| Some((text(f)?, text(f)?)))?.into_iter().collect())
}
