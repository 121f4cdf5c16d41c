//! A mirror has the end of a tiered log set aside.

use super::*;
use crate::mirror::NAME;

const STAYS: Result<i64, ReadError> = Err(ReadError::Immovable);

impl Node {
    fn adopt(&mut self) {
        self.configure(&[(NAME, "east")]);
        self.elect(1, LeaderRecovery::Recovered);
    }

    fn set_aside(&mut self, from: i64) -> Result<i64, ReadError> {
        self.cluster.delete_range(DeletedRange::Unmirrored(Offset(from))).expect("a result")
    }
}

#[test]
fn only_an_end_that_the_store_lacks_is_set_aside() {
    for configs in [&[ON][..], &[ON, EVICT]] {
        for (from, expected) in [(2, STAYS), (7, STAYS), (8, Ok(8)), (9, Ok(9))] {
            let mut node = Node::new(configs);
            node.write(11);
            node.run(10_000);
            node.adopt();
            // The new epoch has yet to claim the manifest.
            assert_eq!(node.set_aside(from), Err(ReadError::OffsetNotAvailable));
            node.run(10_000);
            assert_eq!(node.set_aside(from), expected, "{configs:?}");
            let end = expected.unwrap_or(11);
            assert_eq!((node.starts().0, node.log().watermarks().end().offset.0), (0, end));
            node.configure(&[(NAME, "")]);
            node.write(9);
            node.run(10_000);
            let uploaded = node.uploaded();
            assert!(uploaded.len() as i64 > end, "uploads go on: {uploaded:?}");
            assert_eq!(uploaded, Vec::from_iter(0..uploaded.len() as i64));
        }
    }
}

#[test]
fn an_end_stays_while_it_is_being_uploaded() {
    let mut node = Node::new(&[ON]);
    node.write(5);
    node.run(10_000);
    node.is_hanging = true;
    node.write(5);
    node.run(2_000);
    assert_eq!(node.manifest().log.end, Offset(4));
    for (from, expected) in [(7, STAYS), (8, Ok(8))] {
        let checked = node.cluster.delete_range(DeletedRange::UnmirroredCheck(Offset(from)));
        assert_eq!(checked, Some(expected));
    }
}

#[test]
fn with_backups_the_check_foresees_that_the_next_epoch_uploads_the_end() {
    let mut node = Node::with(with_backups(), &[ON]);
    node.write(1);
    node.run(BACKUP_MS + 1_000);
    node.write(1);
    node.run(1_000);
    assert_eq!(node.manifest().log.end, Offset(1));
    let checked = node.cluster.delete_range(DeletedRange::UnmirroredCheck(Offset(1)));
    node.adopt();
    node.run(1_000);
    assert_eq!((checked, node.set_aside(1)), (Some(STAYS), STAYS));
}

#[test]
fn a_marker_stays_if_its_transaction_began_in_the_store() {
    for configs in [&[ON][..], &[ON, EVICT]] {
        for (first, expected) in [(3, STAYS), (5, Ok(6))] {
            let mut node = Node::new(configs);
            node.write(first);
            node.begin_transaction();
            node.write(5 - first);
            node.end_transaction(TransactionEnd::Committed);
            node.run(10_000);
            node.adopt();
            node.run(10_000);
            assert_eq!(node.manifest().log.end, Offset(4));
            assert_eq!(node.set_aside(6), expected, "{configs:?}");
            let end = node.log().watermarks().end().offset.0;
            assert_eq!((node.starts().0, end), (0, expected.unwrap_or(7)));
        }
    }
}
