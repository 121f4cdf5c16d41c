//! The rows for the nodes of a cluster. A single node ignores them.

use crate::setting::{Form, INT_MAX, Kind, LONG_MAX, Setting, Unit, int, long, row, short};

pub(crate) const CLUSTER: &[Setting] = &[
    row("process.roles", Kind::List(Form::Any)).default("broker,controller").doc(
        "One or both of `broker` and `controller`. A node with both and no other controller is a \
         single node, which ignores the settings of this section and the next \
         (`docs/reference/directories.md`).",
    ),
    row("controller.quorum.bootstrap.servers", Kind::List(Form::Any))
        .default("")
        .doc("Controllers to ask for the quorum's leader, as `host:port`."),
    row("controller.quorum.voters", Kind::List(Form::Any)).default("").doc(
        "The controllers that form a new quorum together, as `id@host:port`. Once it exists, \
             the quorum stores its voters, and this list only says where to find them.",
    ),
    row("drained.nodes", Kind::List(Form::NodeId)).live().doc(
        "Nodes that Corelog's controllers keep free of leaderships, as far as other nodes \
         suffice. They get new replicas only if other nodes or racks are too few. It counts only \
         as a dynamic config of all brokers, which `corelog cluster drain` sets.",
    ),
    row("replication.throttle.temporary", long(0, LONG_MAX).of(Unit::Bytes)).live().doc(
        "The rate that `corelog cluster` has set for all brokers with `--throttle`, where it needs \
         Kafka's throttle. Once nothing moves, that command or Corelog's controller removes it, \
         and the two replication rates if they equal it. It has no other effect.",
    ),
    row("security.inter.broker.protocol", Kind::Text(Form::Any)).default("PLAINTEXT").doc(
        "The name of the listener for other brokers, unless `inter.broker.listener.name` is set.",
    ),
    millis("initial.broker.registration.timeout.ms").default("1m").doc(
        "A start fails if no controller has accepted the broker within this time. A node with \
             the controller role waits without a limit.",
    ),
    millis("broker.heartbeat.interval.ms").default("2s").doc(
        "The time between two heartbeats to the active controller; at most 500 ms under \
             Corelog's controllers.",
    ),
    millis("broker.session.timeout.ms").default("9s").doc(
        "The time without a heartbeat after which the controllers fence a broker. Their own \
         setting decides; give the broker the same value. Unless it is set, Corelog's \
         controllers give Corelog's brokers 3 s.",
    ),
    millis("controller.quorum.fetch.timeout.ms").default("2s").doc(
        "After this time without a response the broker asks another controller. Under \
             Corelog's controllers it is at most a third of the session. It doubles, up to five \
             times, for a controller that keeps responding too slowly.",
    ),
    row("controller.quorum.retry.backoff.ms", int(0, INT_MAX).of(Unit::Millis))
        .default("20")
        .doc("The pause after a failed fetch of the metadata log."),
    millis("request.timeout.ms")
        .default("30s")
        .doc("The longest wait for the response of a controller or a transaction's participant."),
    row("controlled.shutdown.enable", Kind::Bool)
        .default("true")
        .doc("Hand over all leaderships before a stop."),
    row("disk.hang.timeout.ms", long(1, LONG_MAX).of(Unit::Millis))
        .default("10s")
        .doc("A broker asks to be fenced while a write to its disk takes longer than this."),
    row("log.dir.failure.timeout.ms", long(1, LONG_MAX).of(Unit::Millis))
        .default("30s")
        .doc("The broker stops if it cannot report a failed directory within this time."),
    row("replica.lag.time.max.ms", long(1, LONG_MAX).of(Unit::Millis)).default("30s").doc(
        "A follower leaves the ISR if it has not had the leader's whole log on its disk for this \
         time.",
    ),
    row("replica.fetch.wait.max.ms", int(0, INT_MAX).of(Unit::Millis))
        .default("500")
        .doc("The longest time for which a leader holds a follower's fetch that finds no records."),
    row("replica.fetch.min.bytes", int(0, INT_MAX).of(Unit::Bytes))
        .default("1")
        .doc("A leader holds a follower's fetch until it has so many bytes."),
    row("replica.fetch.max.bytes", int(0, INT_MAX).of(Unit::Bytes))
        .default("1MiB")
        .doc("Bytes of one partition in a follower's fetch. A larger batch comes whole."),
    row("replica.fetch.response.max.bytes", int(0, INT_MAX).of(Unit::Bytes))
        .default("10MiB")
        .doc("Bytes of all partitions in a follower's fetch. A larger batch comes whole."),
    row("replica.fetch.backoff.ms", int(0, INT_MAX).of(Unit::Millis))
        .default("1s")
        .doc("The longest pause of a follower after an error."),
    row("replica.memory.bytes", long(1, LONG_MAX).of(Unit::Bytes)).default("384MiB").doc(
        "The memory for the replicas of a cluster's broker, beside `memory.per.core`: 10 KiB for \
         each, and 2 KiB of fetch sessions for each other replica of its partition. By default \
         it is three quarters of the memory of all shards. Corelog's controllers refuse new \
         replicas beyond it; assigned ones are served.",
    ),
    millis("replica.socket.timeout.ms")
        .default("30s")
        .doc("A follower reconnects to a leader that has not responded within this time."),
    row("replica.selector.class", Kind::Text(Form::Any)).doc(
        "With `org.apache.kafka.common.replica.RackAwareReplicaSelector`, a consumer with a \
         `client.rack` reads from an in-sync replica in that rack. No other class is known.",
    ),
    row("offsets.topic.replication.factor", short(1).of(Unit::Count))
        .default("1")
        .doc("Replicas of `__consumer_offsets` when it is created. The default in a cluster is 3."),
    millis("offsets.commit.timeout.ms")
        .default("5s")
        .doc("The longest wait of a coordinator's response for the in-sync replicas."),
    row("transaction.state.log.replication.factor", short(1).of(Unit::Count)).default("1").doc(
        "Replicas of `__transaction_state` when it is created. The default in a cluster is 3.",
    ),
    row("transaction.state.log.min.isr", int(1, INT_MAX).of(Unit::Count)).default("1").doc(
        "The `min.insync.replicas` of `__transaction_state` when it is created. The default in a \
         cluster is 2.",
    ),
    row("share.coordinator.state.topic.replication.factor", short(1).of(Unit::Count))
        .default("1")
        .doc(
            "Replicas of `__share_group_state` when the topic is created. The default in a cluster \
             is 3, or `offsets.topic.replication.factor` if that is less.",
        ),
    row("share.coordinator.state.topic.min.isr", short(1).of(Unit::Count)).default("1").doc(
        "The `min.insync.replicas` of `__share_group_state` when the topic is created. The default \
         is 2 with three replicas or more.",
    ),
];

/// The rows that only a node with the controller role has.
pub(crate) const CONTROLLER: &[Setting] = &[
    millis("controller.quorum.election.timeout.ms").default("500").doc(
        "A voter that has not heard from a leader campaigns after this time, or up to twice as \
         long. Kafka's default is 1 s.",
    ),
    millis("controller.quorum.restart.wait.ms").default("10000").doc(
        "A restarted voter first compares its log with all other voters, in case its disk was \
         rolled back. If only a majority runs, it waits this long for the rest.",
    ),
    row("controller.quorum.auto.join.enable", Kind::Bool).doc(
        "Unset, a voter that has lost its disk becomes a voter again by itself. With `true` a \
         new controller does too; unset, it is a spare that the autopilot can put in a dead \
         voter's place. With `false` both wait for `corelog cluster add-voter`.",
    ),
    row("auto.leader.rebalance.enable", Kind::Bool)
        .default("true")
        .doc("Give each partition's leadership back to its first replica once that is in sync."),
    row("leader.imbalance.check.interval.seconds", long(1, LONG_MAX).of(Unit::Count))
        .default("10")
        .doc("The seconds from a change to the check for such partitions. Kafka's default is 300."),
    row("log.comparison.timeout.ms", long(0, LONG_MAX).of(Unit::Millis)).default("30s").doc(
        "How long a partition whose in-sync replicas have all restarted waits for a second log to \
         compare, before it elects the one that is back.",
    ),
    row("unclean.leader.election.interval.ms", long(1, LONG_MAX).of(Unit::Millis))
        .default("5m")
        .doc(
            "The time between two checks for leaderless partitions that allow an unclean election.",
        ),
    row("metadata.max.idle.interval.ms", int(0, INT_MAX).of(Unit::Millis)).default("500").doc(
        "The active controller writes a NoOp record after this time without one; 0 for never.",
    ),
];

/// Kafka's defaults of the rows whose table default is a single node's.
pub(crate) const CLUSTER_DEFAULTS: [(&str, u64); 3] = [
    ("offsets.topic.replication.factor", 3),
    ("transaction.state.log.replication.factor", 3),
    ("transaction.state.log.min.isr", 2),
];

const fn millis(name: &'static str) -> Setting {
    row(name, int(1, INT_MAX).of(Unit::Millis))
}
