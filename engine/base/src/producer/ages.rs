//! Producers in the order in which they wrote last, and which of them may be forgotten.

use std::collections::BTreeSet;

use crate::id::{Offset, ProducerId};

/// By the offset of their last record or marker.
#[derive(Clone, Debug, Default)]
pub(super) struct Ages {
    all: BTreeSet<(Offset, ProducerId)>,
    /// Those without an open transaction.
    free: BTreeSet<(Offset, ProducerId)>,
}

impl Ages {
    /// A producer has written there last; `is_open` says whether it has an open transaction.
    pub(super) fn insert(&mut self, last: Offset, id: ProducerId, is_open: bool) {
        self.all.insert((last, id));
        if !is_open {
            self.free.insert((last, id));
        }
    }

    /// It has not any more.
    pub(super) fn remove(&mut self, last: Offset, id: ProducerId) {
        self.all.remove(&(last, id));
        self.free.remove(&(last, id));
    }

    /// The one that wrote longest ago of those that may be forgotten.
    pub(super) fn oldest_free(&self) -> Option<ProducerId> {
        self.free.first().map(|(_, id)| *id)
    }

    /// Those that have written from `end` on.
    pub(super) fn since(&self, end: Offset) -> impl Iterator<Item = ProducerId> {
        self.all.range((end, ProducerId(i64::MIN))..).map(|(_, id)| *id)
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    /// Whether a producer that wrote last at `last` may be forgotten; `None` if it is not listed.
    pub(super) fn is_free(&self, last: Offset, id: ProducerId) -> Option<bool> {
        self.all.contains(&(last, id)).then(|| self.free.contains(&(last, id)))
    }
}
