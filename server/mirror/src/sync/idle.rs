//! Has the configs of queues follow that have never had a worker. No broker lists such a group, so
//! it is known by its configs and by its name, which is that of its topic.

use std::collections::BTreeSet;

use corelog_metadata::acl::Operation;
use corelog_metadata::mirror::{CLIENT_ID, is_reserved_group};
use corelog_wire::api::ApiKey;
use corelog_wire::messages::api_versions::{ApiVersion, ApiVersionsRequest};
use corelog_wire::messages::describe_cluster::DescribeClusterRequest;
use corelog_wire::messages::list_config_resources::ListConfigResourcesRequest;

use super::configs::{BATCH, GROUP};
use super::context::Context;
use super::coordinator::Coordinator;
use super::peer::is_too_old;
use super::queues;
use crate::report::Problem;

/// `synced` are the source's groups with offsets in mirrored topics.
pub(super) async fn sync(context: &Context<'_>, synced: &BTreeSet<String>) -> Result<(), Problem> {
    let mut names = Vec::from_iter(context.followed.iter().copied());
    names.retain(|name| !synced.contains(*name) && !is_reserved_group(name));
    if !names.is_empty() {
        let configured = configured_groups(context).await?;
        names.retain(|name| configured.contains(*name));
    }
    if names.is_empty() {
        return Ok(());
    }
    // A group that this cluster lists has members or offsets here, and keeps its configs.
    for broker in &context.local_cluster.brokers {
        let groups = Coordinator { peer: context.local, broker }.groups().await?;
        let used = BTreeSet::from_iter(groups.iter().map(|group| &*group.group_id));
        names.retain(|name| !used.contains(name));
    }
    for some in names.chunks(BATCH) {
        queues::configure(context, some).await?;
    }
    Ok(())
}

/// Empty if the source is older than queues, or the mirror's user may not list them, which is
/// reported. That right is looked up first, since the source would log a denial in every round.
async fn configured_groups(context: &Context<'_>) -> Result<BTreeSet<String>, Problem> {
    let source = context.source;
    let versions = ApiVersionsRequest {
        client_software_name: CLIENT_ID.into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        ..Default::default()
    };
    let rights = DescribeClusterRequest {
        include_cluster_authorized_operations: true,
        ..Default::default()
    };
    let list = ListConfigResourcesRequest { resource_types: vec![GROUP] };
    let listed = async {
        let operations = source.attempt(None, &rights).await?.cluster_authorized_operations;
        if operations & (1 << Operation::DescribeConfigs as i32) == 0 {
            if source.attempt(None, &versions).await?.api_keys.iter().any(lists_groups) {
                context.report("idle queues", unlisted());
            }
            return Ok(Vec::new());
        }
        source.attempt(None, &list).await.map(|response| response.config_resources)
    };
    match listed.await {
        Ok(groups) => Ok(groups.into_iter().map(|group| group.resource_name.into()).collect()),
        Err(error) if is_too_old(&error) => Ok(BTreeSet::new()),
        Err(error) => Err(source.problem(&error)),
    }
}

/// Version 0 lists only the configs of client metrics.
fn lists_groups(api: &ApiVersion) -> bool {
    api.api_key == ApiKey::ListConfigResources as i16 && api.max_version >= 1
}

fn unlisted() -> Problem {
    let text = "the mirror's user lacks DescribeConfigs on the cluster at the source, so the \
                configs of queues that have never had a worker are not copied";
    let remedy = "if the source has such queues, grant that right, or their first workers here \
                  skip the copied jobs";
    Problem::note("config_omitted", text, remedy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_source_that_can_list_groups_needs_the_right() {
        for (api_key, max_version, expected) in [(74, 1, true), (74, 0, false), (32, 4, false)] {
            let api = ApiVersion { api_key, min_version: 0, max_version };
            assert_eq!(lists_groups(&api), expected, "{api_key} {max_version}");
        }
    }
}
