//! The choices of a seed for the share workload. Each queue has a group of its own, whose configs
//! are among the first metadata of Corelog's controllers.

use corelog_core::io::peer::{PeerRequest, PeerResponse};
use corelog_core::metadata::Record;
use corelog_core::metadata::group_config::Bounded;
use corelog_core::metadata::name::{SHARE_GROUP_STATE, TRANSACTION_STATE};
use corelog_core::metadata::record::{ConfigRecord, ConfigResource};
use corelog_core::share::state::{Request, StateError};

use super::Cluster;
use super::faults::Fault;
use super::front::Ask;
use super::plan::{COMPACTED, CONSUMER_OFFSETS, DEAD_LETTERS, EXPIRING, PLAIN, Plan, TopicPlan};
use crate::sim::queue::QueuePlan;
use crate::sim::rng::Rng;

/// The share workload of a run.
#[derive(Debug)]
pub(super) struct SharePlan {
    pub(super) queues: QueuePlan,
    pub(super) is_read_committed: bool,
    pub(super) has_dead_letters: bool,
    /// A share coordinator refuses one in so many Writes of other brokers; 0 is none.
    refusal_odds: u64,
}

/// The group of a queue.
pub(super) fn group_of(topic: &str, index: u32) -> String {
    format!("workers-{topic}-{index}")
}

impl Cluster {
    /// The response of a share coordinator that fails these Writes. Other faults rarely fail a
    /// Write while its worker waits, since the persister retries for longer than a fault lasts.
    pub(super) fn draw_refusal(&mut self, ask: &Ask) -> Option<PeerResponse> {
        let Ask::Peer(PeerRequest::ShareState(all)) = ask else { return None };
        let odds = self.plan.share.as_ref()?.refusal_odds;
        let are_writes = all.iter().all(|one| matches!(**one, Request::Write { .. }));
        let errors = all.iter().map(|_| Err(StateError::Unknown));
        (are_writes && !self.is_healed && self.env.rng.faults.one_in(odds))
            .then(|| PeerResponse::ShareState(errors.collect()))
    }
}

impl Plan {
    /// Adds the share workload. Runs end before the first pruning of the share state.
    pub(super) fn with_queues(mut self, seed: u64, rng: &mut Rng) -> Plan {
        self.topics.push(TopicPlan::draw(SHARE_GROUP_STATE, rng));
        if self.topic(COMPACTED).is_none() && rng.one_in(3) {
            self.topics.push(TopicPlan::draw(COMPACTED, rng));
        }
        self.faults.extend(rng.one_in(2).then_some(Fault::Kill));
        // The workers begin only when the topics exist and have records.
        self.heal_at += 1_000_000;
        let mut share = SharePlan {
            queues: QueuePlan::draw(rng),
            is_read_committed: true,
            has_dead_letters: false,
            refusal_odds: 0,
        };
        if self.quorum.is_some() {
            share.queues = share.queues.with_backoff_for(seed);
            self.configure_groups(&mut share, rng);
        }
        share.refusal_odds = rng.pick(&[0, 0, 0, 5]);
        Plan { share: Some(share), ..self }
    }

    /// The topic and index of each partition that has workers.
    pub(super) fn queues(&self) -> Vec<(&'static str, u32)> {
        let topics = [PLAIN, COMPACTED, EXPIRING].into_iter().filter_map(|name| self.topic(name));
        topics.flat_map(|one| (0..one.partitions).map(|index| (one.name, index))).collect()
    }

    fn configure_groups(&mut self, share: &mut SharePlan, rng: &mut Rng) {
        share.queues.has_members = self.topic(CONSUMER_OFFSETS).is_some() && !rng.one_in(3);
        share.is_read_committed = self.topic(TRANSACTION_STATE).is_some() && !rng.one_in(4);
        let mut configs = vec![("share.auto.offset.reset", "earliest")];
        configs.extend_from_slice(share.queues.backoff_configs());
        if !share.is_read_committed {
            configs.push(("share.isolation.level", "read_uncommitted"));
        }
        share.has_dead_letters = rng.one_in(2);
        if share.has_dead_letters {
            self.topics.push(TopicPlan::draw(DEAD_LETTERS, rng));
            // So letters wait for their topic, which the operator creates.
            share.queues.settings.creates_dead_letter_topics = true;
            configs.push(("errors.deadletterqueue.topic.name", DEAD_LETTERS));
            let copies = rng.pick(&["true", "false"]);
            configs.push(("errors.deadletterqueue.copy.record.enable", copies));
            // Few records are delivered three times before the drain accepts all records.
            if rng.one_in(3) {
                share.queues.settings.delivery_limit = Bounded::new(2, 2, 2);
            }
        }
        let mut records = Vec::new();
        for (topic, index) in self.queues() {
            records.extend(configs.iter().map(|&(name, value)| {
                Record::Config(ConfigRecord {
                    resource: ConfigResource::Group,
                    resource_name: group_of(topic, index),
                    name: name.to_owned(),
                    value: Some(value.to_owned()),
                })
            }));
        }
        self.quorum.as_mut().expect("Corelog's controllers").machine.bootstrap = records;
    }
}
