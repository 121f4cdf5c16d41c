//! Kafka's `ClearElrRecord`.

use bytes::BytesMut;

use crate::big_endian::{put_string, put_tagged};
use crate::metadata::record::Record;

/// Its frame version, type and version.
const HEADER: [u8; 3] = [1, 28, 0];

/// The record that clears the eligible leader replicas of one topic, or of all.
pub fn record(topic: Option<&str>) -> Record {
    let mut value = BytesMut::from(&HEADER[..]);
    put_string(&mut value, topic.unwrap_or_default());
    put_tagged(&mut value, &[]);
    Record::decode(&value).expect("a topic's name fits a record")
}
