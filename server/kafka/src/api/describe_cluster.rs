//! DescribeCluster: the cluster's id and its brokers.

use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::authorized_operations;
use crate::call::Call;

/// Kafka's `EndpointType`. Brokers only answer for brokers.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

impl Handler for DescribeClusterRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        if self.endpoint_type != BROKERS {
            let why = "A broker answers for brokers: ask with endpoint type 1.";
            let error_code = match self.endpoint_type {
                CONTROLLERS => ErrorCode::MismatchedEndpointType,
                _ => ErrorCode::UnsupportedEndpointType,
            };
            return call
                .respond(DescribeClusterResponse {
                    error_code,
                    error_message: Some(Str::from_static(why)),
                    ..DescribeClusterResponse::default()
                })
                .await;
        }
        let (broker, advertised) = (&call.broker, &call.client.advertised);
        let include = self.include_cluster_authorized_operations;
        let response = DescribeClusterResponse {
            endpoint_type: BROKERS,
            cluster_id: broker.cluster_id(),
            controller_id: broker.id(),
            brokers: vec![DescribeClusterBroker {
                broker_id: broker.id(),
                host: Str::from(advertised.host.clone()),
                port: i32::from(advertised.port),
                rack: broker.config.rack.clone().map(Str::from),
                is_fenced: false,
            }],
            cluster_authorized_operations: authorized_operations::of(
                include,
                authorized_operations::CLUSTER,
            ),
            ..DescribeClusterResponse::default()
        };
        call.respond(response).await
    }
}
