//! The first leader of a new cluster, of a grown single node, and of a survivor.

use super::*;
use crate::metadata::delta::Fate;
use crate::metadata::record::{Broker, ConfigRecord, ConfigResource, PartitionRecord};
use crate::metadata::registration::{RegisterBroker, Registration};
use crate::metadata::replay::{Input, Replay};
use crate::metadata::{Controller, Delta, Record, batch};
use crate::quorum::partitions::ELR_VERSION;
use crate::record::batch::split;
use crate::schedule::TARGET;
use crate::settings::cluster::{SCHEDULE_LEVEL, finalized_level};
use crate::settings::controller::MIN_ISR;

fn min_isr(image: &Image, of: Option<BrokerId>) -> Option<String> {
    image.broker_configs(of).get(MIN_ISR).cloned()
}

#[test]
fn a_new_cluster_has_the_default_features_or_those_asked_for() {
    // The level that is asked for; then those of ELR, groups, metadata, share groups, transactions.
    let rows = [
        (("group.version", 1), Some([1, 1, 33, 2, 2])),
        ((ELR_VERSION, 0), Some([0, 1, 33, 2, 2])),
        (("share.version", 1), Some([1, 1, 33, 1, 2])),
        (("transaction.version", 0), Some([1, 1, 33, 2, 0])),
        (("kraft.version", 1), Some([1, 1, 33, 2, 2])),
        (("kraft.version", 0), None),
        (("metadata.version", 30), Some([1, 1, 30, 1, 2])),
        (("metadata.version", 34), None),
        (("metadata.version", 29), None),
        (("transaction.version", 3), None),
        ((CORELOG_VERSION, 1), None),
    ];
    for ((name, level), expected) in rows {
        let foundation =
            Foundation::new_cluster(&settings(), &[(name.to_owned(), level)], Timestamp(1));
        let levels = foundation.ok().map(|foundation| {
            let mut rig = Rig::founded(foundation, settings());
            rig.lead();
            rig.commit();
            let features = rig.image().features();
            assert_eq!(rig.image().broker_configs(None)["autopilot"], "on");
            let has_elr = features.contains_key(ELR_VERSION);
            assert_eq!(min_isr(rig.image(), None), has_elr.then(|| "2".to_owned()));
            [
                ELR_VERSION,
                "group.version",
                "metadata.version",
                "share.version",
                "transaction.version",
            ]
            .map(|name| features.get(name).copied().unwrap_or(0))
        });
        assert_eq!(levels, expected, "{name} {level}");
    }
}

/// Node 1, which was node 5 before, with one topic and its own `min.insync.replicas`.
fn single_node() -> Image {
    let mut image = Image::default();
    let mut apply = |id, command: &dyn Fn(&Image) -> Command| {
        let broker = Broker { id: BrokerId(id), directory: directory(1) };
        let decision = Controller::new(broker, image.clone()).decide(&command(&image));
        assert!(!decision.records.is_empty(), "{decision:?}");
        decision.records.iter().for_each(|record| image.replay(record).expect("it follows"));
    };
    let register = |_: &Image| {
        Command::RegisterBroker(Box::new(RegisterBroker {
            registration: Registration::default(),
            incarnation: [1; 16],
            directories: [directory(1)].into(),
            features: vec![("group.version", 1)],
            bootstrap: Vec::new(),
        }))
    };
    apply(5, &register);
    apply(1, &register);
    apply(1, &|_| create_topic(1, &[&[1]]));
    apply(1, &|image| set_broker_config(image, Some(BrokerId(1)), MIN_ISR, "1"));
    image
}

#[test]
fn a_single_node_continues_its_log_and_leads_again_without_an_unclean_election() {
    for incarnation in [1, 2] {
        let mut copy = single_node();
        let id = SnapshotId { end: Offset(copy.version().cast_signed()), epoch: LeaderEpoch(57) };
        let mut rig =
            Rig::founded(Foundation::of_single_node(copy.clone(), id, Timestamp(1)), settings());
        rig.lead();
        rig.commit();
        assert_eq!((rig.fenced(), rig.partition()), (vec![1], (-1, vec![], vec![1])));
        assert_eq!(
            [None, Some(BrokerId(1))].map(|of| min_isr(rig.image(), of)),
            [Some("1".to_owned()), None]
        );
        let end = rig.end();
        rig.fail_over();
        assert_eq!(rig.end(), end.plus(3), "the second leader has nothing to add");

        rig.join(registration(1, incarnation));
        assert_eq!((rig.partition().0, rig.status().counters.unclean_elections), (1, 0));
        let Ok(MetadataFetched::Records(_, bytes)) = rig.fetch(rig.fetch_at(id.end, id.epoch))
        else {
            panic!("the log does not continue");
        };
        for (header, bytes) in split(&bytes).flatten() {
            batch::load(&mut copy, &header, &bytes).expect("it follows");
        }
        assert_eq!(copy, *rig.image());
    }
}

#[test]
fn a_single_node_with_a_holding_topic_grows_into_a_cluster_with_its_level() {
    let mut image = single_node();
    let target = Record::Config(ConfigRecord {
        resource: ConfigResource::Topic,
        resource_name: "t1".to_owned(),
        name: TARGET.to_owned(),
        value: Some("jobs".to_owned()),
    });
    image.replay(&target).expect("it follows");
    let id = SnapshotId { end: Offset(image.version().cast_signed()), epoch: LeaderEpoch(57) };
    let mut rig = Rig::founded(Foundation::of_single_node(image, id, Timestamp(1)), settings());
    rig.lead();
    rig.commit();
    assert_eq!(finalized_level(rig.image()), SCHEDULE_LEVEL);
}

#[test]
fn a_broker_that_is_ahead_of_a_survivor_installs_its_snapshot() {
    let mut lost = Rig::cluster(settings());
    let (survivor, epoch) = (lost.image().clone(), lost.epoch);
    lost.fail_over();
    lost.run(500, &[2, 3]);
    lost.allocate();
    lost.beat(1, |beat| beat.wants_fence = true);
    lost.admin(create_topic(2, &[&[2]]));
    let mut applied = lost.image().clone();
    let first = applied.records().find_map(|record| match record {
        Record::Partition(state) if state.topic == PARTITION.topic => Some(state),
        _ => None,
    });
    let added = PartitionRecord { index: PartitionIndex(1), ..first.expect("a partition") };
    applied.replay(&Record::Partition(added)).expect("the topic grows");

    let foundation = Foundation::of_survivor(&survivor, epoch, Timestamp(1));
    let (id, bytes) = (foundation.metadata.id, foundation.metadata.encode().expect("a snapshot"));
    let mut rig = Rig::founded(foundation, settings());
    rig.lead();
    rig.commit();
    let fetched = rig.fetch(rig.fetch_at(lost.end(), lost.epoch));
    assert!(matches!(fetched, Ok(MetadataFetched::Snapshot(one)) if one == id), "{fetched:?}");
    assert!(id.epoch > lost.epoch && id.end > lost.end());

    let (applied, input) = (Arc::new(applied), Input::Snapshot(id, vec![bytes]));
    let replay =
        Replay { broker: BrokerId(2), stored: applied.clone(), image: applied.clone(), input };
    let replayed = replay.run().expect("it is readable");
    assert!(!replayed.is_unrelated);
    let [old, new] = [&applied, &replayed.image].map(|image| {
        let epochs = image.partition(PARTITION).expect("the partition exists").epochs;
        [epochs.leader.0.into(), epochs.partition.into(), image.next_producer_id().0]
    });
    assert!(old.iter().zip(&new).all(|(old, new)| old < new), "{old:?} {new:?}");
    let changes = Delta::from_snapshot(&applied, &replayed.image).changes.into_iter();
    let changes = Vec::from_iter(changes.map(|one| (one.topic.0[0], one.partitions, one.fate)));
    assert_eq!(
        changes,
        [(1, 1..2, Fate::Removed), (1, 0..1, Fate::Elected), (2, 0..1, Fate::Removed)]
    );
}
