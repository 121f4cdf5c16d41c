//! The log and the snapshots that observers fetch.

use super::*;
use crate::io::peer::SnapshotFetch;
use crate::log::EpochEnd;
use crate::metadata::batch;
use crate::record::batch::split;

/// A response, with the number of its batches in place of their bytes.
#[derive(Debug, PartialEq)]
enum Found {
    Batches(usize),
    Diverging(EpochEnd),
    Snapshot(SnapshotId),
    Error(PeerError),
}

fn found(result: Result<MetadataFetched, PeerError>) -> Found {
    match result {
        Ok(MetadataFetched::Records(_, bytes)) => Found::Batches(split(&bytes).flatten().count()),
        Ok(MetadataFetched::Diverging(end)) => Found::Diverging(end),
        Ok(MetadataFetched::Snapshot(id)) => Found::Snapshot(id),
        Err(error) => Found::Error(error),
    }
}

impl Rig {
    /// The snapshot that the controller asks for now, if any.
    fn snapshot(&mut self) -> Option<(SnapshotId, Bytes)> {
        self.wait(0);
        let mut all = self.take(|effect| match effect {
            Effect::Snapshot(one) => Some((one.metadata.id, one.encode().expect("a snapshot"))),
            _ => None,
        });
        assert!(all.len() <= 1);
        all.pop()
    }

    /// Commits a batch, and stores the snapshot that follows.
    fn grow_and_snapshot(&mut self) -> SnapshotId {
        self.allocate();
        self.commit();
        let (id, bytes) = self.snapshot().expect("a snapshot is due");
        self.step(Event::Snapshotted(id, Ok(bytes)));
        id
    }

    fn piece(&mut self, snapshot: SnapshotId, position: u64) -> Result<Bytes, PeerError> {
        let (epoch, directory) = (self.epoch, directory(9));
        let fetch = SnapshotFetch { epoch, snapshot, position, directory, max_bytes: 100 };
        match self.call(Request::FetchSnapshot(fetch)) {
            Ok(Response::FetchSnapshot(_, result)) => result.map(|piece| piece.bytes),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_fetch_is_checked_against_the_log() {
    // The foundation ends at 8 in epoch 1. Epoch 2 has batches up to 11 and 12, epoch 4 one up to
    // 15.
    let mut rig = Rig::active(settings());
    rig.fail_over();
    let foundation = SnapshotId { end: Offset(8), epoch: LeaderEpoch(1) };
    let diverging =
        |epoch, end| Found::Diverging(EpochEnd { epoch: LeaderEpoch(epoch), end: Offset(end) });
    // The request's epoch, offset, last epoch and bytes.
    let rows = [
        ((4, 0, 0, 1 << 20), Found::Snapshot(foundation)),
        ((4, 7, 1, 1 << 20), Found::Snapshot(foundation)),
        ((4, 8, 2, 1 << 20), Found::Snapshot(foundation)),
        ((4, 10, 0, 1 << 20), Found::Snapshot(foundation)),
        ((4, 8, 1, 1 << 20), Found::Batches(3)),
        ((4, 8, 1, 1), Found::Batches(1)),
        ((4, 12, 2, 1 << 20), Found::Batches(1)),
        ((4, 15, 4, 1 << 20), Found::Batches(0)),
        ((4, 9, 1, 1 << 20), diverging(1, 8)),
        ((4, 13, 2, 1 << 20), diverging(2, 12)),
        ((4, 12, 3, 1 << 20), diverging(2, 12)),
        ((4, 16, 4, 1 << 20), diverging(4, 15)),
        ((0, 0, 0, 1 << 20), Found::Error(PeerError::FencedLeaderEpoch)),
        ((5, 15, 4, 1 << 20), Found::Error(PeerError::UnknownLeaderEpoch)),
        ((4, 15, 5, 1 << 20), Found::Error(PeerError::InvalidRequest)),
        ((4, 15, -1, 1 << 20), Found::Error(PeerError::InvalidRequest)),
        ((4, -1, 0, 1 << 20), Found::Error(PeerError::InvalidRequest)),
    ];
    for (row @ (epoch, offset, last_epoch, max_bytes), expected) in rows {
        let fetch = rig.fetch_at(Offset(offset), LeaderEpoch(last_epoch));
        let fetch = MetadataFetch { epoch: LeaderEpoch(epoch), max_bytes, ..fetch };
        assert_eq!(found(rig.fetch(fetch)), expected, "{row:?}");
    }
}

#[test]
fn a_follower_names_the_leader_or_is_not_available() {
    // The leader; the request's epoch minus the quorum's.
    let rows = [
        (Some(2), -1, PeerError::FencedLeaderEpoch),
        (Some(2), 0, PeerError::NotLeaderOrFollower),
        (Some(2), 1, PeerError::UnknownLeaderEpoch),
        (None, -1, PeerError::BrokerNotAvailable),
        (None, 0, PeerError::BrokerNotAvailable),
        (Some(1), 0, PeerError::BrokerNotAvailable),
    ];
    for (leader, delta, expected) in rows {
        let mut rig = Rig::active(settings());
        rig.follow(leader);
        let fetch = rig.fetch_at(Offset(0), LeaderEpoch(0));
        let fetch = MetadataFetch { epoch: LeaderEpoch(rig.epoch.0 + delta), ..fetch };
        let call = rig.send(Request::Fetch(BrokerId(9), fetch));
        let (named, result) = rig.fetched(call);
        let other = Leader { epoch: rig.epoch, voter: leader.filter(|id| *id != 1).map(voter) };
        assert_eq!((named, result.err()), (other, Some(expected)));
    }
}

#[test]
fn a_long_poll_ends_at_a_commit_its_deadline_or_the_end_of_its_connection() {
    let rows: [(Action, usize); 3] = [
        (Rig::commit, 1),
        (
            |rig| {
                rig.proposed.clear();
                rig.wait(500);
            },
            0,
        ),
        (|rig| rig.step(Event::Disconnected(ConnectionId(0))), 0),
    ];
    for (end, batches) in rows {
        let mut rig = Rig::cluster(settings());
        let fetch = MetadataFetch { max_wait_ms: 500, ..rig.fetch_at(rig.end(), rig.epoch) };
        let unknown = rig.fetch(MetadataFetch { high_watermark: None, ..fetch });
        assert!(matches!(unknown, Ok(MetadataFetched::Records(end, _)) if end == rig.end()));
        let call = rig.send(Request::Fetch(BrokerId(9), fetch));
        rig.allocate();
        assert!(rig.is_waiting(call), "an uncommitted batch is not served");
        end(&mut rig);
        assert_eq!(found(rig.fetched(call).1), Found::Batches(batches));
    }
}

#[test]
fn an_observer_reaches_the_committed_image_from_a_snapshot_in_pieces() {
    let mut rig = Rig::cluster(ControllerSettings { snapshot_bytes: 1, ..settings() });
    let id = rig.grow_and_snapshot();
    rig.beat(1, |beat| beat.wants_fence = true);
    assert_eq!(found(rig.fetch(rig.fetch_at(Offset(0), LeaderEpoch(0)))), Found::Snapshot(id));
    let mut file = Vec::new();
    let end = loop {
        match rig.piece(id, file.len() as u64) {
            Ok(piece) => file.extend_from_slice(&piece),
            Err(error) => break error,
        }
    };
    assert_eq!(end, PeerError::PositionOutOfRange);
    let (header, _) = batch::first(&file).expect("a batch");
    assert_eq!((header.is_control(), header.count()), (true, 3), "header, version and voters");
    let mut image = snapshot::decode(Some(id), &file).expect("a snapshot");
    let Ok(MetadataFetched::Records(_, rest)) = rig.fetch(rig.fetch_at(id.end, id.epoch)) else {
        panic!("the log does not continue the snapshot");
    };
    for (header, bytes) in split(&rest).flatten() {
        batch::load(&mut image, &header, &bytes).expect("it follows");
    }
    assert_eq!(image, *rig.image());
}

#[test]
fn the_log_starts_at_the_older_of_two_snapshots_which_stays_while_it_is_downloaded() {
    let mut rig = Rig::cluster(ControllerSettings { snapshot_bytes: 1, ..settings() });
    let [first, second, third] = [(); 3].map(|()| rig.grow_and_snapshot());
    assert_eq!(found(rig.fetch(rig.fetch_at(first.end, first.epoch))), Found::Snapshot(third));
    assert_eq!(found(rig.fetch(rig.fetch_at(second.end, second.epoch))), Found::Batches(1));
    assert_eq!(rig.piece(second, 0), Err(PeerError::SnapshotNotFound));
    assert!(rig.piece(third, 0).is_ok());
    rig.grow_and_snapshot();
    assert!(rig.piece(third, 100).is_ok());
    rig.run(10_000, &[1, 2, 3]);
    assert_eq!(rig.piece(third, 200), Err(PeerError::SnapshotNotFound));
}

#[test]
fn a_snapshot_is_due_after_enough_bytes_or_time_and_is_retried() {
    let mut rig = Rig::active(ControllerSettings { snapshot_ms: Some(60_000), ..settings() });
    rig.follow(Some(2));
    for (ms, result) in [(60_000, Err("full".to_owned())), (30_000, Ok(()))] {
        rig.wait(ms - 1);
        assert!(rig.snapshot().is_none());
        rig.wait(1);
        let (id, bytes) = rig.snapshot().expect("a snapshot is due");
        assert_eq!((id.end, rig.controller.next_deadline()), (rig.end(), None));
        rig.step(Event::Snapshotted(id, result.map(|()| bytes)));
    }
    assert_eq!(rig.controller.next_deadline(), None, "nothing has changed since");
}

#[test]
fn an_installed_snapshot_wins_over_an_own_one_in_flight() {
    let eager = || ControllerSettings { snapshot_bytes: 1, ..settings() };
    let (mut rig, mut leader) = (Rig::active(eager()), Rig::cluster(eager()));
    rig.follow(Some(2));
    let (own, own_bytes) = rig.snapshot().expect("a snapshot is due");
    let (id, bytes) = leader.snapshot().expect("a snapshot is due");
    rig.install(id, bytes);
    rig.step(Event::Snapshotted(own, Ok(own_bytes)));
    assert_eq!(rig.image(), leader.image());
    rig.fail_over();
    assert_eq!(found(rig.fetch(rig.fetch_at(own.end, own.epoch))), Found::Snapshot(id));
}

#[test]
fn only_the_batch_that_continues_a_log_is_served_in_pieces() {
    let mut rig = Rig::active(settings());
    rig.fail_over();
    let served = [(8, 1), (11, 2), (12, 2)];
    for row in served.into_iter().chain([(0, 0), (-1, 0), (10, 2), (12, 3), (15, 4), (99, 4)]) {
        let (end, epoch) = (Offset(row.0), LeaderEpoch(row.1));
        let id = SnapshotFetch::batch_after(EpochEnd { epoch, end });
        if !served.contains(&row) {
            assert_eq!(rig.piece(id, 0), Err(PeerError::SnapshotNotFound), "{row:?}");
            continue;
        }
        let pieces = Vec::from_iter((0..).step_by(100).map_while(|at| rig.piece(id, at).ok()));
        let fetched = rig.fetch(MetadataFetch { max_bytes: 1, ..rig.fetch_at(end, epoch) });
        let Ok(MetadataFetched::Records(_, whole)) = fetched else { panic!("{fetched:?}") };
        assert_eq!(pieces.concat(), whole, "{row:?}");
    }
}
