//! How a broker returns to its cluster after recovery: with the claim of a clean shutdown, or as
//! one that may have lost records.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::boot::Recovered;
use crate::id::TopicPartition;
use crate::io::lifecycle::MembershipSetup;
use crate::io::message::METADATA_SHARD;
use crate::metadata::record::DirectoryId;
use crate::metadata::registration::{Registration, RunState, StoredRegistration};
use crate::placement::Anchors;
use crate::settings::cluster::has_corelog_controllers;

/// The facts about the start of a cluster's broker that recovery does not know.
#[derive(Clone, Debug, Default)]
pub struct MembershipPlan {
    /// The advertised listeners, with the ports that are bound, and the rack.
    pub registration: Registration,
    /// The bytes of the last [`FileAction::WriteRegistration`], if the file exists.
    ///
    /// [`FileAction::WriteRegistration`]: crate::io::effect::FileAction::WriteRegistration
    pub stored: Option<Vec<u8>>,
    /// A fingerprint of the running kernel and the directory's lock. If it is unchanged, holding
    /// the lock proves that the previous process has ended. `None` if it is unknown.
    pub host: Option<u128>,
    /// The directories in use, by their indexes.
    pub directories: Vec<DirectoryFacts>,
    /// Whether a configured directory is missing or has failed.
    pub has_unusable_directories: bool,
    /// The partitions that have an old log in the quarantine.
    pub quarantined: Vec<TopicPartition>,
}

/// A directory in use.
#[derive(Clone, Debug, Default)]
pub struct DirectoryFacts {
    /// Its absolute path.
    pub path: String,
    /// A number that a copy of the directory does not share.
    pub fingerprint: u128,
    /// Whether the static `cordoned.log.dirs` names it.
    pub is_cordoned: bool,
}

impl Recovered {
    /// In a cluster, takes the place of [`plan_registration`](Self::plan_registration).
    ///
    /// # Panics
    /// Unless the plan has an entry for each directory.
    pub fn plan_membership(&mut self, plan: MembershipPlan) {
        let first = &self.shards[usize::from(METADATA_SHARD.0)];
        assert_eq!(plan.directories.len(), first.directories.len(), "directories of the plan");
        let each = || first.directories.iter().copied().zip(&plan.directories);
        let mut directories: BTreeMap<_, _> = each().map(|(id, of)| (id, of.fingerprint)).collect();
        let previous = plan.stored.as_deref().and_then(StoredRegistration::decode);
        if plan.has_unusable_directories {
            // An absent directory may come back with its records.
            let before = previous.iter().flat_map(|previous| &previous.directories);
            for (id, fingerprint) in before.filter(|(id, _)| !first.lost.contains(id)) {
                directories.entry(*id).or_insert(*fingerprint);
            }
        }
        let fresh = StoredRegistration {
            start: first.start,
            incarnation: first.incarnation.0,
            epoch: None,
            host: plan.host,
            directories,
            state: RunState::Running,
            anchors: Anchors::clone(first.placement().anchors()),
        };
        let (stored, successor) = match previous.filter(|one| self.is_intact(one, &fresh)) {
            None => (fresh, None),
            Some(StoredRegistration { incarnation, epoch, host, .. }) => {
                let successor = Some((plan.host, fresh.incarnation));
                let host = host.filter(|_| host == plan.host);
                (StoredRegistration { incarnation, epoch, host, ..fresh }, successor)
            }
        };
        let cordoned = each().filter(|(_, of)| of.is_cordoned).map(|(id, _)| id);
        let setup = Arc::new(MembershipSetup {
            stored,
            successor,
            paths: plan.directories.iter().map(|of| of.path.clone()).collect(),
            cordoned: cordoned.collect::<Vec<DirectoryId>>(),
            has_unusable_directories: plan.has_unusable_directories,
            offline: self.report.offline.iter().map(|(partition, _)| *partition).collect(),
            quarantined: plan.quarantined,
            registration: plan.registration,
        });
        if !plan.has_unusable_directories {
            // Those directories were replaced, and their replicas will be fetched again.
            self.report.absent.clear();
        }
        self.shards.iter_mut().for_each(|shard| shard.membership = Some(setup.clone()));
    }

    /// Whether the directories hold every record that the previous run has reported to others.
    fn is_intact(&self, previous: &StoredRegistration, now: &StoredRegistration) -> bool {
        let partitions = self.shards.iter().flat_map(|shard| &shard.partitions);
        // The broker's default does not count, or a crash would cost all other topics their
        // eligible leaders. Replicas commit only durable records, whether they cache or not.
        // Release 0.2.0 caches in spite of `flush.messages=1`.
        let caching = partitions.filter(|one| one.config.caching.is_requested);
        let mut caching = caching.filter_map(|one| self.image.topic_by_id(one.partition.topic));
        let has_all_records = match previous.state {
            RunState::Stopped => true,
            // The disk may have dropped confirmed writes, and Apache's controllers compare no logs.
            RunState::Running if !has_corelog_controllers(&self.image) => false,
            RunState::Running => !caching.any(|topic| topic.configs.contains_key("write.caching")),
            RunState::Damaged => false,
        };
        let is_same = |(id, fingerprint)| now.directories.get(id) == Some(fingerprint);
        // The recovery of a start in between may have found damage, and removed its traces.
        previous.start.checked_add(1) == Some(now.start)
            && has_all_records
            && previous.directories.iter().all(is_same)
            && self.report.offline.is_empty()
            && self.report.rescanned == 0
            && !self.report.is_salvaged
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::boot::BootReport;
    use crate::id::{BrokerEpoch, TopicId, TopicPartition};
    use crate::io::setup::ShardSetup;
    use crate::lifecycle::tests::controller::Controller;
    use crate::log::Caching;
    use crate::metadata::record::{Broker, BrokerId, ConfigRecord, ConfigResource};
    use crate::metadata::{Delta, Record, first_state};
    use crate::settings::cluster::CORELOG_VERSION;

    /// A directory that the previous run had besides the first.
    const SECOND: DirectoryId = DirectoryId([4; 16]);

    struct Start {
        recovered: Recovered,
        previous: StoredRegistration,
        plan: MembershipPlan,
    }

    #[derive(Debug, PartialEq, Eq)]
    enum Return {
        Locked,
        Clean,
        Unclean,
    }

    fn start() -> Start {
        let shard = ShardSetup { start: 8, ..ShardSetup::small([TopicPartition::default()]) };
        let previous = StoredRegistration {
            start: 7,
            incarnation: [9; 16],
            epoch: Some(BrokerEpoch(40)),
            host: Some(1),
            directories: [(shard.directories[0], 0)].into(),
            state: RunState::Running,
            anchors: Anchors::new(),
        };
        let mut controller = Controller::new();
        controller.register_controller(CORELOG_VERSION);
        let (image, report) = (controller.image, BootReport::default());
        let directories = vec![DirectoryFacts::default()];
        let plan = MembershipPlan { host: Some(1), directories, ..MembershipPlan::default() };
        Start { recovered: Recovered { shards: vec![shard], image, report }, previous, plan }
    }

    fn cache(start: &mut Start) {
        let (id, adopted) = (TopicId([7; 16]), &mut start.recovered.shards[0].partitions[0]);
        Arc::make_mut(&mut adopted.config).caching = Caching::ON;
        adopted.partition.topic = id;
        let state =
            first_state(Broker { id: BrokerId(1), directory: SECOND }, id, adopted.partition.index);
        publish(start, &[Record::Topic { name: "t".into(), id }, Record::Partition(state)]);
    }

    fn flush_each(start: &mut Start) {
        let adopted = &mut start.recovered.shards[0].partitions[0];
        Arc::make_mut(&mut adopted.config).caching.flush_messages = 1;
    }

    fn on_topic(start: &mut Start) {
        let (resource, resource_name) = (ConfigResource::Topic, "t".to_owned());
        let (name, value) = ("write.caching".to_owned(), Some("true".to_owned()));
        publish(start, &[Record::Config(ConfigRecord { resource, resource_name, name, value })]);
    }

    fn publish(start: &mut Start, records: &[Record]) {
        let image = &mut start.recovered.image;
        *image = Delta::from_records(image, records).expect("records that fit").image;
    }

    fn lose_second(start: &mut Start, is_configured: bool) {
        start.previous.directories.insert(SECOND, 5);
        start.plan.has_unusable_directories = is_configured;
    }

    #[test]
    fn only_an_intact_directory_claims_its_epoch_and_only_its_host_proves_the_lock() {
        use Return::{Clean, Locked, Unclean};
        type Change = fn(&mut Start);
        let offline: Change = |it| it.recovered.report.offline.push(Default::default());
        let stop: Change = |it| it.previous.state = RunState::Stopped;
        let apache: Change = |it| it.recovered.image = Arc::default();
        let rows: &[(&str, &[Change], Return)] = &[
            ("kill -9", &[], Locked),
            ("clean stop", &[|it| it.previous.state = RunState::Stopped], Locked),
            ("Apache's, crash", &[apache], Unclean),
            ("Apache's, stop", &[apache, |it| it.previous.state = RunState::Stopped], Locked),
            ("reboot, or a cloned disk", &[|it| it.plan.host = Some(2)], Clean),
            ("unknown host", &[|it| (it.plan.host, it.previous.host) = (None, None)], Clean),
            ("copied directory", &[|it| it.plan.directories[0].fingerprint = 1], Unclean),
            ("damaged file", &[|it| it.plan.stored = Some(b"version=1\n".into())], Unclean),
            ("a start in between", &[|it| it.previous.start = 6], Unclean),
            ("I/O error", &[|it| it.previous.state = RunState::Damaged], Unclean),
            ("lost manifest", &[|it| it.recovered.report.rescanned = 1], Unclean),
            ("offline partition", &[offline], Unclean),
            ("write.caching, crash", &[cache, on_topic], Unclean),
            ("the same with flush.messages=1", &[cache, on_topic, flush_each], Unclean),
            ("log.write.caching, crash", &[cache], Locked),
            ("write.caching, stop", &[cache, on_topic, stop], Locked),
            ("missing directory", &[|it| lose_second(it, true)], Locked),
            ("replaced directory", &[|it| lose_second(it, false)], Unclean),
            (
                "directory that is given up",
                &[|it| lose_second(it, true), |it| it.recovered.shards[0].lost.push(SECOND)],
                Unclean,
            ),
        ];
        for (name, changes, expected) in rows {
            let mut start = start();
            changes.iter().for_each(|change| change(&mut start));
            let Start { mut recovered, previous, mut plan } = start;
            plan.stored.get_or_insert_with(|| previous.encode().into_bytes());
            recovered.plan_membership(plan);
            let setup = recovered.shards[0].membership.clone().expect("planned");
            let MembershipSetup { stored, successor, .. } = &*setup;
            let is_previous = stored.incarnation == previous.incarnation;
            let found = match (is_previous, stored.epoch, successor, stored.host) {
                (true, Some(BrokerEpoch(40)), Some(_), Some(1)) => Locked,
                (true, Some(BrokerEpoch(40)), Some(_), None) => Clean,
                (false, None, None, Some(1)) => Unclean,
                other => panic!("{name}: {other:?}"),
            };
            assert_eq!(found, *expected, "{name}");
            assert_eq!((stored.start, stored.state), (8, RunState::Running), "{name}");
            let remembers = stored.directories.contains_key(&SECOND);
            assert_eq!(remembers, *name == "missing directory", "{name}");
        }
    }
}
