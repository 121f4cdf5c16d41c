//! An operator who turns tiering and its uploads on and off.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::id::TopicId;
use corelog_core::io::request::Request;
use corelog_core::metadata::Command;
use corelog_core::metadata::command::{AlterConfigs, Alteration, Configured, Mode};

use super::{Asking, Setting, Wish, Workload};
use crate::sim::model::{Model, Retention, Topic};
use crate::sim::tiers::plan::{draw_change, draw_configs};

impl Workload {
    /// In a run with tiered storage, adds its configs to most of the new topics that allow them.
    pub(super) fn add_tiers(
        &mut self,
        topic: &mut Topic,
        configs: &mut BTreeMap<String, Option<String>>,
    ) {
        let Some(rng) = &mut self.tiers else { return };
        // No leader has batches of another log's epochs, and so none uploads them.
        topic.copied = false;
        let is_mirrored = configs.contains_key(corelog_core::mirror::NAME);
        if topic.name.starts_with("__") || topic.compacted.is_some() || rng.one_in(5) {
            return;
        }
        if !is_mirrored {
            configs.remove("cleanup.policy");
        } else if configs["cleanup.policy"].as_deref() == Some("compact") {
            return;
        }
        let may_drop = !topic.apart && rng.one_in(4);
        if may_drop {
            topic.retention = Retention::Bytes(0);
        }
        let drawn = draw_configs(may_drop, rng).into_iter();
        configs.extend(drawn.map(|(name, value)| (name, Some(value))));
    }

    /// Asks for the topic that a restore loads, which takes copied batches as a mirrored one does.
    pub(crate) fn create_restored(
        &mut self,
        model: &mut Model,
        setting: Setting,
        id: TopicId,
    ) -> Asking {
        let configs = [(corelog_core::mirror::NAME, "restore"), ("cleanup.policy", "delete")];
        let configs = configs.map(|(name, value)| (name.to_owned(), Some(value.to_owned())));
        let topic = Topic::apart(format!("restored-{id}"), 1);
        self.make(model, setting, id, topic, configs.into())
    }

    /// Like a pin, the change is checked only for its errors.
    pub(super) fn change_tiers(&mut self, setting: Setting) -> Option<Asking> {
        let (topics, rng) = (Vec::from_iter(self.groups.image.topics()), self.tiers.as_mut()?);
        let topic = (!topics.is_empty()).then(|| rng.pick(&topics))?;
        let (name, value) = draw_change(&topic.configs, rng)?;
        let mut to = BTreeMap::clone(&topic.configs);
        to.insert(name.to_owned(), value.to_string());
        let (of, from) = (Configured::Topic(topic.name.clone()), topic.configs.clone());
        let alterations = vec![Alteration { of, from, to: Arc::new(to) }];
        let command = AlterConfigs { alterations, mode: Mode::Apply, max_groups: 0 };
        Some(self.ask(setting, Request::Metadata(Command::AlterConfigs(command)), Wish::Pin))
    }
}
