//! What the restore of one holding topic does about its scheduler.

use std::collections::BTreeMap;

use corelog_base::id::Timestamp;
use corelog_config::setting::Setting;
use corelog_config::table::find_topic;
use corelog_config::value::Value;
use corelog_metadata::mirror::NAME;
use corelog_metadata::schedule::{GRACE_MS, PAUSED, target_in};
use corelog_remote::cluster::TopicObject;

use super::positions::Position;

/// Pauses a holding topic that gets the `name`, unless the restore only undoes its deletion. Any
/// other would repeat what its source has sent, or still sends. Returns the line for the report.
pub(crate) fn pause(
    configs: &mut BTreeMap<String, String>,
    (name, as_of): (&str, Option<Timestamp>),
    source: &TopicObject,
) -> Option<String> {
    let target = target_in(&source.configs)?;
    if name != source.name || as_of.is_some() || source.configs.contains_key(NAME) {
        configs.insert(PAUSED.to_owned(), "true".to_owned());
    }
    let is_paused = configs.get(PAUSED).is_some_and(|it| it.trim().eq_ignore_ascii_case("true"));
    Some(match is_paused {
        true => format!(
            "the topic is paused, since it may repeat records that {target} has got already; to \
             send them, run `corelog topic alter {name} --config {PAUSED}=false`"
        ),
        false => format!("the topic sends to {target} again, and may repeat its last records"),
    })
}

/// How much older than the topic's state its progress must be. The backups of the topic and of its
/// target may each be two intervals behind, and the scheduler rewinds by only one grace period.
pub(crate) fn margin_ms(configs: &BTreeMap<String, String>, interval_ms: Option<u64>) -> u64 {
    let grace_ms = configs.get(GRACE_MS).and_then(|ms| ms.trim().parse().ok());
    let grace_ms = grace_ms.unwrap_or_else(default_grace_ms);
    interval_ms.unwrap_or(0).saturating_mul(2).saturating_sub(grace_ms)
}

fn default_grace_ms() -> u64 {
    match find_topic(GRACE_MS).and_then(Setting::default_value) {
        Some(Value::Number(ms)) => ms.unsigned_abs(),
        other => unreachable!("{GRACE_MS} is a number with a default, not {other:?}"),
    }
}

/// The time at which the progress was `found`, or that of its removal. The store may learn of a
/// deletion much later than the coordinator.
pub(crate) fn last_alive(found: &[Position], at: Timestamp) -> Timestamp {
    found.iter().filter_map(|one| Some(one.removal?.time)).fold(at, Timestamp::min)
}

#[cfg(test)]
mod tests {
    use super::super::tests::pairs;
    use super::*;

    #[test]
    fn only_the_undoing_of_a_deletion_sends_by_itself() {
        let holding = "delivery.target.topic=jobs";
        for (configs, name, as_of, expected) in [
            (holding, "later", None, Some(false)),
            (holding, "other", None, Some(true)),
            (holding, "later", Some(Timestamp(5)), Some(true)),
            ("delivery.target.topic=jobs mirror.name=m", "later", None, Some(true)),
            ("delivery.target.topic=jobs delivery.paused=true", "later", None, Some(true)),
            ("", "other", None, None),
        ] {
            let (mut own, configs) = (pairs(configs), pairs(configs));
            let source = TopicObject { name: "later".to_owned(), configs, ..Default::default() };
            let line = pause(&mut own, (name, as_of), &source);
            assert_eq!(line.map(|line| line.contains("is paused")), expected, "{name} {own:?}");
            assert_eq!(own.contains_key(PAUSED), expected == Some(true));
        }
    }

    #[test]
    fn a_progress_is_older_by_what_the_grace_period_does_not_cover() {
        for (configs, interval_ms, expected) in [
            ("", Some(300_000), 0),
            ("", Some(400_000), 200_000),
            ("delivery.grace.ms=100", Some(500), 900),
            ("delivery.grace.ms=100", None, 0),
        ] {
            assert_eq!(margin_ms(&pairs(configs), interval_ms), expected, "{configs}");
        }
    }
}
