//! An assignment follows the records of the metadata log.

use corelog_base::id::TopicId;
use corelog_config::load::{ConfigFile, Flags, Mode, Sources, UnknownNames, load};
use corelog_config::machine::Machine;
use corelog_metadata::metadata::record::{Broker, ConfigRecord, ConfigResource, DirectoryId};
use corelog_metadata::metadata::{Record, first_state};
use corelog_metadata::mirror::{FAILOVERS, NAME, RESTORE, SEALED};
use corelog_metadata::schedule::{GRACE_MS, PAUSED, TARGET};
use corelog_metadata::tiered::RESTORING;

use super::*;

/// That of node 1.
fn empty(is_clustered: bool) -> Assignment {
    let text = "node.id=1\nlog.retention.ms=5000".to_owned();
    let sources = Sources {
        mode: Mode::Production,
        file: Some(ConfigFile::new("server.properties", text)),
        environment: Vec::new(),
        flags: Flags::default(),
        host_name: "host".to_owned(),
        machine: Machine::default(),
        unknown: UnknownNames::Ignored,
    };
    let config = load(&sources).expect("a valid configuration").config;
    Assignment { is_clustered, ..Assignment::new(Arc::new(config)) }
}

fn id(number: u128) -> TopicId {
    TopicId((number + 100).to_be_bytes())
}

fn topic(name: &str, number: u128, leaders: &[i32]) -> Vec<Record> {
    let partitions = (0..).zip(leaders).map(|(index, leader)| {
        let broker = Broker { id: BrokerId(*leader), directory: DirectoryId([7; 16]) };
        Record::Partition(first_state(broker, id(number), PartitionIndex(index)))
    });
    [Record::Topic { name: name.into(), id: id(number) }].into_iter().chain(partitions).collect()
}

/// Without a topic it is a cluster config, and without a value a deletion.
fn set(topic: &str, name: &str, value: &str) -> Vec<Record> {
    vec![Record::Config(ConfigRecord {
        resource: if topic.is_empty() { ConfigResource::Broker } else { ConfigResource::Topic },
        resource_name: topic.to_owned(),
        name: name.to_owned(),
        value: (!value.is_empty()).then(|| value.to_owned()),
    })]
}

fn register(is_fenced: bool) -> Vec<Record> {
    let end = [1, 1, 0, u8::from(is_fenced), 0];
    let fields: [&[u8]; 5] = [&[1, 0, 0], &[0, 0, 0, 1], &[9; 16], &[0; 8], &end];
    vec![Record::decode(&fields.concat()).expect("a RegisterBrokerRecord of version 0")]
}

/// Also checks the step against an assignment that begins at the new image.
fn advance(assignment: &mut Assignment, image: &mut Image, records: &[Record]) -> Vec<Holding> {
    let (old, before) = (image.clone(), Vec::from_iter(assignment.holdings().cloned()));
    records.iter().for_each(|record| image.replay(record).expect("it fits"));
    let differs = assignment.advance(&old, image);
    let after = Vec::from_iter(assignment.holdings().cloned());
    assert_eq!((differs, assignment.is_empty()), (before != after, after.is_empty()));
    let mut fresh = empty(assignment.is_clustered);
    fresh.advance(&Image::default(), image);
    assert_eq!((&fresh.own, &fresh.names), (&assignment.own, &assignment.names));
    after
}

fn shown(Holding { name, target, obstacle, led, .. }: &Holding) -> String {
    let obstacle = obstacle.map(|one| format!(" {one:?}")).unwrap_or_default();
    format!("{name}{:?}>{target}{obstacle}", Vec::from_iter(led.keys()))
}

fn holding_topic() -> Vec<Record> {
    [topic("h", 1, &[2, 1]), set("h", TARGET, "t")].concat()
}

#[test]
fn the_assignment_follows_leaders_targets_copies_and_restores() {
    let again = [vec![Record::RemoveTopic(id(1))], topic("h", 9, &[1]), set("h", TARGET, "t")];
    let (mut image, mut assignment) = (Image::default(), empty(true));
    for (records, expected) in [
        (topic("plain", 7, &[1]), ""),
        ([topic("elsewhere", 8, &[2]), set("elsewhere", TARGET, "plain")].concat(), ""),
        (holding_topic(), "h[1]>t NoTarget"),
        (set("h", PAUSED, "true"), "h[1]>t Paused"),
        (topic("t", 2, &[2]), "h[1]>t Paused"),
        (set("h", PAUSED, "false"), "h[1]>t"),
        (set("plain", "retention.ms", "1"), "h[1]>t"),
        (set("t", NAME, "m"), "h[1]>t TargetIsReadOnly"),
        (set("t", NAME, RESTORE), "h[1]>t TargetIsReadOnly"),
        (set("t", NAME, ""), "h[1]>t"),
        (set("t", TARGET, "plain"), "h[1]>t TargetIsNotAllowed"),
        (set("t", TARGET, ""), "h[1]>t"),
        (set("h", TARGET, "h"), "h[1]>h TargetIsNotAllowed"),
        (set("h", TARGET, "_schemas"), "h[1]>_schemas TargetIsNotAllowed"),
        (set("h", TARGET, "__consumer_offsets"), "h[1]>__consumer_offsets TargetIsNotAllowed"),
        (set("h", TARGET, "t"), "h[1]>t"),
        (set("h", NAME, "m"), ""),
        (set("h", NAME, RESTORE), ""),
        (set("h", NAME, ""), "h[1]>t"),
        (register(true), ""),
        (register(false), "h[1]>t"),
        (set("", RESTORING, "true"), ""),
        (set("", RESTORING, ""), "h[1]>t"),
        (again.concat(), "h[0]>t"),
        (vec![Record::RemoveTopic(id(2))], "h[0]>t NoTarget"),
        (set("plain", TARGET, "u"), "h[0]>t NoTarget, plain[0]>u NoTarget"),
        (set("h", TARGET, ""), "plain[0]>u NoTarget"),
        (vec![Record::RemoveTopic(id(7))], ""),
    ] {
        let all = advance(&mut assignment, &mut image, &records);
        assert_eq!(Vec::from_iter(all.iter().map(shown)).join(", "), expected, "{records:?}");
    }
}

#[test]
fn a_single_node_leads_every_partition() {
    let records = [holding_topic(), register(true)].concat();
    let all = advance(&mut empty(false), &mut Image::default(), &records);
    assert_eq!(shown(&all[0]), "h[0, 1]>t NoTarget");
}

#[test]
fn sent_records_stay_as_the_topic_or_the_broker_says() {
    let (mut image, mut assignment) = (Image::default(), empty(true));
    for (records, expected) in [
        (holding_topic(), (600_000, Some(5000))),
        (set("h", GRACE_MS, "120000"), (120_000, Some(5000))),
        (set("", "log.retention.ms", "7000"), (120_000, Some(7000))),
        (set("h", "retention.ms", "-1"), (120_000, None)),
        (set("", "log.retention.bytes", "1000000"), (120_000, Some(0))),
        (set("h", "retention.bytes", "-1"), (120_000, None)),
        (set("h", "retention.ms", "9000"), (120_000, Some(9000))),
        (set("h", "cleanup.policy", "compact"), (120_000, None)),
    ] {
        let all = advance(&mut assignment, &mut image, &records);
        assert_eq!((all[0].grace_ms, all[0].keep_ms), expected, "{records:?}");
    }
}

#[test]
fn a_failover_changes_the_origin_and_rewinds_the_sources_progress() {
    let (mut image, mut assignment) = (Image::default(), empty(true));
    let before = advance(&mut assignment, &mut image, &holding_topic());
    let seal = [set("h", FAILOVERS, "1"), set("h", SEALED, "m:failed-over")];
    let after = advance(&mut assignment, &mut image, &seal.concat());
    let [before, after] = [&before[0].led[&1], &after[0].led[&1]];
    assert_ne!(before.origin, after.origin);
    assert_eq!((before.with_other_id, after.with_other_id), (Inherit::Nothing, Inherit::Rewound));
}
