//! Whether a connection has reached the node that its channel is for. A stale name or a reused
//! address may lead to another node, and only a new connection resolves the name again.

use corelog_core::id::Instant;
use corelog_core::io::peer::{Channel, PeerError, PeerFailure, PeerResponse};
use corelog_core::metadata::record::BrokerId;
use corelog_wire::messages::api_versions::ApiVersionsResponse;

/// Milliseconds for which the right peer may refuse everything because its metadata lag.
const REFUSING_MS: u64 = 1_000;

/// What a peer says of itself in ApiVersions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Identity {
    /// Apache Kafka, an earlier release, or a controller whose cluster has not formed.
    Unknown,
    /// A node of this cluster.
    Node(BrokerId),
    OtherCluster,
}

impl Identity {
    pub(super) fn of(response: &ApiVersionsResponse) -> Identity {
        match response.own_node_id {
            _ if response.is_other_cluster => Identity::OtherCluster,
            id @ 0.. => Identity::Node(BrokerId(id)),
            _ => Identity::Unknown,
        }
    }
}

/// What is known of one connection's peer. A channel to the controllers is for whichever of them is
/// active, so only responses can tell that its peer is the right one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// The peer is the channel's broker.
    Verified,
    Unverified,
    /// Since this instant the peer has responded only as a wrong node would.
    Refusing(Instant),
    /// The connection must be closed.
    Wrong,
}

impl Route {
    /// Refuses a peer that is known to be the wrong one.
    pub(super) fn check(channel: Channel, identity: Identity) -> Result<Route, PeerFailure> {
        let found = match (identity, channel.broker()) {
            // The observer decides whether the broker is configured for the wrong cluster.
            (Identity::OtherCluster, _) if channel == Channel::Observer => {
                return Err(PeerFailure::Refused(PeerError::InconsistentClusterId));
            }
            (Identity::OtherCluster, _) => "a node of another cluster".to_owned(),
            (Identity::Node(id), Some(wanted)) if id == wanted => return Ok(Route::Verified),
            (Identity::Node(id), Some(wanted)) => format!("node {}, not {}", id.0, wanted.0),
            (Identity::Node(_), None) | (Identity::Unknown, _) => return Ok(Route::Unverified),
        };
        let why = format!(
            "the address leads to {found}; if this lasts, check the name's records and \
             advertised.listeners"
        );
        Err(PeerFailure::Unreachable(why.into()))
    }

    pub(super) fn on_response(&mut self, result: &Result<PeerResponse, PeerFailure>, now: Instant) {
        if *self == Route::Verified {
            return;
        }
        *self = match (is_served(result), *self) {
            (None, same) => same,
            // No other broker leads that partition in the request's epoch.
            (Some(true), _) if matches!(result, Ok(PeerResponse::Fetch(..))) => Route::Verified,
            (Some(true), _) => Route::Unverified,
            (Some(false), Route::Refusing(since)) if now.ms_since(since) >= REFUSING_MS => {
                Route::Wrong
            }
            (Some(false), Route::Unverified) => Route::Refusing(now),
            (Some(false), same) => same,
        };
    }
}

/// Whether the peer has served any part of a request; `None` for a response without parts.
fn is_served(result: &Result<PeerResponse, PeerFailure>) -> Option<bool> {
    match result {
        Err(_)
        | Ok(PeerResponse::FetchMetadata(_, Err(_)) | PeerResponse::FetchSnapshot(_, Err(_))) => {
            Some(false)
        }
        Ok(PeerResponse::Fetch(_, parts)) => parts.iter().map(|(_, part)| part.is_ok()).max(),
        Ok(PeerResponse::ShareState(parts)) => parts.iter().map(Result::is_ok).max(),
        Ok(PeerResponse::Produce(parts)) => parts.iter().map(Result::is_ok).max(),
        Ok(PeerResponse::ListOffsets(parts)) => parts.iter().map(Result::is_ok).max(),
        Ok(PeerResponse::WriteMarkers(parts) | PeerResponse::AddPartitions(parts)) => {
            parts.iter().flatten().map(Result::is_ok).max()
        }
        Ok(_) => Some(true),
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use corelog_core::id::{Offset, TopicPartition};
    use corelog_core::io::peer::{LaneClass, ReplicaFetched};

    use super::*;

    #[test]
    fn a_wrong_node_or_cluster_is_refused() {
        let (two, three) = (BrokerId(2), Identity::Node(BrokerId(3)));
        let lane = Channel::Lane(two, LaneClass::InSync);
        for (channel, identity, expected) in [
            (lane, Identity::Node(two), "Ok(Verified)"),
            (lane, Identity::Unknown, "Ok(Unverified)"),
            (lane, three, "node 3, not 2"),
            (lane, Identity::OtherCluster, "another cluster"),
            (Channel::Markers(two), three, "node 3, not 2"),
            (Channel::Verification(two), three, "node 3, not 2"),
            (Channel::Heartbeat, three, "Ok(Unverified)"),
            (Channel::Heartbeat, Identity::OtherCluster, "another cluster"),
            (Channel::Forwarding, Identity::OtherCluster, "another cluster"),
            (Channel::Observer, Identity::OtherCluster, "InconsistentClusterId"),
        ] {
            let found = format!("{:?}", Route::check(channel, identity));
            assert!(found.contains(expected), "{channel:?}, {identity:?}: {found}");
        }
    }

    /// Responses as letters: fetched, not leader, empty, active controller, inactive controller.
    fn response(letter: char) -> Result<PeerResponse, PeerFailure> {
        let fetch = |part| Ok(PeerResponse::Fetch(1, vec![(TopicPartition::METADATA, part)]));
        let (high_watermark, log_start, records) = (Offset::ZERO, Offset::ZERO, Bytes::new());
        match letter {
            'f' => fetch(Ok(ReplicaFetched {
                high_watermark,
                log_start,
                diverging: None,
                purged: Offset::ZERO,
                records,
            })),
            'n' => fetch(Err(PeerError::NotLeaderOrFollower)),
            'e' => Ok(PeerResponse::Fetch(1, Vec::new())),
            'a' => Ok(PeerResponse::Envelope(records)),
            _ => Err(PeerFailure::Refused(PeerError::NotController)),
        }
    }

    #[test]
    fn an_unverified_peer_that_keeps_refusing_loses_its_connection() {
        for (letters, is_wrong) in [
            ("nn", false),
            ("nnn", true),
            ("nen", true),
            ("eeee", false),
            ("nfnnnn", false),
            ("iiaii", false),
            ("aiii", true),
        ] {
            let mut route = Route::Unverified;
            for (step, letter) in (0..).zip(letters.chars()) {
                route.on_response(&response(letter), Instant(0).plus_ms(step * REFUSING_MS / 2));
            }
            assert_eq!(route == Route::Wrong, is_wrong, "{letters}");
        }
    }
}
