//! Log lines for the limits that the core reports, each limit at a bounded rate.

use std::cell::RefCell;
use std::collections::BTreeMap;

use corelog_core::group::pattern::MAX_PATTERN;
use corelog_core::id::Instant;
use corelog_core::limits::Limit;
use corelog_drive::LogRate;

use super::refusal::Refusal;

/// Characters of a group id in a line.
const GROUP_ID_CHARS: usize = 255;

thread_local! {
    /// The rate of each limit on this shard, by name.
    static RATES: RefCell<BTreeMap<&'static str, LogRate>> = RefCell::default();
}

/// If a line for this limit may be written now, the number suppressed since the last one.
pub(crate) fn admit(limit: &Limit, now: Instant) -> Option<u64> {
    RATES.with_borrow_mut(|rates| rates.entry(name(limit)).or_default().admit(now))
}

/// Its name in the log and in `docs/reference/limits.md`.
pub(crate) fn name(limit: &Limit) -> &'static str {
    match limit {
        Limit::TransactionalIds(_) => "transactional-ids",
        Limit::Groups(_) => "groups",
        Limit::Patterns(_) => "group-patterns",
        Limit::Subscription(..) => "group-subscription",
        Limit::ShareStates(_) => "share-states",
        Limit::StateBatches(..) => "share-state-batches",
        Limit::ShareReleases(_) => "share-releases",
        Limit::Backlog => "coordinator-backlog",
        Limit::Verification(_) => "transaction-verification",
        Limit::Producers(_) => "producers",
        Limit::CompactionBacklog(_) => "compaction-backlog",
    }
}

/// The limit that was reached on the partition with this name, and its remedy.
pub(crate) fn words(limit: &Limit, partition: &str) -> Refusal {
    let (found, remedy) = match limit {
        Limit::TransactionalIds(bytes) => (
            format!(
                "a new transactional id, or a new partition of a transaction, is refused: the \
                 transactional ids of {partition} have used their share of {bytes} bytes"
            ),
            "raise transactional.id.memory.bytes, or lower transactional.id.expiration.ms",
        ),
        Limit::Groups(most) => (
            format!("a new group is refused: {partition} has {most} groups"),
            "delete unused groups, or lower offsets.retention.minutes",
        ),
        Limit::Patterns(group) => (
            format!(
                "a pattern for group {} is longer than {MAX_PATTERN} bytes, or one too many",
                quoted(group)
            ),
            "subscribe with fewer and shorter patterns",
        ),
        Limit::Subscription(group, most) => (
            format!(
                "a classic member's subscription to group {} exceeds {most} bytes",
                quoted(group)
            ),
            "subscribe to fewer topics, or set group.protocol=consumer in that client",
        ),
        Limit::ShareStates(_) | Limit::StateBatches(..) | Limit::ShareReleases(_) => {
            share_words(limit, partition)
        }
        Limit::Backlog => (
            format!("too many requests wait for {partition} to load"),
            "clients retry; if this lasts, check that the partition is being compacted",
        ),
        Limit::Verification(bytes) => (
            format!(
                "a transaction's write to {partition} is refused: {bytes} bytes of its shard wait \
                 for transaction coordinators"
            ),
            "clients retry; if this lasts, check the leaders of __transaction_state",
        ),
        Limit::CompactionBacklog(bytes) => (
            format!("producers of {partition} are throttled: {bytes} bytes await compaction"),
            "spread the topic over more cores or disks, or produce less",
        ),
        Limit::Producers(count) => (
            format!("new producers of {partition} must wait: it has {count} that may still retry"),
            "reuse producers, or turn off their idempotence",
        ),
    };
    Refusal::new(format!("limit reached: {found}"), remedy)
}

fn quoted(group: &str) -> String {
    format!("{:?}", group.chars().take(GROUP_ID_CHARS).collect::<String>())
}

/// The same for a limit of share groups.
fn share_words(limit: &Limit, partition: &str) -> (String, &'static str) {
    match limit {
        Limit::ShareStates(bytes) => (
            format!("a new share-partition is refused: {partition} has {bytes} bytes of states"),
            "delete unused share groups",
        ),
        Limit::StateBatches(group, most) => (
            format!("a share-partition of group {} exceeds {most} state batches", quoted(group)),
            "lower share.partition.max.record.locks",
        ),
        Limit::ShareReleases(bytes) => (
            format!("{bytes} bytes of released records wait for handovers, as that of {partition}"),
            "further records of closed share sessions return when their locks expire",
        ),
        _ => unreachable!("{limit:?} is no limit of share groups"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_is_documented_and_logged_once_a_minute() {
        let page = include_str!("../../../docs/reference/limits.md");
        let group = || "a\nb".into();
        for (limit, place) in [
            (Limit::TransactionalIds(5), "t-3"),
            (Limit::Groups(5), "t-3"),
            (Limit::Patterns(group()), r#""a\nb""#),
            (Limit::Subscription(group(), 5), r#""a\nb""#),
            (Limit::ShareStates(5), "t-3"),
            (Limit::StateBatches(group(), 5), r#""a\nb""#),
            (Limit::ShareReleases(5), "t-3"),
            (Limit::Backlog, "t-3"),
            (Limit::Verification(5), "t-3"),
            (Limit::Producers(5), "t-3"),
            (Limit::CompactionBacklog(5), "t-3"),
        ] {
            assert!(page.contains(&format!("limit={:?}", name(&limit))), "{limit:?}");
            assert!(words(&limit, "t-3").what.contains(place), "{limit:?}");
            let admitted = [0, 1, 60_000].map(|ms| admit(&limit, Instant(0).plus_ms(ms)));
            assert_eq!(admitted, [Some(0), None, Some(1)], "{limit:?}");
        }
    }
}
