//! Recognizes the repartition topics of Kafka Streams.
//!
//! The application deletes their records right after it has committed them, often before any copy
//! can have them. Nobody reads those records again, so the copy passes over their offsets.

use std::collections::BTreeMap;

/// The last two are those of foreign-key joins.
const SUFFIXES: [&str; 3] =
    ["-repartition", "-subscription-registration", "-subscription-response"];

pub(super) fn is_repartition(topic: &str) -> bool {
    let name = topic.to_ascii_lowercase();
    // A join without a name has a number.
    let stem = name.strip_suffix("-topic").map_or(name.as_str(), |stem| {
        stem.trim_end_matches(|c: char| c.is_ascii_digit() || c == '-')
    });
    SUFFIXES.into_iter().any(|suffix| stem.ends_with(suffix))
}

/// Whether this is a repartition topic from which no retention deletes unread records.
pub(super) fn is_purged(topic: &str, configs: &BTreeMap<String, String>) -> bool {
    let is_endless = |limit: &String| matches!(limit.parse::<i64>(), Ok(-1 | i64::MAX));
    is_repartition(topic)
        && configs.get("retention.ms").is_some_and(is_endless)
        && configs.get("retention.bytes").is_none_or(is_endless)
        && configs.get("cleanup.policy").is_none_or(|policy| !policy.contains("compact"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_the_name_and_the_configs_count() {
        for (topic, config, expected) in [
            ("app-counts-repartition", ("cleanup.policy", "delete"), true),
            ("app-join-subscription-registration-topic", ("retention.bytes", "-1"), true),
            ("app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic", ("", ""), true),
            ("orders", ("cleanup.policy", "delete"), false),
            ("app-counts-repartition", ("cleanup.policy", "compact,delete"), false),
            ("app-counts-repartition", ("retention.ms", "1000"), false),
            ("app-counts-repartition", ("retention.bytes", "1000"), false),
        ] {
            let mut configs = BTreeMap::from([("retention.ms".to_owned(), "-1".to_owned())]);
            configs.insert(config.0.to_owned(), config.1.to_owned());
            assert_eq!(is_purged(topic, &configs), expected, "{topic} {config:?}");
        }
    }
}
