//! Keeps the ids of lost records from other schemas: clients' records still have those ids.

use super::State;

/// Above the ids that an import is expected to bring. Each record takes at most one new id, so no
/// other id exceeds this number plus its record's offset, however many losses came before.
const IMPORTED_IDS: i64 = 1_000_000_000;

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

    /// The id of a context's next schema, unless all are used.
    pub(crate) fn next_id(&self, context: &str) -> Option<i32> {
        self.highest_id(context).max(self.highest_lost_id).checked_add(1)
    }
}
