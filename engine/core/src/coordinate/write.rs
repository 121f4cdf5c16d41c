//! A client's write to a transaction that waits for verification: batches, or an offset commit.

use crate::coordinate::Coordinators;
use crate::coordinate::leadership::leading;
use crate::group::GroupCoordinator;
use crate::group::request::{CommitRequest, GroupError, Request, Within};
use crate::id::{ProducerEpoch, ProducerId, TopicPartition};
use crate::io::context::Context;
use crate::io::message::{Answer, Call, Message, OwnerCall};
use crate::io::request::{Append, GroupCall};
use crate::partition::Partitions;
use crate::producer::{Unverified, Verification};
use crate::transaction::state::TransactionalId;

/// The call of a producer in a transaction.
#[derive(Debug)]
pub(crate) struct Write {
    call: OwnerCall,
    pub(super) id: TransactionalId,
    pub(super) producer: ProducerId,
    pub(super) epoch: ProducerEpoch,
    /// Whether it adds its partitions to the transaction (`transaction.version` 2).
    pub(super) raises_epoch: bool,
    content: Content,
}

#[derive(Debug)]
enum Content {
    Batches(Vec<Append>),
    Offsets(Box<GroupCall>),
}

/// The machines that take verified writes.
#[derive(Debug)]
pub(crate) struct Writers<'a> {
    pub(crate) partitions: &'a mut Partitions,
    pub(crate) groups: &'a mut Coordinators<GroupCoordinator>,
}

impl Write {
    /// The write that a call is, or the call back if it names no transaction.
    pub(crate) fn of_call(call: OwnerCall, asked: Call) -> Result<Write, Call> {
        let Call::Append(batches) = asked else { return Err(asked) };
        let first = batches.first().and_then(|first| Some((first.transaction.clone()?, first)));
        let Some((id, first)) = first else { return Err(Call::Append(batches)) };
        let (producer, epoch) = (first.header.producer_id, first.header.producer_epoch);
        let is_same =
            |one: &Append| (one.header.producer_id, one.header.producer_epoch) == (producer, epoch);
        assert!(batches.iter().all(is_same), "a request has batches of several transactions");
        let (raises_epoch, content) = (first.decided.raises_epoch, Content::Batches(batches));
        Ok(Write { call, id, producer, epoch, raises_epoch, content })
    }

    /// The same of a request to a group coordinator.
    pub(crate) fn of_group(
        call: OwnerCall,
        asked: Box<GroupCall>,
    ) -> Result<Write, Box<GroupCall>> {
        let Request::Commit(CommitRequest { within: Some(within), .. }) = &asked.request else {
            return Err(asked);
        };
        let Within { id, producer, epoch, raises_epoch, .. } = within.clone();
        let (id, content) = (TransactionalId(id), Content::Offsets(asked));
        Ok(Write { call, id, producer, epoch, raises_epoch, content })
    }

    pub(super) fn partitions(&self) -> Vec<TopicPartition> {
        match &self.content {
            Content::Batches(batches) => batches.iter().map(|one| one.partition).collect(),
            Content::Offsets(asked) => vec![asked.partition],
        }
    }

    pub(super) fn is_to(&self, partition: TopicPartition) -> bool {
        match &self.content {
            Content::Batches(batches) => batches.iter().any(|one| one.partition == partition),
            Content::Offsets(asked) => asked.partition == partition,
        }
    }

    /// Bytes that it holds.
    pub(super) fn weight(&self) -> usize {
        let content = match &self.content {
            Content::Batches(all) => {
                all.iter().map(|one| size_of::<Append>() + one.batch.len()).sum()
            }
            Content::Offsets(asked) => asked.request.weight(),
        };
        size_of::<Write>() + content
    }

    /// Passes it on with the verification of each partition. Refused batches go to their logs too,
    /// which note the sequences that must not be overtaken.
    pub(super) fn release(
        self,
        mut verifications: impl Iterator<Item = Verification>,
        writers: &mut Writers<'_>,
        cx: &mut Context<'_>,
    ) {
        let mut next = || verifications.next().expect("each partition has a verification");
        match self.content {
            Content::Batches(mut batches) => {
                for batch in &mut batches {
                    batch.decided.verification = match next() {
                        // Older clients do not retry a produce with this error.
                        Verification::Failed(Unverified::Concurrent) if !self.raises_epoch => {
                            Verification::PutOff
                        }
                        verification => verification,
                    };
                }
                writers.partitions.on_call(self.call, Call::Append(batches), cx);
            }
            Content::Offsets(asked) => commit(self.call, *asked, next(), writers, cx),
        }
    }
}

fn commit(
    call: OwnerCall,
    GroupCall { partition, image, mut request }: GroupCall,
    verification: Verification,
    writers: &mut Writers<'_>,
    cx: &mut Context<'_>,
) {
    let guard = match verification {
        _ if leading(partition, writers.partitions).is_none() => Err(GroupError::NotCoordinator),
        Verification::Unasked => Ok(None),
        Verification::Passed(guard) => Ok(Some(guard)),
        // The client would take the transaction coordinator's own error for the group's.
        Verification::PutOff => Err(GroupError::CoordinatorNotAvailable),
        Verification::Failed(why) => Err(GroupError::Unverified(why)),
    };
    match (guard, &mut request) {
        (Ok(guard), Request::Commit(CommitRequest { within: Some(within), .. })) => {
            within.guard = guard;
            writers.groups.on_request(call, (partition, image), request, writers.partitions, cx);
        }
        (Ok(_), other) => panic!("{other:?} was verified"),
        (Err(error), _) => cx.send(call.from, Message::Answer(call.id, Answer::Group(Err(error)))),
    }
}
