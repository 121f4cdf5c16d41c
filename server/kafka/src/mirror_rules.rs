//! The rules for changes to mirrors and their topics, which a single node and a controller share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_config::mirror::{self, MAX_MIRRORS, Mirror, State};
use corelog_core::metadata::command::{Alteration, Configured};
use corelog_core::metadata::image::Features;
use corelog_core::metadata::name::is_internal;
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::{Image, Topic};
use corelog_core::mirror::{
    ADOPTED, GROUP, NAME, SEALED, SEALED_ENDS, is_reserved_group, mirror_of,
};
use corelog_core::settings::cluster::knows_mirrors;
use corelog_core::tiered::is_restoring;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::CreatableTopic;

use crate::limits::{Limit, LogLimit};
use crate::translate::{ApiError, invalid_request};

type Configs = BTreeMap<String, String>;

/// The sender of a change.
pub(crate) trait Sender: LogLimit {
    /// Whether a node's copier has sent the request.
    fn is_copier(&self) -> bool;

    /// Checks Alter and AlterConfigs on the cluster.
    fn check_mirror_rights(&self) -> Result<(), ApiError>;

    /// Whether the cluster has controllers, as a single node does not.
    fn has_controllers(&self) -> bool;
}

fn violation(why: String) -> ApiError {
    ApiError::new(ErrorCode::PolicyViolation, why)
}

/// The refusal of a sync that a promotion or a failover has overtaken.
fn not_mirrored(topic: &str) -> ApiError {
    violation(format!("The topic {topic} is not mirrored, so no copier may change the topic."))
}

/// A restore loads its topics as a mirror does, and needs their names. The error is retriable.
fn check_no_restore(image: &Image) -> Result<(), ApiError> {
    let why = "The cluster is being restored; try again when `corelog cluster restore` has ended.";
    if is_restoring(image) { Err(ApiError::new(ErrorCode::RequestTimedOut, why)) } else { Ok(()) }
}

/// Whether a config of a topic or of the cluster belongs to a mirror.
pub(crate) fn is_mirror_config(name: &str) -> bool {
    mirror::is_topic_config(name) || mirror::split_key(name).is_some()
}

/// Returns the change of configs, if the sender may make that change.
pub(crate) fn check_alteration(
    sender: &impl Sender,
    image: &Image,
    alteration: Alteration,
) -> Result<Alteration, ApiError> {
    let Alteration { of, from, to } = &alteration;
    let mut changed = from.keys().chain(to.keys()).filter(|name| from.get(*name) != to.get(*name));
    match of {
        Configured::Topic(topic) if image.topic(topic).is_some() => {
            if from.get(NAME) != to.get(NAME) {
                check_no_restore(image)?;
            }
            if !from.contains_key(NAME) && sender.is_copier() {
                return Err(not_mirrored(topic));
            }
            if changed.any(|name| mirror::is_topic_config(name)) {
                sender.check_mirror_rights()?;
            }
            if let Some(name) = to.get(NAME).filter(|name| from.get(NAME) != Some(*name)) {
                check_new_copy(sender, image, topic, name)?;
            }
            check_seal(topic, from, to)?;
        }
        Configured::Broker(None) => {
            if changed.any(|name| mirror::split_key(name).is_some()) {
                sender.check_mirror_rights()?;
            }
            check_mirrors(sender, image, from, to)?;
        }
        Configured::Broker(Some(_))
            if to.keys().any(|it| mirror::split_key(it).is_some() && !from.contains_key(it)) =>
        {
            return Err(invalid_request("Set mirror.NAME.* as a default of all brokers."));
        }
        _ => {}
    }
    Ok(alteration)
}

/// The end of mirroring aborts the copy's open transactions, which the source may commit. Only a
/// seal may do that, or a failed adoption that gives its topics back.
fn check_seal(topic: &str, from: &Configs, to: &Configs) -> Result<(), ApiError> {
    let sets = |name: &str| to.contains_key(name) && from.get(name) != to.get(name);
    let is_meant = [SEALED, SEALED_ENDS, mirror::FAILOVERS, ADOPTED].into_iter().any(sets);
    match from.get(NAME) {
        Some(mirror) if !to.contains_key(NAME) && !is_meant => Err(violation(format!(
            "Without {NAME}, the topic {topic} would abort transactions that its source may \
                 commit. Use `corelog mirror promote {mirror}`, or `corelog mirror failover \
                 {mirror}` if the source is lost; both take --topics."
        ))),
        _ => Ok(()),
    }
}

/// A broker's check of the cluster's configs, which an older controller would store unchecked.
/// The other rules are left to the controller, since this broker's image may lag.
pub(crate) fn check_forwarded(
    sender: &impl Sender,
    image: &Image,
    Alteration { from, to, .. }: &Alteration,
) -> Result<(), ApiError> {
    let mut changed = from.keys().chain(to.keys()).filter(|name| from.get(*name) != to.get(*name));
    if changed.any(|name| mirror::split_key(name).is_some()) {
        sender.check_mirror_rights()?;
    }
    let has_new = mirror::names(to).count() > mirror::names(from).count();
    if has_new { check_releases(sender, image) } else { Ok(()) }
}

fn check_mirrors(
    sender: &impl Sender,
    image: &Image,
    from: &Configs,
    to: &Configs,
) -> Result<(), ApiError> {
    let [before, after] = [from, to].map(|configs| BTreeSet::from_iter(mirror::names(configs)));
    for name in before.difference(&after) {
        if let Some(topic) = image.topics_by_id().find(|topic| mirror_of(topic) == Some(*name)) {
            return Err(violation(format!(
                "The mirror {name} still writes the topic {}; promote, fail over or delete its \
                 topics first.",
                topic.name
            )));
        }
    }
    if !after.is_subset(&before) {
        if after.len() > MAX_MIRRORS {
            let why = format!("A cluster has at most {MAX_MIRRORS} mirrors; delete one.");
            return Err(sender.refuse(Limit::ConfiguredResources, ErrorCode::PolicyViolation, why));
        }
        check_releases(sender, image)?;
    }
    mirror::check_change(from, to).map_err(|why| invalid_request(format!("{why}.")))
}

/// Checks the `mirror.*` configs of a new topic.
pub(crate) fn check_creation(
    sender: &impl Sender,
    image: &Image,
    wanted: &CreatableTopic,
) -> Result<(), ApiError> {
    check_no_restore(image)?;
    for config in wanted.configs.iter().filter(|config| mirror::is_topic_config(&config.name)) {
        sender.check_mirror_rights()?;
        if *config.name == *NAME {
            let name = config.value.as_deref().unwrap_or_default();
            check_new_copy(sender, image, &wanted.name, name)?;
        }
    }
    Ok(())
}

/// Checks a topic's new `mirror.name`.
fn check_new_copy(
    sender: &impl Sender,
    image: &Image,
    topic: &str,
    name: &str,
) -> Result<(), ApiError> {
    if is_internal(topic) {
        return Err(violation(format!("Coordinators write the topic {topic}; leave out {NAME}.")));
    }
    mirror::check_name(name)
        .map_err(|why| ApiError::new(ErrorCode::InvalidConfig, format!("{NAME}: {why}.")))?;
    let configs = image.broker_configs(None);
    let state = configs.get(&mirror::key(name, "state")).map(|state| state.trim());
    let exists = mirror::names(&configs).any(|other| other == name);
    if (!exists || state == Some(State::Sealed.name())) && sender.is_copier() {
        let why = format!("The mirror {name} is sealed or deleted, and gets no new topics.");
        return Err(violation(why));
    }
    check_releases(sender, image)
}

/// Whether the change creates a mirror.
pub(crate) fn adds_mirror(Alteration { of, from, to }: &Alteration) -> bool {
    matches!(of, Configured::Broker(None))
        && mirror::names(to).any(|name| mirror::names(from).all(|other| other != name))
}

/// Checks the other controllers before a mirror is created: as the leader, an older one could seal
/// no topic. A controller registers only when it leads, so only a silent voter is judged by its
/// registration, as a broker if it is one.
pub(crate) fn check_standbys(
    image: &Image,
    voters: impl Iterator<Item = BrokerId>,
    reports: &[(BrokerId, Features)],
) -> Result<(), ApiError> {
    let older = reports.iter().filter(|(_, features)| !knows_mirrors(features));
    let older = BTreeSet::from_iter(older.map(|(id, _)| id.0));
    let is_unknown = |id: &BrokerId| {
        let broker = image.broker(*id).map(|broker| &broker.features);
        let registered = broker.or(image.controller(*id).map(|it| &it.features));
        reports.iter().all(|(other, _)| other != id)
            && !registered.is_some_and(|features| knows_mirrors(features))
    };
    let unknown = BTreeSet::from_iter(voters.filter(is_unknown).map(|id| id.0));
    let (ids, fault, remedy) = match (older.is_empty(), unknown.is_empty()) {
        (true, true) => return Ok(()),
        (false, _) => (older, "run without mirroring", "Restart them with this release of Corelog"),
        (true, false) => (
            unknown,
            "do not respond, and may lack mirroring",
            "Start them with this release of Corelog, or remove them from the voters",
        ),
    };
    let ids = Vec::from_iter(ids.iter().map(i32::to_string)).join(", ");
    Err(violation(format!("These controllers {fault}: {ids}. {remedy}.")))
}

/// A standby's registration may be outdated, so [`check_standbys`] asks the standbys. An active
/// controller of an earlier release refuses `mirror.name` by itself.
fn check_releases(sender: &impl Sender, image: &Image) -> Result<(), ApiError> {
    if !sender.has_controllers() {
        return Ok(());
    }
    if !image.controllers().any(|controller| knows_mirrors(&controller.features)) {
        let why = "The controllers have no mirroring; upgrade them, or migrate them to Corelog.";
        return Err(violation(why.to_owned()));
    }
    let older = image.brokers().filter(|broker| !knows_mirrors(&broker.features));
    match &Vec::from_iter(older.take(20).map(|broker| broker.id.0.to_string()))[..] {
        [] => Ok(()),
        ids => Err(violation(format!(
            "These brokers have registered without mirroring: {}. Restart them with this release \
             of Corelog, or unregister those that are gone.",
            ids.join(", ")
        ))),
    }
}

/// Only the copier adds partitions to a mirrored topic, and to no other.
pub(crate) fn check_growth(
    sender: &impl Sender,
    image: &Image,
    name: &str,
) -> Result<(), ApiError> {
    check_no_restore(image)?;
    let Some(topic) = image.topic(name) else { return Ok(()) };
    match (mirror_of(topic), sender.is_copier()) {
        (None, true) => Err(not_mirrored(name)),
        (Some(mirror), false) => Err(violation(format!(
            "The mirror {mirror} writes the topic {name}; add the partitions at the source, or \
             promote the topic."
        ))),
        _ => Ok(()),
    }
}

/// Only copiers change the groups that hold their checkpoints and the sync's marks.
pub(crate) fn check_group(sender: &impl Sender, group: &str) -> Result<(), ApiError> {
    if is_reserved_group(group) && !sender.is_copier() {
        let why =
            format!("The group ids {GROUP} and {GROUP}:* are reserved for mirrors; use another.");
        return Err(ApiError::new(ErrorCode::GroupAuthorizationFailed, why));
    }
    Ok(())
}

/// The copier sets and deletes offsets only in mirrored topics, and for a restore.
pub(crate) fn check_offsets<'a>(
    sender: &impl Sender,
    image: &Image,
    topic: &'a Arc<Topic>,
) -> Result<&'a Arc<Topic>, ErrorCode> {
    let is_late = sender.is_copier() && mirror_of(topic).is_none() && !is_restoring(image);
    if is_late { Err(ErrorCode::PolicyViolation) } else { Ok(topic) }
}

/// Removes the names that an unsealed mirror selects: an automatically created topic would keep
/// the source's from being copied. Returns one of those names with its mirror.
pub(crate) fn remove_selected(
    configs: &Configs,
    names: &mut Vec<Arc<str>>,
) -> Option<(Arc<str>, String)> {
    let mut example = None;
    for mirror in Mirror::all(configs).into_values().flatten() {
        if mirror.state != State::Sealed
            && let Ok(selection) = mirror.selection()
            && let Some(name) = names.extract_if(.., |name| selection.has(name)).last()
        {
            example = Some((name, mirror.name));
        }
    }
    example
}

#[cfg(test)]
mod tests {
    use corelog_core::settings::cluster::{CORELOG_VERSION, MIRROR_LEVEL};

    use super::*;

    #[test]
    fn a_new_mirror_needs_this_release_of_every_standby() {
        let (new, old) = (Some(MIRROR_LEVEL), Some(MIRROR_LEVEL - 1));
        // The voters are 2 and 3. Node 4 waits to become one.
        for (levels, expected) in [
            (vec![(2, new), (3, new)], None),
            (vec![(2, new), (3, None)], Some("run without mirroring: 3.")),
            (vec![(3, old), (2, None)], Some("run without mirroring: 2, 3.")),
            (vec![(2, new), (3, new), (4, None)], Some("run without mirroring: 4.")),
            (vec![(2, new)], Some("may lack mirroring: 3.")),
        ] {
            let reports = Vec::from_iter(levels.iter().map(|&(id, level)| {
                let feature = level.map(|level| (Arc::from(CORELOG_VERSION), 0..=level));
                (BrokerId(id), Vec::from_iter(feature))
            }));
            let voters = [2, 3].into_iter().map(BrokerId);
            let found = format!("{:?}", check_standbys(&Image::default(), voters, &reports));
            assert!(found.contains(expected.unwrap_or("Ok(())")), "{levels:?}: {found}");
        }
    }

    #[test]
    fn only_a_new_mirror_has_the_standbys_asked() {
        let configs = |names: &[&str]| {
            let keys = names.iter().map(|name| mirror::key(name, "bootstrap.servers"));
            Arc::new(Configs::from_iter(keys.map(|key| (key, "source:9092".to_owned()))))
        };
        for (from, to, expected) in [
            (&[][..], &["a"][..], true),
            (&["a"], &["b"], true),
            (&["a"], &["a"], false),
            (&["a", "b"], &["a"], false),
        ] {
            let (of, from, to) = (Configured::Broker(None), configs(from), configs(to));
            assert_eq!(adds_mirror(&Alteration { of, from, to }), expected);
        }
    }
}
