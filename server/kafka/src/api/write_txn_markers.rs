//! WriteTxnMarkers: ends transactions of producers on partitions, whatever their coordinator knows.

use std::collections::BTreeMap;
use std::mem;

use corelog_core::connection::late_requests::{Coordinator, RAISES_FROM, Verdict};
use corelog_core::id::{Instant, ProducerEpoch, ProducerId};
use corelog_core::io::request::{Append, Reply, Request};
use corelog_core::metadata::Image;
use corelog_core::metadata::changes::{Action, Change, Kind};
use corelog_core::producer::Decision;
use corelog_core::record::{Marker, TransactionEnd};
use corelog_drive::{Answer, Close, PendingReply};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

use crate::api::Handler;
use crate::authorization::{Denial, is_broker};
use crate::broker::{AT_ONCE, Broker};
use crate::call::Call;
use crate::change_batch::ChangeBatch;
use crate::cost::Cost;
use crate::peers::{MARKER_SENDER, SOFTWARE};
use crate::{topics, translate};

/// Markers of a request that wait for their replicas at the same time.
const TOGETHER: usize = 200;

impl Handler for WriteTxnMarkersRequest {
    const DENIAL: Option<Denial<Self>> =
        Denial::of_cluster(|request, _, error| refuse(request, error.code));

    const COST: Cost<Self> = Cost { per_element: 1 << 10, ..Cost::DEFAULT };

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        match judge(&self, &call) {
            Verdict::Serve => {}
            Verdict::Refuse => {
                return call.respond(refuse(self, ErrorCode::NotLeaderOrFollower)).await;
            }
            Verdict::Close => {
                return Err(Close::because(
                    "the sender hung up before its WriteTxnMarkers arrived",
                ));
            }
        }
        let broker = &call.broker;
        let timeout_ms = broker.config.cluster.as_ref().map(|cluster| cluster.request_timeout_ms);
        let deadline = timeout_ms.map(|ms| broker.shard.instant().plus_ms(ms));
        let mut markers: Vec<WritableTxnMarkerResult> = Vec::new();
        let mut by_producer = BTreeMap::new();
        let is_admin = !is_from_coordinator(&call);
        if is_admin {
            call.begin_change();
        }
        for some in self.markers.chunks(TOGETHER) {
            let mut submitted = Vec::with_capacity(some.len());
            let mut admin = is_admin.then(|| ChangeBatch::new(&call));
            for marker in some {
                broker.shard.yield_if_needed().await;
                submitted.push(submit(broker, marker, deadline, admin.as_mut()).await);
            }
            if let Some(changes) = admin {
                changes.record(&call).await;
            }
            for one in submitted {
                let result = one.result(broker, deadline).await;
                // Kafka's coordinators read one result for each producer.
                let place = *by_producer.entry(result.producer_id).or_insert(markers.len());
                match markers.get_mut(place) {
                    Some(earlier) => earlier.topics.extend(result.topics),
                    None => markers.push(result),
                }
            }
        }
        for marker in self.markers {
            broker.shard.yield_if_needed().await;
            broker.shard.free(marker.topics).await;
        }
        call.respond(WriteTxnMarkersResponse { markers }).await
    }
}

/// Whether a transaction coordinator has sent the request, and not an admin. Only the client id
/// tells them apart, and a principal with ClusterAction is trusted with it.
fn is_from_coordinator(call: &Call) -> bool {
    call.broker.is_clustered()
        && call.client_id.ends_with(MARKER_SENDER)
        && is_broker(&call.broker, &call.client)
}

fn judge(request: &WriteTxnMarkersRequest, call: &Call) -> Verdict {
    let client = &call.client;
    let is_java =
        client.software().split(' ').next() != Some(SOFTWARE) && is_from_coordinator(call);
    let sender = if is_java { Coordinator::Java } else { Coordinator::Other };
    let versions = request.markers.iter().map(|marker| marker.transaction_version);
    client.late_requests.borrow_mut().on_markers(sender, versions, client.liveness.silence())
}

fn refuse(request: WriteTxnMarkersRequest, error_code: ErrorCode) -> WriteTxnMarkersResponse {
    let partition =
        |partition_index| WritableTxnMarkerPartitionResult { partition_index, error_code };
    let mut by_producer = BTreeMap::<i64, Vec<_>>::new();
    for marker in request.markers {
        let topics = marker.topics.into_iter().map(|topic| WritableTxnMarkerTopicResult {
            name: topic.name,
            partitions: topic.partition_indexes.into_iter().map(partition).collect(),
        });
        by_producer.entry(marker.producer_id).or_default().extend(topics);
    }
    let result = |(producer_id, topics)| WritableTxnMarkerResult { producer_id, topics };
    WriteTxnMarkersResponse { markers: by_producer.into_iter().map(result).collect() }
}

/// A marker that the engine appends to its partitions.
struct Submitted {
    result: WritableTxnMarkerResult,
    /// For each append, the indexes of its topic and partition in the result.
    places: Vec<(usize, usize)>,
    /// One reply for every [`AT_ONCE`] appends, as far as they were submitted in time.
    pending: Vec<PendingReply>,
}

/// An admin's markers are recorded without their result: they take effect even if that is late.
async fn submit(
    broker: &Broker,
    marker: &WritableTxnMarker,
    deadline: Option<Instant>,
    mut admin: Option<&mut ChangeBatch>,
) -> Submitted {
    let (image, mut appends, mut places) = (broker.image(), Vec::new(), Vec::new());
    let mut topics = Vec::with_capacity(marker.topics.len());
    let mut pending = Vec::new();
    for topic in &marker.topics {
        broker.shard.yield_if_needed().await;
        let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
        for index in &topic.partition_indexes {
            broker.shard.yield_if_needed().await;
            let error_code = match prepare(broker, &image, marker, &topic.name, *index) {
                Ok(append) => {
                    if let Some(admin) = &mut admin {
                        let verb = if marker.transaction_result { "commits" } else { "aborts" };
                        let (producer, name) = (marker.producer_id, &topic.name);
                        let what = format!(
                            "{verb} the transaction of producer {producer} in {name}-{index}"
                        );
                        admin.push(Change::new(Kind::Transaction, Action::Altered, name, what));
                    }
                    appends.push(append);
                    places.push((topics.len(), partitions.len()));
                    // Until the engine replies.
                    ErrorCode::RequestTimedOut
                }
                Err(code) => code,
            };
            if appends.len() == AT_ONCE {
                pending.extend(submit_in_time(broker, mem::take(&mut appends), deadline));
            }
            let partition_index = *index;
            partitions.push(WritableTxnMarkerPartitionResult { partition_index, error_code });
        }
        topics.push(WritableTxnMarkerTopicResult { name: topic.name.clone(), partitions });
    }
    pending.extend(submit_in_time(broker, appends, deadline));
    let result = WritableTxnMarkerResult { producer_id: marker.producer_id, topics };
    Submitted { result, places, pending }
}

/// After the deadline the sender may have retried, and a marker could end the next transaction.
fn submit_in_time(
    broker: &Broker,
    appends: Vec<Append>,
    deadline: Option<Instant>,
) -> Option<PendingReply> {
    let is_late = deadline.is_some_and(|deadline| deadline <= broker.shard.instant());
    (!is_late && !appends.is_empty()).then(|| broker.shard.submit(Request::Produce(appends)))
}

impl Submitted {
    /// Waits until the marker is on all in-sync replicas.
    async fn result(self, broker: &Broker, deadline: Option<Instant>) -> WritableTxnMarkerResult {
        let Submitted { mut result, places, pending } = self;
        for (places, pending) in places.chunks(AT_ONCE).zip(pending) {
            let reply = match deadline {
                Some(deadline) => broker.shard.until(deadline, pending).await,
                None => Some(pending.await),
            };
            let Some(Reply::Produce(appended)) = reply else { continue };
            for (&(topic, partition), appended) in places.iter().zip(appended) {
                broker.shard.yield_if_needed().await;
                let error = appended.err().map(|error| translate::append(&error).code);
                result.topics[topic].partitions[partition].error_code =
                    error.unwrap_or(ErrorCode::None);
            }
        }
        result
    }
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
