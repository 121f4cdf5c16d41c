//! Helpers for the tests of TLS and SASL on a broker's listeners.

use std::io::{Read, Write};
use std::net::TcpStream;

use bytes::Bytes;
use corelog_client::Stream;
use corelog_core::record::{BatchBuilder, Codec, NewRecord};
use corelog_security::protocol::SecurityProtocol;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::metadata::MetadataRequest;
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use super::{Secured, TIMEOUT};

/// The setting that [`metric`] needs.
pub(super) const HTTP: &str = "http.listener=127.0.0.1:0";

/// The sum of the series whose names start with `name`.
pub(super) fn metric(secured: &Secured, name: &str) -> u64 {
    let line = secured.logged("metrics and health are at http://");
    let address = line.split("http://").nth(1).and_then(|rest| rest.split([' ', '/']).next());
    let mut socket = TcpStream::connect(address.expect("an address")).expect("it listens");
    socket.write_all(b"GET /metrics HTTP/1.1\r\nHost: test\r\n\r\n").expect("a reader");
    let mut body = String::new();
    socket.read_to_string(&mut body).expect("UTF-8");
    let values = body.lines().filter(|line| line.starts_with(name));
    values.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum()
}

/// One of Kafka's counters of authentications.
pub(super) fn count(secured: &Secured, name: &str) -> u64 {
    metric(secured, &format!("kafka_server_socket_server_metrics_{name}"))
}

/// A stream that has sent nothing.
pub(super) fn raw(secured: &Secured, listener: SecurityProtocol) -> Stream {
    Stream::connect(secured.address(listener).parse().expect("valid"), TIMEOUT).expect("it listens")
}

/// Asserts that the broker closes the connection without a further frame.
#[track_caller]
pub(super) fn assert_closed(stream: &mut Stream) {
    let error = stream.receive_frame().expect_err("no frame");
    assert!(error.is_disconnect(), "{error}");
}

/// Asserts that the broker answers a request.
#[track_caller]
pub(super) fn assert_served(stream: &mut Stream) {
    assert_eq!(stream.call(12, &MetadataRequest::default()).expect("a response").brokers.len(), 1);
}

/// A batch of one record whose bytes depend on `seed`.
pub(super) fn batch(len: usize, seed: usize) -> Bytes {
    let pattern = Vec::from_iter((0..251).map(|at| (at + seed) as u8));
    let value = pattern.repeat(len / pattern.len() + 1);
    let mut batch = BatchBuilder::new(Codec::None);
    batch.append(NewRecord { value: Some(&value[..len]), ..NewRecord::default() });
    batch.build().expect("a batch")
}

/// A request for the topic `t`, to be sent in version 9.
pub(super) fn produce(index: i32, batch: &Bytes) -> ProduceRequest {
    let partition_data = vec![PartitionProduceData { index, records: Some(batch.clone()) }];
    let topic = TopicProduceData { name: "t".into(), partition_data, ..Default::default() };
    ProduceRequest { acks: -1, topic_data: vec![topic], ..Default::default() }
}

/// The error of the next response to [`produce`].
#[track_caller]
pub(super) fn produced(stream: &mut Stream) -> ErrorCode {
    let response = stream.receive::<ProduceRequest>(9).expect("a response");
    response.responses[0].partition_responses[0].error_code
}
