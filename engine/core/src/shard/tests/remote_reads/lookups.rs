//! Lookups in both tiers.

use super::*;
use crate::id::{CallId, ShardId};
use crate::io::download::DownloadMessage;
use crate::io::message::{Answer, Call, Message};
use crate::io::request::{Lookup, Target};

fn lookup(target: Target) -> Lookup {
    let (isolation, reader) = Default::default();
    Lookup { partition: partition(0), epoch: None, target, isolation, reader }
}

impl Tiered {
    fn found(&mut self, ticket: Ticket) -> Result<Option<i64>, ReadError> {
        let Reply::Lookup(results) = self.reply(ticket) else { panic!("no lookup") };
        results[0].map(|found| found.record.map(|(offset, _)| offset.0))
    }
}

#[test]
fn lookups_span_both_tiers() {
    let at = |time| Target::At(Timestamp(time));
    // The log start, the local start, the target, its offset, and the requests.
    for (start, local, target, expected, requests) in [
        (3, 8, Target::Earliest, Some(3), 0),
        (3, 8, Target::EarliestLocal, Some(8), 0),
        (3, 8, Target::LatestTiered, Some(7), 0),
        (3, 8, Target::PendingUpload, Some(8), 0),
        (0, 8, Target::MaxTimestamp, Some(9), 0),
        (0, 640, Target::MaxTimestamp, Some(600), 2),
        (640, 800, Target::MaxTimestamp, Some(801), 1),
        (0, 300, at(1_295), Some(130), 3),
        (6, 300, at(0), Some(6), 3),
        (0, 300, at(2_991), Some(300), 0),
        (0, 300, at(9_000), None, 0),
        (0, 640, at(6_400), Some(600), 2),
        (601, 640, at(6_400), Some(640), 2),
    ] {
        let mut tiered = Tiered::new(1, local);
        tiered.raise_start(start);
        tiered.pass(1_000);
        let ticket = tiered.world.ask(Request::Lookup(vec![lookup(target)]));
        assert_eq!((tiered.found(ticket), tiered.requests), (Ok(expected), requests), "{target:?}");
        if let (Target::At(_), Some(offset)) = (target, expected) {
            assert_eq!(tiered.read(offset, 16).map(|found| found.start), Ok(offset));
            assert_eq!(tiered.requests + tiered.world.fx.remote.len(), requests);
        }
    }
}

#[test]
fn a_search_follows_what_happens_while_it_waits() {
    type Row = (i64, fn(&mut Tiered), Result<Option<i64>, ReadError>);
    let move_local_start = |one: &mut Tiered| {
        one.upload(1, 130);
        let slot = one.world.shard.partitions.slot(partition(0)).expect("a log");
        one.world.shard.partitions.delete_local(slot, Offset(129));
        one.world.settle();
    };
    let rows: [Row; 4] = [
        (0, |one| one.raise_start(50), Ok(Some(50))),
        (1_280, move_local_start, Ok(Some(128))),
        (0, |one| one.is_down = true, Err(ReadError::Remote)),
        (0, |one| one.latency_ms = 1 << 30, Err(ReadError::Remote)),
    ];
    for (time, change, expected) in rows {
        let mut tiered = Tiered::new(1, 128);
        tiered.forget_manifest();
        let ticket =
            tiered.world.ask(Request::Lookup(vec![lookup(Target::At(Timestamp(time))); 20]));
        change(&mut tiered);
        assert_eq!(tiered.found(ticket), expected);
    }
}

#[test]
fn a_waiting_search_returns_its_credit_and_is_answered_once_if_cancelled() {
    let (mut tiered, id) = (Tiered::new(1, 8), CallId(1));
    let call = Call::Lookup(vec![lookup(Target::At(Timestamp(0))); 2]);
    for message in [Message::Call(id, call), Message::Cancel(id)] {
        tiered.world.step(Event::Message(ShardId(1), message));
    }
    tiered.pass(1_000);
    let [(_, first), (_, second)] = &tiered.world.fx.messages[..] else { panic!("two messages") };
    assert!(matches!(first, Message::Download(DownloadMessage::Deferred(CallId(1)))));
    assert!(matches!(second, Message::Answer(_, Answer::Lookup(parts)) if parts.is_empty()));
}
