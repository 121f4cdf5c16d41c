//! The broker's rows for share groups, their coordinator and their dead-letter topics.

use crate::setting::{Effect, Form, INT_MAX, Kind, Setting, Unit, int, row};

pub(crate) const SHARE: &[Setting] = &[
    millis("group.share.record.lock.duration.ms", 1_000, 3_600_000)
        .default("30s")
        .doc("How long a member holds a record before the record is delivered again."),
    millis("group.share.min.record.lock.duration.ms", 1_000, 30_000)
        .default("1s")
        .doc("The shortest lock that a group may have. Kafka's default is 15s."),
    millis("group.share.max.record.lock.duration.ms", 30_000, 3_600_000)
        .default("60s")
        .doc("The longest lock that a group may have."),
    count("group.share.delivery.count.limit", 2, 10)
        .default("5")
        .doc("How often a record is delivered before the record is archived."),
    count("group.share.min.delivery.count.limit", 2, 5)
        .default("2")
        .doc("The lowest delivery limit that a group may have."),
    count("group.share.max.delivery.count.limit", 5, 25)
        .default("25")
        .doc("The highest delivery limit that a group may have. Kafka's default is 10."),
    count("group.share.partition.max.record.locks", 100, 10_000).default("2000").doc(
        "The most offsets of a partition that a group has in flight, counted from its oldest \
         unfinished record. With a back-off, only locked records count.",
    ),
    count("group.share.min.partition.max.record.locks", 100, 2_000)
        .default("100")
        .doc("The lowest limit of offsets in flight that a group may have."),
    count("group.share.max.partition.max.record.locks", 2_000, 10_000)
        .default("4000")
        .doc("The highest limit of offsets in flight that a group may have."),
    count("group.share.max.size", 1, 1_000)
        .default("200")
        .doc("The most members of a share group."),
    count("group.share.max.share.sessions", 1, INT_MAX)
        .default("2000")
        .doc("The most share sessions on a broker. A member has one on each broker that it reads."),
    millis("group.share.session.timeout.ms", 1, INT_MAX)
        .default("45s")
        .doc("How long a member of a share group may be silent before the member is removed."),
    millis("group.share.min.session.timeout.ms", 1, INT_MAX)
        .default("45s")
        .doc("The shortest session timeout that a share group may have."),
    millis("group.share.max.session.timeout.ms", 1, INT_MAX)
        .default("60s")
        .doc("The longest session timeout that a share group may have."),
    millis("group.share.heartbeat.interval.ms", 1, INT_MAX)
        .default("5s")
        .doc("The time between the heartbeats of a share group's member."),
    millis("group.share.min.heartbeat.interval.ms", 1, INT_MAX)
        .default("5s")
        .doc("The shortest heartbeat interval that a share group may have."),
    millis("group.share.max.heartbeat.interval.ms", 1, INT_MAX)
        .default("15s")
        .doc("The longest heartbeat interval that a share group may have."),
    millis("group.share.assignment.interval.ms", 0, INT_MAX)
        .default("1s")
        .live()
        .doc("The least time between two assignments of a share group."),
    millis("group.share.min.assignment.interval.ms", 0, INT_MAX)
        .default("0")
        .doc("The shortest assignment interval that a share group may have."),
    millis("group.share.max.assignment.interval.ms", 0, INT_MAX)
        .default("15s")
        .doc("The longest assignment interval that a share group may have."),
    row("group.share.assignors", Kind::List(Form::Any))
        .default("simple")
        .effect(Effect::Never("no Java class is loaded, and the assignor is always `simple`"))
        .doc("The assignor of share groups."),
    millis("group.share.initialize.retry.interval.ms", 1, INT_MAX)
        .default("30s")
        .doc("The longest wait before a share-partition's initialization is tried again."),
    row("errors.deadletterqueue.auto.create.topics.enable", Kind::Bool)
        .default("false")
        .live()
        .doc("Whether a missing dead-letter topic is created."),
    row("errors.deadletterqueue.topic.name.prefix", Kind::Text(Form::Free))
        .default("dlq.")
        .live()
        .doc("The prefix that a dead-letter topic's name must have. Empty allows every name."),
    count("share.coordinator.state.topic.num.partitions", 1, 10_000)
        .default("50")
        .doc("Partitions of `__share_group_state` when the topic is created."),
    row("share.coordinator.state.topic.segment.bytes", int(1, INT_MAX).of(Unit::Bytes))
        .default("100MiB")
        .doc("The size of a segment of `__share_group_state`; 1 MiB at least."),
    count("share.coordinator.snapshot.update.records.per.snapshot", 0, 500)
        .default("500")
        .doc("The updates of a share-partition's state between two snapshots."),
    millis("share.coordinator.cold.partition.snapshot.interval.ms", 1, INT_MAX).default("5m").doc(
        "The age at which an idle share-partition gets a new snapshot, so that older records can \
         be deleted.",
    ),
    millis("share.coordinator.state.topic.prune.interval.ms", 1, INT_MAX)
        .default("5m")
        .doc("How often `__share_group_state` is deleted below the oldest snapshot in use."),
];

/// A row for a time.
pub(super) const fn millis(name: &'static str, min: i64, max: i64) -> Setting {
    row(name, int(min, max).of(Unit::Millis))
}

/// A row for a number without a unit.
pub(super) const fn count(name: &'static str, min: i64, max: i64) -> Setting {
    row(name, int(min, max).of(Unit::Count))
}
