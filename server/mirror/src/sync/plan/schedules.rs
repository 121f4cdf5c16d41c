//! Which configs and which progress the copy of a holding topic gets, and when it may be promoted.

use std::collections::{BTreeMap, BTreeSet};

use corelog_client::shell;
use corelog_metadata::schedule::{GROUP, PAUSED, target_in};
use corelog_schedule::Checkpoint;

use super::configs::{Changes, DELIVERY, Described};
use super::offsets::{Obstacle, Position};
use crate::report::Problem;
use crate::sync::problems::quoted;

pub(crate) fn is_paused(source: &Described) -> bool {
    source.get(PAUSED).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// The changes for a copy that sets the configs `own`. A scheduler writes with its node's rights,
/// so the source may direct it only to a topic that the source writes anyway: a mirrored one.
pub(crate) fn changes(
    source: &Described,
    own: &BTreeMap<String, String>,
    is_target_mirrored: bool,
) -> Changes {
    let must_pause = target_in(&source.values).is_some() && !is_target_mirrored;
    let changes = DELIVERY.into_iter().filter_map(|name| {
        let wanted = match name {
            PAUSED if must_pause => Some("true"),
            _ => source.get(name).filter(|_| source.own.contains(name)),
        };
        let differs = own.get(name).map(String::as_str) != wanted;
        differs.then(|| (name.to_owned(), wanted.map(str::to_owned)))
    });
    changes.collect()
}

/// The note on a holding topic whose target the mirror does not copy.
pub(crate) fn without_target(topic: &str, target: &str) -> Problem {
    let text = format!(
        "holding topic {} is mirrored without its target {}, so its copy is paused, and what the \
         source sends does not get here",
        quoted(topic),
        quoted(target)
    );
    let resume = shell::command("topic alter", topic, &format!("--config {PAUSED}=false"));
    let remedy = format!(
        "mirror both topics; or after the seal, check the local topic of that name and run \
         `{resume}`"
    );
    Problem::note("target_omitted", text, remedy)
}

/// The note on a holding topic that is still mirrored after the seal of its target.
pub(crate) fn after_target(topic: &str, target: &str) -> Problem {
    let text = format!(
        "the target {} of holding topic {} is sealed, so the holding topic's copy is paused, and \
         keeps all records that the source sends or deletes",
        quoted(target),
        quoted(topic)
    );
    let resume = shell::command("topic alter", topic, &format!("--config {PAUSED}=false"));
    let remedy =
        format!("to have them sent here, promote or fail over that too, and run `{resume}`");
    Problem::note("target_sealed", text, remedy)
}

/// The fault of a promotion that leaves a mirrored target behind. If that failed over later, it
/// could lack records that the exact progress counts as sent.
pub(crate) fn before_target(topic: &str, target: &str) -> Problem {
    let (topic, target) = (quoted(topic), quoted(target));
    let text = format!("holding topic {topic} would be promoted before its target {target}");
    Problem::fault("target_behind", text, "name both topics in --topics")
}

/// Whether a promotion makes a group's offsets in a topic final. A progress also stands still once
/// the topic's target is sealed.
pub(crate) fn is_final(
    group: &str,
    topic: &str,
    target: Option<&str>,
    promoted: &BTreeSet<&str>,
) -> bool {
    promoted.contains(topic) || group == GROUP && target.is_some_and(|it| promoted.contains(it))
}

/// A progress cannot be capped like an offset, since its metadata say what was sent. It waits until
/// the copy has all of that, since a failover gives the missing offsets to new records.
///
/// What the scheduler has only read may be missing, or a busy topic could hold a promotion of its
/// target up for ever. A failover forgets that part, and the topic's promotion has all records.
pub(crate) fn limit(progress: &Position, limit: Result<i64, Obstacle>) -> Result<i64, Obstacle> {
    let end = limit?;
    let overreaches = progress.metadata.parse::<Checkpoint>().is_ok_and(|whole| {
        let mut cut = whole.clone();
        cut.truncate(end);
        cut.progress != whole.progress || cut.history != whole.history
    });
    if overreaches || progress.offset > end { Err(Obstacle::Overreaching { end }) } else { Ok(end) }
}

/// The progress of a copy outside a promotion. Its metadata change while its offset stays, so only
/// a whole position that was released will do. Without any, nothing counts as sent.
pub(crate) fn held<'a>(
    source: &Position,
    released: Option<&'a Position>,
    local: Option<&'a Position>,
) -> Option<&'a Position> {
    // The round of a promotion has been ahead of the readings.
    local.filter(|local| *local == source).or(released).or(local)
}

#[cfg(test)]
mod tests {
    use super::super::offsets::follow;
    use super::super::tests::{described, shown};
    use super::*;

    fn at(offset: i64, metadata: &str) -> Position {
        Position { offset, metadata: metadata.to_owned() }
    }

    #[test]
    fn a_copy_has_the_sources_configs_but_sends_only_to_a_mirrored_target() {
        let expand = |text: &str| text.replace('~', "delivery.");
        // The source's configs, the copy's, whether the target is mirrored, and the changes.
        for (source, own, is_mirrored, expected) in [
            ("!~target.topic=t ~paused=false ~grace.ms=7", "", true, "~target.topic=t"),
            ("!~target.topic=t !~paused=true", "~target.topic=t", true, "~paused=true"),
            ("!~target.topic=t ~paused=false", "~target.topic=t ~paused=true", true, "~paused=-"),
            ("!~target.topic=t !~grace.ms=9", "~target.topic=t", true, "~grace.ms=9"),
            ("!~target.topic=u !~paused=false", "", false, "~paused=true ~target.topic=u"),
            ("!~target.topic=u", "~target.topic=u ~paused=true", false, ""),
            ("retention.ms=5", "~target.topic=t", false, "~target.topic=-"),
            ("retention.ms=5", "", false, ""),
        ] {
            let own = described(&expand(own)).values;
            let found = changes(&described(&expand(source)), &own, is_mirrored);
            assert_eq!(shown(&found), expand(expected), "{source}");
        }
    }

    #[test]
    fn the_promotion_of_a_target_makes_only_the_progress_final() {
        for (group, promoted, expected) in [
            (GROUP, "later", true),
            (GROUP, "jobs", true),
            (GROUP, "other", false),
            ("g", "later", true),
            ("g", "jobs", false),
        ] {
            let found = is_final(group, "later", Some("jobs"), &BTreeSet::from([promoted]));
            assert_eq!(found, expected, "{group} {promoted}");
        }
    }

    #[test]
    fn a_progress_waits_as_a_whole() {
        let (old, newer, source) = (at(3, "old"), at(3, "newer"), at(3, "source"));
        for (released, local, expected) in [
            (None, None, None),
            (None, Some(&old), Some(&old)),
            (Some(&newer), Some(&old), Some(&newer)),
            (Some(&source), Some(&old), Some(&source)),
            (Some(&newer), Some(&source), Some(&source)),
        ] {
            assert_eq!(held(&source, released, local), expected);
        }
    }

    #[test]
    fn a_progress_beyond_the_copy_is_not_committed() {
        let local = at(1, "old");
        // A checkpoint that has read up to offset 9, its offset, and the least end of the copy.
        for (text, offset, least) in [
            ("unreadable", 5, 5),
            ("1;7 8 0 9 0;5;5;5; 5 4 4 70", 5, 5),
            // A cursor covers later offsets, in the present progress or in an earlier one.
            ("1;7 8 0 9 0;5 8 60 0;5;5; 5 4 2 70", 5, 8),
            ("1;7 8 0 9 0;5;5;2 7 60 0; 5 4 2 70", 5, 7),
            // The log ends in markers, which the copy has too.
            ("1;7 8 0 9 0;9;5;5;", 9, 9),
        ] {
            assert_eq!(text.parse::<Checkpoint>().is_ok(), text != "unreadable", "{text}");
            let due = at(offset, text);
            let found = |end| follow(&due, Some(&local), limit(&due, Ok(end)), false);
            assert_eq!(found(least), (Some(due.clone()), None), "{text}");
            let end = least - 1;
            assert_eq!(found(end), (None, Some(Obstacle::Overreaching { end })), "{text}");
        }
    }
}
