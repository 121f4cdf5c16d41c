//! Records on their way to and from a topic.

use std::sync::Arc;

use bytes::Bytes;

/// A record to write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProducerRecord {
    /// Without one, the key's hash chooses; without a key, the partitions take turns.
    pub partition: Option<i32>,
    /// Milliseconds since 1970; the present time if `None`.
    pub timestamp: Option<i64>,
    /// `None` is null.
    pub key: Option<Bytes>,
    /// `None` is a tombstone.
    pub value: Option<Bytes>,
    /// In order; names may repeat.
    pub headers: Vec<(String, Option<Bytes>)>,
}

/// Where a record was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Produced {
    /// The record's partition.
    pub partition: i32,
    /// -1 if a broker has confirmed a repeated batch without its offset.
    pub offset: i64,
    /// Milliseconds since 1970.
    pub timestamp: i64,
    /// Whether the broker has set the timestamp (`LogAppendTime`).
    pub is_append_time: bool,
}

/// A record that its topic refuses for its own sake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// Its place among the records of the call.
    pub index: usize,
    /// The broker's message, and the name of the error code.
    pub reason: String,
}

/// A record that was read. Its bytes may share the memory of a whole fetch response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The record's partition.
    pub partition: i32,
    /// Its place there.
    pub offset: i64,
    /// Milliseconds since 1970.
    pub timestamp: i64,
    /// `None` is null.
    pub key: Option<Bytes>,
    /// `None` is a tombstone.
    pub value: Option<Bytes>,
    /// In order. In a name, U+FFFD replaces what is not UTF-8.
    pub headers: Vec<(String, Option<Bytes>)>,
}
