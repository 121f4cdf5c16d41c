//! The flags of `kafka-storage format` that concern a controller.

use corelog_config::parse_voter;
use corelog_core::id::TopicId;
use corelog_core::metadata::image::{Address, KRAFT_VERSION, METADATA_VERSION, METADATA_VERSIONS};
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::seed::Seed;
use corelog_quorum::{Founding, Options};

use crate::controller;
use crate::refusal::Refusal;

/// The release of the only `metadata.version` that a controller writes.
const RELEASE: &str = "4.3";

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

    /// The levels of the features that can be chosen.
    pub(super) fn features(&self, options: &Options) -> Result<Vec<(String, i16)>, Refusal> {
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
        self.check_release(levels.iter().any(|(name, _)| name == METADATA_VERSION))?;
        for (fixed, only) in [(METADATA_VERSION, *METADATA_VERSIONS.end()), (KRAFT_VERSION, 1)] {
            let given = levels.extract_if(.., |(name, _)| name == fixed).next();
            if let Some((_, level)) = given.filter(|(_, level)| *level != only) {
                let fact = format!("Corelog's controllers have {fixed} {only}, not {level}");
                return Err(Refusal::new(fact, "leave that --feature out"));
            }
        }
        match Seed::new_cluster(&options.controller, &levels, controller::now()) {
            Ok(_) => Ok(levels),
            Err(why) => Err(Refusal::new(why, "correct --feature")),
        }
    }

    fn check_release(&self, has_feature: bool) -> Result<(), Refusal> {
        let Some(release) = &self.release_version else { return Ok(()) };
        if has_feature {
            let fact = format!("both --release-version and --feature set {METADATA_VERSION}");
            return Err(Refusal::new(fact, "give only --release-version"));
        }
        match release.strip_prefix(RELEASE) {
            Some(rest) if matches!(rest, "" | "-IV0") || rest.starts_with('.') => Ok(()),
            _ => Err(Refusal::new(
                format!("Corelog's controllers write the metadata of {RELEASE}, not {release:?}"),
                format!("leave --release-version out; Java brokers need at least Kafka {RELEASE}"),
            )),
        }
    }
}

fn initial_controllers(list: &str) -> Result<Vec<(BrokerId, Address, [u8; 16])>, Refusal> {
    let mut all: Vec<(BrokerId, Address, [u8; 16])> = Vec::new();
    for item in list.split(',').map(str::trim).filter(|item| !item.is_empty()) {
        let parts = item.rsplit_once(':');
        let parsed = parts.and_then(|(voter, id)| parse_voter(voter).zip(TopicId::parse(id)));
        // Kafka reserves the first hundred directory ids.
        let parsed = parsed.filter(|(_, id)| u128::from_be_bytes(id.0) >= 100);
        let Some(((node, address), TopicId(id))) = parsed else {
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
