//! Snapshots of the metadata: when they are written, what goes then, and what a start makes of
//! them.

use std::num::NonZeroU32;

use corelog_core::io::request::{Reply, Request};
use corelog_core::metadata::Command;

use super::broker::{Broker, NotStarted, SNAPSHOT_MS, index_of};
use super::directory::{Directory, Name};
use super::earlier;

/// Changes the metadata so many times, with time for a snapshot after each; how many changes were
/// answered.
fn change(broker: &mut Broker, times: usize) -> i64 {
    let mut answered = 0;
    for _ in 0..times {
        let command = Command::AllocateProducerIds { count: NonZeroU32::MIN };
        let reply = broker.ask(Request::Metadata(command));
        answered += i64::from(matches!(reply, Some(Reply::Metadata(Ok(_)))));
        broker.leap(SNAPSHOT_MS);
    }
    answered
}

fn snapshots(directory: &Directory) -> Vec<Name> {
    directory.files.keys().copied().filter(|name| matches!(name, Name::Snapshot(_))).collect()
}

fn segments(directory: &Directory) -> Vec<Name> {
    let is_metadata = |name: &Name| matches!(name, Name::Segment(id) if index_of(*id).is_none());
    directory.files.keys().copied().filter(is_metadata).collect()
}

/// On a directory of before there were snapshots.
fn started() -> Broker {
    Broker::start(&mut earlier::format_2(), 2).expect("it starts")
}

#[test]
fn the_log_stays_short_and_a_start_reads_nothing_before_the_snapshot() {
    let mut broker = started();
    change(&mut broker, 20);
    (0..5).for_each(|_| broker.leap(SNAPSHOT_MS));
    let directory = &mut broker.directory;
    assert_eq!((snapshots(directory).len(), segments(directory).len()), (2, 1));
    directory.write(segments(directory)[0], 0, &[0xff; 70]);
    let image = Broker::start(directory, 1).expect("it starts").image;
    assert_eq!((image.next_producer_id().0, image.partition_count()), (20, 4));
}

#[test]
fn a_kill_at_any_change_of_a_file_loses_nothing_even_without_the_newest_snapshot() {
    for fuse in 0.. {
        let mut broker = started();
        broker.directory.fuse = Some(fuse);
        let answered = change(&mut broker, 5);
        let whole = Directory { fuse: None, ..broker.directory.clone() };
        let mut without = whole.clone();
        without.files.retain(|name, _| Some(name) != snapshots(&whole).last());
        for mut directory in [whole, without] {
            let image = Broker::start(&mut directory, 1).expect("it starts").image;
            assert!((answered..=answered + 1).contains(&image.next_producer_id().0), "{fuse}");
            assert_eq!(image.partition_count(), 4, "{fuse}");
        }
        if broker.lives() {
            return;
        }
    }
}

#[test]
fn a_damaged_snapshot_is_told_and_replaced_and_two_refuse_the_start() {
    let mut broker = started();
    change(&mut broker, 5);
    (0..5).for_each(|_| broker.leap(SNAPSHOT_MS));
    let [older, newer] = snapshots(&broker.directory)[..] else { panic!("two are kept") };
    broker.directory.write(newer, 200, b"damage");
    let again = Broker::start(&mut broker.directory.clone(), 2).expect("it starts");
    assert_eq!((again.image.next_producer_id().0, again.report.damaged_snapshots.len()), (5, 1));
    assert!(matches!(snapshots(&again.directory)[..], [old, new] if old == older && new > newer));

    broker.directory.write(older, 200, b"damage");
    let why = refusal(&mut broker.directory);
    assert!(why.contains(&older.to_string()) && why.contains(&newer.to_string()), "{why}");
    broker.directory.files.retain(|name, _| ![older, newer].contains(name));
    assert!(refusal(&mut broker.directory).contains("no whole snapshot"));
}

#[test]
fn a_log_that_is_older_than_a_snapshot_refuses_the_start() {
    let mut broker = started();
    (0..5).for_each(|_| broker.leap(SNAPSHOT_MS));
    let mut earlier = broker.directory.clone();
    change(&mut broker, 1);
    let newest = snapshots(&broker.directory)[1];
    earlier.write(newest, 0, &broker.directory.files[&newest]);
    assert!(refusal(&mut earlier).contains("was longer"));
}

#[test]
fn none_is_written_until_the_disk_has_room() {
    let mut broker = started();
    broker.disk_free(1000);
    assert_eq!((change(&mut broker, 3), snapshots(&broker.directory).len()), (3, 0));
    broker.disk_free(1 << 30);
    broker.leap(60_000);
    assert_eq!(snapshots(&broker.directory).len(), 1);
}

fn refusal(directory: &mut Directory) -> String {
    match Broker::start(directory, 2) {
        Err(NotStarted::Refused(refusal)) => refusal.to_string(),
        _ => panic!("it starts"),
    }
}
