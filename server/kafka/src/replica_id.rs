//! The meaning of a request's replica id: a consumer, a follower or a debugging tool. A single node
//! has no followers, and treats all as consumers.

use corelog_core::id::BrokerEpoch;
use corelog_core::io::request::{LookupReader, Reader};
use corelog_core::metadata::record::BrokerId;
use corelog_wire::messages::fetch::FetchRequest;

/// The replica id of tools that read from any replica.
pub(crate) const DEBUGGING: i32 = -2;

/// From this version of Fetch on, a follower may serve a consumer (KIP-392).
const ANY_REPLICA_FROM: i16 = 11;

/// From this version of Fetch on, the replica id is in a tagged field (KIP-903).
const REPLICA_STATE_FROM: i16 = 15;

/// Bytes of a consumer's rack that count. A longer one is no broker's.
const RACK_BYTES: usize = 1 << 10;

/// The sender of a ListOffsets request.
pub(crate) fn lookup_reader(is_clustered: bool, replica_id: i32) -> LookupReader {
    match replica_id {
        0.. if is_clustered => LookupReader::Follower,
        DEBUGGING if is_clustered => LookupReader::Debugging,
        _ => LookupReader::Consumer,
    }
}

/// The replica id of a Fetch request; negative for a consumer.
pub(crate) fn of_fetch(version: i16, request: &FetchRequest) -> i32 {
    if version >= REPLICA_STATE_FROM {
        request.replica_state.replica_id
    } else {
        request.replica_id
    }
}

/// Whether a Fetch request claims to come from a follower, or from a broker that repairs its log.
/// Unlike a debugging tool, such a broker names its epoch.
pub(crate) fn is_from_broker(version: i16, request: &FetchRequest) -> bool {
    let id = of_fetch(version, request);
    id >= 0 || (id == DEBUGGING && request.replica_state.replica_epoch >= 0)
}

/// The sender of a Fetch request.
pub(crate) fn fetch_reader(is_clustered: bool, version: i16, request: &FetchRequest) -> Reader {
    let state = &request.replica_state;
    match of_fetch(version, request) {
        _ if !is_clustered => Reader::Consumer,
        id @ 0.. => Reader::Follower { id: BrokerId(id), epoch: BrokerEpoch(state.replica_epoch) },
        DEBUGGING => Reader::AnyReplica { rack: None },
        _ if version >= ANY_REPLICA_FROM => {
            let rack = &*request.rack_id;
            Reader::AnyReplica { rack: (1..=RACK_BYTES).contains(&rack.len()).then(|| rack.into()) }
        }
        _ => Reader::Consumer,
    }
}

/// The follower that has sent the body of a Fetch request, without decoding it: this chooses the
/// memory for decoding. The replica id is the first field, or in the last tagged field.
pub(crate) fn peek_follower(version: i16, body: &[u8]) -> Option<BrokerId> {
    let id = match version >= REPLICA_STATE_FROM {
        // Tag 1, 13 bytes: the id, the epoch and no tags.
        true => match body.last_chunk::<15>()? {
            [1, 13, state @ .., 0] => state.first_chunk()?,
            _ => return None,
        },
        false => body.first_chunk()?,
    };
    Some(BrokerId(i32::from_be_bytes(*id))).filter(|id| id.0 >= 0)
}

#[cfg(test)]
mod tests {
    use corelog_wire::api::Message;
    use corelog_wire::messages::fetch::ReplicaState;
    use corelog_wire::writer::Writer;

    use super::*;

    #[test]
    fn a_fetch_names_its_sender_in_every_version() {
        let follower = |epoch| Reader::Follower { id: BrokerId(3), epoch: BrokerEpoch(epoch) };
        let any = |rack: Option<&str>| Reader::AnyReplica { rack: rack.map(Into::into) };
        for (version, replica_id, rack, expected) in [
            (4, -1, "", Reader::Consumer),
            (10, -1, "", Reader::Consumer),
            (10, -2, "", any(None)),
            (11, -1, "", any(None)),
            (11, -1, "a", any(Some("a"))),
            (18, -1, "a", any(Some("a"))),
            (4, 3, "", follower(-1)),
            (14, 3, "", follower(-1)),
            (15, 3, "", follower(70)),
            (18, 3, "a", follower(70)),
        ] {
            let mut request = FetchRequest { rack_id: rack.into(), ..FetchRequest::default() };
            match (version, replica_id) {
                (15.., 0..) => {
                    request.replica_state = ReplicaState { replica_id, replica_epoch: 70 };
                    request.cluster_id = (version == 18).then(|| "id".into());
                }
                _ => request.replica_id = replica_id,
            }
            assert_eq!(fetch_reader(true, version, &request), expected, "{version} {replica_id}");
            assert_eq!(fetch_reader(false, version, &request), Reader::Consumer);
            let mut writer = Writer::new();
            request.encode(&mut writer, version);
            let body = writer.finish().unwrap().into_bytes().unwrap().slice(4..);
            let follower = (replica_id >= 0).then_some(BrokerId(replica_id));
            assert_eq!(peek_follower(version, &body), follower, "{version} {replica_id}");
            assert_eq!(peek_follower(version, &body[..3]), None);
        }
    }

    #[test]
    fn only_a_cluster_has_other_senders_of_lookups_than_consumers() {
        use LookupReader::{Consumer, Debugging, Follower};
        for (id, expected) in [(-3, Consumer), (-2, Debugging), (-1, Consumer), (0, Follower)] {
            assert_eq!((lookup_reader(true, id), lookup_reader(false, id)), (expected, Consumer));
        }
    }
}
