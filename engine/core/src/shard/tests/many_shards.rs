//! Requests whose partitions are on many shards: what they cost in messages, and that a watch
//! which outlives its fetch hides no record.

use super::*;
use crate::placement::owner;
use crate::shard::holdings::Holdings;

const PARTITIONS: u32 = 32;

/// Shards, and a consumer of all their partitions on the first.
struct Broker {
    worlds: Vec<World>,
    messages: usize,
    ends: [i64; PARTITIONS as usize],
    positions: [i64; PARTITIONS as usize],
}

impl Broker {
    fn new(shards: u16) -> Broker {
        let world = |id| {
            let own = (0..PARTITIONS).map(partition).filter(|one| owner(*one, shards) == id);
            World::new(ShardSetup { id, shards, ..ShardSetup::small(own) })
        };
        let worlds = (0..shards).map(ShardId).map(world).collect();
        Broker { worlds, messages: 0, ends: Default::default(), positions: Default::default() }
    }

    fn deliver(&mut self) {
        // The home reads its own partitions in several steps.
        self.worlds[0].pass(0);
        while let Some(from) = self.worlds.iter().position(|one| !one.fx.messages.is_empty()) {
            for (to, message) in std::mem::take(&mut self.worlds[from].fx.messages) {
                self.messages += 1;
                self.worlds[usize::from(to.0)].step(Event::Message(ShardId(from as u16), message));
            }
            self.worlds[0].pass(0);
        }
    }

    fn pass(&mut self, ms: u64) {
        self.worlds.iter_mut().for_each(|world| world.pass(ms));
        self.deliver();
    }

    /// Appends on the owner, whose messages are still to be delivered.
    fn produce(&mut self, index: u32) {
        let owner = owner(partition(index), self.worlds.len() as u16);
        assert_eq!(self.worlds[usize::from(owner.0)].produce(append(index, 10)), Some(Ok(())));
        self.ends[index as usize] += 1;
    }

    fn fetch(&mut self, wait_ms: u64) -> Ticket {
        let home = &mut self.worlds[0];
        let Request::Fetch(one) = home.fetch(0, 0, wait_ms) else { unreachable!() };
        let part = |(index, offset)| FetchPart {
            partition: partition(index),
            offset: Offset(offset),
            max_bytes: 1 << 20,
            ..one.parts[0]
        };
        let parts = (0..).zip(self.positions).map(part).collect();
        home.ask(Request::Fetch(Fetch { parts, min_bytes: 1, max_bytes: 1 << 20, ..one }))
    }

    /// Moves the consumer behind the records of the response, if there is one.
    fn consume(&mut self) -> bool {
        let Some((_, reply)) = self.worlds[0].replies.pop() else { return false };
        let Reply::Fetch(results) = reply else { panic!("{reply:?} for a fetch") };
        for (position, result) in self.positions.iter_mut().zip(results) {
            let fetched = result.expect("the partition is read");
            assert_eq!(fetched.is_empty(), fetched.high_watermark.0 == *position);
            *position = fetched.high_watermark.0;
        }
        true
    }
}

#[test]
fn a_fetch_costs_no_message_for_an_owner_without_news() {
    for shards in [2, 16, 64] {
        let mut broker = Broker::new(shards);
        for round in 0..=PARTITIONS {
            broker.messages = 0;
            broker.fetch(1_000);
            broker.deliver();
            broker.produce(round % PARTITIONS);
            broker.deliver();
            assert!(broker.consume() && broker.positions == broker.ends, "{shards}: {round}");
            // A call to the last record's owner, and a wake and a call for this one.
            assert!(round == 0 || broker.messages <= 5, "{shards}: {}", broker.messages);
        }
    }
}

#[test]
fn a_standing_watch_hides_no_record_and_ends() {
    for seed in 1..=12u64 {
        let mut state = seed;
        let mut random = |below: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) % below
        };
        let (mut broker, mut open) = (Broker::new([2, 5, 16][seed as usize % 3]), None);
        for step in 0..200 {
            match (random(8), open) {
                (0..3, _) => broker.produce(random(PARTITIONS.into()) as u32),
                (3, _) => broker.pass([1, 100, 600][random(3) as usize]),
                (4, Some(ticket)) => {
                    broker.worlds[0].step(Event::Cancel(ticket));
                    open = None;
                }
                (4, None) => {
                    // Even the news that is on its way is in a fetch that does not wait.
                    broker.fetch(0);
                    broker.deliver();
                    assert!(broker.consume() && broker.positions == broker.ends, "{seed}: {step}");
                }
                (_, None) => open = Some(broker.fetch([50, 500, 5_000][random(3) as usize])),
                (_, Some(_)) => {}
            }
            let is_delivered = random(3) > 0;
            if is_delivered {
                broker.deliver();
            }
            if broker.consume() {
                open = None;
            }
            let waits = open.is_some() && is_delivered;
            assert!(!waits || broker.positions == broker.ends, "{seed}: {step}");
        }
        (0..3).for_each(|_| broker.pass(10_000));
        for world in &broker.worlds {
            let Holdings { requests, calls, standing, watchers, .. } = world.shard.holdings();
            assert_eq!([requests, calls, standing, watchers], [0; 4], "{seed}");
        }
    }
}

#[test]
fn records_cross_shards_without_a_copy() {
    let mut broker = Broker::new(2);
    let index = (0..).find(|index| owner(partition(*index), 2) == ShardId(1)).expect("it owns one");
    let sent = append(index, 100);
    broker.worlds[0].ask(Request::Produce(vec![sent.clone()]));
    let [(_, Message::Call(_, Call::Append(parts)))] = &broker.worlds[0].fx.messages[..] else {
        panic!("the home calls the owner");
    };
    assert_eq!(parts[0].batch.as_ptr(), sent.batch.as_ptr());
    broker.deliver();
    let addresses = [0, 1].map(|home| {
        let request = broker.worlds[home].fetch(index, 0, 0);
        broker.worlds[home].ask(request);
        broker.deliver();
        let Some((_, Reply::Fetch(results))) = broker.worlds[home].replies.pop() else {
            panic!("the fetch is answered");
        };
        results[0].as_ref().expect("it is read").pieces[0].memory().expect("in the tail").clone()
    });
    assert_eq!(addresses[0].as_ptr(), addresses[1].as_ptr());
}
