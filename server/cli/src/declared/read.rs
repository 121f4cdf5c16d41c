//! Reads the topics, configs, quotas and ACLs that one broker knows, many in each request.

use std::collections::{BTreeMap, BTreeSet};

use corelog_client::ClientError;
use corelog_client::failure::refusal;
use corelog_core::acl::{Operation, ResourceType};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_cluster::DescribeClusterRequest;
use corelog_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use corelog_wire::messages::list_config_resources::ListConfigResourcesRequest;
use corelog_wire::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use corelog_wire::messages::metadata::{MetadataRequest, MetadataResponsePartition};

use super::model::{Actual, Found, Gap, Id, Kind, Layout};
use super::scope::Scope;
use super::values::is_internal;
use crate::acl::binding;
use crate::client::Connection;
use crate::cluster::configs::RESOURCES_PER_REQUEST;
use crate::failure::{Failure, check};
use crate::{progress, quota};

/// The first version of Metadata that reports the user's rights on each topic.
const WITH_OPERATIONS: i16 = 8;
const REASSIGNMENTS_TIMEOUT_MS: i32 = 2_000;

/// Kafka's numbers of a resource's type, and of the source of the configs that it sets itself.
pub(super) fn config_codes(kind: Kind) -> (i8, i8) {
    match kind {
        Kind::Brokers => (4, 3),
        Kind::Groups => (32, 8),
        _ => (2, 1),
    }
}

/// What is to be read.
pub(super) struct Interest<'a> {
    pub(super) named: BTreeSet<&'a Id>,
    /// All in this scope, too.
    pub(super) scope: Option<&'a Scope>,
}

impl Interest<'_> {
    fn lists(&self, kind: Kind) -> bool {
        self.scope.is_some_and(|scope| scope.has_kind(kind))
    }

    fn has_kind(&self, kind: Kind) -> bool {
        self.lists(kind) || self.named.iter().any(|id| id.kind() == kind)
    }

    fn has(&self, id: &Id) -> bool {
        !is_internal(id) && (self.named.contains(id) || self.scope.is_some_and(|it| it.covers(id)))
    }
}

pub(super) fn read(broker: &mut Connection, interest: &Interest<'_>) -> Result<Actual, Failure> {
    type Reader = fn(&mut Connection, &Interest<'_>, &mut Actual) -> Result<(), Failure>;
    let readers: [(Kind, Reader); 5] = [
        (Kind::Topics, topics),
        (Kind::Brokers, |broker, _, actual| configs(broker, vec![Id::Brokers], actual)),
        (Kind::Groups, groups),
        (Kind::Quotas, quotas),
        (Kind::Acls, acls),
    ];
    let mut actual = Actual::default();
    for (kind, reader) in readers.into_iter().filter(|(kind, _)| interest.has_kind(*kind)) {
        progress::set(format_args!("reading the {} at {}", kind.words(), broker.address()));
        if let Err(failure) = reader(broker, interest, &mut actual) {
            actual.gaps.insert(kind, gap(kind, failure)?);
        }
    }
    let request = DescribeClusterRequest {
        include_cluster_authorized_operations: true,
        ..Default::default()
    };
    if broker.version::<DescribeClusterRequest>().is_ok() {
        let operations = broker.call(&request)?.cluster_authorized_operations;
        actual.is_alter_denied = is_denied(operations, Operation::Alter);
        // Brokers do not report DELETE on the cluster, which comes with ALL.
        let mut reported = ResourceType::Cluster.operations().iter();
        actual.is_all_denied = reported.any(|one| is_denied(operations, *one));
    }
    Ok(actual)
}

/// `i32::MIN` stands for rights that the broker has not reported.
fn is_denied(authorized: i32, operation: Operation) -> bool {
    authorized != i32::MIN && authorized & (1 << operation.code()) == 0
}

/// The gap that a failure leaves, unless the failure must end the command.
fn gap(kind: Kind, failure: Failure) -> Result<Gap, Failure> {
    use ErrorCode::{
        ClusterAuthorizationFailed, InvalidRequest, SecurityDisabled, UnsupportedVersion,
    };
    let unsupported = || Gap::Unsupported(format!("the brokers have no {}", kind.words()));
    match failure {
        _ if kind == Kind::Topics => Err(failure),
        Failure::Refused { code: SecurityDisabled, .. } => {
            Ok(Gap::Unsupported("the cluster has no authorizer".to_owned()))
        }
        Failure::Refused { code: ClusterAuthorizationFailed, .. } => {
            let right = if kind == Kind::Acls { "DESCRIBE" } else { "DESCRIBE_CONFIGS" };
            Ok(Gap::Unreadable(format!("you lack the right {right} on the cluster")))
        }
        Failure::Refused { code: InvalidRequest | UnsupportedVersion, .. }
        | Failure::Client(ClientError::Versions { .. }) => Ok(unsupported()),
        other => Err(other),
    }
}

fn topics(
    broker: &mut Connection,
    interest: &Interest<'_>,
    actual: &mut Actual,
) -> Result<(), Failure> {
    let request = MetadataRequest {
        topics: None,
        include_topic_authorized_operations: interest.lists(Kind::Topics)
            && broker.version::<MetadataRequest>()? >= WITH_OPERATIONS,
        ..Default::default()
    };
    let response = broker.call(&request)?;
    let moving = if response.brokers.len() > 1 { target_sizes(broker)? } else { BTreeMap::new() };
    let mut ids = Vec::new();
    for topic in response.topics {
        let name = topic.name.map(String::from).unwrap_or_default();
        let targets = moving.get(&name);
        let id = Id::Topic(name);
        if topic.is_internal || !interest.has(&id) {
            continue;
        }
        check(topic.error_code, None, || id.to_string())?;
        let replicas = |one: &MetadataResponsePartition| {
            let target = targets.and_then(|targets| targets.get(&one.partition_index));
            target.copied().unwrap_or(one.replica_nodes.len())
        };
        let fewest = topic.partitions.iter().map(replicas).min().unwrap_or(0);
        let layout = Layout {
            id: topic.topic_id,
            partitions: topic.partitions.len().try_into().unwrap_or(i32::MAX),
            replication_factor: fewest.try_into().unwrap_or(i16::MAX),
            is_deletion_denied: is_denied(topic.topic_authorized_operations, Operation::Delete),
        };
        actual.found.insert(id.clone(), Found { topic: Some(layout), ..Found::default() });
        ids.push(id);
    }
    configs(broker, ids, actual)
}

/// While a partition moves, metadata list its old and its new replicas together. This has the
/// number that will be left, if the user may see that.
fn target_sizes(
    broker: &mut Connection,
) -> Result<BTreeMap<String, BTreeMap<i32, usize>>, Failure> {
    if broker.version::<ListPartitionReassignmentsRequest>().is_err() {
        return Ok(BTreeMap::new());
    }
    let request =
        ListPartitionReassignmentsRequest { timeout_ms: REASSIGNMENTS_TIMEOUT_MS, topics: None };
    let topics = broker.call(&request)?.topics.into_iter().map(|topic| {
        let sizes = topic.partitions.iter().map(|one| {
            (one.partition_index, one.replicas.len().saturating_sub(one.removing_replicas.len()))
        });
        (String::from(&*topic.name), sizes.collect())
    });
    Ok(topics.collect())
}

/// Adds the configs that these resources of one kind set themselves.
fn configs(broker: &mut Connection, ids: Vec<Id>, actual: &mut Actual) -> Result<(), Failure> {
    for ids in ids.chunks(RESOURCES_PER_REQUEST) {
        let (resource_type, own) = config_codes(ids[0].kind());
        let resource = |id: &Id| DescribeConfigsResource {
            resource_type,
            resource_name: id.name().into(),
            configuration_keys: None,
        };
        let resources = ids.iter().map(resource).collect();
        let response = broker.call(&DescribeConfigsRequest { resources, ..Default::default() })?;
        let results = response.results.into_iter().map(|one| (one.resource_name.to_string(), one));
        let mut results = BTreeMap::from_iter(results);
        for id in ids {
            let what = || format!("the configs of {id}");
            let result =
                results.remove(id.name()).ok_or_else(|| Failure::NoAnswer { what: what() })?;
            match result.error_code {
                // It was deleted a moment ago.
                ErrorCode::UnknownTopicOrPartition => _ = actual.found.remove(id),
                ErrorCode::TopicAuthorizationFailed | ErrorCode::GroupAuthorizationFailed => {
                    let why =
                        format!("{}; they need DESCRIBE_CONFIGS", refusal(result.error_code, None));
                    actual.found.entry(id.clone()).or_default().refusal = Some(why);
                }
                code => check(code, result.error_message, what)?,
            }
            for config in result.configs.into_iter().filter(|config| config.config_source == own) {
                let value = config.value.filter(|_| !config.is_sensitive).map(String::from);
                actual
                    .found
                    .entry(id.clone())
                    .or_default()
                    .values
                    .insert(config.name.into(), value);
            }
        }
    }
    Ok(())
}

fn groups(
    broker: &mut Connection,
    interest: &Interest<'_>,
    actual: &mut Actual,
) -> Result<(), Failure> {
    let named = interest.named.iter().filter(|id| id.kind() == Kind::Groups);
    let mut ids = BTreeSet::from_iter(named.map(|id| (*id).clone()));
    if interest.lists(Kind::Groups) {
        match configured_groups(broker)? {
            Ok(listed) => ids.extend(listed.into_iter().filter(|id| interest.has(id))),
            Err(why) => _ = actual.gaps.insert(Kind::Groups, Gap::Unlisted(why.to_owned())),
        }
    }
    configs(broker, Vec::from_iter(ids), actual)
}

/// The groups that have configs, or why they cannot be listed.
fn configured_groups(broker: &mut Connection) -> Result<Result<Vec<Id>, &'static str>, Failure> {
    if !broker.version::<ListConfigResourcesRequest>().is_ok_and(|version| version >= 1) {
        // Before Kafka 4.0 this fails, and then there are none to miss.
        configs(broker, vec![Id::Group("corelog".to_owned())], &mut Actual::default())?;
        return Ok(Err("brokers before Kafka 4.1 cannot list them"));
    }
    let resource_types = vec![config_codes(Kind::Groups).0];
    let response = broker.call(&ListConfigResourcesRequest { resource_types })?;
    if response.error_code == ErrorCode::ClusterAuthorizationFailed {
        return Ok(Err("you lack the right DESCRIBE_CONFIGS on the cluster"));
    }
    check(response.error_code, None, || "groups cannot be listed".to_owned())?;
    let names = response.config_resources.into_iter().map(|one| one.resource_name);
    Ok(Ok(names.map(|name| Id::Group(name.into())).collect()))
}

fn quotas(
    broker: &mut Connection,
    interest: &Interest<'_>,
    actual: &mut Actual,
) -> Result<(), Failure> {
    let all = quota::describe(broker)?.into_iter().map(|(entity, values)| {
        let values = values.into_iter().map(|(key, value)| (key, Some(value.to_string())));
        (Id::Quota(entity), Found { values: values.collect(), ..Found::default() })
    });
    actual.found.extend(all.filter(|(id, _)| interest.has(id)));
    Ok(())
}

fn acls(
    broker: &mut Connection,
    interest: &Interest<'_>,
    actual: &mut Actual,
) -> Result<(), Failure> {
    let all = binding::describe(broker)?.into_iter().map(Id::Acl);
    actual.found.extend(all.filter(|id| interest.has(id)).map(|id| (id, Found::default())));
    Ok(())
}
