//! What `cluster status` and `cluster activity` say of a single node's disk and groups.

use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};

use super::watched::{HOUR, Watched};
use crate::broker::Directory;
use crate::wire::RawConnection;
use crate::{json, printed, text};

const STATUS: &[&str] = &["cluster", "status"];

#[test]
fn a_full_disk_is_named_once_and_fails_the_status() {
    let directory = Directory::new();
    let mut watched = Watched::start(&directory, &["disk.reserve.bytes=1000TiB"]);
    watched.ask("topic create t");
    watched.produce("t", 0, 0.0);
    watched.broker.logged_after(" ERROR ");
    let output = watched.broker.ask(STATUS);
    let page = text(&output.stdout);
    assert_eq!(output.status.code(), Some(10), "{page}");
    assert!(page.contains(&format!("{} is full", directory.0.display())), "{page}");
    assert_eq!(page.matches("the disk of").count(), 1, "{page}");
    watched.scrape().has(&[("corelog_findings{kind='disk_full',severity='fault'}", 1.0)]);
}

#[test]
fn a_group_past_the_end_is_named_until_the_printed_command_resets_it() {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &[]);
    watched.ask("topic create t");
    // The log has lost its end an hour ago, and got two records since.
    watched.produce("t", 0, 2.0);
    let lost_at = UNIX_EPOCH.elapsed().expect("a clock").as_millis() - 3_600_000;
    watched.produce("t", 0, 0.0);
    watched.ask("group reset level --topic t --to latest");
    let partitions =
        vec![OffsetCommitRequestPartition { committed_offset: 9, ..Default::default() }];
    let topics =
        vec![OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
    let commit = OffsetCommitRequest { group_id: "ahead".into(), topics, ..Default::default() };
    let response = RawConnection::open(watched.broker.address()).call(8, &commit);
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::None);

    let page = printed(watched.broker.ask(STATUS));
    assert!(page.contains("group \"ahead\" is past the end of 1 partition (t-0)"), "{page}");
    assert!(!page.contains("level"), "{page}");
    let command = page.split('`').find_map(|part| part.strip_prefix("corelog group "));
    watched.ask(&format!(
        "group {}",
        command.expect("a command").replace("TIME", &format!("@{lost_at}"))
    ));
    assert!(!printed(watched.broker.ask(STATUS)).contains("past the end"));
    watched.scrape().has(&[("kafka_consumergroup_lag_sum{consumergroup='ahead',topic='t'}", 2.0)]);
}

#[test]
fn the_lag_in_seconds_has_a_group_that_is_stuck_on_few_records() {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &[]);
    watched.ask("topic create t --partitions 22");
    watched.produce("t", 0, 5.0);
    (1..22).chain(1..22).for_each(|index| _ = watched.produce("t", index, 0.0));
    watched.ask("group reset g --topic t --to earliest");
    let deadline = Instant::now() + Duration::from_secs(400);
    loop {
        let found = json(watched.broker.ask(&["cluster", "activity", "--no-rates", "-o", "json"]));
        let ages = found["brokers"][0]["history"]["lag_seconds"].as_array().into_iter().flatten();
        if ages.filter_map(serde_json::Value::as_f64).any(|age| age >= 5.0 * HOUR) {
            return;
        }
        assert!(Instant::now() < deadline, "{found}");
        thread::sleep(Duration::from_secs(1));
    }
}
