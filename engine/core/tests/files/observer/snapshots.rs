//! Snapshots that the broker fetches, and those that it writes itself.

use corelog_core::io::notice::observer::ObserverFailure;

use super::*;
use crate::files::broker::SNAPSHOT_MS;

fn snapshots(directory: &Directory) -> usize {
    directory.files.keys().filter(|name| matches!(name, Name::Snapshot(_))).count()
}

/// The controller has removed [`TOPIC`] and created another, and its log tells of neither.
fn compact(controller: &mut Controller) {
    controller.elect();
    (0..10).for_each(|_| controller.commit(&[marker(NO_OP)]));
    controller.compact(
        &[&[registration(), feature(7)][..], &topic("other", TopicId([8; 16]), 3)].concat(),
    );
}

#[test]
fn a_kill_at_any_step_of_an_installation_leaves_the_old_metadata_or_the_new() {
    let (mut controller, directory) = with_records();
    compact(&mut controller);
    let mut later = controller.clone();
    later.commit(&[feature(8)]);
    let mut finished_at_start = 0;
    for fuse in 0.. {
        let mut broker = Broker::start(&mut directory.clone(), 2).expect("it starts");
        broker.directory.fuse = Some(fuse);
        broker.follow(&controller);
        broker.pass(70_000);
        let mut directory = Directory { fuse: None, ..broker.directory.clone() };
        let mut again = Broker::start(&mut directory, 2).expect("it starts");
        let is_new = level(&again) == Some(7);
        assert_eq!(stored(&again.directory).is_empty(), is_new, "{fuse}");
        finished_at_start += again.observer_notices().len();

        again.follow(&later);
        let last = Broker::start(&mut again.directory.clone(), 2).expect("it starts");
        for broker in [&again, &last] {
            let names = Vec::from_iter(broker.image.topics().map(|topic| &*topic.name));
            assert_eq!((level(broker), names), (Some(8), vec!["other"]), "{fuse}");
            assert_eq!((stored(&broker.directory), broker.directory.orphans.len()), (vec![], 0));
        }
        if broker.lives() {
            return assert!(is_new && finished_at_start > 0);
        }
    }
}

#[test]
fn a_snapshot_keeps_the_logs_of_the_topics_that_it_has() {
    let (mut controller, mut directory) = with_records();
    let mut broker = Broker::join(&mut directory, &controller);
    controller.commit(&[feature(1)]);
    controller.compact(&[&[registration(), feature(1)][..], &topic("numbers", TOPIC, 3)].concat());
    broker.follow(&controller);
    assert_eq!([0, 1, 2].map(|index| broker.read(index)), [Ok(2), Ok(2), Ok(0)]);
}

#[test]
fn a_snapshot_of_controllers_that_were_formatted_again_deletes_nothing() {
    let (_, mut directory) = with_records();
    let mut formatted = Controller::new();
    compact(&mut formatted);
    formatted.compact(&topic("numbers", TopicId([9; 16]), 3));
    let mut broker = Broker::join(&mut directory, &formatted);
    broker.pass(70_000);
    assert_eq!(broker.status().failure, Some(ObserverFailure::Unrelated));
    assert_eq!(stored(&broker.directory), [0, 1]);
}

#[test]
fn a_download_starts_over_when_its_snapshot_is_gone() {
    let mut controller = Controller::new();
    compact(&mut controller);
    let mut broker = Broker::start(&mut empty_directory(), 2).expect("it starts");
    (0..3).for_each(|_| assert!(broker.fetch_once(&controller)));
    let request = broker.request(Channel::Observer).map(|sent| &sent.request);
    assert!(matches!(request, Some(PeerRequest::FetchSnapshot(next)) if next.position > 0));
    controller.commit(&[feature(9)]);
    controller.compact(&[feature(9)]);
    broker.follow(&controller);
    broker.leap(1_000);
    broker.follow(&controller);
    assert_eq!((level(&broker), broker.status().is_caught_up), (Some(9), true));
}

#[test]
fn a_snapshot_that_stays_unreadable_is_fatal_and_changes_nothing() {
    let (mut controller, mut directory) = with_records();
    compact(&mut controller);
    let (_, file) = controller.snapshot.as_mut().expect("a snapshot");
    *file = file.slice(..file.len() - 1);
    let broker = Broker::join(&mut directory, &controller);
    assert!(matches!(broker.status().failure, Some(ObserverFailure::Unreadable(_))));
    assert_eq!((stored(&broker.directory), snapshots(&broker.directory)), (vec![0, 1], 0));
}

#[test]
fn the_broker_trims_its_log_with_snapshots_of_its_own() {
    let mut controller = Controller::new();
    compact(&mut controller);
    let mut broker = Broker::join(&mut empty_directory(), &controller);
    for next in 1..10 {
        controller.elect();
        controller.commit(&[feature(next)]);
        broker.follow(&controller);
        (0..3).for_each(|_| broker.leap(SNAPSHOT_MS));
        // Each start resumes at the snapshot's offset and epoch, or the controller would object.
        broker = Broker::join(&mut broker.directory, &controller);
        assert_eq!((level(&broker), broker.status().failure), (Some(next), None));
    }
    let is_segment = |name: &&Name| matches!(name, Name::Segment(_));
    let segments = broker.directory.files.keys().filter(is_segment).count();
    assert!(snapshots(&broker.directory) == 2 && segments <= 2, "{segments}");
}
