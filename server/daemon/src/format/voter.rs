//! The flags of `kafka-storage format` that concern a controller.

use base64::Engine;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use corelog_config::broker::Config;
use corelog_config::parse_voter;
use corelog_core::metadata::image::{Address, KRAFT_VERSION, METADATA_VERSION, METADATA_VERSIONS};
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::admin::controller_features;
use corelog_core::quorum::foundation::Foundation;
use corelog_quorum::{Founding, Options};

use super::release;
use crate::controller;
use crate::refusal::Refusal;

/// The flag that says how a controller gets its first quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QuorumFlag {
    /// `--standalone`
    Standalone,
    /// `--initial-controllers`, with its `id@host:port:directory` list.
    InitialControllers(String),
    /// `--no-initial-controllers`
    NoInitialControllers,
}

/// The flags for a controller.
#[derive(Clone, Debug, Default)]
pub struct VoterFlags {
    /// The first quorum.
    pub quorum: Option<QuorumFlag>,
    /// `--release-version`
    pub release_version: Option<String>,
    /// Each `--feature NAME=LEVEL`.
    pub features: Vec<String>,
}

impl VoterFlags {
    /// The founding, and the directory id that `--initial-controllers` gives this node.
    pub(super) fn founding(
        &self,
        options: &Options,
    ) -> Result<(Founding, Option<[u8; 16]>), Refusal> {
        match (&self.quorum, options.voters.is_empty()) {
            (None | Some(QuorumFlag::NoInitialControllers), false) => {
                Ok((Founding::Together, None))
            }
            (Some(_), false) => Err(Refusal::new(
                "--standalone and --initial-controllers exclude controller.quorum.voters",
                "leave the flag out, or replace the setting with \
                 controller.quorum.bootstrap.servers",
            )),
            (None, true) => Err(Refusal::new(
                "without controller.quorum.voters, nothing names the first voters",
                "add --standalone, --initial-controllers or --no-initial-controllers",
            )),
            (Some(QuorumFlag::Standalone), true) => Ok((Founding::Alone, None)),
            (Some(QuorumFlag::NoInitialControllers), true) => Ok((Founding::Never, None)),
            (Some(QuorumFlag::InitialControllers(list)), true) => {
                let all = initial_controllers(list)?;
                let Some(&(.., id)) = all.iter().find(|(node, ..)| *node == options.node) else {
                    return Ok((Founding::Never, None));
                };
                let voters = all.into_iter().map(|(node, address, _)| (node, address));
                Ok((Founding::Listed(voters.collect()), Some(id)))
            }
        }
    }

    /// The levels with which a new cluster begins, where the flags choose them.
    pub(super) fn features(&self, options: &Options) -> Result<Vec<(String, i16)>, Refusal> {
        let mut levels = self.requested()?;
        for (name, level) in &mut levels {
            if (name.as_str(), *level) == (KRAFT_VERSION, 0) && options.voters.is_empty() {
                let fact = format!("{KRAFT_VERSION} 0 needs controller.quorum.voters");
                return Err(Refusal::new(fact, "leave that --feature out"));
            }
            *level = raised(name, *level).unwrap_or(*level);
        }
        match Foundation::new_cluster(&options.controller, &levels, controller::now()) {
            Ok(_) => Ok(levels),
            Err(why) => Err(Refusal::new(why, "correct --feature")),
        }
    }

    /// A warning for each requested level that a node with these settings does not get.
    #[must_use]
    pub fn warnings(&self, config: &Config) -> Vec<String> {
        let warning = |(name, level): (String, i16)| {
            if config.cluster.is_none() {
                return Some(format!("{name}={level} is not applied: this is a single node"));
            }
            let least = raised(&name, level).filter(|_| config.controller.is_some())?;
            let kafka = if name == KRAFT_VERSION { "3.9" } else { release::name(least) };
            Some(format!(
                "a new cluster gets {name} {least}, the lowest of Corelog's controllers, instead \
                 of {level}; Java brokers need at least Kafka {kafka}"
            ))
        };
        self.requested().unwrap_or_default().into_iter().filter_map(warning).collect()
    }

    fn requested(&self) -> Result<Vec<(String, i16)>, Refusal> {
        let mut levels: Vec<(String, i16)> = Vec::new();
        for text in &self.features {
            let pair =
                text.split_once('=').map(|(name, level)| (name.trim(), level.trim().parse()));
            match pair {
                Some((name, Ok(level))) if levels.iter().all(|(other, _)| other != name) => {
                    levels.push((name.to_owned(), level));
                }
                _ => Err(Refusal::new(
                    format!("--feature {text:?} is malformed or repeats a feature"),
                    "give each feature once, as NAME=LEVEL",
                ))?,
            }
        }
        let Some(text) = &self.release_version else { return Ok(levels) };
        if levels.iter().any(|(name, _)| name == METADATA_VERSION) {
            let fact = format!("both --release-version and --feature set {METADATA_VERSION}");
            return Err(Refusal::new(fact, "give only --release-version"));
        }
        let Some(level) = release::level(text).filter(|it| METADATA_VERSIONS.contains(it)) else {
            let (first, last) = METADATA_VERSIONS.into_inner();
            return Err(Refusal::new(
                format!("--release-version {text:?} is not a known release of Kafka"),
                format!("give one from {} to {}", release::name(first), release::name(last)),
            ));
        };
        levels.push((METADATA_VERSION.to_owned(), level));
        Ok(levels)
    }
}

/// The controllers' lowest level of a feature, if `level` is a lower one that Kafka has.
fn raised(name: &str, level: i16) -> Option<i16> {
    let least = *controller_features().find(|(other, _)| *other == name)?.1.start();
    let of_kafka = if name == METADATA_VERSION { *METADATA_VERSIONS.start() } else { 0 };
    (of_kafka..least).contains(&level).then_some(least)
}

/// Reads an id as Kafka does, which ignores padding and the last character's four spare bits.
pub(super) fn parse_uuid(text: &str) -> Option<[u8; 16]> {
    let lenient = GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent);
    GeneralPurpose::new(&base64::alphabet::URL_SAFE, lenient).decode(text).ok()?.try_into().ok()
}

fn initial_controllers(list: &str) -> Result<Vec<(BrokerId, Address, [u8; 16])>, Refusal> {
    let mut all: Vec<(BrokerId, Address, [u8; 16])> = Vec::new();
    for item in list.split(',').map(str::trim).filter(|item| !item.is_empty()) {
        let parts = item.rsplit_once(':');
        let parsed = parts.and_then(|(voter, id)| parse_voter(voter).zip(parse_uuid(id)));
        // Kafka reserves the first hundred directory ids.
        let parsed = parsed.filter(|(_, id)| u128::from_be_bytes(*id) >= 100);
        let Some(((node, address), id)) = parsed else {
            return Err(Refusal::new(
                format!("--initial-controllers has {item:?}, which is not id@host:port:directory"),
                "`corelog random-uuid` prints a directory id",
            ));
        };
        if all.iter().any(|other| other.0 == node || other.1 == address || other.2 == id) {
            return Err(Refusal::new(
                format!("--initial-controllers repeats a part of {item:?}"),
                "give each voter its own node id, address and directory id",
            ));
        }
        all.push((node, address, id));
    }
    match all.is_empty() {
        true => Err(Refusal::new("--initial-controllers is empty", "list the first voters")),
        false => Ok(all),
    }
}
