//! Reads and changes the configs of many resources.

use std::collections::BTreeMap;

use corelog_client::nonblocking::Broker;
use corelog_metadata::metadata::name::CONSUMER_OFFSETS;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResult,
};
use corelog_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig,
    IncrementalAlterConfigsRequest,
};
use corelog_wire::text::Str;

use super::peer::Peer;
use super::plan::configs::{Changes, Defaults, Described, decides_deletion};
use super::problems::quoted;
use crate::report::Problem;

pub(super) const TOPIC: i8 = 2;
const BROKER: i8 = 4;
pub(super) const GROUP: i8 = 32;
/// Topics or groups in one request.
pub(super) const BATCH: usize = 250;

/// Has an entry for each of `names`, which are at most [`BATCH`].
pub(super) async fn describe<'a>(
    peer: &Peer,
    resource_type: i8,
    names: &[&'a str],
    keys: Option<&[&str]>,
) -> Result<BTreeMap<&'a str, Result<Described, ErrorCode>>, Problem> {
    request((peer, None), resource_type, names, keys, false).await
}

/// What topics inherit on this broker or on any, as the topic of offsets shows. Nothing if that is
/// not shown.
pub(super) async fn topic_defaults(
    peer: &Peer,
    broker: Option<&Broker>,
) -> Result<Defaults, Problem> {
    let mut found = request((peer, broker), TOPIC, &[CONSUMER_OFFSETS], None, true).await?;
    Ok(found.remove(CONSUMER_OFFSETS).and_then(Result::ok).unwrap_or_default().defaults)
}

async fn request<'a>(
    (peer, broker): (&Peer, Option<&Broker>),
    resource_type: i8,
    names: &[&'a str],
    keys: Option<&[&str]>,
    include_synonyms: bool,
) -> Result<BTreeMap<&'a str, Result<Described, ErrorCode>>, Problem> {
    let mut all = BTreeMap::new();
    let mut request = DescribeConfigsRequest { include_synonyms, ..Default::default() };
    for &name in names {
        all.insert(name, Err(ErrorCode::UnknownServerError));
        request.resources.push(DescribeConfigsResource {
            resource_type,
            resource_name: name.into(),
            configuration_keys: keys.map(|keys| keys.iter().copied().map(Str::from).collect()),
        });
    }
    if !names.is_empty() {
        for result in peer.call(broker, &request).await?.results {
            if let Some(entry) = all.get_mut(&*result.resource_name) {
                *entry = described(result);
            }
        }
    }
    Ok(all)
}

/// The configs of this node by its id, or with an empty name those of the cluster.
pub(super) async fn of_broker(
    local: &Peer,
    name: &str,
    keys: Option<&[&str]>,
) -> Result<Described, Problem> {
    let found = describe(local, BROKER, &[name], keys).await?.remove(name);
    let found = found.expect("each name has an entry");
    found.map_err(|code| local.refused(code, None, "describe its configs"))
}

fn described(result: DescribeConfigsResult) -> Result<Described, ErrorCode> {
    if result.error_code != ErrorCode::None {
        return Err(result.error_code);
    }
    let mut all = Described::default();
    for config in result.configs {
        // The protocol's codes for the source of a value.
        let source = (result.resource_type, config.config_source);
        let is_own = matches!(source, (TOPIC, 1) | (BROKER, 2..=4) | (GROUP, 8));
        if is_own {
            all.own.insert(config.name.to_string());
        }
        let default = match is_own {
            true => config.synonyms.get(1).and_then(|synonym| synonym.value.as_deref()),
            false => config.value.as_deref(),
        };
        all.defaults.extend(default.map(|value| (config.name.to_string(), value.to_owned())));
        all.values.extend(config.value.map(|value| (config.name.into(), value.into())));
    }
    Ok(all)
}

/// A config that decides what is deleted, and that the copy does not have as the source does.
pub(super) fn refused(what: &str) -> Problem {
    Problem::fault(
        "config_refused",
        format!(
            "{}, so the copy could delete records that the source keeps",
            what.trim_end_matches('.')
        ),
        "change the value at the source, or the config that conflicts with it here; or delete the \
         local topic to have it copied again",
    )
}

/// Returns the problems by resource. After a refusal each change is tried alone, in order, so that
/// one value blocks no other. `amend` gets each refused config, and the resource's later changes.
pub(super) async fn alter<'a>(
    local: &Peer,
    resource_type: i8,
    mut changes: BTreeMap<&'a str, Changes>,
    amend: impl Fn(&str, &str, &mut Changes),
) -> Result<Vec<(&'a str, Problem)>, Problem> {
    let mut problems = Vec::new();
    let refusals = attempt(local, resource_type, &changes).await?;
    changes.retain(|name, _| refusals.contains_key(*name));
    while !changes.is_empty() {
        let single = changes.iter_mut().map(|(name, left)| (*name, vec![left.remove(0)]));
        let single = BTreeMap::from_iter(single);
        let refusals = attempt(local, resource_type, &single).await?;
        for (name, change) in single {
            let Some(refusal) = refusals.get(name) else { continue };
            let action = format!("set {} for {}", quoted(&change[0].0), quoted(name));
            let (code, message) = (refusal.error_code, refusal.error_message.as_ref());
            let mut problem = local.refused(code, message, &action);
            if matches!(code, ErrorCode::InvalidConfig | ErrorCode::InvalidRequest) {
                let remedy = "change the value at the source, or this cluster's limit";
                problem = match resource_type == TOPIC && decides_deletion(&change[0].0) {
                    true => refused(&problem.problem),
                    false => Problem::note("config_omitted", problem.problem, remedy),
                };
            }
            amend(name, &change[0].0, changes.get_mut(name).expect("the change is from there"));
            problems.push((name, problem));
        }
        changes.retain(|_, left| !left.is_empty());
    }
    Ok(problems)
}

/// The refusals, by resource.
async fn attempt(
    local: &Peer,
    resource_type: i8,
    changes: &BTreeMap<&str, Changes>,
) -> Result<BTreeMap<String, AlterConfigsResourceResponse>, Problem> {
    let mut request = IncrementalAlterConfigsRequest::default();
    for (&name, changes) in changes.iter().filter(|(_, changes)| !changes.is_empty()) {
        let configs = changes.iter().map(|(name, value)| AlterableConfig {
            name: name.as_str().into(),
            config_operation: value.is_none().into(),
            value: value.as_deref().map(Str::from),
        });
        let (resource_name, configs) = (name.into(), configs.collect());
        request.resources.push(AlterConfigsResource { resource_type, resource_name, configs });
    }
    if request.resources.is_empty() {
        return Ok(BTreeMap::new());
    }
    let responses = local.call(None, &request).await?.responses.into_iter();
    let refusals = responses.filter(|one| one.error_code != ErrorCode::None);
    Ok(refusals.map(|one| (one.resource_name.to_string(), one)).collect())
}
