//! Finds out whether a topic would take dead letters. The brokers accept any name in a group's
//! config, as Kafka's do, and notice a wrong one only when a job fails.

use corelog_client::shell;
use corelog_core::metadata::image::SHARE_VERSION;
use corelog_core::metadata::name;
use corelog_core::share::settings::{DEAD_LETTER_LEVEL, DEAD_LETTER_TOPIC_CONFIG};
use corelog_wire::error_code::ErrorCode;

use crate::client::{Cluster, Config, Resource, feature_levels};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::progress;

const PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";
const AUTO_CREATE: &str = "errors.deadletterqueue.auto.create.topics.enable";

/// A name for a group's dead-letter topic that has the brokers' prefix.
pub(crate) fn name_for(cluster: &mut Cluster, group: &str) -> Result<String, Failure> {
    let broker = broker_configs(cluster)?;
    let prefix = text(&broker, PREFIX).filter(|prefix| !prefix.is_empty());
    Ok(format!("{}{group}", prefix.unwrap_or("dlq.")))
}

/// Why a topic of this name would take no letters, whatever its configs are.
pub(crate) fn name_obstacle(cluster: &mut Cluster, topic: &str) -> Result<Option<String>, Failure> {
    let levels = cluster.retrying(|cluster| Ok(feature_levels(cluster.any()?)?))?;
    if levels.get(SHARE_VERSION).is_none_or(|level| *level < DEAD_LETTER_LEVEL) {
        return Ok(Some(format!(
            "dead letters are turned off in this cluster; run `corelog feature upgrade \
             {SHARE_VERSION}={DEAD_LETTER_LEVEL}`"
        )));
    }
    let shown = Escaped(topic);
    if name::check(topic).is_err() {
        return Ok(Some(format!(
            "no topic can have the name `{shown}`; use up to 249 letters, digits, `.`, `_` and `-`"
        )));
    }
    let broker = broker_configs(cluster)?;
    if let Some(prefix) = text(&broker, PREFIX).filter(|prefix| !topic.starts_with(*prefix)) {
        let prefix = Escaped(prefix);
        return Ok(Some(format!(
            "the name of a dead-letter topic must begin with `{prefix}` (the brokers' {PREFIX}), \
             and `{shown}` does not; use a name such as `{prefix}{shown}`"
        )));
    }
    Ok(None)
}

/// Why `topic` takes no letters, with the remedy. What the caller may not describe is not checked.
pub(crate) fn obstacle(cluster: &mut Cluster, topic: &str) -> Result<Option<String>, Failure> {
    if let Some(why) = name_obstacle(cluster, topic)? {
        return Ok(Some(why));
    }
    let (shown, enable) = (Escaped(topic), format!("{DEAD_LETTER_TOPIC_CONFIG}=true"));
    match cluster.configs(&Resource::topic(topic)) {
        Ok(configs) if text(&configs, DEAD_LETTER_TOPIC_CONFIG).is_some_and(is_true) => Ok(None),
        Ok(_) => Ok(Some(format!(
            "topic `{shown}` does not allow dead letters; run `{}`",
            shell::command("config set topic", topic, &enable)
        ))),
        Err(Failure::NoTopic(_)) => {
            let missing = format!(
                "there is no topic `{shown}`; correct the name, or run `{}`",
                shell::command("topic create", topic, &format!("--config {enable}"))
            );
            let creates = text(&broker_configs(cluster)?, AUTO_CREATE).map(is_true);
            if creates.is_none() {
                progress::warn(format_args!("{missing}, unless the brokers have {AUTO_CREATE}"));
            }
            Ok((creates == Some(false)).then_some(missing))
        }
        Err(failure) if failure.has_code(ErrorCode::TopicAuthorizationFailed) => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// The settings of one broker. There are none if the caller may not see them.
fn broker_configs(cluster: &mut Cluster) -> Result<Vec<Config>, Failure> {
    let Some(&node) = cluster.brokers()?.first() else { return Ok(Vec::new()) };
    match cluster.configs(&Resource::broker(node)) {
        Err(failure) if failure.has_code(ErrorCode::ClusterAuthorizationFailed) => Ok(Vec::new()),
        configs => configs,
    }
}

fn text<'a>(configs: &'a [Config], name: &str) -> Option<&'a str> {
    configs.iter().find(|config| config.name == name)?.text()
}

pub(super) fn is_true(text: &str) -> bool {
    text.trim().eq_ignore_ascii_case("true")
}
