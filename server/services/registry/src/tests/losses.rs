//! Ids after records of the log are lost.

use std::collections::BTreeSet;

use super::*;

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
