//! The rows for ignored settings that Kafka lets clients alter. Only dynamic configs use them.

use crate::setting::{Effect, Form, INT_MAX, Kind, LONG_MAX, Setting, Unit, int, long, row};

/// Without `config.providers`: a client would expect its variables to be filled in.
pub(crate) const ALTERABLE: &[Setting] = &[
    ignored("group.consumer.assignor.offload.enable", Kind::Bool),
    int_from("group.coordinator.cached.buffer.max.bytes", 512 << 10),
    ignored("group.share.assignor.offload.enable", Kind::Bool),
    ignored("group.streams.assignor.offload.enable", Kind::Bool),
    ignored("log.cleaner.io.buffer.load.factor", Kind::Double(f64::MIN, f64::MAX)),
    ignored("metric.reporters", Kind::List(Form::Any)),
    positive_long("remote.log.index.file.cache.total.size.bytes"),
    int_from("remote.log.manager.copier.thread.pool.size", 1),
    int_from("remote.log.manager.expiration.thread.pool.size", 1),
    int_from("remote.log.manager.follower.thread.pool.size", 1),
    int_from("remote.log.reader.threads", 1),
    int_from("share.coordinator.cached.buffer.max.bytes", 512 << 10),
    ignored("transaction.partition.verification.enable", Kind::Bool),
];

const fn ignored(name: &'static str, kind: Kind) -> Setting {
    row(name, kind)
        .effect(Effect::Never("only Java brokers read it"))
        .live()
        .doc("A dynamic config of Kafka.")
}

const fn int_from(name: &'static str, least: i64) -> Setting {
    ignored(name, int(least, INT_MAX).of(Unit::Count))
}

const fn positive_long(name: &'static str) -> Setting {
    ignored(name, long(1, LONG_MAX).of(Unit::Count))
}
