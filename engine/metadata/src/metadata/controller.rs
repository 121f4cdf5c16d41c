//! Decides commands and replays what they made: for shard 0, one batch of records at a time, each
//! command once, when the batch that it goes with is next.

use std::num::NonZeroU32;
use std::sync::Arc;

use crate::id::{ProducerId, Timestamp};
use crate::metadata::changes::{self, Recorder};
use crate::metadata::command::{Command, MAX_RECORDS, Mode, Outcome, ProducerIdBlock};
use crate::metadata::delta::Delta;
use crate::metadata::directories::Directories;
use crate::metadata::image::{
    Image, KRAFT_VERSION, METADATA_VERSION, METADATA_VERSIONS, ReplayError, SHARE_VERSION,
    STREAMS_VERSION,
};
use crate::metadata::record::{Broker, DirectoryId, Record};
use crate::metadata::refusal::Refusal;
use crate::metadata::registration::RegisterBroker;
use crate::metadata::tiering::{self, TieringCommand};
use crate::metadata::{alter, batch, create, delete, elect, features, grow, quotas, security};

/// Features that only new metadata get by themselves. On an existing node the operator raises
/// them, as in a cluster, once a return to the previous release is ruled out.
const ONLY_WHEN_NEW: [&str; 2] = [SHARE_VERSION, STREAMS_VERSION];

/// What shall become of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// To be appended as one batch; empty when nothing changes.
    pub records: Vec<Record>,
    /// To be answered once the records are replayed.
    pub outcome: Result<Outcome, Refusal>,
}

/// The metadata's one decider.
#[derive(Clone, Debug)]
pub struct Controller {
    broker: Broker,
    /// The directories that take new partitions.
    usable: Vec<DirectoryId>,
    /// The directories that refuse producers for lack of disk space.
    full: Vec<DirectoryId>,
    /// Bytes of the largest batch.
    max_bytes: usize,
    image: Arc<Image>,
}

impl Controller {
    /// A controller that goes on from `image`, the whole log replayed.
    #[must_use]
    pub fn new(broker: Broker, image: Image) -> Controller {
        Controller {
            broker,
            usable: vec![broker.directory],
            full: Vec::new(),
            max_bytes: usize::MAX,
            image: Arc::new(image),
        }
    }

    /// The same, spreading new partitions over these directories.
    #[must_use]
    pub fn using(self, usable: Vec<DirectoryId>) -> Controller {
        Controller { usable, ..self }
    }

    /// The same, placing new partitions in these directories only if no other one has room.
    #[must_use]
    pub fn with_full(self, full: Vec<DirectoryId>) -> Controller {
        Controller { full, ..self }
    }

    /// The same, listing only so many changes as keep a batch within these bytes.
    #[must_use]
    pub fn within(self, max_bytes: usize) -> Controller {
        Controller { max_bytes, ..self }
    }

    /// The durable metadata.
    #[must_use]
    pub fn image(&self) -> &Arc<Image> {
        &self.image
    }

    /// The first records of an empty log: `metadata.version` at the newest level that is written,
    /// then the features that are on, by name.
    #[must_use]
    pub fn bootstrap(features: &[(&'static str, i16)]) -> Vec<Record> {
        let mut records = vec![feature_level(METADATA_VERSION, *METADATA_VERSIONS.end())];
        records.extend(Controller::missing_features(features, &Image::default()));
        records
    }

    /// The records that turn on the features of which this metadata knows nothing, by name.
    #[must_use]
    pub fn missing_features(features: &[(&'static str, i16)], image: &Image) -> Vec<Record> {
        let own = [METADATA_VERSION, KRAFT_VERSION];
        let is_missing = |(name, level): &&(&str, i16)| {
            *level > 0 && !own.contains(name) && !image.knows_feature(name)
        };
        let mut missing: Vec<_> = features.iter().filter(is_missing).collect();
        missing.sort_unstable();
        missing.into_iter().map(|(name, level)| feature_level(name, *level)).collect()
    }

    /// Decides one command against the durable image, without regard to its author. Changes
    /// nothing.
    #[must_use]
    pub fn decide(&self, command: &Command) -> Decision {
        decide(self, &self.image, command)
    }

    /// Decides commands in order, each as if those before it were durable already. Changes nothing.
    /// Their records must be appended in this order, and become durable in this order.
    ///
    /// # Errors
    ///
    /// Records that could not be replayed: a mistake in this program, found before they are
    /// written.
    pub fn decide_all(&self, commands: &[Command]) -> Result<Vec<Decision>, ReplayError> {
        let mut image = Image::clone(&self.image);
        let mut decisions = Vec::with_capacity(commands.len());
        let mut max_bytes = self.max_bytes;
        for command in commands {
            let (mut decision, before) = (decide(self, &image, command), image.clone());
            decision.records.iter().try_for_each(|record| image.replay(record))?;
            if let Command::By(signature, time, _) = command {
                let mut recorder = Recorder::new(signature.clone(), *time);
                let pages = recorder.record([&before, &image], &decision.records, max_bytes);
                pages.iter().try_for_each(|record| image.replay(record))?;
                decision.records.extend(pages);
                max_bytes = max_bytes.saturating_sub(batch::bytes(&decision.records));
                let recorded = |outcome| Outcome::Recorded(Box::new(outcome), recorder.finish());
                decision.outcome = decision.outcome.map(recorded);
            }
            decisions.push(decision);
        }
        Ok(decisions)
    }

    /// Applies records that are durable now.
    ///
    /// # Errors
    ///
    /// A record contradicts those before it; the image is as it was.
    pub fn replay(&mut self, records: &[Record]) -> Result<Delta, ReplayError> {
        let delta = Delta::from_records(&self.image, records)?;
        self.image = delta.image.clone();
        Ok(delta)
    }
}

fn decide(controller: &Controller, image: &Image, command: &Command) -> Decision {
    match try_decide(controller, image, command) {
        Ok((records, outcome)) => Decision { records, outcome: Ok(outcome) },
        Err(refusal) => Decision { records: Vec::new(), outcome: Err(refusal) },
    }
}

fn try_decide(
    controller: &Controller,
    image: &Image,
    command: &Command,
) -> Result<(Vec<Record>, Outcome), Refusal> {
    let (mut broker, mut directories) =
        (controller.broker, Directories::new(&controller.usable, &controller.full, image));
    let (records, outcome) = match command {
        Command::CreateTopics(command) => {
            directories.avoid(&command.limits.cordoned);
            let (records, results) = create::decide(&mut broker, image, command)?;
            (records, Outcome::Topics(results))
        }
        Command::DeleteTopics(topics) => {
            let (records, results) = delete::decide(image, topics);
            (records, Outcome::Deleted(results))
        }
        Command::CreatePartitions(command) => {
            directories.avoid(&command.limits.cordoned);
            let (records, results) = grow::decide(&mut broker, image, command);
            (records, Outcome::Grown(results))
        }
        Command::AlterConfigs(command) => {
            let (records, results) = alter::decide(image, command, |_| Ok(()));
            (records, Outcome::Altered(results))
        }
        Command::AlterQuotas(command) => {
            let (records, results) = quotas::decide(image, command);
            (records, Outcome::Altered(results))
        }
        Command::UpdateFeatures(updates, _) => {
            let (records, result) = features::decide(image, updates);
            (records, Outcome::Features(result))
        }
        Command::Security(command) => {
            let (records, result) = security::decide(image, command);
            (records, Outcome::Security(result))
        }
        Command::Tiering(command) => {
            let (records, result) = tiering::decide(&mut broker, image, command);
            (records, Outcome::Tiering(result))
        }
        Command::AssignDirectories(wanted) => {
            (directories.assign(image, wanted), Outcome::Assigned)
        }
        Command::RegisterBroker(command) => (register(broker, image, command), Outcome::Registered),
        // No partition is created, so none gets a directory below.
        Command::ElectLeaders(wanted) => {
            return Ok((elect::decide(broker, image, wanted), Outcome::Elected));
        }
        Command::AllocateProducerIds { count } => allocate(broker, image, *count)?,
        Command::By(_, _, command) => return try_decide(controller, image, command),
        Command::ExpireChanges(now) => return Ok(expire_changes(image, *now)),
    };
    Ok((finish(records, command, directories, image)?, outcome))
}

fn expire_changes(image: &Image, now: Timestamp) -> (Vec<Record>, Outcome) {
    let records = changes::expire(image, now);
    let outcome = Outcome::Expired(!records.is_empty());
    (records, outcome)
}

fn finish(
    mut records: Vec<Record>,
    command: &Command,
    mut directories: Directories,
    image: &Image,
) -> Result<Vec<Record>, Refusal> {
    if records.len() > MAX_RECORDS {
        return Err(Refusal::RecordsPerCommand(MAX_RECORDS));
    }
    if command.mode() == Mode::ValidateOnly {
        records.clear();
    }
    // These write the states of partitions that have their directories.
    if !matches!(command, Command::Tiering(TieringCommand::Hold(_) | TieringCommand::Release(..))) {
        directories.spread(&mut records, image);
    }
    Ok(records)
}

fn register(broker: Broker, image: &Image, command: &RegisterBroker) -> Vec<Record> {
    let RegisterBroker { registration, incarnation, directories, features, bootstrap } = command;
    let mut records = match image.version() {
        0 => [Controller::bootstrap(features), bootstrap.clone()].concat(),
        // Those that an earlier Corelog did not have.
        _ => {
            let mut features = features.clone();
            features.retain(|(name, _)| !ONLY_WHEN_NEW.contains(name));
            Controller::missing_features(&features, image)
        }
    };
    let offset = image.version() + records.len() as u64;
    records.extend(registration.record(image, offset, broker.id, *incarnation, directories));
    records
}

fn allocate(
    broker: Broker,
    image: &Image,
    count: NonZeroU32,
) -> Result<(Vec<Record>, Outcome), Refusal> {
    let first = image.next_producer_id();
    let next = first.0.checked_add(i64::from(count.get())).map(ProducerId);
    let next = next.ok_or(Refusal::ProducerIdsExhausted(first))?;
    let broker_epoch = image.broker_epoch(broker.id);
    let record = Record::ProducerIds { broker: broker.id, broker_epoch, next };
    Ok((vec![record], Outcome::ProducerIds(ProducerIdBlock::new(first, next))))
}

fn feature_level(name: &str, level: i16) -> Record {
    Record::FeatureLevel { name: name.to_owned(), level }
}
