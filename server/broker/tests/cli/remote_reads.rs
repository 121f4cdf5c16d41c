//! Consumers, queues and `corelog cluster verify --remote` over records that only the store has.

use std::fs;

use crate::broker::Directory;
use crate::quorum::nodes::eventually;
use crate::tiered_topics::{CREATE, ask, start, upload};
use crate::{printed, text};

#[test]
fn every_reader_gets_remote_records_and_a_lost_object_is_named() {
    let (data, store) = (Directory::new(), Directory::new());
    fs::create_dir_all(&store.0).expect("a store");
    let broker = start(&data, &store);
    let run = |line: &str| printed(ask(&broker, line));
    assert!(run("cluster verify --remote").contains("nothing is tiered"));
    run(&format!("{CREATE} --partitions 1 --config local.retention.ms=1"));
    upload(&broker, "first");
    upload(&broker, "second");

    // The queue comes first, since it must find the cache empty.
    run("topic create dlq.t --partitions 1 --config errors.deadletterqueue.group.enable=true");
    run("config set group g share.auto.offset.reset=earliest \
         errors.deadletterqueue.topic.name=dlq.t errors.deadletterqueue.copy.record.enable=true");
    let worker = ["consume", "t", "--share-group", "g", "-n", "2", "--exec", "exit 65"];
    assert!(broker.ask(&worker).status.success());
    for line in
        ["consume dlq.t -F -n 2", "consume t", "consume t --from @1", "consume t --oldest 5"]
    {
        assert_eq!(run(line), "first\nsecond\n", "{line}");
    }
    assert!(run("cluster verify t").contains("no damage"));
    assert!(run("cluster verify --remote").starts_with("read 2 objects of 1 partition"));

    let topics = fs::read_dir(&store.0).expect("a store").flatten();
    let files = topics.filter_map(|topic| fs::read_dir(topic.path().join("0")).ok()).flatten();
    let paths = files.flatten().map(|file| file.path());
    let object = paths.filter(|path| path.extension().is_some_and(|it| it == "log")).min();
    let object = object.expect("an object");
    let key = object.strip_prefix(&store.0).expect("a key").display().to_string();
    let bytes = fs::read(&object).expect("its bytes");
    fs::remove_file(&object).expect("it is removed");
    for line in ["cluster verify --remote", "cluster status"] {
        let output = ask(&broker, line);
        assert_eq!(output.status.code(), Some(10), "{output:?}");
        assert!(text(&output.stdout).contains(&key), "{output:?}");
    }
    fs::write(&object, bytes).expect("it is restored");
    run("cluster verify t --remote");
    eventually(|| ask(&broker, "cluster status"));
}
