//! The level of `corelog.version`, which keeps out the nodes that would mishandle a feature of
//! Corelog. The first command that uses such a feature raises the level, if every node supports it.
//!
//! A new feature adds a level to `settings::cluster`, and its commands to [`needed_level`].

use crate::metadata::alter::new_target;
use crate::metadata::command::{Alteration, Configured};
use crate::metadata::image::Configs;
use crate::metadata::protection::PROTECTION;
use crate::metadata::tiering::TieringCommand;
use crate::metadata::{Command, Image, Record, Refusal};
use crate::quorum::admin::features::{VoterFeatures, check_nodes, in_use};
use crate::settings::cluster::{
    COPIES_LEVEL, CORELOG_VERSION, HISTORY_LEVEL, SCHEDULE_LEVEL, UNFINALIZED_LEVEL,
    finalized_level, was_lowered,
};
use crate::{mirror, schedule, tiered};

/// The lowest level at which a command may run.
#[must_use]
pub fn needed_level(command: &Command) -> i16 {
    let makes_copies = match command {
        _ if sets_target(command) => return SCHEDULE_LEVEL,
        _ if asks_for_history(command) || protects(command) => return HISTORY_LEVEL,
        Command::CreateTopics(create) => {
            let mut configs = create.topics.iter().flat_map(|topic| &topic.configs);
            configs.any(|(name, value)| value.as_ref().is_some_and(|it| makes_copy(name, it)))
        }
        Command::AlterConfigs(alter) => alter.alterations.iter().any(adds_copy),
        _ => takes_store(command),
    };
    if makes_copies { COPIES_LEVEL } else { 0 }
}

/// Whether the command is the keeper's request for [`HISTORY_LEVEL`], which has no other effect.
pub(super) fn asks_for_history(command: &Command) -> bool {
    matches!(command, Command::Tiering(TieringCommand::SetConfigs(configs))
        if configs.iter().any(|(name, _)| name == tiered::RAISE_LEVEL))
}

/// Whether the command gives a topic a target, also in a restore.
fn sets_target(command: &Command) -> bool {
    let sets = |name: &str, value: &Option<String>| name == schedule::TARGET && value.is_some();
    match command {
        Command::CreateTopics(create) => {
            let mut configs = create.topics.iter().flat_map(|topic| &topic.configs);
            configs.any(|(name, value)| sets(name, value))
        }
        Command::AlterConfigs(alter) => {
            alter.alterations.iter().any(|one| new_target(one).is_some())
        }
        Command::Tiering(
            TieringCommand::RestoreTopic(topic) | TieringCommand::BeginTopic(topic, _),
        ) => schedule::target_in(&topic.configs).is_some(),
        Command::Tiering(TieringCommand::OpenTopic(_, configs)) => {
            configs.iter().any(|(name, value)| sets(name, value))
        }
        Command::Tiering(TieringCommand::Restore(records)) => records
            .iter()
            .any(|record| matches!(record, Record::Config(it) if sets(&it.name, &it.value))),
        _ => false,
    }
}

/// Whether the command protects a topic. An older broker would delete that topic's records.
fn protects(command: &Command) -> bool {
    let is_on = |configs: &Configs| tiered::is_true(configs.get(PROTECTION));
    match command {
        Command::CreateTopics(create) => {
            let mut configs = create.topics.iter().flat_map(|topic| &topic.configs);
            configs.any(|(name, value)| name == PROTECTION && tiered::is_true(value.as_ref()))
        }
        Command::AlterConfigs(alter) => {
            alter.alterations.iter().any(|one| is_on(&one.to) && !is_on(&one.from))
        }
        _ => false,
    }
}

fn takes_store(command: &Command) -> bool {
    match command {
        Command::Tiering(TieringCommand::BeginRestore { .. }) => true,
        Command::Tiering(TieringCommand::SetConfigs(configs)) => {
            configs.iter().any(|(name, value)| name == tiered::OWNER && value.is_some())
        }
        _ => false,
    }
}

fn adds_copy(Alteration { of, from, to }: &Alteration) -> bool {
    to.iter().any(|(name, value)| match of {
        Configured::Topic(_) => from.get(name) != Some(value) && makes_copy(name, value),
        Configured::Broker(None) => !from.contains_key(name) && defines_mirror(name),
        _ => false,
    })
}

/// Whether a config makes its topic mirrored or tiered.
fn makes_copy(name: &str, value: &String) -> bool {
    name == mirror::NAME || name == tiered::ENABLE && tiered::is_true(Some(value))
}

fn defines_mirror(name: &str) -> bool {
    name.starts_with("mirror.") && name.ends_with(".bootstrap.servers")
}

/// Whether a command would raise the level. The mirrors and tiers that 0.3.0 or a single node has
/// begun go on without a level, so that they work while the nodes are upgraded one by one.
#[must_use]
pub fn raises_level(image: &Image, command: &Command) -> bool {
    let has_mirror = || image.broker_configs(None).keys().any(|name| defines_mirror(name));
    match needed_level(command) {
        level if level <= finalized_level(image) => false,
        COPIES_LEVEL => !has_mirror() && in_use(image).is_none(),
        _ => true,
    }
}

/// Checks that the nodes support a command. Returns the record that raises the level, if any.
pub(super) fn raise(
    image: &Image,
    command: &Command,
    voters: &VoterFeatures<'_>,
) -> Result<Option<Record>, Refusal> {
    let level = needed_level(command);
    if level <= finalized_level(image) || (asks_for_history(command) && was_lowered(image)) {
        return Ok(None);
    } else if !raises_level(image, command) {
        return check_brokers(image).map(|()| None);
    }
    // A silent voter is judged by its last registration, and refused without one.
    let voters = Vec::from_iter(voters.iter().map(|&(id, reported)| {
        let broker = image.broker(id).map(|broker| &broker.features);
        (id, reported.or(broker).or(image.controller(id).map(|it| &it.features)))
    }));
    check_nodes(image, &voters, CORELOG_VERSION, level).map_err(|it| Refusal::Level(level, it))?;
    let has_history =
        takes_store(command) && check_nodes(image, &voters, CORELOG_VERSION, HISTORY_LEVEL).is_ok();
    let level = if has_history { HISTORY_LEVEL } else { level };
    Ok(Some(Record::FeatureLevel { name: CORELOG_VERSION.to_owned(), level }))
}

/// Checks that every registered broker has mirrors and tiered storage.
///
/// # Errors
///
/// The first broker that lacks them.
pub fn check_brokers(image: &Image) -> Result<(), Refusal> {
    check_nodes(image, &[], CORELOG_VERSION, UNFINALIZED_LEVEL)
        .map_err(|fault| Refusal::Level(COPIES_LEVEL, fault))
}
