//! `corelog topic list --unused`: keeps the topics that were certainly not used, and says which
//! others may be unused too.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;

use super::usage::{Doubt, Uses, Verdict};
use crate::client::Topic;
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::{OutputFormat, counted, print_warning};

/// Topics that a warning names.
const NAMED: usize = 5;

/// A topic without a known use in the period, whose record does not cover all of it, or that has
/// scheduled records.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Undecided {
    name: String,
    reason: String,
    #[serde(flatten)]
    usage: Verdict,
    #[serde(skip)]
    doubt: Doubt,
}

pub(super) fn parse_period(text: &str) -> Result<Duration, String> {
    let period = humantime::parse_duration(text).ok().filter(|it| it.as_secs() > 0);
    period
        .ok_or_else(|| "give a time of at least a second with its unit, such as 30d or 12h".into())
}

/// Removes all but the unused ones from `topics` and from their `uses`. Scheduled records wait in
/// the `awaited` topics, or for them.
///
/// # Errors
/// No broker keeps a record.
pub(super) fn select(
    topics: &mut Vec<Topic>,
    uses: &mut Uses,
    period: Duration,
    awaited: &BTreeSet<String>,
) -> Result<Vec<Undecided>, Failure> {
    if !uses.is_recorded && !topics.is_empty() {
        return Err(Failure::Declined(
            "these brokers do not record when topics are used: they are Apache Kafka or an older \
             Corelog"
                .to_owned(),
        ));
    }
    let period_ms = i64::try_from(period.as_millis()).unwrap_or(i64::MAX);
    let mut undecided = Vec::new();
    for (topic, usage) in std::mem::take(topics).into_iter().zip(std::mem::take(&mut uses.verdicts))
    {
        // By convention such a topic holds the state of a tool, as `_schemas` does.
        if topic.internal || topic.name.starts_with('_') {
            continue;
        }
        let verdict = match usage.is_unused(period_ms) {
            Ok(true) if awaited.contains(&topic.name) => Err(Doubt::Awaited),
            other => other,
        };
        match verdict {
            Ok(true) => {
                topics.push(topic);
                uses.verdicts.push(usage);
            }
            Ok(false) => {}
            Err(doubt) => {
                let (name, reason) = (topic.name, doubt.to_string());
                undecided.push(Undecided { name, reason, usage, doubt });
            }
        }
    }
    Ok(undecided)
}

/// On standard error, where no script takes these names for those of unused topics. JSON has them.
pub(super) fn warn(undecided: &[Undecided], output: OutputFormat) {
    let mut by_doubt: BTreeMap<Doubt, Vec<&str>> = BTreeMap::new();
    for one in undecided.iter().filter(|_| output == OutputFormat::Text) {
        by_doubt.entry(one.doubt).or_default().push(&one.name);
    }
    for (doubt, names) in by_doubt {
        let count = counted(names.len(), "topic");
        let more = if names.len() > NAMED { ", ..." } else { "" };
        let names = names[..names.len().min(NAMED)].join(", ");
        print_warning(format_args!("left out {count} ({}{more}): {doubt}", Escaped(&names)));
    }
}
