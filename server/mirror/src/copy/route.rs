//! What the source's metadata mean for a partition. No I/O.

use std::collections::HashMap;

use corelog_client::nonblocking::Broker;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::metadata::{MetadataResponse, MetadataResponseTopic};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use super::problems;
use crate::report::Problem;

/// Where a partition is fetched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Route {
    pub(super) leader: Broker,
    pub(super) epoch: i32,
    pub(super) topic_id: Uuid,
}

/// Why a partition has no route.
#[derive(Debug)]
pub(super) enum NoRoute {
    Unserved(Problem),
    Missing {
        has_id: bool,
    },
    /// The name belongs to another topic.
    Foreign(Problem),
}

/// One broker's view of the source.
pub(super) struct Routes {
    pub(super) cluster_id: String,
    pub(super) brokers: Vec<Broker>,
    /// Each with its id as text.
    topics: HashMap<Str, (String, MetadataResponseTopic)>,
}

impl Routes {
    pub(super) fn new(response: MetadataResponse) -> Routes {
        let mut brokers = Vec::from_iter(response.brokers.iter().filter_map(|one| {
            let port = u16::try_from(one.port).ok()?;
            Some(Broker { id: one.node_id, host: one.host.to_string(), port, rack: None })
        }));
        brokers.sort_by_key(|broker| broker.id);
        let topics = response.topics.into_iter().filter_map(|mut topic| {
            topic.partitions.sort_by_key(|one| one.partition_index);
            Some((topic.name.clone()?, (topic.topic_id.to_string(), topic)))
        });
        let cluster_id = response.cluster_id.as_deref().unwrap_or_default().to_owned();
        Routes { cluster_id, brokers, topics: topics.collect() }
    }

    /// `origin` is the topic's `mirror.source`.
    pub(super) fn find(&self, name: &Str, index: i32, origin: &str) -> Result<Route, NoRoute> {
        let (cluster_id, topic_id) = origin.rsplit_once('/').unwrap_or((origin, ""));
        if !cluster_id.is_empty() && cluster_id != self.cluster_id {
            return Err(NoRoute::Foreign(problems::other_cluster(cluster_id, &self.cluster_id)));
        }
        let has_id = !topic_id.is_empty();
        let unserved = |why| NoRoute::Unserved(problems::unserved(why));
        let (id, topic) = self.topics.get(name).ok_or_else(|| unserved("it has no metadata"))?;
        match topic.error_code {
            ErrorCode::None => {}
            ErrorCode::UnknownTopicOrPartition => return Err(NoRoute::Missing { has_id }),
            code => return Err(NoRoute::Unserved(problems::refused(code))),
        }
        if has_id && !topic.topic_id.is_zero() && id != topic_id {
            return Err(NoRoute::Foreign(problems::topic_recreated()));
        }
        let at = topic.partitions.binary_search_by_key(&index, |one| one.partition_index);
        let partition = &topic.partitions[at.map_err(|_| NoRoute::Missing { has_id })?];
        let at = self.brokers.binary_search_by_key(&partition.leader_id, |broker| broker.id);
        let leader = self.brokers[at.map_err(|_| unserved("it has no leader"))?].clone();
        Ok(Route { leader, epoch: partition.leader_epoch, topic_id: topic.topic_id })
    }
}

/// Whether metadata outweigh a route that works. Those that only know less may be stale.
pub(super) fn supersedes(found: &Result<Route, NoRoute>, working: &Route) -> bool {
    match found {
        Ok(route) => route.epoch >= working.epoch || route.topic_id != working.topic_id,
        Err(why) => matches!(why, NoRoute::Foreign(_)),
    }
}

#[cfg(test)]
mod tests {
    use corelog_wire::messages::metadata::{MetadataResponseBroker, MetadataResponsePartition};

    use super::*;

    #[test]
    fn only_the_same_topic_of_the_same_cluster_has_a_route() {
        let (ours, none) = (format!("c/{}", Uuid([1; 16])), ErrorCode::None);
        for (origin, id, error_code, index, leader_id, expected) in [
            (&*ours, 1, none, 0, 0, "route"),
            (&*ours, 0, none, 0, 0, "route"),
            ("c/", 2, none, 0, 0, "route"),
            (&*ours, 2, none, 0, 0, "topic_recreated"),
            ("d/", 1, none, 0, 0, "other_cluster"),
            (&*ours, 1, none, 1, 0, "missing"),
            (&*ours, 0, ErrorCode::UnknownTopicOrPartition, 0, 0, "missing"),
            (&*ours, 0, ErrorCode::TopicAuthorizationFailed, 0, 0, "denied"),
            (&*ours, 1, none, 0, -1, "unreachable"),
        ] {
            let routes = Routes::new(MetadataResponse {
                cluster_id: Some("c".into()),
                brokers: vec![MetadataResponseBroker::default()],
                topics: vec![MetadataResponseTopic {
                    error_code,
                    name: Some("t".into()),
                    topic_id: Uuid([id; 16]),
                    partitions: vec![MetadataResponsePartition { leader_id, ..Default::default() }],
                    ..Default::default()
                }],
                ..Default::default()
            });
            let found = match routes.find(&"t".into(), index, origin) {
                Ok(_) => "route".to_owned(),
                Err(NoRoute::Missing { .. }) => "missing".to_owned(),
                Err(NoRoute::Foreign(problem) | NoRoute::Unserved(problem)) => problem.kind,
            };
            assert_eq!(found, expected, "{origin} {id} {error_code:?}");
        }
    }
}
