//! The broker's rows for streams groups.

use super::share_settings::{count, millis};
use crate::setting::{Effect, Form, INT_MAX, Kind, LONG_MAX, Setting, Unit, long, row};

pub(crate) const STREAMS: &[Setting] = &[
    count("group.streams.max.size", 1, INT_MAX)
        .default("2147483647")
        .doc("The most members of a streams group."),
    millis("group.streams.session.timeout.ms", 1, INT_MAX)
        .default("45s")
        .doc("How long a member of a streams group may be silent before the member is removed."),
    millis("group.streams.min.session.timeout.ms", 1, INT_MAX)
        .default("45s")
        .doc("The shortest session timeout that a streams group may have."),
    millis("group.streams.max.session.timeout.ms", 1, INT_MAX)
        .default("60s")
        .doc("The longest session timeout that a streams group may have."),
    millis("group.streams.heartbeat.interval.ms", 1, INT_MAX)
        .default("5s")
        .doc("The time between the heartbeats of a streams group's member."),
    millis("group.streams.min.heartbeat.interval.ms", 1, INT_MAX)
        .default("5s")
        .doc("The shortest heartbeat interval that a streams group may have."),
    millis("group.streams.max.heartbeat.interval.ms", 1, INT_MAX)
        .default("15s")
        .doc("The longest heartbeat interval that a streams group may have."),
    millis("group.streams.initial.rebalance.delay.ms", 0, INT_MAX)
        .default("3s")
        .doc("How long the first member of an empty streams group waits for others."),
    millis("group.streams.assignment.interval.ms", 0, INT_MAX)
        .default("1s")
        .live()
        .doc("The least time between two assignments of a streams group."),
    millis("group.streams.min.assignment.interval.ms", 0, INT_MAX)
        .default("0")
        .doc("The shortest assignment interval that a streams group may have."),
    millis("group.streams.max.assignment.interval.ms", 0, INT_MAX)
        .default("15s")
        .doc("The longest assignment interval that a streams group may have."),
    row("group.streams.assignors", Kind::List(Form::Any))
        .default("sticky")
        .effect(Effect::Never("no Java class is loaded, and the assignor is always `sticky`"))
        .doc("The task assignors of streams groups."),
    count("group.streams.num.standby.replicas", 0, INT_MAX)
        .default("0")
        .doc("The standby tasks for each stateful task."),
    count("group.streams.max.standby.replicas", 0, INT_MAX)
        .default("2")
        .doc("The most standby tasks for each stateful task that a group may ask for."),
    count("group.streams.num.warmup.replicas", 0, INT_MAX)
        .default("2")
        .doc("The most warm-up tasks. No effect: as in Kafka 4.4, no group gets any."),
    count("group.streams.max.warmup.replicas", 0, INT_MAX)
        .default("20")
        .doc("The largest `streams.num.warmup.replicas` that a group may have."),
    row("group.streams.acceptable.recovery.lag", long(0, LONG_MAX).of(Unit::Count))
        .default("10000")
        .doc("The lag in records up to which members count a task as caught up."),
    millis("group.streams.task.offset.interval.ms", 1, INT_MAX)
        .default("60s")
        .doc("The time between a member's reports of its tasks' offsets."),
    millis("group.streams.min.task.offset.interval.ms", 1, INT_MAX)
        .default("15s")
        .doc("The shortest time between such reports that a group may have."),
    row("group.streams.rack.aware.assignment.tags", Kind::List(Form::Any))
        .default("")
        .doc("The client tags that members should have. A member without one is told so."),
];
