//! A coordinator within its shard: what it decides, and what its log says of that.

use super::*;
use crate::group::name::{Generation, GroupId, MemberId};
use crate::group::request::{self as group, CommitOffset, CommitRequest, GroupError};
use crate::io::request::GroupCall;
use crate::limits::Limit;
use crate::log::{Caching, LogConfig};
use crate::metadata::Image;

fn ask(request: group::Request) -> Request {
    let image = Arc::new(Image::default());
    Request::Group(Box::new(GroupCall { partition: partition(0), image, request }))
}

/// A commit by nobody in particular, with so many bytes of its client's own words.
fn commit(group: &str, words: usize) -> Request {
    let offset = CommitOffset {
        topic: "t".into(),
        topic_id: None,
        partition: 0,
        offset: Offset(5),
        epoch: None,
        metadata: "w".repeat(words).into(),
    };
    ask(group::Request::Commit(CommitRequest {
        group: GroupId(group.into()),
        member: MemberId::default(),
        instance: None,
        generation: Generation(-1),
        retention_ms: None,
        knows_not_found: true,
        within: None,
        offsets: vec![offset],
    }))
}

/// Forgets the coordinator, and what is in memory of its partition, as a restart does.
fn forget(world: &mut World) {
    world.pass(20_000);
    let slot = world.shard.partitions.slot(partition(0)).expect("it is there");
    world.act(|shard, cx| shard.groups.unload(slot, cx));
}

#[test]
fn what_comes_behind_a_refused_batch_does_not_go_with_it() {
    let mut plan = setup(1, 1);
    plan.limits.tail_bytes = 0;
    plan.limits.journal_file_bytes = 40 << 10;
    let mut world = World::new(plan);
    let answer = |world: &mut World, ticket: Ticket| {
        let at = world.replies.iter().position(|(of, _)| *of == ticket).expect("an answer");
        match world.replies.swap_remove(at).1 {
            Reply::Group(Ok(reply)) => reply,
            other => panic!("{other:?}"),
        }
    };
    let delete = || ask(group::Request::Delete(GroupId("g".into())));
    let committed = world.ask(commit("g", 10));
    assert!(matches!(answer(&mut world, committed), group::Reply::Commit(Ok(_))));
    forget(&mut world);
    world.disk = Disk::Hangs;
    let large = world.ask(commit("h", 4_000));
    let deleted = world.ask(delete());
    world.disk = Disk::Works;
    world.settle();
    world.pass(0);
    let refused = answer(&mut world, large);
    assert!(!matches!(refused, group::Reply::Commit(Ok(_))), "{refused:?}");
    assert_eq!(answer(&mut world, deleted), group::Reply::Delete(Ok(())));
    forget(&mut world);
    let again = world.ask(delete());
    world.pass(0);
    assert_eq!(answer(&mut world, again), group::Reply::Delete(Err(GroupError::NotFound)));
}

#[test]
fn a_coordinator_waits_for_the_disk_although_its_topic_caches() {
    let mut plan = setup(1, 1);
    let cached = LogConfig { caching: Caching::ON, ..LogConfig::default() };
    plan.partitions[0].config = Arc::new(cached);
    let mut world = World::new(plan);
    world.disk = Disk::Hangs;
    world.ask(commit("g", 10));
    assert!(world.replies.is_empty(), "{:?}", world.replies);
    world.disk = Disk::Works;
    world.settle();
    let [(_, Reply::Group(Ok(reply)))] = &world.replies[..] else { panic!("{:?}", world.replies) };
    assert_eq!(*reply, group::Reply::Commit(Ok(vec![Ok(())])));
}

#[test]
fn a_full_backlog_is_reported() {
    let mut plan = setup(1, 1);
    plan.limits.tail_bytes = 0;
    let mut world = World::new(plan);
    world.ask(commit("g", 10));
    forget(&mut world);
    world.disk = Disk::Hangs;
    for _ in 0..3 {
        world.ask(commit("g", 4_000));
    }
    assert!(world.notices.contains(&Notice::LimitReached(partition(0), Limit::Backlog)));
}
