//! AlterConfigs and IncrementalAlterConfigs in a cluster: the broker checks each resource and
//! changes logger levels; the controller gets the remaining resources.

use std::collections::BTreeMap;

use corelog_config::table;
use corelog_drive::{Answer, Close};
use corelog_wire::api::Request;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_configs::AlterConfigsResourceResponse as ResourceResponse;
use corelog_wire::text::Str;

use crate::call::Call;
use crate::config_changes::{LocalResult, response};
use crate::forwarding::forward_decoded;
use crate::translate::ApiError;

/// The start of the message with which Apache Kafka's controller refuses an unknown config.
const UNKNOWN_CONFIG: &str = "Unknown topic config name: ";
/// The same for a controller of Corelog.
const OWN_UNKNOWN_CONFIG: &str = "Unknown topic config: ";

/// Keeps the resources of a request that have no local result.
pub(crate) fn retain_undecided<T>(resources: &mut Vec<T>, local: &[LocalResult]) {
    let mut local = local.iter();
    resources.retain(|_| local.next().is_some_and(|one| one.result.is_none()));
}

/// Forwards `request`, which has the undecided resources, and responds for all resources.
pub(crate) async fn alter<R: Request>(
    call: Call,
    request: R,
    local: Vec<LocalResult>,
    responses: fn(&mut R::Response) -> &mut Vec<ResourceResponse>,
) -> Result<Answer, Close> {
    let (call, request, remote) = match local.iter().all(|one| one.result.is_some()) {
        true => (call, request, Ok(R::Response::default())),
        false => forward_decoded(call, request).await?,
    };
    call.respond_offloaded(move || {
        drop(request);
        let remote = remote.map(|mut remote| std::mem::take(responses(&mut remote)));
        let mut response = R::Response::default();
        *responses(&mut response) = merge(local, remote);
        response
    })
    .await
}

/// One response for each resource, in the order of the request.
pub(super) fn merge(
    local: Vec<LocalResult>,
    remote: Result<Vec<ResourceResponse>, ApiError>,
) -> Vec<ResourceResponse> {
    let (remote, failure) = match remote {
        Ok(remote) => (remote, ErrorCode::UnknownServerError.into()),
        Err(failure) => (Vec::new(), failure),
    };
    let key = |one: &ResourceResponse| (one.resource_type, one.resource_name.clone());
    let mut remote: BTreeMap<_, _> = remote.into_iter().map(|one| (key(&one), one)).collect();
    let merged = |LocalResult { resource_type, resource_name, result }| {
        if result.is_none()
            && let Some(mut found) = remote.remove(&(resource_type, resource_name.clone()))
        {
            explain(found.error_code, &mut found.error_message);
            return found;
        }
        response(resource_type, resource_name, result.map_or(Some(failure.clone()), Result::err))
    };
    local.into_iter().map(merged).collect()
}

/// Explains the controller's refusal of a topic config that only Corelog has, or only a later
/// release than the controller's.
pub(super) fn explain(code: ErrorCode, message: &mut Option<Str>) {
    let Some(text) = message.as_deref().filter(|_| code == ErrorCode::InvalidConfig) else {
        return;
    };
    if let Some(setting) = text.strip_prefix(OWN_UNKNOWN_CONFIG).and_then(table::find_topic) {
        *message = Some(Str::from(format!(
            "{OWN_UNKNOWN_CONFIG}{}. This broker has that config, but the active controller runs \
             an earlier release; upgrade all nodes first.",
            setting.name
        )));
    } else if let Some(setting) = text.strip_prefix(UNKNOWN_CONFIG).and_then(table::find_topic) {
        let default = setting.scope.inherits_from().first().copied();
        let instead = default.map(|name| format!(", or set the brokers' default {name}"));
        *message = Some(Str::from(format!(
            "{UNKNOWN_CONFIG}{}. Corelog has this config, but this cluster's controller does not \
             know it and cannot store it; leave it out{}.",
            setting.name,
            instead.unwrap_or_default()
        )));
    }
}
