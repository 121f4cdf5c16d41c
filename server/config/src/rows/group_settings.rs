//! The rows for groups: those of Kafka's `GroupConfig` and Corelog's own, by name.

use corelog_coordinator::group::settings::{
    ASSIGNMENT_INTERVAL_CONFIG, HEARTBEAT_CONFIG, SESSION_CONFIG, STICKY_ASSIGNOR,
};
use corelog_coordinator::share::settings::{BACKOFF_CONFIG, MAX_BACKOFF_CONFIG};

use crate::setting::{
    Effect, Form, INT_MAX, Kind, LONG_MAX, Setting, Unit, group_row, int, long, same,
};

/// Settings that Kafka 4.4 calls internal, and describes only while a group sets them.
pub(crate) const INTERNAL: [&str; 5] = [
    "share.assignor.offload.enable",
    "streams.acceptable.recovery.lag",
    "streams.assignor.offload.enable",
    "streams.num.warmup.replicas",
    "streams.task.offset.interval.ms",
];

/// Everything that a group may set.
pub(crate) const GROUP: &[Setting] = &[
    group_row(
        ASSIGNMENT_INTERVAL_CONFIG,
        int(0, INT_MAX).of(Unit::Millis),
        &[same("group.consumer.assignment.interval.ms")],
    )
    .default("1s")
    .doc("The least time between two assignments of the group (KIP-1263)."),
    group_row(
        HEARTBEAT_CONFIG,
        int(1, INT_MAX).of(Unit::Millis),
        &[same("group.consumer.heartbeat.interval.ms")],
    )
    .default("5s")
    .doc("How often the group's members are told to send heartbeats."),
    group_row(
        SESSION_CONFIG,
        int(1, INT_MAX).of(Unit::Millis),
        &[same("group.consumer.session.timeout.ms")],
    )
    .default("45s")
    .doc("How long a member of the group may be silent before it counts as gone."),
    group_row("errors.deadletterqueue.copy.record.enable", Kind::Bool, &[])
        .default("true")
        .doc("Whether a dead letter has a copy of the record. Kafka's default is `false`."),
    group_row("errors.deadletterqueue.topic.name", Kind::Text(Form::Free), &[])
        .default("")
        .doc("The topic for a share group's archived records. Needs `share.version` 2."),
    group_row(
        "share.assignment.interval.ms",
        millis(0),
        &[same("group.share.assignment.interval.ms")],
    )
    .default("1s")
    .doc("The least time between two assignments of the share group."),
    offload("share.assignor.offload.enable"),
    group_row("share.auto.offset.reset", Kind::Text(Form::OffsetReset), &[])
        .default("latest")
        .doc("Where the share group begins in a partition that it has not read before."),
    group_row(MAX_BACKOFF_CONFIG, millis(0), &[]).default("5m").doc(
        "The longest pause between two deliveries, unless `share.delivery.backoff.ms` is longer.",
    ),
    group_row(BACKOFF_CONFIG, millis(0), &[]).default("0").doc(
        "The pause after a record's first failed delivery. It doubles with each further one, and \
         jitter adds up to 20%. With 0 there is no pause, as in Kafka.",
    ),
    group_row("share.delivery.count.limit", count(2), &[same("group.share.delivery.count.limit")])
        .default("5")
        .doc("How often a record is delivered before the record is archived."),
    group_row(
        "share.heartbeat.interval.ms",
        millis(1),
        &[same("group.share.heartbeat.interval.ms")],
    )
    .default("5s")
    .doc("The time between a member's heartbeats."),
    group_row("share.isolation.level", Kind::Choice(&["read_committed", "read_uncommitted"]), &[])
        .default("read_committed")
        .doc("`read_uncommitted`, Kafka's default, also delivers open and aborted transactions."),
    group_row(
        "share.partition.max.record.locks",
        count(100),
        &[same("group.share.partition.max.record.locks")],
    )
    .default("2000")
    .doc("The most offsets of a partition that the group has in flight."),
    group_row(
        "share.record.lock.duration.ms",
        millis(1_000),
        &[same("group.share.record.lock.duration.ms")],
    )
    .default("30s")
    .doc("How long a member holds a record before the record is delivered again."),
    group_row("share.renew.acknowledge.enable", Kind::Bool, &[])
        .default("true")
        .doc("Whether members may renew their locks."),
    group_row("share.session.timeout.ms", millis(1), &[same("group.share.session.timeout.ms")])
        .default("45s")
        .doc("How long a member may be silent before the member is removed."),
    group_row(
        "streams.acceptable.recovery.lag",
        long(0, LONG_MAX).of(Unit::Count),
        &[same("group.streams.acceptable.recovery.lag")],
    )
    .default("10000")
    .doc("The lag in records up to which members count a task as caught up."),
    group_row(
        "streams.assignment.interval.ms",
        millis(0),
        &[same("group.streams.assignment.interval.ms")],
    )
    .default("1s")
    .doc("The least time between two assignments of the streams group."),
    group_row(
        "streams.assignor.name",
        Kind::Choice(&[STICKY_ASSIGNOR]),
        &[same("group.streams.assignors")],
    )
    .doc("The task assignor."),
    offload("streams.assignor.offload.enable"),
    group_row(
        "streams.heartbeat.interval.ms",
        millis(1),
        &[same("group.streams.heartbeat.interval.ms")],
    )
    .default("5s")
    .doc("The time between a member's heartbeats."),
    group_row(
        "streams.initial.rebalance.delay.ms",
        millis(0),
        &[same("group.streams.initial.rebalance.delay.ms")],
    )
    .default("3s")
    .doc("How long the first member of the empty group waits for others."),
    group_row(
        "streams.num.standby.replicas",
        count(0),
        &[same("group.streams.num.standby.replicas")],
    )
    .default("0")
    .doc("The standby tasks for each stateful task."),
    group_row(
        "streams.num.warmup.replicas",
        count(0),
        &[same("group.streams.num.warmup.replicas")],
    )
    .default("2")
    .doc("The most warm-up tasks. No effect: as in Kafka 4.4, no group gets any."),
    group_row(
        "streams.rack.aware.assignment.tags",
        Kind::List(Form::Any),
        &[same("group.streams.rack.aware.assignment.tags")],
    )
    .default("")
    .doc("The client tags that members should have. A member without one is told so."),
    group_row("streams.session.timeout.ms", millis(1), &[same("group.streams.session.timeout.ms")])
        .default("45s")
        .doc("How long a member may be silent before the member is removed."),
    group_row(
        "streams.task.offset.interval.ms",
        millis(1),
        &[same("group.streams.task.offset.interval.ms")],
    )
    .default("60s")
    .doc("The time between a member's reports of its tasks' offsets."),
];

const fn millis(least: i64) -> Kind {
    int(least, INT_MAX).of(Unit::Millis)
}

const fn count(least: i64) -> Kind {
    int(least, INT_MAX).of(Unit::Count)
}

const fn offload(name: &'static str) -> Setting {
    group_row(name, Kind::Bool, &[])
        .default("true")
        .effect(Effect::Never("only Java brokers read it"))
        .doc("Whether a background thread computes the group's assignments.")
}
