//! Groups whose log lacks any one range of its records.

use super::consumer::SESSION;
use super::*;
use crate::group::request::ConsumerHeartbeat;

/// For each range of the log that `make` leaves: a world that has loaded the other records.
pub(super) fn after_each_loss<T>(make: impl Fn() -> (World, T), check: impl Fn(World, T)) {
    let len = make().0.log.len();
    for lost in (0..len).flat_map(|first| (first..len).map(move |last| first..=last)) {
        let (mut world, members) = make();
        world.log.drain(lost);
        world.coordinator = GroupCoordinator::new(world.settings.clone());
        world.coordinator.learn(world.topics.image());
        world.coordinator.skipped();
        for record in world.log.clone() {
            world.coordinator.replay(record, None, world.now);
        }
        let loaded = world.coordinator.loaded(world.now);
        world.take(loaded);
        check(world, members);
    }
}

#[test]
fn consumers_get_every_partition_once() {
    let make = || {
        let mut world = World::prompt();
        let (a, b) = world.shared();
        (world, [a, b])
    };
    after_each_loss(make, |mut world, mut consumers| {
        for _ in 0..5 {
            for one in &mut consumers {
                let owned = Some(one.has.clone());
                let beat = ConsumerHeartbeat { epoch: one.epoch, owned, ..one.beat.clone() };
                if let Err(error) = world.hear(one, beat) {
                    use GroupError::{FencedMemberEpoch, NotFound, UnknownMember};
                    assert!(matches!(error, FencedMemberEpoch | NotFound | UnknownMember));
                    world.enters(one, &["t"]);
                }
            }
            world.pass(SESSION / 10);
        }
        let held = consumers.iter().flat_map(|one| one.has.iter()).map(|(_, index)| index);
        let mut held = Vec::from_iter(held);
        held.sort_unstable();
        assert_eq!(held, [0, 1, 2]);
        assert!(consumers.iter().all(|one| !one.has.is_empty()));
    });
}
