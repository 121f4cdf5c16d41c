//! Mirrored topics, one after the other. Each is sealed after some requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::id::{PartitionIndex, TopicId, TopicPartition};
use corelog_core::io::request::Request;
use corelog_core::metadata::command::{AlterConfigs, Alteration, Configured, Mode};
use corelog_core::metadata::{Command, Image};
use corelog_core::mirror::NAME;

use super::{Answer, Asking, Setting, Wish, Workload, deadline};
use crate::sim::mirror::{Mirror, MirrorPath, draw_configs};
use crate::sim::model::{Model, Topic, TopicState};
use crate::sim::rng::Rng;

/// A mirrored topic must ignore this config. A sealed one would lose records by it.
const CACHING: &str = "write.caching";

/// The requests to a topic from its seal on.
const AFTER_SEAL: u64 = 10;

/// The mirror workload.
#[derive(Debug)]
pub(crate) struct Mirrors {
    pub(crate) all: Vec<Mirror>,
    pub(crate) reached: Vec<MirrorPath>,
    /// The requests that the last topic still gets.
    left: u64,
    rng: Rng,
}

impl Mirrors {
    pub(crate) fn new(seed: u64) -> Mirrors {
        Mirrors { all: Vec::new(), reached: Vec::new(), left: 0, rng: Rng::stream(seed, "mirrors") }
    }

    pub(super) fn has_turn(&mut self) -> bool {
        self.rng.one_in(2)
    }

    /// The request that seals a topic, unless the topic is sealed.
    pub(crate) fn seal(&mut self, index: usize, image: &Image) -> Option<Request> {
        let topic = image.topic_by_id(self.all[index].partition.topic)?;
        let mut to = BTreeMap::clone(&topic.configs);
        to.remove(NAME)?;
        to.remove(CACHING);
        self.all[index].seal();
        let (of, from) = (Configured::Topic(topic.name.clone()), topic.configs.clone());
        let alterations = vec![Alteration { of, from, to: Arc::new(to) }];
        let command = AlterConfigs { alterations, mode: Mode::Apply, max_groups: 0 };
        Some(Request::Metadata(Command::AlterConfigs(command)))
    }

    /// Checks a response. Returns whether the topic is verified.
    pub(crate) fn on_answer(&mut self, index: usize, answer: Answer) -> Result<bool, String> {
        let path = self.all[index].on_answer(answer)?;
        self.reached.extend(path);
        Ok(path.is_some_and(MirrorPath::is_final))
    }
}

impl Workload {
    pub(crate) fn mirrors(&mut self) -> &mut Mirrors {
        self.mirrors.as_mut().expect("the run has mirrors")
    }

    pub(super) fn work_on_mirror(&mut self, model: &mut Model, setting: Setting) -> Option<Asking> {
        let is_busy = self.open.values().any(|open| matches!(open.wish, Wish::Mirror(_)));
        let mirrors = self.mirrors.as_mut().filter(|_| !is_busy)?;
        let state = mirrors.all.last().map(|last| model.state(last.partition));
        if mirrors.left == 0 || state == Some(TopicState::Gone) {
            return Some(self.create_mirror(model, setting));
        } else if state != Some(TopicState::Live) {
            return None;
        }
        mirrors.left -= 1;
        let (index, is_due) = (mirrors.all.len() - 1, mirrors.left < AFTER_SEAL);
        let seal = is_due.then(|| mirrors.seal(index, &self.groups.image)).flatten();
        let deadline = deadline(setting.now, 1_000);
        let request = seal.unwrap_or_else(|| mirrors.all[index].next(setting.wall, deadline));
        Some(self.ask(setting, request, Wish::Mirror(index)))
    }

    fn create_mirror(&mut self, model: &mut Model, setting: Setting) -> Asking {
        let Mirrors { all, left, rng, .. } = self.mirrors();
        let (id, is_compacted) = (TopicId(rng.id()), rng.one_in(2));
        let mut configs = draw_configs(is_compacted, rng);
        configs.insert(CACHING.to_owned(), rng.one_in(2).to_string());
        let partition = TopicPartition { topic: id, index: PartitionIndex(0) };
        all.push(Mirror::new(partition, &configs, rng.bits()));
        *left = AFTER_SEAL + rng.spread(2..=100);
        let topic = Topic::apart(format!("mirrored-{}", all.len()), 1);
        let configs = configs.into_iter().map(|(name, value)| (name, Some(value))).collect();
        self.make(model, setting, id, topic, configs)
    }
}
