//! Which topics come back, and with which configs.

use std::collections::{BTreeMap, BTreeSet};

use corelog_base::id::{LeaderEpoch, PartitionIndex, TopicId, TopicPartition};
use corelog_config::mirror::FAILOVERS;
use corelog_metadata::metadata::Image;
use corelog_metadata::metadata::image::PINNED_CORES;
use corelog_metadata::metadata::name::is_internal;
use corelog_metadata::mirror::{NAME, RESTORE};
use corelog_metadata::schedule::target_in;
use corelog_metadata::tiered::{self, ENABLE};
use corelog_remote::cluster::{Revision, TopicObject};
use corelog_remote::manifest::{RemoteLog, RemoteManifest};

use super::{SCHEMAS, some};
use crate::report::{PartitionReport, Report, TopicReport};

pub(crate) const MIN_ISR: &str = "min.insync.replicas";

/// Above the elections that the store has missed: clients ignore a leader of a lower epoch.
const EPOCH_LEAP: i32 = 100_000;

/// An adoption of the store raises its generation by millions.
const MAX_LEAPS: u32 = 20;

/// These name cores and brokers of the lost cluster.
const NODE_CONFIGS: [&str; 3] = [
    PINNED_CORES,
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];

/// The metadata in the store.
#[derive(Default)]
pub(crate) struct Saved {
    pub(crate) snapshot: Image,
    pub(crate) revision: Revision,
    pub(crate) objects: BTreeMap<TopicId, TopicObject>,
    /// Deleted topics, each with the owner that has deleted it.
    pub(crate) flags: BTreeSet<(TopicId, String)>,
    /// The deleted topics that the store keeps.
    pub(crate) kept: BTreeSet<TopicId>,
}

/// A topic to restore.
#[derive(Clone, Debug)]
pub(crate) struct Planned {
    pub(crate) id: TopicId,
    pub(crate) saved: TopicObject,
    /// By partition.
    pub(crate) logs: Vec<RemoteLog>,
    /// Whether the records stay in the store.
    pub(crate) is_tiered: bool,
    pub(crate) replicas: u16,
    pub(crate) first_epoch: LeaderEpoch,
    /// After the restore.
    pub(crate) configs: BTreeMap<String, String>,
}

/// The cluster that gets the topics.
#[derive(Clone, Copy)]
pub(crate) struct Destination {
    pub(crate) brokers: u16,
    pub(crate) internal_replicas: u16,
    /// Of the store, once this cluster owns it.
    pub(crate) generation: u32,
}

impl Saved {
    /// Whether any owner has deleted a topic.
    pub(crate) fn is_flagged(&self, id: TopicId) -> bool {
        self.flags.range((id, String::new())..).next().is_some_and(|flag| flag.0 == id)
    }

    /// The topics that existed last, by name. `former` is the store's previous owner, and `own` is
    /// this cluster.
    pub(crate) fn topics(
        &self,
        former: &str,
        own: &Image,
        report: &mut Report,
    ) -> Vec<(TopicId, TopicObject)> {
        let owner = tiered::owner(&self.snapshot).unwrap_or_default();
        let mut all = BTreeMap::from_iter(self.snapshot.topics().map(|topic| {
            let object = TopicObject {
                owner: owner.to_owned(),
                revision: self.revision,
                name: topic.name.to_string(),
                partitions: topic.partitions,
                replicas: topic.replication_factor.into(),
                configs: (*topic.configs).clone(),
            };
            (topic.id, object)
        }));
        // A fenced owner can still write flags, and those do not count. Neither does a flag that
        // came after this restore had created the topic.
        let is_deleted = |id: TopicId, object: &TopicObject| {
            let has_flag = |owner: &str| self.flags.contains(&(id, owner.to_owned()));
            let is_flagged = has_flag(&object.owner) || has_flag(former);
            self.snapshot.was_removed(id) || (is_flagged && own.topic_by_id(id).is_none())
        };
        for (&id, object) in &self.objects {
            let is_known = all.contains_key(&id) || self.kept.contains(&id);
            if object.revision > self.revision {
                all.insert(id, object.clone());
            } else if !is_known && !is_deleted(id, object) {
                let name = &object.name;
                report.lost.insert(format!(
                    "topic {name}, which the metadata no longer had; its objects stay in {id}/"
                ));
            }
        }
        all.retain(|id, object| !is_deleted(*id, object));
        let mut all = Vec::from_iter(all);
        all.sort_by(|(_, a), (_, b)| a.name.cmp(&b.name).then(b.revision.cmp(&a.revision)));
        all.dedup_by(|(_, a), (_, b)| a.name == b.name);
        all
    }
}

impl Planned {
    /// `manifests` has an entry for each partition.
    pub(crate) fn new(
        (id, saved): (TopicId, TopicObject),
        manifests: Vec<Option<RemoteManifest>>,
        to: Destination,
    ) -> Planned {
        let is_tiered = tiered::is_true(saved.configs.get(ENABLE));
        let claimed = manifests.iter().flatten().map(|one| one.claim.epoch.0).max().unwrap_or(0);
        let restores = to.generation.saturating_sub(saved.revision.generation);
        let restores = restores.clamp(1, MAX_LEAPS).cast_signed();
        let is_own = is_internal(&saved.name) || saved.name == SCHEMAS;
        let least = if is_own { to.internal_replicas } else { 1 };
        let replicas = former_replicas(&saved).max(least).min(to.brokers);
        let mut configs = saved.configs.clone();
        configs.retain(|name, _| !NODE_CONFIGS.contains(&name.as_str()));
        if let Some(value) = configs.get_mut(MIN_ISR).filter(|_| replicas < former_replicas(&saved))
        {
            lower(value, replicas);
        }
        // Records may name lost schemas, and a scheduler's progress may count lost records as sent.
        // A mirror copies both again.
        if (saved.name == SCHEMAS || target_in(&configs).is_some()) && !configs.contains_key(NAME) {
            let count = configs.get(FAILOVERS).and_then(|count| count.trim().parse().ok());
            let count = restores.saturating_add(count.unwrap_or(0));
            configs.insert(FAILOVERS.to_owned(), count.to_string());
        }
        let first_epoch = LeaderEpoch(claimed.saturating_add(EPOCH_LEAP.saturating_mul(restores)));
        let logs = manifests.into_iter().map(|one| one.map(|one| one.log).unwrap_or_default());
        Planned { id, saved, logs: logs.collect(), is_tiered, replicas, first_epoch, configs }
    }

    pub(crate) fn name(&self) -> &str {
        &self.saved.name
    }

    pub(crate) fn partitions(&self) -> impl Iterator<Item = (TopicPartition, &RemoteLog)> {
        (0..).map(|n| TopicPartition { topic: self.id, index: PartitionIndex(n) }).zip(&self.logs)
    }

    /// Whether its batches are copied to the brokers.
    pub(crate) fn is_loaded(&self) -> bool {
        !self.is_tiered && !is_internal(self.name())
    }

    /// Its configs until the end of the restore.
    pub(crate) fn first_configs(&self) -> BTreeMap<String, String> {
        let mut configs = self.configs.clone();
        if self.is_loaded() {
            configs.insert(NAME.to_owned(), RESTORE.to_owned());
        }
        configs
    }

    pub(crate) fn report(&self) -> TopicReport {
        let partitions = self.partitions().map(|(partition, log)| PartitionReport {
            partition: partition.index.0,
            start_offset: log.start.0,
            end_offset: log.end.0,
            bytes: log.bytes,
            saved_ms: Some(log.saved.0).filter(|ms| *ms > 0),
        });
        TopicReport {
            name: self.name().to_owned(),
            id: self.id.to_string(),
            tiered: self.is_tiered,
            replication_factor: self.replicas,
            former_replication_factor: former_replicas(&self.saved),
            partitions: partitions.collect(),
        }
    }
}

fn former_replicas(saved: &TopicObject) -> u16 {
    u16::try_from(saved.replicas).unwrap_or(u16::MAX).max(1)
}

/// Lowers a number to `most`. Returns whether it was higher.
pub(crate) fn lower(value: &mut String, most: u16) -> bool {
    let is_higher = value.trim().parse::<i64>().is_ok_and(|number| number > most.into());
    if is_higher {
        *value = most.to_string();
    }
    is_higher
}

/// Enters the topics, and how they have changed.
pub(crate) fn describe(topics: &[Planned], brokers: u16, report: &mut Report) {
    let listed = || topics.iter().filter(|topic| !is_internal(topic.name()));
    report.topics = listed().map(Planned::report).collect();
    let mut note = |text: &str, applies: &dyn Fn(&Planned) -> bool| {
        let names = Vec::from_iter(listed().filter(|one| applies(one)).map(Planned::name));
        if !names.is_empty() {
            report.changed.insert(format!("{text}: {}", some(&names)));
        }
    };
    let differs = |one: &Planned, name: &str| one.configs.get(name) != one.saved.configs.get(name);
    note(&format!("the replication factor is lowered to {brokers}"), &|one| {
        one.replicas < former_replicas(&one.saved)
    });
    note(&format!("{MIN_ISR} is lowered to {brokers}"), &|one| differs(one, MIN_ISR));
    note(&format!("{PINNED_CORES} is removed"), &|one| differs(one, PINNED_CORES));
    note("new schema ids leap by a million", &|one| {
        one.name() == SCHEMAS && differs(one, FAILOVERS)
    });
    note("holding topics may send their last records again", &|one| {
        target_in(&one.configs).is_some() && differs(one, FAILOVERS)
    });
    note("one replica, until `corelog topic alter --replication-factor`", &|one| {
        one.replicas == 1 && brokers > 1
    });
}
