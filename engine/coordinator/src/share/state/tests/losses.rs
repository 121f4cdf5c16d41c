//! States whose log has lost its end, and states that have lost records of their own.

use super::*;
use crate::share::state::{LogHistory, Loss};

/// The Read of the leader of the last epoch.
fn lead(starts: &[(i32, i64)], end: i64) -> Request {
    let starts = Vec::from_iter(starts.iter().map(|one| (LeaderEpoch(one.0), Offset(one.1))));
    let log = Some(LogHistory::new(&starts, Offset(end)));
    Request::Read { key: key(0), leader_epoch: starts[starts.len() - 1].0, log }
}

#[test]
fn a_state_falls_back_once_to_where_its_epoch_ends() {
    let stored = [batch(12, 15, Acknowledged, 1), batch(18, 19, Available, 2)];
    // The end of the state's epoch; the start offset, the ranges and the count that remain.
    for (end, start, kept, count) in [
        (25, 10, &stored[..], 4),
        (20, 10, &stored[..], 4),
        (18, 10, &stored[..1], 4),
        (14, 10, &[batch(12, 13, Acknowledged, 1)][..], 2),
        (10, 10, &[][..], 0),
        (1, 1, &[][..], 0),
    ] {
        for epoch in [0, 3] {
            let mut world = World::new();
            world.ask(initialize(0, 1, 0)).unwrap();
            world.ask(lead(&[(epoch, 0)], 0)).unwrap();
            world.ask(write(0, (1, epoch), (10, 4), &stored)).unwrap();
            world.reload();
            let read = lead(&[(epoch, 0), (5, end), (6, 50)], 60);
            assert_eq!(world.ask(read.clone()), state(1, start, kept));
            world.reload();
            let waiting = if end < 20 { 0 } else { 2 };
            assert_eq!(world.ask(summarize(0)), summary(1, 6, start, (count, waiting)));
            let late = world.ask(write(0, (1, epoch), (20, 0), &[]));
            assert_eq!(late, Err(StateError::FencedLeaderEpoch));
            world.ask(write(0, (1, 6), (70, 0), &[])).unwrap();
            assert_eq!(world.ask(read), state(1, 70, &[]), "a late copy of the Read");
            let loss = Loss::LogEnd { key: key(0), reached: Offset(20), end: Offset(end) };
            assert_eq!(world.losses, Vec::from_iter((end < 20).then_some(loss)));
        }
    }
}

#[test]
fn a_state_skips_nothing_after_any_number_of_epochs() {
    // Each epoch has ten records, so epoch 5 ends at offset 60.
    for (epochs, stored, start) in [(256, 65, 60), (256, 55, 55), (600, 65, 40), (600, 35, 35)] {
        let starts = Vec::from_iter((0..epochs).map(|epoch| (epoch, 10 * i64::from(epoch))));
        let mut world = World::new();
        world.ask(initialize(0, 1, 0)).unwrap();
        world.ask(lead(&starts[..6], 50)).unwrap();
        world.ask(write(0, (1, 5), (stored, 0), &[])).unwrap();
        let read = lead(&starts, 10_000);
        let Request::Read { log: Some(log), .. } = &read else { panic!("{read:?}") };
        assert!(log.starts.len() <= LogHistory::EPOCHS);
        assert_eq!(world.ask(read), state(1, start, &[]), "{epochs} epochs");
    }
}

#[test]
fn a_reset_refers_to_the_log_of_its_time() {
    for (end, start) in [(40, 30), (20, 20)] {
        let mut world = World::new();
        let change = metadata::PartitionChange::of(TOPIC, PartitionIndex(0));
        let change = metadata::PartitionChange { leader: Some(BrokerId(0)), ..change };
        Arc::make_mut(&mut world.image).replay(&metadata::Record::PartitionChange(change)).unwrap();
        world.reload();
        world.ask(initialize(0, 1, 30)).unwrap();
        world.reload();
        assert_eq!(world.ask(lead(&[(0, 0), (1, 5), (2, end)], 60)), state(1, start, &[]));
    }
}

#[test]
fn a_state_of_an_unknown_epoch_falls_back_only_to_the_log_end() {
    for (end, start) in [(40, 30), (20, 20)] {
        let mut world = World::new();
        for request in [initialize(0, 1, 0), read(0, 3), write(0, (1, 3), (30, 0), &[])] {
            world.ask(request).unwrap();
        }
        assert_eq!(world.ask(lead(&[(3, 0), (4, 5)], end)), state(1, start, &[]));
    }
}

#[test]
fn a_state_without_some_of_its_records_takes_writes_and_skips_nothing() {
    let accepted = [batch(8, 9, Acknowledged, 1)];
    // The dropped offsets, and the state epoch and start offset after them.
    for (skipped, epoch, start) in [(0..3, 0, 3), (2..3, 1, 3), (1..4, 1, 0)] {
        let mut world = World::new();
        for request in [
            initialize(0, 1, -1),
            write(0, (1, 0), (5, 2), &accepted),
            initialize(0, 2, 0),
            write(0, (2, 0), (3, 0), &[]),
        ] {
            world.ask(request).unwrap();
        }
        world.skipped = skipped;
        world.reload();
        assert_eq!(world.losses, [Loss::Records(key(0), Offset(start))]);
        for start in start..start + 5 {
            assert_eq!(world.ask(read(0, 0)), state(epoch, start, &[]));
            assert_eq!(world.ask(write(0, (epoch, 0), (start + 1, 0), &[])), Ok(Reply::Done));
            world.reload();
        }
    }
}
