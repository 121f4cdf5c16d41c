//! The rows for the broker, in the groups of the documentation: Kafka's names that Corelog honours
//! or that tools read, and Corelog's own.

use super::autopilot_settings::AUTOPILOT;
use super::change_settings::CHANGES;
use super::cluster_settings::{CLUSTER, CONTROLLER};
use super::core_settings::{MEMORY_PER_CORE, SHARDS};
use super::metadata_settings::METADATA;
use super::network_settings::NETWORK;
use super::operation_settings::OPERATION;
use super::remote_settings::REMOTE;
use super::security_settings::{ACCESS, SASL, TLS};
use super::service_settings::SERVICES;
use super::share_settings::SHARE;
use super::streams_settings::STREAMS;
use super::thread_settings::THREADS;
use super::topic_settings::TOPIC;
use crate::setting::{
    Effect, Form, GIB, INT_MAX, KIB, Kind, LONG_MAX, MIB, Scope, Setting, SettingGroup, Unit,
    UpdateMode, int, long, row,
};

/// Everything that the broker may set.
pub(crate) const BROKER: &[SettingGroup] = &[
    SettingGroup { title: "Identity and network", rows: NETWORK },
    SettingGroup { title: "Authentication and authorization", rows: ACCESS },
    SettingGroup { title: "TLS", rows: TLS },
    SettingGroup { title: "SASL", rows: SASL },
    SettingGroup { title: "A broker in a cluster", rows: CLUSTER },
    SettingGroup { title: "A controller", rows: CONTROLLER },
    SettingGroup { title: "The autopilot", rows: AUTOPILOT },
    SettingGroup { title: "The list of changes", rows: CHANGES },
    SettingGroup { title: "Cores, memory and disk", rows: MACHINE },
    SettingGroup { title: "Shards", rows: SHARDS },
    SettingGroup { title: "Topics", rows: TOPICS },
    SettingGroup { title: "Defaults of topic settings", rows: TOPIC_DEFAULTS },
    SettingGroup { title: "Tiered storage and backups", rows: REMOTE },
    SettingGroup { title: "Producers and consumers", rows: CLIENTS },
    SettingGroup { title: "Consumer groups", rows: GROUPS },
    SettingGroup { title: "Share groups", rows: SHARE },
    SettingGroup { title: "Streams groups", rows: STREAMS },
    SettingGroup { title: "The metadata log", rows: METADATA },
    SettingGroup { title: "Schema registry, REST proxy and console", rows: SERVICES },
    SettingGroup { title: "Running it", rows: OPERATION },
    SettingGroup { title: "Kafka's pools of threads", rows: THREADS },
];

const MACHINE: &[Setting] = &[
    row("data.dir", Kind::Text(Form::Directories))
        .aliases(&["log.dirs", "log.dir"])
        .default("./corelog-data")
        .doc(
            "The directories that hold everything Corelog writes, one for each disk. The first \
             start puts the metadata into `metadata.log.dir`, without which a single node cannot \
             start. Any other that fails, or is left out, takes only its own partitions offline. \
             A new partition goes to the working one that has the fewest of its topic.",
        ),
    row("cordoned.log.dirs", Kind::List(Form::Path)).default("").live().doc(
        "Directories in which no partition is created, and to which none is moved; `*` is all. \
         Those that they have stay.",
    ),
    row("lost.log.dirs", Kind::List(Form::DirectoryId)).doc(
        "Directories that will never come back, by the ids that the log names at a start without \
         them. Their records are given up: their partitions begin anew, empty, in the others. \
         Until then no empty directory is taken into use, since it may be a disk that is not \
         mounted.",
    ),
    row("replica.alter.log.dirs.io.max.bytes.per.second", long(0, LONG_MAX).of(Unit::Bytes))
        .default("9223372036854775807")
        .live()
        .doc(
            "Bytes a second that are copied of partitions that move to another directory; the \
             cores that are moving one divide it equally. A partition that is written faster never \
             arrives. A restart cancels moves that are not finished.",
        ),
    replication_rate("leader.replication.throttled.rate")
        .doc("Bytes a second that leaders send to throttled replicas."),
    replication_rate("follower.replication.throttled.rate")
        .doc("Bytes a second that throttled replicas fetch."),
    row("cores", Kind::Text(Form::Cores)).default("all").doc(
        "The processor cores to run on, one thread pinned to each: `all` that the process may \
         use, or a list such as `0,1,4-7`. With more directories than cores there is a thread for \
         each directory, and each has the memory and the journal of a core. Under a CPU quota, or \
         with too little memory, `all` is fewer cores ([cores.md](cores.md)).",
    ),
    row("memory.per.core", MEMORY_PER_CORE).default("512MiB").doc(
        "The memory that each core may use for requests, records and indexes. It is a limit, not \
         a reservation. By default it is half of what the machine, or the process's cgroup, has, \
         less each `core.N.memory`, divided by the other shards, or at most that half divided by \
         the process's cores if `cores` leaves some unused; `512MiB` where that is not \
         told. The other half is for the kernel's sockets and for other programs. The newest \
         records give memory back when less than a sixteenth of the machine's is free.",
    ),
    share("memory.share.requests").default("20").doc(
        "Percent of `memory.per.core` for requests: one half while they are \
             received, one half for working on them and for their answers. A request \
             that takes more than both to answer ends its connection.",
    ),
    share("memory.share.dirty").default("15").doc(
        "Percent of `memory.per.core` for records that are in the journal and not yet in their \
         segment, and never more than all journal files but one. Beyond it producers are asked to \
         retry.",
    ),
    share("memory.share.tail").default("40").doc(
        "Percent of `memory.per.core` for the newest records, from which consumers that keep up \
         are served; with what the journal's size leaves of `memory.share.dirty`.",
    ),
    share("memory.share.fetches").default("15").doc(
        "Percent of `memory.per.core` for responses on their way to consumers, for reading them \
         from files, and an eighth of it for incremental fetch sessions.",
    ),
    share("memory.share.indexes")
        .default("5")
        .doc("Percent of `memory.per.core` for indexes of segments."),
    row("journal.file.bytes", long(MIB, GIB).step(4 * KIB).of(Unit::Bytes)).default("32MiB").doc(
        "The size of a journal file. All journal files together are what a restart reads. With \
             more than 16 shards the default shrinks, down to `8MiB`, unless \
             `journal.files` is set.",
    ),
    row("journal.files", int(2, 64).of(Unit::Count))
        .default("4")
        .doc("How many journal files each core has; they are written in turn."),
    row("journal.direct.bytes", long(4 * KIB, GIB).of(Unit::Bytes)).default("64KiB").doc(
        "From this size on, record batches of a partition that are journaled together are written \
         straight to their segment, and the journal only refers to them: once, not twice. Unless \
         this is set, each core tries that and the journal in turns, and takes the faster. `1GiB` \
         is never; then the largest batch is a quarter of a journal file.",
    ),
    row("log.segment.recycle", Kind::Bool).default("true").doc(
        "A partition that gets more than 256 KiB/s writes its next segments over the files that \
         retention or compaction has freed of it, which is faster. Files that it does not use \
         come free a minute after `log.retention.check.interval.ms`, at once when space is short; \
         the active segment takes the room of a whole one.",
    ),
    row("log.segment.prewrite.bytes", long(0, LONG_MAX).of(Unit::Bytes)).default("1GiB").doc(
        "Bytes of zeroed segment files that each core writes ahead while the disk is idle, for \
         busy partitions without a file to recycle. A core begins once those have written a \
         quarter of this, and frees the files when space is short. Off with 0, or without \
         `log.segment.recycle`.",
    ),
    row("disk.reserve.bytes", long(0, LONG_MAX).of(Unit::Bytes)).default("256MiB").doc(
        "Bytes of the disk that producers leave free. They are refused, whatever the size of what \
         they send, while less is free than this and, for each core, its memory for \
         `memory.share.dirty`, whose records still go to their segments; reading, committing \
         offsets and deleting go on. The log says when it begins and when it is over.",
    ),
];

const TOPICS: &[Setting] = &[
    row("num.partitions", int(1, INT_MAX).of(Unit::Count)).default("1").doc(
        "How many partitions a topic gets whose creator does not say. In a cluster, only for \
         automatic creation; otherwise the controllers' value counts.",
    ),
    row("default.replication.factor", int(1, i16::MAX as i64).of(Unit::Count)).default("1").doc(
        "How many replicas a topic gets whose creator does not say. Unset, it gets one on each \
         broker, up to three. In a cluster, only for automatic creation; otherwise the \
         controllers' value counts.",
    ),
    row("clamp.replication.factor", Kind::Bool).default("false").doc(
        "Create a topic with as many replicas as there are brokers when more are asked for, \
         instead of refusing it. On under `--dev`.",
    ),
    row("auto.create.topics.enable", Kind::Bool)
        .default("true")
        .doc("Create a topic when a client asks for one that does not exist and wants it created."),
    row("delete.topic.enable", Kind::Bool).default("true").doc(
        "Let clients delete topics; otherwise they are refused. In a cluster the controllers' \
         value counts.",
    ),
    row("log.retention.check.interval.ms", long(1, LONG_MAX).of(Unit::Millis))
        .default("5m")
        .doc("How often to look for segments that are too old or too many."),
    row("log.erase.interval.ms", long(100, 900_000).of(Unit::Millis)).default("10m").doc(
        "How often to erase old copies of records. Deleted records leave segments, journals, \
         rescue files and recycled files within four of these intervals after \
         `file.delete.delay.ms`.",
    ),
    row("log.scrub.period.ms", long(0, LONG_MAX).of(Unit::Millis)).default("7d").doc(
        "The period in which the broker reads and verifies all its stored records, at an even \
         pace. 0 turns this scrub off; records are still verified before they are used.",
    ),
    row("log.cleaner.enable", Kind::Bool).default("true").doc(
        "Compact the logs of topics with the policy `compact`. Without it they keep every record, \
         those of groups' offsets too.",
    ),
    row("log.cleaner.backoff.ms", long(0, LONG_MAX).of(Unit::Millis)).live().default("15s").doc(
        "How often to look for a log to compact when there was none; at least 100 ms. A log \
             that is due and keeps growing does not wait for it.",
    ),
    row("log.cleaner.dedupe.buffer.size", long(MIB, LONG_MAX).of(Unit::Bytes))
        .default("128MiB")
        .live()
        .doc(
            "Memory, of all cores together and beside `memory.per.core`, for the keys of logs that \
             are being compacted: 25 bytes or more for each. A core borrows as much as its log \
             needs. A log with more keys is compacted in several passes.",
        ),
    row("log.cleaner.io.buffer.size", int(0, INT_MAX).of(Unit::Bytes))
        .default("512KiB")
        .live()
        .doc(
            "How much of a log is read at a time to compact it; less than 4 KiB counts as 4 KiB. \
             Far behind, the cleaner reads four times as much, up to 2 MiB.",
        ),
    row("log.cleaner.io.max.bytes.per.second", Kind::Double(0.0, f64::MAX))
        .default("1.7976931348623157E308")
        .live()
        .doc(
            "How many bytes compaction reads and writes a second, at most, on all cores together. \
             With a limit, a backlog never throttles producers.",
        ),
];

const TOPIC_DEFAULTS: &[Setting] = &[
    default_of("cleanup.policy", "log.cleanup.policy"),
    default_of("compression.type", "compression.type"),
    default_of("compression.gzip.level", "compression.gzip.level"),
    default_of("compression.lz4.level", "compression.lz4.level"),
    default_of("compression.zstd.level", "compression.zstd.level"),
    default_of("delete.retention.ms", "log.cleaner.delete.retention.ms"),
    default_of("file.delete.delay.ms", "log.segment.delete.delay.ms"),
    default_of("flush.messages", "log.flush.interval.messages"),
    default_of("flush.ms", "log.flush.interval.ms").unset(),
    weaker("flush.ms", "log.flush.scheduler.interval.ms", long(0, LONG_MAX).of(Unit::Millis))
        .default("9223372036854775807"),
    default_of("index.interval.bytes", "log.index.interval.bytes"),
    default_of("local.retention.bytes", "log.local.retention.bytes"),
    default_of("local.retention.ms", "log.local.retention.ms"),
    default_of("max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"),
    default_of("max.decompressed.message.bytes", "max.decompressed.message.bytes"),
    default_of("max.message.bytes", "message.max.bytes"),
    default_of("message.timestamp.after.max.ms", "log.message.timestamp.after.max.ms"),
    default_of("message.timestamp.before.max.ms", "log.message.timestamp.before.max.ms"),
    default_of("message.timestamp.type", "log.message.timestamp.type"),
    default_of("min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio"),
    default_of("min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms"),
    default_of("min.insync.replicas", "min.insync.replicas"),
    default_of("preallocate", "log.preallocate"),
    default_of("remote.copy.lag.bytes", "log.remote.copy.lag.bytes"),
    default_of("remote.copy.lag.ms", "log.remote.copy.lag.ms"),
    default_of("retention.bytes", "log.retention.bytes"),
    weaker("retention.ms", "log.retention.ms", long(1, LONG_MAX).or_negative().of(Unit::Millis))
        .live(),
    weaker(
        "retention.ms",
        "log.retention.minutes",
        int(1, INT_MAX).or_negative().of(Unit::Minutes),
    ),
    weaker("retention.ms", "log.retention.hours", int(1, INT_MAX).or_negative().of(Unit::Hours))
        .default("7d"),
    default_of("segment.bytes", "log.segment.bytes"),
    default_of("segment.index.bytes", "log.index.size.max.bytes"),
    default_of("segment.jitter.ms", "log.roll.jitter.ms").unset(),
    weaker("segment.jitter.ms", "log.roll.jitter.hours", int(0, INT_MAX).of(Unit::Hours))
        .default("0"),
    default_of("segment.ms", "log.roll.ms").unset(),
    weaker("segment.ms", "log.roll.hours", int(1, INT_MAX).of(Unit::Hours)).default("7d"),
    default_of("unclean.leader.election.enable", "unclean.leader.election.enable"),
    default_of("write.caching", "log.write.caching"),
    default_of("write.delay.ms", "log.write.delay.ms"),
];

const CLIENTS: &[Setting] = &[
    row("fetch.max.bytes", int(1024, INT_MAX).of(Unit::Bytes))
        .default("55MiB")
        .doc("The most records, in bytes, that one fetch returns, whatever the consumer asks for."),
    row("max.incremental.fetch.session.cache.slots", int(0, INT_MAX).of(Unit::Count))
        .default("1000")
        .doc(
            "How many consumers may fetch incrementally at the same time: they are told only of \
             partitions that have changed. All shards share them, and each is guaranteed an equal \
             part, at least one. 0 turns it off, and every fetch is answered in full.",
        ),
    row("max.request.partition.size.limit", int(1, INT_MAX).of(Unit::Count))
        .default("2000")
        .doc("The most partitions in one response to DescribeTopicPartitions."),
    row("producer.id.expiration.ms", int(1, INT_MAX).of(Unit::Millis))
        .live()
        .default("1d")
        .doc("How long a partition remembers an idempotent producer that is silent."),
    row("producers.per.partition.max", int(1, 1_000_000).of(Unit::Count)).default("10000").doc(
        "How many idempotent producers a partition keeps ready. Beyond it, the one that has been \
         silent longest is parked: its retries are still recognized, but DescribeProducers \
         omits it.",
    ),
    row("transactional.id.expiration.ms", int(1, INT_MAX).of(Unit::Millis))
        .default("7d")
        .doc("How long a transactional id without a transaction is remembered."),
    row("transactional.id.memory.bytes", long(MIB, LONG_MAX).of(Unit::Bytes))
        .default("512MiB")
        .doc(
            "The memory for transactional ids, of all cores together and beside `memory.per.core`: \
         about 400 bytes for each. It is a limit, not a reservation. By default it is an eighth of \
         the memory of the machine, or of the process's cgroup; `512MiB` if that is unknown. \
         Beyond it new ids are refused until others expire; known ids keep working. The \
         partitions of open transactions may take as much again.",
        ),
    row("transaction.max.timeout.ms", int(1, INT_MAX).of(Unit::Millis))
        .default("15m")
        .doc("The longest transaction timeout a producer may ask for."),
    row(
        "transaction.remove.expired.transaction.cleanup.interval.ms",
        int(1, INT_MAX).of(Unit::Millis),
    )
    .default("1h")
    .doc("How often is looked for transactional ids that nobody uses."),
    row("transaction.state.log.num.partitions", int(1, 10_000).of(Unit::Count)).default("50").doc(
        "How many partitions the topic gets that keeps transactional ids. It matters only \
             until the first transactional producer makes it.",
    ),
    row("transaction.state.log.segment.bytes", int(1, INT_MAX).of(Unit::Bytes))
        .default("100MiB")
        .doc("The size of a segment of the topic that keeps transactional ids; 1 MiB at least."),
];

const ASSIGNORS: Form = Form::OneOf(&["uniform", "range"]);
const PROTOCOLS: Form = Form::OneOf(&["classic", "consumer", "share", "streams"]);
/// Kafka 5.0 will have them so (KIP-1237).
const ALWAYS_ON: Effect = Effect::Never(
    "only the levels of `group.version`, `share.version` and `streams.version` turn a protocol off",
);

const GROUPS: &[Setting] = &[
    row("group.min.session.timeout.ms", int(0, INT_MAX).or_negative().of(Unit::Millis))
        .default("6s")
        .doc("The shortest session timeout that a member of a classic group may ask for."),
    row("group.max.session.timeout.ms", int(0, INT_MAX).of(Unit::Millis))
        .default("30m")
        .doc("The longest session timeout that a member of a classic group may ask for."),
    row("group.initial.rebalance.delay.ms", int(0, INT_MAX).or_negative().of(Unit::Millis))
        .default("3s")
        .doc(
            "How long the first members of an empty classic group wait for others; each that comes \
         meanwhile prolongs it, up to the rebalance timeout.",
        ),
    row("group.max.size", int(1, INT_MAX).of(Unit::Count))
        .default("2147483647")
        .doc("The most members of a classic group."),
    row("group.consumer.session.timeout.ms", int(1, INT_MAX).of(Unit::Millis)).default("45s").doc(
        "How long a member of a consumer group (KIP-848) may be silent before it counts as gone.",
    ),
    row("group.consumer.heartbeat.interval.ms", int(1, INT_MAX).of(Unit::Millis))
        .default("5s")
        .doc(
            "How often members of consumer groups are told to send heartbeats, if there are many.",
        ),
    row("group.consumer.quick.heartbeat.interval.ms", int(1, INT_MAX).of(Unit::Millis))
        .default("250ms")
        .doc(
            "How often they are told to while there are few. Members hear of a change in their \
             group with their next heartbeat, and assignments are as much more frequent, \
             so a small group settles in a second. Up to 10 members of a coordinator are that \
             quick, classic ones not counted; more get 25 ms for each, and from 50 on \
             `group.consumer.heartbeat.interval.ms` counts. A member whose part is changing is \
             counted only among such members. A librdkafka member is quick only while its part \
             is changing: an early revocation can make it lose its subscription.",
        ),
    row("group.consumer.min.session.timeout.ms", int(1, INT_MAX).of(Unit::Millis))
        .default("45s")
        .doc(
            "The least `group.consumer.session.timeout.ms`, and the least \
             `consumer.session.timeout.ms` of a group's own.",
        ),
    row("group.consumer.max.session.timeout.ms", int(1, INT_MAX).of(Unit::Millis))
        .default("1m")
        .doc(
            "The greatest `group.consumer.session.timeout.ms`, and the greatest \
             `consumer.session.timeout.ms` of a group's own.",
        ),
    row("group.consumer.min.heartbeat.interval.ms", int(1, INT_MAX).of(Unit::Millis))
        .default("5s")
        .doc(
            "The least `group.consumer.heartbeat.interval.ms`, and the least \
             `consumer.heartbeat.interval.ms` of a group's own.",
        ),
    row("group.consumer.max.heartbeat.interval.ms", int(1, INT_MAX).of(Unit::Millis))
        .default("15s")
        .doc(
            "The greatest `group.consumer.heartbeat.interval.ms`, and the greatest \
             `consumer.heartbeat.interval.ms` of a group's own.",
        ),
    row("group.consumer.max.size", int(1, INT_MAX).of(Unit::Count))
        .default("2147483647")
        .doc("The most members of a consumer group."),
    row("group.consumer.assignors", Kind::List(ASSIGNORS)).default("uniform,range").doc(
        "The assignors that members of consumer groups may choose; the first is for those who do \
         not.",
    ),
    row(
        "group.consumer.migration.policy",
        Kind::Choice(&["bidirectional", "upgrade", "downgrade", "disabled"]),
    )
    .default("bidirectional")
    .doc(
        "Which way groups with members may change between the classic protocol and that of \
         KIP-848, when members of the other one join or leave.",
    ),
    row("group.consumer.assignment.interval.ms", int(0, INT_MAX).of(Unit::Millis))
        .default("1s")
        .live()
        .doc("The least time between two assignments of a consumer group (KIP-1263)."),
    row("group.consumer.min.assignment.interval.ms", int(0, INT_MAX).of(Unit::Millis))
        .default("0")
        .doc(
            "The least `group.consumer.assignment.interval.ms`, and the least \
             `consumer.assignment.interval.ms` of a group's own.",
        ),
    row("group.consumer.max.assignment.interval.ms", int(0, INT_MAX).of(Unit::Millis))
        .default("15s")
        .doc(
            "The greatest `group.consumer.assignment.interval.ms`, and the greatest \
             `consumer.assignment.interval.ms` of a group's own.",
        ),
    row("group.coordinator.rebalance.protocols", Kind::List(PROTOCOLS))
        .default("classic,consumer,streams")
        .effect(ALWAYS_ON)
        .doc("The protocols that groups may use."),
    row("offset.metadata.max.bytes", int(0, INT_MAX).of(Unit::Bytes))
        .default("4KiB")
        .doc("The longest text that may be committed with an offset."),
    row("offsets.retention.minutes", int(1, INT_MAX).of(Unit::Count)).default("10080").doc(
        "How many minutes offsets are kept that nobody uses: from the last member's leaving on, or \
         from the commit on where there never were members.",
    ),
    row("offsets.retention.check.interval.ms", long(1, LONG_MAX).of(Unit::Millis))
        .default("10m")
        .doc("How often is looked for offsets that nobody uses, and for groups without any."),
    row("offsets.topic.num.partitions", int(1, 10_000).of(Unit::Count)).default("50").doc(
        "How many partitions the topic gets that keeps groups. It matters only until the first \
         group makes it.",
    ),
    row("offsets.topic.segment.bytes", int(1, INT_MAX).of(Unit::Bytes)).default("4MiB").doc(
        "The size of a segment of the topic that keeps groups; 1 MiB at least. A start reads the \
         last one whole, so it is smaller than Kafka's.",
    ),
];

/// A percentage of the memory of a core.
const fn share(name: &'static str) -> Setting {
    row(name, int(1, 90).of(Unit::Count))
}

/// A rate that `kafka-reassign-partitions --throttle` sets.
const fn replication_rate(name: &'static str) -> Setting {
    row(name, long(0, LONG_MAX).of(Unit::Bytes))
        .effect(Effect::Partly("as in Kafka, only a dynamic config counts"))
        .live()
}

/// The broker-wide default of a topic setting: live, and the same in all but its name.
const fn default_of(topic: &str, name: &'static str) -> Setting {
    let mut index = 0;
    while index < TOPIC.len() {
        let of = TOPIC[index];
        if equal(of.name, topic) {
            return Setting { name, scope: Scope::TopicDefault(of.name), ..of };
        }
        index += 1;
    }
    panic!("a broker setting is the default of a topic setting that does not exist")
}

/// A `default_of` with a type of its own, which is not changed while the broker runs.
const fn weaker(topic: &'static str, name: &'static str, kind: Kind) -> Setting {
    Setting { kind, change: UpdateMode::AtStart, ..default_of(topic, name).unset() }
}

const fn equal(left: &str, right: &str) -> bool {
    let (left, right) = (left.as_bytes(), right.as_bytes());
    if left.len() != right.len() {
        return false;
    }
    let mut index = 0;
    while index < left.len() {
        if left[index] != right[index] {
            return false;
        }
        index += 1;
    }
    true
}
