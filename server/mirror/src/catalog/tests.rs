//! A catalog follows the records of the metadata log.

use corelog_base::id::{PartitionIndex, TopicId};
use corelog_metadata::metadata::record::{
    Broker, BrokerId, ConfigRecord, ConfigResource, DirectoryId,
};
use corelog_metadata::metadata::{Image, Record, first_state};
use corelog_metadata::mirror::{NAME, SEALED};

use super::*;
use crate::report::{CopyState, NodeReport, PartitionReport, TopicReport};

const NODE: Node = Node { id: 1, is_clustered: true };
const SOURCE: &str = "mirror.m.bootstrap.servers";
const STATE: &str = "mirror.m.state";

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

fn advance(image: &mut Image, records: &[Record]) -> Option<Change> {
    let old = image.clone();
    records.iter().for_each(|record| image.replay(record).expect("it fits"));
    Change::between(NODE, &old, image)
}

fn catalog_of(image: &Image) -> Catalog {
    let mut catalog = Catalog::new(NODE.id);
    Change::between(NODE, &Image::default(), image).into_iter().for_each(|all| catalog.apply(all));
    catalog
}

/// The status while no copier responds.
fn shown(catalog: &Catalog) -> String {
    let mut words = Vec::new();
    for (name, report) in catalog.status(None, Err(Problem::fault("down", "", ""))) {
        let is_syncing = catalog.get(&name).is_some_and(|own| own.is_syncing);
        words.push(if is_syncing { format!("{name}+sync") } else { name });
        words.extend(report.problems.into_iter().map(|one| one.kind));
        for (topic, own) in report.topics {
            let led = own.led.iter().map(|one| format!(":{}={:?}", one.partition, one.state));
            words.push(format!("{topic}/{}{}", own.partitions, String::from_iter(led)));
        }
        words.extend(report.sealed.iter().map(|(topic, seal)| format!("{topic}={seal}")));
    }
    words.join(" ")
}

#[test]
fn the_status_follows_the_metadata_without_a_copier() {
    let again = [vec![Record::RemoveTopic(id(5))], topic("a", 4, &[1]), set("a", NAME, "m")];
    let seal = [set("a", NAME, ""), set("a", SEALED, "m:promoted")];
    let (mut image, mut catalog) = (Image::default(), Catalog::new(NODE.id));
    // Without a status, nothing must change.
    for (records, expected) in [
        (topic("a", 5, &[2, 1]), None),
        (set("a", NAME, "m"), Some("m mirror_missing a/2:1=Stopped")),
        (set("", SOURCE, "source:9092"), Some("m down a/2:1=Blocked")),
        (topic("__consumer_offsets", 9, &[1]), Some("m+sync down a/2:1=Blocked")),
        (set("a", NAME, "m"), None),
        (set("", "log.retention.ms", "1"), None),
        (register(true), Some("m down a/2")),
        (register(false), Some("m+sync down a/2:1=Blocked")),
        (again.concat(), Some("m+sync down a/1:0=Blocked")),
        (set("", STATE, "other"), Some("m invalid a/1:0=Stopped")),
        (set("", STATE, "sealed"), Some("m+sync down a/1:0=Paused")),
        (seal.concat(), Some("m+sync a=promoted")),
        ([set("", STATE, ""), set("", SOURCE, "")].concat(), Some("")),
    ] {
        let change = advance(&mut image, &records);
        assert_eq!(change.is_some(), expected.is_some(), "{records:?}");
        let Some((change, expected)) = change.zip(expected) else { continue };
        catalog.apply(change);
        assert_eq!([shown(&catalog), shown(&catalog_of(&image))], [expected; 2]);
        assert_eq!(catalog.has_work(), expected.contains("down"), "{expected}");
    }
}

#[test]
fn a_change_of_one_among_many_topics_is_small_and_spares_other_mirrors() {
    let mut records =
        [set("", SOURCE, "a:1"), set("", "mirror.n.bootstrap.servers", "b:1")].concat();
    for number in 0..10_000 {
        let name = format!("t{number}");
        records.extend([topic(&name, number, &[1]), set(&name, NAME, "m")].concat());
    }
    let (mut image, mut catalog) = (Image::default(), Catalog::new(NODE.id));
    catalog.apply(advance(&mut image, &records).expect("a change"));
    let before = Vec::from_iter(catalog.valid().cloned());
    let change = advance(&mut image, &set("t77", "retention.ms", "1")).expect("a change");
    assert_eq!(
        (change.settings.is_some(), change.removed.len(), change.added.len()),
        (false, 1, 1)
    );
    catalog.apply(change);
    let after = before.iter().zip(catalog.valid());
    let after = after.map(|(old, new)| (Arc::ptr_eq(old, new), new.topics.len()));
    assert_eq!(Vec::from_iter(after), [(false, 10_000), (true, 0)]);
}

#[test]
fn only_a_report_of_the_current_leader_epoch_counts() {
    let mut image = Image::default();
    advance(
        &mut image,
        &[set("", SOURCE, "a:1"), topic("a", 1, &[1]), set("a", NAME, "m")].concat(),
    );
    for (leader_epoch, expected) in [(0, CopyState::Copying), (1, CopyState::Starting)] {
        let one = PartitionReport { leader_epoch, state: CopyState::Copying, ..Default::default() };
        let topics = [("a".to_owned(), TopicReport { partitions: 1, led: vec![one] })].into();
        let live = [("m".to_owned(), NodeReport { topics, ..NodeReport::default() })].into();
        let status = catalog_of(&image).status(Some("m"), Ok(live));
        assert_eq!(status["m"].topics["a"].led[0].state, expected);
    }
}

#[test]
fn a_check_lays_its_changes_over_the_stored_configs() {
    let mut image = Image::default();
    advance(&mut image, &[set("", SOURCE, "a:1"), set("", "mirror.m.topics", "x")].concat());
    for (mirror, name, value, expected) in [
        ("m", SOURCE, Some("b:1"), Some(("b:1", true, true))),
        ("m", "mirror.m.topics", None, Some(("a:1", false, true))),
        ("m", STATE, Some("other"), None),
        ("n", "mirror.n.bootstrap.servers", Some("c:1"), Some(("c:1", false, false))),
        ("n", SOURCE, Some("b:1"), None),
    ] {
        let changes = vec![(name.to_owned(), value.map(str::to_owned))];
        let check = Check { mirror: mirror.to_owned(), changes, ..Check::default() };
        let found = catalog_of(&image).proposed(check).ok();
        let found =
            found.as_ref().map(|(it, old)| (&*it.bootstrap, it.topics.is_some(), old.is_some()));
        assert_eq!(found, expected, "{mirror} {name}");
    }
}
