//! Keeps the ids of lost records from other schemas: clients' records still have those ids.

use super::State;
use crate::record::{Leap, Raw, Record};
use crate::subject::DEFAULT_CONTEXT;

/// Above the ids that an import is expected to bring. Each record takes at most one new id, so no
/// other id exceeds this number plus its record's offset, however many losses came before.
const IMPORTED_IDS: i64 = 1_000_000_000;

/// The ids that a failover leaves to the mirror's source, which may even go on registering.
const LEAP_IDS: i32 = 1_000_000;

/// What the topic's configs say about failovers.
#[derive(Clone, Debug)]
pub(crate) struct Failovers {
    pub(crate) topic_id: String,
    /// Of this topic, and of those that it is a copy of.
    pub(crate) count: i32,
    /// Whether a failover has sealed this topic.
    pub(crate) is_failed_over: bool,
}

fn to_id(number: i64) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}

impl State {
    /// The operator has dropped damaged records below the offset `end`. They may have had any id
    /// in any context, also in one that no other record names.
    pub(crate) fn note_skipped(&mut self, end: i64, log_end: i64) {
        self.highest_lost_id = self.highest_lost_id.max(to_id(IMPORTED_IDS.saturating_add(end)));
        for context in self.contexts.values_mut() {
            // The ids of this context may have continued from an even higher import.
            let highest = i64::from(context.highest_id);
            if highest > IMPORTED_IDS.saturating_add(log_end) {
                context.highest_id = to_id(highest.saturating_add(end));
            }
        }
    }

    /// Takes over the used ids of an earlier load of the same topic, which may have lost its end.
    pub(crate) fn keep_ids_of(&mut self, earlier: &State) {
        self.highest_lost_id = self.highest_lost_id.max(earlier.highest_lost_id);
        for (name, context) in &earlier.contexts {
            self.reserve(name, context.highest_id);
        }
    }

    /// The batch that must precede a new id, if the log lacks the leap of a failover. Each such
    /// failover counts, since the source may have leapt in records that were not copied.
    pub(crate) fn leap(&self, failovers: &Failovers) -> Option<[Raw; 2]> {
        let (Failovers { topic_id, count, is_failed_over }, last) = (failovers, &self.last_leap);
        // The source's leap may have been copied ahead of its count.
        let is_due = *is_failed_over && (&last.topic_id, last.failovers) != (topic_id, *count);
        let leaps = count.saturating_sub(last.failovers).max(i32::from(is_due));
        if leaps == 0 {
            return None;
        }
        let distance = LEAP_IDS.saturating_mul(leaps);
        let raised = |id: i32| id.max(self.highest_lost_id).saturating_add(distance);
        let mut ids = self.highest_ids();
        ids.entry(DEFAULT_CONTEXT.to_owned()).or_default();
        ids.values_mut().for_each(|id| *id = raised(*id));
        let leap =
            Leap { topic_id: topic_id.clone(), failovers: *count, highest_lost_id: raised(0) };
        Some([Record::HighestIds(ids), Record::Leap(leap)].map(Record::into_raw))
    }

    /// The highest id that a record of this context may have.
    pub(crate) fn used_id(&self, context: &str) -> i32 {
        self.highest_id(context).max(self.highest_lost_id)
    }

    /// The id of a context's next schema, unless all are used.
    pub(crate) fn next_id(&self, context: &str) -> Option<i32> {
        self.used_id(context).checked_add(1)
    }
}
