//! What a change of a topic's configs, or of the brokers' defaults, no longer keeps.

use corelog_client::blocking::{ConfigDetails, ResourceType};
use corelog_config::keeping::{self, Keeping, Loss};
use corelog_config::table;

use super::backup::Backup;
use super::count::Count;
use super::{Cut, Effect, Stakes, delivery, is_attended, letters, restore_beside, words};
use crate::client::{Changes, Cluster, Config, Resource, Topic};
use crate::failure::Failure;
use crate::holding;
use crate::output::{OutputFormat, counted};

/// The most topics that are looked at for a change of the brokers' defaults.
const TOPICS: usize = 1_000;

/// Asks a person before a change that would delete records, send them or hold them back.
pub(crate) fn ask_before_change(
    cluster: &mut Cluster,
    resource: &Resource,
    changes: &Changes,
    format: OutputFormat,
) -> Result<(), Failure> {
    if !is_attended(format) {
        return Ok(());
    }
    of_change(cluster, resource, changes)?.map_or(Ok(()), |loss| loss.ask("these records"))
}

/// Has the broker check a change. `None` if the change keeps all that is kept now.
pub(crate) fn of_change(
    cluster: &mut Cluster,
    resource: &Resource,
    changes: &Changes,
) -> Result<Option<Stakes>, Failure> {
    cluster.alter_configs(resource, changes, true)?;
    let mut names = changes.set.iter().map(|setting| &setting.name).chain(&changes.unset);
    match resource.kind() {
        ResourceType::Topic if names.clone().any(|name| keeping::decides(name)) => {
            of_topic(cluster, resource, changes)
        }
        ResourceType::Broker if names.any(|name| keeping::is_default(name)) => {
            of_defaults(cluster, resource, changes)
        }
        _ => Ok(None),
    }
}

/// What no longer stays if these configs of a topic get new values. `None` is an unknown value.
/// Retention and compaction take from a holding topic only what its target has got.
fn losses(configs: &[Config], new: &[(&str, Option<&str>)], is_holding: bool) -> Vec<Loss> {
    let with = |all: Keeping, one: &Config| all.with(&one.name, one.text().unwrap_or_default());
    let before = configs.iter().fold(Keeping::default(), with);
    let after = new.iter().fold(before, |all, (name, value)| {
        let worst = if *name == "cleanup.policy" { "compact,delete" } else { "0" };
        all.with(name, value.unwrap_or(worst))
    });
    before.losses(after).filter(|loss| !is_holding || *loss == Loss::Untiering).collect()
}

fn of_topic(
    cluster: &mut Cluster,
    resource: &Resource,
    changes: &Changes,
) -> Result<Option<Stakes>, Failure> {
    let details = cluster.config_details(resource)?;
    let default = |name: &str| {
        let found = details.iter().find(|one| one.config.name == name);
        found.and_then(ConfigDetails::value_if_unset).map(str::to_owned)
    };
    let unset = changes.unset.iter().filter(|name| keeping::decides(name));
    let unset = Vec::from_iter(unset.map(|name| (name.as_str(), default(name))));
    let set = changes.set.iter().map(|one| (one.name.as_str(), Some(one.value.as_str())));
    let new = Vec::from_iter(set.chain(unset.iter().map(|(name, to)| (*name, to.as_deref()))));
    let configs = Vec::from_iter(details.into_iter().map(|one| one.config));
    let old_target = holding::target(&configs);
    let new_target = holding::target_after(old_target, changes);
    let losses = losses(&configs, &new, new_target.is_some());
    if losses.is_empty() && old_target.is_some() == new_target.is_some() {
        return Ok(None);
    }
    let topic = cluster.topic(resource.name())?;
    let sending = match (old_target, new_target) {
        // That covers all records, whatever the retention becomes.
        (Some(target), None) => return Ok(delivery::of_stop(cluster, &topic, &configs, target)),
        (None, Some(target)) => delivery::of_start(cluster, &topic, &configs, target),
        _ => None,
    };
    if losses.is_empty() {
        return Ok(sending);
    }
    let mut stakes = if new.iter().all(|(_, value)| value.is_some()) {
        Stakes::of(cluster, &topic, &configs, Cut::Losses(&losses))
    } else {
        let count = Count::of(cluster, &topic, &configs, Cut::Topic);
        let summary = words::unknown_default(&format!("`{}`", topic.name), &count);
        Stakes::new(cluster, count.at_most(), summary, restore_beside(&topic.name))
    };
    stakes.summary.extend(sending.into_iter().flat_map(|sending| sending.summary));
    if losses.contains(&Loss::Compaction) {
        let groups = letters::writers(cluster, &topic.name, &configs);
        stakes.summary.extend(words::letters(&groups, words::COMPACTED_LETTERS));
    }
    Ok(Some(stakes))
}

/// The new defaults, by the names of the topics' configs. An unset one is that of a broker's file.
fn new_defaults(changes: &Changes) -> Vec<(&'static str, Option<&str>)> {
    let of = |name: &'static str| {
        let default = *table::find_topic(name)?.scope.inherits_from().first()?;
        let set = changes.set.iter().find(|setting| setting.name == default);
        let is_unset = changes.unset.iter().any(|unset| unset == default);
        (set.is_some() || is_unset).then_some((name, set.map(|setting| setting.value.as_str())))
    };
    keeping::INHERITED.into_iter().filter_map(of).collect()
}

fn of_defaults(
    cluster: &mut Cluster,
    resource: &Resource,
    changes: &Changes,
) -> Result<Option<Stakes>, Failure> {
    let (defaults, topics) = (new_defaults(changes), cluster.topics()?);
    let (mut count, mut all) = (Count { saved: Some(0), ..Count::default() }, Vec::new());
    let mut harmed = Vec::<&Topic>::new();
    let is_known = defaults.iter().all(|(_, value)| value.is_some());
    for (index, topic) in topics.iter().enumerate() {
        let own = (index < TOPICS).then(|| cluster.configs(&Resource::topic(&topic.name)));
        let Some(Ok(configs)) = own else {
            count.uncounted_partitions += topic.partitions.len();
            continue;
        };
        let is_own = |name: &str| configs.iter().any(|one| one.name == name && one.is_own());
        let new = Vec::from_iter(defaults.iter().copied().filter(|(name, _)| !is_own(name)));
        let losses = losses(&configs, &new, holding::target(&configs).is_some());
        if !losses.is_empty() {
            let cut = if is_known { Cut::Losses(&losses) } else { Cut::Topic };
            count.add(Count::of(cluster, topic, &configs, cut));
            harmed.push(topic);
            let further = Vec::from_iter(losses.into_iter().filter(|loss| !all.contains(loss)));
            all.extend(further);
        }
    }
    let Some(first) = harmed.first() else {
        let (summary, backup) = (vec![words::unseen(&count)], Backup::of(cluster, &count));
        let stakes = Stakes { effect: Effect::Delete, count, backup, summary, undo: None };
        return Ok((count.uncounted_partitions > 0).then_some(stakes));
    };
    let subject = format!("{}, such as `{}`,", counted(harmed.len(), "topic"), first.name);
    // One broker's setting reaches only the partitions that it leads.
    let is_bound = !is_known || resource.name() != "all";
    let count = if is_bound { count.at_most() } else { count };
    let summary = match is_known {
        true => words::loss(&subject, Cut::Losses(&all), &count),
        false => words::unknown_default(&subject, &count),
    };
    Ok(Some(Stakes::new(cluster, count, summary, restore_beside(&first.name))))
}
