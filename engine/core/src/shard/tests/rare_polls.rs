//! A worker that calls rarely, while the share coordinator is slow, its state is reset, or a
//! record is in back-off.

use super::*;
use crate::id::LeaderEpoch;
use crate::io::share::{
    AcknowledgeType, AcknowledgementBatch, Acquire, Acquired, ShareCall, ShareReply, ShareRequest,
};
use crate::metadata::image::Image;
use crate::metadata::record::{ConfigRecord, ConfigResource, Record};
use crate::share::settings::BACKOFF_CONFIG;
use crate::share::state::{Reply as StateReply, Request as StateRequest};

/// A shard whose share coordinator responds after a delay.
struct Rig {
    world: World,
    delay_ms: u64,
    /// The state epoch and the start offset at the coordinator.
    stored: (i32, Offset),
    replies: VecDeque<(Instant, CallId, StateReply)>,
    /// Another setup than the world's, for the group's configs.
    setup: Option<ShardSetup>,
}

pub(super) fn reply_to(request: &StateRequest) -> StateReply {
    reply_with(request, (1, Offset::ZERO))
}

fn reply_with(request: &StateRequest, (state_epoch, start): (i32, Offset)) -> StateReply {
    let leader_epoch = LeaderEpoch(0);
    match request {
        StateRequest::Read { .. } => StateReply::State { state_epoch, start, batches: Vec::new() },
        StateRequest::Summary { .. } => StateReply::Summary {
            state_epoch,
            leader_epoch,
            start,
            delivery_complete_count: 0,
            has_due_letters: false,
            waiting: None,
        },
        _ => StateReply::Done,
    }
}

fn call(request: ShareRequest) -> Request {
    let (group, member, partitions) = ("g".into(), "m".into(), vec![partition(0)]);
    Request::Share(Box::new(ShareCall { group, member, session: 1, partitions, request }))
}

impl Rig {
    /// The log has two records.
    fn new(delay_ms: u64, start: Offset) -> Rig {
        let mut world = World::new(setup(1, 1));
        (0..2).for_each(|_| assert_eq!(world.produce(append(0, 10)), Some(Ok(()))));
        Rig { world, delay_ms, stored: (1, start), replies: VecDeque::new(), setup: None }
    }

    /// The group has a back-off of a second.
    fn with_backoff() -> Rig {
        let mut image = Image::default();
        let record = ConfigRecord {
            resource: ConfigResource::Group,
            resource_name: "g".to_owned(),
            name: BACKOFF_CONFIG.to_owned(),
            value: Some("1000".to_owned()),
        };
        image.replay(&Record::Config(record)).expect("a config");
        let setup = Some(ShardSetup { image: Arc::new(image), ..setup(1, 1) });
        Rig { setup, ..Rig::new(1, Offset::ZERO) }
    }

    /// Ends the session, and lets 10 ms and then so many more pass.
    fn close(&mut self, ms: u64) {
        self.turn(Some(call(ShareRequest::Close)));
        self.world.fx.replies.clear();
        (0..9).for_each(|_| self.turn(None));
        self.world.now.instant = self.world.now.instant.plus_ms(ms);
        (0..10).for_each(|_| self.turn(None));
    }

    /// The share-partitions in memory, and the loads so far.
    fn loaded(&mut self) -> (u64, u64) {
        let mut counts = None;
        self.world.act(|shard, _| counts = Some(shard.delivery.counts()));
        counts.map(|counts| (counts.partitions, counts.loads)).expect("the shard has acted")
    }

    /// Runs one turn, after which a millisecond passes.
    fn turn(&mut self, request: Option<Request>) {
        let Rig { world, delay_ms, stored, replies, setup } = self;
        world.act(|shard, cx| {
            if let Some(setup) = setup {
                cx.placement = Arc::new(setup.placement());
            }
            if let Some(request) = request {
                shard.home.on_request(Ticket(0), request, &shard.partitions, cx);
            }
            while let Some((_, id, reply)) = replies.pop_front_if(|it| it.0 <= cx.now.instant) {
                cx.send(cx.shard, Message::Answer(id, Answer::ShareState(Ok(reply))));
            }
            shard.home.on_tick(cx);
            shard.delivery.on_tick(&shard.partitions, cx);
            shard.delivery.end_of_turn(&shard.partitions, cx);
            while let Some(message) = cx.own.pop_front() {
                match message {
                    Message::Persist(id, request) => {
                        let due = cx.now.instant.plus_ms(*delay_ms);
                        replies.push_back((due, id, reply_with(&request, *stored)));
                    }
                    other => shard.on_message(cx.shard, other, cx),
                }
            }
        });
        world.now.instant = world.now.instant.plus_ms(1);
    }

    /// The number of acquired records, and the milliseconds until the reply.
    fn poll(&mut self, wait_ms: u64) -> (u64, u64) {
        let begun = self.world.now.instant;
        let deadline = (wait_ms > 0).then(|| begun.plus_ms(wait_ms));
        let limits =
            Acquire { max_records: 1, max_bytes: 1000, batch_size: 1, is_exact: true, deadline };
        self.turn(Some(call(ShareRequest::Acquire(limits))));
        for ms in 0..10_000 {
            if let Some((_, reply)) = self.world.fx.replies.pop() {
                let Reply::Share(ShareReply::Acquired(parts)) = reply else { panic!("{reply:?}") };
                return (parts.iter().flatten().map(Acquired::records).sum(), ms);
            }
            self.turn(None);
        }
        panic!("the poll has no reply");
    }
}

#[test]
fn a_poll_outlasts_a_slow_coordinator_only_if_there_are_records() {
    // The coordinator's delay and the poll's wait; each poll's records and virtual milliseconds.
    for (delay_ms, wait_ms, polls) in [
        (10, 0, [(1, 10), (1, 10), (0, 10)]),
        (300, 0, [(1, 300), (1, 300), (0, 100)]),
        (300, 50, [(1, 300), (1, 300), (0, 100)]),
        (900, 500, [(1, 900), (1, 900), (0, 500)]),
        (60_000, 50, [(0, 2_000); 3]),
    ] {
        let mut rig = Rig::new(delay_ms, Offset::ZERO);
        for (expected, expected_ms) in polls {
            let (records, ms) = rig.poll(wait_ms);
            assert_eq!((records, ms / 10), (expected, expected_ms / 10), "{delay_ms} {wait_ms}");
            (0..1_500).for_each(|_| rig.turn(None));
        }
    }
}

#[test]
fn an_acceptance_below_the_start_offset_is_not_confirmed_after_a_reset() {
    for (stored, is_confirmed) in [((1, Offset(1)), true), ((2, Offset::ZERO), false)] {
        let mut rig = Rig::new(10, Offset(1));
        assert_eq!(rig.poll(0).0, 1);
        rig.stored = stored;
        let types = vec![AcknowledgeType::Accept];
        let batch = AcknowledgementBatch { first: Offset::ZERO, last: Offset::ZERO, types };
        rig.turn(Some(call(ShareRequest::Acknowledge(vec![vec![batch]]))));
        (0..50).for_each(|_| rig.turn(None));
        let Some((_, Reply::Share(ShareReply::Acknowledged(results)))) = rig.world.fx.replies.pop()
        else {
            panic!("the acknowledgement has no reply");
        };
        assert_eq!(results[0].is_ok(), is_confirmed, "{results:?}");
    }
}

#[test]
fn a_waiting_poll_gets_a_record_when_its_pause_ends() {
    let mut rig = Rig::with_backoff();
    assert_eq!(rig.poll(0).0, 1);
    rig.close(0);
    assert_eq!(rig.poll(0).0, 1, "the second record does not wait for the first");
    let (records, ms) = rig.poll(5_000);
    assert!(records == 1 && (950..1_200).contains(&ms), "{records} after {ms} virtual ms");
}

#[test]
fn pauses_outlast_sessions_and_the_cache_but_not_a_reset() {
    let mut rig = Rig::with_backoff();
    assert_eq!(rig.poll(0).0, 1);
    rig.close(5_000);
    assert_eq!([0; 3].map(|wait_ms| rig.poll(wait_ms).0), [1, 1, 0]);
    rig.close(61_000);
    assert_eq!(rig.loaded(), (1, 1));
    rig.stored = (2, Offset::ZERO);
    rig.close(61_000);
    assert_eq!(rig.loaded(), (0, 1));
}
