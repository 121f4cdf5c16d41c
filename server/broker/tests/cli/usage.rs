//! Which fetches count as a topic's last read.

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};

use crate::broker::{BrokerProcess, Directory};
use crate::wire::RawConnection;
use crate::{json, printed};

#[test]
fn on_a_single_node_every_fetch_but_a_probe_is_a_read() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    let mut connection = RawConnection::open(broker.address());
    for (name, replica_id, is_probe) in [("plain", -1, false), ("id", 0, false), ("look", -1, true)]
    {
        printed(broker.ask(&["topic", "create", name]));
        let partitions = vec![FetchPartition::default()];
        let topics = vec![FetchTopic { topic: name.into(), partitions, ..Default::default() }];
        let request = FetchRequest { replica_id, is_probe, topics, ..Default::default() };
        let response = connection.call(12, &request);
        assert_eq!(response.responses[0].partitions[0].error_code, ErrorCode::None);
        let described = json(broker.ask(&["topic", "describe", name, "-o", "json"]));
        assert_eq!(described["last_read_ms"].is_null(), is_probe, "{described}");
    }
}
