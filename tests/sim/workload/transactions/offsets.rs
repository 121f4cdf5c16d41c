//! Offsets that are committed within transactions, for a group of each writer: the number of the
//! transaction. Those of the last committed one count.

use std::sync::Arc;

use corelog_core::group::name::{Generation, GroupId, MemberId};
use corelog_core::group::request::{
    CommitOffset, CommitRequest, FetchRequest, GroupError, Reply, Request as Question, Within,
};
use corelog_core::id::Offset;
use corelog_core::io::request::Request;

use super::Asked;
use crate::sim::model::{Check, Model, TopicState};
use crate::sim::workload::{Asking, Setting, Wish, Workload};

/// The groups of writers have these numbers and higher ones.
const GROUPS: usize = 100;
const TOPIC: &str = "read-in-transactions";

fn group(who: usize) -> GroupId {
    GroupId(format!("offsets-of-writer-{who}").into())
}

impl Workload {
    /// The partition of offsets that a writer's transactions have to do with, if there is any.
    pub(super) fn offsets_partition(&self, who: usize) -> Option<(Arc<str>, i32)> {
        let (topic, index) = self.groups.place(GROUPS + who)?;
        let topic = self.groups.image.topic_by_id(topic)?;
        Some((topic.name.clone(), index.0 as i32))
    }

    /// Commits the offset of an open transaction.
    pub(super) fn commit_offset(
        &mut self,
        setting: Setting,
        asked: Asked,
        number: usize,
        raises_epoch: bool,
    ) -> Option<Asking> {
        let (producer, epoch) = self.transactions.writers[asked.who].identity()?;
        let id = self.transactions.writers[asked.who].id().0;
        let request = CommitRequest {
            group: group(asked.who),
            member: MemberId::default(),
            instance: None,
            generation: Generation(-1),
            retention_ms: None,
            knows_not_found: true,
            within: Some(Within { id, producer, epoch, raises_epoch, guard: None }),
            offsets: vec![CommitOffset {
                topic: TOPIC.into(),
                topic_id: None,
                partition: 0,
                offset: Offset(number as i64),
                epoch: None,
                metadata: "".into(),
            }],
        };
        let request = self.groups.call(GROUPS + asked.who, Question::Commit(request))?;
        Some(self.ask(setting, request, Wish::TransactionOffset(asked)))
    }

    /// A commit of an offset is answered.
    pub(in crate::sim::workload) fn offset_committed(
        &mut self,
        asked: Asked,
        answer: &Result<Reply, GroupError>,
    ) -> Check {
        let is_taken = matches!(answer, Ok(Reply::Commit(Ok(each))) if each[..] == [Ok(())]);
        let transactions = &mut self.transactions;
        if let Some(number) = transactions.writers[asked.who].committed_offset(asked, is_taken) {
            transactions.outcomes.has_offset(number, asked.who);
        }
        Ok(())
    }

    /// Asks for the offset of each writer, if there is a topic for groups.
    pub(crate) fn offsets_of_writers(&self, model: &Model) -> Vec<(usize, Request)> {
        let state = |id| model.topics.get(&id).map(|topic| topic.state);
        if self.groups.place(GROUPS).and_then(|(id, _)| state(id)) != Some(TopicState::Live) {
            return Vec::new();
        }
        let question = |who: usize| {
            let topics = Some(vec![(Arc::from(TOPIC), vec![0])]);
            let fetch = FetchRequest { group: group(who), member: None, stable: true, topics };
            Some((who, self.groups.call(GROUPS + who, Question::Fetch(fetch))?))
        };
        (0..self.transactions.writers.len()).filter_map(question).collect()
    }

    /// With nothing in flight, that is the offset that counts. `None` if that is still open.
    pub(crate) fn check_offset(
        &self,
        who: usize,
        answer: &Result<Reply, GroupError>,
    ) -> Option<Check> {
        let Ok(Reply::Fetch(Ok(topics))) = answer else { return None };
        let topic = topics.first().filter(|topic| topic.unstable.is_empty())?;
        let found = topic.partitions.first()?.1.as_ref().map(|found| found.offset.0 as usize);
        Some(self.transactions.outcomes.check_offset(who, found))
    }
}
