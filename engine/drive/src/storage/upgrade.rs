//! Plans and logs the upgrade from a format that had no retention.

use std::collections::BTreeSet;

use corelog_core::boot::Recovered;

/// Has topics keep their records unless a retention time is set, and logs the result for each. A
/// start repeats this until one has completed its registration.
pub(crate) fn keep_old_records(recovered: &mut Recovered, has_retention_time: bool) {
    tracing::warn!(
        "upgrading a data directory from a release without retention: a topic gets \
         retention.ms=-1 unless it or the broker sets a retention time; to have its old records \
         deleted, run `corelog topic alter TOPIC --config retention.ms=TIME`"
    );
    let unlimited = match has_retention_time {
        true => BTreeSet::new(),
        false => recovered.plan_unlimited_retention(),
    };
    for topic in recovered.image.topics().filter(|topic| !topic.is_internal()) {
        let name = &*topic.name;
        let retention_ms = topic.configs.get("retention.ms").map(|ms| ms.trim());
        if unlimited.contains(name) || retention_ms == Some("-1") {
            tracing::info!(topic = name, "retention.ms=-1: no record expires");
        } else {
            tracing::warn!(
                topic = name,
                retention_ms,
                "the configured retention and cleanup policy now apply"
            );
        }
    }
}
