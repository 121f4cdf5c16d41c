//! Refuses the deletion of `_schemas` while it holds schemas.

use corelog_core::metadata::command::TopicRef;
use corelog_core::metadata::{Image, Topic, protection};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_topics::{
    DeletableTopicResult, DeleteTopicState, DeleteTopicsRequest,
};

use super::{guarded_schemas, is_checked, may_hold_schemas};
use crate::call::Call;
use crate::topics::failed_deletion;
use crate::translate::ApiError;

fn refused(topic: &TopicRef) -> DeletableTopicResult {
    let why = "the topic is protected while it may hold schemas; first set its config \
               deletion.protection=false";
    failed_deletion(topic, &ApiError::new(ErrorCode::TopicDeletionDisabled, why))
}

fn has_name(state: &DeleteTopicState, topic: &Topic) -> bool {
    state.topic_id.is_zero() && state.name.as_deref() == Some(&*topic.name)
}

fn has_id(state: &DeleteTopicState, topic: &Topic) -> bool {
    state.name.is_none() && state.topic_id.0 == topic.id.0
}

/// How a request refers to a topic.
fn references(request: &DeleteTopicsRequest, topic: &Topic) -> Vec<TopicRef> {
    let is_named = request.topic_names.iter().any(|name| **name == *topic.name)
        || request.topics.iter().any(|state| has_name(state, topic));
    let by_id = request.topics.iter().any(|state| has_id(state, topic));
    let by_name = is_named.then(|| TopicRef::ByName(topic.name.clone()));
    by_name.into_iter().chain(by_id.then_some(TopicRef::ById(topic.id))).collect()
}

/// A broker's check. Returns the rest of the request, and the results for `_schemas`.
pub(crate) async fn without_schemas(
    call: Call,
    request: DeleteTopicsRequest,
) -> (Call, DeleteTopicsRequest, Vec<DeletableTopicResult>) {
    let (image, mut results) = (call.broker.image(), Vec::new());
    let Some(topic) = guarded_schemas(&call.broker.config, &image).cloned() else {
        return (call, request, results);
    };
    let search = move || (references(&request, &topic), request, topic);
    let (call, (named, mut request, topic)) = call.offload(search).await;
    if named.is_empty() {
        return (call, request, results);
    }
    let allowed = call.access().deletable(&image, named, &mut results);
    if results.is_empty() && !may_hold_schemas(&call.broker).await {
        return (call, request, results);
    }
    results.extend(allowed.iter().map(refused));
    let remove = move || {
        request.topic_names.retain(|name| **name != *topic.name);
        request.topics.retain(|state| !has_name(state, &topic) && !has_id(state, &topic));
        request
    };
    let (call, request) = call.offload(remove).await;
    (call, request, results)
}

/// A controller's check, which moves `_schemas` from `topics` to `results`.
pub(crate) fn check_at_controller(
    image: &Image,
    is_forwarded: bool,
    topics: &mut Vec<TopicRef>,
    results: &mut Vec<DeletableTopicResult>,
) {
    let schemas = protection::guarded_schemas(image).filter(|_| !is_checked(image, is_forwarded));
    let Some(schemas) = schemas else { return };
    for reference in [TopicRef::ByName(schemas.name.clone()), TopicRef::ById(schemas.id)] {
        if topics.contains(&reference) {
            topics.retain(|other| *other != reference);
            results.push(refused(&reference));
        }
    }
}
