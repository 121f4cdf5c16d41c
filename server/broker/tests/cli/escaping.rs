//! Text from a cluster cannot control the terminal or forge a line, in any command.

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::init_producer_id::InitProducerIdRequest;
use corelog_wire::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};

use crate::broker::{BrokerProcess, Directory, corelog, run};
use crate::wire::RawConnection;
use crate::{json, printed, refused, text};

const ID: &str = "g\x1b[31m\u{9b}\nERROR forged";
const ESCAPED: &str = r"g\u{1b}[31m\u{9b}\nERROR forged";

/// Uses `ID` as a transactional id, and as the client id and protocol of a member of `joined`.
fn leave_ids(broker: &BrokerProcess) {
    // Creates the topic of the transaction coordinator.
    refused(&broker.ask(&["transaction", "describe", ID]), 1, &["there is no transactional id"]);
    let mut connection = RawConnection::open(broker.address());
    let init = InitProducerIdRequest {
        transactional_id: Some(ID.into()),
        transaction_timeout_ms: 600_000,
        ..Default::default()
    };
    assert_eq!(connection.call(4, &init).error_code, ErrorCode::None);
    let join = JoinGroupRequest {
        group_id: "joined".into(),
        session_timeout_ms: 300_000,
        rebalance_timeout_ms: 300_000,
        protocol_type: ID.into(),
        protocols: vec![JoinGroupRequestProtocol { name: ID.into(), ..Default::default() }],
        ..Default::default()
    };
    connection.send(ID, 3, &join);
    let joined = connection.receive::<JoinGroupRequest>(3).expect("a response");
    assert_eq!(joined.error_code, ErrorCode::None);
}

#[test]
fn ids_and_error_messages_are_escaped_in_text_and_exact_in_json() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(broker.ask(&["topic", "create", "t"]));
    printed(broker.ask(&["group", "reset", ID, "--topic", "t", "--to", "earliest"]));
    leave_ids(&broker);
    let listed = broker.ask(&["group", "list", "-o", "json"]);
    assert!(!text(&listed.stdout).contains(['\x1b', '\u{9b}']), "{listed:?}");
    assert_eq!(json(listed)["groups"][0]["name"], ID);
    let unknown_config = format!("{ID}=1");
    for (command, code) in [
        (&["group", "list"][..], 0),
        (&["group", "describe", ID], 0),
        (&["group", "describe", "joined"], 0),
        (&["config", "get", "group", ID], 0),
        (&["config", "set", "group", ID, "consumer.session.timeout.ms=50000"], 0),
        (&["transaction", "list"], 0),
        (&["transaction", "describe", ID], 0),
        (&["transaction", "abort", "--id", ID], 1),
        (&["topic", "alter", "t", "--config", &unknown_config], 1),
        (&["group", "delete", ID], 0),
        (&["group", "describe", ID], 1),
    ] {
        let output = broker.ask(command);
        let all = [text(&output.stdout), text(&output.stderr)].concat();
        assert_eq!(output.status.code(), Some(code), "{command:?}: {all:?}");
        assert!(all.contains(ESCAPED), "{command:?}: {all:?}");
        assert!(!all.contains(['\x1b', '\u{9b}']) && !all.contains("\nERROR"), "{all:?}");
    }
}

#[test]
fn dumps_are_escaped_and_payloads_are_not() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(broker.ask(&["topic", "create", "t"]));
    printed(broker.ask(&["config", "set", "group", ID, "consumer.session.timeout.ms=50000"]));
    printed(broker.feed(&["produce", "t"], ID.as_bytes()));
    assert_eq!(printed(broker.ask(&["consume", "t"])), format!("{ID}\n"));
    broker.terminate();
    for command in ["log", "metadata"] {
        let mut dump = corelog();
        dump.args([command, "dump"]).arg(&directory.0);
        let dump = printed(run(dump, b""));
        assert!(dump.contains(r"g\u001b[31m\u009b\nERROR forged"), "{command}: {dump:?}");
    }
}
