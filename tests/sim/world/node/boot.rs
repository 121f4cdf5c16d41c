//! Recovery, step by step: each batch of effects in a random order, and the world may end before,
//! within and after each of them.

use bytes::Bytes;
use corelog_core::boot::effect::{BootAnswer, BootEffect, BootStep, Kept};
use corelog_core::boot::{Boot, BootPlan, BootRefusal, Recovered, RegistrationPlan, Role, Salvage};
use corelog_core::file::EntryFile;
use corelog_core::id::{DirectoryIndex, TopicPartition};
use corelog_core::journal::commit::Incarnation;
use corelog_core::metadata::record::Broker;
use corelog_core::metadata::registration::StoredRegistration;
use corelog_mem::BLOCK;

use super::Node;
use crate::sim::disk::{Disk, Landing, Name, Op};
use crate::sim::excuse::Excuse;
use crate::sim::world::env::Env;
use crate::sim::world::{FIRST, Step, broken};

/// Steps of a boot after which it is taken to hang.
const MOST_STEPS: u64 = 100_000;

/// What an injected error says.
const INJECTED: &str = "injected";

impl Node {
    /// Recovers a single node, and plans its registration.
    pub(crate) fn boot(&mut self, env: &mut Env) -> Step<Option<Recovered>> {
        let mut recovered = self.recover_all(env)?;
        recovered.iter_mut().for_each(|all| all.plan_registration(RegistrationPlan::default()));
        Ok(recovered)
    }

    /// Recovers all directories; nothing if a fault has the first one refused. Without another
    /// one it begins all over.
    pub(crate) fn recover_all(&mut self, env: &mut Env) -> Step<Option<Recovered>> {
        if self.is_stale && matches!(self.salvage, Salvage::Possible) {
            self.needs_salvage = true;
            return Ok(None);
        }
        let plan = self.boot_plan(env);
        let Some(mut all) = self.recover(env, FIRST, plan.clone())? else { return Ok(None) };
        for on in self.directories.indexes().skip(1) {
            let (role, settled) = (Role::Data(on, all.image.clone()), self.directories[on].settled);
            let Some(more) = self.recover(env, on, BootPlan { role, settled, ..plan.clone() })?
            else {
                if self.needs_salvage {
                    return Ok(None);
                }
                self.directories.leave_out(on);
                self.start += 1;
                return self.recover_all(env);
            };
            all.shards.extend(more.shards);
            all.report.add(more.report);
        }
        all.shards.sort_by_key(|setup| setup.id);
        if !self.directories.has_unused() {
            let is_offline =
                |one: &TopicPartition| all.report.offline.iter().any(|(id, _)| id == one);
            self.removed_unrecorded.retain(|partition, _| is_offline(partition));
            self.harmed.retain(is_offline);
            (self.is_damaged, self.lacks_commits, self.is_stale) = (false, false, false);
        }
        Ok(Some(all))
    }

    /// That of the first directory.
    fn boot_plan(&mut self, env: &mut Env) -> BootPlan {
        let shards = self.geometry.shards.max(self.directories.count());
        self.geometry.limits.remote = env.tiering.as_mut().map(|tiering| tiering.start(self.id));
        let disk = &self.directories[FIRST].disk;
        let stored = disk.find(Name::Registration).map(|file| disk.read(file, 0, 1 << 20));
        let stored = stored.and_then(|bytes| StoredRegistration::decode(&bytes));
        BootPlan {
            anchors: stored.map(|stored| stored.anchors).unwrap_or_default().into(),
            start: self.start,
            settled: self.directories[FIRST].settled,
            incarnations: (0..shards).map(|_| Incarnation(env.rng.setup.id())).collect(),
            shard_map: None,
            limits: self.geometry.limits.clone(),
            metadata_journal_bytes: None,
            defaults: self.geometry.defaults.clone(),
            broker: Broker { id: self.id, directory: self.directories[FIRST].id },
            directories: self.directories.ids(),
            role: Role::Metadata,
            lost: self.lost.clone(),
            now: self.time(env).wall,
            salvage: self.salvage.clone(),
        }
    }

    fn may_be_offline(
        &self,
        env: &Env,
        on: DirectoryIndex,
        (partition, why): &(TopicPartition, String),
    ) -> bool {
        self.is_injected(env, on, why)
            || Excuse::UnrecordedRemoval.covers(self.removed_unrecorded.contains_key(partition))
            || Excuse::DamagedAtStart.covers(self.harmed.contains(partition))
            || Excuse::DamagedAtStart.covers(self.is_reference_defective(on, *partition, why))
    }

    /// Whether a partition is offline for a defect in blocks that a journal entry refers to.
    fn is_reference_defective(
        &self,
        on: DirectoryIndex,
        partition: TopicPartition,
        why: &str,
    ) -> bool {
        self.directories[on].disk.defects().any(|defect| {
            let Name::Segment(segment) = defect.name else { return false };
            let block = defect.at - defect.at % BLOCK as u64;
            let mut starts = (0..=block).step_by(BLOCK);
            let is_named =
                |at| why.ends_with(&format!("at byte {at} of segment {}", segment.base.0));
            segment.partition == partition && why.contains("do not fit") && starts.any(is_named)
        })
    }

    /// Recovers one directory; nothing if a fault has it refused.
    fn recover(
        &mut self,
        env: &mut Env,
        on: DirectoryIndex,
        plan: BootPlan,
    ) -> Step<Option<Recovered>> {
        let facts = [u64::from(plan.start), u64::from(on.0), plan.incarnations.len() as u64];
        env.trace.note(env.now, "boot", &facts, &(&plan.directories, &self.geometry));
        let was_clean = std::mem::take(&mut self.directories[on].is_clean);
        let (mut boot, mut answers) = (Boot::new(plan.clone()), Vec::new());
        for _ in 0..MOST_STEPS {
            match boot.step(std::mem::take(&mut answers)) {
                BootStep::Perform(effects) => answers = self.carry_out(env, on, &effects)?,
                BootStep::Ready(recovered) => {
                    let report = &recovered.report;
                    if self.is_damaged {
                        self.harmed.extend(report.offline.iter().map(|(partition, _)| partition));
                    }
                    let is_excused = |one: &(_, String)| self.may_be_offline(env, on, one);
                    if !report.offline.iter().all(is_excused) {
                        return broken(format!("offline: {report:?}"));
                    }
                    if report
                        .damaged_snapshots
                        .iter()
                        .any(|(_, why)| !self.is_injected(env, on, why))
                    {
                        return broken(format!("damaged: {report:?}"));
                    }
                    if was_clean && report.replayed_entries > 0 {
                        return broken(format!("a stop left entries: {report:?}"));
                    }
                    // The note of it is a change of its own.
                    self.burn()?;
                    self.directories[on].settled = self.start;
                    return Ok(Some(*recovered));
                }
                BootStep::Refuse(BootRefusal::Io(why)) if self.may_refuse(env, on, &why) => {
                    return Ok(None);
                }
                BootStep::Refuse(refusal) if self.may_salvage(&refusal) => {
                    env.trace.note(env.now, "damage", &[], &refusal);
                    self.needs_salvage = true;
                    return Ok(None);
                }
                // A start has died before it had journals, and then the manifest was lost.
                BootStep::Refuse(BootRefusal::NoJournals(id)) if self.is_damaged => {
                    assert!(!plan.lost.contains(&id), "the refusal's remedy has no effect");
                    Excuse::DamagedAtStart.count();
                    let lost = [&plan.lost[..], &[id]].concat();
                    return self.recover(env, on, BootPlan { lost, ..plan });
                }
                BootStep::Refuse(refusal) => return broken(format!("refused: {refusal}")),
            }
        }
        broken("the boot goes on and on")
    }

    fn may_salvage(&self, refusal: &BootRefusal) -> bool {
        let is_unreadable = matches!(refusal, BootRefusal::Damaged(why) if why.ends_with(INJECTED));
        (self.is_damaged || self.lacks_commits || is_unreadable)
            && refusal.is_damage()
            && matches!(self.salvage, Salvage::Possible)
    }

    fn is_injected(&self, env: &Env, on: DirectoryIndex, error: &str) -> bool {
        let may_fail = self.directories[on].has_faults && env.faults.errors.boot > 0;
        Excuse::FailedStart.covers(may_fail && error.ends_with(INJECTED))
    }

    fn may_refuse(&self, env: &Env, on: DirectoryIndex, error: &str) -> bool {
        let may_be_full = self.directories[on].disk.capacity.is_some();
        self.is_injected(env, on, error)
            || Excuse::FailedStart.covers(may_be_full && error == "full")
    }

    fn carry_out(
        &mut self,
        env: &mut Env,
        on: DirectoryIndex,
        effects: &[BootEffect],
    ) -> Step<Vec<BootAnswer>> {
        let mut order: Vec<usize> = (0..effects.len()).collect();
        env.rng.schedule.shuffle(&mut order);
        let mut answers = vec![BootAnswer::Done; effects.len()];
        for at in order {
            env.now += env.rng.disk.spread(1..=500);
            self.burn()?;
            answers[at] = if self.directories[on].has_faults
                && env.rng.faults.one_in(env.faults.errors.boot)
            {
                BootAnswer::Failed(INJECTED.to_owned())
            } else {
                self.act(on, &effects[at])?
            };
            let facts = [at as u64, length(&answers[at])];
            env.trace.note(env.now, "recover", &facts, &effects[at]);
        }
        Ok(answers)
    }

    fn act(&mut self, on: DirectoryIndex, effect: &BootEffect) -> Step<BootAnswer> {
        let disk = &self.directories[on].disk;
        Ok(match effect {
            BootEffect::ListFiles => list_files(disk),
            BootEffect::ListTopics => {
                let topics = disk.partitions().into_iter().map(|partition| partition.topic);
                let mut topics: Vec<_> = topics.collect();
                topics.dedup();
                BootAnswer::Topics(topics)
            }
            BootEffect::ListPartitions(topic) => {
                let all = disk.partitions().into_iter();
                BootAnswer::Partitions(all.filter(|partition| partition.topic == *topic).collect())
            }
            BootEffect::ListSegments(partition) => BootAnswer::Segments(disk.segments(*partition)),
            BootEffect::ListStartMarkers(_) => BootAnswer::Segments(Vec::new()),
            BootEffect::ListSnapshots => list_snapshots(disk),
            BootEffect::ReadSnapshot(id) => get(disk, Name::Snapshot(*id), 0, u64::MAX >> 1),
            BootEffect::ReadManifest(manifest) => {
                get(disk, Name::Manifest(*manifest), 0, u64::MAX >> 1)
            }
            BootEffect::ReadEntries(EntryFile::Journal(file), at, len) => {
                get(disk, Name::Journal(*file), *at, *len)
            }
            BootEffect::ReadEntries(EntryFile::Rescue(file), at, len) => {
                get(disk, Name::Rescue(*file), *at, *len)
            }
            BootEffect::ReadSegment(segment, at, len) => {
                get(disk, Name::Segment(*segment), *at, u64::from(*len))
            }
            other => self.alter(on, other)?,
        })
    }

    fn alter(&mut self, on: DirectoryIndex, effect: &BootEffect) -> Step<BootAnswer> {
        let disk = &mut self.directories[on].disk;
        Ok(match effect {
            BootEffect::WriteSegment(segment, at, bytes) => {
                let name = Name::Segment(*segment);
                let end = at + bytes.len() as u64;
                if end.saturating_sub(disk.len(name).unwrap_or(0)) > disk.free() {
                    return Ok(BootAnswer::Full("full".to_owned()));
                }
                let op = disk.write(name, *at, Bytes::copy_from_slice(bytes));
                self.finish(on, op, Landing::Volatile)?
            }
            BootEffect::Truncate(segment, len) => {
                let op = disk.cut(Name::Segment(*segment), *len);
                self.finish(on, op, Landing::Volatile)?
            }
            BootEffect::Barrier => {
                disk.settle_all();
                BootAnswer::Done
            }
            BootEffect::DraftManifest(manifest, at, bytes) => {
                disk.draft(*manifest, *at, bytes);
                self.burn()?;
                BootAnswer::Done
            }
            BootEffect::ReplaceManifest(manifest, at, bytes) => {
                disk.draft(*manifest, *at, bytes);
                let op = disk.replace_by_draft(*manifest);
                self.finish(on, op, Landing::Durable)?
            }
            BootEffect::RemoveManifest(manifest) => self.remove(on, Name::Manifest(*manifest))?,
            BootEffect::Rescue(file, bytes) => {
                if bytes.len() as u64 > disk.free() {
                    return Ok(BootAnswer::Full("full".to_owned()));
                }
                let op = disk.replace(Name::Rescue(*file), bytes);
                self.finish(on, op, Landing::Durable)?
            }
            BootEffect::WriteSnapshot(id, bytes) => {
                let op = disk.replace(Name::Snapshot(*id), bytes);
                self.finish(on, op, Landing::Durable)?
            }
            BootEffect::Keep(Kept::MetadataLog) => {
                let op = disk.remove(|name| name.partition() == Some(TopicPartition::METADATA));
                self.finish(on, op, Landing::Durable)?
            }
            BootEffect::Keep(_) => BootAnswer::Done,
            BootEffect::RemoveRescue(file) => self.remove(on, Name::Rescue(*file))?,
            BootEffect::RemoveJournal(file) => self.remove(on, Name::Journal(*file))?,
            other => self.remove_logs(on, other)?,
        })
    }

    fn remove_logs(&mut self, on: DirectoryIndex, effect: &BootEffect) -> Step<BootAnswer> {
        let disk = &mut self.directories[on].disk;
        let op = match effect {
            BootEffect::RemoveTopic(topic) | BootEffect::Orphan(topic) => {
                if matches!(effect, BootEffect::Orphan(_)) {
                    disk.orphans.insert(*topic);
                }
                disk.remove(|name| name.partition().is_some_and(|p| p.topic == *topic))
            }
            // What a move has left.
            BootEffect::RemovePartition(partition) | BootEffect::OrphanPartition(partition) => {
                disk.remove(|name| name.partition() == Some(*partition))
            }
            // A segment gets its file only after its roll is durable. Only clusters lose manifests.
            BootEffect::OrphanSegment(segment) if self.geometry.limits.cluster.is_none() => {
                return broken(format!("{segment} is an orphan"));
            }
            BootEffect::OrphanSegment(segment) | BootEffect::RemoveSegment(segment) => {
                disk.remove(|name| name == Name::Segment(*segment) || name == Name::Index(*segment))
            }
            // No change, or one of generations, which nothing makes yet.
            _ => return broken(format!("{effect:?} is not expected")),
        };
        self.finish(on, op, Landing::Volatile)
    }

    fn remove(&mut self, on: DirectoryIndex, file: Name) -> Step<BootAnswer> {
        let op = self.directories[on].disk.remove(|name| name == file);
        self.finish(on, op, Landing::Durable)
    }

    /// The world may end while a change is in flight.
    fn finish(&mut self, on: DirectoryIndex, op: Op, landing: Landing) -> Step<BootAnswer> {
        self.burn()?;
        self.directories[on].disk.land(op, landing);
        Ok(BootAnswer::Done)
    }
}

fn list_snapshots(disk: &Disk) -> BootAnswer {
    let snapshots = disk.names().filter_map(|name| match name {
        Name::Snapshot(id) => Some(id),
        _ => None,
    });
    BootAnswer::Snapshots(snapshots.collect())
}

fn list_files(disk: &Disk) -> BootAnswer {
    let mut journals = Vec::new();
    let (mut manifests, mut rescues) = (Vec::new(), Vec::new());
    for name in disk.names() {
        match name {
            Name::Journal(file) => journals.push((file, disk.len(name).unwrap_or(0))),
            Name::Manifest(manifest) => manifests.push(manifest),
            Name::Rescue(file) => rescues.push((file, disk.len(name).unwrap_or(0))),
            _ => {}
        }
    }
    BootAnswer::Files { journals, manifests, rescues }
}

fn get(disk: &Disk, name: Name, at: u64, len: u64) -> BootAnswer {
    match disk.find(name) {
        Some(inode) => match disk.read_device(inode, at, len) {
            Some(bytes) => BootAnswer::Bytes(bytes),
            None => BootAnswer::Failed("a bad block".to_owned()),
        },
        None => BootAnswer::Failed(format!("{name:?} is missing")),
    }
}

fn length(answer: &BootAnswer) -> u64 {
    match answer {
        BootAnswer::Bytes(bytes) => bytes.len() as u64,
        BootAnswer::Failed(_) => 1,
        _ => 0,
    }
}
