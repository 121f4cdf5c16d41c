//! The autopilot's moves, the record of each move, and its rate.

use std::collections::BTreeSet;

use super::reassignment::{FULL, MOVING, submit};
use super::*;
use crate::autopilot::history::{Line, Stance};
use crate::autopilot::round::Move;
use crate::id::Timestamp;
use crate::metadata::image::{LastMove, Reason};
use crate::quorum::partitions::{begin_move, complete_moves, reassign, throttle_moves};
use crate::quorum::request::Reassignments;

fn recorded(reason: Reason, before: &str) -> Record {
    LastMove { reason, at: Timestamp(1), rate: None, before: ids(before) }.record(id(0))
}

/// The request is `to=REPLICAS` or `cancel`, with an optional `stale`.
fn repair(cluster: &mut Cluster, index: u32, request: &str) -> bool {
    let line = Line { at: Timestamp(5), stance: Stance::Did, kind: "repair", text: String::new() };
    let epoch = cluster.image.partition(id(index)).unwrap().epochs.partition;
    let one = Move {
        partition: id(index),
        partition_epoch: epoch - i32::from(has(request, "stale")),
        replicas: value(request, "to").map(ids),
        reason: Reason::Repair,
        line,
    };
    cluster.decide(|draft| begin_move(draft, &one, Timestamp(5)))
}

#[test]
fn a_move_of_the_autopilot_begins_only_if_it_is_still_valid() {
    #[rustfmt::skip]
    let rows = [
        ("", FULL, "to=423", MOVING),
        ("cordoned=2 fenced=3", FULL, "to=423", MOVING),
        ("", FULL, "to=321", "321 isr=123 leader=3 epoch=1"),
        ("", "123 isr=12 leader=1", "to=321", "321 isr=12 leader=1"),
        ("", FULL, "to=423 stale", ""),
        ("fenced=4", FULL, "to=423", ""),
        ("stopping=4", FULL, "to=423", ""),
        ("cordoned=4", FULL, "to=423", ""),
        ("drained=4", FULL, "to=423", ""),
        ("", FULL, "to=623", ""),
        ("", FULL, "to=442", ""),
        ("", FULL, "to=23", ""),
        ("unclean", "123 elr=1", "to=423", ""),
        // Its own move gets another target, or is cancelled.
        ("ours", MOVING, "to=523", "5231 isr=123 leader=1 add=5 remove=1 epoch=1"),
        ("ours", MOVING, "to=453", "45312 isr=123 leader=1 add=45 remove=12"),
        ("ours", MOVING, "cancel", "231 isr=123 leader=1 epoch=1"),
        ("ours unclean", "45123 isr=4 leader=4 add=45 remove=23", "cancel", ""),
        // Others' moves stay, also if no controller has recorded them.
        ("theirs", MOVING, "to=523", ""),
        ("theirs", MOVING, "cancel", ""),
        ("", MOVING, "cancel", ""),
        ("earlier", MOVING, "cancel", ""),
    ];
    for (words, before, request, after) in rows {
        let (case, mut cluster) =
            (format!("{words}, {before}, {request}"), Cluster::new(words, &[before]));
        for (word, record) in [
            ("ours", recorded(Reason::Repair, "123")),
            ("theirs", recorded(Reason::Operator, "123")),
            ("earlier", recorded(Reason::Load, "125")),
        ] {
            if has(words, word) {
                cluster.replay(record);
            }
        }
        assert_eq!(repair(&mut cluster, 0, request), !after.is_empty(), "{case}");
        cluster.expect(before, after, &case);
        let last = cluster.image.last_move(id(0)).filter(|last| last.at == Timestamp(5));
        let old = last.map(|last| BTreeSet::from_iter(last.before.iter().map(|id| id.0)));
        assert_eq!(old, (!after.is_empty()).then(|| [1, 2, 3].into()), "{case}");
    }
}

#[test]
fn a_move_and_its_record_share_a_batch() {
    let cluster = Cluster::new("", &[FULL; 2]);
    let settings = ControllerSettings { batch_records: 1, ..ControllerSettings::default() };
    let targets = [0, 1].map(|index| (id(index), Some(ids("423")))).into();
    let request = Reassignments { targets, may_change_factor: true, rate: None };
    let mut draft = Draft::new(&settings, cluster.image);
    reassign(&mut draft, &request, Timestamp(1));
    let batches = draft.finish().unwrap().batches;
    let is_pair =
        |it: &Vec<Record>| matches!(it[..], [Record::Config(_), Record::PartitionChange(_)]);
    assert!(batches.len() == 2 && batches.iter().all(is_pair), "{batches:?}");
}

#[test]
fn the_rate_of_an_operators_move_applies_to_its_new_replicas_until_it_ends() {
    let mut cluster = Cluster::new("", &[FULL, FULL, FULL, MOVING]);
    let rates = |cluster: &Cluster| {
        let rate = |index| cluster.image.move_to(id(index), BrokerId(4))?.rate;
        (cluster.image.move_rate().map(|(rate, _)| rate), [0, 1, 2, 3].map(rate))
    };
    submit(&mut cluster, 1, "to=423 rate=10").unwrap();
    assert_eq!(cluster.image.move_to(id(1), BrokerId(2)), None);
    // The clock stands still, and the later rate applies all the same.
    submit(&mut cluster, 0, "to=423 rate=20").unwrap();
    submit(&mut cluster, 0, "to=423").unwrap();
    assert!(repair(&mut cluster, 2, "to=423"));
    assert_eq!(rates(&cluster), (Some(20), [Some(20), Some(10), None, None]));
    cluster.decide(|draft| throttle_moves(draft, Some(10), Timestamp(0)));
    assert_eq!(rates(&cluster), (Some(10), [Some(10), Some(10), None, Some(10)]));
    submit(&mut cluster, 0, "cancel").unwrap();
    cluster.replay(partition(1, "423 isr=234 leader=2 epoch=9"));
    assert_eq!(rates(&cluster), (Some(10), [None, None, None, Some(10)]));
    cluster.decide(|draft| throttle_moves(draft, None, Timestamp(0)));
    assert_eq!(rates(&cluster).1, [None; 4]);
    assert_eq!(cluster.image.last_move(id(2)).unwrap().reason, Reason::Repair);
    cluster.replay(Record::RemoveTopic(TOPIC));
    assert_eq!(cluster.image.move_rate(), None);
}

#[test]
fn a_request_that_changes_nothing_makes_the_partition_an_operators() {
    let mut cluster = Cluster::new("", &[FULL, FULL]);
    assert!(repair(&mut cluster, 1, "to=423"));
    for (index, request, rate) in [(0, "to=123 rate=5", None), (1, "to=423 rate=5", Some(5))] {
        submit(&mut cluster, index, request).unwrap();
        let last = cluster.image.last_move(id(index)).unwrap();
        assert_eq!((last.reason, last.rate), (Reason::Operator, rate));
        let version = cluster.image.version();
        submit(&mut cluster, index, request).unwrap();
        assert_eq!(cluster.image.version(), version);
    }
}

#[test]
fn a_lower_minimum_completes_the_moves_that_have_waited_for_it() {
    let waiting = "321 isr=13 leader=1 add=3 remove=1";
    for (words, after) in [("min=2", ""), ("min=1", "32 isr=3 leader=3 epoch=1")] {
        let mut cluster = Cluster::new(words, &[waiting]);
        assert!(!cluster.decide(complete_moves));
        cluster.expect(waiting, after, words);
    }
}
