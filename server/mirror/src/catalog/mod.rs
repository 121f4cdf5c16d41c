//! All mirrors as one node's metadata have them. The broker and the copier's process each keep a
//! catalog, and apply the same changes. No I/O.

mod change;
mod status;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_config::mirror::{Mirror, State, check_name};

use crate::assignment::Assignment;
use crate::report::{Answer, Check, Problem};
pub use change::{Change, Node};
use change::{Entry, Settings, TopicState};

/// The mirrors, their topics, and a node's part in them.
#[derive(Default)]
pub struct Catalog {
    node: i32,
    settings: Settings,
    mirrors: BTreeMap<String, Result<Mirror, String>>,
    /// For each name that a config or a topic has. Only a change makes a new `Arc`.
    assignments: BTreeMap<String, Arc<Assignment>>,
}

/// Whether a mirror needs the copier. A sealed mirror does until its topics are sealed too.
#[must_use]
pub fn has_work(assignment: &Assignment) -> bool {
    assignment.mirror.state != State::Sealed || !assignment.topics.is_empty()
}

impl Catalog {
    /// A catalog without mirrors.
    #[must_use]
    pub fn new(node: i32) -> Catalog {
        Catalog { node, ..Catalog::default() }
    }

    /// Applies the next change.
    pub fn apply(&mut self, change: Change) {
        for (mirror, topic) in change.removed {
            let own = Arc::make_mut(self.entry(&mirror));
            let is_known =
                own.topics.remove(&topic).is_some() || own.sealed.remove(&topic).is_some();
            assert!(is_known, "mirror {mirror} had the topic {topic}");
        }
        for Entry { mirror, topic, state } in change.added {
            let own = Arc::make_mut(self.entry(&mirror));
            match state {
                TopicState::Mirrored(state) => _ = own.topics.insert(topic, state),
                TopicState::Sealed(seal) => _ = own.sealed.insert(topic, seal),
            }
        }
        if let Some(settings) = change.settings {
            self.configure(settings);
        }
        self.assignments.retain(|name, own| {
            self.mirrors.contains_key(name) || !own.topics.is_empty() || !own.sealed.is_empty()
        });
    }

    fn configure(&mut self, settings: Settings) {
        let mirrors = Mirror::all(&settings.configs);
        for (name, mirror) in &mirrors {
            let (own, mirror) = (self.entry(name), mirror.clone().unwrap_or_default());
            if own.mirror != mirror || own.is_syncing != settings.is_syncing {
                let own = Arc::make_mut(own);
                (own.mirror, own.is_syncing) = (mirror, settings.is_syncing);
            }
        }
        (self.mirrors, self.settings) = (mirrors, settings);
    }

    fn entry(&mut self, mirror: &str) -> &mut Arc<Assignment> {
        let new = || Arc::new(Assignment { node: self.node, ..Assignment::default() });
        self.assignments.entry(mirror.to_owned()).or_insert_with(new)
    }

    /// A mirror that exists, with valid configs.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Arc<Assignment>> {
        self.mirrors.get(name)?.as_ref().ok().and(self.assignments.get(name))
    }

    /// All such mirrors.
    pub fn valid(&self) -> impl Iterator<Item = &Arc<Assignment>> {
        self.mirrors.keys().filter_map(|name| self.get(name))
    }

    /// Whether any mirror needs the copier.
    #[must_use]
    pub fn has_work(&self) -> bool {
        self.valid().any(|one| has_work(one))
    }

    /// Whether the topic of the group coordinators is needed and missing.
    #[must_use]
    pub fn lacks_coordinator(&self) -> bool {
        self.settings.lacks_coordinator && self.has_work()
    }

    /// The answer to a round of a mirror for which no sync runs here.
    #[must_use]
    pub fn without_round(&self, name: &str) -> Answer {
        match self.get(name) {
            Some(own) if own.is_syncing && own.mirror.state != State::Active => {
                Answer::Synced(Vec::new())
            }
            _ => Answer::NotSyncing,
        }
    }

    /// The mirror after a check's changes, and what is stored of it. Topics that name a missing or
    /// invalid mirror count as the proposed one's.
    pub fn proposed(&self, check: Check) -> Result<(Mirror, Option<Arc<Assignment>>), Problem> {
        let invalid = |why| Problem::fault("invalid", why, "correct the mirror's settings");
        check_name(&check.mirror).map_err(invalid)?;
        let mut configs = self.settings.configs.clone();
        for (name, value) in check.changes {
            match value {
                Some(value) => configs.insert(name, value),
                None => configs.remove(&name),
            };
        }
        let mirror = Mirror::all(&configs).remove(&check.mirror);
        let mirror = mirror.unwrap_or_else(|| Err("the mirror has no source".to_owned()));
        let mirror = mirror.map_err(invalid)?;
        let stored = self.get(&check.mirror).cloned().or_else(|| {
            let own = self.assignments.get(&check.mirror).filter(|own| !own.topics.is_empty())?;
            Some(Arc::new(Assignment { mirror: mirror.clone(), ..Assignment::clone(own) }))
        });
        Ok((mirror, stored))
    }
}
