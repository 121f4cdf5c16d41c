//! Which positions come back, and where they go.

use corelog_base::id::{LeaderEpoch, PartitionIndex, ProducerId, TopicPartition};
use corelog_base::record::TransactionEnd;
use corelog_coordinator::group::record::{OffsetKey, Record};
use corelog_coordinator::share::ShareKey;
use corelog_coordinator::share::state::record as share;
use corelog_coordinator::share::state::{DeliveryState, StateBatch};

use super::*;

const OLD: TopicId = TopicId([1; 16]);
const NEW: TopicId = TopicId([2; 16]);

fn committed(offset: i64, topic: TopicId) -> Committed {
    let (offset, time, topic) = (Offset(offset), Timestamp(0), Some(topic));
    Committed {
        offset,
        epoch: None,
        metadata: "".into(),
        time,
        expires: None,
        topic,
        log_epoch: None,
    }
}

fn progress(start: i64, acknowledged: &[(i64, i64)]) -> Progress {
    let batches = acknowledged.iter().map(|&(first, last)| StateBatch {
        first: Offset(first),
        last: Offset(last),
        state: DeliveryState::Acknowledged,
        delivery_count: 1,
    });
    Progress {
        snapshot_epoch: 0,
        leader_epoch: LeaderEpoch(0),
        log_epoch: None,
        start: Offset(start),
        delivery_complete_count: acknowledged.iter().map(|it| (it.1 - it.0 + 1) as i32).sum(),
        batches: batches.collect(),
    }
}

/// Words like `10:g0=5`: at second 10, the group `g` commits 5 in partition 0. In place of `=`
/// stand `~` for a later topic of the same name, `?` for a transaction and `q` for a queue. `g0-`
/// removes an offset, `g0x` a queue's state, and `g0!` the group. `g0+` and `g0/` are the markers.
fn replayed(words: &str, wanted: Wanted<'_>) -> Vec<Position> {
    let (mut groups, mut queues) = (Replay::new(wanted, false), Replay::new(wanted, true));
    for word in words.split_whitespace() {
        let (second, rest) = word.split_once(':').expect(word);
        let time = Timestamp(second.parse::<i64>().expect(word) * 1000);
        let (name, index) = (&rest[..1], rest[1..2].parse::<u32>().expect(word));
        let key = OffsetKey { group: name.into(), topic: "t".into(), partition: index as i32 };
        let partition = TopicPartition { topic: OLD, index: PartitionIndex(index) };
        let (queue, producer) = (ShareKey { group: name.into(), partition }, ProducerId(1));
        let number = || rest[3..].parse::<i64>().expect(word);
        let commit = |topic| Record::Offset(key.clone(), Some(committed(number(), topic)));
        match &rest[2..3] {
            "=" => groups.group(commit(OLD), time, None),
            "~" => groups.group(commit(NEW), time, None),
            "?" => groups.group(commit(OLD), time, Some(producer)),
            "+" => groups.end(producer, TransactionEnd::Committed),
            "/" => groups.end(producer, TransactionEnd::Aborted),
            "-" => groups.group(Record::Offset(key.clone(), None), time, None),
            "!" => groups.group(Record::ClassicGroup(name.into(), None), time, None),
            "q" => queues.queue(&share::Record::Update(queue, progress(number(), &[])), time),
            "x" => queues.queue(&share::Record::Snapshot(queue, None), time),
            _ => panic!("{word}"),
        }
    }
    groups.positions().into_iter().chain(queues.positions()).collect()
}

#[test]
fn the_positions_before_a_deletion_come_back_only_on_request() {
    let group = Wanted { group: Some("g"), topic: None };
    let topic = Wanted { group: None, topic: Some(("t", OLD)) };
    let (last, deletion) = (Undo::LastDeletion, Undo::TopicDeletion(Timestamp(201_000)));
    for (words, wanted, undo, expected) in [
        ("1:g0=5 2:h0=6 3:g0=7 4:g1=8", group, Undo::Nothing, "3:g0=7 4:g1=8"),
        ("1:g0=5 2:g0- 2:g0!", group, Undo::Nothing, ""),
        ("1:g0=5 2:g0- 2:g0!", group, last, "1:g0=5"),
        ("1:g0=5 1:g1=6 2:g1- 200:g0-", group, last, "1:g0=5"),
        // An interrupted restore has committed the first.
        ("1:g0=5 1:g1=6 2:g0- 2:g1- 3:g0=5", group, last, "3:g0=5 1:g1=6"),
        ("1:g0=5 2:g0?6", group, Undo::Nothing, "1:g0=5"),
        ("1:g0=5 2:g0?6 3:g0/ 4:g0+", group, Undo::Nothing, "1:g0=5"),
        ("1:g0=5 2:g0?6 3:g0+", group, Undo::Nothing, "2:g0=6"),
        ("2:g0?6 3:g0=4 4:g0+", group, Undo::Nothing, "3:g0=4"),
        ("1:g0q5 2:g0q6 3:g0x", group, last, "2:g0q6"),
        ("1:g0q5 3:g0x", group, Undo::Nothing, ""),
        ("1:g0q-1", group, Undo::Nothing, ""),
        ("1:g0=5 2:g0- 3:g1q6 4:g1x", group, last, "3:g1q6"),
        ("1:g0=5 1:h0q6 200:g0- 200:h0x 300:g0!", topic, deletion, "1:g0=5 1:h0q6"),
        ("1:g0=5 1:h0=6 2:h0- 199:g0- 199:g0!", topic, deletion, ""),
        ("1:g0=5 200:g0- 210:g0~1 400:g0-", topic, deletion, "1:g0=5"),
    ] {
        assert_eq!(spelled(select(replayed(words, wanted), undo)), expected, "{words}");
    }
}

fn spelled(groups: BTreeMap<Arc<str>, Vec<Position>>) -> String {
    let all = groups.into_values().flatten().map(|one| {
        let sign = if one.state.is_queue() { 'q' } else { '=' };
        let (second, offset) = (one.time.0 / 1000, one.state.offset());
        format!("{second}:{}{}{sign}{offset}", one.group, one.partition)
    });
    Vec::from_iter(all).join(" ")
}

#[test]
fn a_late_keeper_costs_no_group_its_positions() {
    let wanted = Wanted { group: None, topic: Some(("t", OLD)) };
    for (words, saved, expected, early, omitted) in [
        ("1:g0=5 899:g0-", 1, "1:g0=5", "", ""),
        ("1:g0=5 1:h0q6 200:g0- 201:h0x", 1, "1:g0=5 1:h0q6", "g, h", ""),
        ("1:g0=5 1:h0=6 2:h0- 200:g0-", 201, "1:g0=5", "g", "h"),
        ("1:g0=5 1:h0=6 200:h0- 899:g0-", 1, "1:g0=5", "", "h"),
        ("1:g0=5 200:g0- 200:g0!", 1, "", "", ""),
        // The topic has outlived the removal.
        ("1:g0=5 200:g0-", 300, "", "", "g"),
        ("1:g0=5 200:g0- 300:h0=6", 1, "300:h0=6", "", "g"),
        ("1:g0=5 1:h0=6 2:h0- 199:g0- 199:g0!", 1, "", "", "h"),
    ] {
        let (times, mut report) =
            ((Timestamp(saved * 1000), Timestamp(900_000)), Report::default());
        let groups = select_deleted(replayed(words, wanted), times, &mut report);
        let names = |notes: &BTreeSet<String>| {
            String::from_iter(
                notes.iter().filter_map(|it| it.rsplit(": ").next()?.split(';').next()),
            )
        };
        let found = [spelled(groups), names(&report.changed), names(&report.lost)];
        assert_eq!(found, [expected, early, omitted], "{words}");
    }
}

#[test]
fn older_copies_have_the_positions_that_compaction_has_removed() {
    let wanted = Wanted { group: Some("g"), topic: None };
    // The newest copy is first.
    for (copies, expected) in [
        (&["", "1:g0=5"][..], "1:g0=5"),
        (&["2:g1- 9:g0=7", "1:g0=5 1:g1=6"], "9:g0=7 1:g1=6"),
        (&["9:g0=7", "8:g0=6", "1:g0=5 1:g1=6 2:g0- 2:g1-", "0:g2=4"], "9:g0=7 1:g1=6"),
        (&["9:g0=7", "1:g1=6 1:g2=4 2:g2-"], "9:g0=7 1:g1=6"),
        (&["9:g0~7", "1:g0=5"], "9:g0=7"),
        (&["9:g0q7", "1:g0q5 1:g1q6"], "9:g0q7 1:g1q6"),
    ] {
        let mut found = replayed(copies[0], wanted);
        _ = copies[1..].iter().any(|older| add_older(&mut found, replayed(older, wanted)));
        assert_eq!(spelled(select(found, Undo::LastDeletion)), expected, "{copies:?}");
    }
}

#[test]
fn a_position_is_moved_into_its_log() {
    let offset = |at| State::Offset(committed(at, OLD));
    let queue = |start, batches: &[(i64, i64)]| State::Queue(progress(start, batches));
    for (mut state, expected) in [
        (offset(3), offset(10)),
        (offset(15), offset(15)),
        (offset(21), offset(20)),
        (queue(3, &[(4, 5), (8, 12), (18, 25)]), queue(10, &[(10, 12), (18, 19)])),
        (queue(30, &[(32, 33)]), queue(20, &[])),
    ] {
        state.move_into(&(Offset(10)..Offset(20)));
        assert_eq!(state, expected);
    }
}

#[test]
fn a_position_goes_only_to_a_topic_with_its_records() {
    let topic = |name, id, source| Present { name, id, source };
    let (own, namesake) = (topic("t", OLD, None), topic("t", NEW, None));
    let [same, a, b] = ["t", "a", "b"].map(|name| topic(name, NEW, Some(OLD)));
    let position = &replayed("1:g0=5", Wanted::default())[0];
    for (topics, expected) in [
        (&[a, own][..], Some("t")),
        (&[namesake], None),
        (&[a, same, b], Some("t")),
        (&[namesake, a], Some("a")),
        (&[a, b], None),
    ] {
        assert_eq!(topic_of(position, topics).map(|it| it.name), expected, "{topics:?}");
    }
}
