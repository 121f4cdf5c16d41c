//! The encoding that files and messages share.
//!
//! Integers are big-endian. Bytes, strings and lists have a 32-bit length; an optional value has a
//! byte of 0 or 1 before it; a struct is its fields in the order given here. Decoding allocates no
//! more than a small multiple of its input, and checks the ranges that openraft assumes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use corelog_core::file::SnapshotId;
use corelog_core::id::{LeaderEpoch, Offset, Timestamp};
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::quorum::forming::QuorumId;
use corelog_core::quorum::voters::{Voter, VoterId};
use openraft::EntryPayload;

use crate::types::{Batch, Entry, LogId, Membership, NodeId, SnapshotMeta, StoredMembership, Vote};

/// The most elements of a list.
const MAX_ELEMENTS: usize = 4096;

/// The most bytes of a string.
const MAX_STRING_BYTES: usize = 4096;

/// The highest term and index. Both leave room for further elections and entries.
const MAX_TERM: u64 = i32::MAX as u64 - (1 << 20);
const MAX_INDEX: u64 = 1 << 62;

/// The result of decoding: a value, or the fault of its bytes.
pub(crate) type Decoded<T> = Result<T, &'static str>;

/// A value with an encoding.
pub(crate) trait Codec: Sized {
    fn put(&self, out: &mut BytesMut);

    fn take(input: &mut Bytes) -> Decoded<Self>;

    /// Decodes the whole input.
    fn decode(mut input: Bytes) -> Decoded<Self> {
        let value = Self::take(&mut input)?;
        require(input.is_empty(), "it has trailing bytes").map(|()| value)
    }
}

/// Decodes a value of the type that the context asks for.
pub(crate) fn take<T: Codec>(input: &mut Bytes) -> Decoded<T> {
    T::take(input)
}

pub(crate) fn require(holds: bool, fault: &'static str) -> Decoded<()> {
    if holds { Ok(()) } else { Err(fault) }
}

/// Appends the CRC-32C of `out`.
pub(crate) fn seal(mut out: BytesMut) -> Bytes {
    let checksum = crc32c::crc32c(&out);
    out.put_u32(checksum);
    out.freeze()
}

/// Checks and removes the CRC-32C at the end.
pub(crate) fn unseal(mut input: Bytes) -> Decoded<Bytes> {
    let body = input.split_to(input.len().saturating_sub(4));
    require(u32::take(&mut input)? == crc32c::crc32c(&body), "its checksum does not match")?;
    Ok(body)
}

pub(crate) fn split(input: &mut Bytes, length: usize) -> Decoded<Bytes> {
    require(length <= input.len(), "it is truncated")?;
    Ok(input.split_to(length))
}

fn put_length(length: usize, out: &mut BytesMut) {
    out.put_u32(u32::try_from(length).expect("no value has 4 GiB"));
}

/// Implements [`Codec`] for a struct as these fields in turn.
macro_rules! fields {
    ($name:ty: $($field:tt),+) => {
        impl $crate::codec::Codec for $name {
            fn put(&self, out: &mut bytes::BytesMut) {
                $($crate::codec::Codec::put(&self.$field, out);)+
            }

            fn take(input: &mut bytes::Bytes) -> $crate::codec::Decoded<Self> {
                Ok(Self { $($field: $crate::codec::take(input)?),+ })
            }
        }
    };
}
pub(crate) use fields;

/// Implements [`Codec`] for an enum as a byte for the variant, and then its fields.
macro_rules! variants {
    (
        $name:ty:
        $($tag:literal => $variant:ident $(($($item:ident),+))? $({$($field:ident),+})?),+
    ) => {
        impl $crate::codec::Codec for $name {
            fn put(&self, out: &mut bytes::BytesMut) {
                match self {
                    $(Self::$variant $(($($item),+))? $({$($field),+})? => {
                        bytes::BufMut::put_u8(out, $tag);
                        $($($crate::codec::Codec::put($item, out);)+)?
                        $($($crate::codec::Codec::put($field, out);)+)?
                    })+
                }
            }

            fn take(input: &mut bytes::Bytes) -> $crate::codec::Decoded<Self> {
                match $crate::codec::take::<u8>(input)? {
                    $($tag => {
                        $($(let $item = $crate::codec::take(input)?;)+)?
                        $($(let $field = $crate::codec::take(input)?;)+)?
                        Ok(Self::$variant $(($($item),+))? $({$($field),+})?)
                    })+
                    _ => Err("it has an unknown type"),
                }
            }
        }
    };
}
pub(crate) use variants;

macro_rules! integers {
    ($($name:ty),+) => {$(
        impl Codec for $name {
            fn put(&self, out: &mut BytesMut) {
                out.put_slice(&self.to_be_bytes());
            }

            fn take(input: &mut Bytes) -> Decoded<Self> {
                take(input).map(Self::from_be_bytes)
            }
        }
    )+};
}
integers!(u8, i16, u16, i32, u32, i64, u64);

impl<const N: usize> Codec for [u8; N] {
    fn put(&self, out: &mut BytesMut) {
        out.put_slice(self);
    }

    fn take(input: &mut Bytes) -> Decoded<Self> {
        let array = *input.first_chunk().ok_or("it is truncated")?;
        input.advance(N);
        Ok(array)
    }
}

impl Codec for bool {
    fn put(&self, out: &mut BytesMut) {
        out.put_u8(u8::from(*self));
    }

    fn take(input: &mut Bytes) -> Decoded<Self> {
        let byte = u8::take(input)?;
        require(byte <= 1, "a flag is neither 0 nor 1").map(|()| byte == 1)
    }
}

impl Codec for Bytes {
    fn put(&self, out: &mut BytesMut) {
        put_length(self.len(), out);
        out.put_slice(self);
    }

    fn take(input: &mut Bytes) -> Decoded<Self> {
        let length = u32::take(input)?;
        split(input, length as usize)
    }
}

impl Codec for Arc<str> {
    fn put(&self, out: &mut BytesMut) {
        put_length(self.len(), out);
        out.put_slice(self.as_bytes());
    }

    fn take(input: &mut Bytes) -> Decoded<Self> {
        let bytes: Bytes = take(input)?;
        require(bytes.len() <= MAX_STRING_BYTES, "a string is too long")?;
        str::from_utf8(&bytes).map(Arc::from).map_err(|_| "a string is not UTF-8")
    }
}

impl<T: Codec> Codec for Option<T> {
    fn put(&self, out: &mut BytesMut) {
        self.is_some().put(out);
        self.iter().for_each(|value| value.put(out));
    }

    fn take(input: &mut Bytes) -> Decoded<Self> {
        bool::take(input)?.then(|| take(input)).transpose()
    }
}

impl<T: Codec> Codec for Vec<T> {
    fn put(&self, out: &mut BytesMut) {
        put_length(self.len(), out);
        self.iter().for_each(|value| value.put(out));
    }

    fn take(input: &mut Bytes) -> Decoded<Self> {
        let length = u32::take(input)? as usize;
        require(length <= MAX_ELEMENTS, "a list is too long")?;
        (0..length).map(|_| take(input)).collect()
    }
}

impl<A: Codec, B: Codec> Codec for (A, B) {
    fn put(&self, out: &mut BytesMut) {
        self.0.put(out);
        self.1.put(out);
    }

    fn take(input: &mut Bytes) -> Decoded<Self> {
        Ok((take(input)?, take(input)?))
    }
}

fields!(BrokerId: 0);
fields!(DirectoryId: 0);
fields!(QuorumId: 0);
fields!(Offset: 0);
fields!(Timestamp: 0);
fields!(NodeId: 0);
fields!(Batch: 0);
fields!(Address: host, port);
fields!(VoterId: node, directory);
fields!(SnapshotId: end, epoch);
fields!(Entry: log_id, payload);
fields!(SnapshotMeta: last_log_id, last_membership);
variants!(EntryPayload<Batch, Membership>: 0 => Blank, 1 => Normal(a), 2 => Membership(a));

fn take_term(input: &mut Bytes) -> Decoded<u64> {
    let term = take(input)?;
    require(term <= MAX_TERM, "a term is out of range").map(|()| term)
}

impl Codec for LeaderEpoch {
    fn put(&self, out: &mut BytesMut) {
        self.0.put(out);
    }

    fn take(input: &mut Bytes) -> Decoded<Self> {
        let epoch = i32::take(input)?;
        require(epoch >= 0, "an epoch is negative").map(|()| LeaderEpoch(epoch))
    }
}

impl Codec for Voter {
    fn put(&self, out: &mut BytesMut) {
        self.id.put(out);
        self.endpoints.put(out);
    }

    fn take(input: &mut Bytes) -> Decoded<Self> {
        let voter = Voter { id: take(input)?, endpoints: take(input)? };
        require(!voter.endpoints.is_empty(), "a voter has no listener").map(|()| voter)
    }
}

/// The term and the index.
impl Codec for LogId {
    fn put(&self, out: &mut BytesMut) {
        (self.leader_id.term, self.index).put(out);
    }

    fn take(input: &mut Bytes) -> Decoded<Self> {
        let id = LogId::new_term_index(take_term(input)?, take(input)?);
        require(id.index <= MAX_INDEX, "an index is out of range").map(|()| id)
    }
}

/// The term, the candidate, and whether it has won.
impl Codec for Vote {
    fn put(&self, out: &mut BytesMut) {
        ((self.leader_id.term, self.leader_id.voted_for), self.committed).put(out);
    }

    fn take(input: &mut Bytes) -> Decoded<Self> {
        let vote = Vote::new(take_term(input)?, take(input)?);
        Ok(Vote { committed: take(input)?, ..vote })
    }
}

/// One list of voter ids, or two during a change, and then all members with their listeners.
impl Codec for Membership {
    fn put(&self, out: &mut BytesMut) {
        let sets = self.get_joint_config().iter().map(|set| set.iter().copied().collect());
        sets.collect::<Vec<Vec<NodeId>>>().put(out);
        let members = self.nodes().map(|(id, it)| Voter { id: id.0, endpoints: it.clone() });
        members.collect::<Vec<_>>().put(out);
    }

    fn take(input: &mut Bytes) -> Decoded<Self> {
        let (sets, members): (Vec<Vec<NodeId>>, Vec<Voter>) = take(input)?;
        require(matches!(sets.len(), 1 | 2), "a membership has neither one nor two voter sets")?;
        let sets = sets.into_iter().map(BTreeSet::from_iter).collect();
        let members = members.into_iter().map(|member| (NodeId(member.id), member.endpoints));
        Membership::new(sets, members.collect::<BTreeMap<_, _>>())
            .map_err(|_| "a voter set is empty or has an unknown node")
    }
}

impl Codec for StoredMembership {
    fn put(&self, out: &mut BytesMut) {
        self.log_id().put(out);
        self.membership().put(out);
    }

    fn take(input: &mut Bytes) -> Decoded<Self> {
        Ok(StoredMembership::new(take(input)?, take(input)?))
    }
}
