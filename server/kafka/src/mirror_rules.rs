//! The rules for changes to mirrors and their topics, which a single node and a controller share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_config::mirror::{self, MAX_MIRRORS, Mirror, State};
use corelog_core::metadata::command::{Alteration, Configured};
use corelog_core::metadata::name::is_internal;
use corelog_core::metadata::{Image, Topic};
use corelog_core::mirror::{
    ADOPTED, GROUP, NAME, SEALED, SEALED_ENDS, is_reserved_group, mirror_of,
};
use corelog_core::quorum::admin::check_brokers;
use corelog_core::settings::cluster::{UNFINALIZED_LEVEL, supports};
use corelog_core::tiered::is_restoring;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::CreatableTopic;

use crate::limits::{Limit, LogLimit};
use crate::translate::{self, ApiError, invalid_request};

type Configs = BTreeMap<String, String>;

/// The sender of a change.
pub(crate) trait Sender: LogLimit {
    /// Whether a node's copier has sent the request.
    fn is_copier(&self) -> bool;

    /// Checks Alter and AlterConfigs on the cluster.
    fn check_mirror_rights(&self) -> Result<(), ApiError>;

    /// Checks Read on a holding topic and Write on its new target.
    fn check_target_rights(&self, topic: &str, target: &str) -> Result<(), ApiError>;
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
    if mirror::names(to).count() <= mirror::names(from).count() {
        return Ok(());
    }
    if !image.controllers().any(|controller| supports(&controller.features, UNFINALIZED_LEVEL)) {
        let why = "The controllers have no mirroring; upgrade them, or migrate them to Corelog.";
        return Err(violation(why.to_owned()));
    }
    check_brokers(image).map_err(|refusal| translate::command(&refusal))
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
    if !after.is_subset(&before) && after.len() > MAX_MIRRORS {
        let why = format!("A cluster has at most {MAX_MIRRORS} mirrors; delete one.");
        return Err(sender.refuse(Limit::ConfiguredResources, ErrorCode::PolicyViolation, why));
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
    Ok(())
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
