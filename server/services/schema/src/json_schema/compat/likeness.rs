//! Hashes that are equal for subschemas that are written alike, also in different schemas.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use crate::json_schema::graph::{Argument, Graph, Id};

/// The levels of subschemas that count. A hash only suggests which pair to compare first.
const LEVELS: u8 = 6;

#[derive(Default)]
pub(super) struct Likeness(HashMap<(*const Graph, Id, u8), u64>);

impl Likeness {
    pub(super) fn of(&mut self, graph: &Graph, id: Id) -> u64 {
        self.down_to(graph, id, LEVELS)
    }

    /// Sums make the order of keywords, properties and members irrelevant.
    fn down_to(&mut self, graph: &Graph, id: Id, levels: u8) -> u64 {
        let Some(below) = levels.checked_sub(1) else { return 0 };
        let key = (std::ptr::from_ref(graph), graph.target(id), levels);
        if let Some(known) = self.0.get(&key) {
            return *known;
        }
        let mut inner = |id: &Id| self.down_to(graph, *id, below);
        let keywords = graph.nodes[key.1].keywords.iter().map(|(keyword, argument)| {
            let content = match argument {
                Argument::Value(value) => hash(value),
                Argument::One(id) => inner(id),
                Argument::List(ids) => sum(ids.iter().map(&mut inner)),
                Argument::Named(all) => sum(all.iter().map(|(name, id)| hash((name, inner(id))))),
            };
            hash((keyword, content))
        });
        let whole = sum(keywords);
        self.0.insert(key, whole);
        whole
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

fn sum(hashes: impl Iterator<Item = u64>) -> u64 {
    hashes.fold(0, u64::wrapping_add)
}
