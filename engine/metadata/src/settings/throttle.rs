//! Kafka's replication throttle (KIP-73), and the marks by which the values that a `--throttle` has
//! set differ from an operator's.

/// The rates, for leaders and for followers.
pub const THROTTLED_RATES: [&str; 2] =
    ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];

/// A topic's replicas to which those rates apply.
pub const THROTTLED_REPLICAS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

/// The rate of a `--throttle`, while that is set for all brokers. A Java broker hides the value of
/// a config that it does not know.
pub const TEMPORARY_THROTTLE: &str = "replication.throttle.temporary";

/// In a topic's list, the entries of a `--throttle` follow this one, which names no partition.
pub const BEGIN: &str = "2147483647:0";

/// They end before this one.
pub const END: &str = "2147483647:1";

/// The entries of a list that are an operator's.
pub fn unmarked<'a>(entries: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let (mut kept, mut is_marked) = (Vec::new(), false);
    for entry in entries {
        match entry {
            BEGIN | END => is_marked = entry == BEGIN,
            _ if is_marked => {}
            _ => kept.push(entry),
        }
    }
    kept
}
