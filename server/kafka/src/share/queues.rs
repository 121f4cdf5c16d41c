//! Reports the queues of a share group that this broker leads, for `corelog group`. Also loads
//! queues for another broker's survey of lag.

use std::collections::BTreeSet;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::id::{PartitionIndex, TopicPartition};
use corelog_core::io::request::{Reply, Request};
use corelog_core::io::share::{QueueView, ShareReply, ShareRequest};
use corelog_core::metadata::name::SHARE_GROUP_STATE;
use corelog_metrics::activity::signed;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::queues::{QueuePartition, QueueQuery, QueueReport};
use corelog_wire::text::Str;

use crate::broker::AT_ONCE;
use crate::call::Call;
use crate::share_sessions::Member;
use crate::topics;

/// Bytes for a row of the report, with its encoding.
const ROW_BYTES: u64 = 640;

/// Describes the loaded share-partitions of the topics that the client may describe.
pub(crate) async fn report(call: &mut Call, query: QueueQuery) -> QueueReport {
    if !query.load.is_empty() {
        return QueueReport { error_code: load(call, query).await, ..QueueReport::default() };
    }
    let (broker, access) = (call.broker.clone(), call.access());
    if !access.allows(Operation::Describe, ResourceType::Group, &query.group_id) {
        let error_code = ErrorCode::GroupAuthorizationFailed;
        return QueueReport { error_code, ..QueueReport::default() };
    }
    let asker = Member { group: (*query.group_id).into(), id: "".into(), session: 0 };
    let (image, mut seen, mut report) = (broker.image(), BTreeSet::new(), QueueReport::default());
    for name in query.topics {
        broker.shard.yield_if_needed().await;
        let Some(topic) = image.topic(&name).filter(|topic| seen.insert(topic.id)) else {
            continue;
        };
        if !access.allows_quietly(Operation::Describe, ResourceType::Topic, &name) {
            continue;
        }
        for first in (0..topic.partitions).step_by(AT_ONCE) {
            let indexes = first..topic.partitions.min(first + AT_ONCE as u32);
            let partition =
                |index| TopicPartition { topic: topic.id, index: PartitionIndex(index) };
            let ask = asker.call(indexes.clone().map(partition).collect(), ShareRequest::Describe);
            let reply = broker.shard.submit(Request::Share(ask)).await;
            let Reply::Share(ShareReply::Described(views)) = reply else {
                unreachable!("a description has its own reply");
            };
            let before = report.partitions.len();
            let loaded = indexes.zip(views).filter_map(|(index, view)| Some((index, view.ok()??)));
            report.partitions.extend(loaded.map(|(index, view)| row(&name, index, view)));
            call.grow((report.partitions.len() - before) as u64 * ROW_BYTES).await;
        }
    }
    report
}

async fn load(call: &Call, query: QueueQuery) -> ErrorCode {
    if !call.access().allows_cluster(Operation::ClusterAction) {
        return ErrorCode::ClusterAuthorizationFailed;
    }
    let image = call.broker.image();
    let topic = query.topics.first().and_then(|name| image.topic(name));
    let Some(topic) = topic.filter(|_| image.topic(SHARE_GROUP_STATE).is_some()) else {
        return ErrorCode::UnknownTopicOrPartition;
    };
    let asker = Member { group: (*query.group_id).into(), id: "".into(), session: 0 };
    for indexes in query.load.chunks(AT_ONCE) {
        let known = indexes.iter().filter_map(|index| topics::partition(topic, *index).ok());
        let ask = asker.call(known.collect(), ShareRequest::Load);
        call.broker.shard.submit(Request::Share(ask)).await;
    }
    ErrorCode::None
}

fn row(topic: &Str, partition: u32, view: QueueView) -> QueuePartition {
    let mut row = QueuePartition {
        topic: topic.clone(),
        partition: partition as i32,
        start_offset: view.start.0,
        end_offset: view.end.0,
        finished_records: signed(view.finished),
        acquired_records: signed(view.acquired),
        redeliveries: signed(view.redeliveries),
        ..QueuePartition::default()
    };
    if let Some(oldest) = view.oldest {
        (row.oldest_offset, row.oldest_delivery_count) = (oldest.offset.0, oldest.delivery_count);
        if let Some((member, held_ms)) = oldest.holder {
            row.oldest_holder = Some(Str::from(member.to_string()));
            row.oldest_held_ms = signed(held_ms);
        }
    }
    row
}
