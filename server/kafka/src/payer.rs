//! Recognises the requests of other brokers on the inter-broker listener, which have reserved
//! memory. These are claims: the caller checks the sender's rights.

use bytes::Bytes;
use corelog_core::metadata::record::BrokerId;
use corelog_drive::Payer;
use corelog_wire::api::ApiKey;
use corelog_wire::header::RequestHeader;
use corelog_wire::reader::Reader;

use crate::api::add_partitions_to_txn;
use crate::peers::{LINK_PROBE, MARKER_SENDER, PERSISTER, VERIFIER};
use crate::replica_id::peek_follower;

/// Bytes that hold the header of any broker's request.
const HEADER_BYTES: usize = 64;

/// The payer of a frame that begins with these bytes.
pub(crate) fn of_head(head: &[u8], is_registered: impl Fn(BrokerId) -> bool) -> Payer {
    let head = Bytes::copy_from_slice(&head[..head.len().min(HEADER_BYTES)]);
    let header = RequestHeader::decode(&mut Reader::new(head));
    header.map_or(Payer::Clients, |header| of_header(&header, is_registered))
}

/// The payer of a whole request.
pub(crate) fn of_request(
    header: &RequestHeader,
    body: &[u8],
    is_registered: impl Fn(BrokerId) -> bool,
) -> Payer {
    match header.api {
        ApiKey::Fetch => match peek_follower(header.version, body).is_some_and(is_registered) {
            true => Payer::Followers,
            false => Payer::Clients,
        },
        _ => of_header(header, is_registered),
    }
}

/// Goes by the client ids that Corelog's and Apache's brokers use, such as `broker-2-fetcher-0`.
fn of_header(header: &RequestHeader, is_registered: impl Fn(BrokerId) -> bool) -> Payer {
    let role = || {
        let rest = header.client_id.strip_prefix("broker-")?;
        let (id, role) = rest.split_at(rest.find('-')?);
        is_registered(BrokerId(id.parse().ok()?)).then_some(role)
    };
    match header.api {
        ApiKey::ApiVersions
        | ApiKey::Fetch
        | ApiKey::ListOffsets
        | ApiKey::OffsetForLeaderEpoch
            if role().is_some_and(|role| role == LINK_PROBE || role.starts_with("-fetcher-")) =>
        {
            Payer::Followers
        }
        ApiKey::ApiVersions if *header.client_id == *VERIFIER || role() == Some(MARKER_SENDER) => {
            Payer::Transactions
        }
        ApiKey::AddPartitionsToTxn if header.version >= add_partitions_to_txn::BROKERS_FROM => {
            Payer::Transactions
        }
        ApiKey::WriteTxnMarkers => Payer::Transactions,
        // Clients' requests wait for these, and may hold all memory of clients meanwhile.
        ApiKey::ApiVersions if role() == Some(PERSISTER) => Payer::Transactions,
        ApiKey::InitializeShareGroupState
        | ApiKey::ReadShareGroupState
        | ApiKey::WriteShareGroupState
        | ApiKey::DeleteShareGroupState
        | ApiKey::ReadShareGroupStateSummary => Payer::Transactions,
        _ => Payer::Clients,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_requests_of_brokers_take_reserved_memory() {
        use Payer::{Clients, Followers, Transactions};
        // The body begins with the number. The payers are those of the head and of the request.
        for (api, version, client_id, first, payers) in [
            (ApiKey::Fetch, 12_i16, "", 2_i32, [Clients, Followers]),
            (ApiKey::Fetch, 12, "broker-2-link-probe", 2, [Followers; 2]),
            (ApiKey::Fetch, 12, "broker-3-fetcher-0", 3, [Clients; 2]),
            (ApiKey::Fetch, 12, "broker-2-fetcher-0", -1, [Followers, Clients]),
            (ApiKey::Fetch, 12, "broker-2-repair", -2, [Clients; 2]),
            (ApiKey::ListOffsets, 7, "broker-2-fetcher-10", 2, [Followers; 2]),
            (ApiKey::ApiVersions, 3, "broker-2-fetcher-0", 0, [Followers; 2]),
            (ApiKey::ApiVersions, 3, "broker-2-txn-marker-sender", 0, [Transactions; 2]),
            (ApiKey::ApiVersions, 3, "AddPartitionsManager", 0, [Transactions; 2]),
            (ApiKey::ApiVersions, 3, "broker-", 0, [Clients; 2]),
            (ApiKey::AddPartitionsToTxn, 3, "", 2, [Clients; 2]),
            (ApiKey::AddPartitionsToTxn, 4, "", 0, [Transactions; 2]),
            (ApiKey::WriteTxnMarkers, 1, "", 0, [Transactions; 2]),
            (ApiKey::WriteShareGroupState, 1, "", 0, [Transactions; 2]),
            (ApiKey::Produce, 12, "broker-2-fetcher-0", 2, [Clients; 2]),
        ] {
            let fields = [api as i16, version, 0, 0, client_id.len() as i16].map(i16::to_be_bytes);
            let head = [fields.as_flattened(), client_id.as_bytes(), &[0]].concat();
            let header = RequestHeader::decode(&mut Reader::new(head.clone().into())).unwrap();
            let is_registered = |id| id == BrokerId(2);
            let whole = of_request(&header, &first.to_be_bytes(), is_registered);
            assert_eq!([of_head(&head, is_registered), whole], payers, "{header:?}");
            assert_eq!(of_head(&head[..9], is_registered), Clients);
        }
    }
}
