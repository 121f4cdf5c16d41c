//! The command that creates topics, with the broker's defaults and limits.

use corelog_core::id::TopicId;
use corelog_core::metadata::Command;
use corelog_core::metadata::command::{
    Clamp, Cordoned, CreateTopics, Defaults, Limits, Mode, NewTopic,
};
use corelog_core::metadata::record::DirectoryId;

use crate::broker::Broker;
use corelog_config::broker::TooManyReplicas;

/// Partitions that all topics may have: an idle one costs kilobytes, and each a manifest record.
const PARTITIONS: u64 = 1_000_000;

/// What bounds new partitions now.
pub(crate) fn limits(broker: &Broker) -> Limits {
    let (config, in_use) = (broker.live_config(), &broker.shard.identity().directories);
    let cordoned = in_use.iter().filter(|one| config.cordoned_dirs.contains(&one.path));
    // One that was unusable at the start counts like one that has failed since.
    let cordoned = match config.data_dirs.iter().all(|path| config.cordoned_dirs.contains(path)) {
        true => Cordoned::All,
        false => Cordoned::Only(cordoned.map(|one| DirectoryId(one.id)).collect()),
    };
    Limits { partitions: PARTITIONS, cordoned }
}

/// The command for these topics.
pub(crate) fn command(broker: &Broker, topics: Vec<NewTopic>, mode: Mode) -> Command {
    let settings = &broker.config.topics;
    Command::CreateTopics(CreateTopics {
        topics,
        mode,
        defaults: Defaults {
            partitions: settings.num_partitions,
            replication_factor: u16::try_from(settings.replication_factor).unwrap_or(u16::MAX),
        },
        clamp: match settings.too_many_replicas {
            TooManyReplicas::Refuse => Clamp::Off,
            TooManyReplicas::Clamp => Clamp::On,
        },
        limits: limits(broker),
    })
}

/// A random topic id, none of those that Kafka reserves. It does not start with a dash, which tools
/// would take for a flag.
pub(crate) fn topic_id(broker: &Broker) -> TopicId {
    loop {
        let id = TopicId(broker.shard.random());
        let reserved = id.0[..15] == [0; 15];
        if !reserved && !id.to_string().starts_with('-') {
            return id;
        }
    }
}
