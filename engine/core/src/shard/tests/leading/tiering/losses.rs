//! Manifests that are lost, or replaced by an earlier version.

use super::claims::uploaded;
use super::*;

#[test]
fn an_earlier_manifest_deletes_nothing_and_is_a_fault_until_the_last_returns() {
    let rows: [fn(&mut Manifest); 3] = [
        |_| {},
        |manifest| manifest.log.tiered_since = Offset(13),
        |manifest| manifest.purpose = Purpose::Backup,
    ];
    for (edit, is_elected) in rows.into_iter().flat_map(|edit| [(edit, true), (edit, false)]) {
        let mut node = Node::new(&[ON, EVICT]);
        node.write(5);
        node.run(3_000);
        let mut earlier = node.manifest();
        edit(&mut earlier);
        let row = (earlier.purpose, earlier.log.tiered_since, is_elected);
        node.write(8);
        node.run(3_000);
        let last = node.manifest();
        node.edit_manifest(|manifest| *manifest = earlier);
        if is_elected {
            node.elect(1, LeaderRecovery::Recovered);
        }
        node.write(4);
        node.run(5_000);
        let writes = node.puts("manifest");
        node.run(DAY_MS);
        let expected = ((0, 12), vec!["remote_data_missing"], writes);
        assert_eq!((node.starts(), node.findings(), node.puts("manifest")), expected, "{row:?}");
        assert!(!node.requests.iter().any(|one| matches!(one, Operation::Delete(_))), "{row:?}");

        node.edit_manifest(|manifest| *manifest = last);
        node.run(5_000);
        node.assert_stored(0..16, row);
        assert_eq!((node.starts(), node.findings()), ((0, 16), vec![]), "{row:?}");
    }
}

#[test]
fn a_replica_that_has_missed_the_end_of_tiering_gives_up_its_remote_records() {
    for purpose in [Purpose::Backup, Purpose::Tiered] {
        let (mut leader, mut node) = (uploaded(), uploaded());
        leader.configure(&OFF);
        leader.run(1_000);
        node.configure(&[EVICT]);
        node.run(1_000);
        node.store = leader.store;
        node.edit_manifest(|manifest| manifest.purpose = purpose);
        node.elect(1, LeaderRecovery::Recovered);
        node.run(5_000);
        assert_eq!((node.starts(), node.findings()), ((8, 8), vec![]), "{purpose:?}");
    }
}
