//! Reads manifests, journals and rescue files: what each partition's segments hold for sure, and
//! which entries may say more.

use std::collections::{BTreeMap, BTreeSet};

use crate::boot::deletions::{self, Deletions};
use crate::boot::effect::{BootAnswer, BootEffect};
use crate::boot::harm::{Harm, Salvage};
use crate::boot::journals::Journals;
use crate::boot::manifest::ManifestState;
use crate::boot::partitions::{Partitions, Work};
use crate::boot::references::References;
use crate::boot::replay::{Offline, Replay};
use crate::boot::report::wrong_length;
use crate::boot::{BootPlan, BootRefusal, Progress, missing};
use crate::file::{EntryFile, JournalFile, ManifestName, RescueFile};
use crate::id::{TopicId, TopicPartition};
use crate::io::message::METADATA_SHARD;
use crate::journal::rescue;
use crate::journal::scan::{Damage, FoundEntry, Scan, Unreplayable};
use crate::log::LogImage;
use crate::manifest::record::{Broken, decode};
use crate::position::LogVersion;

/// Whether every manifest of the last start could be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Manifests {
    Whole,
    /// At least one is missing or broken: partitions that the others do not know are rescanned.
    Lost,
}

/// What manifests, journals and rescue files say.
#[derive(Debug)]
pub(super) struct Inventory {
    pub(super) journals: Vec<(JournalFile, u64)>,
    pub(super) manifests: Vec<ManifestName>,
    pub(super) rescues: Vec<RescueFile>,
    pub(super) whole: Manifests,
    /// See [`BootReport::last_incarnation`](crate::boot::BootReport::last_incarnation).
    pub(super) last_incarnation: Option<[u8; 16]>,
    pub(super) states: BTreeMap<TopicPartition, LogImage>,
    /// Partitions of which an earlier start could not tell how far they are.
    pub(super) lost: BTreeSet<TopicPartition>,
    /// Rescue files that manifests name, with their lengths.
    pub(super) named: BTreeMap<RescueFile, u64>,
    /// Rescue files that are missing or cannot be read, and how that shows.
    pub(super) damaged: BTreeMap<RescueFile, String>,
    pub(super) entries: BTreeMap<TopicPartition, Vec<FoundEntry>>,
    /// What becomes of files that the metadata's log does not need, once it is known durably.
    pub(super) leftovers: Vec<BootEffect>,
    /// The topics that have a directory, if a salvage is possible.
    pub(super) topics: Vec<TopicId>,
    pub(super) harm: Harm,
    /// Empty outside a salvage.
    pub(super) deletions: BTreeMap<TopicPartition, Deletions>,
}

#[derive(Debug)]
enum Stage {
    Start,
    Listing,
    Manifests,
    /// No shard has ever run, say the files that are read first: the topics must say so too.
    Fresh,
    Journals(Journals),
    References(References),
    /// Rescue files from this one on are still to be read, one after the other.
    Rescues {
        next: usize,
    },
}

/// Manifests and journals being read.
#[derive(Debug)]
pub(super) struct Reading {
    stage: Stage,
    journals: Vec<(JournalFile, u64)>,
    manifests: Vec<ManifestName>,
    rescues: Vec<(RescueFile, u64)>,
    states: Vec<ManifestState>,
    /// The start that wrote the manifests in `states`.
    manifest_start: u32,
    whole: Manifests,
    scan: Scan,
    rescued: Vec<FoundEntry>,
    topics: Vec<TopicId>,
    salvage: Salvage,
    harm: Harm,
    deletions: BTreeMap<TopicPartition, Deletions>,
    damaged: BTreeMap<RescueFile, String>,
}

impl Reading {
    pub(super) fn new(salvage: &Salvage) -> Reading {
        let is_general = matches!(salvage, Salvage::Now { is_stale: true, .. });
        Reading {
            stage: Stage::Start,
            journals: Vec::new(),
            manifests: Vec::new(),
            rescues: Vec::new(),
            states: Vec::new(),
            manifest_start: 0,
            whole: Manifests::Whole,
            scan: Scan::default(),
            rescued: Vec::new(),
            topics: Vec::new(),
            salvage: salvage.clone(),
            harm: Harm { is_general, ..Harm::default() },
            deletions: BTreeMap::new(),
            damaged: BTreeMap::new(),
        }
    }

    /// Notes damage in a salvage, and refuses it otherwise.
    pub(super) fn pass_over(&mut self, damage: BootRefusal) -> Result<&mut Harm, BootRefusal> {
        if !self.salvage.is_now() {
            return Err(damage);
        }
        self.harm.found.push(damage);
        Ok(&mut self.harm)
    }

    pub(super) fn step(
        &mut self,
        answers: Vec<BootAnswer>,
        settled: u32,
    ) -> Result<Progress<Inventory>, BootRefusal> {
        match &mut self.stage {
            Stage::Start => {
                self.stage = Stage::Listing;
                // What an earlier process wrote may not be durable yet: first make it so.
                let mut wanted = vec![BootEffect::Barrier, BootEffect::ListFiles];
                let may_salvage = matches!(self.salvage, Salvage::Possible);
                wanted.extend(may_salvage.then_some(BootEffect::ListTopics));
                Ok(Progress::More(wanted))
            }
            Stage::Listing => {
                self.list(answers);
                self.stage = Stage::Manifests;
                let reads: Vec<_> =
                    self.manifests.iter().map(|name| BootEffect::ReadManifest(*name)).collect();
                if reads.is_empty() {
                    self.step(Vec::new(), settled)
                } else {
                    Ok(Progress::More(reads))
                }
            }
            Stage::Manifests => {
                self.read_manifests(answers, settled)?;
                if self.states.is_empty() && self.whole == Manifests::Whole {
                    self.stage = Stage::Fresh;
                    return Ok(Progress::More(missing::ask_topics()));
                }
                self.start_journals()?;
                self.step(Vec::new(), settled)
            }
            Stage::Fresh => {
                missing::check_fresh(&answers, &self.rescues).or_else(|why| self.lose_all(why))?;
                self.stage = Stage::Rescues { next: 0 };
                self.step(Vec::new(), settled)
            }
            Stage::Journals(_) | Stage::References(_) => {
                let reads = self.read_journals(answers);
                if reads.is_empty() {
                    self.stage = Stage::Rescues { next: 0 };
                    return self.step(Vec::new(), settled);
                }
                Ok(Progress::More(reads))
            }
            Stage::Rescues { next } => {
                let next = *next;
                self.take_rescue(next, answers);
                let Some((file, len)) = self.rescues.get(next) else {
                    return self.judge().map(Progress::Over);
                };
                self.stage = Stage::Rescues { next: next + 1 };
                let file = EntryFile::Rescue(*file);
                Ok(Progress::More(vec![BootEffect::ReadEntries(file, 0, *len)]))
            }
        }
    }

    /// There is no manifest of the last start.
    fn lose_all(&mut self, damage: BootRefusal) -> Result<(), BootRefusal> {
        self.whole = Manifests::Lost;
        // Journals that were restored along with older manifests look complete.
        let is_older = matches!(damage, BootRefusal::NoManifests { found: Some(_), .. });
        self.pass_over(damage)?.is_general |= is_older;
        Ok(())
    }

    fn start_journals(&mut self) -> Result<(), BootRefusal> {
        for at in 0..self.states.len() {
            let shard = self.states[at].header.shard;
            if let Err(damage) = missing::check_journals(&self.states[at], &self.journals) {
                self.pass_over(damage)?.shards.insert(shard);
            }
        }
        self.note_rescues();
        let whole = self.whole == Manifests::Whole && !self.salvage.is_now();
        self.stage = Stage::Journals(Journals::new(&self.journals, &self.states, whole));
        Ok(())
    }

    /// What is still to be read of the journals, and of the blocks that they refer to.
    fn read_journals(&mut self, answers: Vec<BootAnswer>) -> Vec<BootEffect> {
        let reads = match &mut self.stage {
            Stage::Journals(journals) => journals.step(answers),
            Stage::References(references) => return references.step(answers, &mut self.scan),
            _ => Vec::new(),
        };
        if !reads.is_empty() {
            return reads;
        }
        if let Stage::Journals(journals) = &mut self.stage {
            self.scan = std::mem::take(journals).into_scan();
            if self.salvage.is_now() {
                self.scan.skip_holes();
            }
        }
        let whole = self.whole == Manifests::Whole;
        let mut references = References::new(&self.scan, &self.states, whole);
        let reads = references.step(Vec::new(), &mut self.scan);
        self.stage = Stage::References(references);
        reads
    }

    fn list(&mut self, answers: Vec<BootAnswer>) {
        for answer in answers {
            if let BootAnswer::Files { journals, manifests, rescues } = answer {
                (self.journals, self.manifests, self.rescues) = (journals, manifests, rescues);
            } else if let BootAnswer::Topics(topics) = answer {
                self.topics = topics;
            }
        }
        self.journals.sort_unstable();
        self.manifests.sort_unstable();
        self.rescues.sort_unstable();
    }

    /// Takes the newest start of which all manifests are there; a later start that wrote only some
    /// of its own did not get as far as serving. One before `settled` is an older copy.
    fn read_manifests(
        &mut self,
        answers: Vec<BootAnswer>,
        settled: u32,
    ) -> Result<(), BootRefusal> {
        let mut read = BTreeMap::new();
        for (name, answer) in self.manifests.iter().zip(answers) {
            let BootAnswer::Bytes(bytes) = answer else { continue };
            let state = read_manifest(*name, &bytes)?;
            if self.salvage.is_now() {
                deletions::collect(&bytes, &mut self.deletions);
            }
            read.entry(name.start).or_insert_with(Vec::new).push(state);
        }
        let read_until = read.keys().next_back().copied();
        read.retain(|start, _| *start >= settled);
        let complete = read.iter().rev().find(|(_, states)| is_complete(states));
        if complete.is_none() && self.journals.is_empty() && settled == 0 {
            // No shard has ever run: the first start did not get that far.
            return Ok(());
        }
        if read.is_empty() {
            self.manifest_start = settled;
            return self.lose_all(BootRefusal::NoManifests { settled, found: read_until });
        }
        let newest = complete.or(read.iter().next_back()).map(|(start, _)| *start);
        if let Some((start, states)) = newest.and_then(|start| read.remove_entry(&start)) {
            self.manifest_start = start;
            let whole = is_complete(&states) && states.iter().all(Option::is_some);
            self.whole = if whole { Manifests::Whole } else { Manifests::Lost };
            self.states = states.into_iter().flatten().collect();
        }
        Ok(())
    }

    /// Takes in the rescue file before `next`.
    fn take_rescue(&mut self, next: usize, answers: Vec<BootAnswer>) {
        let file = next.checked_sub(1).map(|at| self.rescues[at]);
        for ((file, len), answer) in file.into_iter().zip(answers) {
            let BootAnswer::Bytes(bytes) = answer else { continue };
            let found = match bytes.len() as u64 == len {
                true => rescue::decode(file, &bytes),
                false => Err(rescue::Unreadable::Damaged),
            };
            match found {
                Ok(entries) => self.rescued.extend(entries),
                Err(why) => _ = self.damaged.entry(file).or_insert_with(|| why.to_string()),
            }
        }
    }

    /// Finds out which rescue files are missing or have another length than they were given.
    fn note_rescues(&mut self) {
        let named = self.states.iter().flat_map(|state| &state.rescues);
        for (file, expected) in named {
            let found = self.rescues.iter().find(|(found, _)| found == file);
            let found = found.map(|(_, len)| *len);
            if found != Some(*expected) {
                self.damaged.insert(*file, wrong_length(found, *expected));
            }
        }
    }

    fn judge(&mut self) -> Result<Inventory, BootRefusal> {
        let mut entries: BTreeMap<TopicPartition, Vec<FoundEntry>> = BTreeMap::new();
        let (mut states, mut lost, mut named) = (BTreeMap::new(), BTreeSet::new(), BTreeMap::new());
        let first = self.states.iter().find(|one| one.header.shard == METADATA_SHARD);
        let last_incarnation = first.map(|one| one.header.incarnation.0);
        for manifest in std::mem::take(&mut self.states) {
            let (shard, incarnation) = (manifest.header.shard, manifest.header.incarnation);
            let found = self.scan.judge(incarnation, manifest.needed, manifest.durable);
            let damaged = |damage| BootRefusal::Journal { shard, damage };
            let found = found.map_err(|why| refusal(why, damaged))?;
            if let Some(damage) = self.scan.take_holes().into_iter().next() {
                self.pass_over(damaged(damage))?.shards.insert(shard);
            }
            if self.harm.shards.contains(&shard) {
                self.harm.partitions.extend(manifest.partitions.keys());
            }
            for entry in found {
                entries.entry(entry.head.partition).or_default().push(entry);
            }
            manifest.partitions.into_iter().for_each(|log| keep_latest(&mut states, log));
            lost.extend(manifest.lost);
            named.extend(manifest.rescues);
        }
        for entry in std::mem::take(&mut self.rescued) {
            entries.entry(entry.head.partition).or_default().push(entry);
        }
        if self.whole == Manifests::Lost {
            let unclaimed = self.scan.unclaimed(self.manifest_start);
            let unclaimed = unclaimed.map_err(|why| refusal(why, BootRefusal::UnclaimedJournal))?;
            if let Some(damage) = self.scan.take_holes().into_iter().next() {
                self.pass_over(BootRefusal::UnclaimedJournal(damage))?.is_general = true;
            }
            for entry in unclaimed {
                entries.entry(entry.head.partition).or_default().push(entry);
            }
        }
        for entries in entries.values_mut() {
            entries.sort_by_key(|FoundEntry { head, .. }| {
                // What it refers to may have failed, and be in a rescue file.
                (head.version, head.position, head.reference.is_some(), head.end())
            });
        }
        Ok(Inventory {
            last_incarnation,
            journals: std::mem::take(&mut self.journals),
            manifests: std::mem::take(&mut self.manifests),
            rescues: self.rescues.iter().map(|(file, _)| *file).collect(),
            whole: self.whole,
            states,
            lost,
            named,
            damaged: std::mem::take(&mut self.damaged),
            entries,
            leftovers: Vec::new(),
            topics: std::mem::take(&mut self.topics),
            harm: std::mem::take(&mut self.harm),
            deletions: std::mem::take(&mut self.deletions),
        })
    }
}

/// Adds a manifest's state of a log. Around a handover two manifests have one.
fn keep_latest(
    states: &mut BTreeMap<TopicPartition, LogImage>,
    (partition, log): (TopicPartition, LogImage),
) {
    if states.get(&partition).is_none_or(|known| known.progress() < log.progress()) {
        states.insert(partition, log);
    }
}

/// A manifest's state; `None` when it is broken. A newer format is refused, not rescanned.
fn read_manifest(name: ManifestName, bytes: &[u8]) -> Result<Option<ManifestState>, BootRefusal> {
    match decode(bytes) {
        Ok(records) => Ok(ManifestState::replay(records)),
        Err(Broken::Newer(newer)) => Err(BootRefusal::Newer { file: name.to_string(), newer }),
        Err(Broken::NoHeader | Broken::Damaged { .. }) => Ok(None),
    }
}

/// Why a journal that cannot be read is refused.
fn refusal(why: Unreplayable, damaged: impl FnOnce(Damage) -> BootRefusal) -> BootRefusal {
    match why {
        Unreplayable::Damaged(damage) => damaged(damage),
        Unreplayable::Newer(file, newer) => BootRefusal::Newer { file: file.to_string(), newer },
    }
}

/// Whether as many manifests are there, broken or not, as the start had shards.
fn is_complete(states: &[Option<ManifestState>]) -> bool {
    let shards = states.iter().flatten().map(|state| usize::from(state.header.shards)).next();
    shards.is_some_and(|shards| states.len() >= shards)
}

impl Inventory {
    /// The metadata partition, to be replayed before all others.
    pub(super) fn take_metadata(&mut self, plan: &BootPlan) -> Result<Partitions, BootRefusal> {
        let partition = TopicPartition::METADATA;
        let image = self.states.remove(&partition);
        // A directory that takes over from a lost metadata directory has manifests without it.
        let is_due = plan.settled > 0 && matches!(plan.salvage, Salvage::Possible);
        if image.is_none() && (self.whole == Manifests::Lost || is_due) {
            let shard = crate::placement::owner(partition, 1);
            let start = self.manifests.last().map_or(plan.settled, |name| name.start);
            let name = ManifestName { start, shard };
            let lost = format!("its manifest is missing or broken ({name})");
            return Err(BootRefusal::Metadata(lost));
        }
        let entries = self.entries.remove(&partition).unwrap_or_default();
        let image = image.unwrap_or_else(|| unknown_log(&entries, plan.start));
        let replay = Replay::new(partition, image);
        let offline = damage(&self.damaged, partition);
        Ok(Partitions::new(vec![Work { partition, replay, entries, offline }]))
    }
}

/// Why a partition must stay offline, if one of these rescue files is its own.
pub(super) fn damage(
    damaged: &BTreeMap<RescueFile, String>,
    partition: TopicPartition,
) -> Option<Offline> {
    let (file, how) = damaged.iter().find(|(file, _)| file.partition == partition)?;
    Some(Offline::Unknown(format!("its rescue file {file} is {how}")))
}

/// A log that no manifest knows: it has been created since the last one.
pub(super) fn unknown_log(entries: &[FoundEntry], start: u32) -> LogImage {
    let version = entries.first().map_or(LogVersion { start, change: 0 }, |e| e.head.version);
    LogImage::empty(version)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{PartitionIndex, ShardId, TopicId};
    use crate::journal::commit::{Incarnation, Seq};
    use crate::manifest::record::{Header, Record, encode};

    #[test]
    fn a_rescue_file_is_read_whole_however_long_it_is() {
        let partition = TopicPartition { topic: TopicId([1; 16]), index: PartitionIndex(0) };
        let file = RescueFile { partition, start: 1 };
        let rescues = vec![(file, (4 << 30) + 4096)];
        let (journals, manifests) =
            (Vec::new(), vec![ManifestName { start: 1, shard: ShardId(0) }]);
        let files = BootAnswer::Files { journals, manifests, rescues };
        let header =
            Header { start: 1, shard: ShardId(0), shards: 1, incarnation: Incarnation([1; 16]) };
        let manifest = encode(&[Record::Header(header), Record::Needed(Seq(1))]);
        let mut reading = Reading::new(&Salvage::Never);
        let mut wanted = Vec::new();
        for answers in
            [Vec::new(), vec![BootAnswer::Done, files], vec![BootAnswer::Bytes(manifest)]]
        {
            let Ok(Progress::More(more)) = reading.step(answers, 1) else { panic!("it goes on") };
            wanted = more;
        }
        let [BootEffect::ReadEntries(found, 0, len)] = wanted[..] else { panic!("{wanted:?}") };
        assert_eq!((found, len), (EntryFile::Rescue(file), (4 << 30) + 4096));
    }
}
