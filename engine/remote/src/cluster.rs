//! The `cluster` and `topic` objects, from which a restore starts.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};
use corelog_base::id::{Timestamp, TopicId};
use corelog_base::little_endian::{Fields, put_list, put_string};

use crate::frame::{Format, Malformed, flag, text};

const CLUSTER: Format = Format(b"CLRC", "cluster objects");
const TOPIC: Format = Format(b"CLRT", "topic objects");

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

    /// The object.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        CLUSTER.encode(&[], |out| {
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
        })
    }

    /// Reads and verifies the object.
    pub fn decode(bytes: &[u8]) -> Result<ClusterObject, Malformed> {
        CLUSTER.decode(&[], bytes, |f| {
            Some(ClusterObject {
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
            })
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
    /// The object, which decodes only for the same topic.
    #[must_use]
    pub fn encode(&self, id: TopicId) -> Bytes {
        TOPIC.encode(&id.0, |out| {
            put_string(out, self.owner.as_bytes());
            self.revision.put(out);
            put_string(out, self.name.as_bytes());
            out.put_u32_le(self.partitions);
            out.put_u32_le(self.replicas);
            put_configs(out, &self.configs);
        })
    }

    /// Reads and verifies the object.
    pub fn decode(id: TopicId, bytes: &[u8]) -> Result<TopicObject, Malformed> {
        TOPIC.decode(&id.0, bytes, |f| {
            Some(TopicObject {
                owner: text(f)?,
                revision: Revision::get(f)?,
                name: text(f)?,
                partitions: f.u32()?,
                replicas: f.u32()?,
                configs: get_configs(f)?,
            })
        })
    }
}

fn put_configs(out: &mut BytesMut, configs: &BTreeMap<String, String>) {
    put_list(out, &Vec::from_iter(configs), |out, (name, value)| {
        put_string(out, name.as_bytes());
        put_string(out, value.as_bytes());
    });
}

fn get_configs(f: &mut Fields<'_>) -> Option<BTreeMap<String, String>> {
    Some(f.list(|f| Some((text(f)?, text(f)?)))?.into_iter().collect())
}
