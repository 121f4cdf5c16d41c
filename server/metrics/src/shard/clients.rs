//! A shard's counters by client id, for a bounded number of ids.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use crate::label::{OTHERS, shortened};
use crate::traffic::Counts;

/// Client ids that a shard tells apart.
const MOST: usize = 1_000;

/// Held by each connection with the id.
pub(super) type SharedCounts = Rc<RefCell<Counts>>;

#[derive(Default)]
pub(super) struct ClientCounters(BTreeMap<Arc<str>, SharedCounts>);

impl ClientCounters {
    /// The counters of an id. Those without a connection are forgotten when room is needed.
    pub(super) fn of(&mut self, id: &str) -> SharedCounts {
        let id = shortened(id);
        if let Some(known) = self.0.get(&*id) {
            return known.clone();
        }
        if self.0.len() >= MOST {
            self.0.retain(|_, counts| Rc::strong_count(counts) > 1);
        }
        let id = if self.0.len() < MOST { &*id } else { OTHERS };
        self.0.entry(id.into()).or_default().clone()
    }

    pub(super) fn all(&self) -> Vec<(Arc<str>, Counts)> {
        self.0.iter().map(|(id, counts)| (id.clone(), *counts.borrow())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_beyond_the_bound_share_counters_until_others_have_left() {
        let mut clients = ClientCounters::default();
        let mut held: Vec<_> = (0..2 * MOST).map(|id| clients.of(&id.to_string())).collect();
        assert_eq!(clients.all().len(), MOST + 1);
        assert!(Rc::ptr_eq(&held[MOST], &held[MOST + 1]));
        held.truncate(1);
        clients.of("new");
        assert!(clients.0.keys().map(|id| &**id).eq(["0", "new"]));
    }
}
