//! The replicas that have lately passed from a live ISR into the ELR, as every voter replays it.
//!
//! A leader that nobody can fetch from may shrink its ISR before its links are reported. Such a
//! replica can still take over: it has all committed records, and needs no comparison of the logs
//! while its broker keeps the same registration.

use std::collections::BTreeMap;

use crate::id::{BrokerEpoch, Timestamp, TopicPartition};
use crate::metadata::record::BrokerId;
use crate::metadata::{Image, Record};

/// Milliseconds for which a shrink counts. A takeover drops the `acks=1` records that were written
/// since the links broke.
const RECENT_MS: i64 = 60_000;

/// Each such replica's broker epoch, and the time of its removal from the ISR.
#[derive(Debug, Default)]
pub struct Shrinks {
    removed: BTreeMap<(TopicPartition, BrokerId), (BrokerEpoch, Timestamp)>,
    swept_at: Option<Timestamp>,
}

fn is_recent(at: Timestamp, now: Timestamp) -> bool {
    (-RECENT_MS..RECENT_MS).contains(&now.ms_since(at))
}

impl Shrinks {
    /// Takes a committed record, and the image before it. Returns whether it is such a shrink.
    pub(crate) fn note(&mut self, image: &Image, record: &Record, at: Timestamp) -> bool {
        let Record::PartitionChange(change) = record else { return false };
        if self.swept_at.is_none_or(|swept_at| !is_recent(swept_at, at)) {
            self.removed.retain(|_, (_, removed_at)| is_recent(*removed_at, at));
            self.swept_at = Some(at);
        }
        let Some([.., Some(elr), _]) = change.replicas.as_ref().map(|one| &one.lists) else {
            return false;
        };
        let partition = TopicPartition { topic: change.topic, index: change.index };
        let before = image.partition(partition).filter(|state| state.leader != BrokerId::NONE);
        let ids = before.iter().flat_map(|state| state.isr).filter(|id| elr.contains(id));
        let mut is_shrink = false;
        for broker in ids.filter_map(|id| image.broker(*id)).filter(|one| one.is_active()) {
            self.removed.insert((partition, broker.id), (broker.epoch, at));
            is_shrink = true;
        }
        is_shrink
    }

    /// Whether a broker has lately left a partition's ISR, under its present registration.
    pub(super) fn has_left(
        &self,
        (partition, id): (TopicPartition, BrokerId),
        image: &Image,
        now: Timestamp,
    ) -> bool {
        let both = self.removed.get(&(partition, id)).zip(image.broker(id));
        both.is_some_and(|((epoch, at), broker)| *epoch == broker.epoch && is_recent(*at, now))
    }
}
