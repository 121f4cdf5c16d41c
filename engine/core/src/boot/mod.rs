//! Recovery: from what is on disk to running shards (docs/design/storage.md). A state machine that
//! wants batches of [`BootEffect`]s and is given their answers; re-entrant at every step, since
//! nothing is removed before what replaces it is durable.
//!
//! - `inventory`: manifests and journals, read into partition states and entries
//! - `journals`: which journal files are read
//! - `missing`: which files there must be besides those that are found
//! - `replay`: one partition from its state to the end of its journal
//! - `partitions`: many partitions at once, in bounded memory
//! - `snapshots`: which snapshot the metadata are read from
//! - `metadata`: the metadata partition, which tells which topics there are
//! - `rescan`: partitions whose manifest is lost, from their segments
//! - `deletions`: which offsets such a partition may lack
//! - `start_markers`: where such a partition starts
//! - `salvage`: in a cluster, the start after damage; `harm`: the logs that the damage affects
//! - `verify`: whether a manifest's state of such a log still holds
//! - `settle`: what replaces all that, and what is removed
//! - `strays`: topics and partitions that do not belong into the directory
//! - `upgrade`: the commands that keep the records of a format without retention
//! - `register`: the commands that follow recovery, which itself appends no metadata
//! - `membership`: in a cluster, whether the broker claims a clean shutdown
//! - `growth`: the metadata with which a single node founds a cluster

mod deletions;
pub mod effect;
mod growth;
mod harm;
mod inventory;
mod journals;
pub mod manifest;
mod membership;
mod metadata;
mod missing;
mod partitions;
mod references;
mod register;
mod replay;
mod report;
mod rescan;
mod salvage;
mod settle;
mod short_segments;
mod snapshots;
mod start_markers;
mod strays;
#[cfg(test)]
mod tests;
mod upgrade;
mod verify;

use std::collections::VecDeque;
use std::sync::Arc;

use crate::boot::effect::{BootAnswer, BootEffect, BootStep, Kept};
use crate::boot::inventory::{Inventory, Reading};
use crate::boot::metadata::{LoadMetadata, Loaded};
use crate::boot::partitions::Partitions;
use crate::boot::rescan::Rescan;
use crate::boot::settle::Settle;
use crate::boot::snapshots::FindSnapshot;
use crate::id::{DirectoryIndex, ShardId, Timestamp};
use crate::io::message::METADATA_SHARD;
use crate::io::setup::{ShardLimits, ShardSetup, SnapshotFiles};
use crate::journal::commit::Incarnation;
use crate::log::{LogConfig, LogImage};
use crate::metadata::Image;
use crate::metadata::record::{Broker, DirectoryId};
use crate::placement::{Anchors, Placement, ShardMap};

pub use crate::observer::refetch::{FetchedMetadata, Refetch, RefetchStep};
pub use growth::Founder;
pub use harm::Salvage;
pub use membership::{DirectoryFacts, MembershipPlan};
pub use register::RegistrationPlan;
pub use replay::{Offline, Verdict};
pub use report::{BootRefusal, BootReport};

/// What a boot starts from besides the directory.
#[derive(Clone, Debug)]
pub struct BootPlan {
    /// The number of this start: higher than that of every start before.
    pub start: u32,
    /// The newest start that is known to have had all its manifests, 0 when none is: without
    /// manifests as new as that, some are missing.
    pub settled: u32,
    /// One random incarnation for each shard; their number is the number of shards.
    pub incarnations: Vec<Incarnation>,
    /// The shards' cores and directories. `None`: [round-robin](ShardMap::round_robin).
    pub shard_map: Option<Arc<ShardMap>>,
    /// Bounds of each shard.
    pub limits: ShardLimits,
    /// The size of the journal files of the metadata shard, if it differs from that in `limits`.
    pub metadata_journal_bytes: Option<u64>,
    /// How logs are kept unless their topic says otherwise.
    pub defaults: Arc<LogConfig>,
    /// The directories in use; the first has the metadata.
    pub directories: Arc<[DirectoryId]>,
    /// Which of them is recovered.
    pub role: Role,
    /// Directories that the operator has given up: their partitions begin anew, empty.
    pub lost: Vec<DirectoryId>,
    /// In a cluster, those of the registration file.
    pub anchors: Arc<Anchors>,
    /// This broker, as metadata records name it.
    pub broker: Broker,
    /// The time of day.
    pub now: Timestamp,
    /// What is done about damage.
    pub salvage: Salvage,
}

/// What a directory has.
#[derive(Clone, Debug)]
pub enum Role {
    /// The metadata, and partitions. It is recovered first.
    Metadata,
    /// Partitions alone: those that these metadata say.
    Data(DirectoryIndex, Arc<Image>),
}

impl BootPlan {
    /// The directory that is recovered.
    #[must_use]
    pub fn directory(&self) -> DirectoryIndex {
        match self.role {
            Role::Metadata => DirectoryIndex::METADATA,
            Role::Data(directory, _) => directory,
        }
    }

    /// The number of shards in the directory that is recovered.
    #[must_use]
    pub fn shards_in_directory(&self) -> usize {
        self.placement(&Arc::default()).shards_of(self.directory()).len()
    }

    /// The size of a shard's journal files.
    fn journal_file_bytes(&self, shard: ShardId) -> u64 {
        let own = self.metadata_journal_bytes.filter(|_| shard == METADATA_SHARD);
        own.unwrap_or(self.limits.journal_file_bytes)
    }

    /// Whether the metadata log is a copy of the controllers'.
    fn is_in_cluster(&self) -> bool {
        self.limits.cluster.is_some()
    }

    fn placement(&self, image: &Arc<Image>) -> Placement {
        let shards = self.incarnations.len() as u16;
        Placement::new(self.broker.id, shards, self.directories.clone(), image.clone())
            .mapped(self.shard_map.clone())
            .in_cluster(self.limits.cluster.is_some())
            .anchored(self.anchors.clone())
    }
}

/// All is durable and known. The shards are fenced: see [`Recovered::plan_registration`].
#[derive(Debug)]
pub struct Recovered {
    /// The shards of the directory, in order of their ids.
    pub shards: Vec<ShardSetup>,
    /// The metadata.
    pub image: Arc<Image>,
    /// What recovery found and did.
    pub report: BootReport,
}

/// What a phase has come to.
enum Progress<Next> {
    /// More is wanted.
    More(Vec<BootEffect>),
    /// It is over.
    Over(Next),
}

/// How far recovery is.
#[derive(Debug)]
enum Phase {
    /// Manifests and journals are being read.
    Reading(Reading),
    /// The metadata partition is being replayed, alone.
    MetadataLog(Partitions, Inventory),
    /// A snapshot is being read, from which this log goes on.
    Snapshot(FindSnapshot, Box<LogImage>, Inventory),
    /// The metadata partition is being read.
    Metadata(Box<LoadMetadata>, Inventory),
    /// Partitions without a manifest are being made anew from their segments.
    Rescanning(Box<Rescan>),
    /// All other partitions are being replayed.
    Replaying(Partitions, Box<Settle>),
    /// The new manifests are being written, then what they replace removed.
    Settling(Box<Settle>),
    /// These batches of a salvage come before the next phase.
    Keeping(VecDeque<Vec<BootEffect>>, Box<Phase>),
    Over,
}

/// Recovery under way.
#[derive(Debug)]
pub struct Boot {
    plan: BootPlan,
    phase: Phase,
    /// For each effect of the last batch, its [`salvage::dispensable_file`].
    reading: Vec<Option<String>>,
    report: BootReport,
}

impl Boot {
    /// Recovery by this plan.
    #[must_use]
    pub fn new(plan: BootPlan) -> Boot {
        let phase = Phase::Reading(Reading::new(&plan.salvage));
        Boot { plan, phase, reading: Vec::new(), report: BootReport::default() }
    }

    /// The next step; `answers` are those to the last step's effects, in order (none at first).
    pub fn step(&mut self, answers: Vec<BootAnswer>) -> BootStep {
        let mut answers = answers;
        loop {
            match self.advance(std::mem::take(&mut answers)) {
                Ok(Some(step)) => return step,
                // The phase has changed without wanting anything.
                Ok(None) => {}
                Err(refusal) => {
                    self.phase = Phase::Over;
                    return BootStep::Refuse(refusal);
                }
            }
        }
    }

    fn check(&mut self, answers: &mut [BootAnswer]) -> Result<(), BootRefusal> {
        for failure in salvage::blank_unreadable(std::mem::take(&mut self.reading), answers) {
            let Phase::Reading(reading) = &mut self.phase else { return Err(failure) };
            reading.pass_over(failure)?.is_general = true;
        }
        match &self.phase {
            // What fails there concerns one partition, or one snapshot.
            Phase::Rescanning(_) | Phase::Replaying(..) | Phase::Snapshot(..) => {
                effect::refuse_full(answers)
            }
            _ => effect::refuse_failures(answers),
        }
    }

    fn advance(&mut self, mut answers: Vec<BootAnswer>) -> Result<Option<BootStep>, BootRefusal> {
        self.check(&mut answers)?;
        let phase = std::mem::replace(&mut self.phase, Phase::Over);
        let (phase, wanted) = match phase {
            Phase::Reading(mut reading) => match reading.step(answers, self.plan.settled)? {
                Progress::More(wanted) => (Phase::Reading(reading), wanted),
                Progress::Over(inventory) => self.start_metadata(inventory)?,
            },
            Phase::MetadataLog(mut log, inventory) => match log.step(answers, &mut self.report) {
                Progress::More(wanted) => (Phase::MetadataLog(log, inventory), wanted),
                Progress::Over(logs) => metadata::find_snapshot(logs, inventory, &self.plan)?,
            },
            Phase::Snapshot(mut find, log, inventory) => {
                match find.step(answers, &mut self.report)? {
                    Progress::More(wanted) => (Phase::Snapshot(find, log, inventory), wanted),
                    Progress::Over(found) => (metadata::start(*log, found, inventory), Vec::new()),
                }
            }
            Phase::Metadata(mut load, inventory) => match load.step(answers)? {
                Progress::More(wanted) => (Phase::Metadata(load, inventory), wanted),
                Progress::Over(loaded) => (self.start_logs(loaded, inventory)?, Vec::new()),
            },
            Phase::Rescanning(mut rescan) => match rescan.step(answers) {
                Progress::More(wanted) => (Phase::Rescanning(rescan), wanted),
                Progress::Over((logs, settle)) => {
                    (Phase::Replaying(logs, Box::new(settle)), Vec::new())
                }
            },
            Phase::Replaying(mut logs, mut settle) => match logs.step(answers, &mut self.report) {
                Progress::More(wanted) => (Phase::Replaying(logs, settle), wanted),
                Progress::Over(logs) => {
                    settle.take(logs, self.plan.limits.remote.is_some());
                    (self.start_settling(settle), Vec::new())
                }
            },
            Phase::Settling(mut settle) => match settle.step(&self.plan, &answers)? {
                Progress::More(wanted) => (Phase::Settling(settle), wanted),
                Progress::Over(()) => return Ok(Some(self.ready(*settle))),
            },
            Phase::Keeping(mut batches, next) => match batches.pop_front() {
                Some(wanted) => (Phase::Keeping(batches, next), wanted),
                None => (*next, Vec::new()),
            },
            Phase::Over => return Ok(Some(BootStep::Perform(Vec::new()))),
        };
        let is_early =
            matches!(phase, Phase::Reading(_) | Phase::Snapshot(..) | Phase::Metadata(..));
        if is_early && !matches!(self.plan.salvage, Salvage::Never) {
            self.reading = wanted.iter().map(salvage::dispensable_file).collect();
        }
        self.phase = phase;
        Ok((!wanted.is_empty()).then_some(BootStep::Perform(wanted)))
    }

    fn start_metadata(
        &mut self,
        mut inventory: Inventory,
    ) -> Result<(Phase, Vec<BootEffect>), BootRefusal> {
        match &self.plan.salvage {
            Salvage::Never => {}
            Salvage::Possible => salvage::lesser_damage(&inventory).try_for_each(Err)?,
            Salvage::Now { metadata, .. } => {
                let (batches, loaded) =
                    salvage::begin(metadata, &mut inventory, &self.plan, &mut self.report)?;
                let next = Box::new(self.start_logs(loaded, inventory)?);
                return Ok((Phase::Keeping(batches, next), Vec::new()));
            }
        }
        if let Role::Data(_, image) = &self.plan.role {
            let (image, snapshots) = (image.clone(), SnapshotFiles::default());
            let loaded = Loaded { log: None, image, snapshots };
            return Ok((self.start_logs(loaded, inventory)?, Vec::new()));
        }
        let log = inventory.take_metadata(&self.plan)?;
        Ok((Phase::MetadataLog(log, inventory), Vec::new()))
    }

    fn start_logs(&self, loaded: Loaded, inventory: Inventory) -> Result<Phase, BootRefusal> {
        if let Salvage::Possible = self.plan.salvage {
            salvage::check_metadata(&loaded.image, &inventory, &self.plan, &self.report)?;
        }
        Ok(rescan::start(loaded, inventory, &self.plan))
    }

    /// Possible losses are recorded before the new manifests remove their traces.
    fn start_settling(&self, settle: Box<Settle>) -> Phase {
        let losses = Some(self.report.losses.clone()).filter(|all| !all.is_empty());
        let batches = losses.map(|all| vec![BootEffect::Keep(Kept::Losses(all))]);
        Phase::Keeping(batches.into_iter().collect(), Box::new(Phase::Settling(settle)))
    }

    fn ready(&mut self, settle: Settle) -> BootStep {
        let mut report = std::mem::take(&mut self.report);
        let recovered = settle.finish(&self.plan, &mut report);
        let (shards, image) = recovered;
        BootStep::Ready(Box::new(Recovered { shards, image, report }))
    }
}
