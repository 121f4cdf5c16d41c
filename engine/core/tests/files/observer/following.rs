//! The metadata log: commits, divergence, transactions, failures, and replicas that come and go.

use bytes::Bytes;
use corelog_core::id::{Offset, TopicPartition};
use corelog_core::io::notice::observer::ObserverFailure;
use corelog_core::io::peer::PeerError;

use super::*;

fn started() -> (Controller, Broker) {
    let controller = Controller::new();
    let broker = Broker::join(&mut empty_directory(), &controller);
    (controller, broker)
}

/// The same broker after a kill, before it has reached a controller.
fn restarted(broker: &Broker) -> Broker {
    Broker::start(&mut Directory { fuse: None, ..broker.directory.clone() }, 2).expect("it starts")
}

#[test]
fn only_committed_records_are_stored_and_published() {
    let (mut controller, mut broker) = started();
    assert!(broker.status().is_caught_up);
    controller.commit(&[feature(1)]);
    controller.append(&[feature(2)]);
    broker.follow(&controller);
    assert_eq!((level(&broker), level(&restarted(&broker))), (Some(1), Some(1)));
    assert_eq!(broker.status().offset, controller.high_watermark.plus(-1));

    // The next leader lacks the second record.
    controller.elect();
    controller.commit(&[marker(NO_OP)]);
    controller.commit(&[Record::FeatureLevel { name: "other".into(), level: 1 }]);
    broker.follow(&controller);
    for mut broker in [restarted(&broker), broker] {
        broker.follow(&controller);
        assert_eq!((level(&broker), broker.image.version() as i64), (Some(1), controller.end().0));
        assert_eq!((broker.status().failure, broker.status().is_caught_up), (None, true));
    }
}

#[test]
fn an_idle_quorum_advances_the_offset_without_writes_or_deltas() {
    let (mut controller, mut broker) = started();
    broker.pass(20_000);
    let (files, version) = (broker.directory.clone(), broker.image.version());
    for _ in 0..1_000 {
        controller.commit(&[marker(NO_OP)]);
        broker.follow(&controller);
        assert_eq!(broker.status().offset, controller.end().plus(-1));
    }
    assert!(broker.directory == files && broker.image.version() == version);
    // They do not pile up in memory for ever.
    (0..100).for_each(|_| controller.commit(&[marker(NO_OP)]));
    broker.follow(&controller);
    assert!(restarted(&broker).image.version() > 1_000);
}

#[test]
fn a_transaction_is_published_whole_or_not_at_all_also_after_a_kill() {
    for (last, expected) in [(END, Some(3)), (ABORT, None)] {
        for fuse in 0.. {
            let (mut controller, mut broker) = started();
            for record in [marker(BEGIN), feature(2), feature(3)] {
                controller.commit(&[record]);
                broker.follow(&controller);
                assert_eq!((level(&broker), level(&restarted(&broker))), (None, None));
            }
            controller.commit(&[marker(last)]);
            broker.directory.fuse = Some(fuse);
            broker.follow(&controller);
            let mut again = restarted(&broker);
            assert!([None, expected].contains(&level(&again)), "{fuse}");
            again.follow(&controller);
            assert_eq!(
                (level(&again), again.status().offset.plus(1)),
                (expected, controller.end())
            );
            if broker.lives() {
                assert_eq!(level(&broker), expected);
                break;
            }
        }
    }
}

#[test]
fn a_replica_that_has_left_and_returned_keeps_its_log_wherever_the_catch_up_ends() {
    let (mut controller, directory) = with_records();
    controller.commit(&[reassign(0, &[2], 2)]);
    // More than one commit of the journal holds.
    (1..400).for_each(|_| controller.commit(&[feature(1)]));
    controller.commit(&[reassign(0, &[2, 1], 1)]);
    for fuse in 0.. {
        let mut broker = Broker::start(&mut directory.clone(), 2).expect("it starts");
        (0..5).for_each(|_| assert!(broker.fetch_once(&controller)));
        assert!(!broker.status().is_caught_up);
        broker.directory.fuse = Some(fuse);
        broker.follow(&controller);
        let mut directory = Directory { fuse: None, ..broker.directory.clone() };
        assert_eq!(Broker::join(&mut directory, &controller).read(0), Ok(2), "{fuse}");
        if broker.lives() {
            return assert!(broker.status().is_caught_up);
        }
    }
}

#[test]
fn a_start_removes_a_reassigned_replica_unless_it_may_be_the_only_copy() {
    // The new leader, and whether the replica's files are kept in `orphans/`.
    for (leader, is_kept) in [(2, false), (-1, true)] {
        let (mut controller, mut directory) = with_records();
        let mut broker = Broker::join(&mut directory, &controller);
        controller.commit(&[reassign(0, &[2], leader)]);
        // The broker is killed as soon as the record is durable.
        broker.directory.fuse = Some(1);
        broker.follow(&controller);
        assert_eq!(stored(&broker.directory), [0, 1]);
        let again = restarted(&broker);
        assert_eq!(stored(&again.directory), [1]);
        assert_eq!(!again.directory.orphans.is_empty(), is_kept);
    }
}

#[test]
fn a_stalled_shard_delays_no_other_and_gets_few_deltas() {
    let (mut controller, mut broker) = started();
    let before = broker.status().offset;
    broker.stalled = Some((ShardId(1), Vec::new()));
    for next in 1..50 {
        controller.commit(&[feature(next)]);
        broker.follow(&controller);
        assert_eq!((level(&broker), broker.status().offset), (Some(next), before));
    }
    let (_, waiting) = broker.stalled.take().expect("it is stalled");
    assert_eq!(waiting.len(), 2);
    broker.settle(waiting.into_iter().map(|event| (1, event)).collect());
    assert_eq!(broker.status().offset, controller.end().plus(-1));
}

#[test]
fn a_batch_that_is_larger_than_the_journal_takes_is_stored_as_a_snapshot() {
    let (mut controller, mut broker) = started();
    controller.commit(&Vec::from_iter((1..=3_000).map(feature)));
    broker.follow(&controller);
    assert_eq!((level(&broker), level(&restarted(&broker))), (Some(3_000), Some(3_000)));
}

#[test]
fn fatal_errors_stop_the_observer() {
    type Row = (fn(&mut Controller, &mut Broker), fn(&ObserverFailure) -> bool);
    let rows: [Row; 4] = [
        (
            |_, broker| {
                let refusal = PeerFailure::Refused(PeerError::InconsistentClusterId);
                broker.respond(Channel::Observer, Err(refusal.clone()));
                broker.leap(1_000);
                assert_eq!(broker.status().failure, None, "the other controller may be ours");
                broker.respond(Channel::Observer, Err(refusal));
            },
            |failure| *failure == ObserverFailure::ClusterId(address(2)),
        ),
        (
            |controller, _| {
                controller.push(&[Bytes::from_static(&[1, 99, 0, 0])], None);
                controller.commit(&[feature(2)]);
            },
            |failure| failure.to_string().contains("offset 3: version 0 of record type 99"),
        ),
        (
            |controller, _| {
                *controller = Controller::new();
                controller.elect();
            },
            |failure| {
                *failure == ObserverFailure::Diverged { committed: Offset(3), leaders: Offset(2) }
            },
        ),
        (
            |controller, broker| {
                broker.failing.insert(TopicPartition::METADATA);
                controller.commit(&[feature(1)]);
                broker.follow(controller);
                broker.pass(20_000);
                controller.commit(&[feature(2)]);
            },
            |failure| matches!(failure, ObserverFailure::Unwritten(_)),
        ),
    ];
    for (row, (cause, is_expected)) in rows.into_iter().enumerate() {
        let (mut controller, mut broker) = started();
        controller.commit(&[feature(1)]);
        broker.follow(&controller);
        let mut broker = restarted(&broker);
        cause(&mut controller, &mut broker);
        broker.follow(&controller);
        broker.pass(1_000);
        let failure = broker.status().failure;
        assert!(failure.as_ref().is_some_and(is_expected), "{row}: {failure:?}");
        assert_eq!(level(&broker), Some(1), "{row}");
    }
}

#[test]
fn the_operator_hears_of_silent_controllers_and_of_their_return() {
    let (controller, mut broker) = started();
    let mut asked = Vec::new();
    for _ in 0..69 {
        asked.extend(broker.request(Channel::Observer).map(|sent| sent.address.port));
        broker.respond(Channel::Observer, Err(PeerFailure::TimedOut));
        broker.leap(1_000);
    }
    assert_eq!((&asked[..5], broker.status().controller), (&[1, 2, 1, 2, 1][..], None));
    broker.follow(&controller);
    assert_eq!(broker.status().controller, Some(address(2)), "the next one in turn");
    use ObserverNotice::{ActiveController, NoController};
    let notices = broker.observer_notices();
    assert!(
        matches!(
            notices[..],
            [
                ActiveController { .. },
                NoController { ms: 5_000, .. },
                NoController { ms: 65_000, .. },
                ActiveController { .. }
            ]
        ),
        "{notices:?}"
    );
}

#[test]
fn the_fetch_timeout_doubles_only_for_a_controller_that_is_slow() {
    let unreachable = || PeerFailure::Unreachable("timed out".into());
    let timeout_ms = |broker: &Broker, port: u16| {
        let sent = broker.request(Channel::Observer).expect("a fetch");
        assert_eq!(sent.address, address(port));
        sent.timeout_ms
    };
    // Controller 1 fails in this way, and controller 2 is silent.
    let round = |broker: &mut Broker, failure: PeerFailure| {
        [(1, failure), (2, unreachable())].map(|(port, failure)| {
            let seconds = timeout_ms(broker, port) / 1_000;
            broker.respond(Channel::Observer, Err(failure));
            broker.leap(1_000);
            seconds
        })
    };
    for recovers in [false, true] {
        let (controller, mut broker) = started();
        for seconds in [2, 2, 4, 8, 16, 32, 64, 64] {
            assert_eq!(round(&mut broker, PeerFailure::TimedOut), [seconds, 2]);
        }
        match recovers {
            true => broker.follow(&controller),
            false => assert_eq!(round(&mut broker, unreachable()), [64, 2]),
        }
        assert_eq!(timeout_ms(&broker, 1), 2_000, "{recovers}");
    }
}
