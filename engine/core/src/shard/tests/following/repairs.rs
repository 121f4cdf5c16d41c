//! A follower repairs its damaged log from a replica that may have compacted it differently.

use bytes::Bytes;

use super::leader::header;
use super::{Pair, batch, directory};
use crate::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use crate::io::effect::{Notice, Quarantine};
use crate::io::event::Event;
use crate::io::message::Message;
use crate::io::notice::lane::{FollowerEvent, LaneNotice};
use crate::io::notice::repair::{Obstacle, RepairNotice};
use crate::io::peer::{PeerError, PeerFailure, PeerRequest, SendToPeer};
use crate::io::remote::RemoteLimits;
use crate::io::request::{
    Delete, DeletedRange, Deletion, Fetch, FetchPart, Reader, Reply, Request,
};
use crate::io::verify::Verify;
use crate::log::{Isolation, ReadError};
use crate::metadata::Record;
use crate::metadata::record::{BrokerId, ConfigResource};
use crate::placement::offline_id;
use crate::position::Position;
use crate::producer::Producers;
use crate::record::batch::stamp;
use crate::record::{BatchBuilder, Codec, Marker, NewRecord, Sequence, TransactionEnd, split};
use crate::rewrite::{Input, Need, Output, Patch, Recipe, Rejection, Rewrite, Rewritten};

const ALL: &[i64] = &[0, 1, 2, 3, 4, 5, 6, 7];
const PRODUCER: ProducerId = ProducerId(9);

/// Offset 1 is aborted at offset 5, 8 is committed at 9, and 6 is larger than a block. A third
/// transaction has the offsets 13 and 15, and is committed at 17.
fn batch_at(offset: i64) -> Bytes {
    let (epoch, timestamp) = (ProducerEpoch(3), Timestamp(offset));
    let mut builder = BatchBuilder::new(Codec::None);
    if [1, 8, 13, 15].contains(&offset) {
        builder = builder.producer(PRODUCER, epoch, Sequence(0)).transactional();
    }
    builder.append(NewRecord { timestamp, value: Some(b"value"), ..NewRecord::default() });
    let abort = Marker { end: TransactionEnd::Aborted, coordinator_epoch: 0 };
    let mut bytes = Vec::from(match offset {
        5 => abort.batch(PRODUCER, epoch, timestamp).1,
        9 | 17 => {
            Marker { end: TransactionEnd::Committed, ..abort }.batch(PRODUCER, epoch, timestamp).1
        }
        6 => batch(5_000),
        _ => builder.build().expect("a batch"),
    });
    stamp(&mut bytes, Offset(offset), LeaderEpoch(0));
    bytes.into()
}

impl Pair {
    pub(super) fn repairs(&mut self) -> Vec<RepairNotice> {
        let notices = self.world.notices.drain(..).filter_map(|notice| match notice {
            Notice::Repair(_, notice) => Some(notice),
            _ => None,
        });
        notices.collect()
    }

    /// A follower with these offsets, of which one has its first bytes zeroed, or else a wrong bit.
    fn damaged(own: &[i64], damage: (i64, usize), policy: &str) -> Pair {
        Pair::damaged_with(None, own, damage, policy)
    }

    /// The same on a broker that may have a store.
    pub(super) fn damaged_with(
        remote: Option<RemoteLimits>,
        own: &[i64],
        damage: (i64, usize),
        policy: &str,
    ) -> Pair {
        let pair = Pair::unassigned(1, |limits| {
            (limits.remote, limits.cleaner.is_enabled) = (remote, false);
        });
        Pair::damage(pair, own, damage, policy)
    }

    fn damage(mut pair: Pair, own: &[i64], (lost, zeros): (i64, usize), policy: &str) -> Pair {
        pair.assign(0, 2, &[2, 1], &[2, 1]);
        pair.configure(ConfigResource::Topic, "cleanup.policy", Some(policy));
        for offset in own {
            pair.theirs(0).end = Offset(*offset);
            pair.theirs(0).push(&batch_at(*offset));
        }
        pair.run(100);
        pair.world.pass(10_000);
        let at: usize = own.iter().filter(|one| **one < lost).map(|one| batch_at(*one).len()).sum();
        let segment = pair.ours(0).segment_id(Offset::ZERO);
        let file = pair.world.stored.get_mut(&segment).expect("it is flushed");
        file[at + 65] ^= 1;
        file[at..at + zeros].fill(0);
        let (partition, from, until) = (pair.own[0], Offset::ZERO, Offset(99));
        pair.world.ask(Request::Verify(Verify {
            partition,
            from,
            until,
            max_bytes: 1 << 20,
            is_remote: false,
        }));
        pair
    }

    /// Runs jobs and serves the fetches of repairs for twenty seconds.
    fn repair(&mut self, is_reachable: bool) {
        for _ in 0..400 {
            self.world.pass(50);
            self.serve_repairs(is_reachable);
        }
    }

    /// The same for 10 ms, in which the follower is served too.
    pub(super) fn follow_and_repair(&mut self) {
        for _ in 0..10 {
            self.serve_repairs(true);
            self.run(1);
        }
    }

    fn serve_repairs(&mut self, is_reachable: bool) {
        while !self.world.jobs.is_empty() {
            self.world.run_job();
        }
        let is_repair =
            |one: &mut SendToPeer| matches!(one.request, PeerRequest::FetchForRepair(_));
        while let Some(send) = { self.world.fx.peers.extract_if(.., is_repair).next() } {
            let PeerRequest::FetchForRepair(fetch) = send.request else { unreachable!() };
            let poll = self.leader.accept(&fetch).expect("it needs no session");
            let response = self.leader.respond(&poll, true).filter(|_| is_reachable);
            self.world.step(Event::Peer(send.id, response.ok_or(PeerFailure::TimedOut)));
        }
    }

    fn skip(&mut self) {
        let parts = vec![Deletion { partition: self.own[0], range: DeletedRange::Damaged }];
        let deadline = self.world.now.instant.plus_ms(100_000);
        self.world.ask(Request::Delete(Delete { parts, deadline }));
    }

    /// The bytes that a `read_committed` consumer gets from offset 0 on.
    fn committed_bytes(&mut self) -> u64 {
        self.read_committed(0).expect("it is readable")
    }

    fn read_committed(&mut self, offset: i64) -> Result<u64, ReadError> {
        let request = self.world.fetch(self.own[0].index.0, offset, 100);
        let Request::Fetch(fetch) = request else { panic!() };
        let (max_bytes, isolation) = (1 << 20, Isolation::ReadCommitted);
        let parts = [FetchPart { max_bytes, ..fetch.parts[0] }].into();
        let reader = Reader::AnyReplica { rack: None };
        let fetch = Fetch { parts, reader, isolation, max_bytes, min_bytes: 1, ..fetch };
        self.world.ask(Request::Fetch(fetch));
        (0..20).for_each(|_| self.follow_and_repair());
        match self.world.replies.pop() {
            Some((_, Reply::Fetch(parts))) => {
                parts[0].as_ref().map(|one| one.len()).map_err(|why| *why)
            }
            other => panic!("{other:?}"),
        }
    }

    /// The offsets of the first segment's original batches.
    fn originals(&self) -> Vec<i64> {
        let batches = self.first_segment();
        (0..12).filter(|offset| batches.contains(&batch_at(*offset))).collect()
    }

    fn first_segment(&self) -> Vec<Bytes> {
        let file = Bytes::from(self.world.stored[&self.ours(0).segment_id(Offset::ZERO)].clone());
        split(&file).map_while(Result::ok).map(|(_, batch)| batch).collect()
    }
}

#[test]
fn a_log_takes_the_lost_batches_or_a_whole_copy_and_never_a_mixture() {
    // The offsets here and on the leader, the damage, and whether the whole log is copied.
    type Row<'a> = (&'a str, &'a [i64], &'a [i64], (i64, usize), bool);
    let rows: [Row; 7] = [
        ("equal logs", ALL, ALL, (3, 0), false),
        ("equal logs, no header", ALL, ALL, (3, 61), false),
        ("a large batch", ALL, ALL, (6, 61), false),
        ("a less compacted leader", &[0, 4, 7], ALL, (4, 0), false),
        ("a less compacted leader, no header", &[0, 4, 7], ALL, (4, 61), true),
        ("another batch of equal length", &[0, 4, 7], &[0, 3, 7], (4, 61), true),
        ("the leader has dropped the marker", ALL, &[0, 4, 7], (5, 0), true),
    ];
    for (name, own, theirs, damage, is_copied) in rows {
        let mut pair = Pair::damaged(own, damage, "compact");
        pair.theirs(0).batches = theirs.iter().copied().map(batch_at).collect();
        pair.repair(true);
        match (&pair.repairs()[..], is_copied) {
            ([RepairNotice::Copied(..)], true) | ([RepairNotice::Patched(..)], false) => {}
            other => panic!("{name}: {other:?}"),
        }
        let expected = if is_copied { theirs } else { own };
        assert!(expected.iter().copied().map(batch_at).eq(pair.first_segment()), "{name}");
        let aborted = Vec::from_iter(expected.contains(&1).then_some((PRODUCER, Offset(1))));
        assert_eq!(pair.ours(0).aborted(Offset::ZERO, Offset(8)), aborted, "{name}");
        let declines = pair.world.fx.messages.iter().filter_map(|(_, message)| match message {
            Message::DeclineLeadership(_, declines) => Some(*declines),
            _ => None,
        });
        let mut declines = Vec::from_iter(declines);
        declines.dedup();
        assert_eq!(declines, [true, false], "{name}");
    }
}

#[test]
fn records_are_dropped_only_on_request_and_if_no_replica_in_sync_may_have_them() {
    for (lost, policy) in [(3, "delete"), (5, "compact"), (7, "delete")] {
        let mut pair = Pair::damaged(ALL, (lost, 0), policy);
        let before = pair.first_segment();
        pair.theirs(0).damaged = vec![lost];
        pair.repair(true);
        assert_eq!(pair.repairs(), [RepairNotice::Blocked(Obstacle::NoCopy(Offset(lost)))]);
        pair.skip();
        pair.repair(false);
        assert_eq!(pair.first_segment(), before, "the leader has not responded");
        pair.theirs(0).error = Some(PeerError::KafkaStorageError);
        pair.repair(true);
        assert_eq!(pair.first_segment(), before, "the leader has not located its damage");
        pair.theirs(0).error = None;
        pair.repair(true);
        let (_, reply) = pair.world.replies.pop().expect("a reply");
        assert!(matches!(reply, Reply::Delete(count) if count == [Some(Ok(Offset(1)))]));
        let mut batches = pair.first_segment();
        let substitute = batches.remove(lost as usize);
        assert!(ALL.iter().copied().filter(|one| *one != lost).map(batch_at).eq(batches));
        let header = header(&substitute);
        let marker = Marker::of(&header, &substitute).map(|one| (one.end, header.producer_epoch));
        assert_eq!(marker, (lost == 5).then_some((TransactionEnd::Aborted, ProducerEpoch(3))));
        assert_eq!((header.base_offset.0, header.count()), (lost, u32::from(lost == 5)));
    }
}

#[test]
fn clients_retry_at_damage_until_no_replica_is_known_to_have_the_records() {
    let cold = Pair::unassigned(1, |limits| limits.tail_bytes = 0);
    let mut pair = Pair::damage(cold, ALL, (3, 0), "delete");
    pair.theirs(0).damaged = vec![3];
    pair.repair(false);
    assert_eq!(pair.read_committed(3), Err(ReadError::Offline), "the leader is silent");
    pair.assign(0, 2, &[2, 1, 3], &[2, 1]);
    (0..3).for_each(|_| pair.repair(true));
    assert_eq!(pair.read_committed(3), Err(ReadError::Offline), "a third replica is stopped");
    pair.assign(0, 2, &[2, 1], &[2, 1]);
    (0..3).for_each(|_| pair.repair(true));
    assert_eq!(pair.read_committed(3), Err(ReadError::Damaged));
    assert!(pair.read_committed(4).is_ok_and(|bytes| bytes > 0));
    pair.theirs(0).damaged.clear();
    (0..3).for_each(|_| pair.repair(true));
    assert!(pair.read_committed(3).is_ok_and(|bytes| bytes > 0), "the repair goes on");
}

#[test]
fn a_redundant_follower_is_rebuilt_if_deleted_damage_prevents_its_truncation() {
    // The leader's log start offset, and the time that the follower has to learn that offset.
    for (name, start, learning_ms, is_eligible, is_rebuilt) in [
        ("deleted on the leader", 4, 0, false, true),
        ("deleted on both", 4, 2_000, false, true),
        ("an eligible leader", 4, 0, true, false),
        ("repairable", 3, 0, false, false),
    ] {
        let mut pair = Pair::damaged(ALL, (3, 0), "delete");
        let high_watermark = |pair: &Pair| pair.world.shard.high_watermark(pair.own[0]);
        pair.theirs(0).start = Offset(start);
        pair.run(learning_ms);
        pair.elect(0, 7);
        pair.produce(0, 2, 10);
        pair.run(1_500);
        assert_eq!(pair.end(0), 8, "{name}: a member of the ISR keeps its log");
        let mut state = pair.state(0, 2, &[2, 1], &[2]);
        state.eligible_leaders = Some(is_eligible.then_some(BrokerId(1)).into_iter().collect());
        pair.publish(&[Record::Partition(state)]);
        pair.run(2_000);
        assert_eq!(high_watermark(&pair).is_none(), is_rebuilt, "{name}: offline");
        assert_eq!(pair.repairs().contains(&RepairNotice::Unrepairable), is_rebuilt, "{name}");
        if is_rebuilt {
            let mut state = pair.state(0, 2, &[2, 1], &[2]);
            state.directories[1] = offline_id(directory(1));
            pair.publish(&[Record::Partition(state)]);
            pair.run(2_000);
            assert_eq!(high_watermark(&pair), Some(Offset(9)), "{name}");
            assert!(pair.repairs().contains(&RepairNotice::Rebuilt), "{name}");
        }
    }
}

#[test]
fn a_follower_that_waits_for_a_repair_learns_that_the_leader_has_deleted_the_damage() {
    let mut pair = Pair::damaged(ALL, (3, 0), "delete");
    pair.theirs(0).damaged = vec![3];
    pair.elect(0, 7);
    pair.produce(0, 2, 10);
    pair.assign(0, 2, &[2, 1], &[2]);
    (0..2_000).for_each(|_| pair.follow_and_repair());
    assert_eq!((pair.end(0), pair.world.shard.followers().failed), (8, 1));
    let is_stop = |one: &_| matches!(one, LaneNotice::Follower(.., FollowerEvent::Failed(_)));
    assert_eq!(pair.notices().into_iter().filter(is_stop).count(), 1);
    pair.theirs(0).start = Offset(4);
    (0..1_000).for_each(|_| pair.follow_and_repair());
    assert_eq!(pair.repairs(), [RepairNotice::Unrepairable]);
}

#[test]
fn a_leader_deletes_damaged_records_that_its_followers_in_sync_have_deleted() {
    // The ISR, the follower's log start offset, and the leader's in the end.
    for (name, isr, theirs, ours) in [
        ("deleted on the follower", &[2, 1][..], 4, 4),
        ("sound records are deleted there too", &[2, 1], 6, 4),
        ("only earlier records are deleted", &[2, 1], 3, 0),
        ("a follower that may have another history", &[1], 5, 0),
    ] {
        let mut pair = Pair::damaged(ALL, (3, 0), "delete");
        let other = pair.theirs(0);
        other.elect(Offset(8));
        (other.start, other.damaged) = (Offset(theirs), vec![3]);
        pair.assign(0, 1, &[2, 1], isr);
        let Request::Fetch(fetch) = pair.world.fetch(pair.own[0].index.0, 8, 0) else { panic!() };
        let (epoch, log_start) = (Some(pair.theirs(0).epoch), Offset(theirs));
        let parts = [FetchPart { epoch, log_start, ..fetch.parts[0] }].into();
        let broker = pair.image.broker(BrokerId(2)).expect("it is registered");
        let reader = Reader::Follower { id: broker.id, epoch: broker.epoch };
        pair.world.ask(Request::Fetch(Fetch { parts, reader, ..fetch }));
        pair.repair(true);
        assert_eq!(pair.ours(0).watermarks().log_start(), Offset(ours), "{name}");
        let is_blocked = matches!(pair.repairs()[..], [RepairNotice::Blocked(_)]);
        let is_damaged = pair.ours(0).damage().next().is_some();
        assert_eq!((is_blocked, is_damaged), (ours == 0, ours == 0), "{name}");
    }
}

#[test]
fn a_log_that_is_dropped_in_place_of_a_truncation_keeps_its_diverged_committed_records() {
    let mut pair = Pair::damaged(ALL, (3, 0), "delete");
    pair.elect(0, 7);
    pair.produce(0, 2, 10);
    pair.theirs(0).start = Offset(8);
    pair.run(3_000);
    assert_eq!(pair.end(0), 9);
    let changes = &pair.world.quarantine[..];
    let [Quarantine::Dropped(_, old), .., Quarantine::Conclude(_, new)] = changes else {
        panic!("{changes:?}")
    };
    assert!(!old.is_replaced_by(new), "{changes:?}");
}

/// The damage that zeroes these batches.
fn zeroed(offsets: &[i64]) -> (i64, usize) {
    (offsets[0], offsets.iter().map(|offset| batch_at(*offset).len()).sum())
}

#[test]
fn a_skip_keeps_all_that_another_replica_serves_and_blocks_no_later_repair() {
    for policy in ["delete", "compact"] {
        for damaged in [&[2][..], &[3], &[2, 4], &[3, 4, 5]] {
            let mut pair = Pair::damaged(ALL, zeroed(&[2, 3, 4, 5]), policy);
            pair.theirs(0).damaged = damaged.to_vec();
            pair.skip();
            pair.repair(true);
            let left = Vec::from_iter((0..8).filter(|offset| !damaged.contains(offset)));
            assert_eq!(pair.originals(), left, "{policy}");
            let mut later = Pair::damaged(ALL, zeroed(&[1, 2, 3, 4, 5]), policy);
            later.theirs(0).batches = pair.first_segment();
            later.repair(true);
            assert_eq!(later.first_segment(), pair.first_segment(), "{policy}, {damaged:?}");
        }
    }
}

#[test]
fn the_store_of_a_tiered_log_fills_a_range_with_gaps_if_the_length_is_the_same() {
    const OWN: &[i64] = &[0, 2, 4, 7];
    // A log without gaps has another replica, which is damaged at offset 2.
    for (name, is_tiered, own, lost, stored, is_patched) in [
        ("equal logs", true, OWN, &[2, 4][..], OWN, true),
        ("a range at the end", true, OWN, &[4, 7], OWN, true),
        ("a backup", false, OWN, &[2, 4], OWN, false),
        ("fewer batches", true, OWN, &[2, 4], &[0, 4, 7], false),
        ("more batches", true, OWN, &[2, 4], ALL, false),
        ("a replica has the gap's offsets", true, ALL, &[2, 3, 4], &[0, 2, 4, 7], true),
    ] {
        let mut pair = Pair::damaged(own, zeroed(lost), "delete");
        pair.repair(false);
        let enable = is_tiered.then_some("true");
        pair.configure(ConfigResource::Topic, "remote.storage.enable", enable);
        let log = pair.ours(0);
        let source = log.sources(Offset::ZERO, Offset(1))[0];
        let recipe = Recipe::Patch(Patch::new(log, source, log.damage().collect(), false));
        let mut rewrite = Rewrite { recipe, output: Output::new(100) };
        let file = Bytes::from(pair.world.stored[&source.segment].clone());
        let result = loop {
            let input = match rewrite.need() {
                Need::Read(_, at, len) => {
                    Input::Own(file.slice(at as usize..).slice(..len as usize))
                }
                Need::Fetch(from) if own == ALL && from > Offset(2) => {
                    Input::Peer(batch_at(from.0), Offset::ZERO)
                }
                Need::Fetch(from) => {
                    let offsets = stored.iter().copied().filter(|one| *one >= from.0);
                    Input::Stored(offsets.flat_map(batch_at).collect())
                }
                Need::Seal(_) => break Ok(rewrite.output.seal(source.segment).2.bytes),
            };
            match rewrite.run(input) {
                Rewritten { result: Err(rejection), .. } => break Err(rejection),
                next => rewrite = next.rewrite,
            }
        };
        let expected = is_patched.then_some(source.end.bytes).ok_or(Rejection::Compacted);
        assert_eq!(result, expected, "{name}");
    }
}

#[test]
fn a_skip_merges_differently_compacted_logs_unless_that_revives_deleted_keys() {
    for (own, theirs, is_merged) in [(0, 0, true), (7, 7, true), (7, 0, false)] {
        let mut pair = Pair::damaged(&[0, 2, 4, 7], zeroed(&[2, 4]), "compact");
        let slot = pair.world.shard.partitions.slot(pair.own[0]).expect("a replica");
        pair.world.shard.partitions.storage_mut().any_log_mut(slot).raise_purged(Offset(own));
        let leader = pair.theirs(0);
        leader.batches = [0, 3, 4, 6, 7].map(batch_at).into();
        (leader.damaged, leader.purged) = (vec![0], Offset(theirs));
        pair.repair(true);
        assert!(matches!(pair.repairs()[..], [RepairNotice::Blocked(Obstacle::Compacted(_))]));
        pair.skip();
        pair.repair(true);
        if !is_merged {
            assert_eq!(pair.repairs(), []);
            pair.theirs(0).damaged.clear();
            pair.repair(true);
        }
        assert_eq!(pair.originals(), [0, 3, 4, 6, 7]);
    }
}

#[test]
fn a_skip_writes_lost_commit_markers_again_and_commits_no_aborted_record() {
    use TransactionEnd::{Aborted, Committed};
    let all = Vec::from_iter(0..12);
    for damage in [(9, 0), zeroed(&[9]), zeroed(&[9, 10]), zeroed(&[2, 3]), zeroed(&all[2..11])] {
        let mut pair = Pair::damaged(&all, damage, "delete");
        pair.theirs(0).damaged = all.clone();
        pair.skip();
        pair.repair(true);
        assert!(matches!(pair.repairs()[..], [RepairNotice::Skipped(..)]), "{damage:?}");
        let markers = pair.first_segment().into_iter().filter_map(|batch| {
            Some((header(&batch).base_offset.0, Marker::of(&header(&batch), &batch)?.end))
        });
        assert_eq!(Vec::from_iter(markers), [(5, Aborted), (9, Committed)], "{damage:?}");
    }
}

/// The markers of these batches, and the first offset of the transaction that they leave open.
fn transactions_of(batches: &[Bytes]) -> (Vec<i64>, Option<Offset>) {
    let (mut producers, mut markers) = (Producers::new(9), Vec::new());
    for batch in batches {
        let (header, marker) = (header(batch), Marker::of(&header(batch), batch));
        markers.extend(marker.map(|_| header.base_offset.0));
        producers.append(&header, marker, Position::default());
    }
    (markers, producers.oldest_open().map(|(first, _)| first))
}

/// Checks that `read_committed` reads end before offset 13, also by the producers' snapshot.
fn assert_stable_below_13(pair: &mut Pair, case: &str) {
    let stable = pair.first_segment().into_iter().filter(|one| header(one).base_offset.0 < 13);
    assert_eq!(pair.committed_bytes(), stable.map(|one| one.len() as u64).sum::<u64>(), "{case}");
    let (log, mut recovered) = (pair.ours(0), Producers::new(9));
    assert_eq!(log.last_stable().offset, Offset(13), "{case}");
    recovered.apply(&log.producers().clone().take_all(Offset(17))).expect("a snapshot");
    assert_eq!(recovered.first_unstable(Offset(17)), Some(log.last_stable()), "{case}");
}

#[test]
fn a_skip_keeps_an_open_transaction_open_on_every_replica() {
    let all = Vec::from_iter(0..17);
    for lost in [3..4, 12..13, 13..14, 14..15, 15..17, 13..16, 9..15, 2..17] {
        let (case, damage) = (format!("{lost:?}"), zeroed(&all[lost]));
        let mut pair = Pair::damaged(&all, damage, "delete");
        pair.theirs(0).damaged = all.clone();
        pair.skip();
        pair.repair(true);
        assert!(matches!(pair.repairs()[..], [RepairNotice::Skipped(..)]), "{case}");
        let (markers, open) = transactions_of(&pair.first_segment());
        assert!(markers.starts_with(&[5]) && markers.iter().all(|at| *at < 13), "{case}");
        assert_eq!(open, Some(Offset(13)), "{case}");
        assert_stable_below_13(&mut pair, &case);
        let mut later = Pair::damaged(&all, damage, "delete");
        later.theirs(0).batches = pair.first_segment();
        later.repair(true);
        assert_eq!(later.first_segment(), pair.first_segment(), "{case}");
        assert_stable_below_13(&mut later, &case);
    }
}

#[test]
fn a_skip_does_not_wait_for_a_marker_above_the_high_watermark() {
    let all = Vec::from_iter(0..17);
    let mut pair = Pair::damaged(&all, (3, 0), "delete");
    let leader = pair.theirs(0);
    (leader.damaged, leader.high_watermark) = (vec![3], Some(Offset(17)));
    leader.push(&batch_at(17));
    (0..100).for_each(|_| pair.follow_and_repair());
    assert_eq!(pair.end(0), 18);
    pair.skip();
    pair.repair(true);
    assert!(matches!(pair.repairs()[..], [.., RepairNotice::Skipped(..)]));
    assert_stable_below_13(&mut pair, "a committed transaction");
}
