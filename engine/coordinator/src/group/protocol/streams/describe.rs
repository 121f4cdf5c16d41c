//! A streams group for operators, with the processor graph that a member has sent (KIP-1331).
//!
//! Kafka has no record for the graph, so a new coordinator asks a member again.

use bytes::Bytes;

use crate::group::name::MemberId;
use crate::group::protocol::streams::StreamsGroup;
use crate::group::request::streams::{StreamsDescription, StreamsMember};
use crate::group::request::{GroupError, GroupType, Listing, Refused};
use crate::id::Instant;
use crate::metadata::Image;

/// Milliseconds until another member is asked for the graph.
const ASK_AGAIN_MS: u64 = 30_000;

/// What the coordinator has of the processor graph.
#[derive(Clone, Debug)]
pub(super) enum Graph {
    Missing,
    /// A member was asked at this time.
    Asked(Instant),
    /// `None` if the graph was too large.
    Sent(Option<Bytes>),
}

impl StreamsGroup {
    pub(crate) fn listing(&self) -> Listing {
        Listing {
            group: self.id.clone(),
            protocol_type: "streams".into(),
            state: self.state(),
            kind: GroupType::Streams,
            members: self.members.len(),
        }
    }

    pub(crate) fn describe(&self, image: &Image) -> StreamsDescription {
        let members = self.members.iter().map(|(id, member)| {
            (id.clone(), member.clone(), self.targets.get(id).cloned().unwrap_or_default())
        });
        StreamsDescription {
            state: self.state(),
            epoch: self.value.epoch,
            assignment_epoch: self.target_epoch.epoch,
            topology: self.topology.clone(),
            partitions: self.layout_for(image).map(|it| it.partitions.clone()).unwrap_or_default(),
            graph: match &self.graph {
                Graph::Sent(graph) => graph.clone(),
                Graph::Missing | Graph::Asked(_) => None,
            },
            members: members.collect(),
        }
    }

    /// Whether this member is to send the graph.
    pub(super) fn asks_for_graph(&mut self, member: &StreamsMember, now: Instant) -> bool {
        let is_due = match self.graph {
            Graph::Missing => true,
            Graph::Asked(at) => now.ms_since(at) >= ASK_AGAIN_MS,
            Graph::Sent(_) => false,
        };
        let asks = is_due && self.has_topology(member.metadata.topology_epoch);
        if asks {
            self.graph = Graph::Asked(now);
        }
        asks
    }

    fn has_topology(&self, epoch: i32) -> bool {
        self.topology.as_ref().is_some_and(|topology| topology.epoch == epoch)
    }

    /// Keeps a member's graph of the group's topology.
    pub(crate) fn keep_graph(
        &mut self,
        member: &MemberId,
        topology_epoch: i32,
        graph: Option<Bytes>,
    ) -> Result<(), Refused> {
        self.member(member)?;
        if !self.has_topology(topology_epoch) {
            let why = format!("The group's topology does not have epoch {topology_epoch}.");
            return Err(Refused::new(GroupError::InvalidRequest, why));
        }
        self.graph = Graph::Sent(graph);
        Ok(())
    }
}
