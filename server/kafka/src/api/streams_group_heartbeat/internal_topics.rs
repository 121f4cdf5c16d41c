//! Creates the changelog and repartition topics of a streams group, with the client's rights.

use corelog_core::group::tasks::InternalTopic;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use corelog_wire::text::Str;

use crate::api::create_topics;
use crate::auto_creation;
use crate::broker::AT_ONCE;
use crate::call::Call;
use crate::forwarding::Origin;
use crate::quotas::mutations::Mutations;

/// The partitions that one heartbeat creates: as many as a controller takes in one request.
const MAX_PARTITIONS: i64 = 10_000;

/// Creates the topics, or the first of very many. Returns the reason if one was refused.
pub(super) async fn create(call: &Call, missing: &[InternalTopic]) -> Option<String> {
    let (access, mut topics) = (call.access(), Vec::new());
    let default_factor = auto_creation::replication_factor(&call.broker);
    let mut partitions = 0;
    for topic in missing.iter().take(AT_ONCE) {
        partitions += i64::from(topic.partitions);
        if partitions > MAX_PARTITIONS && !topics.is_empty() {
            break;
        }
        call.broker.shard.yield_if_needed().await;
        if access.check_topic_creation(&topic.name).is_err() {
            return Some(format!("the client lacks the right Create on topic {}", topic.name));
        }
        topics.push(creatable(topic, default_factor));
    }
    let (topic, why) = if call.broker.is_clustered() {
        let client = (&*call.client_id, Origin::of(&call.client));
        let factor = "the application's replication.factor";
        auto_creation::try_create(&call.broker, topics, client, factor).await?
    } else {
        create_here(call, topics).await?
    };
    Some(format!("topic {topic} cannot be created: {why}"))
}

/// On a single node. Returns the first refused topic with the reason.
async fn create_here(call: &Call, topics: Vec<CreatableTopic>) -> Option<(Str, String)> {
    let request = CreateTopicsRequest { topics, ..CreateTopicsRequest::default() };
    let mut mutations = Mutations::begin(&call.client.throttle, true);
    let (decisions, refused) = create_topics::create(call, request, &mut mutations).await;
    mutations.end().await;
    let config = call.broker.live_config();
    let failed = decisions.into_iter().filter(|it| !it.as_ref().is_ok_and(|it| it.result.is_ok()));
    let mut describer = create_topics::describer(&config);
    let mut all = failed.map(|one| create_topics::answer(&mut describer, one)).chain(refused);
    let first = all.find(|result| result.error_code != ErrorCode::TopicAlreadyExists)?;
    let why = first.error_message.as_deref().unwrap_or(first.error_code.name()).to_owned();
    Some((first.name, why))
}

fn creatable(topic: &InternalTopic, default_factor: i16) -> CreatableTopic {
    let configs = topic.configs.iter().map(|(name, value)| CreatableTopicConfig {
        name: Str::from(&**name),
        value: Some(Str::from(&**value)),
    });
    CreatableTopic {
        name: Str::from(&*topic.name),
        num_partitions: topic.partitions,
        replication_factor: match topic.replication_factor {
            0 | -1 => default_factor,
            own => own,
        },
        assignments: Vec::new(),
        configs: configs.collect(),
    }
}
