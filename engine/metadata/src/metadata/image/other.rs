//! Replays a record as its row of the table says.

use std::sync::Arc;

use crate::metadata::image::{Image, ReplayError, Topic};
use crate::metadata::record::table::Action;
use crate::metadata::record::{AnyRecord, Value};

impl Image {
    /// Whether a metadata transaction has begun and not ended (KIP-868).
    #[must_use]
    pub fn is_in_transaction(&self) -> bool {
        self.before_transaction.is_some()
    }

    pub(super) fn replay_other(&mut self, record: &AnyRecord) -> Result<(), ReplayError> {
        match record.of.action {
            Action::Keep => self.kept.keep(record),
            Action::Forget(key) => self.kept.forget(key, record),
            Action::Fence(is_fenced) => self.kept.fence(record, is_fenced)?,
            Action::ChangeRegistration => self.kept.change_registration(record)?,
            Action::ClearEligibleLeaders => {
                self.clear_eligible_leaders(record.get("topic_name"))?
            }
            Action::Begin if self.before_transaction.is_some() => {
                return Err(ReplayError::Transaction);
            }
            Action::Begin => self.before_transaction = Some(Arc::new(self.clone())),
            Action::End => _ = self.end_transaction()?,
            Action::Abort => *self = Image { version: self.version, ..self.end_transaction()? },
            Action::Nothing => {}
            Action::Apply => panic!("a record of the type {} has a variant", record.name()),
        }
        Ok(())
    }

    /// The image of before it.
    fn end_transaction(&mut self) -> Result<Image, ReplayError> {
        self.before_transaction.take().map(Arc::unwrap_or_clone).ok_or(ReplayError::Transaction)
    }

    /// Of all topics, unless one is named.
    fn clear_eligible_leaders(&mut self, topic: &Value) -> Result<(), ReplayError> {
        let ids = match topic {
            Value::Text(name) if !name.is_empty() => {
                let unknown = || ReplayError::UnknownTopicName(name.clone());
                vec![self.topic(name).ok_or_else(unknown)?.id]
            }
            _ => self.topics().map(|topic| topic.id).collect(),
        };
        for id in ids {
            self.topic_mut(id).into_iter().for_each(Topic::clear_eligible_leaders);
        }
        Ok(())
    }
}
