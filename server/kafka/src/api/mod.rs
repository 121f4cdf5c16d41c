//! One file for each Kafka API.

pub(crate) mod acls;
mod add_offsets_to_txn;
pub(crate) mod add_partitions_to_txn;
pub(crate) mod alter_client_quotas;
pub(crate) mod alter_configs;
mod alter_partition_reassignments;
mod alter_replica_log_dirs;
mod alter_share_group_offsets;
pub(crate) mod alter_user_scram_credentials;
pub(crate) mod api_versions;
mod consumer_group_describe;
mod consumer_group_heartbeat;
pub(crate) mod create_partitions;
pub(crate) mod create_topics;
pub(crate) mod delegation_tokens;
mod delete_groups;
mod delete_records;
mod delete_share_group_offsets;
pub(crate) mod delete_topics;
mod describe_client_quotas;
mod describe_cluster;
pub(crate) mod describe_configs;
mod describe_groups;
mod describe_log_dirs;
mod describe_producers;
mod describe_quorum;
mod describe_share_group_offsets;
mod describe_topic_partitions;
mod describe_transactions;
mod describe_user_scram_credentials;
pub(crate) mod elect_leaders;
mod end_txn;
mod fetch;
mod find_coordinator;
mod get_telemetry_subscriptions;
mod heartbeat;
pub(crate) mod incremental_alter_configs;
mod init_producer_id;
mod join_group;
mod leave_group;
mod list_config_resources;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod list_transactions;
mod metadata;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod produce;
mod push_telemetry;
pub(crate) mod sasl_authenticate;
mod sasl_handshake;
mod share_acknowledge;
mod share_fetch;
mod share_group_describe;
mod share_group_heartbeat;
mod share_group_state;
mod streams_group_describe;
mod streams_group_heartbeat;
mod streams_group_topology_description_update;
mod sync_group;
mod txn_offset_commit;
mod unregister_broker;
mod unregister_controller;
pub(crate) mod update_features;
mod write_txn_markers;

use corelog_drive::{Answer, Close, Response};
use corelog_wire::api::Request;

use crate::admission::UndecodedRequest;
use crate::authorization::Denial;
use crate::call::Call;
use crate::cost::{Cost, ElementLimit};
use crate::forwarding;
use crate::limits::Limit;

/// Answers the requests of one API. The wire's table lists the APIs, and each has to have a
/// handler, except for Produce, which implements [`Dispatch`] itself.
pub(crate) trait Handler: Request {
    /// How much memory a request takes.
    const COST: Cost<Self> = Cost::DEFAULT;

    /// How many elements a request may have.
    const ELEMENTS: Option<ElementLimit<Self>> = None;

    /// Required if the table of rights has some for a whole request. They are checked before
    /// [`handle`](Self::handle).
    const DENIAL: Option<Denial<Self>> = None;

    /// Answers a request. All earlier ones of the connection are answered by now.
    async fn handle(self, call: Call) -> Result<Answer, Close>;
}

/// Begins a request, and returns the future of its response.
pub(crate) trait Dispatch: Request {
    async fn dispatch(undecoded: UndecodedRequest) -> Result<Response, Close>;
}

impl<R: Handler> Dispatch for R {
    async fn dispatch(undecoded: UndecodedRequest) -> Result<Response, Close> {
        const { assert!(R::DENIAL.is_some() == Denial::<R>::IS_NEEDED, "see the table of rights") };
        if undecoded.broker.is_clustered()
            && let Some(forward) = forwarding::route_of(&undecoded.broker, R::API)
        {
            return Ok(forward(undecoded));
        }
        Ok(Box::pin(async move {
            let (request, call) = undecoded.admit(R::COST).await?;
            if let Some(denial) = R::DENIAL
                && let Err(error) = denial.check(&call, &request)
            {
                call.meter.answered(error.code);
                let (version, refuse) = (call.header.version, denial.refuse);
                let response = move || refuse(request, version, error);
                return Box::pin(call.respond_offloaded(response)).await;
            }
            if let Some(ElementLimit { max, code, refuse }) = R::ELEMENTS
                && let max = max(&call.broker.image())
                && call.elements > max
            {
                let (api, elements, version) = (R::API, call.elements, call.header.version);
                let why = format!(
                    "The {api} request has {elements} array elements, and {max} are allowed; \
                     send fewer."
                );
                let error = call.refuse(Limit::RequestElements, code, why);
                let response = move || refuse(request, version, error);
                return Box::pin(call.respond_offloaded(response)).await;
            }
            request.handle(call).await
        }))
    }
}
