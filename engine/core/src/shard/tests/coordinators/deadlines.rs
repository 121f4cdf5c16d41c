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
            cluster.world.step(Event::Message(ShardId(0), Message::Publish(Arc::new(delta))));
            let shard = &cluster.world.shard;
            let deadline = shard.groups.next_deadline().or(shard.transactions.next_deadline());
            assert_eq!(deadline.is_some(), is_due, "{of:?} under leader {leader}");
        }
    }
}
