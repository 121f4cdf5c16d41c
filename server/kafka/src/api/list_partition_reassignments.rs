//! ListPartitionReassignments: there are none, since there is one broker.

use corelog_drive::{Answer, Close};
use corelog_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::forwarding::refusals::Refuse;

impl Handler for ListPartitionReassignmentsRequest {
    const DENIAL: Option<Denial<Self>> =
        Denial::of_cluster(|request, _, error| request.refuse(error));

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        call.broker.shard.free(self.topics.unwrap_or_default()).await;
        call.respond(ListPartitionReassignmentsResponse::default()).await
    }
}
