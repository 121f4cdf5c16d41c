//! Manifests that are lost, or replaced by an earlier version.

use super::*;

#[test]
fn an_earlier_manifest_deletes_nothing_and_is_a_fault_until_the_last_returns() {
    let rows: [fn(&mut Manifest); 1] = [|_| {}];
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
