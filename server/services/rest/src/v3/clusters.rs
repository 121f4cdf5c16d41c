//! The cluster and its brokers.

use corelog_wire::messages::metadata::MetadataResponseBroker;

use crate::admin::topics;
use crate::call::{Call, Reply};
use crate::error::{Result, not_found};
use crate::json::Object;
use crate::link::{self, Link};

pub(crate) async fn list(call: Call) -> Reply {
    let url = format!("{}/v3/clusters", call.base_url());
    call.ok(link::list("KafkaClusterList", &url, [describe(&call).await?])?)
}

pub(crate) async fn get(call: Call) -> Reply {
    call.ok(describe(&call).await?)
}

async fn describe(call: &Call) -> Result<Object> {
    let metadata = topics::cluster(call.client()).await?;
    let cluster =
        Link::cluster(&call.base_url(), metadata.cluster_id.as_deref().unwrap_or_default());
    let controller = Some(metadata.controller_id).filter(|id| *id >= 0);
    Ok(cluster
        .resource("KafkaCluster")
        .with("controller", controller.map(|id| cluster.child("broker", id).related()))
        .with("acls", cluster.related_at("acls"))
        .with("brokers", cluster.related_at("brokers"))
        .with("broker_configs", cluster.related_at("broker-configs"))
        .with("consumer_groups", cluster.related_at("consumer-groups"))
        .with("topics", cluster.related_at("topics"))
        .with("partition_reassignments", cluster.related_at("topics/-/partitions/-/reassignment")))
}

pub(crate) async fn brokers(call: Call) -> Reply {
    let (cluster, brokers) = (call.cluster(), topics::cluster(call.client()).await?.brokers);
    let data = brokers.iter().map(|broker| describe_broker(&cluster, broker));
    call.ok(link::list("KafkaBrokerList", &cluster.url_of("brokers"), data)?)
}

pub(crate) async fn broker(call: Call) -> Reply {
    call.ok(describe_broker(&call.cluster(), &find_broker(&call).await?))
}

/// The broker of the path.
pub(super) async fn find_broker(call: &Call) -> Result<MetadataResponseBroker> {
    let id = call.id("broker_id")?;
    let brokers = topics::cluster(call.client()).await?.brokers;
    let found = brokers.into_iter().find(|broker| broker.node_id == id);
    found.ok_or_else(|| not_found(format!("the cluster has no broker {id} at the moment")))
}

fn describe_broker(cluster: &Link, broker: &MetadataResponseBroker) -> Object {
    let link = cluster.child("broker", broker.node_id);
    link.resource("KafkaBroker")
        .with("broker_id", broker.node_id)
        .with("host", &*broker.host)
        .with("port", broker.port)
        .with("rack", broker.rack.as_deref())
        .with("configs", link.related_at("configs"))
        .with("partition_replicas", link.related_at("partition-replicas"))
}
