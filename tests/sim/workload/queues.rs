//! Share-partitions on a few of the clients' partitions, and the topic of their state.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::id::{TopicId, TopicPartition};
use corelog_core::io::request::Request;
use corelog_core::metadata::Command;
use corelog_core::metadata::command::{AlterConfigs, Alteration, Configured, Mode};
use corelog_core::metadata::name::SHARE_GROUP_STATE;
use corelog_core::share::ShareKey;

use super::{Asking, Setting, Wish, Workload, deadline};
use crate::sim::model::{Model, Topic, TopicState};
use crate::sim::queue::{Queue, QueuePlan, Turn, WORKERS};
use crate::sim::rng::Rng;

const GROUP: &str = "workers";

/// The workers get the records of all transactions, so the checks excuse no skipped record.
fn configure(plan: &QueuePlan) -> Request {
    let all = plan.backoff_configs().iter().chain(&[("share.isolation.level", "read_uncommitted")]);
    let to = BTreeMap::from_iter(all.map(|&(name, value)| (name.to_owned(), value.to_owned())));
    let (of, from) = (Configured::Group(GROUP.into()), Arc::default());
    let alterations = vec![Alteration { of, from, to: Arc::new(to) }];
    let command = AlterConfigs { alterations, mode: Mode::Apply, max_groups: 1 };
    Request::Metadata(Command::AlterConfigs(command))
}

/// The share workload.
#[derive(Debug)]
pub(crate) struct Queues {
    pub(crate) plan: QueuePlan,
    pub(crate) all: BTreeMap<TopicPartition, Queue>,
    state_topic: Option<TopicId>,
    rng: Rng,
}

impl Queues {
    pub(crate) fn new(seed: u64) -> Queues {
        let mut rng = Rng::stream(seed, "queues");
        let mut plan = QueuePlan::draw(&mut rng).with_backoff_for(seed);
        plan.settings.state.prune_interval_ms = 2_000;
        plan.settings.state.cold_snapshot_interval_ms = 5_000;
        Queues { plan, all: BTreeMap::new(), state_topic: None, rng }
    }

    pub(super) fn has_turn(&mut self) -> bool {
        self.rng.one_in(3)
    }

    /// The state of `__share_group_state`.
    pub(crate) fn state(&self, model: &Model) -> TopicState {
        let topic = self.state_topic.and_then(|id| model.topics.get(&id));
        topic.map_or(TopicState::Gone, |topic| topic.state)
    }
}

impl Workload {
    /// The share-partition of a partition that a worker has used.
    pub(crate) fn queue(&mut self, partition: TopicPartition) -> &mut Queue {
        let queue = self.queues.as_mut().and_then(|queues| queues.all.get_mut(&partition));
        queue.expect("a worker has used the partition")
    }

    /// A worker's next request. Copies are truncated within a leader epoch, and so have no workers.
    pub(super) fn work_on_queue(&mut self, model: &mut Model, setting: Setting) -> Option<Asking> {
        let queues = self.queues.as_mut()?;
        if queues.state(model) == TopicState::Gone {
            let id = TopicId(queues.rng.id());
            queues.state_topic = Some(id);
            let topic = Topic::apart(SHARE_GROUP_STATE.to_owned(), 2);
            let configs = BTreeMap::from([("retention.ms".to_owned(), Some("-1".to_owned()))]);
            return Some(self.make(model, setting, id, topic, configs));
        }
        if !self.groups.image.configured_groups().any(|group| &**group == GROUP) {
            let request = configure(&queues.plan);
            return Some(self.ask(setting, request, Wish::Pin));
        }
        let mut partitions = model.partitions(TopicState::Live);
        partitions.retain(|one| !model.is_copied(*one));
        partitions.truncate(3);
        partitions.retain(|one| !model.is_being_cut(*one));
        if partitions.is_empty() || queues.state(model) != TopicState::Live {
            return None;
        }
        let Queues { plan, all, rng, .. } = queues;
        let (partition, who) = (rng.pick(&partitions), rng.below(WORKERS as u64) as usize);
        let key = ShareKey { group: GROUP.into(), partition };
        let queue = all.entry(partition).or_insert_with(|| Queue::new(key, plan));
        queue.reuses_offsets |= model.topics[&partition.topic].caching;
        let deadline = deadline(setting.now, 100);
        let turn =
            Turn { image: &self.groups.image, now: setting.now, deadline, is_draining: false };
        let (_, request) = queue.next(who, turn, rng)?;
        Some(self.ask(setting, request, Wish::Queue(partition, who)))
    }
}
