//! The share coordinators, one for each partition of `__share_group_state`.

use std::sync::Arc;

use crate::coordinate::{Coordinator, NewBatch, Output, Place, Refusal};
use crate::group::coordinator::BatchNumber;
use crate::group::record::Stored;
use crate::group::request::Asker;
use crate::id::{Instant, Now, Offset};
use crate::io::effect::Notice;
use crate::io::message::Answer;
use crate::io::request::AppendError;
use crate::metadata::Image;
use crate::record::BatchHeader;
use crate::share::settings::StateSettings;
use crate::share::state::record::Record;
use crate::share::state::{Request, StateCoordinator, StateError, coordinator};

impl Coordinator for StateCoordinator {
    type Settings = StateSettings;
    type Request = Request;

    const ACTS_ALONE: bool = false;

    fn new(settings: &StateSettings, _: Place) -> StateCoordinator {
        StateCoordinator::new(*settings)
    }

    fn weight(request: &Request) -> usize {
        request.weight()
    }

    fn refuse(refusal: Refusal) -> Answer {
        Answer::ShareState(Err(match refusal {
            Refusal::NotHere => StateError::NotCoordinator,
            Refusal::Loading => StateError::LoadInProgress,
            Refusal::TimedOut => StateError::NotAvailable,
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
        _: Now,
    ) -> Result<(), String> {
        if let Some(record) = Record::decode(key, value).map_err(|error| error.to_string())? {
            self.replay(&record, (batch.base_offset, batch.next_offset()));
        }
        Ok(())
    }

    fn skipped(&mut self, last: Offset) {
        self.skipped(last);
    }

    fn loaded(&mut self, now: Now) -> Output {
        self.loaded(now).into()
    }

    fn request(&mut self, now: Now, asker: Asker, request: Request) -> Output {
        self.request(now, asker.0, request).into()
    }

    fn drop_requests(&mut self, last: Asker) {
        self.drop_requests(last.0);
    }

    #[cfg(test)]
    fn requests_behind_batches(&self) -> usize {
        self.requests_behind_batches()
    }

    fn durable(&mut self, _: Now, number: BatchNumber) -> Output {
        self.durable(number.0).into()
    }

    fn failed(&mut self, now: Now, number: BatchNumber, error: &AppendError) -> Output {
        self.failed(now, number.0, why(error)).into()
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

impl From<coordinator::Output> for Output {
    fn from(output: coordinator::Output) -> Output {
        let coordinator::Output { replies, batch, prune, limits, losses } = output;
        let notices = losses.into_iter().map(Notice::ShareLoss).collect();
        let batch = batch.map(|(number, records)| {
            let records = records.iter().map(Record::encode);
            let records = records.map(|(key, value)| Stored { key, value }).collect();
            NewBatch { number: BatchNumber(number), records, within: None }
        });
        let answers = replies.into_iter().map(|(to, reply)| (Asker(to), Answer::ShareState(reply)));
        Output { answers: answers.collect(), batch, prune, limits, notices, ..Output::default() }
    }
}

/// The error of the requests whose batch has failed.
fn why(error: &AppendError) -> StateError {
    match error {
        AppendError::UnknownPartition
        | AppendError::Moved
        | AppendError::NotLeader
        | AppendError::Offline => StateError::NotCoordinator,
        AppendError::TooLarge { .. } => StateError::Unknown,
        _ => StateError::NotAvailable,
    }
}
