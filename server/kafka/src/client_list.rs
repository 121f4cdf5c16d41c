//! Tells a connection's client from others, and reports this broker's clients to
//! `corelog client list`, which asks in DescribeLogDirs.

use corelog_core::acl::{Operation, ResourceType};
use corelog_drive::{Answer, Close};
use corelog_metrics::clients::{self, ClientKey, ClientKind, Filter};
use corelog_wire::messages::clients::ClientQuery;
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsResponse;

use crate::authorization::is_broker;
use crate::broker::Broker;
use crate::call::Call;
use crate::client::Client;

/// The client ids under which a node logs in to others, apart from those with its own id.
const OF_NODES: [&str; 3] =
    ["AddPartitionsManager", "corelog-metrics", "corelog-schema-validation"];

/// The client of a connection that sends this `client.id`.
pub(crate) fn key(broker: &Broker, client: &Client, id: &str) -> ClientKey {
    let is_peer = || broker.is_inter_broker(&client.listener) && is_broker(broker, client);
    let kind = match &client.actor {
        Some(_) if client.is_node() => ClientKind::Node,
        Some(_) => ClientKind::Service,
        None if broker.serves_followers || is_id_of_node(id) && is_peer() => ClientKind::Node,
        None => ClientKind::Application,
    };
    ClientKey::new(client.principal().as_str(), id, client.peer.ip(), &client.software(), kind)
}

/// Corelog's and Apache's brokers use ids such as `broker-2-fetcher-0`.
fn is_id_of_node(id: &str) -> bool {
    let node = id.strip_prefix("broker-").and_then(|rest| rest.split_once('-'));
    node.is_some_and(|(node, _)| node.parse::<i32>().is_ok()) || OF_NODES.contains(&id)
}

/// For a caller who may describe the cluster.
pub(crate) async fn answer(mut call: Call, query: ClientQuery) -> Result<Answer, Close> {
    let (broker, access) = (call.broker.clone(), call.access());
    let may_describe =
        move |kind, name: &str| access.allows_quietly(Operation::Describe, kind, name);
    let may_see = query.topic.as_ref().is_none_or(|name| may_describe(ResourceType::Topic, name));
    let filter = Filter::new(&query, &broker.image(), may_see);
    let pages = broker.monitor.clients(filter, async |bytes| call.grow(bytes).await).await;
    let (image, now) = (broker.image(), broker.shard.instant());
    call.respond_offloaded(move || DescribeLogDirsResponse {
        clients: Some(clients::report(&query, pages, (&image, now), may_describe)),
        ..DescribeLogDirsResponse::default()
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::VERIFIER;

    #[test]
    fn the_ids_of_nodes_are_recognised() {
        for id in ["broker-2-fetcher-0", "broker-10-repair", VERIFIER, "corelog-metrics"] {
            assert!(is_id_of_node(id), "{id}");
        }
        for id in ["", "rdkafka", "broker-", "broker-2", "broker-fee-service", "corelog-cli"] {
            assert!(!is_id_of_node(id), "{id}");
        }
    }
}
