//! Clients are sent back to the listener that they came in by.

use corelog_wire::messages::metadata::MetadataRequest;

use crate::broker::{BrokerProcess, Directory};
use crate::wire::RawConnection;

#[test]
fn each_listener_advertises_its_own_address() {
    let directory = Directory::new();
    let settings = [
        "advertised.listeners=PLAINTEXT://first:1,OTHER://second:2",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,OTHER:PLAINTEXT",
    ];
    let listen = "PLAINTEXT://127.0.0.1:0,OTHER://127.0.0.1:0";
    let broker = BrokerProcess::start_on(&directory, listen, &settings);
    let addresses = broker.line.trim_start_matches("corelog ready on ").split(',');
    for (address, expected) in addresses.zip(["first:1", "second:2"]) {
        let answer = RawConnection::open(address).call(12, &MetadataRequest::default());
        let broker = &answer.brokers[0];
        assert_eq!(format!("{}:{}", broker.host, broker.port), expected, "{address}");
    }
}
