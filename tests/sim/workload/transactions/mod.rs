//! Transactions, on a topic of their own that nobody else writes: producers that begin, write, end,
//! retry, are replaced and go on all the same (`writer`), offsets that they commit with that
//! (`offsets`), and what readers of committed records may see of it (`outcome`). Some begin with
//! their epochs nearly used up (`past`).

mod offsets;
mod outcome;
mod past;
mod writer;

use std::sync::Arc;

use corelog_core::id::{Offset, PartitionIndex, TopicId, TopicPartition};
use corelog_core::io::request::{
    AppendError, Appended, Fetch, FetchPart, Request, TransactionCall,
};
use corelog_core::log::{Isolation, ReadError};
use corelog_core::transaction::request::{Reply, Request as Question, TransactionError};

use self::outcome::Outcomes;
pub(super) use self::writer::Asked;
use self::writer::Writer;
use super::topics::compaction;
use super::{Asking, Setting, Wish, Workload, deadline};
use crate::sim::model::{Check, Model, Read, Topic, TopicState};
use crate::sim::rng::Rng;

/// Partitions of either topic.
const PARTITIONS: u32 = 2;

/// Everyone who has to do with transactions.
#[derive(Debug)]
pub(crate) struct Transactions {
    /// Of a hundred requests, how many are about transactions.
    share: u64,
    state: Option<TopicId>,
    data: Option<TopicId>,
    writers: Vec<Writer>,
    /// How many writers are still to get a past, and how many pasts are on their way.
    pasts: usize,
    open_pasts: usize,
    outcomes: Outcomes,
    /// Where the reader of each partition is, and whether it waits.
    readers: [(i64, bool); PARTITIONS as usize],
}

impl Transactions {
    pub(super) fn new(rng: &mut Rng) -> Transactions {
        let (share, writers) = (rng.pick(&[0, 0, 5, 40, 95]), rng.within(1..=4) as usize);
        Transactions {
            share,
            state: None,
            data: None,
            writers: (0..writers).map(Writer::new).collect(),
            pasts: rng.pick(&[0, writers]),
            open_pasts: 0,
            outcomes: Outcomes::default(),
            readers: [(0, false); PARTITIONS as usize],
        }
    }

    /// The broker is gone, and with it every answer.
    pub(super) fn restart(&mut self) {
        self.writers.iter_mut().for_each(Writer::unanswered);
        self.open_pasts = 0;
        self.readers.iter_mut().for_each(|reader| reader.1 = false);
    }

    /// The partitions that transactions write to, if there are any.
    pub(crate) fn partitions(&self, model: &Model) -> Vec<TopicPartition> {
        let is_live =
            |id: &TopicId| model.topics.get(id).map(|t| t.state) == Some(TopicState::Live);
        let data = self.data.filter(is_live).into_iter();
        data.flat_map(|topic| (0..PARTITIONS).map(move |index| part(topic, index))).collect()
    }

    /// Takes out what a reader of committed records sees from `next` on; where it goes on.
    pub(crate) fn committed(&self, read: &Read, next: i64) -> Result<(Vec<u64>, i64), String> {
        self.outcomes.read(read, next)
    }

    /// Everything has been read, and nothing is open any more.
    pub(crate) fn check_all(&self, found: &[u64]) -> Check {
        self.outcomes.check_all(found)
    }
}

fn part(topic: TopicId, index: u32) -> TopicPartition {
    TopicPartition { topic, index: PartitionIndex(index) }
}

impl Workload {
    /// How many steps leave so many to others: a transaction takes dozens.
    pub(crate) fn with_transactions(&self, steps: u64) -> u64 {
        steps * 100 / (100 - self.transactions.share)
    }

    /// Whether it is the turn of transactions.
    pub(super) fn is_for_transactions(&mut self) -> bool {
        self.transactions.share > 0 && self.rng.below(100) < self.transactions.share
    }

    pub(super) fn transactions(&mut self, model: &mut Model, setting: Setting) -> Option<Asking> {
        let there = |id: Option<TopicId>| {
            let state = |id| model.topics.get(&id).map_or(TopicState::Gone, |topic| topic.state);
            id.map_or(TopicState::Gone, state)
        };
        let (state, data) = (there(self.transactions.state), there(self.transactions.data));
        if state == TopicState::Gone {
            let (id, asking) = self.make_topic(model, setting, "__transaction_state");
            self.transactions.state = Some(id);
            return Some(asking);
        }
        if data == TopicState::Gone {
            let (id, asking) = self.make_topic(model, setting, "written-in-transactions");
            self.transactions.data = Some(id);
            return Some(asking);
        }
        if (state, data) != (TopicState::Live, TopicState::Live) {
            return None;
        }
        if setting.bytes && !self.rng.one_in(5) {
            let is_early = self.transactions.pasts + self.transactions.open_pasts > 0;
            if is_early { self.write_past(setting) } else { self.write(setting) }
        } else {
            self.follow(setting)
        }
    }

    fn make_topic(&mut self, model: &mut Model, setting: Setting, name: &str) -> (TopicId, Asking) {
        let id = TopicId(self.rng.id());
        let mut topic = Topic::apart(name.to_owned(), PARTITIONS);
        // No key is written twice: compaction takes out what is aborted, and markers.
        let mut configs = compaction("compact", 1_000, &mut self.rng);
        if !name.starts_with("__") && self.rng.one_in(3) {
            configs.insert("write.caching".to_owned(), Some("true".to_owned()));
            topic.caching = true;
        }
        (id, self.make(model, setting, id, topic, configs))
    }

    /// Asks the coordinator of a writer.
    fn ask_coordinator(
        &mut self,
        setting: Setting,
        request: Question,
        asked: Asked,
    ) -> Option<Asking> {
        let partition = part(self.transactions.state?, asked.who as u32 % PARTITIONS);
        let call = TransactionCall { partition, image: self.groups.image.clone(), request };
        let request = Request::Transaction(Box::new(call));
        Some(self.ask(setting, request, Wish::Transaction(asked)))
    }

    /// A reader of committed records goes on.
    fn follow(&mut self, setting: Setting) -> Option<Asking> {
        let index = self.rng.below(u64::from(PARTITIONS)) as usize;
        let (next, waits) = &mut self.transactions.readers[index];
        if std::mem::replace(waits, true) {
            return None;
        }
        let partition = part(self.transactions.data?, index as u32);
        let max_bytes = self.rng.pick(&[1, 300, 1 << 20]);
        let (offset, epoch, last_epoch) = (Offset(*next), None, None);
        let parts = [FetchPart {
            partition,
            offset,
            max_bytes,
            epoch,
            last_epoch,
            log_start: Default::default(),
        }];
        let fetch = Fetch {
            isolation: Isolation::ReadCommitted,
            max_bytes: 1 << 20,
            min_bytes: self.rng.pick(&[0, 1]),
            deadline: deadline(setting.now, self.rng.pick(&[0, 500])),
            parts: Arc::new(parts),
            reader: Default::default(),
        };
        Some(self.ask(setting, Request::Fetch(fetch), Wish::Committed(index)))
    }

    pub(super) fn followed(&mut self, index: usize, result: &Result<Read, ReadError>) -> Check {
        let next = self.transactions.readers[index].0;
        let next = match result {
            Ok(read) => self.transactions.outcomes.read(read, next)?.1,
            Err(_) => next,
        };
        self.transactions.readers[index] = (next, false);
        Ok(())
    }

    pub(super) fn wrote(&mut self, asked: Asked, result: &Result<Appended, AppendError>) -> Check {
        let Transactions { writers, outcomes, .. } = &mut self.transactions;
        writers[asked.who].wrote(asked, result, outcomes)
    }

    pub(super) fn coordinated(
        &mut self,
        asked: Asked,
        answer: Result<Reply, TransactionError>,
        now: u64,
    ) -> Check {
        let Transactions { writers, outcomes, .. } = &mut self.transactions;
        writers[asked.who].told(asked, answer, now, outcomes)
    }
}
