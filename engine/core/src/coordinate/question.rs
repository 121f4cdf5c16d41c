//! A leader's question to a transaction coordinator, and the meaning of the response. Facts:
//! Kafka's `AddPartitionsToTxnManager` and `ReplicaManager.handleProduceAppend`.

use crate::coordinate::outbox::{Item, Results};
use crate::group::name::partition_of;
use crate::id::{CallId, PartitionIndex, TopicPartition};
use crate::io::notice::coordinator::PeerTask;
use crate::io::peer::{Channel, PeerError, PeerRequest, PeerResponse, RemoteAdd};
use crate::metadata::Image;
use crate::metadata::name::TRANSACTION_STATE;
use crate::metadata::record::BrokerId;
use crate::producer::{Guard, Unverified, Verification};
use crate::transaction::request::{AddRequest, Missing, Reply, Request, TransactionError};
use crate::transaction::state::TransactionalId;

/// Whether partitions are in a transaction.
#[derive(Debug)]
pub(super) struct Question {
    /// Tells its response from that to an earlier question about the same producer.
    pub(super) call: CallId,
    pub(super) add: RemoteAdd,
}

impl Item for Question {
    type Key = TransactionalId;
    type Value = ();

    const TASK: PeerTask = PeerTask::Verification;

    fn key(&self) -> TransactionalId {
        self.add.id.clone()
    }

    fn partitions(&self) -> usize {
        self.add.partitions.len()
    }

    fn channel(&self, broker: BrokerId) -> Channel {
        Channel::Verification(broker)
    }

    fn request(items: &[Question]) -> PeerRequest {
        PeerRequest::AddPartitions(items.iter().map(|item| item.add.clone()).collect())
    }

    fn results(response: PeerResponse) -> Option<Vec<Results>> {
        let PeerResponse::AddPartitions(results) = response else { return None };
        Some(results)
    }
}

/// The partition of `__transaction_state` that has this id, if the topic exists.
pub(super) fn coordinator_of(id: &TransactionalId, image: &Image) -> Option<TopicPartition> {
    let topic = image.topic(TRANSACTION_STATE)?;
    let index = PartitionIndex(partition_of(&id.0, topic.partitions));
    Some(TopicPartition { topic: topic.id, index })
}

/// The question for a coordinator of this broker.
pub(super) fn local_request(add: RemoteAdd) -> Request {
    let RemoteAdd { id, producer, epoch, verifies_only, partitions } = add;
    let missing = if verifies_only { Missing::Told } else { Missing::Added { raises_epoch: true } };
    Request::Add(AddRequest { id, producer, epoch, partitions, missing })
}

/// The reply of a coordinator of this broker, as that of another broker would be.
pub(super) fn local_results(reply: Result<Reply, TransactionError>, partitions: usize) -> Results {
    let error = match reply {
        Ok(Reply::Added(Ok(added))) => {
            let mut results = vec![Ok(()); partitions];
            for place in added.missing {
                results[place as usize] = Err(PeerError::TransactionAbortable);
            }
            return results;
        }
        Ok(Reply::Added(Err(error))) | Err(error) => error,
        Ok(other) => panic!("a verification gets the reply {other:?}"),
    };
    let error = match error {
        TransactionError::NotCoordinator => PeerError::NotCoordinator,
        TransactionError::LoadInProgress => PeerError::CoordinatorLoadInProgress,
        TransactionError::NotAvailable => PeerError::CoordinatorNotAvailable,
        TransactionError::InvalidProducerIdMapping => PeerError::InvalidProducerIdMapping,
        TransactionError::ProducerFenced => PeerError::ProducerFenced,
        TransactionError::Concurrent => PeerError::ConcurrentTransactions,
        TransactionError::InvalidState => PeerError::InvalidTxnState,
        TransactionError::InvalidTimeout
        | TransactionError::NotFound
        | TransactionError::Unknown => PeerError::UnknownServerError,
    };
    vec![Err(error); partitions]
}

/// The meaning of a partition's result.
pub(super) fn verification(result: Result<(), PeerError>, guard: Guard) -> Verification {
    let Err(error) = result else { return Verification::Passed(guard) };
    Verification::Failed(match error {
        PeerError::TransactionAbortable
        | PeerError::InvalidTxnState
        | PeerError::ClusterAuthorizationFailed => Unverified::NotAdded,
        PeerError::ProducerFenced | PeerError::InvalidProducerEpoch => Unverified::Fenced,
        PeerError::InvalidProducerIdMapping => Unverified::UnknownProducer,
        PeerError::ConcurrentTransactions => Unverified::Concurrent,
        PeerError::BrokerNotAvailable
        | PeerError::CoordinatorLoadInProgress
        | PeerError::CoordinatorNotAvailable
        | PeerError::NotCoordinator
        | PeerError::RequestTimedOut
        // The coordinator's metadata lack this partition, or another one of the question.
        | PeerError::UnknownTopicOrPartition
        | PeerError::OperationNotAttempted => return Verification::PutOff,
        _ => Unverified::Unknown,
    })
}
