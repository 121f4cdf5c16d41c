//! DescribeCluster: the cluster's id and its brokers.

use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
};
use corelog_wire::messages::shared::NodeEndpoint;
use corelog_wire::text::Str;

use crate::api::Handler;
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
        let broker = &call.broker;
        let (brokers, controller_id) = match call.cluster_view() {
            Some(view) => {
                let is_wanted =
                    |(_, is_fenced): &(_, bool)| self.include_fenced_brokers || !is_fenced;
                (view.brokers().filter(is_wanted).collect(), view.controller_id(broker.id()))
            }
            None => (vec![(call.own_endpoint(), false)], broker.id()),
        };
        let include = self.include_cluster_authorized_operations;
        let response = DescribeClusterResponse {
            endpoint_type: BROKERS,
            cluster_id: broker.cluster_id(),
            controller_id,
            brokers: brokers.into_iter().map(described).collect(),
            cluster_authorized_operations: call.access().cluster_operations(include),
            ..DescribeClusterResponse::default()
        };
        call.respond(response).await
    }
}

fn described((endpoint, is_fenced): (NodeEndpoint, bool)) -> DescribeClusterBroker {
    let NodeEndpoint { node_id, host, port, rack } = endpoint;
    DescribeClusterBroker { broker_id: node_id, host, port, rack, is_fenced }
}
