//! Reports when topics were last used, and how fast a group reads. The command line asks in
//! DescribeLogDirs, and needs no right on the cluster for that.

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::id::TopicId;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsResponse;
use corelog_wire::messages::usage::{PaceQuery, PaceReport, UsageQuery};

use crate::call::Call;

/// Memory for a topic of a pace and its encoding, with the longest name.
const PACE_BYTES: u64 = 640;

/// A topic's row fits into what the request is charged for its id.
pub(crate) async fn of_topics(call: Call, query: UsageQuery) -> Result<Answer, Close> {
    let (monitor, access) = (call.broker.monitor.clone(), call.access());
    let image = call.broker.image();
    call.respond_offloaded(move || {
        let known = query.topics.iter().filter_map(|id| image.topic_by_id(TopicId(id.0)));
        let visible = known
            .filter(|it| access.allows_quietly(Operation::Describe, ResourceType::Topic, &it.name));
        let topics = Vec::from_iter(visible.map(|topic| topic.id));
        let usage = Some(monitor.usage.report(&image, &topics));
        DescribeLogDirsResponse { usage, ..Default::default() }
    })
    .await
}

pub(crate) async fn of_group(mut call: Call, query: PaceQuery) -> Result<Answer, Close> {
    let (monitor, access) = (call.broker.monitor.clone(), call.access());
    if !access.allows(Operation::Describe, ResourceType::Group, &query.group_id) {
        let error_code = ErrorCode::GroupAuthorizationFailed;
        let pace = Some(PaceReport { error_code, ..PaceReport::default() });
        return call.respond(DescribeLogDirsResponse { pace, ..Default::default() }).await;
    }
    monitor.activity.watch();
    let now = call.broker.shard.instant();
    let find = move || monitor.paces.report(&query.group_id, now);
    let mut topics = call.broker.shard.offload(find).await;
    call.grow(topics.len() as u64 * PACE_BYTES).await;
    call.respond_offloaded(move || {
        topics.retain(|it| {
            access.allows_quietly(Operation::Describe, ResourceType::Topic, &it.topic)
        });
        let pace = Some(PaceReport { topics, ..PaceReport::default() });
        DescribeLogDirsResponse { pace, ..Default::default() }
    })
    .await
}
