//! Which topics hold records for a scheduled delivery, and for which target.

use std::collections::{BTreeMap, BTreeSet};

use corelog_client::shell;
use corelog_core::schedule::{GRACE_MS, MAX_DELAY_MS, PAUSED, TARGET};

use crate::client::{Changes, Cluster, Config, Resource, Topic};
use crate::cluster::configs::{Kind, describe_allowed};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::progress;

/// The target of each holding topic, by that topic's name.
pub(crate) type Targets = BTreeMap<String, String>;

/// The topic that a value of [`TARGET`] names.
fn named(value: &str) -> Option<&str> {
    Some(value.trim()).filter(|name| !name.is_empty())
}

/// The target of a topic with these configs.
pub(crate) fn target(configs: &[Config]) -> Option<&str> {
    named(configs.iter().find(|config| config.name == TARGET)?.text()?)
}

/// The target of a topic that has had `before`, after these changes.
pub(crate) fn target_after<'a>(before: Option<&'a str>, changes: &'a Changes) -> Option<&'a str> {
    match changes.set.iter().find(|setting| setting.name == TARGET) {
        Some(setting) => named(&setting.value),
        None => before.filter(|_| changes.unset.iter().all(|name| name != TARGET)),
    }
}

/// Of those of these topics whose configs the user may see.
pub(crate) fn targets(cluster: &mut Cluster, topics: &[Topic]) -> Result<Targets, Failure> {
    let names = Vec::from_iter(topics.iter().filter(|one| !one.internal).map(|one| &*one.name));
    let described = cluster
        .retrying(|cluster| describe_allowed(cluster.any()?, Kind::Topic, &names, &[TARGET]))?;
    let mut targets = Targets::new();
    for (name, configs) in described.found {
        targets.extend(configs.get(TARGET).and_then(named).map(|target| (name, target.to_owned())));
    }
    Ok(targets)
}

/// Of all topics, as far as that can be found out.
pub(crate) fn known_targets(cluster: &mut Cluster) -> Targets {
    cluster.topics().and_then(|topics| targets(cluster, &topics)).unwrap_or_default()
}

/// The holding topics among these that may have records, and their targets.
pub(crate) fn awaited(
    cluster: &mut Cluster,
    topics: &[Topic],
) -> Result<BTreeSet<String>, Failure> {
    let (mut targets, mut awaited) = (targets(cluster, topics)?, BTreeSet::new());
    for topic in topics {
        if let Some(target) = targets.remove(&topic.name)
            && !is_empty(cluster, topic).unwrap_or(false)
        {
            awaited.extend([topic.name.clone(), target]);
        }
    }
    Ok(awaited)
}

/// False if an end of a partition is unknown.
fn is_empty(cluster: &mut Cluster, topic: &Topic) -> Result<bool, Failure> {
    let led = Vec::from_iter(topic.partitions.iter().filter_map(|it| it.leader.map(|_| it.index)));
    let (starts, ends) = (cluster.known_starts(topic, &led)?, cluster.known_ends(topic, &led)?);
    Ok(topic.partitions.iter().all(|partition| {
        let [start, end] = [&starts, &ends].map(|all| all.get(&partition.index).copied().flatten());
        start.is_some() && start == end
    }))
}

/// Brokers accept a target that does not exist, so a mistyped name would show only when a record
/// is overdue.
pub(crate) fn warn_of_missing_target(cluster: &mut Cluster, changes: &Changes) {
    if let Some(target) = target_after(None, changes)
        && matches!(cluster.topic(target), Err(Failure::NoTopic(_)))
    {
        progress::warn(format_args!(
            "the target `{}` does not exist, and records will wait for it; correct {TARGET}, or \
             run `{}`",
            Escaped(target),
            shell::command("topic create", target, "")
        ));
    }
}

/// Brokers accept the other configs of scheduled delivery on any topic, and then ignore them.
pub(crate) fn warn_of_idle_configs(cluster: &mut Cluster, name: &str, changes: &Changes) {
    let mut names = changes.set.iter().map(|setting| setting.name.as_str());
    let Some(config) = names.find(|it| [PAUSED, GRACE_MS, MAX_DELAY_MS].contains(it)) else {
        return;
    };
    let Ok(configs) = cluster.configs(&Resource::topic(name)) else { return };
    if target_after(target(&configs), changes).is_some() {
        return;
    }
    let senders = known_targets(cluster).into_iter().filter(|(_, target)| target == name);
    let senders = Vec::from_iter(senders.map(|(sender, _)| format!("`{sender}`")));
    let remedy = match senders.as_slice() {
        [] => format!("it applies only to a topic with a {TARGET}"),
        all => format!("set it on the holding topics that send to it: {}", all.join(", ")),
    };
    progress::warn(format_args!(
        "{config} has no effect, as `{name}` is no holding topic; {remedy}"
    ));
}

#[cfg(test)]
mod tests {
    use corelog_client::blocking::Setting;

    use super::*;

    #[test]
    fn a_target_is_set_kept_or_removed() {
        for (before, set, unset, expected) in [
            (None, None, "retention.ms", None),
            (None, Some(" new "), "retention.ms", Some("new")),
            (Some("old"), None, "retention.ms", Some("old")),
            (Some("old"), Some("new"), "retention.ms", Some("new")),
            (Some("old"), Some(""), "retention.ms", None),
            (Some("old"), None, TARGET, None),
        ] {
            let setting = |value: &str| Setting { name: TARGET.into(), value: value.into() };
            let changes =
                Changes { set: Vec::from_iter(set.map(setting)), unset: vec![unset.into()] };
            assert_eq!(target_after(before, &changes), expected, "{before:?} {changes:?}");
        }
    }
}
