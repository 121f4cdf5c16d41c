//! The number of commits in flight.

use super::*;
use crate::limits::DirectLimits;

const PARTITIONS: u32 = 10;
const LARGE: usize = 16 << 10;

#[test]
fn only_a_commit_that_may_be_full_overlaps_one_with_several_runs() {
    // The partitions and batch size of the first commit; the partitions that wait; the commits.
    for (first, bytes, waiting, expected) in
        [(1, LARGE, 1, 2), (2, 100, 1, 2), (2, LARGE, 1, 1), (2, LARGE, 7, 1), (2, LARGE, 8, 2)]
    {
        let mut setup = setup(1, PARTITIONS);
        setup.limits.direct = DirectLimits { least: 8 << 10, room: 1 << 20, ..setup.limits.direct };
        (setup.limits.dirty_bytes, setup.limits.tail_bytes) = (64 << 20, 64 << 20);
        let mut world = World::new(setup);
        // Only a preallocated segment takes runs.
        for index in 0..PARTITIONS {
            assert_eq!(world.produce(append(index, 2 * LARGE)), Some(Ok(())));
        }
        world.disk = Disk::Hangs;
        let tickets = [0..first, first..first + waiting].map(|indexes| {
            world.ask(Request::Produce(indexes.map(|index| append(index, bytes)).collect()))
        });
        // A large request is appended in pieces.
        world.pass(0);
        let commits = world.open.iter().filter(|(_, act)| matches!(act, Act::Journal)).count();
        assert_eq!(commits, expected, "{first} of {bytes} bytes, and then {waiting}");
        world.disk = Disk::Works;
        world.settle();
        for ticket in tickets {
            assert_eq!(world.answer(ticket), Some(Ok(())));
        }
    }
}
