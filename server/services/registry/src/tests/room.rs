//! The ledger, and the shares of users and subjects.

use super::{Log, Node, avro, observe, stored};
use crate::decide::delete;
use crate::record::Raw;
use crate::room::Room;
use crate::state::State;

/// Adds versions of about 100 KiB until one is refused. Returns how many have passed, and why not.
fn fill(state: &mut State, user: &str, subject: impl Fn(i32) -> String) -> (i32, String) {
    let (room, schema) = (Room::new(20 << 20, 1 << 30), avro(&("a".repeat(100 << 10) + ":int")));
    let refusal = (1..200).find_map(|number| {
        let id = state.highest_id(".") + 1;
        let records = [stored(&subject(number), number, id, &schema)];
        if let Err(error) = room.admit(&state.ledger, user, &records) {
            return Some((number - 1, error.message));
        }
        let [raw] = records;
        state.apply(id.into(), 0, user, Some(&raw.key), raw.value.as_deref()).expect("a record");
        None
    });
    refusal.expect("the room ends")
}

#[test]
fn a_subject_and_a_user_leave_room_for_others() {
    for (user, subjects, percent, why, left) in [
        ("User:a", 1, 50, "The subject 's0' has used", 25),
        ("User:a", 1000, 75, "User:a has used", 12),
        ("User:ANONYMOUS", 1, 50, "The subject 's0' has used", 25),
        ("User:ANONYMOUS", 1000, 99, "The registry is full", 0),
    ] {
        let mut state = State::default();
        let (count, refusal) = fill(&mut state, user, |number| format!("s{}", number % subjects));
        assert!(refusal.starts_with(why), "{refusal}");
        assert_eq!((count, fill(&mut state, "User:b", |_| "b".into()).0), (percent, left), "{why}");
    }
}

#[test]
fn deletes_pass_in_a_full_registry_and_free_all() {
    let (mut node, room) = (Node::default(), Room::new(200, 1000));
    let schema = avro(&("a".repeat(100_000) + ":int"));
    for subject in ["a", "b", "c"] {
        node.register(subject, &schema).expect(subject);
        node.configure(subject, r#"{"normalize":true}"#).expect(subject);
    }
    for subject in ["a", "c", "b"] {
        let total = node.catalog.read().ledger.total();
        assert_eq!(total / 100_000, 1, "the versions share one text");
        assert!(room.finding(total).is_some_and(|finding| finding.is_fault));
        for is_permanent in [false, true] {
            let deleted = node.run(|all| {
                let decision = delete::version(&all.read(), subject, Some(1), is_permanent)?;
                room.admit(&all.read().ledger, "User:a", &decision.records).map(|()| decision)
            });
            assert_eq!(deleted, Ok(1));
        }
    }
    assert_eq!(node.catalog.read().ledger.total(), 0);
}

#[test]
fn stored_records_may_take_most_of_the_heap() {
    for (heap, readable) in [(128_u64, 64_usize), (192, 128), (672, 588), (4096, 3584)] {
        assert_eq!(Room::new(256 << 20, heap << 20).readable >> 20, readable, "{heap} MiB");
    }
}

#[test]
fn each_pass_of_a_load_counts_a_shared_text_once() {
    let (mut log, schema) = (Log::default(), avro(&"a:int ".repeat(2000)));
    let deleted = [("a", 1), ("b", 2)].map(|(subject, id)| stored(subject, 1, id, &schema));
    let tombstones = deleted.each_ref().map(|raw| Raw { key: raw.key.clone(), value: None });
    log.append(deleted);
    log.append((0..10).map(|number| stored(&format!("s{number}"), 1, 1, &schema)));
    log.append(tombstones);
    let (whole, mut survey, mut live) = (log.state(), State::default(), State::default());
    survey.is_hollow = true;
    log.replay(&mut survey, 0);
    for (offset, Raw { key, value }) in &log.records {
        live.is_superseded = !survey.ledger.offsets().contains(offset);
        live.apply(*offset, 0, "", Some(key), value.as_deref()).expect("a record");
    }
    let total = whole.ledger.total();
    assert_eq!(total / schema.text.len(), 1);
    assert_eq!([survey.ledger.total(), live.ledger.total()], [total; 2]);
    assert_eq!(observe(&live), observe(&whole));
}
