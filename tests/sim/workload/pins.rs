//! An operator who pins topics to cores and unpins them, also in quick succession.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::io::request::{MetadataError, Request};
use corelog_core::metadata::command::{AlterConfigs, Alteration, Configured, Mode};
use corelog_core::metadata::image::PINNED_CORES;
use corelog_core::metadata::{Command, Outcome};

use super::topics::excused;
use super::{Asking, Setting, Wish, Workload};
use crate::sim::model::{Check, Model};
use crate::sim::rng::Rng;

/// The operator.
#[derive(Debug)]
pub(super) struct Pinner {
    rng: Rng,
    /// One request in so many changes a pin; 0 is none.
    odds: u64,
    /// Whether the next request does so too.
    is_hasty: bool,
}

/// A value of `pinned.cores` for a broker with at most four shards; `None` deletes the config.
pub(crate) fn draw_pin(rng: &mut Rng) -> Option<String> {
    let lists = ["0", "0", "1", "1", "2", "0-1", "1,3", "0-3", "9", ""];
    (!rng.one_in(3)).then(|| rng.pick(&lists).to_owned())
}

impl Pinner {
    pub(super) fn new(mut rng: Rng) -> Pinner {
        Pinner { odds: rng.pick(&[0, 0, 10, 40, 150]), rng, is_hasty: false }
    }

    pub(super) fn has_turn(&mut self) -> bool {
        std::mem::take(&mut self.is_hasty) || self.rng.one_in(self.odds)
    }
}

impl Workload {
    /// Changes the pin of any topic, internal ones included.
    pub(super) fn pin(&mut self, setting: Setting) -> Option<Asking> {
        let (topics, rng) = (Vec::from_iter(self.groups.image.topics()), &mut self.pinner.rng);
        let topic = (!topics.is_empty()).then(|| rng.pick(&topics))?;
        let mut to = BTreeMap::clone(&topic.configs);
        match draw_pin(rng) {
            Some(cores) => to.insert(PINNED_CORES.to_owned(), cores),
            None => to.remove(PINNED_CORES),
        };
        self.pinner.is_hasty = rng.one_in(3);
        let (of, from) = (Configured::Topic(topic.name.clone()), topic.configs.clone());
        let alterations = vec![Alteration { of, from, to: Arc::new(to) }];
        let command = AlterConfigs { alterations, mode: Mode::Apply, max_groups: 0 };
        Some(self.ask(setting, Request::Metadata(Command::AlterConfigs(command)), Wish::Pin))
    }
}

/// A change of a pin is answered. The topic may be gone, or have other configs by now.
pub(super) fn pinned(model: &mut Model, result: &Result<Outcome, MetadataError>) -> Check {
    if result.is_ok() { Ok(()) } else { excused(model, result) }
}
