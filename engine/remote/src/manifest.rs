//! A partition's remote manifest: the only object of a partition that changes.

pub(crate) mod changes;
mod codec;
pub(crate) mod expiry;
mod log;
mod record;

use std::fmt;
use std::ops::Range;

use corelog_base::id::{LeaderEpoch, Offset, Timestamp};

use self::changes::History;
pub(crate) use self::codec::{get_object, put_object};
pub use self::log::Located;

/// The objects of one partition, and who may add to them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteManifest {
    /// The cluster's `remote.log.storage.owner`.
    pub owner: String,
    /// The leader that may write.
    pub claim: Claim,
    /// Rises with every write, so that no version recurs.
    pub writes: u64,
    /// What the objects are for.
    pub purpose: Purpose,
    /// The uploaded records.
    pub log: RemoteLog,
    /// The number of the topic's last purge that this partition has completed.
    pub purged: u64,
    /// The earlier states, and their objects.
    pub history: History,
}

/// One leadership of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    /// Its epoch.
    pub epoch: LeaderEpoch,
    /// Random for each run of a broker. All zeros in a restore's claim.
    pub incarnation: [u8; 16],
}

/// Why a partition has objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The objects are part of the log, and win over a replica that differs.
    Tiered,
    /// The objects are a copy, which is replaced if the log differs.
    Backup,
}

/// Consecutive objects: those of `pages`, then `objects`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemoteLog {
    /// The log start offset. The first object, and the first page, may begin earlier.
    pub start: Offset,
    /// The first offset that is not uploaded.
    pub end: Offset,
    /// The bytes of the batches of all objects that end after `start`.
    pub bytes: u64,
    /// The time up to which the objects have the committed records, as of the last upload.
    pub saved: Timestamp,
    /// The uploaded end when tiering was last turned off. A replica that has missed this may have
    /// a local start up to here, and the objects below it are gone.
    pub dropped_until: Offset,
    /// Batches below this offset may have been compacted, and so differ between replicas.
    pub compacted: Offset,
    /// The first offset of each leader epoch with a record in `start..end`.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// The older objects.
    pub pages: Vec<PageRef>,
    /// The newer objects. The last object is always here.
    pub objects: Vec<ObjectRef>,
}

/// Makes the key of an immutable object unique.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    /// The first offset that the object covers: the end of its predecessor.
    pub base: Offset,
    /// The epoch of its writer's claim.
    pub epoch: LeaderEpoch,
    /// Differs for each attempt to upload.
    pub nonce: u64,
}

/// An object of batches, followed by their index and by the producer state at their end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObjectRef {
    /// Its key.
    pub name: Name,
    /// The offset after its last batch.
    pub end: Offset,
    /// The length of its batches.
    pub bytes: u32,
    /// The length of its index.
    pub index_bytes: u32,
    /// The length of its producer state.
    pub state_bytes: u32,
    /// The greatest timestamp of its batches.
    pub max_timestamp: Timestamp,
    /// The time from which retention counts its age.
    pub aged_from: Timestamp,
    /// The CRC of its last batch.
    pub last_crc: u32,
}

/// An immutable list of [`ObjectRef`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageRef {
    /// Its key.
    pub name: Name,
    /// The end of its last object.
    pub end: Offset,
    /// The number of its objects.
    pub objects: u32,
    /// The length of their batches.
    pub bytes: u64,
    /// Their greatest timestamp.
    pub max_timestamp: Timestamp,
}

impl RemoteManifest {
    /// A manifest of version 1, without a past.
    #[must_use]
    pub fn new(owner: String, claim: Claim, purpose: Purpose, log: RemoteLog) -> RemoteManifest {
        let history = History { is_old_format: true, ..History::default() };
        RemoteManifest { owner, claim, writes: 1, purpose, log, purged: 0, history }
    }

    /// The bytes of all objects that it lists, with those of the history.
    #[must_use]
    pub fn stored_bytes(&self) -> u64 {
        self.log.stored_bytes().saturating_add(self.history.bytes())
    }

    /// The earliest time whose state is known.
    #[must_use]
    pub fn restorable_from(&self) -> Timestamp {
        match self.history.is_old_format {
            true => self.log.saved.max(self.history.last_change()),
            false => self.history.from,
        }
    }

    /// Whether its first copy has yet to reach the records that the log had before its backups.
    #[must_use]
    pub fn is_filling(&self) -> bool {
        let History { generation, keep_ms, from, .. } = &self.history;
        generation.number == 0 && keep_ms.is_some() && from.0 > 0 && self.log.end < generation.reach
    }

    /// Whether the partition is neither tiered nor saved any more, so that `log` says nothing.
    #[must_use]
    pub fn is_ended(&self) -> bool {
        let is_off = self.history.keep_ms.is_none() && !self.history.is_old_format;
        is_off && self.purpose == Purpose::Backup && self.log.objects.is_empty()
    }

    /// Whether it is of an untiered partition, and lists nothing at all.
    #[must_use]
    pub fn is_vacant(&self) -> bool {
        self.purpose == Purpose::Backup && self.log.objects.is_empty() && self.history.is_empty()
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:020}-{}-{:016x}", self.base.0, self.epoch.0, self.nonce)
    }
}

impl Name {
    pub(crate) fn binding(self) -> Vec<u8> {
        self.to_string().into_bytes()
    }
}

impl ObjectRef {
    /// The bytes of the index.
    #[must_use]
    pub fn index_range(&self) -> Range<u64> {
        u64::from(self.bytes)..u64::from(self.bytes) + u64::from(self.index_bytes)
    }

    /// The bytes of the producer state.
    #[must_use]
    pub fn state_range(&self) -> Range<u64> {
        self.index_range().end..self.total_len()
    }

    /// The object's length in the store.
    #[must_use]
    pub fn total_len(&self) -> u64 {
        self.index_range().end + u64::from(self.state_bytes)
    }
}

impl PageRef {
    /// `None` unless there are objects, and they are consecutive.
    pub(crate) fn of(objects: &[ObjectRef], epoch: LeaderEpoch, nonce: u64) -> Option<PageRef> {
        let page = PageRef {
            name: Name { base: objects.first()?.name.base, epoch, nonce },
            end: objects.last()?.end,
            objects: u32::try_from(objects.len()).ok()?,
            bytes: objects.iter().map(|one| u64::from(one.bytes)).sum(),
            max_timestamp: objects.iter().map(|one| one.max_timestamp).max()?,
        };
        objects.windows(2).all(|pair| pair[0].end == pair[1].name.base).then_some(page)
    }
}
