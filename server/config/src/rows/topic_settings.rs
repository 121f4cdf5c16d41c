//! The rows for topics: every topic setting of Kafka 4.4 with its type, bounds and default, and
//! ours. The broker-wide defaults in `broker_settings` take type, bounds and text from here.

use corelog_metadata::settings::caching::Caching;

use crate::setting::{
    Effect, Form, INT_MAX, Kind, LONG_MAX, MIB, Setting, Unit, hours, int, long, minutes, same,
    topic_row,
};

const TOPIC_NAME: &str = "io.confluent.kafka.serializers.subject.TopicNameStrategy";

const STRATEGIES: Kind = Kind::Choice(&[
    TOPIC_NAME,
    "io.confluent.kafka.serializers.subject.RecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
]);

/// Everything that a topic may set.
pub(crate) const TOPIC: &[Setting] = &[
    topic_row("autopilot.balance.enable", Kind::Bool, &[]).default("true").doc(
        "The autopilot may move the topic's replicas and leaderships for the sake of balance. It \
         rebuilds lost replicas in any case. Described only while it is set.",
    ),
    topic_row(
        "cleanup.policy",
        Kind::List(Form::OneOf(&["compact", "delete"])),
        &[same("log.cleanup.policy")],
    )
    .default("delete")
    .doc(
        "What happens to old records: `delete` drops whole segments by age and size, `compact` \
         keeps the newest record of each key. Empty keeps everything.",
    ),
    topic_row(
        "compression.gzip.level",
        int(1, 9).or(-1).of(Unit::Count),
        &[same("compression.gzip.level")],
    )
    .default("-1")
    .doc("How hard to try when `compression.type` is `gzip`; -1 is the library's own default."),
    topic_row(
        "compression.lz4.level",
        int(1, 17).of(Unit::Count),
        &[same("compression.lz4.level")],
    )
    .default("9")
    .effect(Effect::Never("the LZ4 encoder has one level"))
    .doc("How hard to try when `compression.type` is `lz4`."),
    topic_row(
        "compression.type",
        Kind::Choice(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]),
        &[same("compression.type")],
    )
    .default("producer")
    .doc("The codec in which batches are stored; `producer` leaves them as they came."),
    topic_row(
        "compression.zstd.level",
        int(-131_072, 22).of(Unit::Count),
        &[same("compression.zstd.level")],
    )
    .default("3")
    .doc("How hard to try when `compression.type` is `zstd`."),
    topic_row("confluent.key.schema.validation", Kind::Bool, &[])
        .default("false")
        .doc("As `confluent.value.schema.validation`, for keys."),
    topic_row("confluent.key.subject.name.strategy", STRATEGIES, &[])
        .default(TOPIC_NAME)
        .doc("As `confluent.value.subject.name.strategy`, for keys."),
    topic_row("confluent.value.schema.validation", Kind::Bool, &[]).default("false").doc(
        "Refuse a batch unless each value is null or names a schema of the topic's subject in the \
         schema registry. The `confluent.` configs are described only while they are set.",
    ),
    topic_row("confluent.value.subject.name.strategy", STRATEGIES, &[])
        .default(TOPIC_NAME)
        .doc("The subjects whose schemas `confluent.value.schema.validation` accepts."),
    topic_row(
        "delete.retention.ms",
        long(0, LONG_MAX).of(Unit::Millis),
        &[same("log.cleaner.delete.retention.ms")],
    )
    .default("1d")
    .doc("How long a compacted topic keeps the marker of a deleted key."),
    topic_row("deletion.protection", Kind::Bool, &[]).default("false").doc(
        "Refuse to delete the topic or its records, and refuse the changes of configs that would \
         drop records. Unset, it is on for `_schemas` while that topic holds schemas. Other topics \
         describe it only while it is set.",
    ),
    topic_row("delivery.grace.ms", long(0, LONG_MAX).of(Unit::Millis), &[]).default("10m").doc(
        "A holding topic keeps a sent record for at least this time. A failover or a restore sends \
         the records of up to twice this time again.",
    ),
    topic_row("delivery.max.delay.ms", long(0, LONG_MAX).of(Unit::Millis), &[])
        .default("366d")
        .doc("A holding topic refuses a batch with a record that is due later than this from now."),
    topic_row("delivery.paused", Kind::Bool, &[])
        .default("false")
        .doc("Send no records of this holding topic. It still takes new ones."),
    topic_row("delivery.target.topic", Kind::Text(Form::Any), &[]).doc(
        "Hold each record until the time in its header `deliver-at` or `deliver-after`, and then \
         send it to this topic. Retention applies only to sent records. The `delivery.` configs \
         are described only while they are set.",
    ),
    topic_row("errors.deadletterqueue.group.enable", Kind::Bool, &[])
        .default("false")
        .doc("Share groups may use the topic as their dead-letter queue."),
    topic_row(
        "file.delete.delay.ms",
        long(0, LONG_MAX).of(Unit::Millis),
        &[same("log.segment.delete.delay.ms")],
    )
    .default("1m")
    .doc("How long a segment's file outlives the segment."),
    topic_row(
        "flush.messages",
        long(1, LONG_MAX).of(Unit::Count),
        &[same("log.flush.interval.messages")],
    )
    .default("9223372036854775807")
    .doc(
        "With `write.caching`, a producer waits for the disk once so many records of the partition \
         are not on it; 1 turns caching off. Without, every batch waits for the disk.",
    ),
    topic_row(
        "flush.ms",
        long(0, LONG_MAX).of(Unit::Millis),
        &[same("log.flush.interval.ms"), same("log.flush.scheduler.interval.ms")],
    )
    .default("9223372036854775807")
    .doc("An upper bound for `write.delay.ms`. No other write is delayed."),
    topic_row("follower.replication.throttled.replicas", Kind::List(Form::ThrottledReplica), &[])
        .default("")
        .doc(
            "Replicas whose catching up is slowed down, as `partition:broker` pairs, or `*` for \
             all.",
        ),
    topic_row(
        "index.interval.bytes",
        int(0, INT_MAX).of(Unit::Bytes),
        &[same("log.index.interval.bytes")],
    )
    .default("4KiB")
    .effect(Effect::Never("an index has an entry for every 64 KiB"))
    .doc("At most so many bytes of log lie between two entries of its index."),
    topic_row("leader.replication.throttled.replicas", Kind::List(Form::ThrottledReplica), &[])
        .default("")
        .doc(
            "Replicas to which a leader sends more slowly, as `partition:broker` pairs, or `*` \
             for all.",
        ),
    topic_row(
        "local.retention.bytes",
        long(-2, LONG_MAX).of(Unit::Bytes),
        &[same("log.local.retention.bytes")],
    )
    .default("-2")
    .doc("How much of a tiered partition stays on this disk; -2 follows `retention.bytes`."),
    topic_row(
        "local.retention.ms",
        long(-2, LONG_MAX).of(Unit::Millis),
        &[same("log.local.retention.ms")],
    )
    .default("-2")
    .doc("How long records of a tiered partition stay on this disk; -2 follows `retention.ms`."),
    topic_row(
        "max.compaction.lag.ms",
        long(1, LONG_MAX).of(Unit::Millis),
        &[same("log.cleaner.max.compaction.lag.ms")],
    )
    .default("9223372036854775807")
    .doc("A record is compacted at the latest after this time."),
    topic_row(
        "max.decompressed.message.bytes",
        int(1, INT_MAX - 8).of(Unit::Bytes),
        &[same("max.decompressed.message.bytes")],
    )
    .default("2147483639")
    .doc(
        "The largest record, once decompressed, that a producer may send in a compressed batch. \
         Larger records that are already stored are still compacted and searched.",
    ),
    topic_row("max.message.bytes", int(0, INT_MAX).of(Unit::Bytes), &[same("message.max.bytes")])
        .default("1048588")
        .doc(
            "The largest record batch, as it is stored (compressed if it is). A batch beyond a \
             core's memory for requests (`memory.share.requests`) is refused whatever this allows. \
             It must fit a request, too (`socket.request.max.bytes`).",
        ),
    topic_row(
        "message.timestamp.after.max.ms",
        long(0, LONG_MAX).of(Unit::Millis),
        &[same("log.message.timestamp.after.max.ms")],
    )
    .default("1h")
    .doc("A producer's timestamp may be ahead of the broker's clock by so much."),
    topic_row(
        "message.timestamp.before.max.ms",
        long(0, LONG_MAX).of(Unit::Millis),
        &[same("log.message.timestamp.before.max.ms")],
    )
    .default("9223372036854775807")
    .doc("A producer's timestamp may be behind the broker's clock by so much."),
    topic_row(
        "message.timestamp.type",
        Kind::Choice(&["CreateTime", "LogAppendTime"]),
        &[same("log.message.timestamp.type")],
    )
    .default("CreateTime")
    .doc("Whose clock stamps the records: the producer's, or the broker's when it appends them."),
    topic_row(
        "min.cleanable.dirty.ratio",
        Kind::Double(0.0, 1.0),
        &[same("log.cleaner.min.cleanable.ratio")],
    )
    .default("0.5")
    .doc("Compact when more than this part of the log has not been compacted."),
    topic_row(
        "min.compaction.lag.ms",
        long(0, LONG_MAX).of(Unit::Millis),
        &[same("log.cleaner.min.compaction.lag.ms")],
    )
    .default("0")
    .doc("A record is not compacted before it has this age."),
    topic_row(
        "min.insync.replicas",
        int(1, INT_MAX).of(Unit::Count),
        &[same("min.insync.replicas")],
    )
    .default("1")
    .doc(
        "With `acks=all` a batch is refused while fewer replicas are in sync, or fewer than there \
         are. Unset, it is 2 for a partition with three replicas or more.",
    ),
    topic_row("mirror.adopted", long(0, LONG_MAX).of(Unit::Count), &[])
        .doc("When a mirror last adopted this topic, in milliseconds since 1970."),
    topic_row("mirror.failovers", int(1, INT_MAX).of(Unit::Count), &[])
        .doc("Counts failovers and restores. With each, schema ids leap and a scheduler rewinds."),
    topic_row("mirror.name", Kind::Text(Form::ClusterId), &[])
        .doc("The mirror that writes this topic. While this is set, clients can only read."),
    topic_row("mirror.sealed", Kind::Text(Form::Seal), &[])
        .doc("The mirror that wrote this topic, and how the copying ended."),
    topic_row("mirror.sealed.ends", Kind::Text(Form::Offsets), &[])
        .doc("Each partition's end offset at the promotion."),
    topic_row("mirror.sealed.losses", Kind::Text(Form::Any), &[])
        .doc("What the failover may have lost, as JSON. `corelog mirror failover` prints it."),
    topic_row("mirror.source", Kind::Text(Form::SourceTopic), &[])
        .doc("The topic of which this one is a copy. A source before Kafka 2.8 has no topic id."),
    topic_row("pinned.cores", Kind::List(Form::CoreRange), &[]).default("").doc(
        "The cores that serve this topic, such as `2,4-5`. Other topics leave them, unless they \
         are pinned to them too. Empty: not pinned. Applies while running, without copying data.",
    ),
    topic_row("preallocate", Kind::Bool, &[same("log.preallocate")])
        .default("false")
        .effect(Effect::Never("segments are preallocated in steps, and only for large batches"))
        .doc("Reserve a segment's full size on the disk when it is created."),
    topic_row(
        "remote.copy.lag.bytes",
        long(-1, LONG_MAX).of(Unit::Bytes),
        &[same("log.remote.copy.lag.bytes")],
    )
    .default("-1")
    .doc(
        "A segment is copied to tiered storage once so many bytes follow it; -1 follows \
         `local.retention.bytes`.",
    ),
    topic_row(
        "remote.copy.lag.ms",
        long(-1, LONG_MAX).of(Unit::Millis),
        &[same("log.remote.copy.lag.ms")],
    )
    .default("0")
    .doc("A segment is copied to tiered storage at this age; -1 follows `local.retention.ms`."),
    topic_row("remote.log.copy.disable", Kind::Bool, &[])
        .default("false")
        .doc("Move no more records to tiered storage. Backups still save the topic."),
    topic_row("remote.log.delete.on.disable", Kind::Bool, &[])
        .default("false")
        .doc("Allow turning tiering off, which deletes the records that are only remote."),
    topic_row("remote.storage.enable", Kind::Bool, &[])
        .default("false")
        .doc("Keep old segments in tiered storage. Not for compacted or internal topics."),
    topic_row(
        "retention.bytes",
        long(i64::MIN, LONG_MAX).of(Unit::Bytes),
        &[same("log.retention.bytes")],
    )
    .default("-1")
    .doc("Drop the oldest segments of a partition that is larger; negative is no limit."),
    topic_row(
        "retention.ms",
        long(-1, LONG_MAX).of(Unit::Millis),
        &[same("log.retention.ms"), minutes("log.retention.minutes"), hours("log.retention.hours")],
    )
    .default("7d")
    .doc(
        "Drop segments whose newest record is older; -1 is no limit. A record of a later time \
         than now is as old as its append. A clock that is put forward, and time in which the \
         broker did not run, count after an hour; a start believes the clock of the last append.",
    ),
    topic_row("segment.bytes", int(MIB, INT_MAX).of(Unit::Bytes), &[same("log.segment.bytes")])
        .default("1GiB")
        .doc("A segment that would grow beyond this is closed, and the next one begins."),
    topic_row(
        "segment.index.bytes",
        int(4, INT_MAX).of(Unit::Bytes),
        &[same("log.index.size.max.bytes")],
    )
    .default("10MiB")
    .effect(Effect::Never("indexes are sized by what they hold"))
    .doc("The size that is reserved for a segment's index."),
    topic_row(
        "segment.jitter.ms",
        long(0, LONG_MAX).of(Unit::Millis),
        &[same("log.roll.jitter.ms"), hours("log.roll.jitter.hours")],
    )
    .default("0")
    .doc(
        "Close a segment earlier than `segment.ms` by up to this time, so that not all partitions \
         do it at once.",
    ),
    topic_row(
        "segment.ms",
        long(1, LONG_MAX).of(Unit::Millis),
        &[same("log.roll.ms"), hours("log.roll.hours")],
    )
    .default("7d")
    .doc("A segment is closed after this time even if it is not full."),
    topic_row(
        "unclean.leader.election.enable",
        Kind::Bool,
        &[same("unclean.leader.election.enable")],
    )
    .default("false")
    .doc("Let a replica that is behind become leader when no other is left, and lose records."),
    topic_row("write.caching", Kind::Bool, &[same("log.write.caching")]).default("false").doc(
        "Acknowledge before the batch is on the disk, as Kafka does. The write follows at once, \
         unless `write.delay.ms` is set; a crash in between loses acknowledged records. \
         Transactions and internal topics wait for the disk all the same.",
    ),
    topic_row(
        "write.delay.ms",
        long(0, Caching::LONGEST_DELAY_MS as i64).of(Unit::Millis),
        &[same("log.write.delay.ms")],
    )
    .default("0")
    .doc(
        "With `write.caching`, delay a write that nobody waits for by up to this time, so that \
         batches share a flush. A crash loses that much more. Partitions with followers are never \
         delayed.",
    ),
];
