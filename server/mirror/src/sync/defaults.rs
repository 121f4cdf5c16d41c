//! Finds the configs that a topic inherits on every local broker. Their files may differ.

use std::collections::BTreeMap;
use std::time::Duration;

use corelog_client::nonblocking::Broker;
use corelog_wire::messages::describe_cluster::DescribeClusterRequest;
use tokio::time::Instant;

use super::configs::topic_defaults;
use super::peer::{Peer, concurrently};
use super::plan::configs::{Defaults, shared};
use super::plan::topics::broker;
use crate::report::Problem;

const WAIT: Duration = Duration::from_secs(5);

/// Each broker's last answer, so that its restart changes no topic.
#[derive(Debug, Default)]
pub(super) struct BrokerDefaults(BTreeMap<i32, Defaults>);

impl BrokerDefaults {
    /// The shared defaults, and the number of brokers with the fenced ones.
    pub(super) async fn read(&mut self, local: &Peer) -> Result<(Defaults, usize), Problem> {
        let own = of_this_node(local).await?;
        let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
        let brokers = local.call(None, &request).await?.brokers;
        let mut each = Vec::new();
        for one in brokers.iter().filter(|one| !one.is_fenced) {
            each.push(of_broker(local, broker(one.broker_id, &one.host, one.port)));
        }
        self.0.extend(concurrently(each).await.into_iter().flatten());
        self.0.retain(|id, _| brokers.iter().any(|one| one.broker_id == *id));
        let known = brokers.iter().map(|one| self.0.get(&one.broker_id));
        Ok((shared(own, known), brokers.len()))
    }
}

async fn of_broker(local: &Peer, broker: Broker) -> Option<(i32, Defaults)> {
    let found = topic_defaults(local, Some(&broker)).await.ok()?;
    (!found.is_empty()).then_some((broker.id, found))
}

/// A single node begins to sync while it creates the topic that shows its defaults. If that takes
/// long, new topics set all their configs, and a later round deletes the needless ones.
async fn of_this_node(local: &Peer) -> Result<Defaults, Problem> {
    let began = Instant::now();
    loop {
        let found = topic_defaults(local, None).await?;
        if !found.is_empty() || began.elapsed() > WAIT {
            return Ok(found);
        }
        tokio::time::sleep(WAIT / 50).await;
    }
}
