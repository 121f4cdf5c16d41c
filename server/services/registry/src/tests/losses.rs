//! Ids after records of the log are lost.

use std::collections::BTreeSet;

use super::*;
use crate::state::Failovers;

fn new_id(node: &mut Node, context: &str) -> i32 {
    let name = format!("f{}", node.log.end);
    node.register(&format!("{context}{name}"), &avro(&format!("{name}:int"))).expect("an id").1
}

#[test]
fn no_id_is_given_twice_however_often_records_are_dropped() {
    // The context, its highest imported id, and the first offset that is dropped.
    for (context, imported, first) in
        [("", 0, 1), (":.other:", 0, 0), ("", 100_000, 0), ("", 1_500_000_000, 1)]
    {
        let (mut node, mut ids, mut skipped) = (Node::default(), BTreeSet::new(), None);
        let highest = crate::record::Record::HighestIds([(".".to_owned(), imported)].into());
        node.append([highest.into_raw()]);
        // Ids above a billion are bounded by a surviving record, so each loss leaves one.
        let mut from = first;
        for round in 1..40 {
            let id = new_id(&mut node, context);
            assert!(id > imported && ids.insert(id), "{id} after {ids:?}");
            if round % 4 == 0 {
                node.log.records.retain(|offset, _| *offset < from);
                skipped = Some(node.log.end);
            } else if imported > 1_000_000_000 {
                from = node.log.end;
            }
            let mut state = node.log.state();
            skipped.into_iter().for_each(|end| state.note_skipped(end, node.log.end));
            *node.catalog.write() = state;
        }
    }
}

#[test]
fn a_node_remembers_the_ids_of_a_lost_log_end() {
    let (mut node, mut state) = (Node::default(), State::default());
    let id = new_id(&mut node, "");
    state.keep_ids_of(&node.catalog.read());
    assert_eq!(state.next_id("."), Some(id + 1));
}

#[test]
fn ids_leap_once_for_each_failover() {
    // One log's history: its topic, the count, whether a failover has sealed it, and all leaps.
    let history = [
        ("promoted", 0, false, 0),
        ("west", 1, true, 1),
        ("west", 1, true, 1),
        ("east", 1, false, 1),
        ("west", 2, true, 2),
        ("promoted before the source has leapt", 3, false, 3),
        ("without the source's leap", 5, true, 5),
        ("without the source's count", 5, true, 6),
    ];
    let mut node = Node::default();
    for (step, (topic, count, is_failed_over, leaps)) in (1..).zip(history) {
        let failovers = Failovers { topic_id: topic.to_owned(), count, is_failed_over };
        let records = node.catalog.read().leap(&failovers);
        node.append(records.into_iter().flatten());
        // A crash before the first new id, another registry's NOOP, and a compaction.
        node.append([raw(crate::record::NOOP_KEY, None)]);
        node.log.compact();
        *node.catalog.write() = node.log.state();
        assert_eq!(node.catalog.read().leap(&failovers), None, "{topic}");
        let ids = ["", ":.known:", &format!(":.new{step}:")].map(|it| new_id(&mut node, it));
        assert_eq!(ids, [step, step, 1].map(|id| leaps * 1_000_000 + id), "{topic}");
    }
}

#[test]
fn a_leap_is_noops_of_which_the_earlier_release_needs_only_the_first() {
    let failovers = Failovers { topic_id: "west".to_owned(), count: 1, is_failed_over: true };
    let records = State::default().leap(&failovers).expect("a leap");
    for Raw { key, .. } in &records {
        let key: serde_json::Value = serde_json::from_slice(key).expect("JSON");
        assert_eq!(key, serde_json::json!({"keytype": "NOOP", "magic": 0}));
    }
    let highest = Some(r#"{"highestIds":{".":1000000}}"#);
    assert_eq!(records[0], raw(r#"{"keytype":"NOOP", "magic":0}"#, highest));
}
