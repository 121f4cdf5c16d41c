//! ShareFetch and ShareAcknowledge: a whole session, on partitions that exist and on others.

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
};
use corelog_wire::messages::share_fetch::ShareFetchRequest;
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::answers::Asker;

/// The first id is that of a topic.
pub(crate) fn ask_everything(asker: &mut Asker, groups: &[Str], ids: [Uuid; 3]) {
    for group in groups {
        for version in 1..=2 {
            run_session(asker, version, group, ids);
        }
    }
}

fn topics(ids: [Uuid; 3], batches: &[AcknowledgementBatch]) -> Vec<AcknowledgeTopic> {
    let partition = |partition_index| AcknowledgePartition {
        partition_index,
        acknowledgement_batches: batches.to_vec(),
    };
    let partitions = Vec::from([0, 0, -1, i32::MAX].map(partition));
    ids.map(|topic_id| AcknowledgeTopic { topic_id, partitions: partitions.clone() }).into()
}

fn run_session(asker: &mut Asker, version: i16, group: &Str, ids: [Uuid; 3]) {
    use ErrorCode::{InvalidRequest, InvalidShareSessionEpoch, ShareSessionNotFound};
    // The API, the epoch, the last acknowledged offset, and the response's error.
    for (is_fetch, share_session_epoch, last, expected) in [
        (true, 1, None, ShareSessionNotFound),
        (true, 0, Some(0), InvalidRequest),
        (true, 0, None, ErrorCode::None),
        (false, 0, Some(0), InvalidShareSessionEpoch),
        (false, 1, Some(i64::MAX), ErrorCode::None),
        (true, 1, None, InvalidShareSessionEpoch),
        (true, 2, Some(-1), ErrorCode::None),
        (false, -1, Some(0), ErrorCode::None),
        (true, -1, None, ShareSessionNotFound),
    ] {
        let batch = last.map(|last_offset| AcknowledgementBatch {
            first_offset: 0,
            last_offset,
            acknowledge_types: vec![1],
        });
        let request = ShareAcknowledgeRequest {
            group_id: Some(group.clone()),
            member_id: Some("member".into()),
            share_session_epoch,
            is_renew_ack: false,
            topics: topics(ids, batch.as_slice()),
        };
        let error = match is_fetch {
            true => asker.ask(version, &fetch(request)).map(|response| response.error_code),
            false => asker.ask(version, &request).map(|response| response.error_code),
        };
        assert_eq!(error, Some(expected), "{version} {is_fetch} {share_session_epoch}");
    }
}

fn fetch(request: ShareAcknowledgeRequest) -> ShareFetchRequest {
    ShareFetchRequest {
        group_id: request.group_id,
        member_id: request.member_id,
        share_session_epoch: request.share_session_epoch,
        max_records: 10,
        batch_size: 10,
        topics: request.topics,
        ..ShareFetchRequest::default()
    }
}
