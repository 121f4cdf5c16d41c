//! Refuses batches and requests that the broker's memory or journal cannot take, whatever
//! `max.message.bytes` allows.

use std::rc::Rc;

use bytes::Bytes;
use corelog_core::acl::{Operation, ResourceType};
use corelog_drive::{Close, Response};
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::header::RequestHeader;
use corelog_wire::messages::produce::{
    PartitionProduceResponse, ProduceResponse, TopicProduceResponse,
};
use corelog_wire::produce_head::ProduceHead;
use corelog_wire::reader::Reader;

use crate::authorization::Access;
use crate::broker::Broker;
use crate::client::Client;
use crate::limits::Limit;
use crate::quotas::kind::QuotaKind;
use crate::response::ResponseHeader;
use crate::topics;
use crate::translate::ApiError;

/// Logs that a batch of `size` bytes is beyond the broker's limit, and returns the client's error.
pub(crate) fn batch(broker: &Broker, client: &Client, client_id: &str, size: usize) -> ApiError {
    let why = format!("A batch of {size} bytes is refused: {}.", broker.config.batch_limit);
    let client = Some((client_id, client.peer));
    broker.limits.log(broker.shard.instant(), Limit::BatchMemory, client, &why);
    ApiError::new(ErrorCode::MessageTooLarge, why)
}

/// Answers a request of `size` bytes of which only the `head` was kept. A Produce request for one
/// partition gets MESSAGE_TOO_LARGE, which clients do not retry. For any other request the head
/// does not tell what the response has to list.
pub(crate) fn request(
    broker: &Broker,
    client: &Rc<Client>,
    head: Bytes,
    size: usize,
) -> Result<Response, Close> {
    let close = || {
        let (most, setting) = (broker.config.memory.requests, broker.config.memory.setting());
        Close::because(format!(
            "a request of {size} bytes does not fit the {most} bytes of memory for requests; raise \
             {setting} or memory.share.requests"
        ))
    };
    let mut body = Reader::new(head);
    let header = RequestHeader::decode(&mut body).ok();
    let header = header.filter(|header| header.api == ApiKey::Produce).ok_or_else(close)?;
    let head = ProduceHead::decode(&mut body, header.version).filter(|head| head.acks != 0);
    let ProduceHead { name, topic_id, index, .. } = head.ok_or_else(close)?;
    client.throttle.select(&header.client_id);
    client.throttle.record(QuotaKind::Produce, || size as u64);
    let (image, access) = (broker.image(), Access::of(broker, client, ApiKey::Produce));
    let topic = topics::find(&image, topic_id, &name).map_or(&*name, |topic| &*topic.name);
    let error = match access.require(Operation::Write, ResourceType::Topic, topic) {
        Ok(()) => batch(broker, client, &header.client_id, size),
        Err(denied) => denied,
    };
    let partition = PartitionProduceResponse {
        index,
        error_code: error.code,
        error_message: error.message,
        base_offset: -1,
        ..PartitionProduceResponse::default()
    };
    let topic = TopicProduceResponse { name, topic_id, partition_responses: vec![partition] };
    let response = ProduceResponse {
        responses: vec![topic],
        throttle_time_ms: client.throttle.time_ms(),
        ..ProduceResponse::default()
    };
    let RequestHeader { version, correlation_id, .. } = header;
    let pieces = ResponseHeader { version, correlation_id }.encode(&response)?;
    Ok(Box::pin(async { Ok(pieces.into()) }))
}
