//! A worker that polls rarely and briefly, while the share coordinator is slow.

use super::*;
use crate::id::LeaderEpoch;
use crate::io::share::{Acquire, Acquired, ShareCall, ShareReply, ShareRequest};
use crate::share::state::{Reply as StateReply, Request as StateRequest};

/// A shard whose share coordinator responds after a delay, with a state at offset 0.
struct Rig {
    world: World,
    delay_ms: u64,
    replies: VecDeque<(Instant, CallId, StateReply)>,
}

pub(super) fn reply_to(request: &StateRequest) -> StateReply {
    let (state_epoch, leader_epoch, start) = (1, LeaderEpoch(0), Offset::ZERO);
    match request {
        StateRequest::Read { .. } => StateReply::State { state_epoch, start, batches: Vec::new() },
        StateRequest::Summary { .. } => StateReply::Summary {
            state_epoch,
            leader_epoch,
            start,
            delivery_complete_count: 0,
            has_due_letters: false,
        },
        _ => StateReply::Done,
    }
}

impl Rig {
    /// Runs one turn, after which a millisecond passes.
    fn turn(&mut self, request: Option<Request>) {
        let Rig { world, delay_ms, replies } = self;
        world.act(|shard, cx| {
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
                        replies.push_back((due, id, reply_to(&request)));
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
        self.turn(Some(Request::Share(Box::new(ShareCall {
            group: "g".into(),
            member: "m".into(),
            session: 1,
            partitions: vec![partition(0)],
            request: ShareRequest::Acquire(limits),
        }))));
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
        let mut rig = Rig { world: World::new(setup(1, 1)), delay_ms, replies: VecDeque::new() };
        (0..2).for_each(|_| assert_eq!(rig.world.produce(append(0, 10)), Some(Ok(()))));
        for (expected, expected_ms) in polls {
            let (records, ms) = rig.poll(wait_ms);
            assert_eq!((records, ms / 10), (expected, expected_ms / 10), "{delay_ms} {wait_ms}");
            (0..1_500).for_each(|_| rig.turn(None));
        }
    }
}
