//! Mirrored topics: the copier's appends, the refusal of other writers, and the seal.

use super::*;
use crate::id::{ProducerEpoch, ProducerId};
use crate::io::mirrored::split_copy;
use crate::io::request::MirrorRefusal::{self, MissedMarker, NotMirrored, ReadOnly, Sealing};
use crate::io::request::{Delete, DeletedRange, Deletion};
use crate::log::{Log, LogConfig, ProducerMemory};
use crate::mirror::NAME;
use crate::producer::Decision;
use crate::record::retain::put_empty;
use crate::record::{Marker, Sequence, TransactionEnd};

type Answered = Option<Result<(), AppendError>>;

const DONE: Answered = Some(Ok(()));

fn refused(refusal: MirrorRefusal) -> Answered {
    Some(Err(AppendError::Mirror(refusal)))
}

fn header_of(batch: &[u8]) -> BatchHeader {
    BatchHeader::parse(batch).expect("a batch")
}

/// A batch that is `p`lain, `i`dempotent or `t`ransactional; a `c`ommit marker or an `e`mptied
/// one; an `u`nknown control record; or the widest `f`iller.
fn batch_of(kind: u8, id: ProducerId) -> Vec<u8> {
    let (epoch, timestamp) = (ProducerEpoch(3), Timestamp(1));
    let builder = BatchBuilder::new(Codec::None).producer(id, epoch, Sequence(0));
    let mut builder = match kind {
        b'p' | b'f' => BatchBuilder::new(Codec::None),
        b'i' => builder,
        b't' => builder.transactional(),
        _ => builder.transactional().control(),
    };
    builder.append(NewRecord { timestamp, key: Some(&[0, 0, 0, 9]), ..NewRecord::default() });
    let (batch, mut out) = (builder.build().expect("a batch"), Vec::new());
    let commit = Marker { end: TransactionEnd::Committed, coordinator_epoch: 9 };
    match kind {
        b'c' => out.extend(commit.batch(id, epoch, timestamp).1),
        b'e' => put_empty(&header_of(&batch), &mut out),
        b'f' => {
            put_empty(&BatchHeader { last_offset_delta: i32::MAX, ..header_of(&batch) }, &mut out)
        }
        _ => out.extend(batch),
    }
    out
}

/// The source's batches from an offset on. Each word is a kind and a producer.
fn source(mut at: Offset, words: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    for word in words.split_whitespace() {
        let id = ProducerId(word[1..].parse().unwrap_or(-1)).mirrored();
        let mut batch = batch_of(word.as_bytes()[0], id);
        stamp(&mut batch, at, LeaderEpoch(77));
        at = header_of(&batch).next_offset();
        bytes.extend(batch);
    }
    bytes
}

fn local(kind: u8, id: ProducerId) -> Append {
    let batch = batch_of(kind, id);
    Append { decided: Decision::trusted(), ..Append::new(own(), header_of(&batch), batch.into()) }
}

impl Cluster {
    fn mirrored(plan: ShardSetup, replicas: &[i32]) -> Cluster {
        let mut cluster = Cluster::with(plan, replicas, replicas);
        cluster.configure(ConfigResource::Topic, NAME, "east");
        cluster
    }

    fn seal(&mut self) {
        let (resource, resource_name, name) = (ConfigResource::Topic, "t".into(), NAME.into());
        let record = ConfigRecord { resource, resource_name, name, value: None };
        self.publish(&[Record::Config(record)]);
    }

    fn send_copy(&mut self, at: i64, words: &str) -> Ticket {
        let copy = split_copy(own(), &source(Offset(at), words).into(), 1 << 20);
        let ticket = self.world.ask(Request::Produce(copy.expect("valid batches").appends));
        self.world.pass(0);
        ticket
    }

    fn copy(&mut self, at: i64, words: &str) -> Answered {
        let ticket = self.send_copy(at, words);
        self.world.answer(ticket)
    }

    /// The result, unless the request waits for followers.
    pub(super) fn delete_range(&mut self, range: DeletedRange) -> Option<Result<i64, ReadError>> {
        let parts = vec![Deletion { partition: own(), range }];
        let deadline = self.world.now.instant.plus_ms(60_000);
        let ticket = self.world.ask(Request::Delete(Delete { parts, deadline }));
        (0..20).for_each(|_| self.world.pass(10));
        let Reply::Delete(mut results) = self.reply(ticket)? else { panic!("no deletion") };
        Some(results.remove(0)?.map(|offset| offset.0))
    }

    fn own_log(&self) -> &Log {
        self.world.shard.log(own()).expect("it is online")
    }

    fn log_end(&self) -> i64 {
        self.own_log().watermarks().end().offset.0
    }

    /// The first offsets of the aborted transactions.
    fn aborted_at(&self) -> Vec<i64> {
        self.own_log().aborted_from(Offset::ZERO).iter().map(|one| one.first.0).collect()
    }
}

#[test]
fn invalid_copies_are_named() {
    let changed = |at: usize, field: &[u8], renews_crc: bool| {
        let mut batch = source(Offset(1), "i1");
        batch[at..at + field.len()].copy_from_slice(field);
        let crc = crc32c::crc32c(&batch[21..]) ^ u32::from(!renews_crc);
        batch[17..21].copy_from_slice(&crc.to_be_bytes());
        [source(Offset::ZERO, "p"), batch].concat()
    };
    for (bytes, max_bytes, expected) in [
        (Vec::new(), 99, "ends after 0"),
        (source(Offset::ZERO, "p")[..65].to_vec(), 99, "ends after 65"),
        (source(Offset::ZERO, "p"), 65, "too large"),
        (source(Offset(-1), "p"), 99, "impossible offsets"),
        (source(Offset(i64::MAX), "p"), 99, "impossible offsets"),
        (changed(0, &[], false), 99, "offset 1 does not match its CRC"),
        (changed(7, &[2], true), 99, "offset 2 does not follow"),
        (changed(16, &[1], true), 99, "record format 1"),
        (changed(22, &[7], true), 99, "unknown compression"),
        (changed(23, &[255; 4], true), 99, "impossible offsets"),
        (changed(43, &[0], true), 99, "without bit 62"),
        (changed(57, &[255], true), 99, "record count"),
        (changed(60, &[2], true), 99, "record count"),
    ] {
        let said = split_copy(own(), &bytes.into(), max_bytes).expect_err(expected).to_string();
        assert!(said.contains(expected), "{said}, not {expected}");
    }
}

#[test]
fn a_copy_must_continue_the_log_and_its_transactions() {
    let conflict = Some(Err(AppendError::Conflict { end: Offset(2) }));
    for (at, words, expected, end) in [
        (2, "i2 i2 c1 c1 e1 u1 u", DONE, 9),
        (2, "f f p", DONE, 3 + (1 << 32)),
        (1, "p", conflict.clone(), 2),
        (3, "p", conflict, 2),
        (2, "p e1", refused(MissedMarker(Offset(3))), 2),
        (2, "u1", refused(MissedMarker(Offset(2))), 2),
        (2, "i1", refused(MissedMarker(Offset(2))), 2),
        (2, "c1 t2 e2", refused(MissedMarker(Offset(4))), 2),
    ] {
        let mut cluster = Cluster::mirrored(plan(), &[1]);
        assert_eq!(cluster.copy(0, "p t1"), DONE);
        assert_eq!((cluster.copy(at, words), cluster.high()), (expected, end), "{words}");
        assert_eq!(cluster.own_log().epoch_of(Offset(end - 1)), LeaderEpoch(0));
    }
}

#[test]
fn no_other_writer_takes_an_offset() {
    let (open, idle) = (ProducerId(1), ProducerId(2));
    let mut cluster = Cluster::new(&[1], &[1]);
    assert_eq!(cluster.copy(0, "p"), refused(NotMirrored));
    cluster.configure(ConfigResource::Topic, NAME, "east");
    assert_eq!(cluster.copy(0, "t1"), DONE);
    for (kind, id, expected) in [
        (b'p', idle, refused(ReadOnly)),
        (b'i', idle, refused(ReadOnly)),
        (b't', open, refused(ReadOnly)),
        (b'c', open, refused(ReadOnly)),
        (b'c', idle.mirrored(), DONE),
        (b'c', open.mirrored(), refused(ReadOnly)),
    ] {
        assert_eq!((cluster.world.produce(local(kind, id)), cluster.log_end()), (expected, 1));
    }
}

#[test]
fn a_transaction_that_an_adoption_overtakes_keeps_its_marker_and_gets_no_copy_behind_it() {
    let open = ProducerId(1);
    let mut cluster = Cluster::new(&[1], &[1]);
    assert_eq!(cluster.world.produce(local(b't', open)), DONE);
    cluster.configure(ConfigResource::Topic, NAME, "east");
    assert_eq!(cluster.copy(1, "t1"), refused(MissedMarker(Offset(1))));
    for (kind, id, expected) in [
        (b't', open, ReadOnly),
        (b'c', open, Sealing),
        (b'c', ProducerId(0), ReadOnly),
        (b'c', ProducerId(2), ReadOnly),
    ] {
        assert_eq!(cluster.world.produce(local(kind, id)), refused(expected));
    }
    cluster.seal();
    assert_eq!(cluster.world.produce(local(b'c', open)), DONE);
    assert_eq!((cluster.aborted_at(), cluster.own_log().last_stable().offset.0), (vec![], 2));
}

#[test]
fn a_repeated_marker_is_needed_until_the_one_before_the_adoption_is_replicated() {
    let (mut cluster, id) = (Cluster::new(&[1, 2], &[1, 2]), ProducerId(1));
    cluster.produce(local(b't', id));
    cluster.produce(local(b'c', id));
    cluster.configure(ConfigResource::Topic, NAME, "east");
    for (offset, expected) in [(0, Sealing), (1, Sealing), (2, ReadOnly)] {
        cluster.reach(2, offset);
        assert_eq!(cluster.world.produce(local(b'c', id)), refused(expected), "at {offset}");
    }
}

#[test]
fn a_copy_waits_for_the_disk_and_the_isr_even_with_write_caching() {
    for replicas in [&[1][..], &[1, 2]] {
        let mut cluster = Cluster::mirrored(plan(), replicas);
        cluster.configure(ConfigResource::Topic, "write.caching", "true");
        replicas[1..].iter().for_each(|id| cluster.reach(*id, 0));
        cluster.world.disk = Disk::Hangs;
        let ticket = cluster.send_copy(0, "c1 p");
        assert_eq!((cluster.world.answer(ticket), cluster.high(), cluster.log_end()), (None, 0, 2));
        cluster.world.disk = Disk::Works;
        cluster.world.settle();
        for id in &replicas[1..] {
            cluster.reach(*id, 1);
            assert_eq!(cluster.world.answer(ticket), None);
            cluster.reach(*id, 2);
        }
        assert_eq!((cluster.world.answer(ticket), cluster.high()), (DONE, 2));
    }
}

#[test]
fn parked_copies_are_appended_in_pieces_unless_a_seal_overtakes_them() {
    for (seals, first_step, expected) in [(false, 65, DONE), (true, 1, refused(NotMirrored))] {
        let mut plan = plan();
        plan.limits.tail_bytes = 0;
        let mut cluster = Cluster::mirrored(plan, &[1]);
        assert_eq!(cluster.copy(0, "p"), DONE);
        cluster.world.pass(20_000);
        cluster.world.disk = Disk::Hangs;
        let ticket = cluster.send_copy(1, &"t1 ".repeat(200));
        if seals {
            cluster.seal();
        }
        cluster.world.disk = Disk::Works;
        cluster.world.settle();
        assert_eq!(cluster.log_end(), first_step);
        cluster.world.pass(0);
        assert_eq!(cluster.world.answer(ticket), expected);
    }
}

#[test]
fn a_seal_aborts_the_open_transactions_and_adds_nothing_else() {
    for (words, aborted, end) in [
        ("i0 t1 c1", &[][..], 3),
        ("i0 t1 c1 t1 t1", &[3], 6),
        ("i0 t5 t4 t3 t2 t1", &[1, 2, 3, 4, 5], 11),
    ] {
        let mut cluster = Cluster::mirrored(plan(), &[1]);
        assert_eq!(cluster.copy(0, words), DONE);
        cluster.seal();
        assert_eq!((&cluster.aborted_at()[..], cluster.high()), (aborted, end), "{words}");
        assert_eq!(cluster.copy(end, "p"), refused(NotMirrored));
        // Neither batch is a duplicate of the source's, and a client may still choose any id.
        for id in [ProducerId(0), ProducerId(8).mirrored()] {
            assert_eq!(cluster.world.produce(local(b'i', id)), DONE);
        }
        assert_eq!(cluster.own_log().last_stable().offset.0, end + 2);
    }
}

#[test]
fn writers_wait_for_the_aborts_which_are_retried_and_follow_an_election() {
    for (leader, epoch) in [(1, 0), (2, 1)] {
        let mut cluster = Cluster::mirrored(plan(), &[1, 2]);
        cluster.configure(ConfigResource::Topic, "min.insync.replicas", "2");
        cluster.reach(2, 0);
        cluster.send_copy(0, "t1");
        cluster.reach(2, 1);
        cluster.assign((1, 0), &[1, 2], &[1]);
        assert_eq!(cluster.copy(1, "p"), Some(Err(AppendError::NotEnoughReplicas)));
        cluster.assign((leader, epoch), &[1, 2], &[leader]);
        cluster.seal();
        cluster.world.pass(500);
        cluster.assign((1, 2 * epoch), &[1, 2], &[1]);
        assert_eq!(cluster.world.produce(batch(Acks::Leader, 10)), refused(Sealing));
        cluster.configure(ConfigResource::Topic, "min.insync.replicas", "1");
        cluster.world.pass(100);
        assert_eq!(cluster.world.produce(batch(Acks::Leader, 10)), DONE);
        assert_eq!((cluster.aborted_at(), cluster.high()), (vec![0], 3));
    }
}

#[test]
fn neither_records_nor_open_transactions_expire_before_the_seal() {
    let producers = ProducerMemory { most: 1, expiration_ms: 1 };
    let defaults = Arc::new(LogConfig { producers, ..LogConfig::default() });
    let mut cluster = Cluster::mirrored(ShardSetup { defaults, ..plan() }, &[1]);
    cluster.configure(ConfigResource::Topic, "retention.bytes", "0");
    assert_eq!([cluster.copy(0, "t1 i2"), cluster.copy(2, "i3")], [DONE, DONE]);
    cluster.world.now.wall = Timestamp(3_600_000);
    cluster.world.pass(3_600_000);
    assert_eq!(cluster.own_log().watermarks().log_start().0, 0);
    assert_eq!(cluster.world.notices, []);
    cluster.seal();
    assert_eq!(cluster.aborted_at(), [0]);
    cluster.world.pass(400_000);
    assert_eq!(cluster.own_log().watermarks().log_start().0, 4);
}

#[test]
fn a_transaction_ends_as_soon_as_its_records_are_deleted() {
    for (start, stable) in [(1, 1), (2, 4)] {
        let mut cluster = Cluster::mirrored(plan(), &[1]);
        assert_eq!(cluster.copy(0, "t1 t1 p p"), DONE);
        let deleted = cluster.delete_range(DeletedRange::Before(Some(Offset(start))));
        assert_eq!(deleted, Some(Ok(start)));
        assert_eq!(cluster.own_log().last_stable().offset.0, stable, "from {start}");
    }
}

#[test]
fn a_leader_sets_its_end_aside_in_an_epoch_without_records() {
    let mut cluster = Cluster::mirrored(plan(), &[1, 2]);
    cluster.reach(2, 0);
    cluster.send_copy(0, "p t1 p c1 p");
    cluster.reach(2, 5);
    let (check, cut) =
        (DeletedRange::UnmirroredCheck(Offset(3)), DeletedRange::Unmirrored(Offset(3)));
    assert_eq!(cluster.delete_range(check), Some(Ok(3)));
    assert_eq!(cluster.delete_range(cut), Some(Err(ReadError::OffsetNotAvailable)));
    cluster.assign((2, 1), &[1, 2], &[1, 2]);
    assert_eq!(cluster.delete_range(cut), Some(Err(ReadError::NotLeader)));
    assert_eq!((cluster.log_end(), cluster.world.kept.len()), (5, 0));
    cluster.assign((1, 2), &[1, 2], &[1, 2]);
    cluster.reach(2, 5);
    // A retry finds nothing left to do.
    for _ in 0..2 {
        assert_eq!(cluster.delete_range(cut), Some(Ok(3)));
        let kept: u64 = cluster.world.kept.iter().map(|it| it.bytes.end - it.bytes.start).sum();
        assert_eq!(kept, source(Offset(3), "c1 p").len() as u64);
    }
    assert_eq!((cluster.high(), cluster.own_log().last_stable().offset.0), (3, 1));
    // The follower's offset of 5 was that of other records.
    let ticket = cluster.send_copy(3, "c1");
    assert_eq!((cluster.world.answer(ticket), cluster.high()), (None, 3));
    cluster.reach(2, 3);
    cluster.world.pass(0);
    assert_eq!((cluster.world.answer(ticket), cluster.high(), cluster.log_end()), (None, 3, 4));
    cluster.reach(2, 4);
    assert_eq!(cluster.world.answer(ticket), DONE);
    assert_eq!(cluster.own_log().epoch_of(Offset(3)), LeaderEpoch(2));
}

#[test]
fn an_end_stays_unless_its_log_is_mirrored_and_compaction_cannot_have_used_it() {
    let (waits, stays) = (Err(ReadError::OffsetNotAvailable), Err(ReadError::Immovable));
    for (policy, replicas, is_sealed, checked, cut, end) in [
        ("delete", &[1][..], false, Ok(1), Ok(1), 1),
        ("delete", &[1], true, Ok(1), waits, 2),
        ("compact", &[1], false, Ok(1), Ok(1), 1),
        ("compact", &[1, 2], false, stays, stays, 2),
    ] {
        let mut cluster = Cluster::mirrored(plan(), replicas);
        cluster.configure(ConfigResource::Topic, "cleanup.policy", policy);
        replicas[1..].iter().for_each(|id| cluster.reach(*id, 0));
        cluster.send_copy(0, "p p");
        if is_sealed {
            cluster.seal();
        }
        cluster.assign((1, 1), replicas, replicas);
        assert_eq!(cluster.delete_range(DeletedRange::UnmirroredCheck(Offset(1))), Some(checked));
        assert_eq!(cluster.log_end(), 2);
        assert_eq!(cluster.delete_range(DeletedRange::Unmirrored(Offset(1))), Some(cut));
        assert_eq!(cluster.log_end(), end, "{policy}");
    }
}
