//! The first bytes of a Produce request: enough to refuse its batch without receiving it.

use crate::api;
use crate::codec::{Field, read_len};
use crate::messages::produce::ProduceRequest;
use crate::reader::Reader;
use crate::text::Str;
use crate::uuid::Uuid;

/// The first version that has a topic's id in place of its name.
const BY_ID: i16 = 13;

/// The fields in front of the records of a request for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProduceHead {
    /// 0 if the request has no response.
    pub acks: i16,
    /// The topic's name, or empty.
    pub name: Str,
    /// The topic's id, or zero.
    pub topic_id: Uuid,
    /// The partition.
    pub index: i32,
}

impl ProduceHead {
    /// Reads the start of a body. `None` if it is malformed, or not for exactly one partition.
    pub fn decode(reader: &mut Reader, version: i16) -> Option<ProduceHead> {
        let by_id = version >= BY_ID;
        let version = api::version::<ProduceRequest>(version);
        let one_element = |reader: &mut Reader| read_len(reader, version).ok()?.filter(|n| *n == 1);
        let _transactional_id = Option::<Str>::read(reader, version).ok()?;
        let acks = i16::read(reader, version).ok()?;
        let _timeout_ms = i32::read(reader, version).ok()?;
        one_element(reader)?;
        let (name, topic_id) = match by_id {
            true => (Str::new(), Uuid::read(reader, version).ok()?),
            false => (Str::read(reader, version).ok()?, Uuid::default()),
        };
        one_element(reader)?;
        Some(ProduceHead { acks, name, topic_id, index: i32::read(reader, version).ok()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Message;
    use crate::header::{RequestHeader, encode_request};
    use crate::messages::produce::{PartitionProduceData, TopicProduceData};

    #[test]
    fn the_head_of_a_request_for_one_partition_is_read_in_every_version() {
        for version in (0..100).filter(|version| ProduceRequest::SERVED.contains(*version)) {
            let (name, topic_id) = match version >= BY_ID {
                true => (Str::new(), Uuid([7; 16])),
                false => ("t".into(), Uuid::default()),
            };
            for (topics, partitions) in [(1, 1), (2, 1), (1, 2)] {
                let partition =
                    PartitionProduceData { index: 5, records: Some(vec![0; 99].into()) };
                let partition_data = vec![partition; partitions];
                let topic = TopicProduceData { name: name.clone(), topic_id, partition_data };
                let topic_data = vec![topic; topics];
                let request = ProduceRequest { acks: -1, topic_data, ..Default::default() };
                let frame = encode_request(version, 0, None, &request).unwrap();
                let mut reader = Reader::new(frame.into_bytes().unwrap().slice(4..80));
                RequestHeader::decode(&mut reader).unwrap();
                let head = ProduceHead { acks: -1, name: name.clone(), topic_id, index: 5 };
                let expected = (topics * partitions == 1).then_some(head);
                assert_eq!(ProduceHead::decode(&mut reader, version), expected, "{version}");
            }
        }
    }
}
