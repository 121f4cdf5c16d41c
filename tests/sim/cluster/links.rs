//! Half-broken links between brokers. Clients and controllers still reach every broker.

use corelog_core::io::peer::PeerResponse;
use corelog_core::metadata::record::BrokerId;

use super::Cluster;
use super::front::Response;

/// Bytes of a response that pass a link that drops large packets.
const MTU: usize = 600;

/// The kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum HalfBroken {
    /// No broker reaches one broker's port, whose own connections work.
    Port,
    /// Large responses from and to one broker are dropped.
    LargePackets,
    /// No broker reaches the port of the next.
    Ring,
}

impl HalfBroken {
    pub(super) const ALL: [HalfBroken; 3] =
        [HalfBroken::Port, HalfBroken::LargePackets, HalfBroken::Ring];

    pub(super) fn drops_requests(self) -> bool {
        self != HalfBroken::LargePackets
    }

    pub(super) fn drops(self, response: &Response) -> bool {
        let Response::Peer(Ok(PeerResponse::Fetch(_, parts))) = response else {
            return self.drops_requests();
        };
        let records = parts.iter().flat_map(|(_, result)| result).map(|one| one.records.len());
        self.drops_requests() || 40 * parts.len() + records.sum::<usize>() > MTU
    }
}

impl Cluster {
    /// Lasts until the healing, or the next fault of this sort.
    pub(super) fn break_links(&mut self, kind: HalfBroken, id: BrokerId) {
        let brokers = &self.plan.brokers;
        let links = brokers.iter().flat_map(|other| match kind {
            HalfBroken::Port => vec![(*other, id)],
            HalfBroken::LargePackets => vec![(*other, id), (id, *other)],
            HalfBroken::Ring => vec![(*other, brokers[other.0 as usize % brokers.len()])],
        });
        self.network.half_broken = links.map(|link| (link, kind)).collect();
        self.restore(Some(&[]));
    }
}
