//! The rows for those of Kafka's pools of threads that its tools resize while it runs.

use crate::setting::{Effect, INT_MAX, Setting, Unit, int, row};

pub(crate) const THREADS: &[Setting] = &[
    pool("num.network.threads", 1).default("3").doc("Threads for the sockets of a listener."),
    pool("num.io.threads", 1).default("8").doc("Threads that work on requests."),
    pool("num.replica.fetchers", 1).default("1").doc("Threads that copy from another broker."),
    pool("num.recovery.threads.per.data.dir", 1).default("2").doc("Threads that recover logs."),
    pool("background.threads", 1).default("10").doc("Threads for periodic work."),
    pool("log.cleaner.threads", 0)
        .default("1")
        .effect(Effect::Partly("any other number gives each core one thread"))
        .doc("Threads that compact logs. 0 turns compaction off, and only a restart changes that."),
];

const fn pool(name: &'static str, least: i64) -> Setting {
    row(name, int(least, INT_MAX).of(Unit::Count))
        .effect(Effect::Never("each core runs one thread, `cores` says which"))
        .live()
}
