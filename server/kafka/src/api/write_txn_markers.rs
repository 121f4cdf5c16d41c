//! WriteTxnMarkers: ends transactions of producers on partitions, whatever their coordinator knows.

use corelog_core::id::{ProducerEpoch, ProducerId};
use corelog_core::io::request::{Append, Reply, Request};
use corelog_core::metadata::Image;
use corelog_core::producer::Decision;
use corelog_core::record::{Marker, TransactionEnd};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

use crate::api::Handler;
use crate::broker::Broker;
use crate::call::Call;
use crate::cost::Cost;
use crate::{topics, translate};

/// From this transaction version on an end has a later epoch than the records (KIP-890).
const RAISES_FROM: i8 = 2;

impl Handler for WriteTxnMarkersRequest {
    const COST: Cost<Self> = Cost { per_element: 1 << 10, ..Cost::DEFAULT };

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let mut markers = Vec::with_capacity(self.markers.len());
        for marker in &self.markers {
            markers.push(write(&call.broker, marker).await);
        }
        call.respond(WriteTxnMarkersResponse { markers }).await
    }
}

async fn write(broker: &Broker, marker: &WritableTxnMarker) -> WritableTxnMarkerResult {
    let (image, mut appends, mut places) = (broker.image(), Vec::new(), Vec::new());
    let mut topics = Vec::with_capacity(marker.topics.len());
    for topic in &marker.topics {
        let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
        for index in &topic.partition_indexes {
            broker.shard.yield_if_needed().await;
            let error_code = match prepare(broker, &image, marker, &topic.name, *index) {
                Ok(append) => {
                    appends.push(append);
                    places.push((topics.len(), partitions.len()));
                    ErrorCode::None
                }
                Err(code) => code,
            };
            let partition_index = *index;
            partitions.push(WritableTxnMarkerPartitionResult { partition_index, error_code });
        }
        topics.push(WritableTxnMarkerTopicResult { name: topic.name.clone(), partitions });
    }
    if !appends.is_empty()
        && let Reply::Produce(results) = broker.shard.submit(Request::Produce(appends)).await
    {
        for ((topic, partition), result) in places.into_iter().zip(results) {
            let error = result.err().map(|error| translate::append(&error).code);
            topics[topic].partitions[partition].error_code = error.unwrap_or(ErrorCode::None);
        }
    }
    WritableTxnMarkerResult { producer_id: marker.producer_id, topics }
}

fn prepare(
    broker: &Broker,
    image: &Image,
    marker: &WritableTxnMarker,
    topic: &str,
    index: i32,
) -> Result<Append, ErrorCode> {
    let topic = image.topic(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let partition = topics::partition(topic, index)?;
    if marker.producer_id < 0 {
        return Err(ErrorCode::InvalidRequest);
    }
    let end = match marker.transaction_result {
        true => TransactionEnd::Committed,
        false => TransactionEnd::Aborted,
    };
    let (producer, epoch) = (ProducerId(marker.producer_id), ProducerEpoch(marker.producer_epoch));
    let (header, batch) = Marker { end, coordinator_epoch: marker.coordinator_epoch }.batch(
        producer,
        epoch,
        broker.shard.now().wall,
    );
    let raises_epoch = marker.transaction_version >= RAISES_FROM;
    let decided = Decision { raises_epoch, is_foreign: true, ..Decision::default() };
    Ok(Append { decided, ..Append::new(partition, header, batch) })
}
