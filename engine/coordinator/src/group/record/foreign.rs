//! Records that only Kafka's coordinators write, of which only the type and the group are read.

use bytes::Bytes;

/// `ConsumerGroupPartitionMetadata`, which Kafka 4.0 writes for each consumer group.
pub(super) const PARTITION_METADATA: i16 = 4;
const SHARE_GROUP: i16 = 11;
const STREAMS_GROUP: i16 = 17;

/// A record with the rest of its key and its value as they are stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Foreign {
    pub(super) kind: i16,
    pub(super) key_rest: Bytes,
    pub(super) value: Option<Bytes>,
}

/// The kind of group that a foreign record belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    Consumer,
    /// KIP-932.
    Share,
    /// KIP-1071.
    Streams,
}

/// The owner of the records of a type, if it is one of these.
pub(super) fn owner(kind: i16) -> Option<Owner> {
    match kind {
        PARTITION_METADATA => Some(Owner::Consumer),
        10..=15 => Some(Owner::Share),
        17..=23 => Some(Owner::Streams),
        _ => None,
    }
}

impl Foreign {
    /// The tombstone of a consumer group's partition metadata.
    pub(crate) fn partition_metadata_tombstone() -> Foreign {
        Foreign { kind: PARTITION_METADATA, key_rest: Bytes::new(), value: None }
    }

    pub(crate) fn owner(&self) -> Owner {
        owner(self.kind).expect("only these types are decoded")
    }

    pub(crate) fn is_tombstone(&self) -> bool {
        self.value.is_none()
    }

    /// Whether it is the last tombstone of a share or streams group.
    pub(crate) fn ends_group(&self) -> bool {
        self.is_tombstone() && matches!(self.kind, SHARE_GROUP | STREAMS_GROUP)
    }
}
