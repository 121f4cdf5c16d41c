//! Kafka's own broker settings that Corelog has no use for. A `server.properties` may contain
//! them; each is reported with the reason. What would leave a cluster less protected than its
//! owner believes is refused instead.

use std::sync::LazyLock;

use super::patterns::is_among;

/// What happens with a setting that only Kafka has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unsupported {
    /// It is not needed, and why.
    Ignored(&'static str),
    /// It has no effect, and what has the effect that was meant.
    Replaced(&'static str),
    /// The broker does not start with it, and why.
    Refused(&'static str),
}

/// Settings that are ignored for one reason.
pub(super) struct Ignored {
    /// The reason.
    pub(super) why: &'static str,
    /// Their names, separated by white space. One that ends in a dot stands for all that begin
    /// so: Kafka leaves those names to plug-ins and to listeners.
    names: &'static str,
}

impl Ignored {
    /// The names and beginnings of names.
    pub(super) fn names(&self) -> impl Iterator<Item = &'static str> {
        self.names.split_ascii_whitespace()
    }
}

/// All that are ignored.
pub(super) const IGNORED: &[Ignored] = &[
    Ignored {
        why: "it is for Kafka's controllers",
        names: "controller.quorum.election.backoff.max.ms controller.quorum.append.linger.ms \
                controller.quorum.request.timeout.ms \
                controller.quorum.fetch.snapshot.max.bytes controller.quorum.fetch.max.bytes \
                controller.socket.timeout.ms controller.performance.sample.period.ms \
                controller.performance.always.log.threshold.ms server.max.startup.time.ms \
                eligible.leader.replicas.enable",
    },
    Ignored {
        why: "they are for tests of Kafka's metadata log",
        names: "metadata.log.segment.min.bytes \
                internal.metadata.log.segment.bytes \
                internal.metadata.max.batch.size.in.bytes internal.metadata.delete.delay.millis",
    },
    Ignored {
        why: "each core runs one thread, `cores` says which",
        names: "num.replica.alter.log.dirs.threads group.coordinator.threads \
                group.coordinator.background.threads share.coordinator.threads \
                group.consumer.assignor.offload.enable",
    },
    Ignored {
        why: "the kernel sizes socket buffers by itself",
        names: "socket.send.buffer.bytes socket.receive.buffer.bytes \
                replica.socket.receive.buffer.bytes",
    },
    Ignored {
        why: "connections and requests are limited by `max.connections` and by memory",
        names: "socket.listen.backlog.size queued.max.requests queued.max.request.bytes \
                fetch.purgatory.purge.interval.requests \
                producer.purgatory.purge.interval.requests \
                delete.records.purgatory.purge.interval.requests \
                share.fetch.purgatory.purge.interval.requests",
    },
    Ignored {
        why: "a restart reads the journal, not checkpoints",
        names: "log.flush.offset.checkpoint.interval.ms \
                log.flush.start.offset.checkpoint.interval.ms \
                replica.high.watermark.checkpoint.interval.ms log.initial.task.delay.ms \
                controlled.shutdown.",
    },
    Ignored {
        why: "the memory for the keys of a log that is being compacted is used as far as it goes",
        names: "log.cleaner.io.buffer.load.factor",
    },
    Ignored {
        why: "`replica.lag.time.max.ms` and `replica.socket.timeout.ms` bound a follower's waits",
        names: "replica.lag.max.messages socket.connection.setup.timeout.ms \
                socket.connection.setup.timeout.max.ms",
    },
    Ignored {
        why: "a coordinator writes its records at once and uncompressed, with acks=all",
        names: "offsets.topic.compression.codec offsets.commit.required.acks \
                offsets.load.buffer.size group.coordinator.append.linger.ms \
                group.coordinator.cached.buffer.max.bytes \
                share.coordinator.state.topic.compression.codec \
                share.coordinator.load.buffer.size share.coordinator.append.linger.ms \
                share.coordinator.cached.buffer.max.bytes",
    },
    Ignored {
        why: "patterns are looked up as soon as there are other topics",
        names: "group.consumer.regex.refresh.interval.ms",
    },
    Ignored {
        why: "beyond those above, they choose Java classes or threads, or Kafka lacks them too",
        names: "group.share. group.streams. errors.deadletterqueue.",
    },
    Ignored {
        why: "`offsets.commit.timeout.ms` bounds the writes of every coordinator",
        names: "share.coordinator.write.timeout.ms",
    },
    Ignored {
        why: "a transaction's partitions are always checked with the coordinator",
        names: "transaction.state.log.load.buffer.size transaction.partition.verification.enable \
                add.partitions.to.txn.retry.backoff.ms \
                add.partitions.to.txn.retry.backoff.max.ms",
    },
    Ignored {
        why: "a transaction is aborted as soon as it is late",
        names: "transaction.abort.timed.out.transaction.cleanup.interval.ms",
    },
    Ignored {
        why: "silent producers are looked for with retention, ten minutes apart",
        names: "producer.id.expiration.check.interval.ms",
    },
    Ignored {
        why: "no transaction waits for another system's commit",
        names: "transaction.two.phase.commit.enable",
    },
    Ignored {
        why: "tiered storage is built in, and `remote.log.storage.url` names its store",
        names: "remote.log.storage.manager.class.name remote.log.storage.manager.class.path \
                remote.log.storage.manager.impl.prefix remote.log.metadata.manager.class.name \
                remote.log.metadata.manager.class.path remote.log.metadata.manager.impl.prefix \
                remote.log.metadata.manager.listener.name \
                remote.log.metadata.custom.metadata.max.bytes \
                remote.log.index.file.cache.total.size.bytes remote.log.index.file.cache.ttl.ms \
                remote.log.manager.thread.pool.size remote.log.manager.copier.thread.pool.size \
                remote.log.manager.expiration.thread.pool.size \
                remote.log.manager.follower.thread.pool.size \
                remote.log.manager.task.retry.backoff.ms \
                remote.log.manager.task.retry.backoff.max.ms remote.log.manager.task.retry.jitter \
                remote.log.reader.threads remote.log.reader.max.pending.tasks \
                remote.log.manager.copy.quota.window.num \
                remote.log.manager.copy.quota.window.size.seconds \
                remote.log.manager.fetch.quota.window.num \
                remote.log.manager.fetch.quota.window.size.seconds rsm.config. rlmm.config.",
    },
    Ignored {
        why: "beyond those above, Kafka's broker has no such setting either",
        names: "sasl. ssl.",
    },
    Ignored {
        why: "quotas are set with `kafka-configs`, and their window is ten seconds",
        names: "quota.producer.default quota.consumer.default quota.window.num \
                quota.window.size.seconds controller.quota.window.num \
                controller.quota.window.size.seconds",
    },
    Ignored {
        why: "throttled replicas and moved partitions are copied at an even rate",
        names: "replication.quota.window.num replication.quota.window.size.seconds \
                alter.log.dirs.replication.quota.window.num \
                alter.log.dirs.replication.quota.window.size.seconds",
    },
    Ignored {
        why: "no Java class is loaded for metrics",
        names: "metric.reporters metrics.num.samples metrics.sample.window.ms \
                metrics.recording.level kafka.metrics.reporters \
                kafka.metrics.polling.interval.secs auto.include.jmx.reporter \
               ",
    },
    Ignored {
        why: "Kafka itself does not have it any more",
        names: "zookeeper. broker.id.generation.enable reserved.broker.max.id \
                inter.broker.protocol.version log.message.format.version \
                log.message.timestamp.difference.max.ms log.message.downconversion.enable \
                control.plane.listener.name group.coordinator.new.enable \
                leader.imbalance.per.broker.percentage \
                password.encoder. delegation.token.master.key",
    },
    Ignored {
        why: "it is for a plug-in, or for another distribution of Kafka",
        names: "confluent. strimzi. cruise.control. kafka.timeline. kafka.ganglia. \
                kafka.graphite. external.kafka. prometheus.metrics.reporter. \
                client.quota.callback.static. enable.fips",
    },
    Ignored {
        why: "only the node's own file and variables use providers, and all they name may be read",
        names: "config.providers config.providers.",
    },
    Ignored {
        why: "a listener's own settings are those of TLS and SASL, and two limits of connections",
        names: "listener.name.",
    },
    Ignored {
        why: "it is for testing Kafka",
        names: "unstable.api.versions.enable unstable.feature.versions.enable",
    },
];

/// The names of `IGNORED`, split once, each with its reason.
static IGNORED_NAMES: LazyLock<Vec<(&str, &str)>> = LazyLock::new(|| {
    IGNORED.iter().flat_map(|group| group.names().map(|name| (name, group.why))).collect()
});

/// Names that Kafka's broker does not have (any more), and the settings that do what they say.
const REPLACED: [(&str, &str); 10] = [
    ("port", "use `listeners`"),
    ("host.name", "use `listeners`"),
    ("advertised.port", "use `advertised.listeners`"),
    ("advertised.host.name", "use `advertised.listeners`"),
    ("log.cleanup.interval.mins", "use `log.retention.check.interval.ms`"),
    ("max.request.size", "it is for producers; the broker's limit is `message.max.bytes`"),
    ("buffer.memory", "it is for producers; a core of the broker has `memory.per.core`"),
    ("fetch.message.max.bytes", "it is for consumers; the broker's limit is `fetch.max.bytes`"),
    ("max.partition.fetch.bytes", "it is for consumers; the broker's limit is `fetch.max.bytes`"),
    ("bootstrap.servers", "it is for clients; the broker has `listeners`"),
];

/// Settings whose effect would be missed.
const REFUSED: [(&str, &str); 6] = [
    ("create.topic.policy.class.name", "no Java class is loaded to check new topics"),
    ("alter.config.policy.class.name", "no Java class is loaded to check changed settings"),
    ("client.quota.callback.class", "no Java class is loaded to limit clients"),
    ("broker.interceptor.class", "no Java class is loaded to intercept requests"),
    ("confluent.log.placement.constraints", "replicas are placed by `broker.rack` alone"),
    (
        "confluent.security.event.router.config",
        "the audit log goes to the node's log, not to topics",
    ),
];

/// Settings without an effect, the values whose effect would be missed, and why. The values are in
/// lower case, and `*` stands for any text.
pub(super) const REFUSED_VALUES: [(&str, &str, &str); 4] = [
    ("zookeeper.metadata.migration.enable", "true", "only Kafka 3.9 migrates from ZooKeeper"),
    ("confluent.tier.enable", "true", "topics are tiered by `remote.storage.enable`"),
    ("enable.fips", "true", "there is no FIPS mode"),
    ("ssl.provider", "*fips sunpkcs11*", "there is no FIPS mode and no PKCS #11"),
];

/// Why this value of a setting without an effect is refused.
pub(super) fn refusal(name: &str, value: &str) -> Option<&'static str> {
    let (_, values, why) = REFUSED_VALUES.into_iter().find(|row| row.0 == name)?;
    is_among(values, &value.trim().to_ascii_lowercase()).then_some(why)
}

/// Whether a refused setting names a class that only Kafka's controllers load.
pub(super) fn is_policy(name: &str) -> bool {
    name.ends_with(".policy.class.name")
}

/// What happens with `name = value`; `None` if Kafka does not have it either.
pub(super) fn unsupported(name: &str, value: &str) -> Option<Unsupported> {
    let value = value.trim();
    if let Some(why) = refusal(name, value) {
        return Some(Unsupported::Refused(why));
    }
    if let Some((_, why)) = REFUSED.iter().find(|(refused, _)| *refused == name) {
        return Some(match value.is_empty() {
            true => Unsupported::Ignored("it is empty"),
            false => Unsupported::Refused(why),
        });
    }
    if let Some((_, instead)) = REPLACED.iter().find(|(replaced, _)| *replaced == name) {
        return Some(Unsupported::Replaced(instead));
    }
    let is_it = |known: &str| match name.strip_prefix(known) {
        Some(rest) => known.ends_with('.') != rest.is_empty(),
        None => false,
    };
    IGNORED_NAMES.iter().find(|(known, _)| is_it(known)).map(|(_, why)| Unsupported::Ignored(why))
}

/// Whether Kafka's broker has a setting of this name.
pub(super) fn is_known(name: &str) -> bool {
    matches!(unsupported(name, ""), Some(Unsupported::Ignored(_) | Unsupported::Refused(_)))
}

/// Every name, to find the one that was misspelt.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    IGNORED_NAMES
        .iter()
        .map(|(name, _)| *name)
        .chain(REFUSED.iter().map(|(refused, _)| *refused))
        .filter(|name| !name.ends_with('.'))
}

/// The settings that are refused, and why.
pub(super) fn refused() -> impl Iterator<Item = (&'static str, &'static str)> {
    REFUSED.into_iter()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verdicts() {
        let table = [
            ("queued.max.requests", "8", Some(true)),
            ("sasl.mechanism", "x", Some(true)),
            ("ssl.", "x", None),
            ("listener.name.internal.num.io.threads", "x", Some(true)),
            ("client.quota.callback.class", "", Some(true)),
            ("client.quota.callback.class", "a.B", Some(false)),
            ("queued.max.request", "8", None),
        ];
        for (name, value, ignored) in table {
            let found = unsupported(name, value).map(|v| matches!(v, Unsupported::Ignored(_)));
            assert_eq!(found, ignored, "{name}");
        }
    }
}
