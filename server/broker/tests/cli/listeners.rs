//! What listeners advertise, and what they do not take.

use std::io::{Read, Write};
use std::net::TcpStream;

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
    let addresses = broker.addresses();
    for (address, expected) in addresses.zip(["first:1", "second:2"]) {
        let answer = RawConnection::open(address).call(12, &MetadataRequest::default());
        let broker = &answer.brokers[0];
        assert_eq!(format!("{}:{}", broker.host, broker.port), expected, "{address}");
    }
}

#[test]
fn a_request_that_memory_does_not_take_is_told_of_in_one_line() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    let mut stream = TcpStream::connect(broker.address()).expect("it listens");
    stream.write_all(&50_000_000_u32.to_be_bytes()).expect("a reader");
    // The broker skips the frame before it answers or closes, so that a producer can be told why.
    stream.write_all(&vec![0xff; 50_000_000]).expect("a reader");
    assert_eq!(stream.read(&mut [0]).expect("closed"), 0);
    let (_, log) = broker.terminate();
    let lines: Vec<_> = log.lines().filter(|line| line.contains("50000000 bytes")).collect();
    assert!(matches!(lines[..], [line] if line.contains("memory.per.core")), "{log}");
}

#[test]
fn a_listeners_own_limits_spare_the_other_listeners() {
    let directory = Directory::new();
    let settings = [
        "listener.security.protocol.map=FEW:PLAINTEXT,SLOW:PLAINTEXT,OTHER:PLAINTEXT",
        "listener.name.few.max.connections=1",
        "listener.name.slow.max.connection.creation.rate=1",
    ];
    let listen = "FEW://127.0.0.1:0,SLOW://127.0.0.1:0,OTHER://127.0.0.1:0";
    let broker = BrokerProcess::start_on(&directory, listen, &settings);
    let addresses = Vec::from_iter(broker.addresses());
    let mut open = Vec::new();
    for (address, others, is_served) in [(0, 1, false), (1, 100, false), (2, 100, true)] {
        open.extend((0..others).map(|_| RawConnection::open(addresses[address])));
        let mut last = RawConnection::open(addresses[address]);
        last.send("test", 12, &MetadataRequest::default());
        assert_eq!(last.receive::<MetadataRequest>(12).is_some(), is_served, "{address}");
    }
}
