//! Parses the settings of consumer, share and streams groups into the engine's types.

use corelog_coordinator::group::assignor::Assignor;
use corelog_coordinator::group::settings::{
    ConsumerSettings, ConsumerTimes, Migration, StreamsSettings, TimeBounds,
};
use corelog_coordinator::share::settings::{ShareSettings, StateSettings, TopicDefaults};
use corelog_metadata::metadata::group_config::Bounded;
use corelog_metadata::metadata::record::BrokerId;

use super::settings::Settings;

/// Settings with the two settings that bound them.
const SHARE_SESSION: [&str; 3] = [
    "group.share.session.timeout.ms",
    "group.share.min.session.timeout.ms",
    "group.share.max.session.timeout.ms",
];
const SHARE_HEARTBEAT: [&str; 3] = [
    "group.share.heartbeat.interval.ms",
    "group.share.min.heartbeat.interval.ms",
    "group.share.max.heartbeat.interval.ms",
];
const SHARE_ASSIGNMENT: [&str; 3] = [
    "group.share.assignment.interval.ms",
    "group.share.min.assignment.interval.ms",
    "group.share.max.assignment.interval.ms",
];
const LOCK: [&str; 3] = [
    "group.share.record.lock.duration.ms",
    "group.share.min.record.lock.duration.ms",
    "group.share.max.record.lock.duration.ms",
];
const DELIVERIES: [&str; 3] = [
    "group.share.delivery.count.limit",
    "group.share.min.delivery.count.limit",
    "group.share.max.delivery.count.limit",
];
const RECORD_LOCKS: [&str; 3] = [
    "group.share.partition.max.record.locks",
    "group.share.min.partition.max.record.locks",
    "group.share.max.partition.max.record.locks",
];
const STREAMS_SESSION: [&str; 3] = [
    "group.streams.session.timeout.ms",
    "group.streams.min.session.timeout.ms",
    "group.streams.max.session.timeout.ms",
];
const STREAMS_HEARTBEAT: [&str; 3] = [
    "group.streams.heartbeat.interval.ms",
    "group.streams.min.heartbeat.interval.ms",
    "group.streams.max.heartbeat.interval.ms",
];
const STREAMS_ASSIGNMENT: [&str; 3] = [
    "group.streams.assignment.interval.ms",
    "group.streams.min.assignment.interval.ms",
    "group.streams.max.assignment.interval.ms",
];

/// Settings of which the first may not exceed the second.
const SIZES: [&str; 2] = ["group.share.max.size", "group.share.max.share.sessions"];
const STANDBYS: [&str; 2] =
    ["group.streams.num.standby.replicas", "group.streams.max.standby.replicas"];
const WARMUPS: [&str; 2] =
    ["group.streams.num.warmup.replicas", "group.streams.max.warmup.replicas"];
const REPORTS: [&str; 2] =
    ["group.streams.min.task.offset.interval.ms", "group.streams.task.offset.interval.ms"];

/// The heartbeat interval and the session timeout of each type of group.
pub(super) const HEARTBEATS: [[&str; 2]; 2] =
    [[SHARE_HEARTBEAT[0], SHARE_SESSION[0]], [STREAMS_HEARTBEAT[0], STREAMS_SESSION[0]]];

/// All pairs of settings of which the first may not exceed the second.
pub(super) fn ordered() -> impl Iterator<Item = [&'static str; 2]> {
    let bounded = [
        SHARE_SESSION,
        SHARE_HEARTBEAT,
        SHARE_ASSIGNMENT,
        LOCK,
        DELIVERIES,
        RECORD_LOCKS,
        STREAMS_SESSION,
        STREAMS_HEARTBEAT,
        STREAMS_ASSIGNMENT,
    ];
    let pairs = bounded.into_iter().flat_map(|[name, min, max]| [[min, name], [name, max]]);
    pairs.chain([SIZES, STANDBYS, WARMUPS, REPORTS])
}

fn whole(s: &Settings, name: &'static str) -> i32 {
    i32::try_from(s.number(name)).unwrap_or(i32::MAX)
}

fn bounded(s: &Settings, names: [&'static str; 3]) -> Bounded {
    let [default, min, max] = names.map(|name| whole(s, name));
    Bounded { default, min, max }
}

/// The settings of share groups. A segment has at least `least_segment_bytes`.
pub(super) fn share(s: &Settings, least_segment_bytes: u32) -> ShareSettings {
    let short = |name| i16::try_from(s.number(name)).unwrap_or(i16::MAX);
    let segment_bytes = s.count32("share.coordinator.state.topic.segment.bytes");
    ShareSettings {
        broker: BrokerId(whole(s, "node.id")),
        session_ms: bounded(s, SHARE_SESSION),
        heartbeat_ms: bounded(s, SHARE_HEARTBEAT),
        assignment_interval_ms: bounded(s, SHARE_ASSIGNMENT),
        lock_ms: bounded(s, LOCK),
        delivery_limit: bounded(s, DELIVERIES),
        max_record_locks: bounded(s, RECORD_LOCKS),
        max_size: s.count32(SIZES[0]) as usize,
        max_sessions: s.count32(SIZES[1]) as usize,
        initialize_retry_ms: s.count("group.share.initialize.retry.interval.ms"),
        creates_dead_letter_topics: s.bool("errors.deadletterqueue.auto.create.topics.enable"),
        dead_letter_prefix: s.text("errors.deadletterqueue.topic.name.prefix").into(),
        topic_defaults: TopicDefaults {
            max_bytes: s.count32("message.max.bytes"),
            compression: s.text("compression.type").into(),
            timestamp_type: s.text("log.message.timestamp.type").into(),
            cleanup_policy: s.list("log.cleanup.policy").join(",").into(),
        },
        state: StateSettings {
            partitions: whole(s, "share.coordinator.state.topic.num.partitions"),
            replication_factor: short("share.coordinator.state.topic.replication.factor"),
            min_isr: short("share.coordinator.state.topic.min.isr"),
            segment_bytes: segment_bytes.max(least_segment_bytes).cast_signed(),
            updates_per_snapshot: s
                .count32("share.coordinator.snapshot.update.records.per.snapshot"),
            prune_interval_ms: s.count("share.coordinator.state.topic.prune.interval.ms"),
            cold_snapshot_interval_ms: s
                .count("share.coordinator.cold.partition.snapshot.interval.ms"),
        },
    }
}

/// The settings of streams groups.
pub(super) fn streams(s: &Settings) -> StreamsSettings {
    let up_to = |[name, max]: [&'static str; 2]| Bounded::new(whole(s, name), 0, whole(s, max));
    let delay = whole(s, "group.streams.initial.rebalance.delay.ms");
    StreamsSettings {
        broker: BrokerId(whole(s, "node.id")),
        session_ms: bounded(s, STREAMS_SESSION),
        heartbeat_ms: bounded(s, STREAMS_HEARTBEAT),
        assignment_interval_ms: bounded(s, STREAMS_ASSIGNMENT),
        initial_delay_ms: Bounded::new(delay, 0, i32::MAX),
        task_offset_interval_ms: Bounded::new(whole(s, REPORTS[1]), whole(s, REPORTS[0]), i32::MAX),
        standby_replicas: up_to(STANDBYS),
        warmup_replicas: up_to(WARMUPS),
        acceptable_recovery_lag: s.number("group.streams.acceptable.recovery.lag"),
        rack_aware_tags: s.list("group.streams.rack.aware.assignment.tags").to_vec(),
        max_size: s.count32("group.streams.max.size") as usize,
    }
}

pub(super) fn consumer_groups(s: &Settings) -> ConsumerSettings {
    let whole = |name| i32::try_from(s.number(name)).unwrap_or(i32::MAX);
    let assignors = s.list("group.consumer.assignors");
    ConsumerSettings {
        times: ConsumerTimes {
            session_ms: whole("group.consumer.session.timeout.ms"),
            heartbeat_ms: whole("group.consumer.heartbeat.interval.ms"),
            assignment_interval_ms: whole("group.consumer.assignment.interval.ms"),
        },
        bounds: TimeBounds {
            session: whole("group.consumer.min.session.timeout.ms")
                ..=whole("group.consumer.max.session.timeout.ms"),
            heartbeat: whole("group.consumer.min.heartbeat.interval.ms")
                ..=whole("group.consumer.max.heartbeat.interval.ms"),
            assignment_interval: whole("group.consumer.min.assignment.interval.ms")
                ..=whole("group.consumer.max.assignment.interval.ms"),
        },
        quick_heartbeat_ms: whole("group.consumer.quick.heartbeat.interval.ms"),
        max_size: s.count32("group.consumer.max.size") as usize,
        assignors: assignors.iter().filter_map(|name| Assignor::named(name)).collect(),
        migration: match s.text("group.consumer.migration.policy") {
            "upgrade" => Migration::Upgrade,
            "downgrade" => Migration::Downgrade,
            "disabled" => Migration::Disabled,
            _ => Migration::Bidirectional,
        },
    }
}
