//! StreamsGroupTopologyDescriptionUpdate: a member sends its processor graph (KIP-1331). Kafka
//! needs a plug-in for that; here the coordinator keeps the graph in memory.

use bytes::Bytes;
use corelog_core::group::request::streams::StreamsRequest;
use corelog_drive::{Answer, Close};
use corelog_wire::api::Message;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::streams_group_topology_description_update::{
    StreamsGroupTopologyDescriptionUpdateRequest as Update,
    StreamsGroupTopologyDescriptionUpdateResponse as Updated, TopologyDescription,
};
use corelog_wire::reader::Reader;
use corelog_wire::writer::Writer;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::limits::Limit;
use crate::streams;
use crate::translate::ApiError;

/// The most bytes of an encoded graph: about 10,000 processors.
const MAX_GRAPH: usize = 1 << 20;
/// The version in which a graph is kept.
const KEPT_VERSION: i16 = 0;

impl Handler for Update {
    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, _| &*request.group_id,
        refuse: |_, _, error| failed(error),
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let response = store(&call, self).await.map_or_else(failed, |()| Updated::default());
        call.respond(response).await
    }
}

async fn store(call: &Call, request: Update) -> Result<(), ApiError> {
    let Update { group_id, member_id, topology_epoch, topology_description } = request;
    // Before any refusal, so that the work thread frees the description.
    let graph = call.broker.shard.offload(move || encode(topology_description)).await;
    streams::check_enabled(&call.broker.image())?;
    if group_id.trim().is_empty() || member_id.trim().is_empty() {
        let why = "GroupId and MemberId can't be empty.";
        return Err(ApiError::new(ErrorCode::InvalidRequest, why));
    }
    let fits = graph.is_some();
    let request = StreamsRequest::Graph { member: (*member_id).into(), topology_epoch, graph };
    streams::ask(&call.broker, &group_id, request).await?;
    if fits {
        return Ok(());
    }
    let why = format!("The topology's description has more than {MAX_GRAPH} bytes; it is dropped.");
    Err(call.refuse(Limit::StreamsGraph, ErrorCode::StreamsTopologyDescriptionUpdateFailed, why))
}

/// The bytes that the coordinator keeps; `None` if there are too many.
fn encode(topology_description: TopologyDescription) -> Option<Bytes> {
    let mut writer = Writer::new();
    Update { topology_description, ..Update::default() }.encode(&mut writer, KEPT_VERSION);
    let frame = writer.finish().ok()?.into_bytes()?;
    // A copy, without the frame's length and its spare capacity.
    frame.get(4..).filter(|graph| graph.len() <= MAX_GRAPH).map(Bytes::copy_from_slice)
}

/// The graph that a coordinator has kept.
pub(super) fn decode(graph: Bytes) -> Option<TopologyDescription> {
    let update = Update::decode(&mut Reader::new(graph), KEPT_VERSION).ok()?;
    Some(update.topology_description)
}

fn failed(error: ApiError) -> Updated {
    Updated { error_code: error.code, error_message: error.message, ..Updated::default() }
}
