//! The choices of a seed: the cluster, its settings, its topics and its kinds of faults. Each kind
//! is on or off for the whole run, so that seeds differ. Times and limits are tiny.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::log::LogConfig;
use corelog_core::metadata::name::{SHARE_GROUP_STATE, TRANSACTION_STATE};
use corelog_core::metadata::record::BrokerId;
use corelog_core::settings::cluster::{ClusterSettings, ReplicationSettings};
use corelog_core::settings::controller::ControllerSettings;
use corelog_core::share::settings::DEAD_LETTER_TOPIC_CONFIG;

use super::controller::Partition;
use super::faults::Fault;
use super::links::HalfBroken;
use super::network::{Weather, address};
use super::quorum::QuorumFault;
use super::share::SharePlan;
use super::{controller, quorum};
use crate::sim::mirror::draw_configs;
use crate::sim::rng::Rng;
use crate::sim::scenario::{BatchSizes, Geometry};
use crate::sim::tiers::plan as tiers;

const MIN_ISR: &str = "min.insync.replicas";

pub(super) const CONSUMER_OFFSETS: &str = "__consumer_offsets";
/// Keeps all its records.
pub(super) const PLAIN: &str = "plain";
pub(super) const COMPACTED: &str = "compacted";
/// Loses records to retention and DeleteRecords.
pub(super) const EXPIRING: &str = "expiring";
/// Allows unclean elections.
pub(super) const UNCLEAN: &str = "unclean";
/// Is deleted and created again.
pub(super) const TRANSIENT: &str = "transient";
/// Takes the dead letters of all share groups.
pub(super) const DEAD_LETTERS: &str = "dlq.workers";
/// Only a copier writes to these two until they are sealed.
const MIRRORED: &str = "mirrored";
const MIRRORED_COMPACTED: &str = "mirrored-compacted";

/// One run.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) brokers: Vec<BrokerId>,
    /// Its voters are the hosts of the controllers, whichever kind they are.
    pub(super) controller: controller::Settings,
    /// `None` under the model of Kafka's controllers.
    pub(super) quorum: Option<quorum::Settings>,
    pub(super) settings: Arc<ClusterSettings>,
    pub(super) sizes: BatchSizes,
    /// The most directories of a broker.
    pub(super) directories: u64,
    pub(super) topics: Vec<TopicPlan>,
    pub(super) weather: Weather,
    pub(super) faults: Vec<Fault>,
    /// The wipes that may still happen.
    pub(super) wipes: u32,
    /// The longest time between two faults.
    pub(super) fault_gap_us: u64,
    /// The time at which everything is healed.
    pub(super) heal_at: u64,
    /// `None` without the share workload.
    pub(super) share: Option<SharePlan>,
}

/// A topic.
#[derive(Clone, Debug)]
pub(crate) struct TopicPlan {
    pub(super) name: &'static str,
    pub(super) partitions: u32,
    pub(super) replicas: usize,
    /// At most `replicas`.
    pub(super) min_isr: usize,
    /// Whether no config sets that.
    pub(super) has_default_minimum: bool,
    pub(super) configs: BTreeMap<String, String>,
}

impl Plan {
    /// Every third seed has Kafka's controllers.
    pub(super) fn draw(seed: u64, rng: &mut Rng) -> Plan {
        if seed.is_multiple_of(3) {
            return Plan::draw_with(&[101, 103, 103], rng);
        }
        Plan::draw_own(rng)
    }

    /// A run under Corelog's controllers.
    pub(super) fn draw_own(rng: &mut Rng) -> Plan {
        let mut plan = Plan::draw_with(&[101, 103, 103, 103, 105], rng);
        let quorum = plan.draw_quorum(rng);
        let voters = &mut Arc::make_mut(&mut plan.settings).voters;
        voters.iter_mut().zip(&quorum.nodes).for_each(|((id, _), node)| *id = *node);
        let mut faults = QuorumFault::ALL.map(Fault::Quorum);
        rng.shuffle(&mut faults);
        plan.faults.extend(&faults[..rng.pick(&[0, 1, 1, 3])]);
        Plan { quorum: Some(quorum), ..plan }
    }

    fn draw_quorum(&self, rng: &mut Rng) -> quorum::Settings {
        let (hosts, session_ms) = (&self.controller.voters, self.settings.session_timeout_ms);
        let combined = if rng.one_in(3) { &[][..] } else { &self.brokers[..] };
        let nodes = hosts.iter().enumerate().map(|(at, host)| *combined.get(at).unwrap_or(host));
        let machine = ControllerSettings {
            short_session_ms: session_ms,
            session_ms: 3 * session_ms,
            balance_interval_ms: Some(rng.pick(&[100, 500])),
            unclean_interval_ms: rng.pick(&[500, 300_000]),
            comparison_timeout_ms: session_ms / 2,
            idle_interval_ms: Some(self.controller.idle_us / 1000),
            snapshot_bytes: rng.pick(&[1_500, 5_000, 1 << 20]),
            producer_id_block: self.controller.producer_id_block,
            batch_records: rng.pick(&[1, 3, 10_000]),
            ..ControllerSettings::default()
        };
        quorum::Settings {
            nodes: nodes.collect(),
            machine,
            commit_us: self.controller.commit_us,
            lag_us: rng.pick(&[5_000, 100_000, 1_000_000]),
            election_us: session_ms * rng.pick(&[100, 300]),
            refusals: rng.pick(&[0, 0, 20, 100]),
            lies: rng.pick(&[0, 0, 2, 10]),
            move_rate: None,
        }
    }

    /// `last_voters` has the choices for the host of the last controller.
    fn draw_with(last_voters: &[i32], rng: &mut Rng) -> Plan {
        let brokers = Vec::from_iter((1..=rng.pick(&[3, 3, 3, 4, 5])).map(BrokerId));
        let voters = Vec::from_iter((101..=rng.pick(last_voters)).map(BrokerId));
        let settings = Arc::new(draw_settings(&voters, rng));
        let controller = controller::Settings {
            voters,
            has_elr: !rng.one_in(4),
            session_us: settings.session_timeout_ms * 1000,
            commit_us: rng.pick(&[2_000, 20_000, 100_000]),
            idle_us: rng.pick(&[300_000, 1_000_000]),
            snapshot_records: rng.pick(&[8, 30, i64::MAX]),
            snapshots: rng.pick(&[1, 2]),
            producer_id_block: rng.pick(&[300, 1000]),
        };
        let mut names = vec![PLAIN];
        names.extend([COMPACTED, EXPIRING, UNCLEAN, TRANSIENT].iter().filter(|_| rng.one_in(3)));
        names.extend(rng.pick(&[
            &[][..],
            &[],
            &[CONSUMER_OFFSETS],
            &[CONSUMER_OFFSETS, TRANSACTION_STATE],
            &[CONSUMER_OFFSETS, TRANSACTION_STATE],
        ]));
        let mut faults = Fault::ALL.to_vec();
        rng.shuffle(&mut faults);
        faults.truncate(rng.pick(&[1, 2, 3, 5, 8]));
        faults.extend(rng.one_in(4).then(|| Fault::HalfBroken(rng.pick(&HalfBroken::ALL))));
        Plan {
            topics: names.iter().map(|name| TopicPlan::draw(name, rng)).collect(),
            brokers,
            controller,
            quorum: None,
            settings,
            sizes: BatchSizes::draw(rng),
            directories: rng.pick(&[1, 1, 1, 2]),
            weather: Weather::draw(rng),
            faults,
            wipes: rng.pick(&[1, 1, 2, 5]),
            fault_gap_us: rng.pick(&[200_000, 500_000, 1_000_000]),
            heal_at: rng.within(1_500_000..=4_500_000),
            share: None,
        }
    }

    /// Adds two mirrored topics, and time for their copiers.
    pub(super) fn with_mirrors(mut self, seed: u64) -> Plan {
        let rng = &mut Rng::stream(seed, "mirrors");
        for name in [MIRRORED, MIRRORED_COMPACTED] {
            let mut topic = TopicPlan { partitions: 1, ..TopicPlan::draw(name, rng) };
            let configs = draw_configs(topic.is_compacted(), rng);
            topic.configs.extend(configs);
            self.topics.insert(0, topic);
        }
        self.faults.extend(rng.one_in(2).then_some(Fault::Kill));
        Plan { heal_at: self.heal_at + 1_000_000, ..self }
    }

    /// Tiers most topics that allow it. The run has fewer partitions, and more time for uploads.
    /// Pauses make zombies, and wipes make replicas that need the store.
    pub(super) fn with_tiers(mut self, seed: u64) -> Plan {
        let rng = &mut Rng::stream(seed, "tiers");
        let optional = [UNCLEAN, COMPACTED, EXPIRING, TRANSIENT, UNCLEAN];
        if self.share.is_none() {
            self.topics.retain(|topic| !optional.contains(&topic.name));
            self.topics.insert(0, TopicPlan::draw(optional[(seed % 5) as usize], rng));
            if seed.is_multiple_of(5) {
                self.aim_at_stale_leaders();
            }
        }
        self.topics.iter_mut().for_each(|topic| topic.partitions = 1);
        for topic in self.topics.iter_mut().filter(|it| !it.is_internal() && !it.is_compacted()) {
            let may_drop = matches!(topic.name, EXPIRING | UNCLEAN | TRANSIENT) && rng.one_in(3);
            if topic.name == PLAIN || !rng.one_in(5) {
                topic.configs.extend(tiers::draw_configs(may_drop, rng));
            }
        }
        self.faults.push(rng.pick(&[Fault::Kill, Fault::Pause, Fault::Isolation]));
        let may_wipe = !self.faults.iter().any(|fault| matches!(fault, Fault::Rollback(_)));
        self.faults.extend(may_wipe.then_some(Fault::Wipe));
        Plan { heal_at: self.heal_at + 1_000_000, ..self }
    }

    /// Leaves the minimum ISR unset where the default gives the same. Kafka's controllers do not
    /// know that default.
    pub(super) fn with_default_minimum(mut self) -> Plan {
        for topic in self.topics.iter_mut().filter(|_| self.quorum.is_some()) {
            if topic.min_isr == default_minimum(topic.replicas) {
                topic.has_default_minimum = true;
                topic.configs.remove(MIN_ISR);
            }
        }
        self
    }

    /// Chance alone rarely elects a replica that lacks uploaded records.
    fn aim_at_stale_leaders(&mut self) {
        self.topics.retain(|topic| !topic.is_internal());
        let topic = &mut self.topics[0];
        (topic.replicas, topic.min_isr) = (2, 1);
        topic.configs.insert(MIN_ISR.to_owned(), "1".to_owned());
        self.faults.extend(vec![Fault::StaleLeader; 3 * self.faults.len() + 6]);
        (self.fault_gap_us, self.heal_at) = (400_000, self.heal_at.max(4_000_000));
    }

    pub(super) fn has_tiers(&self) -> bool {
        self.topics.iter().any(TopicPlan::may_tier)
    }

    /// Whether a controller is on this host.
    pub(super) fn is_voter(&self, host: BrokerId) -> bool {
        self.controller.voters.contains(&host)
    }

    pub(super) fn topic(&self, name: &str) -> Option<&TopicPlan> {
        self.topics.iter().find(|topic| topic.name == name)
    }

    /// The shards and limits of one life of a broker.
    pub(super) fn draw_geometry(&self, broker: BrokerId, rng: &mut Rng) -> Geometry {
        let Geometry { mut limits, defaults, .. } = Geometry::draw(self.sizes, rng);
        limits.cluster = Some(self.settings.clone());
        limits.metadata.snapshot_bytes = rng.pick(&[1_500, 5_000, 1 << 20]);
        if let Some(share) = &self.share {
            limits.groups.share = share.queues.settings.clone();
            limits.groups.share.broker = broker;
        }
        limits.retention_check_ms = 700;
        limits.cleaner.backoff_ms = 300;
        let segment_bytes = rng.spread(2 << 10..=64 << 10);
        let mut defaults =
            LogConfig { segment_bytes, min_isr: None, ..LogConfig::clone(&defaults) };
        // With followers, `log.write.caching` must weaken none of the audited guarantees.
        let keeps_followers = |topic: &TopicPlan| topic.replicas > 2 || topic.min_isr > 1;
        defaults.caching.is_requested =
            !segment_bytes.is_multiple_of(3) && self.topics.iter().all(keeps_followers);
        let defaults = Arc::new(defaults);
        Geometry { shards: rng.pick(&[1, 1, 2, 3]), limits, defaults }
    }
}

fn default_minimum(replicas: usize) -> usize {
    if replicas >= 3 { 2 } else { 1 }
}

fn draw_settings(voters: &[BrokerId], rng: &mut Rng) -> ClusterSettings {
    let session_timeout_ms = rng.pick(&[400, 1_000, 2_500]);
    let fetch_partition_bytes = rng.pick(&[200, 4_000, 1 << 20]);
    let replication = ReplicationSettings {
        lag_time_ms: rng.pick(&[400, 400, 1_500]),
        fetch_wait_ms: 300,
        fetch_min_bytes: rng.pick(&[1, 1, 1, 500]).min(fetch_partition_bytes / 8),
        fetch_partition_bytes,
        fetch_response_bytes: fetch_partition_bytes * rng.pick(&[1, 10]),
        fetch_backoff_ms: rng.pick(&[20, 150]),
        socket_timeout_ms: rng.pick(&[500, 2_000]),
        selects_by_rack: rng.one_in(2),
    };
    let has_static_voters = rng.one_in(2);
    let named = voters.iter().filter(|_| has_static_voters).map(|id| (*id, address(*id)));
    ClusterSettings {
        voters: named.collect(),
        heartbeat_interval_ms: session_timeout_ms / 4,
        session_timeout_ms,
        quorum_fetch_timeout_ms: rng.pick(&[700, 2_000]),
        request_timeout_ms: rng.pick(&[600, 2_000]),
        has_controlled_shutdown: !rng.one_in(5),
        directory_failure_timeout_ms: 2_000,
        disk_hang_timeout_ms: rng.pick(&[500, 10_000]),
        replication,
        ..ClusterSettings::new(voters.iter().copied().map(address).collect())
    }
}

impl TopicPlan {
    pub(super) fn draw(name: &'static str, rng: &mut Rng) -> TopicPlan {
        let (replicas, min_isr) = match name {
            CONSUMER_OFFSETS | TRANSACTION_STATE | SHARE_GROUP_STATE | DEAD_LETTERS => (3, 2),
            _ => rng.pick(&[(3, 2), (3, 2), (3, 2), (3, 1), (3, 3), (2, 1), (2, 2), (1, 1)]),
        };
        let mut configs = vec![(MIN_ISR, min_isr.to_string())];
        match name {
            COMPACTED | CONSUMER_OFFSETS | TRANSACTION_STATE => configs.extend([
                ("cleanup.policy", "compact".to_owned()),
                ("min.cleanable.dirty.ratio", "0.1".to_owned()),
                ("delete.retention.ms", rng.pick(&["0", "200", "86400000"]).to_owned()),
                ("segment.ms", rng.pick(&["300", "2000"]).to_owned()),
            ]),
            EXPIRING => configs.extend([
                ("retention.bytes", rng.pick(&["1000", "10000", "-1"]).to_owned()),
                ("retention.ms", rng.pick(&["500", "-1"]).to_owned()),
                ("segment.ms", "300".to_owned()),
            ]),
            UNCLEAN => configs.push(("unclean.leader.election.enable", "true".to_owned())),
            DEAD_LETTERS => configs.extend([
                (DEAD_LETTER_TOPIC_CONFIG, "true".to_owned()),
                ("max.message.bytes", "2000".to_owned()),
            ]),
            _ => {}
        }
        let configs = configs.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        let partitions = rng.within(1..=2) as u32;
        TopicPlan { name, partitions, replicas, min_isr, has_default_minimum: false, configs }
    }

    /// The minimum ISR of one of its partitions. A reassignment can change an unset one.
    pub(super) fn min_isr_of(&self, state: &Partition) -> usize {
        match self.has_default_minimum {
            true => default_minimum(state.replicas.len() - state.adding.len()),
            false => self.min_isr,
        }
    }

    pub(super) fn allows_unclean_election(&self) -> bool {
        self.name == UNCLEAN
    }

    pub(super) fn is_compacted(&self) -> bool {
        matches!(self.name, COMPACTED | MIRRORED_COMPACTED | CONSUMER_OFFSETS | TRANSACTION_STATE)
    }

    /// Whether the topic is created with a mirror.
    pub(super) fn is_mirrored(&self) -> bool {
        matches!(self.name, MIRRORED | MIRRORED_COMPACTED)
    }

    /// Whether the log start offset may move.
    pub(super) fn expires(&self) -> bool {
        self.name == EXPIRING || self.is_mirrored() || tiers::may_drop(&self.configs)
    }

    /// Whether the store may have batches that no replica has.
    pub(super) fn may_tier(&self) -> bool {
        tiers::may_tier(&self.configs)
    }

    /// Whether only brokers write to the topic.
    pub(super) fn is_internal(&self) -> bool {
        matches!(self.name, CONSUMER_OFFSETS | TRANSACTION_STATE | SHARE_GROUP_STATE | DEAD_LETTERS)
    }
}
