//! Reads an offset that a group has committed.

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponse,
    OffsetFetchResponsePartition,
};

use super::client::Client;
use super::error::Error;
use super::wait::Backoff;
use crate::lookup::Key;
use crate::topic::Topic;

impl Client {
    /// The group's offset for a partition, with its metadata; `None` if it has none. The call waits
    /// while an unfinished transaction has an offset for that partition. A missing topic is
    /// UNKNOWN_TOPIC_OR_PARTITION.
    pub async fn committed(
        &self,
        group: &str,
        topic: &str,
        partition: i32,
    ) -> Result<Option<(i64, String)>, Error> {
        let deadline = self.deadline();
        let mut backoff = Backoff::until(deadline);
        loop {
            let known = self.topic_until(topic, deadline).await?;
            let request = request(group, &known, partition);
            match self.ask_coordinator(Key::Group(group), &request, code, deadline).await {
                Ok(response) => {
                    let found = only(&response).filter(|one| one.committed_offset >= 0);
                    return Ok(found.map(|one| {
                        let metadata = one.metadata.as_deref().unwrap_or_default();
                        (one.committed_offset, metadata.to_owned())
                    }));
                }
                Err(error) if error.code() == Some(ErrorCode::UnknownTopicId) => {
                    self.forget(topic);
                    backoff.retry(error).await?;
                }
                Err(error) => return Err(error),
            }
        }
    }
}

fn request(group: &str, topic: &Topic, partition: i32) -> OffsetFetchRequest {
    let topics = Some(vec![OffsetFetchRequestTopics {
        name: topic.wire_name(),
        topic_id: topic.id,
        partition_indexes: vec![partition],
    }]);
    let group = OffsetFetchRequestGroup { group_id: group.into(), topics, ..Default::default() };
    OffsetFetchRequest { groups: vec![group], require_stable: true, ..Default::default() }
}

fn only(response: &OffsetFetchResponse) -> Option<&OffsetFetchResponsePartition> {
    response.groups.first()?.topics.first()?.partitions.first()
}

/// A response without the partition does not say that the group has no offset.
fn code(response: &OffsetFetchResponse) -> ErrorCode {
    match response.groups.first().map(|group| group.error_code) {
        Some(code) if code != ErrorCode::None => code,
        _ => only(response).map_or(ErrorCode::UnknownServerError, |one| one.error_code),
    }
}
