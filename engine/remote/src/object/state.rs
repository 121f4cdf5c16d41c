//! The producers at the end of an object.

use bytes::{BufMut, Bytes};
use corelog_base::id::{Offset, ProducerEpoch, ProducerId};
use corelog_base::little_endian::{put_list, put_string};
use corelog_base::producer::{self, Producers};
use corelog_base::record::{Marker, TransactionEnd};

use crate::frame::{Format, Malformed, flag};
use crate::manifest::{Name, ObjectRef};

const FORMAT: Format = Format(b"CLRS", "remote producer states");

/// What a log needs to restart at an object's end. The default precedes the first object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EndState {
    /// For [`Producers::apply`]. Open transactions have the default position, which is in no file.
    pub snapshot: Bytes,
    /// The transactions that are open at the end, by producer.
    pub open: Vec<Outcome>,
}

/// A transaction whose marker follows the object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// Its producer.
    pub producer: ProducerId,
    /// The producer's epoch.
    pub epoch: ProducerEpoch,
    /// Its first uploaded offset.
    pub first: Offset,
    /// How it has ended, with the last coordinator epoch that the producer's state knows.
    pub marker: Marker,
}

impl EndState {
    pub(super) fn encode(&self, name: Name) -> Bytes {
        FORMAT.encode(&name.binding(), |out| {
            put_string(out, &self.snapshot);
            put_list(out, &self.open, |out, one| {
                out.put_i64_le(one.producer.0);
                out.put_i16_le(one.epoch.0);
                out.put_i64_le(one.first.0);
                out.put_u8(u8::from(one.marker.end == TransactionEnd::Committed));
                out.put_i32_le(one.marker.coordinator_epoch);
            });
        })
    }

    /// Reads and verifies the bytes of [`ObjectRef::state_range`].
    pub fn decode(object: &ObjectRef, bytes: &[u8]) -> Result<EndState, Malformed> {
        FORMAT.decode(&object.name.binding(), bytes, |f| {
            let snapshot = Bytes::copy_from_slice(f.string()?);
            let open = f.list(|f| {
                let producer = ProducerId(f.i64()?);
                let epoch = ProducerEpoch(i16::from_le_bytes(f.array()?));
                let first = Offset(f.i64().filter(|first| (0..object.end.0).contains(first))?);
                let end =
                    if flag(f)? { TransactionEnd::Committed } else { TransactionEnd::Aborted };
                Some(Outcome {
                    producer,
                    epoch,
                    first,
                    marker: Marker { end, coordinator_epoch: f.i32()? },
                })
            })?;
            Some(EndState { snapshot, open })
        })
    }

    /// Decodes the snapshot, for a log that parks the producers beyond `limit`.
    pub fn producers(&self, limit: usize) -> Result<Producers, Malformed> {
        if let Some(newer) = producer::newer(&self.snapshot) {
            return Err(Malformed::Newer(newer));
        }
        let mut producers = Producers::recovering();
        producers.apply(&self.snapshot).map_err(|_| Malformed::Invalid)?;
        producers.set_limit(limit);
        Ok(producers)
    }
}
