//! EndTxn: commits or aborts a transaction. It is answered once that is durable.

use corelog_core::connection::late_requests::Verdict;
use corelog_core::id::{ProducerEpoch, ProducerId};
use corelog_core::record::TransactionEnd;
use corelog_core::transaction::request::{EndRequest, Reply, Request, TransactionError};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::end_txn::{EndTxnRequest, EndTxnResponse};

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::{transactions, translate};

/// From this version on there is `PRODUCER_FENCED`.
const FENCED_FROM: i16 = 2;
/// From this version on the producer goes on in the next epoch (KIP-890).
const RAISES_FROM: i16 = 5;

impl Handler for EndTxnRequest {
    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, _| &*request.transactional_id,
        refuse: |_, _, error| EndTxnResponse { error_code: error.code, ..Default::default() },
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        if self.transactional_id.is_empty() {
            let error_code = ErrorCode::InvalidRequest;
            return call.respond(EndTxnResponse { error_code, ..Default::default() }).await;
        }
        let version = call.header.version;
        let end = EndRequest {
            id: transactions::id(&self.transactional_id),
            producer: ProducerId(self.producer_id),
            epoch: ProducerEpoch(self.producer_epoch),
            end: match self.committed {
                true => TransactionEnd::Committed,
                false => TransactionEnd::Aborted,
            },
            raises_epoch: version >= RAISES_FROM,
        };
        let (client, broker) = (&call.client, &call.broker);
        let (silence, now) = (client.liveness.silence(), broker.shard.instant());
        let verdict = client.late_requests.borrow_mut().on_end(&broker.image(), &end, silence, now);
        let question = match verdict {
            Verdict::Serve => Request::End(end),
            Verdict::Refuse => {
                let error_code = ErrorCode::NotCoordinator;
                return call.respond(EndTxnResponse { error_code, ..Default::default() }).await;
            }
            Verdict::Close => {
                return Err(Close::because("the client hung up before its EndTxn arrived"));
            }
        };
        let ended = match transactions::ask(&call.broker, &self.transactional_id, question).await {
            Ok(Reply::Producer(ended)) => ended,
            Ok(_) => Err(TransactionError::Unknown),
            Err(error) => Err(error),
        };
        call.respond(match ended {
            Ok((producer, epoch)) if version >= RAISES_FROM => EndTxnResponse {
                producer_id: producer.0,
                producer_epoch: epoch.0,
                ..EndTxnResponse::default()
            },
            Ok(_) => EndTxnResponse::default(),
            Err(error) => EndTxnResponse {
                error_code: translate::transaction(error, version >= FENCED_FROM),
                ..EndTxnResponse::default()
            },
        })
        .await
    }
}
