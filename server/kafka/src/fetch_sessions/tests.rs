//! Fetch sessions as tables: which there are, what they read, and what they tell.

use std::rc::Rc;

use corelog_core::id::{Instant, ShardId, TopicId};
use corelog_core::metadata::Image;
use corelog_core::metadata::image::ReplicaLoad;
use corelog_core::metadata::record::Record;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{
    EpochEndOffset, FetchPartition, FetchTopic, FetchableTopicResponse, PartitionData,
};
use corelog_wire::records::Records;
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use super::cache::{SessionCache, SessionLimits, SharedSession};
use super::count::SessionCount;
use super::memory::SessionMemory;
use super::partitions::bytes_of;
use super::session::TopicNaming::{Ids, Names};

const LIMITS: SessionLimits = SessionLimits { slots: 2, partitions: 100, bytes: 1 << 20 };
const MINUTE: u64 = 60_000;

fn cache(limits: SessionLimits) -> SessionCache {
    SessionCache::new(limits, ShardId(0), 1)
}

fn wanted(partition: i32) -> FetchPartition {
    FetchPartition { partition, fetch_offset: 5, ..FetchPartition::default() }
}

/// A new session that has told of nothing yet, with so many partitions of a topic.
fn open(cache: &mut SessionCache, ms: u64, partitions: i32) -> Option<SharedSession> {
    let (now, size) = (Instant(0).plus_ms(ms), (partitions as usize, 1));
    let session = cache.create(now, Names, size, 7, &mut None)?;
    let partitions: Vec<_> = (0..partitions).map(wanted).collect();
    session.borrow_mut().put(Uuid::ZERO, &"t".into(), &partitions, &Image::default()).ok()?;
    session.borrow_mut().end_answer();
    Some(session)
}

fn id(session: &SharedSession) -> i32 {
    session.borrow().id
}

/// What a session would read: topics, each with its partitions.
fn reads(session: &SharedSession, image: &Image) -> Vec<(String, Vec<i32>)> {
    let mut session = session.borrow_mut();
    let (mut from, mut found) = (0, Vec::new());
    while let Some((behind, topic)) = session.wanted(1, from, 2, image) {
        let partitions = topic.partitions.iter().map(|p| p.partition).collect();
        found.push((topic.topic.to_string(), partitions));
        from = behind;
    }
    found
}

#[test]
fn a_session_moves_to_a_shard_that_has_room() {
    let image = Image::default();
    // The other shard's limits, and whether it has a session of the same id.
    for (name, limits, has_id, is_adopted) in [
        ("room", LIMITS, false, true),
        ("no memory", SessionLimits { bytes: bytes_of(2, 1), ..LIMITS }, false, false),
        ("too many partitions", SessionLimits { partitions: 2, ..LIMITS }, false, false),
        ("the id is taken", LIMITS, true, false),
    ] {
        let count = SessionCount::default();
        let [mut from, mut to] = [LIMITS, limits].map(|one| cache(one).sharing(count.clone()));
        if has_id {
            open(&mut to, 0, 1).expect("room");
        }
        let session = open(&mut from, 0, 3).expect("room");
        let (id, expected) = (id(&session), reads(&session, &image));
        assert!(from.release(id).is_none(), "{name}: a request is using it");
        drop(session);
        let moved = from.release(id).expect("unused");
        assert!(from.find(id).is_none(), "{name}");
        assert_eq!(to.adopt(Instant(0), moved).is_ok(), is_adopted, "{name}");
        let found = to.find(id).map(|session| reads(&session, &image));
        assert_eq!(found == Some(expected), is_adopted, "{name}");
        assert_eq!(count.get(), usize::from(is_adopted || has_id), "{name}");
    }
}

#[test]
fn a_session_gives_way_to_one_that_is_worth_more() {
    // When two sessions are made and used again, with how many partitions; when a third comes, of
    // which size; which one it replaces, if there is a place for it.
    let table = [
        ([(0, 0, 5), (0, 0, 6)], (2 * MINUTE, 50), None),
        ([(0, 0, 5), (0, 0, 6)], (2 * MINUTE + 1, 1), Some(0)),
        ([(0, 2, 5), (0, 1, 6)], (2 * MINUTE + 2, 1), Some(1)),
        // Neither unused nor old.
        ([(0, 2 * MINUTE, 5), (0, 2 * MINUTE, 6)], (2 * MINUTE + 1, 50), None),
        // Old: the smaller one, by a larger.
        ([(0, 3 * MINUTE, 7), (0, 3 * MINUTE, 6)], (3 * MINUTE, 8), Some(1)),
        ([(0, 3 * MINUTE, 7), (0, 3 * MINUTE, 6)], (3 * MINUTE, 7), Some(1)),
        ([(0, 3 * MINUTE, 7), (0, 3 * MINUTE, 6)], (3 * MINUTE, 6), None),
        ([(0, 3 * MINUTE, 7), (2 * MINUTE, 3 * MINUTE, 6)], (3 * MINUTE, 8), Some(0)),
    ];
    for (index, (two, (now, size), replaced)) in table.into_iter().enumerate() {
        let mut cache = cache(LIMITS);
        let sessions = two.map(|(created, _, size)| open(&mut cache, created, size).expect("room"));
        for ((_, used, _), session) in two.iter().zip(&sessions) {
            cache.touch(Instant(0).plus_ms(*used), session);
        }
        let third = open(&mut cache, now, size);
        assert_eq!(third.is_some(), replaced.is_some(), "{index}");
        let is_there = |session: &SharedSession| {
            cache.find(id(session)).is_some_and(|found| Rc::ptr_eq(&found, session))
        };
        let gone = sessions.iter().position(|session| !is_there(session));
        assert_eq!(gone, replaced, "{index}");
    }
}

#[test]
fn without_slots_or_memory_there_is_no_session() {
    let bytes = bytes_of(10, 1) + 1;
    for (limits, size, expected) in [
        (SessionLimits { slots: 0, ..LIMITS }, 1, false),
        (LIMITS, 100, true),
        (LIMITS, 101, false),
        (SessionLimits { bytes, ..LIMITS }, 10, true),
        (SessionLimits { bytes, ..LIMITS }, 11, false),
    ] {
        assert_eq!(open(&mut cache(limits), 0, size).is_some(), expected, "{limits:?} {size}");
    }
    let mut cache = cache(SessionLimits { bytes, ..LIMITS });
    let first = open(&mut cache, 0, 10).expect("room");
    assert!(open(&mut cache, 0, 1).is_none(), "the memory is the first one's");
    let grown = first.borrow_mut().put(Uuid::ZERO, &"t".into(), &[wanted(10)], &Image::default());
    assert!(grown.is_err(), "it does not grow either");
    cache.remove(id(&first));
    assert!(open(&mut cache, 0, 1).is_none(), "a request still has it");
    drop(first);
    assert!(open(&mut cache, 0, 10).is_some());
}

#[test]
fn a_shard_takes_the_free_slots_of_all_and_is_guaranteed_its_share() {
    // Slots of a broker with four shards; the sessions that two of them get, one after the other.
    for (slots, expected) in [(0, [0, 0]), (1, [1, 1]), (8, [8, 2])] {
        let (limits, count) = (SessionLimits { slots, ..LIMITS }, SessionCount::default());
        let shard = |id| SessionCache::new(limits, ShardId(id), 4).sharing(count.clone());
        let fill = |cache: &mut SessionCache| (0..20).filter_map(|_| open(cache, 0, 1)).count();
        let (mut first, mut second) = (shard(0), shard(1));
        assert_eq!([fill(&mut first), fill(&mut second)], expected, "{slots} slots");
        drop(first);
        assert_eq!(expected[1] + fill(&mut second), slots, "the first shard's slots are free");
    }
}

#[test]
fn no_two_shards_give_the_same_id() {
    for shards in [1, 2, 3, 64] {
        let (mut last, ids) = (0, i32::MAX.unsigned_abs() / u32::from(shards));
        for shard in 0..shards {
            let mut cache = SessionCache::new(LIMITS, ShardId(shard), shards);
            let [lowest, highest] = [0, ids - 1].map(|random| {
                let session = cache.create(Instant(0), Ids, (0, 0), random, &mut None);
                id(&session.expect("room"))
            });
            assert!(last < lowest && lowest < highest, "{shard} of {shards}");
            last = highest;
        }
    }
    let mut cache = cache(LIMITS);
    let same = [7, 7].map(|random| cache.create(Instant(0), Ids, (0, 0), random, &mut None));
    assert_eq!(same.map(|session| session.map(|session| id(&session))), [Some(8), Some(9)]);
}

#[test]
fn a_request_has_to_have_the_epoch_that_is_next() {
    let mut cache = cache(LIMITS);
    let session = open(&mut cache, 0, 1).expect("room");
    let mut session = session.borrow_mut();
    for (epoch, naming, expected) in [
        (2, Names, Err(ErrorCode::InvalidFetchSessionEpoch)),
        (0, Names, Err(ErrorCode::InvalidFetchSessionEpoch)),
        (2, Ids, Err(ErrorCode::InvalidFetchSessionEpoch)),
        (1, Ids, Err(ErrorCode::FetchSessionTopicIdError)),
        (1, Names, Ok(())),
        // While that one is at work.
        (1, Names, Err(ErrorCode::InvalidFetchSessionEpoch)),
        (2, Names, Err(ErrorCode::InvalidFetchSessionEpoch)),
    ] {
        assert_eq!(session.begin_request(epoch, naming), expected, "{epoch} {naming:?}");
    }
    assert_eq!(session.end_request(), 2);
    assert_eq!(session.begin_answer(2), Ok(()));
    session.end_answer();
    session.set_epoch(i32::MAX);
    assert_eq!(session.begin_request(i32::MAX, Names), Ok(()));
    assert_eq!(session.end_request(), 1, "0 is for new sessions");
    assert_eq!(session.begin_request(1, Names), Ok(()));
    assert_eq!(session.end_request(), 2);
    let late = session.begin_answer(1);
    assert_eq!(late, Err(ErrorCode::InvalidFetchSessionEpoch), "another request has come");
}

/// An answer for one partition: its high watermark, log start and bytes of records.
fn data(partition_index: i32, high_watermark: i64, log_start: i64, len: u32) -> PartitionData {
    PartitionData {
        partition_index,
        high_watermark,
        log_start_offset: log_start,
        records: Some(Records::Hole { id: 0, len }),
        ..PartitionData::default()
    }
}

/// Which partitions of an answer the client is told of.
fn told(session: &SharedSession, topic: &str, partitions: Vec<PartitionData>) -> Vec<i32> {
    let topic = Str::from(topic);
    let mut answer = FetchableTopicResponse { topic, partitions, ..Default::default() };
    session.borrow_mut().tell(&mut answer);
    answer.partitions.iter().map(|data| data.partition_index).collect()
}

#[test]
fn the_client_is_told_of_what_has_changed() {
    let mut cache = cache(LIMITS);
    let session = open(&mut cache, 0, 1).expect("room");
    let failed = PartitionData { error_code: ErrorCode::UnknownServerError, ..data(0, 9, 2, 0) };
    let diverging_epoch = EpochEndOffset { epoch: 0, end_offset: 0 };
    // Each after those before it.
    for (index, (data, expected)) in [
        (data(0, 0, 0, 0), true),
        (data(0, 0, 0, 0), false),
        (data(0, 9, 0, 0), true),
        (data(0, 9, 0, 0), false),
        (data(0, 9, 2, 0), true),
        (data(0, 9, 2, 0), false),
        (data(0, 9, 2, 1), true),
        (data(0, 9, 2, 1), true),
        (data(0, 9, 2, 0), false),
        (failed.clone(), true),
        (failed, true),
        (data(0, 9, 2, 0), true),
        (data(0, 9, 2, 0), false),
        (PartitionData { preferred_read_replica: 0, ..data(0, 9, 2, 0) }, true),
        (PartitionData { diverging_epoch, ..data(0, 9, 2, 0) }, true),
        (data(0, 9, 2, 0), false),
        (data(1, 9, 2, 1), false),
    ]
    .into_iter()
    .enumerate()
    {
        assert_eq!(!told(&session, "t", vec![data]).is_empty(), expected, "{index}");
    }
    assert!(told(&session, "u", vec![data(0, 0, 0, 1)]).is_empty(), "it is in no such session");
}

#[test]
fn what_had_records_is_read_last() {
    let image = Image::default();
    let mut cache = cache(LIMITS);
    let session = open(&mut cache, 0, 4).expect("room");
    let put = |topic: &str, index| {
        let put = session.borrow_mut().put(Uuid::ZERO, &topic.into(), &[wanted(index)], &image);
        put.expect("room");
    };
    put("u", 0);
    put("t", 0);
    let expected = |topics: &[(&str, &[i32])]| {
        let owned = topics.iter().map(|(topic, indexes)| ((*topic).to_owned(), indexes.to_vec()));
        assert_eq!(reads(&session, &image), owned.collect::<Vec<_>>());
    };
    expected(&[("t", &[0, 1]), ("t", &[2, 3]), ("u", &[0])]);
    told(&session, "t", vec![data(1, 5, 0, 9), data(0, 5, 0, 0), data(2, 5, 0, 9)]);
    expected(&[("t", &[0, 3]), ("u", &[0]), ("t", &[1, 2])]);
    session.borrow_mut().forget(Uuid::ZERO, &"t".into(), &[0, 2, 7]);
    session.borrow_mut().forget(Uuid::ZERO, &"v".into(), &[0]);
    expected(&[("t", &[3]), ("u", &[0]), ("t", &[1])]);
    session.borrow_mut().forget(Uuid::ZERO, &"t".into(), &[1, 3]);
    put("t", 1);
    expected(&[("u", &[0]), ("t", &[1])]);
    session.borrow_mut().forget(Uuid::ZERO, &"u".into(), &[0]);
    session.borrow_mut().forget(Uuid::ZERO, &"t".into(), &[1]);
    assert_eq!(session.borrow().len(), 0);
    assert_eq!(session.borrow().bytes(), 0);
}

#[test]
fn a_topic_keeps_the_first_name_that_its_id_had() {
    let topic = TopicId([1; 16]);
    let mut image = Image::default();
    let mut cache = cache(LIMITS);
    let session = cache.create(Instant(0), Ids, (1, 1), 0, &mut None).expect("room");
    session.borrow_mut().put(Uuid(topic.0), &"".into(), &[wanted(3)], &image).expect("room");
    session.borrow_mut().end_answer();
    assert_eq!(reads(&session, &image), [(String::new(), vec![3])]);
    image.replay(&Record::Topic { name: "t".into(), id: topic }).expect("a topic");
    assert_eq!(reads(&session, &image), [("t".to_owned(), vec![3])]);
    image.replay(&Record::RemoveTopic(topic)).expect("its end");
    assert_eq!(reads(&session, &image), [("t".to_owned(), vec![3])]);
    let mut session = session.borrow_mut();
    let (_, topic) = session.wanted(1, 0, 9, &image).expect("a partition");
    let FetchTopic { topic_id, topic, partitions } = topic;
    let mut answer = FetchableTopicResponse { topic, topic_id, partitions: vec![data(3, 0, 0, 0)] };
    assert_eq!(partitions, [wanted(3)], "as it was asked for");
    session.tell(&mut answer);
    assert_eq!(answer.partitions.len(), 1, "answers name it by its id");
}

#[test]
fn idle_partitions_are_parked_until_a_request_names_one() {
    type Change = fn(&mut super::FetchSession);
    let rows: [(&str, Change, &[i32]); 5] = [
        ("nothing", |_| {}, &[0]),
        ("a busy one moves", |one| put(one, 0), &[0]),
        ("a parked one moves", |one| put(one, 2), &[0, 1, 2, 3]),
        ("a parked one leaves", |one| one.forget(Uuid::ZERO, &"t".into(), &[2]), &[0, 1, 3]),
        ("its fetch ends", |one| one.unpark(one.first_parked().unwrap()), &[0, 1, 2, 3]),
    ];
    fn put(session: &mut super::FetchSession, index: i32) {
        session.put(Uuid::ZERO, &"t".into(), &[wanted(index)], &Image::default()).unwrap();
    }
    for (name, change, read) in rows {
        let session = open(&mut cache(LIMITS), 0, 4).unwrap();
        let session = &mut *session.borrow_mut();
        // Partition 0 is behind the high watermark.
        let told = [(0, 6), (1, 5), (2, 5), (3, 5)].map(|(partition_index, high_watermark)| {
            PartitionData { partition_index, high_watermark, ..PartitionData::default() }
        });
        session.note(Uuid::ZERO, &"t".into(), &told);
        let mut idle = Vec::new();
        (0..4).for_each(|index| put(session, index));
        session.sweep(0, 10, 31, &mut idle);
        assert!(idle.is_empty(), "a recent request has named all");
        let rest = session.sweep(0, 2, 1, &mut idle).unwrap();
        session.sweep(rest, 2, 1, &mut idle);
        session.park(&idle);
        assert_eq!((session.len(), session.unparked_len()), (4, 1));
        change(session);
        assert_eq!(session.take_named().len(), usize::from(name.contains("parked")), "{name}");
        let (_, topic) = session.wanted(1, 0, 10, &Image::default()).unwrap();
        let found: Vec<_> = topic.partitions.iter().map(|one| one.partition).collect();
        assert_eq!((&found[..], session.has_parked()), (read, read.len() == 1), "{name}");
    }
}

#[test]
fn a_session_keeps_a_followers_log_start_offset() {
    let session = open(&mut cache(LIMITS), 0, 1).unwrap();
    let (mut session, image) = (session.borrow_mut(), Image::default());
    let sent = [FetchPartition { log_start_offset: 3, ..wanted(0) }];
    session.put(Uuid::ZERO, &"t".into(), &sent, &image).unwrap();
    assert_eq!(session.wanted(1, 0, 10, &image).unwrap().1.partitions, sent);
}

#[test]
fn the_followers_of_all_replicas_fit_twice_on_any_shards() {
    assert!(2 * bytes_of(1, 1) <= ReplicaLoad::FOLLOWER_BYTES);
    for shards in [[0, 0, 0], [1, 1, 0], [0, 1, 1]] {
        let (memory, limits) =
            (SessionMemory::default(), SessionLimits { slots: 9, bytes: 0, ..LIMITS });
        let mut caches = [(); 2].map(|()| cache(limits).pooling(memory.clone()));
        caches[0].reserve(ReplicaLoad { replicas: 50, followers: 50 });
        let granted = shards.map(|shard: usize| {
            let session = caches[shard].create(Instant(0), Ids, (50, 50), 7, &mut None)?;
            let (mut session, name, image) =
                (session.borrow_mut(), Str::default(), Image::default());
            (1..=50)
                .try_for_each(|id| session.put(Uuid([id; 16]), &name, &[wanted(0)], &image))
                .ok()
        });
        assert_eq!(granted, [Some(()), Some(()), None], "{shards:?}");
    }
}
