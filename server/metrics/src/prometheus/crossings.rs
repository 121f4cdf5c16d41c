//! What it costs that requests are divided among shards (docs/design/scaling.md).

use super::family::{Family, counter};

pub(super) const FAMILIES: &[Family] = &[
    counter("corelog_shard_messages_total", &["shard"])
        .help("Messages that the shard has sent to other shards.")
        .of(|s, out| out.shards(s, |shard| shard.usage.crossings.messages)),
    counter("corelog_shard_calls_total", &["shard"])
        .help("Those that are calls to an owner or a coordinator.")
        .of(|s, out| out.shards(s, |shard| shard.usage.crossings.calls)),
    counter("corelog_shard_crossed_bytes_total", &["shard"])
        .help("Bytes of produced and fetched batches that it has passed to other shards.")
        .of(|s, out| out.shards(s, |shard| shard.usage.crossings.bytes)),
    counter("corelog_shard_wakeups_total", &["shard"])
        .help("Times that it has woken another shard for its messages.")
        .of(|s, out| out.shards(s, |shard| shard.usage.crossings.wakeups)),
    counter("corelog_journal_commits_total", &["shard"])
        .help("Writes to its journal, also the empty one that follows the last before a pause.")
        .of(|s, out| out.shards(s, |shard| shard.usage.commits)),
];
