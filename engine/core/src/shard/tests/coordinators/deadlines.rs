//! A shard sleeps when its coordinators have nothing to do.

use super::*;

#[test]
fn a_coordinator_that_is_deposed_while_it_loads_leaves_no_deadline() {
    for of in [OFFSETS, STATE] {
        let mut cluster = Cluster::new();
        for (leader, is_due) in [(1, true), (2, false)] {
            let record = cluster.state(of, leader, &[1, 2]);
            let delta = Delta::from_records(&cluster.image, &[record]).expect("a record that fits");
            cluster.image = delta.image.clone();
            cluster.world.step(Event::Message(
                ShardId(0),
                Message::Publish(Arc::new(delta), Arc::default()),
            ));
            let shard = &cluster.world.shard;
            let deadline = shard.groups.next_deadline().or(shard.transactions.next_deadline());
            assert_eq!(deadline.is_some(), is_due, "{of:?} under leader {leader}");
        }
    }
}

#[test]
fn a_request_that_repeats_a_failed_load_cancels_the_retry() {
    use crate::io::request::TransactionCall;
    use crate::transaction::request::{InitRequest, Request as Question};

    let mut setup = ShardSetup::small([]);
    setup.limits.tail_bytes = 0;
    let mut cluster = Cluster::with(setup);
    cluster.elect(STATE, 1, &[1]);
    (0..100).for_each(|epoch| cluster.mark(STATE, epoch, 0));
    cluster.world.pass(10_000);
    let sound = cluster.world.stored.clone();
    let mut files = cluster.world.stored.iter_mut();
    files.find(|(id, _)| id.partition == STATE).expect("a segment").1[70] ^= 1;
    cluster.elect(STATE, 1, &[1]);
    let Cluster { mut world, image } = cluster;
    world.stored = sound;
    world.now.instant = world.shard.transactions.next_deadline().expect("a retry");
    let request = Question::Init(InitRequest { id: id_of(1), timeout_ms: 1_000, had: None });
    let call = Box::new(TransactionCall { partition: STATE, image, request });
    let event = Event::Request(Ticket(1_000), Request::Transaction(call));
    world.shard.step(world.now, event, &mut world.fx);
    assert_ne!(world.shard.transactions.next_deadline(), Some(world.now.instant));
    world.step(Event::Tick);
}
