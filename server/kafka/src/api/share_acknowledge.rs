//! ShareAcknowledge: a member of a share group accepts, releases or rejects records, or renews
//! their locks. The response waits until their new states are durable.

use std::collections::BTreeMap;

use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::share_acknowledge::{
    ShareAcknowledgePartitionResponse, ShareAcknowledgeRequest, ShareAcknowledgeResponse,
    ShareAcknowledgeTopicResponse,
};

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::cost::{Cost, ElementLimit};
use crate::share::acknowledge::Acknowledging;
use crate::share::request::{self, Leaders};
use crate::share_groups;
use crate::share_sessions::FINAL_EPOCH;
use crate::translate::ApiError;

impl Handler for ShareAcknowledgeRequest {
    const COST: Cost<Self> = Cost {
        per_element: request::ELEMENT_BYTES,
        extra: |_, request| request::memory(&request.topics),
    };

    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |_| request::MAX_ELEMENTS,
        code: ErrorCode::InvalidRequest,
        refuse,
    });

    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, _| request.group_id.as_deref().unwrap_or_default(),
        refuse,
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let (image, epoch) = (call.broker.image(), self.share_session_epoch);
        let name = request::name(&image, self.group_id.as_deref(), self.member_id.as_deref());
        let resumed = name.and_then(|name| {
            let resumed = call.broker.share_sessions.resume(name, epoch);
            resumed.map_err(|error| request::session_code(&error))
        });
        let member = match resumed {
            Ok(member) => member,
            Err(code) => {
                call.broker.shard.free(self.topics).await;
                return call.respond(failed(code)).await;
            }
        };
        let begun = Acknowledging::begin(&call, &image, &member, self.topics, self.is_renew_ack);
        let results = begun.await.finish(&call, &member).await;
        if epoch == FINAL_EPOCH {
            request::close(&call, &member);
        }
        let (mut rows, mut leaders) = (BTreeMap::new(), Leaders::default());
        for (key, error) in results {
            call.broker.shard.yield_if_needed().await;
            let (error_code, error_message) = error.map(share_groups::fields).unwrap_or_default();
            let row = ShareAcknowledgePartitionResponse {
                partition_index: key.1,
                error_code,
                error_message,
                current_leader: leaders.of(&call, key, error_code),
            };
            rows.insert(key, row);
        }
        let topic = |topic_id, partitions| ShareAcknowledgeTopicResponse { topic_id, partitions };
        let response = ShareAcknowledgeResponse {
            acquisition_lock_timeout_ms: request::lock_ms(&call, &image, &member),
            responses: request::by_topic(rows, topic),
            node_endpoints: leaders.endpoints(),
            ..ShareAcknowledgeResponse::default()
        };
        call.respond(response).await
    }
}

fn refuse(request: ShareAcknowledgeRequest, _: i16, error: ApiError) -> ShareAcknowledgeResponse {
    failed(request::refusal(request.group_id.as_deref(), &error))
}

fn failed(error_code: ErrorCode) -> ShareAcknowledgeResponse {
    let error_message = Some(share_groups::message_of(error_code));
    ShareAcknowledgeResponse { error_code, error_message, ..ShareAcknowledgeResponse::default() }
}
