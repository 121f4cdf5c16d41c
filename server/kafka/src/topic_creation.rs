//! The command that creates topics, with the broker's defaults and limits.

use corelog_core::id::TopicId;
use corelog_core::metadata::Command;
use corelog_core::metadata::command::{
    Clamp, Cordoned, CreateTopics, Defaults, Limits, Mode, NewTopic,
};
use corelog_core::metadata::record::DirectoryId;

use crate::broker::Broker;
use corelog_config::broker::{Config, TooManyReplicas};
use corelog_config::origin::Origin;

/// Partitions that all topics may have: an idle one costs kilobytes, and each a manifest record.
pub(crate) const PARTITIONS: u64 = 1_000_000;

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
    command_within(&broker.config, limits(broker), topics, mode)
}

/// The same with the defaults of this configuration, and these limits.
pub(crate) fn command_within(
    config: &Config,
    limits: Limits,
    topics: Vec<NewTopic>,
    mode: Mode,
) -> Command {
    let settings = &config.topics;
    let is_set = config.settings().origin("default.replication.factor") != Origin::Default;
    Command::CreateTopics(CreateTopics {
        topics,
        mode,
        defaults: Defaults {
            partitions: settings.num_partitions,
            replication_factor: is_set
                .then(|| u16::try_from(settings.replication_factor).unwrap_or(u16::MAX)),
        },
        clamp: match settings.too_many_replicas {
            TooManyReplicas::Refuse => Clamp::Off,
            TooManyReplicas::Clamp => Clamp::On,
        },
        limits,
    })
}

/// A random topic id, none of those that Kafka reserves. It does not start with a dash, which tools
/// would take for a flag.
pub(crate) fn topic_id(broker: &Broker) -> TopicId {
    topic_id_from(|| broker.shard.random())
}

/// The same from this source of random bytes.
pub(crate) fn topic_id_from(random: impl Fn() -> [u8; 16]) -> TopicId {
    loop {
        let id = TopicId(random());
        let reserved = id.0[..15] == [0; 15];
        if !reserved && !id.to_string().starts_with('-') {
            return id;
        }
    }
}
