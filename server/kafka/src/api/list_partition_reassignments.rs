//! ListPartitionReassignments: there are none, since there is one broker.

use corelog_drive::{Answer, Close};
use corelog_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};

use crate::api::Handler;
use crate::call::Call;

impl Handler for ListPartitionReassignmentsRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        call.broker.shard.free(self.topics.unwrap_or_default()).await;
        call.respond(ListPartitionReassignmentsResponse::default()).await
    }
}
