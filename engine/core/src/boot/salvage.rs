//! The recovery of a cluster's broker from damaged, missing or stale files
//! (docs/design/storage.md).
//!
//! A first recovery only finds the damage, and is refused. The driver fetches the metadata, and
//! recovers all directories again as the next start. That recovery copies the damaged files aside,
//! and keeps of each log the longest prefix that segments and commits prove. The damage stays in
//! place until the new manifests are durable, so an interrupted salvage is repeated.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::boot::effect::{BootAnswer, BootEffect, Kept};
use crate::boot::inventory::{Inventory, Manifests};
use crate::boot::metadata::Loaded;
use crate::boot::{BootPlan, BootRefusal, BootReport, Role};
use crate::file::EntryFile;
use crate::id::{TopicId, TopicPartition};
use crate::io::setup::SnapshotFiles;
use crate::log::LogImage;
use crate::metadata::Image;
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::observer::refetch::FetchedMetadata;
use crate::placement::offline_id;
use crate::position::LogVersion;

impl FetchedMetadata {
    /// Whether a directory has the only replica of any partition.
    #[must_use]
    pub fn has_sole_replica(&self, broker: BrokerId, directory: DirectoryId) -> bool {
        let ids = [directory, offline_id(directory)];
        self.image.topics().any(|topic| {
            let is_sole = |one: TopicPartition| {
                ids.iter().any(|id| topic.replicas(one.index).eq([(broker, Some(*id))]))
            };
            topic.partitions_from(0).any(is_sole)
        })
    }
}

/// Whether another broker is known to have all committed records of a partition.
pub(super) fn is_redundant(image: &Image, broker: BrokerId, partition: TopicPartition) -> bool {
    let state = image.partition(partition).expect("a recovered partition is in the metadata");
    state.isr.iter().chain(state.eligible_leaders).any(|other| *other != broker)
}

/// The file that an effect reads, if a salvage can do without that file.
pub(super) fn dispensable_file(effect: &BootEffect) -> Option<String> {
    match effect {
        BootEffect::ReadManifest(name) => Some(name.to_string()),
        BootEffect::ReadEntries(EntryFile::Journal(file), ..) => Some(file.to_string()),
        BootEffect::ReadEntries(EntryFile::Rescue(file), ..) => Some(file.to_string()),
        BootEffect::ReadSnapshot(id) => Some(id.to_string()),
        BootEffect::ReadSegment(id, ..) => Some(id.to_string()),
        BootEffect::ListSegments(of) => Some(format!("topics/{}/{}", of.topic, of.index.0)),
        _ => None,
    }
}

/// Makes each of these files look empty if its read has failed. Returns the failures.
pub(super) fn blank_unreadable(
    files: Vec<Option<String>>,
    answers: &mut [BootAnswer],
) -> Vec<BootRefusal> {
    let mut failures = Vec::new();
    for (file, answer) in files.into_iter().zip(answers) {
        if let (Some(file), BootAnswer::Failed(error)) = (file, &*answer) {
            failures.push(BootRefusal::Damaged(format!("{file} cannot be read: {error}")));
            *answer = BootAnswer::Bytes(Bytes::new());
        }
    }
    failures
}

/// The damage with which a single node still starts.
pub(super) fn lesser_damage(inventory: &Inventory) -> impl Iterator<Item = BootRefusal> {
    let is_lost = inventory.whole == Manifests::Lost;
    let manifest = is_lost.then(|| "a file in manifest/ is missing or broken".to_owned());
    let rescues = inventory.damaged.iter().map(|(file, how)| format!("{file} is {how}"));
    manifest.into_iter().chain(rescues).map(BootRefusal::Damaged)
}

/// Refuses local metadata with a damaged snapshot, or that are older than a log. Topics and leader
/// epochs are durable in the metadata log before any other log has them.
pub(super) fn check_metadata(
    image: &Image,
    inventory: &Inventory,
    plan: &BootPlan,
    report: &BootReport,
) -> Result<(), BootRefusal> {
    if let Some((id, why)) = report.damaged_snapshots.first() {
        return Err(BootRefusal::Damaged(format!("{id} is damaged: {why}")));
    }
    let journaled = inventory.entries.iter().filter(|(_, entries)| {
        entries.iter().any(|entry| matches!(entry.file, EntryFile::Journal(_)))
    });
    let logs = inventory.states.keys().chain(journaled.map(|(partition, _)| partition));
    let mut topics = logs.map(|one| one.topic).chain(inventory.topics.iter().copied());
    let unknown = topics.find(|id| {
        *id != TopicId::METADATA && image.topic_by_id(*id).is_none() && !image.was_removed(*id)
    });
    // The first releases gave their logs epochs that a founder's metadata lack.
    let ahead = inventory.states.iter().find(|(partition, log)| {
        let state = image.partition(**partition).filter(|one| one.replicas != [plan.broker.id]);
        state.is_some_and(|state| state.epochs.leader < log.epochs.latest())
    });
    let topic = unknown.or(ahead.map(|(partition, _)| partition.topic));
    topic.map_or(Ok(()), |topic| Err(BootRefusal::Stale(topic)))
}

/// The batches of effects that begin a salvage, and the metadata after them.
pub(super) fn begin(
    fetched: &FetchedMetadata,
    inventory: &mut Inventory,
    plan: &BootPlan,
    report: &mut BootReport,
) -> Result<(VecDeque<Vec<BootEffect>>, Loaded), BootRefusal> {
    let directory = plan.directories[usize::from(plan.directory().0)];
    let lesser = Vec::from_iter(lesser_damage(inventory));
    inventory.harm.found.extend(lesser);
    if inventory.journals.is_empty() && !inventory.harm.found.is_empty() {
        if fetched.has_sole_replica(plan.broker.id, directory) && !plan.lost.contains(&directory) {
            return Err(BootRefusal::NoJournals(directory));
        }
        inventory.harm.is_general = true;
    }
    report.is_salvaged = true;
    report.damage = inventory.harm.found.iter().map(ToString::to_string).collect();
    let mut batches = VecDeque::from([keep_damaged(inventory)]);
    inventory.states.remove(&TopicPartition::METADATA);
    inventory.entries.remove(&TopicPartition::METADATA);
    let (image, snapshots) = (fetched.image.clone(), SnapshotFiles::default());
    let mut loaded = Loaded { log: None, image, snapshots };
    if let Role::Metadata = plan.role {
        let version = LogVersion { start: plan.start, change: 0 };
        loaded.log = Some(LogImage::starting(version, fetched.id.end));
        loaded.snapshots = SnapshotFiles { all: [fetched.id].into(), read: Some(fetched.id) };
        batches.push_back(vec![BootEffect::Keep(Kept::MetadataLog)]);
        batches.push_back(vec![BootEffect::WriteSnapshot(fetched.id, fetched.snapshot.clone())]);
    }
    Ok((batches, loaded))
}

/// Copies the files that may have records which the salvage cannot place, and lets go of damaged
/// rescue files.
fn keep_damaged(inventory: &mut Inventory) -> Vec<BootEffect> {
    let Inventory { harm, journals, manifests, rescues, named, leftovers, .. } = inventory;
    if harm.found.is_empty() && !harm.is_general {
        return Vec::new();
    }
    let keeps_all = harm.is_general || inventory.whole == Manifests::Lost;
    let journals = journals.iter().map(|(file, _)| *file);
    let journals = journals.filter(|file| keeps_all || harm.shards.contains(&file.shard));
    let entries =
        journals.map(EntryFile::Journal).chain(rescues.iter().copied().map(EntryFile::Rescue));
    let kept = entries.map(Kept::Entries).chain(manifests.iter().copied().map(Kept::Manifest));
    let effects = kept.map(BootEffect::Keep).collect();
    for file in std::mem::take(&mut inventory.damaged).into_keys() {
        harm.partitions.insert(file.partition);
        named.remove(&file);
        rescues.retain(|other| *other != file);
        leftovers.push(BootEffect::RemoveRescue(file));
    }
    effects
}
