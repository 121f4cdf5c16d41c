//! Batches with `acks=0` for a log that is frozen.

use super::*;
use crate::io::handover::HandoverMessage;
use crate::io::request::Acks;

/// Shard 0 has the log, and shard 1 the connections.
struct Pair {
    owner: World,
    home: World,
}

impl Pair {
    fn new() -> Pair {
        let home = World::new(ShardSetup { id: ShardId(1), ..setup(2, 0) });
        let mut pair = Pair { owner: World::new(setup(2, 1)), home };
        let claim = HandoverMessage::Claim([partition(0)].into());
        pair.home.step(Event::Message(ShardId(0), Message::Handover(claim)));
        pair
    }

    /// Steps as letters: produce, cancel, freeze, unfreeze, deliver calls, deliver answers, tick,
    /// and a long wait.
    fn run(&mut self, letters: &str) {
        let Pair { owner, home } = self;
        let slot = owner.shard.partitions.slot(partition(0)).expect("the log");
        let batch = Append { acks: Acks::None { is_pipelined: false }, ..append(0, 10) };
        for letter in letters.chars() {
            match letter {
                'p' => _ = home.ask(Request::Produce(vec![batch.clone()])),
                'x' => home.step(Event::Cancel(Ticket(home.tickets))),
                'f' => owner.act(|shard, cx| assert!(shard.partitions.freeze(slot, cx))),
                'u' => owner.act(|shard, cx| shard.partitions.unfreeze(slot, cx)),
                'c' => deliver(home, owner),
                'a' => deliver(owner, home),
                't' => home.pass(10),
                _ => home.pass(30_000),
            }
        }
    }
}

fn deliver(from: &mut World, to: &mut World) {
    for (_, message) in std::mem::take(&mut from.fx.messages) {
        to.step(Event::Message(from.shard.id(), message));
    }
}

#[test]
fn refused_batches_are_appended_once_and_in_order() {
    // The offset in each reply, in the order of the requests; -1 for a refusal.
    let rows: [(&str, &str, &[i64]); 7] = [
        ("no handover", "ppp", &[0, 1, 2]),
        ("several attempts", "pcfpppcatcatcau", &[0, 1, 2, 3]),
        ("one is in flight when the log opens", "fpcupc", &[0, 1]),
        ("one arrives during the backoff", "fpcaupc", &[0, 1]),
        ("one arrives during a retry", "fpcatcupc", &[0, 1]),
        ("the producer has gone", "fpcaxup", &[1]),
        ("the log stays frozen", "fpcawcaup", &[-1, 0]),
    ];
    for (name, steps, expected) in rows {
        let mut pair = Pair::new();
        pair.run(&format!("{steps}catcat"));
        pair.home.replies.sort_by_key(|(ticket, _)| *ticket);
        let offsets = pair.home.replies.iter().map(|(_, reply)| match reply {
            Reply::Produce(results) => results[0].as_ref().map_or(-1, |one| one.base.0),
            other => panic!("{other:?}"),
        });
        assert_eq!(Vec::from_iter(offsets), expected, "{name}");
        assert_eq!(pair.home.shard.home.held(), (0, 0), "{name}");
    }
}
