//! The end of recovery: everything is in segments, and what they could not take in rescue files;
//! one barrier; then the manifests of this start, and only when all of them are durable, what they
//! replace is removed.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use crate::boot::effect::{BootAnswer, BootEffect};
use crate::boot::inventory::Inventory;
use crate::boot::metadata::Loaded;
use crate::boot::partitions::{LogState, Replayed, payload, read_entry};
use crate::boot::replay::Offline;
use crate::boot::strays::Strays;
use crate::boot::{BootPlan, BootRefusal, BootReport, Progress};
use crate::file::{JournalFile, ManifestName, RescueFile};
use crate::id::{DirectoryIndex, LeaderEpoch, ShardId, Timestamp, TopicPartition};
use crate::io::dynamic::DynamicConfigs;
use crate::io::event::{Adopted, Health};
use crate::io::message::METADATA_SHARD;
use crate::io::setup::{ShardLimits, ShardSetup, SnapshotFiles, quorum_epoch};
use crate::journal::commit::Seq;
use crate::journal::rescue;
use crate::journal::ring::FileSlot;
use crate::journal::scan::FoundEntry;
use crate::log::{Caching, Compaction, LogConfig, LogImage, ManifestEntry, Retention, snapshot};
use crate::manifest::parts::Part;
use crate::manifest::record::{Header, Record};
use crate::metadata::{Controller, Image};
use crate::placement::Placement;
use crate::position::LogVersion;
use crate::settings::log::MetadataLimits;
use crate::tiered::grace::Grace;
use crate::tiered::has_remote_log;

#[derive(Debug)]
enum Stage {
    Rescuing,
    /// Logs from this one on are in no manifest yet.
    Manifests(Bound<TopicPartition>),
    Listing,
    Removing,
    Strays,
}

#[derive(Debug)]
enum Recovered {
    Online(LogImage),
    /// `None` when nothing tells how far it is.
    Offline(Offline, Option<LogImage>),
}

impl Recovered {
    /// What the manifest of a start says of the log.
    fn records(&mut self, partition: TopicPartition, start: LogVersion) -> Vec<Record> {
        let image = match self {
            Recovered::Online(image) => {
                image.version = start;
                image
            }
            Recovered::Offline(_, Some(image)) => image,
            Recovered::Offline(_, None) => return vec![Record::Lost(partition)],
        };
        let producers = image.producers.take_all(image.end.offset);
        snapshot(partition, image, producers.into())
    }
}

/// Entries of a partition that is offline.
type Unplaced = (TopicPartition, Vec<FoundEntry>);

/// The end of recovery under way.
#[derive(Debug)]
pub(super) struct Settle {
    image: Arc<Image>,
    snapshots: SnapshotFiles,
    now: Timestamp,
    pub(super) placement: Placement,
    directory: DirectoryIndex,
    /// Those of the directory.
    shards: Vec<ShardId>,
    strays: Strays,
    logs: BTreeMap<TopicPartition, Recovered>,
    journals: Vec<(JournalFile, u64)>,
    manifests: Vec<ManifestName>,
    rescues: Vec<RescueFile>,
    damaged: BTreeMap<RescueFile, String>,
    /// What becomes of files that logs do not need any more.
    leftovers: Vec<BootEffect>,
    /// Rescue files that the new manifests name, with their lengths.
    named: BTreeMap<RescueFile, u64>,
    /// Entries of topics that the metadata has never heard of.
    unknown_entries: usize,
    /// Partitions that were made anew from their segments.
    rescanned: usize,
    last_incarnation: Option<[u8; 16]>,
    /// What the segments show of offline logs without a manifest. No manifest records these.
    outlines: BTreeMap<TopicPartition, LogImage>,
    unplaced: Vec<Unplaced>,
    /// Those whose payloads are being read.
    reading: Option<Unplaced>,
    /// Bytes of each shard's manifest.
    manifest_bytes: Vec<u64>,
    stage: Stage,
}

impl Settle {
    pub(super) fn new(
        plan: &BootPlan,
        loaded: Loaded,
        inventory: Inventory,
        strays: Strays,
    ) -> Settle {
        let metadata = loaded.log.map(|log| (TopicPartition::METADATA, Recovered::Online(log)));
        let (placement, directory) = (plan.placement(&loaded.image).at_start(), plan.directory());
        Settle {
            image: loaded.image,
            snapshots: loaded.snapshots,
            now: plan.now,
            shards: placement.shards_of(directory).collect(),
            placement,
            directory,
            strays,
            logs: BTreeMap::from_iter(metadata),
            journals: inventory.journals,
            manifests: inventory.manifests,
            rescues: inventory.rescues,
            damaged: inventory.damaged,
            leftovers: inventory.leftovers,
            named: inventory.named,
            unknown_entries: 0,
            rescanned: 0,
            last_incarnation: inventory.last_incarnation,
            outlines: BTreeMap::new(),
            unplaced: Vec::new(),
            reading: None,
            manifest_bytes: Vec::new(),
            stage: Stage::Rescuing,
        }
    }

    /// The partitions of the directory, but for the metadata.
    pub(super) fn partitions(&self) -> impl Iterator<Item = TopicPartition> {
        let all = self.image.topics().flat_map(|topic| topic.partitions_from(0));
        all.filter(|partition| self.placement.directory(*partition) == Some(self.directory))
    }

    /// Takes in replayed partitions.
    pub(super) fn take(&mut self, logs: Vec<Replayed>, has_store: bool) {
        for Replayed { partition, state, leftovers } in logs {
            self.leftovers.extend(leftovers);
            let mut recovered = match state {
                LogState::Online(mut image) => {
                    let end = image.end.offset;
                    let written = image.segments.iter_mut().filter(|segment| segment.base < end);
                    written.for_each(|segment| segment.recovered_at(self.now));
                    Recovered::Online(image)
                }
                LogState::Offline { why, before, entries } => {
                    if !entries.is_empty() {
                        self.unplaced.push((partition, entries));
                    }
                    Recovered::Offline(why, before)
                }
            };
            if let Recovered::Online(log) | Recovered::Offline(_, Some(log)) = &mut recovered {
                log.settle_start(has_remote_log(&self.image, partition.topic), has_store);
            }
            self.logs.insert(partition, recovered);
        }
    }

    /// Counts those of these entries that belong to no topic, not even a deleted one.
    pub(super) fn skip_unknown(&mut self, entries: &BTreeMap<TopicPartition, Vec<FoundEntry>>) {
        let is_known = |of: TopicPartition| self.image.has(of) || self.image.was_removed(of.topic);
        self.unknown_entries = count_unknown(entries, is_known);
    }

    /// So many partitions were made anew from their segments.
    pub(super) fn note_rescanned(&mut self, partitions: usize) {
        self.rescanned = partitions;
    }

    pub(super) fn note_outline(&mut self, partition: TopicPartition, log: LogImage) {
        self.outlines.insert(partition, log);
    }

    pub(super) fn step(
        &mut self,
        plan: &BootPlan,
        answers: &[BootAnswer],
    ) -> Result<Progress<()>, BootRefusal> {
        let wanted = match std::mem::replace(&mut self.stage, Stage::Rescuing) {
            Stage::Rescuing => self.rescue(plan, answers)?,
            Stage::Manifests(from) => self.new_manifests(plan, from),
            Stage::Listing => {
                self.stage = Stage::Removing;
                vec![BootEffect::ListTopics]
            }
            Stage::Removing => {
                self.stage = Stage::Strays;
                self.removals(plan, answers)
            }
            Stage::Strays => {
                self.stage = Stage::Strays;
                self.strays.step(&self.placement, answers)
            }
        };
        Ok(if wanted.is_empty() { Progress::Over(()) } else { Progress::More(wanted) })
    }

    /// Copies the entries of partitions that are offline, one partition after the other, before the
    /// journals that hold them are used again.
    fn rescue(
        &mut self,
        plan: &BootPlan,
        answers: &[BootAnswer],
    ) -> Result<Vec<BootEffect>, BootRefusal> {
        if let Some((partition, entries)) = self.reading.take() {
            let file = RescueFile { partition, start: plan.start };
            let payloads = entries.iter().zip(answers).map(|(entry, answer)| match answer {
                BootAnswer::Bytes(bytes) => payload(entry, bytes).map(|bytes| vec![bytes]),
                _ => None,
            });
            let payloads: Option<Vec<_>> = payloads.collect();
            let payloads = payloads.ok_or_else(|| {
                BootRefusal::Io(format!("a file with entries of {partition:?} has become shorter"))
            })?;
            let heads = entries.iter().map(|entry| entry.head);
            let bytes = rescue::encode(&heads.zip(payloads).collect::<Vec<_>>());
            self.named.insert(file, bytes.len() as u64);
            return Ok(vec![BootEffect::Rescue(file, bytes.into())]);
        }
        let Some((partition, entries)) = self.unplaced.pop() else {
            self.stage = Stage::Manifests(Bound::Unbounded);
            self.manifest_bytes = vec![0; self.shards.len()];
            return Ok(vec![BootEffect::Barrier]);
        };
        let reads = entries.iter().map(read_entry).collect();
        self.reading = Some((partition, entries));
        Ok(reads)
    }

    /// The other files of a shard that stay, by name.
    fn names(&self, plan: &BootPlan, shard: ShardId) -> Vec<Record> {
        let mut records = Vec::new();
        for (file, bytes) in self.reusable(plan, shard) {
            records.push(Record::Journal { slot: file.slot, bytes });
        }
        for (file, bytes) in self.named_of(plan, shard) {
            records.push(Record::Rescue { file, bytes });
        }
        records
    }

    /// Journal files of a shard that serve this start as they are.
    fn reusable(
        &self,
        plan: &BootPlan,
        shard: ShardId,
    ) -> impl Iterator<Item = (JournalFile, u64)> {
        let journals = self.journals.iter().copied();
        journals.filter(move |(file, len)| file.shard == shard && is_reusable(plan, *file, *len))
    }

    /// Rescue files of a shard's partitions that stay.
    fn named_of(&self, plan: &BootPlan, shard: ShardId) -> impl Iterator<Item = (RescueFile, u64)> {
        let named = self.named.iter().map(|(file, bytes)| (*file, *bytes));
        named.filter(move |(file, _)| {
            self.placement.owner_in(self.directory, file.partition) == shard
                && !self.is_spent(plan, *file)
        })
    }

    /// The next part of each manifest, until all logs are in them.
    fn new_manifests(&mut self, plan: &BootPlan, from: Bound<TopicPartition>) -> Vec<BootEffect> {
        let version = LogVersion { start: plan.start, change: 0 };
        let mut parts = self.begin_parts(plan);
        let mut next = None;
        for (partition, log) in self.logs.range_mut((from, Bound::Unbounded)) {
            let part = &mut parts[place(&self.shards, self.placement.owner(*partition))];
            if part.is_full() {
                next = Some(*partition);
                break;
            }
            part.log(&log.records(*partition, version));
        }
        self.stage = next.map_or(Stage::Listing, |next| Stage::Manifests(Bound::Included(next)));
        if next.is_none() {
            for (shard, part) in self.shards.iter().copied().zip(&mut parts) {
                self.names(plan, shard).into_iter().for_each(|name| part.record(name));
                part.record(Record::Needed(Seq(1)));
            }
        }
        let parts = self.shards.iter().copied().zip(parts).zip(&mut self.manifest_bytes);
        let told = parts.filter(|((_, part), _)| !part.is_empty());
        let effects = told.map(|((shard, part), written)| {
            let (name, bytes) = (ManifestName { start: plan.start, shard }, part.finish());
            let at = *written;
            *written += bytes.len() as u64;
            match next {
                Some(_) => BootEffect::DraftManifest(name, at, bytes),
                None => BootEffect::ReplaceManifest(name, at, bytes),
            }
        });
        effects.collect()
    }

    /// A part for each manifest; the first begins with its header.
    fn begin_parts(&self, plan: &BootPlan) -> Vec<Part> {
        let shards = self.shards.len() as u16;
        let parts = self.shards.iter().zip(&self.manifest_bytes).map(|(&shard, written)| {
            let mut part = Part::new(plan.limits.manifest);
            if *written == 0 {
                let incarnation = plan.incarnations[usize::from(shard.0)];
                let header = Header { start: plan.start, shard, shards, incarnation };
                part.record(Record::Header(header));
            }
            part
        });
        parts.collect()
    }

    fn removals(&mut self, plan: &BootPlan, answers: &[BootAnswer]) -> Vec<BootEffect> {
        let mut effects = std::mem::take(&mut self.leftovers);
        let manifests = self.manifests.iter().filter(|name| name.start != plan.start);
        effects.extend(manifests.map(|name| BootEffect::RemoveManifest(*name)));
        for (file, len) in &self.journals {
            if !self.shards.contains(&file.shard) || !is_reusable(plan, *file, *len) {
                effects.push(BootEffect::RemoveJournal(*file));
            }
        }
        let spent = self.rescues.iter().filter(|file| self.is_spent(plan, **file));
        effects.extend(spent.map(|file| BootEffect::RemoveRescue(*file)));
        effects.extend(self.strays.step(&self.placement, answers));
        effects
    }

    /// Whether what a rescue file holds is in segments now, or in a newer one, or is nobody's.
    fn is_spent(&self, plan: &BootPlan, file: RescueFile) -> bool {
        let known = self.logs.contains_key(&file.partition);
        let deleted = self.image.was_removed(file.partition.topic)
            || self.strays.is_reassigned(&self.placement, file.partition);
        let taken_over = known && file.start != plan.start && !self.damaged.contains_key(&file);
        taken_over || deleted
    }

    /// The shards of this start.
    pub(super) fn finish(
        mut self,
        plan: &BootPlan,
        report: &mut BootReport,
    ) -> (Vec<ShardSetup>, Arc<Image>) {
        let mut setups: Vec<_> = self.shards.iter().map(|id| self.setup(plan, *id)).collect();
        let offline = self.placement.offline_directories().into_iter();
        report.absent = offline.filter(|(id, _)| !plan.lost.contains(id)).collect();
        report.orphaned_partitions = self.strays.orphaned;
        report.unknown_entries = self.unknown_entries;
        (report.rescanned, report.last_incarnation) = (self.rescanned, self.last_incarnation);
        let dynamic = DynamicConfigs::of(&self.image, plan.broker.id);
        let of_topics = Arc::new(dynamic.log_defaults(&plan.defaults));
        for (partition, log) in self.logs {
            let defaults = if self.image.has(partition) { &of_topics } else { &plan.defaults };
            let config = config_of(&self.image, partition, defaults, plan.limits.metadata);
            let epoch = match self.image.topic_by_id(partition.topic) {
                Some(topic) => topic.epochs(partition.index).leader,
                // The observer's batches bring their own epochs.
                None if plan.is_in_cluster() => LeaderEpoch(-1),
                None => quorum_epoch(plan.start),
            };
            let (log, health, entry) = match log {
                Recovered::Online(image) => {
                    report.partitions += 1;
                    (image, Health::Online, ManifestEntry::Present)
                }
                Recovered::Offline(why, before) => {
                    report.offline.push((partition, why.to_string()));
                    let entry =
                        if before.is_some() { ManifestEntry::Present } else { ManifestEntry::Lost };
                    let version = LogVersion { start: plan.start, change: 0 };
                    let outline =
                        self.outlines.remove(&partition).map(|log| LogImage { version, ..log });
                    let image = before.or(outline).unwrap_or_else(|| LogImage::empty(version));
                    (image, Health::Offline, entry)
                }
            };
            let adopted = Adopted { partition, log, config, epoch, health, entry };
            setups[place(&self.shards, self.placement.owner(partition))].partitions.push(adopted);
        }
        (setups, self.image)
    }

    fn setup(&self, plan: &BootPlan, id: ShardId) -> ShardSetup {
        let reusable = self.reusable(plan, id);
        let is_controller = id == METADATA_SHARD && !plan.is_in_cluster();
        let controller =
            is_controller.then(|| Controller::new(plan.broker, Image::clone(&self.image)));
        ShardSetup {
            broker: plan.broker.id,
            id,
            shards: plan.incarnations.len() as u16,
            shard_map: plan.shard_map.clone(),
            directories: plan.directories.clone(),
            paths: Vec::new(),
            cordoned: Vec::new(),
            lost: plan.lost.clone(),
            start: plan.start,
            incarnation: plan.incarnations[usize::from(id.0)],
            formatted: reusable.map(|(file, _)| FileSlot(file.slot)).collect(),
            rescues: self.named_of(plan, id).collect(),
            manifest_bytes: self.manifest_bytes[place(&self.shards, id)],
            limits: ShardLimits {
                journal_file_bytes: plan.journal_file_bytes(id),
                ..plan.limits.clone()
            },
            defaults: plan.defaults.clone(),
            partitions: Vec::new(),
            image: self.image.clone(),
            owners: self.placement.owners().clone(),
            controller,
            snapshots: self.snapshots.clone(),
            is_fenced: true,
            registration: Vec::new(),
            membership: None,
        }
    }
}

/// Which of these shards one is.
fn place(shards: &[ShardId], shard: ShardId) -> usize {
    shards.partition_point(|other| *other < shard)
}

/// Whether a journal file of an earlier start serves this one as it is: what it holds is stale once
/// the new manifests are durable.
fn is_reusable(plan: &BootPlan, file: JournalFile, len: u64) -> bool {
    file.slot < plan.limits.journal_files && len == plan.journal_file_bytes(file.shard)
}

fn config_of(
    image: &Image,
    partition: TopicPartition,
    defaults: &Arc<LogConfig>,
    metadata: MetadataLimits,
) -> Arc<LogConfig> {
    let grace = Grace::of(image, partition.topic);
    match image.topic_by_id(partition.topic) {
        Some(topic) if !topic.configs.is_empty() || topic.is_internal() || grace.is_some() => {
            Arc::new(LogConfig { grace, ..defaults.of_topic(&topic.configs, topic.is_internal()) })
        }
        Some(_) => defaults.clone(),
        // Only snapshots let metadata go, whatever other topics do by default.
        None => Arc::new(LogConfig {
            segment_bytes: metadata.segment_bytes,
            segment_ms: metadata.segment_ms,
            segment_jitter_ms: 0,
            caching: Caching::OFF,
            retention: Retention::default(),
            compaction: Compaction { compacts: false, ..defaults.compaction },
            ..LogConfig::clone(defaults)
        }),
    }
}

/// Entries of no partition that ever was.
pub(super) fn count_unknown(
    entries: &BTreeMap<TopicPartition, Vec<FoundEntry>>,
    is_known: impl Fn(TopicPartition) -> bool,
) -> usize {
    let unknown = entries.iter().filter(|(partition, _)| !is_known(**partition));
    unknown.map(|(_, entries)| entries.len()).sum()
}
