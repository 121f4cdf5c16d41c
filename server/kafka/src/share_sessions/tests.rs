//! Epochs, replacement and limits of share sessions.

use std::collections::BTreeSet;

use corelog_core::id::TopicId;

use super::table::SessionError::{Full, InvalidEpoch, NotFound};
use super::table::{Changes, Entry, MAX_CONNECTION_PARTITIONS, PartitionKey, SessionTable};

const NAME: (&str, &str) = ("group", "member");

fn keys(indexes: impl IntoIterator<Item = i32>) -> BTreeSet<PartitionKey> {
    indexes.into_iter().map(|index| (TopicId([1; 16]), index)).collect()
}

#[test]
fn both_apis_advance_the_epoch() {
    let table = SessionTable::default();
    assert_eq!(table.resume(NAME, 1), Err(NotFound));
    let (member, _) = table.open(1, NAME, &keys([0]), 1).unwrap();
    for (is_fetch, epoch, error) in [
        (false, 0, Some(InvalidEpoch)),
        (true, 2, Some(InvalidEpoch)),
        (true, 1, None),
        (false, 1, Some(InvalidEpoch)),
        (false, 2, None),
        (false, -1, None),
        (true, -2, Some(InvalidEpoch)),
        (true, 3, None),
    ] {
        let found = match is_fetch {
            true => table.fetch(NAME, epoch, &Changes::default()).err(),
            false => table.resume(NAME, epoch).err(),
        };
        assert_eq!(found, error, "{is_fetch} {epoch}");
    }
    assert!(table.close(&member).is_some());
    assert_eq!(table.resume(NAME, -1), Err(NotFound));
}

#[test]
fn a_replaced_session_outlives_its_old_connection() {
    let table = SessionTable::default();
    let (old, _) = table.open(1, NAME, &keys([0, 1]), 1).unwrap();
    let (new, _) = table.open(2, NAME, &keys([1, 2]), 1).unwrap();
    assert!(new.session > old.session);
    assert!(table.disconnect(1).is_empty() && table.close(&old).is_none());
    let changes = Changes { added: keys([3]), forgotten: Vec::from_iter(keys([1])) };
    let (_, entries) = table.fetch(NAME, 1, &changes).unwrap();
    let fetched = Vec::from_iter(entries.iter().map(|Entry { key, is_due }| (key.1, *is_due)));
    assert_eq!(fetched, [(2, false), (3, true)]);
    // The member may hold records of every partition that it has ever fetched.
    assert_eq!(table.disconnect(2)[0].partitions, Vec::from_iter(keys(0..4)));
}

#[test]
fn limits_refuse_without_a_change() {
    let (table, max) = (SessionTable::default(), MAX_CONNECTION_PARTITIONS as i32);
    table.open(1, NAME, &keys(0..max), 2).unwrap();
    let more = Changes { added: keys([max]), forgotten: Vec::new() };
    assert!(matches!(table.fetch(NAME, 1, &more), Err(Full(_))));
    assert!(table.fetch(NAME, 1, &Changes::default()).is_ok());
    for (connection, member, is_opened) in [(1, "b", false), (2, "b", true), (3, "c", false)] {
        let opened = table.open(connection, ("group", member), &keys([0]), 2);
        assert_eq!(opened.is_ok(), is_opened, "{connection} {member}");
    }
    assert_eq!(table.disconnect(1).len(), 1);
    assert!(table.open(3, ("group", "c"), &keys(0..max), 2).is_ok());
}

#[test]
fn forgotten_partitions_make_room() {
    let max = MAX_CONNECTION_PARTITIONS as i32;
    let forget = || Vec::from_iter(keys(0..max));
    for way in ["forgotten earlier", "forgotten now", "same connection", "other connection"] {
        let (table, added) = (SessionTable::default(), keys([max]));
        table.open(1, NAME, &keys(0..max), 1).unwrap();
        let entered = match way {
            "forgotten earlier" => {
                table.fetch(NAME, 1, &Changes { added: keys([]), forgotten: forget() }).unwrap();
                table.fetch(NAME, 2, &Changes { added, forgotten: Vec::new() })
            }
            "forgotten now" => table.fetch(NAME, 1, &Changes { added, forgotten: forget() }),
            "same connection" => table.open(1, NAME, &added, 1),
            _ => table.open(2, NAME, &added, 1),
        };
        let (member, _) = entered.expect(way);
        assert_eq!(table.close(&member).unwrap().partitions, Vec::from_iter(keys([max])), "{way}");
    }
}
