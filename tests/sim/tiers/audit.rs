//! The checks T1 to T8 of `docs/design/simulator.md`, after each turn of a shard and each change of
//! the store.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use corelog_core::id::{Offset, ShardId, TopicPartition};
use corelog_core::io::effect::{Effects, Notice};
use corelog_core::io::notice::remote::{RemoteNotice, Stall};
use corelog_core::io::request::{DeletedRange, Deletion};
use corelog_core::log::Log;
use corelog_core::metadata::Image;
use corelog_core::metadata::name::TRANSACTION_STATE;
use corelog_core::metadata::record::BrokerId;
use corelog_core::position::{Boundary, Layout, LogVersion, Position};
use corelog_core::remote::cluster::ClusterObject;
use corelog_core::remote::history::{Item, Kind};
use corelog_core::remote::keys::{self, Key};
use corelog_core::remote::manifest::RemoteManifest;
use corelog_core::remote::memory::MemoryStore;
use corelog_core::remote::store::Operation;
use corelog_core::replica::Role;
use corelog_core::settings::cluster::reads_history;
use corelog_core::tiered::{self, ENABLE};

use super::history::History;
use super::listing::{Listing, Parsed};
use super::past::{Past, Promise, retired_keys};
use super::plan::{COPY_DISABLE, is_set, may_tier};
use super::store::Fate;
use crate::sim::batch::Batch;
use crate::sim::excuse::Excuse;
use crate::sim::model::Check;
use crate::sim::world::env::Env;
use crate::sim::world::node::{Node, WALL};

/// Something that a run with tiered storage may reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TierPath {
    /// An operation was sent to the store.
    Store(Fate),
    /// The catalog's gate has refused a shard's write or listing.
    Gated,
    /// A write has taken effect after the end of its sender's process.
    WriteAfterCrash,
    /// The condition of a manifest's write has failed.
    Conflict,
    /// The same after the claim of a later leader.
    Fenced,
    /// A page was uploaded.
    Page,
    /// A part of an object was read.
    RangeRead,
    /// A replica has deleted the local copy of live batches.
    LocalDeletion,
    /// A follower has restarted its log at the end of an object.
    FollowerRestart,
    /// A leader has done so.
    LeaderRestart,
    /// Retention has deleted records of a tiered log.
    Expired,
    /// An object that no manifest had listed was deleted.
    Orphan,
    /// An object of a deleted topic was deleted.
    Swept,
    /// Tiering was turned off for a partition with objects.
    TurnedOff,
    /// A backup was listed from which compaction had removed batches.
    CompactedBackup,
    /// A new generation has begun.
    BackupReplaced,
    /// A retired object was deleted after its keep time.
    HistoryExpired,
    /// An earlier state was read that had objects which are retired by now.
    Recalled,
    /// A saved state was restored whole.
    Restored,
    /// The same without a damaged object.
    RestoredWithGap,
    /// A restore has continued a log that an earlier attempt had begun.
    RestoreResumed,
}

/// The state of a log at the end of a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct View {
    start: Offset,
    local: Offset,
    committed: Offset,
    end: Boundary,
    version: LogVersion,
    layout: Layout,
}

/// The copy of a log.
#[derive(Debug, Default)]
struct Replica {
    view: Option<View>,
    batches: Vec<Rc<Batch>>,
}

/// Everything that is known of the logs and of the store.
#[derive(Debug, Default)]
pub(super) struct Audit {
    pub(super) reached: Vec<TierPath>,
    /// The newest that any shard has published.
    image: Arc<Image>,
    pub(super) histories: BTreeMap<TopicPartition, History>,
    replicas: BTreeMap<(BrokerId, ShardId, TopicPartition), Replica>,
    pub(super) parsed: Parsed,
    /// Those of the brokers with backups, by incarnation.
    pub(super) promises: BTreeMap<[u8; 16], Promise>,
    /// The keys that were listed when their topics were deleted.
    of_deleted_topics: BTreeSet<String>,
}

fn wall(env: &Env) -> i64 {
    WALL + (env.now / 1_000) as i64
}

fn diverged(notice: &Notice) -> Option<TopicPartition> {
    match notice {
        Notice::Remote(partition, RemoteNotice::Stalled(Stall::Diverged(_))) => Some(*partition),
        _ => None,
    }
}

impl View {
    fn of(log: &Log) -> View {
        View {
            start: log.log_start(),
            local: log.local_start(),
            committed: log.high_watermark_offset().min(log.watermarks().durable().offset),
            end: log.watermarks().end(),
            version: log.version(),
            layout: log.layout(),
        }
    }
}

impl Replica {
    /// Copies the new batches, unless a disk fault has taken them.
    fn copy(&mut self, (node, log): (&Node, &Log), history: &mut History, wall: i64) -> Check {
        let view = View::of(log);
        let old = self.view.take().filter(|old| {
            (old.version, old.layout) == (view.version, view.layout)
                && old.end.position <= view.end.position
        });
        if old.is_none() {
            self.batches.clear();
        }
        let from = old.map_or(Position::default(), |old| old.end.position);
        let bytes = node.read_pieces(&log.pieces_from(from));
        let Some(Ok(new)) = bytes.as_ref().map(Batch::parse_all) else {
            Excuse::TornRead.count();
            return Ok(());
        };
        for batch in new.into_iter().map(Rc::new) {
            // A repair copies deleted batches as they are.
            if batch.end() <= view.start && history.has_in_other_epoch(&batch) {
                Excuse::DeletedBatchEpoch.count();
                continue;
            }
            history.add(&batch, self.batches.last().map(Rc::as_ref), wall)?;
            self.batches.push(batch);
        }
        let known = old.map_or(Offset::ZERO, |old| old.committed);
        self.ending_within(known, view.committed).iter().for_each(|batch| history.commit(batch));
        self.view = Some(view);
        Ok(())
    }

    fn ending_within(&self, after: Offset, until: Offset) -> &[Rc<Batch>] {
        let count = |offset: Offset| self.batches.partition_point(|one| one.end() <= offset);
        &self.batches[count(after.min(until))..count(until)]
    }

    /// T1 and T2 for a log whose starts may have moved.
    fn check_starts(
        &self,
        (view, role): (View, Role),
        history: &mut History,
        wall: i64,
    ) -> Result<Option<TierPath>, String> {
        if !history.may_start_at(view.start, wall) {
            return Err(format!("T2: the log starts at {}, not {}", view.start, history.deletable));
        }
        let old = self.view.unwrap_or(view);
        let is_restarted = old.version != view.version;
        let deleted = self.ending_within(old.local.max(view.start), view.local);
        history.check_copied(view.local, if is_restarted { &[] } else { deleted }, wall)?;
        Ok(match role {
            _ if view.local <= old.local.max(view.start) => None,
            _ if !is_restarted => Some(TierPath::LocalDeletion),
            Role::Leader { .. } | Role::Held { .. } => None,
            _ => Some(TierPath::FollowerRestart),
        })
    }
}

impl Audit {
    pub(super) fn on_end(&mut self, broker: BrokerId) {
        self.replicas.retain(|(id, ..), _| *id != broker);
    }

    /// A client has asked for these deletions.
    pub(super) fn on_delete(&mut self, parts: &[Deletion]) {
        for Deletion { partition, range } in parts {
            if let (Some(history), DeletedRange::Before(before)) =
                (self.histories.get_mut(partition), range)
            {
                history.deletable = history.deletable.max(before.unwrap_or(Offset(i64::MAX)));
            }
        }
    }

    pub(super) fn after_turn(
        &mut self,
        (node, shard): (&Node, ShardId),
        effects: &Effects,
        env: &mut Env,
    ) -> Check {
        effects.published.iter().for_each(|image| self.follow(image));
        self.reached.extend(effects.notices.iter().filter_map(|notice| match notice {
            Notice::Remote(_, RemoteNotice::Restarted(_)) => Some(TierPath::LeaderRestart),
            Notice::Expired(one) => {
                self.histories.get(&one.partition)?.tiered().map(|_| TierPath::Expired)
            }
            _ => None,
        }));
        let core = &node.hosts[usize::from(shard.0)].shard;
        for (partition, history) in &mut self.histories {
            let Some(log) = core.log(*partition) else {
                self.replicas.remove(&(node.id, shard, *partition));
                continue;
            };
            if effects.notices.iter().any(|notice| diverged(notice) == Some(*partition)) {
                history.diverged_in = history.diverged_in.max(Some(log.leader_epoch()));
            }
            let replica = self.replicas.entry((node.id, shard, *partition)).or_default();
            let (view, place) =
                (View::of(log), |why| format!("{why}; {partition:?} on {:?}", node.id));
            if let Some(epoch) = core.role(*partition).led_epoch() {
                history.on_leading(epoch, view.end.offset);
            }
            history.on_offsets(node.id, view.start..view.end.offset);
            let tiering = log.config().tiering;
            if !tiering.is_enabled && tiering.deletes_on_disable {
                history.on_turned_off(view.local);
            }
            let starts = |view: View| (view.start, view.local);
            if replica.view.map(starts) != Some(starts(view)) && may_tier(&history.configs) {
                env.trace.note(env.now, "starts", &[], &(partition, starts(view)));
                let path = replica.check_starts((view, core.role(*partition)), history, wall(env));
                self.reached.extend(path.map_err(place)?);
            }
            if replica.view != Some(view) {
                replica.copy((node, log), history, wall(env)).map_err(place)?;
            }
        }
        Ok(())
    }

    fn follow(&mut self, image: &Arc<Image>) {
        if image.version() <= self.image.version() {
            return;
        }
        self.image = image.clone();
        for (partition, history) in &self.histories {
            let is_deleted = image.topic_by_id(partition.topic).is_none() && reads_history(image);
            if let Some(listing) = history.listing.as_ref().filter(|_| is_deleted) {
                let objects = listing.manifest.log.objects.iter();
                self.of_deleted_topics
                    .extend(objects.map(|one| keys::object(*partition, one.name)));
            }
        }
        self.histories.retain(|partition, _| image.topic_by_id(partition.topic).is_some());
        for topic in image.topics().filter(|topic| *topic.name != *TRANSACTION_STATE) {
            for partition in topic.partitions_from(0) {
                let history = self.histories.entry(partition).or_default();
                if tiered::purge::pending(image, partition.topic).is_some() {
                    history.past = Past::default();
                }
                let old = std::mem::replace(&mut history.configs, topic.configs.clone());
                let has_objects = history.tiered().is_some_and(|one| !one.batches.is_empty());
                if has_objects && is_set(&old, ENABLE) && !is_set(&topic.configs, ENABLE) {
                    self.reached.push(TierPath::TurnedOff);
                }
            }
        }
    }

    /// An operation has succeeded.
    pub(super) fn on_performed(
        &mut self,
        operation: &Operation,
        store: &MemoryStore,
        env: &mut Env,
    ) -> Check {
        match operation {
            Operation::Put { key, .. } => match keys::parse(key) {
                Some(Key::Manifest(id)) => {
                    self.relist(id, store, env).map_err(|why| format!("{why}; {id:?}"))?;
                }
                Some(Key::Page(..)) => self.reached.push(TierPath::Page),
                Some(Key::Cluster) => check_snapshots(store)?,
                _ => {}
            },
            Operation::Delete(all) => {
                all.iter().try_for_each(|key| self.on_deleted(key, wall(env)))?;
                if let Some(Key::Object(id, _) | Key::Page(id, _) | Key::History(id, _)) =
                    all.first().and_then(|key| keys::parse(key))
                    && let Some(listing) =
                        self.histories.get(&id).and_then(|it| it.listing.as_ref())
                {
                    retired_keys((id, &listing.manifest), store)?;
                }
                check_snapshots(store)?;
            }
            Operation::Get { range: Some(_), .. } => self.reached.push(TierPath::RangeRead),
            _ => {}
        }
        Ok(())
    }

    /// The path of a conditional write that has failed.
    pub(super) fn conflict(&self, key: &str, bytes: &[u8]) -> Option<TierPath> {
        let Key::Manifest(partition) = keys::parse(key)? else { return None };
        let claimed = self.histories.get(&partition)?.listing.as_ref()?.manifest.claim.epoch;
        let is_deposed = RemoteManifest::decode(partition, bytes).ok()?.claim.epoch < claimed;
        Some(if is_deposed { TierPath::Fenced } else { TierPath::Conflict })
    }

    fn relist(&mut self, partition: TopicPartition, store: &MemoryStore, env: &mut Env) -> Check {
        let Some(history) = self.histories.get_mut(&partition) else { return Ok(()) };
        let new = Listing::read(partition, store, &mut self.parsed)?;
        let (manifest, log) = (&new.manifest, &new.manifest.log);
        let about = (partition, manifest.purpose, manifest.claim.epoch, log.start..log.end);
        env.trace.note(env.now, "listed", &[manifest.writes], &about);
        let old = history.listing.as_ref().map(|old| old.manifest.history.generation.number);
        if old.is_some_and(|old| old < manifest.history.generation.number) {
            self.reached.push(TierPath::BackupReplaced);
        }
        self.reached.extend(new.gap().map(|_| TierPath::CompactedBackup));
        let is_purging = tiered::purge::pending(&self.image, partition.topic).is_some();
        if let Some(&promise) =
            self.promises.get(&manifest.claim.incarnation).filter(|_| !is_purging)
        {
            history.past.relist(&new, promise, wall(env))?;
            let found = (store, &mut self.parsed);
            let then = history.past.recall((partition, manifest), found, (promise, wall(env)))?;
            if let Some(then) = then {
                history.check_recalled(&then)?;
                self.reached
                    .extend((!then.keys.is_subset(&new.keys)).then_some(TierPath::Recalled));
            }
        }
        history.relist(new, wall(env))
    }

    /// T3: nothing that is listed is deleted before its topic.
    fn on_deleted(&mut self, key: &str, wall: i64) -> Check {
        let parsed = keys::parse(key);
        let Some(Key::Manifest(id) | Key::Object(id, _) | Key::Page(id, _)) = parsed else {
            return Ok(());
        };
        if let Some(history) = self.histories.get(&id)
            && history.past.on_deleted(key, wall)?
        {
            self.reached.push(TierPath::HistoryExpired);
        }
        match self.histories.get(&id).map(|history| &history.listing) {
            None => self.reached.push(TierPath::Swept),
            Some(Some(listing)) if listing.keys.contains(key) => {
                return Err(format!("T3: {key} is deleted while it is listed"));
            }
            _ if matches!(parsed, Some(Key::Object(..))) && !self.parsed.contains_key(key) => {
                self.reached.push(TierPath::Orphan);
            }
            _ => {}
        }
        Ok(())
    }

    /// T6: an upload or a local deletion that a node has yet to make.
    pub(super) fn lag(&self, node: &Node, has_backups: bool) -> Option<String> {
        self.histories.iter().find_map(|(partition, history)| {
            let why = node.hosts.iter().find_map(|host| {
                let (log, role) = (host.shard.log(*partition)?, host.shard.role(*partition));
                lag((log, role), history, has_backups)
            })?;
            Some(format!("{why}; {partition:?} on {:?}", node.id))
        })
    }

    /// T7: something that a node's leader has yet to delete, once all keep times are over.
    pub(super) fn unexpired(&self, node: &Node, store: &MemoryStore) -> Option<String> {
        self.histories.iter().find_map(|(partition, history)| {
            let leads = |role| matches!(role, Role::Leader { .. });
            let mut hosts = node.hosts.iter().filter(|host| host.shard.log(*partition).is_some());
            hosts.find(|host| leads(host.shard.role(*partition)))?;
            let (listing, folder) = (history.listing.as_ref()?, keys::folder(*partition) + "/");
            let past = &listing.manifest.history;
            if !past.pages.is_empty() || past.changes.iter().any(|it| !it.offsets().is_empty()) {
                return Some(format!("T7: {partition:?} still has {past:?}"));
            }
            let all = store.objects.range(folder.clone()..).map(|(key, _)| key);
            let left = all.take_while(|key| key.starts_with(&folder)).find(|key| {
                let is_redundant = |Item { name, kind }| {
                    !listing.is_tiered()
                        || kind == Kind::History
                        || listing.supersedes(name, kind == Kind::Page)
                };
                !listing.keys.contains(*key) && Item::of(key).is_some_and(is_redundant)
            });
            left.map(|key| format!("T7: {key} is left over"))
        })
    }

    /// T6: an object of a deleted topic whose keep time is over, or a redundant unlisted one of an
    /// earlier leader. With `keeps_topics` no keep time is over, and no such object may have gone.
    pub(super) fn leftover(&self, store: &MemoryStore, keeps_topics: bool) -> Option<String> {
        if let Some(topic) = tiered::deleted(&self.image).next() {
            return Some(format!("the deletion of {topic} is still in the metadata"));
        }
        let records = store.objects.keys().filter_map(|key| match keys::parse(key)? {
            Key::Kept(topic, _) if keeps_topics => Some(topic),
            _ => None,
        });
        let kept = BTreeSet::from_iter(records);
        let is_lost = |key: &&String| keeps_topics && !store.objects.contains_key(*key);
        if let Some(key) = self.of_deleted_topics.iter().find(is_lost) {
            return Some(format!("{key} of a deleted topic was not kept"));
        }
        let is_deleted = |topic| self.image.topic_by_id(topic).is_none() && !kept.contains(&topic);
        let mut retired = BTreeMap::new();
        let mut is_retired = |id: TopicPartition, listing: &Listing, key: &str| {
            let read = || retired_keys((id, &listing.manifest), store).unwrap_or_default();
            retired.entry(id).or_insert_with(read).contains(key)
        };
        let is_left = |key: &&String| match keys::parse(key) {
            Some(Key::Topic(topic) | Key::Kept(topic, _)) => is_deleted(topic),
            Some(Key::History(id, _)) => is_deleted(id.topic),
            Some(Key::Manifest(id)) => is_deleted(id.topic),
            Some(parsed @ (Key::Object(id, name) | Key::Page(id, name))) => {
                let Some(history) = self.histories.get(&id) else {
                    return !kept.contains(&id.topic);
                };
                let listing = history.tiered().filter(|_| is_set(&history.configs, ENABLE));
                listing.is_some_and(|one| {
                    name.epoch < one.manifest.claim.epoch
                        && !one.keys.contains(*key)
                        && one.supersedes(name, matches!(parsed, Key::Page(..)))
                        && !is_retired(id, one, key)
                })
            }
            _ => false,
        };
        store.objects.keys().find(is_left).map(|key| format!("{key} is left over"))
    }
}

fn lag((log, role): (&Log, Role), history: &History, has_backups: bool) -> Option<String> {
    let (View { start, local, end, .. }, configs) = (View::of(log), &history.configs);
    let is_tiered = is_set(configs, ENABLE);
    let listing = history.listing.as_ref().filter(|one| one.is_tiered() == is_tiered);
    let listed = listing.map_or(start..start, |one| one.manifest.log.start..one.manifest.log.end);
    if start < local && (!is_tiered || listed.start > start || listed.end < local) {
        return Some(format!("{start}..{local} is not local, and {listed:?} is listed"));
    }
    // A transaction that stays open holds back the uploads.
    let is_disabled = is_set(configs, COPY_DISABLE);
    if (is_disabled && !has_backups) || log.last_stable().offset < end.offset {
        return None;
    }
    let closed = end.position.segment;
    let keeps_little = configs.get("local.retention.ms").is_some_and(|ms| ms == "1");
    if is_tiered && !is_disabled && keeps_little && local < closed && closed <= listed.end {
        return Some(format!("{local}..{closed} is still local"));
    }
    let due = match (has_backups, is_tiered) {
        (true, _) => end.offset,
        (false, true) if matches!(role, Role::Leader { .. }) => closed,
        (false, _) => return None,
    };
    (listed.end < due && start < due).then(|| format!("{listed:?} is listed, {due} is due"))
}

/// T3: the store has the metadata snapshots that `cluster` names.
fn check_snapshots(store: &MemoryStore) -> Check {
    let Some(bytes) = store.objects.get(keys::CLUSTER) else { return Ok(()) };
    let cluster = ClusterObject::decode(bytes).map_err(|why| format!("T3: cluster is {why:?}"))?;
    for snapshot in cluster.snapshots() {
        let bytes = store.objects.get(&keys::snapshot(&snapshot));
        // Each was verified while it was one of the newest two.
        let is_new = [cluster.snapshot, cluster.previous].contains(&Some(snapshot));
        if bytes.is_none_or(|bytes| is_new && snapshot.verify(bytes).is_err()) {
            return Err(format!("T3: {snapshot:?} is missing or damaged"));
        }
    }
    Ok(())
}
