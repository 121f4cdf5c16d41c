//! The translation of one kind of request, and helpers that several kinds share.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::id::{PartitionIndex, TopicId, TopicPartition};
use corelog_core::io::peer::{PeerFailure, PeerResponse};
use corelog_security::protocol::SecurityProtocol;
use corelog_wire::api::{Message, Request};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::peers::errors::malformed;

/// Bytes of a response without a partition's records: a million partitions fit.
pub(super) const RESPONSE_BYTES: usize = 128 << 20;

/// This broker, as its requests name it.
#[derive(Clone, Debug)]
pub(super) struct Sender {
    pub(super) id: i32,
    pub(super) cluster_id: Str,
    /// Of its listeners, by name.
    pub(super) protocols: Arc<[(String, SecurityProtocol)]>,
}

/// The wire response of a call.
pub(super) type ResponseOf<C> = <<C as PeerCall>::Request as Request>::Response;

/// A request of the engine. Both translations may run on the work thread.
pub(super) trait PeerCall: Send + 'static {
    type Request: Request;

    /// The lowest version that can express the request.
    const MIN_VERSION: i16 = <Self::Request as Message>::SERVED.min;

    /// The partitions and other list elements that it has.
    fn elements(&self) -> usize {
        1
    }

    fn max_response_bytes(&self) -> usize {
        RESPONSE_BYTES
    }

    fn request(&self, sender: &Sender, version: i16) -> Self::Request;

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure>;
}

/// Groups values by key. Keys ascend, and the values of a key keep their order.
pub(super) fn grouped<K: Ord, V>(
    pairs: impl IntoIterator<Item = (K, V)>,
) -> impl Iterator<Item = (K, Vec<V>)> {
    let mut groups = BTreeMap::<K, Vec<V>>::new();
    for (key, value) in pairs {
        groups.entry(key).or_default().push(value);
    }
    groups.into_iter()
}

/// A setting as an int32 of the wire.
pub(super) fn int32(value: u32) -> i32 {
    i32::try_from(value).unwrap_or(i32::MAX)
}

pub(super) fn wire_index(partition: TopicPartition) -> i32 {
    partition.index.0.cast_signed()
}

/// A partition that a response names.
pub(super) fn partition_of(topic: Uuid, index: i32) -> Result<TopicPartition, PeerFailure> {
    let index = u32::try_from(index).map_err(|_| malformed(format!("partition {index}")))?;
    Ok(TopicPartition { topic: TopicId(topic.0), index: PartitionIndex(index) })
}
