//! Produce, with which a share-partition's leader writes dead letters to another broker.

use corelog_core::io::dead_letters::RemoteAppend;
use corelog_core::io::peer::{PeerError, PeerFailure, PeerResponse};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::peers::call::{PeerCall, ResponseOf, Sender, grouped, wire_index};
use crate::peers::errors::{MISSING, result_of};

/// Milliseconds for which the leader waits for its followers.
const TIMEOUT_MS: i32 = 10_000;

/// Bytes of batches that count as one element, so that large ones are encoded on the work thread.
const ELEMENT_BYTES: usize = 256;

pub(super) struct Produce(pub(super) Vec<RemoteAppend>);

impl PeerCall for Produce {
    type Request = ProduceRequest;

    fn elements(&self) -> usize {
        self.0.iter().map(|append| 1 + append.batch.len() / ELEMENT_BYTES).sum()
    }

    fn request(&self, _: &Sender, _: i16) -> Self::Request {
        let parts = self.0.iter().map(|RemoteAppend { topic, partition, batch }| {
            let (index, records) = (wire_index(*partition), Some(batch.clone()));
            ((&**topic, partition.topic), PartitionProduceData { index, records })
        });
        let topics = grouped(parts).map(|((name, id), partition_data)| TopicProduceData {
            name: Str::from(name),
            topic_id: Uuid(id.0),
            partition_data,
        });
        let topic_data = topics.collect();
        ProduceRequest { transactional_id: None, acks: -1, timeout_ms: TIMEOUT_MS, topic_data }
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        let result = |RemoteAppend { topic, partition, .. }: &RemoteAppend| {
            let topics = response.responses.iter();
            let own = topics.filter(|it| it.topic_id.0 == partition.topic.0 || *it.name == **topic);
            let mut parts = own.flat_map(|topic| &topic.partition_responses);
            match parts.find(|part| part.index == wire_index(*partition)).ok_or(MISSING)?.error_code
            {
                ErrorCode::MessageTooLarge
                | ErrorCode::RecordListTooLarge
                | ErrorCode::InvalidRecord
                | ErrorCode::InvalidTimestamp => Err(PeerError::InvalidRequest),
                code => result_of(code),
            }
        };
        Ok(PeerResponse::Produce(self.0.iter().map(result).collect()))
    }
}
