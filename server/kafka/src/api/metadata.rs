//! Metadata: brokers, topics, and the leaders of partitions. Creates missing topics, if allowed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::id::TopicId;
use corelog_core::io::request::Reply;
use corelog_core::metadata::command::{Mode, NewTopic};
use corelog_core::metadata::{Image, Outcome, Topic, name};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::metadata::{
    MetadataRequest, MetadataResponse, MetadataResponseBroker, MetadataResponsePartition,
    MetadataResponseTopic,
};
use corelog_wire::messages::shared::NodeEndpoint;
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::authorization::Access;
use crate::auto_creation;
use crate::broker::Broker;
use crate::call::Call;
use crate::cost::{Cost, ExtraMemory};
use crate::leadership::Leadership;
use crate::topic_creation;
use crate::translate;
use corelog_config::broker::Config;

/// From this version on topics can be requested by id. Versions 10 and 11 have the field, but their
/// responses need a name.
const BY_ID_FROM: i16 = 12;

const TOPIC: ResourceType = ResourceType::Topic;

/// With no more existing partitions, and no more requested topics, the response is made on the
/// shard's thread.
const QUICK: u64 = 1_000;

/// A request, and what the response needs apart from the metadata image.
struct Query {
    access: Access,
    config: Arc<Config>,
    cluster_id: Str,
    own: NodeEndpoint,
    version: i16,
    request: MetadataRequest,
}

/// The topics that are requested, each once.
enum TopicSelection<'a> {
    All,
    Named(Vec<&'a Str>),
    Identified(Vec<TopicId>),
}

/// Memory for a partition in the response, with its replicas.
const PARTITION: u64 = 320;

impl Handler for MetadataRequest {
    const COST: Cost<Self> = Cost { extra: partitions, ..Cost::DEFAULT };

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        if is_invalid(call.header.version, &self) {
            return call.respond_offloaded(move || invalid(self)).await;
        }
        let is_short = self.topics.as_ref().map_or(0, Vec::len) as u64 <= QUICK;
        let broker = call.broker.clone();
        let query = Query {
            access: call.access(),
            config: broker.config.clone(),
            cluster_id: broker.cluster_id(),
            own: call.own_endpoint(),
            version: call.header.version,
            request: self,
        };
        let (image, charge) = (broker.image(), call.charge);
        let look = move || {
            let missing = query.to_create(&image);
            (query, missing, charge)
        };
        let (query, missing, charge) = match is_short {
            true => look(),
            false => broker.shard.offload(look).await,
        };
        let call = Call { charge, ..call };
        let failures = match missing.is_empty() {
            true => BTreeMap::new(),
            false => create(&call, missing).await,
        };
        let leaders = Leadership::of(&call).await;
        let is_quick = is_short && leaders.image.partition_count() <= QUICK;
        let is_named = query.request.topics.as_ref().is_some_and(|topics| !topics.is_empty());
        let answer = move || query.answer(&leaders, &failures);
        let (call, response) = match (is_quick, is_short && is_named) {
            (true, _) => (call, answer()),
            (false, true) => call.offload(answer).await,
            (false, false) => return call.respond_offloaded(answer).await,
        };
        // A client that is denied a topic, or misspells it, gets no further than this.
        response.topics.iter().for_each(|topic| call.meter.answered(topic.error_code));
        call.respond(response).await
    }
}

/// Every partition in the response. Those requested more than once count as the request's part.
fn partitions(image: &Image, request: &MetadataRequest) -> ExtraMemory {
    let of = |partitions: u64| partitions * PARTITION;
    let most = image.partition_count() + image.topic_count() as u64;
    let Some(topics) = request.topics.as_ref().filter(|topics| !topics.is_empty()) else {
        return ExtraMemory { request: 0, state: of(most) };
    };
    let partitions = |topic: &Arc<Topic>| u64::from(topic.partitions) + 1;
    let asked = topics.iter().map(|topic| {
        let found = match topic.name.as_deref() {
            Some(name) => image.topic(name),
            None => image.topic_by_id(TopicId(topic.topic_id.0)),
        };
        found.map_or(0, partitions)
    });
    let asked: u64 = asked.sum();
    ExtraMemory { request: of(asked.saturating_sub(most)), state: of(asked.min(most)) }
}

/// Creates topics, and returns the errors of those that could not be created.
async fn create(call: &Call, names: Vec<Arc<str>>) -> BTreeMap<Arc<str>, ErrorCode> {
    let broker = &call.broker;
    let names = Box::pin(auto_creation::without_mirrored(broker, names)).await;
    if names.is_empty() || broker.is_restoring() {
        broker.shard.free(names).await;
        return BTreeMap::new();
    } else if broker.is_clustered() {
        Box::pin(auto_creation::create_topics(call, names)).await;
        return BTreeMap::new();
    }
    let topics = broker.shard.map(names, |name| new_topic(broker, name)).await;
    let command = topic_creation::command(broker, topics, Mode::Apply);
    let mut failures = BTreeMap::new();
    if let Reply::Metadata(Ok(Outcome::Topics(results))) = call.change_metadata(command).await {
        for result in results {
            broker.shard.yield_if_needed().await;
            let Err(refusal) = result.result else { continue };
            let error = translate::create(&refusal);
            // Another request has created it meanwhile.
            if error.code != ErrorCode::TopicAlreadyExists {
                failures.insert(result.name, error.code);
            }
        }
    }
    failures
}

/// Whether a topic has no name and no id, or is requested in a way that the version does not have.
fn is_invalid(version: i16, request: &MetadataRequest) -> bool {
    let wanted = request.topics.as_deref().unwrap_or_default();
    let nameless = wanted.iter().any(|topic| topic.name.is_none());
    let by_id = wanted.iter().any(|topic| !topic.topic_id.is_zero());
    if version < BY_ID_FROM { nameless || by_id } else { nameless && !by_id }
}

/// Kafka's response to such a request: an error for every topic, and nothing else.
fn invalid(request: MetadataRequest) -> MetadataResponse {
    let error_code = ErrorCode::InvalidRequest;
    let topics = request
        .topics
        .unwrap_or_default()
        .into_iter()
        .map(|topic| unknown(error_code, Some(topic.name.unwrap_or_default()), topic.topic_id));
    MetadataResponse { topics: topics.collect(), error_code, ..MetadataResponse::default() }
}

impl Query {
    /// As in Kafka, names are ignored if there is an id.
    fn selection(&self) -> TopicSelection<'_> {
        // All topics are requested with null, in version 0 with an empty list.
        let topics = self.request.topics.as_deref();
        let Some(topics) = topics.filter(|topics| self.version > 0 || !topics.is_empty()) else {
            return TopicSelection::All;
        };
        let ids = topics.iter().map(|topic| topic.topic_id).filter(|id| !id.is_zero());
        let mut ids: Vec<_> = ids.map(|id| TopicId(id.0)).collect();
        if ids.is_empty() {
            let mut names: Vec<_> = topics.iter().filter_map(|topic| topic.name.as_ref()).collect();
            let mut seen = BTreeSet::new();
            names.retain(|name| seen.insert(*name));
            return TopicSelection::Named(names);
        }
        let mut seen = BTreeSet::new();
        ids.retain(|id| seen.insert(*id));
        TopicSelection::Identified(ids)
    }

    /// Whether the request and the broker want missing topics created.
    fn creates(&self) -> bool {
        self.config.topics.auto_create
            && (self.version < 4 || self.request.allow_auto_topic_creation)
    }

    /// The topics to create: missing ones that are requested by a valid name.
    fn to_create(&self, image: &Image) -> Vec<Arc<str>> {
        if !self.creates() {
            return Vec::new();
        }
        let TopicSelection::Named(named) = self.selection() else { return Vec::new() };
        let mut names: Vec<&str> = named.into_iter().map(|name| &name[..]).collect();
        let may = |operation, name: &str| self.access.allows_quietly(operation, TOPIC, name);
        let creates_any = self.access.allows_cluster_quietly(Operation::Create);
        names.retain(|name| {
            let free = image.topic(name).is_none() && !name::is_internal(name);
            free && name::check(name).is_ok()
                && may(Operation::Describe, name)
                && (creates_any || may(Operation::Create, name))
        });
        names.sort_unstable();
        names.into_iter().map(Arc::from).collect()
    }

    fn answer(
        &self,
        leaders: &Leadership,
        failures: &BTreeMap<Arc<str>, ErrorCode>,
    ) -> MetadataResponse {
        let broker = |NodeEndpoint { node_id, host, port, rack }| MetadataResponseBroker {
            node_id,
            host,
            port,
            rack,
        };
        let (brokers, controller_id) = match &leaders.cluster {
            Some(view) => {
                (view.listed_brokers().map(broker).collect(), view.controller_id(self.own.node_id))
            }
            None => (vec![broker(self.own.clone())], self.own.node_id),
        };
        let include = self.request.include_cluster_authorized_operations;
        MetadataResponse {
            brokers,
            cluster_id: Some(self.cluster_id.clone()),
            controller_id,
            topics: self.topics(leaders, failures),
            cluster_authorized_operations: self.access.cluster_operations(include),
            ..MetadataResponse::default()
        }
    }

    fn topics(
        &self,
        leaders: &Leadership,
        failures: &BTreeMap<Arc<str>, ErrorCode>,
    ) -> Vec<MetadataResponseTopic> {
        match self.selection() {
            TopicSelection::All => {
                let may = |name: &str| self.access.allows_quietly(Operation::Describe, TOPIC, name);
                let visible = leaders.image.topics().filter(|topic| may(&topic.name));
                visible.map(|topic| self.known(leaders, topic)).collect()
            }
            TopicSelection::Named(names) => {
                names.into_iter().map(|name| self.named(leaders, name, failures)).collect()
            }
            TopicSelection::Identified(ids) => {
                ids.into_iter().map(|id| self.identified(leaders, id)).collect()
            }
        }
    }

    fn identified(&self, leaders: &Leadership, id: TopicId) -> MetadataResponseTopic {
        match leaders.image.topic_by_id(id) {
            Some(topic) if self.access.allows(Operation::Describe, TOPIC, &topic.name) => {
                self.known(leaders, topic)
            }
            Some(_) => unknown(ErrorCode::TopicAuthorizationFailed, None, Uuid(id.0)),
            None => unknown(ErrorCode::UnknownTopicId, None, Uuid(id.0)),
        }
    }

    fn named(
        &self,
        leaders: &Leadership,
        name: &Str,
        failures: &BTreeMap<Arc<str>, ErrorCode>,
    ) -> MetadataResponseTopic {
        let denied =
            || unknown(ErrorCode::TopicAuthorizationFailed, Some(name.clone()), Uuid::ZERO);
        if !self.access.allows(Operation::Describe, TOPIC, name) {
            return denied();
        }
        if let Some(topic) = leaders.image.topic(name) {
            return self.known(leaders, topic);
        }
        if self.creates() && self.access.check_topic_creation(name).is_err() {
            return MetadataResponseTopic { is_internal: name::is_internal(name), ..denied() };
        }
        let error = match failures.get(&name[..]) {
            Some(error) => *error,
            None if name::check(name).is_err() => ErrorCode::InvalidTopicException,
            None => ErrorCode::UnknownTopicOrPartition,
        };
        let include = self.request.include_topic_authorized_operations;
        let mut topic = unknown(error, Some(name.clone()), Uuid::ZERO);
        topic.topic_authorized_operations = self.access.operations_if(include, TOPIC, name);
        topic
    }

    fn known(&self, leaders: &Leadership, topic: &Topic) -> MetadataResponseTopic {
        let partitions = (0..topic.partitions).map(|index| {
            let mut partition = leaders.of_partition(topic, index);
            if let Some(view) = &leaders.cluster {
                view.downgrade(&mut partition, self.version);
            }
            MetadataResponsePartition {
                error_code: partition.error,
                partition_index: index as i32,
                leader_id: partition.leader,
                leader_epoch: partition.leader_epoch,
                replica_nodes: partition.replicas,
                isr_nodes: partition.isr,
                offline_replicas: partition.offline,
            }
        });
        let include = self.request.include_topic_authorized_operations;
        MetadataResponseTopic {
            name: Some(Str::from(topic.name.to_string())),
            topic_id: Uuid(topic.id.0),
            is_internal: topic.is_internal(),
            partitions: partitions.collect(),
            topic_authorized_operations: self.access.operations_if(include, TOPIC, &topic.name),
            ..MetadataResponseTopic::default()
        }
    }
}

fn new_topic(broker: &Broker, name: Arc<str>) -> NewTopic {
    NewTopic {
        name,
        id: topic_creation::topic_id(broker),
        partitions: -1,
        replication_factor: -1,
        assignments: Vec::new(),
        configs: Default::default(),
    }
}

fn unknown(error_code: ErrorCode, name: Option<Str>, topic_id: Uuid) -> MetadataResponseTopic {
    MetadataResponseTopic { error_code, name, topic_id, ..MetadataResponseTopic::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_charged_for() {
        // An allocation takes at least 32 bytes.
        let partition = size_of::<MetadataResponsePartition>() + 3 * 32;
        assert!(partition as u64 <= PARTITION, "{partition}");
    }
}
