//! All logs of a partition give their rescue files the same name within one start.

use super::*;

/// Fails a write to the log's segment.
fn fail(world: &mut World) {
    world.disk = Disk::Refuses(Failure::Io(5));
    assert_eq!(world.produce(append(0, 10)), Some(Ok(())));
    world.pass(10_000);
    world.disk = Disk::Works;
}

/// A shard whose log has a rescue file, and whose next round of erasure is far off.
fn failed() -> World {
    let mut plan = setup(1, 1);
    (plan.formatted, plan.limits.erase_interval_ms) = (Vec::new(), 900_000);
    let mut world = World::new(plan);
    world.pass(70_000);
    fail(&mut world);
    assert_eq!(world.written_rescues, 1);
    world
}

/// The same after a new log has replaced that one.
fn rebuilt() -> World {
    let mut world = failed();
    world.act(|shard, cx| shard.partitions.replace_offline(partition(0), 1, cx));
    world.settle();
    assert!(world.removed_rescues.is_empty());
    world
}

/// Ends the actions on files one by one. `may_leave` must hold only after the last, which is the
/// removal of the rescue file.
fn assert_waits_for_removal(mut world: World, may_leave: fn(&mut Shard, &mut Context<'_>) -> bool) {
    world.disk = Disk::Unsynced;
    loop {
        let is_removing = !world.removed_rescues.is_empty();
        world.act(|shard, cx| assert!(!may_leave(shard, cx), "is removing: {is_removing}"));
        world.pass(0);
        assert!(!world.open.is_empty(), "nothing is done to remove the file");
        let (id, _) = world.open.remove(0);
        world.step(Event::Done(id, Outcome::Done));
        if is_removing {
            break;
        }
    }
    world.act(|shard, cx| assert!(may_leave(shard, cx)));
}

#[test]
fn a_rebuilt_log_is_not_handed_over_before_its_old_rescue_file_is_gone() {
    assert_waits_for_removal(rebuilt(), |shard, cx| {
        let slot = shard.partitions.slot(partition(0)).expect("the new log");
        shard.partitions.freeze(slot, cx)
    });
}

/// The default owner creates the partition's next log when it hears of the removal.
#[test]
fn a_log_does_not_count_as_removed_before_its_rescue_file_is_gone() {
    let mut world = failed();
    world.act(|shard, cx| assert!(shard.partitions.remove(partition(0), cx).is_some()));
    world.settle();
    assert_waits_for_removal(world, |shard, _| {
        shard.partitions.storage_mut().is_removed(partition(0))
    });
}

/// After a crash, the manifest would give the new file the length of the old one.
#[test]
fn a_rescue_file_does_not_replace_one_that_the_manifest_names() {
    let mut world = rebuilt();
    fail(&mut world);
    assert_eq!((world.removed_rescues.len(), world.written_rescues), (1, 2));
    world.pass(2_000_000);
    assert_eq!(world.removed_rescues.len(), 1, "the new file stays");
}
