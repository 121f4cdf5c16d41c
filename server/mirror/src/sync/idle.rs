//! Has the configs of queues follow that have never had a worker. No broker lists such a group, so
//! it is known by its configs and by its name, which is that of its topic.

use std::collections::BTreeSet;

use corelog_metadata::acl::Operation;
use corelog_metadata::mirror::is_reserved_group;
use corelog_wire::messages::describe_cluster::DescribeClusterRequest;
use corelog_wire::messages::list_config_resources::ListConfigResourcesRequest;

use super::configs::{BATCH, GROUP};
use super::context::Context;
use super::coordinator::Coordinator;
use super::peer::{Peer, is_too_old};
use super::queues;
use crate::report::Problem;

/// `synced` are the source's groups with offsets in mirrored topics.
pub(super) async fn sync(context: &Context<'_>, synced: &BTreeSet<String>) -> Result<(), Problem> {
    let mut names = Vec::from_iter(context.followed.iter().copied());
    names.retain(|name| !synced.contains(*name) && !is_reserved_group(name));
    if !names.is_empty() {
        let configured = configured_groups(context.source).await?;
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

/// Empty if the source is older than queues, or the mirror's user may not list them. That right is
/// looked up first, since the source would log a denial in every round.
async fn configured_groups(source: &Peer) -> Result<BTreeSet<String>, Problem> {
    let rights = DescribeClusterRequest {
        include_cluster_authorized_operations: true,
        ..Default::default()
    };
    let list = ListConfigResourcesRequest { resource_types: vec![GROUP] };
    let listed = async {
        let operations = source.attempt(None, &rights).await?.cluster_authorized_operations;
        if operations & (1 << Operation::DescribeConfigs as i32) == 0 {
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
