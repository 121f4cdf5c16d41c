//! `corelog cluster recover`, after a majority is lost.

use std::fs;

use super::nodes::{Cluster, add_as_logged, create, has};
use crate::{printed, refused, text};

#[test]
fn a_survivor_founds_a_new_quorum_with_the_topics() {
    let cluster = Cluster::new();
    cluster.configure_three(&cluster.voters(3));
    let [first, second, third] = cluster.start([1, 2, 3]);
    create(&third, "t", 3);
    let (ask, recover) = (["cluster", "recover"], ["cluster", "recover", "--yes"]);
    refused(&cluster.run(3, &recover), 1, &["in use"]);
    drop((third, first));
    refused(&cluster.run(3, &recover), 1, &["no recovery is needed"]);
    drop(second);
    [1, 2].iter().for_each(|node| fs::remove_dir_all(cluster.data(*node)).expect("it is ours"));

    let unconfirmed = cluster.run(3, &ask);
    refused(&unconfirmed, 1, &["add --yes"]);
    for words in ["1 topic and the brokers [1, 2, 3]", "silent or wiped", "will be lost"] {
        assert!(text(&unconfirmed.stdout).contains(words), "{}", text(&unconfirmed.stdout));
    }
    assert!(printed(cluster.run(3, &recover)).contains("remove `quorum`"));
    let [survivor, mut first, mut second] = cluster.start([3, 1, 2]);
    has(&first, "t");
    add_as_logged(&mut first);
    add_as_logged(&mut second);
    drop(survivor);
    create(&second, "after", 2);
}
