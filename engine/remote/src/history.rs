//! A partition's history, and the pages in which the store has it. See docs/design/history.md.

mod resolve;
mod spill;
#[cfg(test)]
mod tests;

use corelog_base::id::TopicPartition;

pub use self::resolve::{Pages, Resolved, Unresolved, resolve, states};
use crate::keys::{self, Key};
pub use crate::manifest::changes::{
    Change, Generation, History, HistoryPage, Item, Kind, Retired, State, hull,
};
pub use crate::manifest::expiry::Deadline;

impl Item {
    /// `None` for any other key.
    #[must_use]
    pub fn of(key: &str) -> Option<Item> {
        match keys::parse(key)? {
            Key::Object(_, name) => Some(Item { name, kind: Kind::Object }),
            Key::Page(_, name) => Some(Item { name, kind: Kind::Page }),
            Key::History(_, name) => Some(Item { name, kind: Kind::History }),
            _ => None,
        }
    }

    /// Its key in this partition.
    #[must_use]
    pub fn key(self, partition: TopicPartition) -> String {
        match self.kind {
            Kind::Object => keys::object(partition, self.name),
            Kind::Page => keys::page(partition, self.name),
            Kind::History => keys::history(partition, self.name),
        }
    }
}
