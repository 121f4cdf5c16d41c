//! AddOffsetsToTxn: has a transaction include the partition that keeps a group's offsets.

use corelog_core::acl::ResourceType;
use corelog_core::transaction::request::Missing;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};

use crate::api::Handler;
use crate::authorization::Denial;
use crate::broker::Broker;
use crate::call::Call;
use crate::transactions::{self, Producer};
use crate::{groups, translate};

/// From this version on there is `PRODUCER_FENCED`.
const FENCED_FROM: i16 = 2;

impl Handler for AddOffsetsToTxnRequest {
    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, kind| match kind {
            ResourceType::Group => &*request.group_id,
            _ => &*request.transactional_id,
        },
        refuse: |_, _, error| AddOffsetsToTxnResponse {
            error_code: error.code,
            ..Default::default()
        },
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let knows_fenced = call.header.version >= FENCED_FROM;
        let error_code = add(&call.broker, &self, knows_fenced).await.err();
        let error_code = error_code.unwrap_or(ErrorCode::None);
        call.respond(AddOffsetsToTxnResponse { error_code, ..Default::default() }).await
    }
}

async fn add(
    broker: &Broker,
    request: &AddOffsetsToTxnRequest,
    knows_fenced: bool,
) -> Result<(), ErrorCode> {
    if request.transactional_id.is_empty() {
        return Err(ErrorCode::InvalidRequest);
    }
    if groups::topic(&broker.image()).is_none() {
        groups::create_topic(broker).await;
    }
    let partition = groups::partition_name(&broker.image(), &request.group_id)
        .ok_or(ErrorCode::CoordinatorNotAvailable)?;
    let producer = Producer {
        transactional_id: &request.transactional_id,
        id: request.producer_id,
        epoch: request.producer_epoch,
    };
    let missing = Missing::Added { raises_epoch: false };
    let added = transactions::add(broker, producer, vec![partition], missing).await;
    added.map(drop).map_err(|error| translate::transaction(error, knows_fenced))
}
