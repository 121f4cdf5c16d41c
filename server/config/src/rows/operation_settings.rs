//! The rows for the log, the metrics and the recording of events.

use crate::setting::{Effect, Form, INT_MAX, Kind, Setting, Unit, int, row};

const STORED: Effect = Effect::Later("the level is stored in the cluster's metadata");

/// On the port that the JMX exporter usually has beside Kafka.
pub const DEFAULT_HTTP_LISTENER: &str = "127.0.0.1:9404";

pub(crate) const OPERATION: &[Setting] = &[
    row("log.level", Kind::Choice(&["error", "warn", "info", "debug", "trace"]))
        .default("info")
        .doc("How much the broker says about itself, until its loggers are given other levels."),
    row("log.format", Kind::Choice(&["text", "json"])).default("text").doc(
        "With `json` each log line is an object: `time`, `level`, `logger`, `message`, and the \
         fields of the line.",
    ),
    row("http.listener", Kind::Text(Form::AddressOrOff)).default(DEFAULT_HTTP_LISTENER).doc(
        "Where metrics and health are served (`docs/reference/metrics.md`). \
         If the address is taken, that is \
         an error if it was set, and a warning if it is the default.",
    ),
    row("metrics.series.max", int(0, 100_000).of(Unit::Count)).default("1000").doc(
        "How many topics, partitions, groups and partitions of groups have series in `/metrics`, \
         of each kind: the largest, and those that lag most.",
    ),
    row("metrics.share.groups.max", int(0, 10_000).of(Unit::Count)).default("1000").doc(
        "How many share groups have their own counters on each shard; the rest are counted as \
         `(others)`. Each scrape copies these counters on the shard.",
    ),
    row("telemetry.max.bytes", int(1, INT_MAX).of(Unit::Bytes))
        .default("1MiB")
        .doc("The most that a client may push of its metrics at a time, compressed or not."),
    row("telemetry.series.max", int(0, 1_000_000).of(Unit::Count))
        .default("10000")
        .doc("How many series in `/metrics` all clients together may push; one client 1,000."),
    row("feature.metadata.version", int(7, 33).of(Unit::Count)).default("33").effect(STORED).doc(
        "The level of Kafka's `metadata.version` feature that clients are told; 33 is Kafka 4.4.",
    ),
    row("record.path", Kind::Text(Form::Path)).effect(Effect::Later("only tests record")).doc(
        "For finding bugs: write every event that reaches a core to files that begin with this \
         path, to be replayed later.",
    ),
];
