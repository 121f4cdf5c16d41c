//! Admin changes reach the audit log, also if their client has left.

use std::thread;
use std::time::Duration;

use corelog_client::Stream;
use corelog_security::protocol::SecurityProtocol::SaslPlaintext;
use corelog_wire::api::Request;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_groups::DeleteGroupsRequest;
use corelog_wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use corelog_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};

use super::rights::creation;
use super::{ADMIN, Secured, Site};
use crate::printed;

/// Clients that hang up, each a little later than the one before.
pub(super) const CLIENTS: u32 = 24;

/// Sends a request, and closes the connection without reading the response.
pub(super) fn hang_up<R: Request>(mut stream: Stream, client: u32, version: i16, request: &R) {
    stream.send(version, request).expect("a reader");
    thread::sleep(Duration::from_micros(50) * client * client);
}

fn start() -> Secured {
    Site::new().start(&[SaslPlaintext], &["offsets.topic.num.partitions=1"])
}

#[test]
fn a_change_is_logged_even_if_its_client_hangs_up() {
    let secured = start();
    let ask = |line: &str| printed(secured.ask(ADMIN, &Vec::from_iter(line.split(' '))));
    ask(&format!("topic create full --partitions {CLIENTS}"));
    for client in 0..CLIENTS {
        let partition = client.to_string();
        printed(secured.feed(ADMIN, &["produce", "full", "--partition", &partition], b"record"));
        ask(&format!("group reset <{client}> --topic full --to earliest"));
    }
    for client in 0..CLIENTS {
        hang_up(secured.stream(ADMIN), client, 7, &creation(&format!("t{client}t"), 1));
        let groups_names = vec![format!("<{client}>").into()];
        hang_up(secured.stream(ADMIN), client, 2, &DeleteGroupsRequest { groups_names });
        let partition = DeleteRecordsPartition { partition_index: client.cast_signed(), offset: 1 };
        let topics = vec![DeleteRecordsTopic { name: "full".into(), partitions: vec![partition] }];
        hang_up(secured.stream(ADMIN), client, 2, &DeleteRecordsRequest { topics, timeout_ms: 0 });
    }
    let (topics, groups) = (ask("topic list"), ask("group list"));
    let left = ask("consume full --format %p,");
    let log = secured.stop().1;
    let mut changes = 0;
    for client in 0..CLIENTS {
        for (is_done, line) in [
            (topics.contains(&format!("t{client}t")), format!("created topic t{client}t")),
            (!groups.contains(&format!("<{client}>")), format!("deleted group <{client}>")),
            (
                !left.split(',').any(|one| one == client.to_string()),
                format!("full-{client} before"),
            ),
        ] {
            assert!(!is_done || log.contains(&line), "{line:?} is not in: {log}");
            changes += u32::from(is_done);
        }
    }
    assert!(changes > 0);
}

#[test]
fn an_admins_abort_of_a_transaction_is_logged() {
    let secured = start();
    printed(secured.ask(ADMIN, &["topic", "create", "t"]));
    let topics = vec![WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![0] }];
    let markers = vec![WritableTxnMarker { producer_id: 7, topics, ..Default::default() }];
    let response = secured.connect(ADMIN).call(&WriteTxnMarkersRequest { markers });
    let partitions = &response.expect("a response").markers[0].topics[0].partitions;
    assert_eq!(partitions[0].error_code, ErrorCode::None);
    secured.logged("aborts the transaction of producer 7 in t-0");
}

#[test]
fn a_line_has_the_old_and_the_new_value_and_a_repeated_request_has_none() {
    let secured = start();
    let ask = |line: &str| printed(secured.ask(ADMIN, &Vec::from_iter(line.split(' '))));
    ask("topic create t --config retention.ms=70000");
    for _ in 0..2 {
        ask("config set topic t retention.ms=80000");
    }
    let log = secured.stop().1;
    let lines = Vec::from_iter(log.lines().filter(|line| line.contains("configs of topic 't'")));
    let values = r#"values="retention.ms: 70000 -> 80000""#;
    assert!(matches!(lines[..], [line] if line.contains(values)), "{log}");
}

#[test]
fn a_change_that_the_list_leaves_out_is_logged_with_its_values() {
    // The list takes 100 deletions in a row.
    const DELETIONS: u8 = 101;
    let secured = start();
    printed(secured.ask(ADMIN, &["topic", "create", "t", "--partitions", "1"]));
    let records = "record\n".repeat(DELETIONS.into());
    printed(secured.feed(ADMIN, &["produce", "t"], records.as_bytes()));
    let mut connection = secured.connect(ADMIN);
    for offset in 1..=i64::from(DELETIONS) {
        let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset }];
        let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions }];
        connection.call(&DeleteRecordsRequest { topics, timeout_ms: 60_000 }).expect("a response");
    }
    let listed = printed(secured.ask(ADMIN, &["cluster", "changes", "--kind", "records"]));
    let log = secured.stop().1;
    for (values, is_listed) in [("0: 99 -> 100", true), ("0: 100 -> 101", false)] {
        assert_eq!(listed.contains(values), is_listed, "{listed}");
        assert!(log.contains(&format!(r#"values="start of partition {values}""#)), "{log}");
    }
}
