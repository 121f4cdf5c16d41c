//! Share groups, with a share coordinator that answers when the test says so.

mod losses;

use super::*;
use crate::group::history::Cause;
use crate::group::name::Epoch;
use crate::group::record::share::ShareRecord;
use crate::group::request::{
    ConsumerStanding, DeleteOffsetsRequest, ShareHeartbeat, ShareReply, ShareRequest,
};
use crate::id::{LeaderEpoch, PartitionIndex, TopicPartition};
use crate::metadata::name::SHARE_GROUP_STATE;
use crate::share::state::{self, StateError};

/// A world with the topic `t` of two partitions.
fn world() -> World {
    let mut world = World::new();
    world.topics.create(SHARE_GROUP_STATE, 1);
    world.topics.create("t", 2);
    world
}

fn beat(member: &str, epoch: i32, topics: Option<&[&str]>) -> Request {
    share(ShareRequest::Heartbeat(Box::new(ShareHeartbeat {
        member: member.into(),
        epoch: Epoch(epoch),
        rack: None,
        topics: topics.map(|names| names.iter().map(|name| Arc::from(*name)).collect()),
        client_id: "c".into(),
        client_host: "/h".into(),
        client_software: "".into(),
    })))
}

fn join(member: &str) -> Request {
    beat(member, 0, Some(&["t"]))
}

fn share(request: ShareRequest) -> Request {
    Request::Share(GROUP.into(), request)
}

fn standing(reply: Option<Reply>) -> ConsumerStanding {
    match reply {
        Some(Reply::Share(Ok(ShareReply::Heartbeat(standing)))) => standing,
        other => panic!("{other:?}"),
    }
}

fn assigned(standing: &ConsumerStanding) -> Vec<i32> {
    standing.assignment.as_ref().expect("an assignment").iter().map(|(_, index)| index).collect()
}

fn error(reply: Reply) -> Option<GroupError> {
    match reply {
        Reply::Share(result) => result.err().map(|refused| refused.error),
        Reply::ConsumerHeartbeat(result) => result.err().map(|refused| refused.error),
        Reply::Join(result) => result.err().map(|refused| refused.error),
        Reply::Commit(result) => result.err(),
        Reply::Delete(result) => result.err(),
        other => panic!("{other:?}"),
    }
}

impl World {
    /// Answers the pending Summaries, each with its partition's state epoch or without a state.
    fn summarize(&mut self, state_epoch: impl Fn(u32) -> Option<i32>) -> usize {
        let is_summary = |one: &mut state::Request| matches!(one, state::Request::Summary { .. });
        let asked: Vec<_> = self.persists.extract_if(.., is_summary).collect();
        for request in &asked {
            let found = state_epoch(request.key().partition.index.0);
            let reply = state::Reply::Summary {
                state_epoch: found.unwrap_or(0),
                leader_epoch: LeaderEpoch(0),
                start: Offset(found.map_or(-1, |_| 9)),
                delivery_complete_count: -1,
                has_due_letters: false,
                waiting: None,
            };
            let output = self.coordinator.persisted(self.now, request.key().clone(), Ok(reply));
            self.take(output);
        }
        asked.len()
    }

    /// Answers the pending requests to share coordinators, with an error for the `failing`
    /// partitions. Returns each one's partition, with the start offset of an initialization.
    fn persist(&mut self, failing: &[u32], error: StateError) -> Vec<(u32, Option<i64>)> {
        self.summarize(|_| None);
        let mut seen = Vec::new();
        for request in std::mem::take(&mut self.persists) {
            let index = request.key().partition.index.0;
            seen.push(match request {
                state::Request::Initialize { start, .. } => (index, Some(start.0)),
                _ => (index, None),
            });
            let result = if failing.contains(&index) { Err(error) } else { Ok(state::Reply::Done) };
            let output = self.coordinator.persisted(self.now, request.key().clone(), result);
            self.take(output);
        }
        seen
    }

    fn confirm(&mut self) -> Vec<(u32, Option<i64>)> {
        self.persist(&[], StateError::Unknown)
    }

    fn state_epoch(&mut self) -> i32 {
        self.summarize(|_| None);
        match self.persists.first() {
            Some(state::Request::Initialize { state_epoch, .. }) => *state_epoch,
            other => panic!("{other:?}"),
        }
    }

    /// The first member joins.
    fn first(&mut self, member: &str) -> ConsumerStanding {
        let asker = self.ask(join(member));
        self.confirm();
        standing(self.told(asker))
    }

    /// Leaves the group empty, with state in `t`.
    fn used(&mut self) {
        self.first("a");
        self.answer(beat("a", -1, None));
    }

    fn alter(&self, index: u32, start: i64) -> Request {
        let partition = TopicPartition { topic: self.topics.id("t"), index: PartitionIndex(index) };
        share(ShareRequest::AlterOffsets([(partition, Offset(start))].into()))
    }
}

const NEW: [(u32, Option<i64>); 2] = [(0, Some(-1)), (1, Some(-1))];
const DELETED: [(u32, Option<i64>); 2] = [(0, None), (1, None)];

#[test]
fn first_heartbeats_wait_for_the_state_and_carry_the_assignment() {
    let mut world = world();
    world.quick = false;
    let askers = [world.ask(join("a")), world.ask(join("b"))];
    assert!(world.persists.is_empty(), "the beginning is not durable");
    world.quick = true;
    world.write();
    assert!(world.replies.is_empty());
    assert_eq!(world.confirm(), NEW);
    assert_eq!(askers.map(|asker| assigned(&standing(world.told(asker)))), [[0], [1]]);
}

#[test]
fn a_slow_or_failed_initialization_assigns_nothing_and_is_retried_in_a_later_epoch() {
    for restarts in [false, true] {
        let mut world = world();
        let asker = world.ask(join("a"));
        let first = world.state_epoch();
        world.pass(1_000);
        let idle = standing(world.told(asker));
        assert_eq!((assigned(&idle), idle.interval_ms), (vec![], 500));
        match restarts {
            true => world.restart(),
            false => drop(world.persist(&[1], StateError::NotAvailable)),
        }
        world.pass(100);
        let waiting = standing(Some(world.answer(beat("a", idle.epoch.0, None))));
        assert!(waiting.assignment.is_none() && world.state_epoch() > first);
        assert_eq!(world.confirm(), NEW, "no partition counts as added");
        let served = standing(Some(world.answer(beat("a", waiting.epoch.0, None))));
        assert_eq!((assigned(&served), served.interval_ms), (vec![0, 1], 5_000));
    }
}

#[test]
fn an_added_partition_starts_at_0_and_a_deleted_topic_is_unassigned() {
    let mut world = world();
    let mut epoch = world.first("a").epoch.0;
    let mut stay = |world: &mut World| {
        world.pass(1_000);
        let standing = standing(Some(world.answer(beat("a", epoch, None))));
        epoch = standing.epoch.0;
        standing
    };
    world.topics.grow("t", 3);
    assert_eq!(stay(&mut world).assignment, None);
    assert_eq!(world.confirm(), [(2, Some(0))]);
    assert_eq!(assigned(&stay(&mut world)), [0, 1, 2]);
    world.topics.delete("t");
    assert_eq!(assigned(&stay(&mut world)), []);
    world.topics.create("t", 2);
    stay(&mut world);
    assert_eq!(world.confirm(), NEW);
}

#[test]
fn a_member_that_joins_within_the_assignment_interval_returns_at_its_end() {
    let mut world = world();
    let a = world.first("a");
    world.pass(300);
    let b = standing(Some(world.answer(join("b"))));
    assert_eq!((assigned(&b), b.interval_ms), (vec![], 700));
    world.pass(700);
    assert_eq!(assigned(&standing(Some(world.answer(beat("b", b.epoch.0, None))))), [1]);
    for _ in ["the response is lost", "and sent again"] {
        assert_eq!(assigned(&standing(Some(world.answer(beat("a", a.epoch.0, None))))), [0]);
    }
}

#[test]
fn a_group_survives_a_restart_and_loses_silent_members_but_never_expires() {
    let mut world = world();
    world.first("a");
    let described = world.answer(share(ShareRequest::Describe));
    world.restart();
    assert_eq!(world.answer(share(ShareRequest::Describe)), described);
    world.pass(3_600_000);
    let Reply::List(listed) = world.answer(Request::List(None)) else { panic!() };
    assert_eq!(Vec::from_iter(listed.iter().map(|one| one.members)), [0]);
}

#[test]
fn requests_that_do_not_fit_the_group_change_nothing() {
    use GroupError::*;
    let mut world = world();
    world.settings.share.max_size = 2;
    world.restart();
    assert_eq!(error(world.answer(beat("a", 1, None))), Some(NotFound));
    world.first("a");
    assert_eq!(error(world.answer(beat("b", 1, None))), Some(UnknownMember));
    world.answer(join("b"));
    let consumer = super::consumer::Consumer::new("c").joining(&["t"]);
    let log = world.log.clone();
    for (request, expected) in [
        (join("c"), MaxSizeReached),
        (beat("a", 99, None), FencedMemberEpoch),
        (beat("a", 1, None), FencedMemberEpoch),
        (beat("c", -1, None), UnknownMember),
        (world.alter(0, 1), NonEmpty),
        (share(ShareRequest::DeleteOffsets([].into())), NonEmpty),
        (Request::Delete(GROUP.into()), NonEmpty),
        (Request::Commit(commit("t", 0, 1)), NotFound),
        (Request::ConsumerHeartbeat(Box::new(consumer)), NotFound),
        (Request::Join(Box::new(Member::new("c").join)), InconsistentProtocol),
    ] {
        assert_eq!(error(world.answer(request.clone())), Some(expected), "{request:?}");
        assert_eq!(world.log, log, "{request:?}");
    }
}

#[test]
fn a_commit_that_is_not_yet_durable_keeps_a_share_group_from_its_id() {
    for request in [join("a"), world().alter(0, 1)] {
        let mut world = world();
        world.quick = false;
        world.ask(Request::Commit(commit("t", 0, 1)));
        let asker = world.ask(request);
        world.write();
        assert!(world.waiting.is_empty(), "a share group has written records");
        assert_eq!(error(world.told(asker).expect("a reply")), Some(GroupError::NotFound));
    }
}

#[test]
fn a_member_that_joins_during_a_reset_gets_its_partitions_after_the_reset() {
    let mut world = world();
    world.used();
    let reset = world.ask(world.alter(1, 7));
    assert_eq!(error(world.answer(world.alter(0, 1))), Some(GroupError::LoadInProgress));
    let joining = world.ask(join("a"));
    assert!(world.replies.is_empty());
    assert_eq!(world.confirm(), [(1, Some(7))]);
    assert_eq!(world.told(reset), Some(Reply::Share(Ok(ShareReply::AlterOffsets([].into())))));
    assert_eq!(assigned(&standing(world.told(joining))), [0, 1]);
}

#[test]
fn a_deletion_of_offsets_continues_after_a_failure_or_a_restart() {
    for restarts in [false, true] {
        let mut world = world();
        world.used();
        world.ask(share(ShareRequest::DeleteOffsets([world.topics.id("t")].into())));
        match restarts {
            true => world.restart(),
            false => drop(world.persist(&[0], StateError::NotAvailable)),
        }
        let unfinished = Some(GroupError::LoadInProgress);
        assert_eq!(error(world.answer(world.alter(0, 1))), unfinished, "a reset must wait");
        if restarts {
            // The last coordinator's Deletes may still arrive.
            world.pass(14_000);
            assert_eq!(error(world.answer(Request::Delete(GROUP.into()))), unfinished);
            assert!(world.persists.is_empty());
        }
        world.pass(1_000);
        let joining = world.ask(join("a"));
        assert_eq!(world.confirm(), DELETED, "the deletion comes first");
        assert_eq!(world.confirm(), NEW);
        assert_eq!(assigned(&standing(world.told(joining))), [0, 1]);
    }
}

#[test]
fn a_group_ends_only_after_its_state_and_without_members() {
    let unavailable = Some(GroupError::CoordinatorNotAvailable);
    for (failing, joins, expected) in [
        (&[][..], false, None),
        (&[1], false, unavailable),
        (&[], true, Some(GroupError::NonEmpty)),
    ] {
        let mut world = world();
        world.used();
        let deleting = world.ask(Request::Delete(GROUP.into()));
        if joins {
            world.ask(join("a"));
        }
        assert_eq!(world.persist(failing, StateError::NotAvailable), DELETED);
        assert_eq!(error(world.told(deleting).expect("a reply")), expected);
        world.restart();
        let is_gone = error(world.answer(share(ShareRequest::Describe))).is_some();
        assert_eq!(is_gone, expected.is_none());
    }
}

#[test]
fn leftover_state_that_fences_an_initialization_is_deleted() {
    let mut world = world();
    let joining = world.ask(join("a"));
    world.persist(&[0], StateError::FencedStateEpoch);
    world.pass(100);
    assert_eq!((world.confirm(), world.confirm()), (DELETED.into(), NEW.into()));
    assert_eq!(assigned(&standing(world.told(joining))), [0, 1]);
}

#[test]
fn leftover_state_is_replaced_in_a_higher_epoch() {
    for (leftover, resets) in [(2, false), (50, false), (2, true), (50, true)] {
        let mut world = world();
        let asker = world.ask(if resets { world.alter(0, 7) } else { join("a") });
        for _ in ["the first attempt", "the second"] {
            assert!(world.summarize(|_| Some(leftover)) > 0);
        }
        assert_eq!(world.state_epoch(), leftover + 1);
        let (initialized, reply) = (world.confirm(), world.told(asker));
        if resets {
            assert_eq!(initialized, [(0, Some(7))]);
            assert_eq!(reply, Some(Reply::Share(Ok(ShareReply::AlterOffsets([].into())))));
        } else {
            assert_eq!((initialized, assigned(&standing(reply))), (NEW.into(), vec![0, 1]));
        }
    }
}

#[test]
fn a_group_that_is_created_again_has_higher_state_epochs() {
    for restarts in [false, true] {
        let mut world = world();
        let old = world.first("a").epoch.0;
        world.answer(beat("a", -1, None));
        world.ask(Request::Delete(GROUP.into()));
        assert_eq!(world.confirm(), DELETED);
        if restarts {
            world.restart();
        }
        world.ask(join("a"));
        assert!(world.state_epoch() > old);
    }
}

#[test]
fn lost_state_is_replaced_from_offset_0_unless_it_exists_after_all() {
    for (restarts, fenced) in [(false, &[][..]), (true, &[]), (false, &[1])] {
        let mut world = world();
        let epoch = world.first("a").epoch.0;
        if restarts {
            world.restart();
        }
        // The pause doubles. The first audit finds all state.
        for (ms, asked) in [(14_999, 0), (1, 2), (29_999, 0)] {
            world.pass(ms);
            world.answer(beat("a", epoch, None));
            assert_eq!(world.summarize(|_| Some(2)), asked);
            assert!(world.persists.is_empty());
        }
        world.pass(1);
        world.answer(beat("a", epoch, None));
        world.summarize(|index| (index == 0).then_some(2));
        assert_eq!(world.state_epoch(), 0, "existing state must fence the repair");
        assert_eq!(world.persist(fenced, StateError::FencedStateEpoch), [(1, Some(0))]);
        world.pass(1_000);
        world.answer(beat("a", epoch, None));
        assert!(world.persists.is_empty());
        let is_told = world.history().iter().any(|one| one.cause == Cause::StateLost(1));
        assert_eq!(is_told, fenced.is_empty());
    }
}

#[test]
fn a_classic_tombstone_separates_deleted_offsets_from_a_share_group() {
    for request in [join("a"), world().alter(0, 1)] {
        let mut world = world();
        world.commit(commit("t", 0, 1)).expect("committed");
        let topics = vec![("t".into(), vec![0])];
        world.answer(Request::DeleteOffsets(DeleteOffsetsRequest { group: GROUP.into(), topics }));
        world.ask(request);
        let [Record::Offset(..), Record::Offset(_, None), tombstone, Record::Share(..), ..] =
            &world.log[..]
        else {
            panic!("{:?}", world.log)
        };
        assert_eq!(*tombstone, Record::ClassicGroup(GROUP.into(), None));
        world.restart();
        assert_eq!(error(world.answer(share(ShareRequest::Describe))), None);
    }
}

#[test]
fn a_thousand_joins_cause_one_assignment_an_interval_and_steady_heartbeats_write_nothing() {
    let mut world = world();
    world.topics.grow("t", 10_000);
    world.settings.share.max_size = 1_000;
    world.restart();
    // Above this count the world no longer checks all members at each step.
    world.askers = 200;
    world.ask(join("0"));
    while !world.persists.is_empty() {
        while world.summarize(|_| None) > 0 {}
        world.confirm();
    }
    let ready = world.log.len();
    let members = Vec::from_iter((0..1_000).map(|member| member.to_string()));
    for member in &members {
        world.pass(2);
        world.answer(join(member));
    }
    let assigns = |one: &&Record| matches!(one, Record::Share(_, ShareRecord::TargetEpoch(_)));
    assert_eq!(world.log[ready..].iter().filter(assigns).count(), 2);
    let last = Vec::from_iter(members.iter().map(|one| standing(Some(world.answer(join(one))))));
    assert!(last.iter().all(|standing| assigned(standing).len() == 10));
    let written = world.log.len();
    for one in last {
        world.answer(beat(one.member.as_str(), one.epoch.0, None));
    }
    assert_eq!(world.log.len(), written);
    world.coordinator.check_all();
}

#[test]
fn every_request_is_answered_if_a_batch_fails() {
    for durable in [0, 1] {
        let mut world = world();
        world.quick = false;
        let joining = world.ask(join("a"));
        (0..durable).for_each(|_| world.write());
        world.confirm();
        world.fail(GroupError::CoordinatorNotAvailable);
        let reply = world.told(joining).expect("a reply");
        assert_eq!(error(reply), Some(GroupError::CoordinatorNotAvailable));
        world.quick = true;
        world.pass(100);
        assert_eq!(assigned(&world.first("a")), [0, 1]);
    }
}

#[test]
fn records_have_the_layout_of_kafkas_schemas() {
    let mut world = world();
    world.first("a");
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let latest: BTreeMap<String, String> = (world.log[1..].iter().map(Record::encode))
        .map(|stored| (hex(&stored.key), hex(&stored.value.expect("a value"))))
        .collect();
    let (topic, both) = ("02".repeat(16), "03 00000000 00000001 00");
    let time = world.now.wall.0;
    let hash = world.log.iter().rev().find_map(|record| match record {
        Record::Share(_, ShareRecord::Epoch(epoch)) => epoch.map(|epoch| epoch.hash),
        _ => None,
    });
    let expected = [
        ("000a 000167 000161", "0000 00 0263 032f68 02 0274 00".to_owned()),
        ("000b 000167", format!("0000 00000003 {:016x} 00", hash.expect("an epoch"))),
        ("000c 000167", format!("0000 00000003 01 00 08 {time:016x}")),
        ("000d 000167 000161", format!("0000 02 {topic} {both} 00")),
        ("000e 000167 000161", format!("0000 00000003 00000002 00 02 {topic} {both} 00")),
        ("000f 000167", format!("0000 01 02 {topic} 0274 {both} 01 00")),
    ];
    let expected = expected.map(|(key, value)| (key.replace(' ', ""), value.replace(' ', "")));
    assert_eq!(latest, expected.into());
}
