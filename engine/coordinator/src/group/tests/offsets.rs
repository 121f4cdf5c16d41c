//! Commits, and how they end.

use super::*;
use crate::group::request::{DeleteOffsetsRequest, GroupState, Within};
use crate::id::{ProducerEpoch, ProducerId};
use crate::record::TransactionEnd;

const HOUR: u64 = 3_600_000;

fn by(joined: &Joined, request: CommitRequest) -> CommitRequest {
    let (member, generation) = (joined.member.clone(), joined.generation);
    CommitRequest { member, generation, ..request }
}

/// The same as part of a transaction.
pub(super) fn within(request: CommitRequest) -> CommitRequest {
    let (id, producer, epoch) = ("t".into(), ProducerId(1), ProducerEpoch(0));
    let within = Within { id, producer, epoch, raises_epoch: false, guard: None };
    CommitRequest { within: Some(within), ..request }
}

impl World {
    /// With a group that has nothing but offsets of an open transaction, for partitions 0 and 1.
    fn pending() -> World {
        let mut world = World::new();
        for partition in [0, 1] {
            assert_eq!(world.commit(within(commit("t", partition, 5))), Ok(vec![Ok(())]));
        }
        world
    }

    /// That transaction ends; what counts then.
    fn end_transaction(&mut self, end: TransactionEnd) -> [Option<i64>; 2] {
        self.coordinator.transaction_ended(ProducerId(1), end, self.now);
        [0, 1].map(|partition| self.committed("t", partition))
    }
}

#[test]
fn an_offset_that_is_deleted_does_not_come_back_with_its_transaction() {
    let mut world = World::pending();
    let request = DeleteOffsetsRequest { group: GROUP.into(), topics: vec![("t".into(), vec![0])] };
    let reply = world.answer(Request::DeleteOffsets(request));
    assert_eq!(reply, Reply::DeleteOffsets(Ok(vec![Ok(())])));
    assert!(world.describe().is_some(), "it has another one");
    assert_eq!(world.end_transaction(TransactionEnd::Committed), [None, Some(5)]);
}

#[test]
fn a_group_that_is_deleted_does_not_come_back_with_a_transaction() {
    let mut world = World::pending();
    assert_eq!(world.answer(Request::Delete(GROUP.into())), Reply::Delete(Ok(())));
    assert_eq!(world.end_transaction(TransactionEnd::Committed), [None, None]);
    assert_eq!(world.describe(), None);
}

#[test]
fn a_join_that_fails_leaves_a_group_with_offsets_of_a_transaction() {
    let mut world = World::new();
    world.quick = false;
    world.ask(Request::Commit(within(commit("t", 0, 5))));
    world.join(&Member::new("a"));
    // Until the id that it is given has expired.
    world.pass(120_000);
    world.write();
    world.fail(GroupError::CoordinatorNotAvailable);
    assert!(world.describe().is_some());
}

#[test]
fn a_group_whose_only_offsets_are_aborted_expires() {
    let mut world = World::pending();
    world.pass(HOUR);
    assert!(world.describe().is_some());
    assert_eq!(world.end_transaction(TransactionEnd::Aborted), [None, None]);
    world.pass(HOUR);
    assert_eq!(world.describe(), None);
}

#[test]
fn offsets_are_kept_for_groups_that_nobody_joined() {
    let mut world = World::new();
    assert_eq!(world.committed("t", 0), None);
    assert_eq!(world.commit(commit("t", 0, 5)), Ok(vec![Ok(())]));
    assert_eq!(world.commit(commit("t", 0, 3)), Ok(vec![Ok(())]));
    assert_eq!((world.committed("t", 0), world.committed("t", 1)), (Some(3), None));
    let described = world.describe().expect("a group");
    assert_eq!((described.state, &*described.protocol_type), (GroupState::Empty, ""));
}

#[test]
fn only_members_of_the_present_rebalance_commit() {
    let mut world = World::new();
    let joined = world.stable(&mut [Member::new("a")]).remove(0);
    let request = || commit("t", 0, 1);
    let of = |generation| CommitRequest { generation, ..by(&joined, request()) };
    let stranger = CommitRequest { member: "x".into(), ..by(&joined, request()) };
    for (request, expected) in [
        (by(&joined, request()), Ok(vec![Ok(())])),
        (of(Generation(0)), Err(GroupError::IllegalGeneration)),
        (of(Generation(-1)), Err(GroupError::IllegalGeneration)),
        (stranger, Err(GroupError::UnknownMember)),
        (request(), Err(GroupError::UnknownMember)),
    ] {
        assert_eq!(world.commit(request.clone()), expected, "{request:?}");
    }
}

/// KIP-447: whoever has lost a partition commits nothing for it, though its producer is not fenced.
#[test]
fn a_transaction_commits_for_a_member_of_the_present_rebalance_or_for_nobody() {
    let mut world = World::new();
    let joined = world.stable(&mut [Member::new("a")]).remove(0);
    let nobody = within(commit("t", 0, 1));
    let member = || by(&joined, nobody.clone());
    for (request, expected) in [
        (member(), Ok(vec![Ok(())])),
        (nobody.clone(), Ok(vec![Ok(())])),
        (
            CommitRequest { generation: Generation(0), ..member() },
            Err(GroupError::IllegalGeneration),
        ),
        (CommitRequest { member: "x".into(), ..member() }, Err(GroupError::UnknownMember)),
    ] {
        assert_eq!(world.commit(request.clone()), expected, "{request:?}");
    }
}

#[test]
fn a_missing_group_is_told_as_each_version_knows_it() {
    for (knows_not_found, error) in
        [(true, GroupError::NotFound), (false, GroupError::IllegalGeneration)]
    {
        let generation = Generation(1);
        let request = CommitRequest { knows_not_found, generation, ..commit("t", 0, 1) };
        assert_eq!(World::new().commit(request), Err(error));
    }
}

#[test]
fn commits_go_on_while_members_join_but_not_while_they_wait_for_the_leader() {
    let mut world = World::new();
    let mut members = [Member::new("a"), Member::new("b")];
    let joined = world.stable(&mut members);
    let leader = members.iter().find(|m| m.join.member == joined[0].member).expect("it").clone();
    let first = world.join(&leader);
    assert_eq!(world.commit(by(&joined[1], commit("t", 0, 1))), Ok(vec![Ok(())]));
    let other = members.iter().find(|m| m.join.member == joined[1].member).expect("it").clone();
    world.join(&other);
    let next = world.joined(first).expect("joined");
    let refused = world.commit(by(&next, commit("t", 0, 1)));
    assert_eq!(refused, Err(GroupError::RebalanceInProgress));
}

#[test]
fn words_are_measured_as_java_does_and_only_long_ones_are_refused() {
    let mut world = World::new();
    let mut request = commit("t", 0, 1);
    let part = request.offsets[0].clone();
    let with = |partition, metadata: String| CommitOffset {
        partition,
        metadata: metadata.into(),
        ..part.clone()
    };
    // Two code units each.
    request.offsets = vec![
        with(0, "x".repeat(4096)),
        with(1, "x".repeat(4097)),
        with(2, "\u{1f980}".repeat(2049)),
    ];
    let too_long = Err(GroupError::MetadataTooLarge);
    assert_eq!(world.commit(request), Ok(vec![Ok(()), too_long, too_long]));
    assert_eq!([0, 1, 2].map(|p| world.committed("t", p)), [Some(1), None, None]);
}

#[test]
fn a_commit_is_answered_and_seen_when_it_is_durable() {
    let mut world = World::new();
    world.quick = false;
    let first = world.ask(Request::Commit(commit("t", 0, 1)));
    let second = world.ask(Request::Commit(commit("t", 0, 2)));
    assert_eq!((world.told(first), world.committed("t", 0)), (None, None));
    world.write();
    assert_eq!(world.told(first), Some(Reply::Commit(Ok(vec![Ok(())]))));
    assert_eq!((world.told(second), world.committed("t", 0)), (None, Some(1)));
    world.fail(GroupError::CoordinatorNotAvailable);
    let failed = Some(Reply::Commit(Err(GroupError::CoordinatorNotAvailable)));
    assert_eq!((world.told(second), world.committed("t", 0)), (failed, Some(1)));
}

#[test]
fn what_comes_behind_a_refused_batch_may_be_asked_again() {
    use GroupError::{CoordinatorNotAvailable, NotCoordinator, ProducerFenced};
    for (error, behind) in
        [(ProducerFenced, CoordinatorNotAvailable), (NotCoordinator, NotCoordinator)]
    {
        let mut world = World::new();
        world.quick = false;
        let askers = [1, 2].map(|offset| world.ask(Request::Commit(commit("t", 0, offset))));
        world.fail(error);
        let told = askers.map(|asker| world.told(asker));
        assert_eq!(told, [error, behind].map(|error| Some(Reply::Commit(Err(error)))));
    }
}

#[test]
fn groups_without_members_can_be_deleted_with_what_is_on_its_way() {
    let mut world = World::new();
    assert_eq!(
        world.answer(Request::Delete(GROUP.into())),
        Reply::Delete(Err(GroupError::NotFound))
    );
    let joined = world.stable(&mut [Member::new("a")]).remove(0);
    let delete = || Request::Delete(GROUP.into());
    assert_eq!(world.answer(delete()), Reply::Delete(Err(GroupError::NonEmpty)));
    world.commit(by(&joined, commit("t", 0, 1))).expect("committed").remove(0).expect("committed");
    world.leave(&[(joined.member.as_str(), None)]).expect("left").remove(0).expect("left");
    world.quick = false;
    world.ask(Request::Commit(commit("t", 1, 1)));
    let deleted = world.ask(delete());
    world.write();
    world.write();
    assert_eq!(world.told(deleted), Some(Reply::Delete(Ok(()))));
    assert_eq!(world.describe(), None);
    world.quick = true;
    world.restart();
    assert_eq!((world.describe(), world.committed("t", 1)), (None, None));
}

#[test]
fn a_deletion_that_fails_leaves_the_group() {
    let mut world = World::new();
    world.commit(commit("t", 0, 1)).expect("committed").remove(0).expect("committed");
    world.quick = false;
    let asker = world.ask(Request::Delete(GROUP.into()));
    world.fail(GroupError::NotCoordinator);
    assert_eq!(world.told(asker), Some(Reply::Delete(Err(GroupError::NotCoordinator))));
    assert_eq!(world.committed("t", 0), Some(1));
}

#[test]
fn offsets_of_topics_that_are_read_cannot_be_deleted() {
    let mut world = World::new();
    let joined = world.stable(&mut [Member::new("a")]).remove(0);
    for topic in ["t", "u"] {
        world.commit(by(&joined, commit(topic, 0, 1))).expect("committed").remove(0).expect("it");
    }
    let topics = ["t", "u", "v"].map(|topic| (Arc::from(topic), vec![0]));
    let request = DeleteOffsetsRequest { group: GROUP.into(), topics: topics.to_vec() };
    let reply = world.answer(Request::DeleteOffsets(request.clone()));
    let subscribed = Err(GroupError::SubscribedToTopic);
    assert_eq!(reply, Reply::DeleteOffsets(Ok(vec![subscribed, Ok(()), Ok(())])));
    assert_eq!(["t", "u"].map(|topic| world.committed(topic, 0)), [Some(1), None]);
    let unknown = DeleteOffsetsRequest { group: "x".into(), ..request };
    let reply = world.answer(Request::DeleteOffsets(unknown));
    assert_eq!(reply, Reply::DeleteOffsets(Err(GroupError::NotFound)));
}

#[test]
fn offsets_end_when_nobody_has_needed_them_for_long() {
    let settings = || GroupSettings { retention_ms: 24 * HOUR, ..GroupSettings::default() };
    // Of nobody: from the commit on.
    let mut world = World::with(settings());
    world.commit(commit("t", 0, 1)).expect("committed").remove(0).expect("it");
    world.pass(23 * HOUR);
    assert_eq!(world.committed("t", 0), Some(1));
    world.pass(2 * HOUR);
    assert_eq!((world.committed("t", 0), world.describe()), (None, None));

    // Of members: never while they read the topic; then all from when the last one left.
    let mut world = World::with(settings());
    let joined = world.stable(&mut [Member::new("a")]).remove(0);
    for topic in ["t", "u"] {
        world.commit(by(&joined, commit(topic, 0, 1))).expect("committed").remove(0).expect("it");
    }
    for _ in 0..25 * HOUR / 9_000 {
        world.pass(9_000);
        world.heartbeat(&joined.member, joined.generation).expect("alive");
    }
    assert_eq!(["t", "u"].map(|topic| world.committed(topic, 0)), [Some(1), None]);
    world.leave(&[(joined.member.as_str(), None)]).expect("left").remove(0).expect("left");
    world.pass(23 * HOUR);
    assert_eq!(world.committed("t", 0), Some(1));
    world.pass(2 * HOUR);
    assert_eq!((world.committed("t", 0), world.describe()), (None, None));
}

#[test]
fn a_client_may_choose_how_long_an_offset_is_kept() {
    let mut world = World::new();
    let request = CommitRequest { retention_ms: Some(HOUR), ..commit("t", 0, 1) };
    world.commit(request).expect("committed").remove(0).expect("it");
    world.pass(HOUR / 2);
    assert_eq!(world.committed("t", 0), Some(1));
    world.pass(HOUR);
    assert_eq!(world.committed("t", 0), None);
}

#[test]
fn with_a_topic_go_its_offsets_but_not_those_of_its_successor() {
    let mut world = World::new();
    world.topics.create("t", 3);
    let old = world.topics.id("t");
    world.topics.delete("t");
    world.topics.create("t", 3);
    let new = world.topics.id("t");
    for (partition, id) in [(0, Some(old)), (1, Some(new)), (2, None)] {
        let mut request = commit("t", partition, 1);
        request.offsets[0].topic_id = id;
        world.commit(request).expect("committed").remove(0).expect("it");
    }
    assert_eq!([0, 1, 2].map(|p| world.committed("t", p)), [Some(1); 3]);
    world.coordinator.topics_deleted(world.now);
    world.pass(1);
    let left = [None, Some(1), Some(1)];
    assert_eq!([0, 1, 2].map(|p| world.committed("t", p)), left);
    // Nor those of a topic that went while nobody looked.
    world.topics.delete("t");
    world.restart();
    world.pass(1);
    assert_eq!([0, 1, 2].map(|p| world.committed("t", p)), [None, None, Some(1)]);
}

#[test]
fn a_sweep_keeps_the_offset_of_an_open_transaction_for_a_recreated_topic() {
    let mut world = World::new();
    let commit_to_new_topic = |world: &mut World, mut request: CommitRequest| {
        world.topics.create("t", 1);
        world.coordinator.learn(world.topics.image());
        request.offsets[0].topic_id = Some(world.topics.id("t"));
        world.commit(request).expect("committed").remove(0).expect("the offset");
    };
    commit_to_new_topic(&mut world, commit("t", 0, 1));
    world.topics.delete("t");
    commit_to_new_topic(&mut world, within(commit("t", 0, 5)));
    world.coordinator.topics_deleted(world.now);
    world.pass(1);
    assert_eq!(world.end_transaction(TransactionEnd::Committed), [Some(5), None]);
}

#[test]
fn deletions_during_a_sweep_share_the_next_one() {
    let mut world = World::new();
    for (name, partitions) in [("a", 1), ("b", 1), ("c", 1), ("m", 1_500), ("z", 1)] {
        world.topics.create(name, 1);
        let topic_id = Some(world.topics.id(name));
        let offset = |index| CommitOffset { topic_id, ..commit(name, index, 1).offsets.remove(0) };
        let offsets = (0..partitions).map(offset).collect();
        world.commit(CommitRequest { offsets, ..commit(name, 0, 1) }).expect("committed");
    }
    // The deleted topic, the milliseconds that pass, and the topics that have offsets then.
    for (name, ms, left) in [("z", 1, "abcz"), ("a", 20, "abc"), ("b", 20, "abc"), ("c", 999, "")] {
        world.topics.delete(name);
        world.coordinator.learn(world.topics.image());
        world.coordinator.topics_deleted(world.now);
        world.pass(ms);
        let kept = ["a", "b", "c", "z"].into_iter().filter(|it| world.committed(it, 0).is_some());
        assert_eq!(kept.collect::<String>(), left, "{name}");
    }
}

#[test]
fn offsets_of_a_topic_go_in_pieces() {
    let mut world = World::new();
    world.topics.create("t", 1);
    let id = world.topics.id("t");
    let offset = |partition| CommitOffset {
        topic_id: Some(id),
        ..commit("t", partition, 1).offsets.remove(0)
    };
    let request = CommitRequest { offsets: (0..2_500).map(offset).collect(), ..commit("t", 0, 1) };
    world.commit(request).expect("committed");
    world.topics.delete("t");
    world.restart();
    let before = world.log.len();
    world.pass(0);
    assert_eq!(world.log.len() - before, 1_000);
    world.pass(100);
    assert_eq!(world.log.len() - before, 2_500);
}

/// A deletion that cannot be written loses nothing, whoever has come meanwhile.
#[test]
fn a_deletion_that_fails_leaves_everything() {
    let mut world = World::new();
    world.commit(commit("t", 0, 7)).expect("committed");
    world.quick = false;
    let asker = world.ask(Request::Delete(GROUP.into()));
    world.join(&Member::new("c"));
    world.fail(GroupError::CoordinatorNotAvailable);
    let told = world.told(asker);
    assert_eq!(told, Some(Reply::Delete(Err(GroupError::CoordinatorNotAvailable))));
    world.quick = true;
    assert_eq!(world.committed("t", 0), Some(7));
}

#[test]
fn what_is_committed_again_does_not_expire_on_its_way() {
    let retention_ms = 24 * HOUR;
    let mut world = World::with(GroupSettings { retention_ms, ..GroupSettings::default() });
    world.commit(commit("t", 0, 1)).expect("committed").remove(0).expect("it");
    world.pass(retention_ms - 1);
    world.quick = false;
    let asker = world.ask(Request::Commit(commit("t", 0, 2)));
    world.pass(HOUR);
    while !world.waiting.is_empty() {
        world.write();
    }
    assert_eq!(world.told(asker), Some(Reply::Commit(Ok(vec![Ok(())]))));
    assert_eq!(world.committed("t", 0), Some(2));
}

#[test]
fn the_progress_of_a_redrive_stays_while_its_topic_takes_the_dead_letters() {
    use crate::group::redrive::TOPIC_CONFIG;
    let (mut world, group) = (World::new(), "w.redrive");
    world.topics.create("dlq.w", 1);
    world.topics.configure("w", TOPIC_CONFIG, Some("dlq.w"));
    let request = CommitRequest { group: group.into(), ..commit("dlq.w", 0, 3) };
    assert_eq!(world.commit(request), Ok(vec![Ok(())]));
    world.pass(8 * 24 * HOUR);
    let topics = vec![("dlq.w".into(), vec![0])];
    let offsets = Request::DeleteOffsets(DeleteOffsetsRequest { group: group.into(), topics });
    let refused = Reply::DeleteOffsets(Ok(vec![Err(GroupError::SubscribedToTopic)]));
    assert_eq!(world.answer(offsets), refused);
    let delete = Request::Delete(group.into());
    assert_eq!(world.answer(delete.clone()), Reply::Delete(Err(GroupError::NonEmpty)));
    world.topics.configure("w", TOPIC_CONFIG, None);
    assert_eq!(world.answer(delete), Reply::Delete(Ok(())));
}

#[test]
fn the_schedulers_progress_is_exempt_from_the_limits_and_never_expires() {
    use corelog_metadata::schedule;
    let settings = GroupSettings { max_metadata: 10, max_groups: 1, ..GroupSettings::default() };
    let mut world = World::with(settings);
    assert_eq!(world.commit(commit("t", 0, 1)), Ok(vec![Ok(())]));
    let progress = |bytes: usize| {
        let mut request = CommitRequest { group: schedule::GROUP.into(), ..commit("t", 0, 3) };
        request.offsets[0].metadata = "x".repeat(bytes).into();
        request
    };
    let most = schedule::MAX_PROGRESS_BYTES;
    assert_eq!(world.commit(progress(most)), Ok(vec![Ok(())]));
    assert_eq!(world.commit(progress(most + 1)), Ok(vec![Err(GroupError::MetadataTooLarge)]));
    world.pass(8 * 24 * HOUR);
    let deleted = [GROUP, schedule::GROUP].map(|id| world.answer(Request::Delete(id.into())));
    assert_eq!(deleted, [Reply::Delete(Err(GroupError::NotFound)), Reply::Delete(Ok(()))]);
}
