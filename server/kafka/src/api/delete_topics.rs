//! DeleteTopics, by name or by id.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::id::TopicId;
use corelog_core::io::request::Reply;
use corelog_core::metadata::command::{DeleteResult, TopicRef};
use corelog_core::metadata::{Command, Image, Outcome};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_topics::{
    DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::broker::AT_ONCE;
use crate::call::Call;
use crate::protection::deletion::without_schemas;
use crate::quotas::mutations::Mutations;
pub(crate) use crate::topics::failed_deletion as failed;
use crate::translate::{self, ApiError};

impl Handler for DeleteTopicsRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        if !call.broker.config.topics.delete {
            let error = disabled(call.header.version, "this broker");
            let failed = move || wanted(self).0.iter().map(|topic| failed(topic, &error)).collect();
            return call.respond_offloaded(move || response(failed())).await;
        }
        let (call, request, mut protected) = without_schemas(call, self).await;
        let (image, access) = (call.broker.image(), call.access());
        let split = move || {
            let (topics, mut refused) = wanted(request);
            refused.append(&mut protected);
            let topics = access.deletable(&image, topics, &mut refused);
            (portions(&image, topics), refused)
        };
        let (call, (portions, mut refused)) = call.offload(split).await;
        let shard = &call.broker.shard;
        let mut mutations = Mutations::begin(&call.client.throttle, call.header.version >= 5);
        let mut results = Vec::with_capacity(call.elements);
        for topics in portions {
            let admit = |topic: TopicRef| {
                if let Err(error) = mutations.admit(topic.clone(), |partitions| partitions) {
                    refused.push(failed(&topic, &error));
                    return None;
                }
                Some(topic)
            };
            let topics = shard.map(topics, admit).await.into_iter().flatten().collect();
            results.append(&mut delete(&call, topics).await);
        }
        mutations.end().await;
        shard.map(refused, |result| results.push(result)).await;
        call.respond(response(results)).await
    }
}

/// The error while `delete.topic.enable` is off on this node.
pub(crate) fn disabled(version: i16, node: &str) -> ApiError {
    let code = match version {
        ..3 => ErrorCode::InvalidRequest,
        _ => ErrorCode::TopicDeletionDisabled,
    };
    ApiError::new(code, format!("Deleting topics is switched off on {node} (delete.topic.enable)."))
}

/// Splits references into commands of a thousand topics. All references to one topic are in
/// the same command, because the controller refuses a topic that is named twice. Further
/// repetitions change no result and are dropped.
pub(crate) fn portions(image: &Image, topics: Vec<TopicRef>) -> Vec<Vec<TopicRef>> {
    let (mut portions, mut portion_of) = (Vec::new(), BTreeMap::new());
    let mut counts = BTreeMap::<TopicRef, usize>::new();
    for topic in topics {
        let count = counts.entry(topic.clone()).or_default();
        *count += 1;
        if *count > 2 {
            continue;
        }
        let known = match &topic {
            TopicRef::ByName(name) => image.topic(name),
            TopicRef::ById(_) => None,
        };
        let key = known.map_or_else(|| topic.clone(), |known| TopicRef::ById(known.id));
        let next = portion_of.len() / AT_ONCE;
        let index = *portion_of.entry(key).or_insert(next);
        if index == portions.len() {
            portions.push(Vec::new());
        }
        portions[index].push(topic);
    }
    portions
}

async fn delete(call: &Call, topics: Vec<TopicRef>) -> Vec<DeletableTopicResult> {
    let shard = &call.broker.shard;
    match call.change_metadata(Command::DeleteTopics(topics.clone())).await {
        Reply::Metadata(Ok(Outcome::Deleted(results))) => {
            shard.free(topics).await;
            shard.map(results, answer).await
        }
        Reply::Metadata(Err(error)) => {
            let error = translate::metadata(&error);
            shard.map(topics, |topic| failed(&topic, &error)).await
        }
        other => unreachable!("a command for topics has the reply {other:?}"),
    }
}

fn response(responses: Vec<DeletableTopicResult>) -> DeleteTopicsResponse {
    DeleteTopicsResponse { responses, ..DeleteTopicsResponse::default() }
}

/// The topics to delete, and the errors of those with both a name and an id, or neither.
pub(crate) fn wanted(request: DeleteTopicsRequest) -> (Vec<TopicRef>, Vec<DeletableTopicResult>) {
    let by_name = |name: &Str| TopicRef::ByName(Arc::from(&name[..]));
    let mut topics: Vec<TopicRef> = request.topic_names.iter().map(by_name).collect();
    let mut refused = Vec::new();
    for topic in request.topics {
        match (&topic.name, topic.topic_id.is_zero()) {
            (Some(name), true) => topics.push(by_name(name)),
            (None, false) => topics.push(TopicRef::ById(TopicId(topic.topic_id.0))),
            (name, _) => {
                let why = match name {
                    Some(_) => "Name the topic by its name or by its id, not by both.",
                    None => "Name the topic by its name or by its id.",
                };
                refused.push(DeletableTopicResult {
                    name: topic.name,
                    topic_id: topic.topic_id,
                    error_code: ErrorCode::InvalidRequest,
                    error_message: Some(Str::from_static(why)),
                });
            }
        }
    }
    (topics, refused)
}

pub(crate) fn answer(result: DeleteResult) -> DeletableTopicResult {
    let error = result.result.as_ref().err().map(translate::delete);
    let (error_code, error_message) = ApiError::fields(error);
    DeletableTopicResult {
        name: result.name.map(|name| Str::from(name.to_string())),
        topic_id: result.id.map_or(Uuid::ZERO, |id| Uuid(id.0)),
        error_code,
        error_message,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_bounded_however_often_a_topic_is_named() {
        // Distinct topics, how often each is named, and the lengths of the commands.
        for (topics, times, expected) in [
            (0, 1, &[][..]),
            (AT_ONCE + 1, 1, &[AT_ONCE, 1]),
            (AT_ONCE + 1, 2, &[2 * AT_ONCE, 2]),
            (1, 5 * AT_ONCE, &[2]),
        ] {
            let names = (0..topics).map(|number| TopicRef::ByName(number.to_string().into()));
            let all = names.cycle().take(topics * times).collect();
            let lengths: Vec<_> = portions(&Image::default(), all).iter().map(Vec::len).collect();
            assert_eq!(lengths, expected, "{topics} topics, {times} times");
        }
    }
}
