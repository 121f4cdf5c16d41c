//! A streams group whose log lacks records.

use super::*;

#[test]
fn threads_get_every_task_once() {
    let make = || {
        let mut world = World::for_streams(2, "0");
        let mut threads = [Thread::new("a", "p"), Thread::new("b", "q")];
        world.converge(&mut threads);
        (world, threads)
    };
    skipped::after_each_loss(make, |mut world, mut threads| {
        for _ in 0..4 {
            for thread in &mut threads {
                if let Err(error) = world.step(thread) {
                    use GroupError::{FencedMemberEpoch, NotFound, UnknownMember};
                    assert!(matches!(error, FencedMemberEpoch | NotFound | UnknownMember));
                    (thread.epoch, thread.tasks) = (Epoch::JOINING, Tasks::new());
                }
            }
            world.pass(INTERVAL_MS);
        }
        world.converge(&mut threads);
        assert_eq!(threads.map(|thread| thread.count(Role::Active)), [2, 2]);
    });
}
