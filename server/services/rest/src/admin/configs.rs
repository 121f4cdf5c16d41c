//! Describes and alters the configs of topics and brokers.

use std::fmt;

use corelog_client::nonblocking::{Client, Target};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
    DescribeConfigsResult,
};
use corelog_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use corelog_wire::text::Str;

use super::{ask, change};
use crate::error::{Result, check, only};

/// What has configs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner<'a> {
    Topic(&'a str),
    Broker(i32),
    /// The defaults of all brokers.
    Cluster,
}

impl Owner<'_> {
    /// Kafka's type and name of the resource, and the broker that knows its configs.
    fn resource(self) -> (i8, Str, Target<'static>) {
        match self {
            Owner::Topic(name) => (2, name.into(), Target::Any),
            Owner::Broker(id) => (4, id.to_string().into(), Target::Broker(id)),
            Owner::Cluster => (4, Str::default(), Target::Any),
        }
    }
}

impl fmt::Display for Owner<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Owner::Topic(name) => write!(f, "topic `{name}`"),
            Owner::Broker(id) => write!(f, "broker {id}"),
            Owner::Cluster => f.write_str("the cluster"),
        }
    }
}

/// The results for some topics, or for one other owner, with the configs in order.
pub(crate) async fn describe_all(
    client: &Client,
    owners: &[Owner<'_>],
) -> Result<Vec<DescribeConfigsResult>> {
    let target = owners.first().map_or(Target::Any, |owner| owner.resource().2);
    let resources = Vec::from_iter(owners.iter().map(|owner| {
        let (resource_type, resource_name, _) = owner.resource();
        DescribeConfigsResource { resource_type, resource_name, configuration_keys: None }
    }));
    let request =
        DescribeConfigsRequest { resources, include_synonyms: true, ..Default::default() };
    let mut results = ask(client, target, &request, |_| ErrorCode::None).await?.results;
    for result in &mut results {
        result.configs.sort_by(|one, other| one.name.cmp(&other.name));
    }
    Ok(results)
}

pub(crate) async fn describe(
    client: &Client,
    owner: Owner<'_>,
) -> Result<Vec<DescribeConfigsResourceResult>> {
    let result = only(describe_all(client, &[owner]).await?)?;
    let what = format_args!("the configs of {owner} cannot be described");
    check(result.error_code, result.error_message.as_deref(), what)?;
    Ok(result.configs)
}

/// Applies all changes or none.
pub(crate) async fn alter(
    client: &Client,
    owner: Owner<'_>,
    configs: Vec<AlterableConfig>,
    validate_only: bool,
) -> Result<()> {
    let (resource_type, resource_name, target) = owner.resource();
    let resources = vec![AlterConfigsResource { resource_type, resource_name, configs }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only };
    let result = only(change(client, target, &request).await?.responses)?;
    let what = format_args!("the configs of {owner} cannot be altered");
    check(result.error_code, result.error_message.as_deref(), what)
}
