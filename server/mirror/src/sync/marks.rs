//! Loads and saves the marks of baselines. Each group's marks are the offsets of a hidden group.

use std::collections::BTreeMap;
use std::sync::Mutex;

use corelog_client::nonblocking::Broker;
use corelog_metadata::mirror::GROUP;
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use super::commits::{self, Commit, uncommitted};
use super::context::Context;
use super::coordinator::{Coordinator, Kind, Offsets, Wanted};
use super::peer::{concurrently, lock};
use super::plan::baselines::Baselines;
use super::plan::offsets::Key;

/// A group, and the offsets whose marks are meant.
pub(super) type Original<'o, 'a> = (&'o Str, &'o Offsets<'a>);

/// Failures are reported, and leave marks unloaded or unsaved.
#[derive(Clone, Copy)]
pub(super) struct Marks<'m, 'a> {
    pub(super) context: &'m Context<'a>,
    pub(super) topics: &'m Wanted<'a>,
    pub(super) baselines: &'m Mutex<Baselines>,
}

/// The hidden group. The checksum stands for the end of a name that leaves no room for a prefix.
fn keeper(group: &str) -> Str {
    format!("{GROUP}:{:08x}:{group:.200}", crc32c::crc32c(group.as_bytes())).as_str().into()
}

impl<'a> Marks<'_, 'a> {
    /// Sends no request if all marks are in memory.
    pub(super) async fn load(self, groups: &[Original<'_, 'a>]) {
        let mut missing = BTreeMap::new();
        for &(group, original) in groups {
            let mut baselines = lock(self.baselines);
            let baseline = baselines.of(group);
            if !original.positions.keys().all(|&key| baseline.is_loaded(self.context.place(key))) {
                missing.insert(keeper(group), (group, original));
            }
        }
        let coordinators = self.context.coordinators(missing.keys().cloned().collect()).await;
        let mut each = Vec::new();
        for (broker, keepers) in &coordinators {
            each.push(self.load_at(broker, keepers, &missing));
        }
        concurrently(each).await;
    }

    async fn load_at(
        self,
        broker: &Broker,
        keepers: &[Str],
        missing: &BTreeMap<Str, Original<'_, 'a>>,
    ) {
        let (context, at) = (self.context, Coordinator { peer: self.context.local, broker });
        let fetched = at.offsets(Kind::Group, keepers, self.topics, false).await;
        for (keeper, found) in context.tolerate("groups", fetched).unwrap_or_default() {
            let (group, original) = missing[&keeper];
            let found = found.map_err(|code| at.unread(&keeper, code));
            let Some(saved) = context.tolerate(group, found) else { continue };
            let mut baselines = lock(self.baselines);
            let baseline = baselines.of(group);
            for &key in original.positions.keys() {
                match saved.errors.get(&key) {
                    Some(&code) => context.report_topic(key.0, at.unread(&keeper, code)),
                    None => baseline.load(context.place(key), saved.positions.get(&key)),
                }
            }
        }
    }

    /// Deletes the marks of offsets that are gone on both sides.
    pub(super) async fn delete(self, group: &str, keys: &[Key<'a>]) {
        let (context, keeper) = (self.context, keeper(group));
        for broker in context.coordinators(vec![keeper.clone()]).await.keys() {
            let at = Coordinator { peer: context.local, broker };
            let sent = commits::delete(at, Kind::Group, &keeper, keys).await;
            let Some(refused) = context.tolerate("groups", sent) else { return };
            for key in keys.iter().filter(|key| !refused.contains_key(*key)) {
                lock(self.baselines).of(group).forget(context.place(*key));
            }
        }
    }

    /// Sends no request if no mark has changed, unless it `renews` them all.
    pub(super) async fn save(self, groups: &[Original<'_, 'a>], renews: bool) {
        let mut due = BTreeMap::new();
        for &(group, original) in groups {
            let commits = self.due(group, original, renews);
            if !commits.is_empty() {
                due.insert(keeper(group), (group, commits));
            }
        }
        let coordinators = self.context.coordinators(due.keys().cloned().collect()).await;
        let mut each = Vec::new();
        for (broker, keepers) in &coordinators {
            for keeper in keepers {
                let (group, commits) = &due[keeper];
                each.push(self.save_at(broker, keeper, group, commits));
            }
        }
        concurrently(each).await;
    }

    fn due(self, group: &str, original: &Offsets<'a>, renews: bool) -> Vec<Commit<'a>> {
        let mut baselines = lock(self.baselines);
        let baseline = baselines.of(group);
        let due = original.positions.keys().filter_map(|&key| {
            let position = baseline.due(self.context.place(key), renews)?;
            let topic = &self.context.work.topics[key.0];
            // The source's new partitions get here later than their offsets.
            let exists = (0..topic.partitions.cast_signed()).contains(&key.1);
            exists.then_some(Commit { key, topic_id: Uuid(topic.id), position })
        });
        due.collect()
    }

    async fn save_at(self, broker: &Broker, keeper: &Str, group: &str, commits: &[Commit<'a>]) {
        let (context, at) = (self.context, Coordinator { peer: self.context.local, broker });
        let sent = commits::send(at, Kind::Group, keeper, commits, self.topics).await;
        let Some(refused) = context.tolerate("groups", sent) else { return };
        for Commit { key, position, .. } in commits {
            if let Some(&code) = refused.get(key) {
                context.report_topic(key.0, uncommitted(at, group, code));
            } else {
                lock(self.baselines).of(group).saved(context.place(*key), position);
            }
        }
    }
}
