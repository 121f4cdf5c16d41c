//! As owner: describing logs and their producers.

use crate::id::TopicPartition;
use crate::io::context::Context;
use crate::io::message::{Answer, Message, OwnerCall};
use crate::partition::Partitions;

impl Partitions {
    pub(super) fn describe_call(
        &mut self,
        call: OwnerCall,
        parts: &[TopicPartition],
        cx: &mut Context<'_>,
    ) {
        let described = parts.iter().map(|partition| {
            let slot = self.slot(*partition).ok_or_else(|| self.why_missing(*partition))?;
            self.storage.describe(slot, cx.now)
        });
        let described = described.collect();
        cx.send(call.from, Message::Answer(call.id, Answer::Describe(described)));
    }

    pub(super) fn producers_call(
        &mut self,
        call: OwnerCall,
        partition: TopicPartition,
        cx: &mut Context<'_>,
    ) {
        let log = self.log(partition, None).and_then(|(slot, _)| self.storage.log(slot));
        let producers = log.map(|log| log.producers().iter().collect());
        cx.send(call.from, Message::Answer(call.id, Answer::Producers(producers)));
    }
}
