//! The coordinators of groups, one for each partition of `__consumer_offsets`.

use std::sync::Arc;

use crate::coordinate::{Coordinator, NewBatch, Output, Place, Refusal};
use crate::group::coordinator as group;
use crate::group::coordinator::{BatchNumber, GroupCoordinator};
use crate::group::record::Record;
use crate::group::request::{Asker, GroupError, Request};
use crate::group::settings::GroupSettings;
use crate::id::{Instant, Now, Offset, ProducerId};
use crate::io::effect::Notice;
use crate::io::job::{Finished, Job};
use crate::io::message::Answer;
use crate::io::request::AppendError;
use crate::io::share_state::StateResult;
use crate::metadata::Image;
use crate::record::{BatchHeader, TransactionEnd};
use crate::share::ShareKey;

impl Coordinator for GroupCoordinator {
    type Settings = GroupSettings;
    type Request = Request;

    const ACTS_ALONE: bool = false;

    fn new(settings: &GroupSettings, _: Place) -> GroupCoordinator {
        GroupCoordinator::new(settings.clone())
    }

    fn weight(request: &Request) -> usize {
        request.weight()
    }

    fn refuse(refusal: Refusal) -> Answer {
        Answer::Group(Err(match refusal {
            Refusal::NotHere => GroupError::NotCoordinator,
            Refusal::Loading => GroupError::LoadInProgress,
            Refusal::TimedOut => GroupError::CoordinatorNotAvailable,
        }))
    }

    fn learn(&mut self, image: &Arc<Image>) {
        self.learn(image);
    }

    fn topics_deleted(&mut self, now: Now) {
        self.topics_deleted(now);
    }

    fn replay(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        batch: &BatchHeader,
        now: Now,
    ) -> Result<(), String> {
        let read = Record::decode(key, value).map_err(|error| error.to_string())?;
        let within = batch.is_transactional().then_some(batch.producer_id);
        read.into_iter().for_each(|record| self.replay(record, within, now));
        Ok(())
    }

    fn transaction_ended(&mut self, producer: ProducerId, end: TransactionEnd, now: Now) -> Output {
        self.transaction_ended(producer, end, now);
        Output::default()
    }

    fn skipped(&mut self, _: Offset) {
        self.skipped();
    }

    fn loaded(&mut self, now: Now) -> Output {
        self.loaded(now).into()
    }

    fn request(&mut self, now: Now, asker: Asker, request: Request) -> Output {
        self.request(now, asker, request).into()
    }

    fn drop_requests(&mut self, last: Asker) {
        self.drop_requests(last);
    }

    #[cfg(test)]
    fn requests_behind_batches(&self) -> usize {
        self.requests_behind_batches()
    }

    fn durable(&mut self, now: Now, number: BatchNumber) -> Output {
        self.durable(now, number).into()
    }

    fn failed(&mut self, now: Now, number: BatchNumber, error: &AppendError) -> Output {
        self.failed(now, number, why(error)).into()
    }

    fn finished(&mut self, now: Now, finished: Finished) -> Output {
        match finished {
            Finished::Matched(matched) => self.matched(now, matched).into(),
            Finished::Assigned(assigned) => self.tasks_assigned(now, *assigned).into(),
            _ => Output::default(),
        }
    }

    fn persisted(&mut self, now: Now, key: ShareKey, result: StateResult) -> Output {
        self.persisted(now, key, result).into()
    }

    fn tick(&mut self, now: Now) -> Output {
        self.tick(now).into()
    }

    fn next_deadline(&self) -> Option<Instant> {
        self.next_deadline()
    }

    fn check_all(&self) {
        self.check_all();
    }
}

impl From<group::Output> for Output {
    fn from(output: group::Output) -> Output {
        let group::Output {
            batch,
            replies,
            rebalances,
            lookups,
            assignments,
            within,
            limits,
            persists,
        } = output;
        let assignments = assignments.into_iter().map(|job| Job::Assign(Box::new(job)));
        let answer = |(asker, reply)| (asker, Answer::Group(Ok(reply)));
        let rebalanced = |(group, rebalance)| Notice::Rebalanced(group, Box::new(rebalance));
        let stored = |records: Vec<Record>| records.iter().map(Record::encode).collect();
        Output {
            answers: replies.into_iter().map(answer).collect(),
            batch: batch.map(|(number, records)| NewBatch {
                number,
                records: stored(records),
                within,
            }),
            jobs: lookups.into_iter().map(Job::Match).chain(assignments).collect(),
            limits,
            persists,
            notices: rebalances.into_iter().map(rebalanced).collect(),
            ..Output::default()
        }
    }
}

/// Kafka's errors of writes, as clients of groups are told them
/// (`CoordinatorOperationExceptionHelper`).
fn why(error: &AppendError) -> GroupError {
    match error {
        AppendError::UnknownPartition
        | AppendError::Moved
        | AppendError::NotLeader
        | AppendError::Offline => GroupError::NotCoordinator,
        AppendError::Busy
        | AppendError::DiskFull
        | AppendError::NotEnoughReplicas
        | AppendError::NotEnoughReplicasAfterAppend
        | AppendError::TimedOut
        | AppendError::Undecided
        | AppendError::TooManyProducers
        | AppendError::Unconfirmed => GroupError::CoordinatorNotAvailable,
        AppendError::TooLarge { .. }
        | AppendError::CoordinatorFenced
        | AppendError::Misplaced { .. }
        | AppendError::Conflict { .. }
        | AppendError::Mirror(_)
        | AppendError::Unchecked
        | AppendError::NotRecompressed
        | AppendError::OutOfOrder { .. } => GroupError::Unknown,
        AppendError::Unverified(why) => GroupError::Unverified(*why),
        AppendError::NotInTransaction => GroupError::NotInTransaction,
        AppendError::Fenced { .. } => GroupError::ProducerFenced,
    }
}
