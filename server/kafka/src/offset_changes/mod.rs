//! Changes of groups' offsets, for the list of changes. Their fields are named `TOPIC-PARTITION`.

mod old;
mod resets;

use corelog_core::metadata::changes::{Action, Change, Field, Kind};

use crate::change_batch::ChangeBatch;
pub(crate) use old::OldOffsets;
pub(crate) use resets::Resets;

/// The change that a restore has made in one topic, from each partition with its old and its new
/// offset. `None` if no offset differs.
#[must_use]
pub fn restored_offsets(
    (group, is_share): (&str, bool),
    topic: &str,
    offsets: &[(i32, Option<i64>, i64)],
) -> Option<Change> {
    let moved = offsets.iter().filter(|(_, old, new)| *old != Some(*new));
    let fields = moved.map(|&(partition, old, new)| field(topic, partition, old, Some(new)));
    let noun = if is_share { "share group" } else { "group" };
    let change = in_topic(Action::Altered, (noun, group), topic).with(fields);
    (!change.fields.is_empty()).then_some(change)
}

fn in_topic(action: Action, (noun, group): (&str, &str), topic: &str) -> Change {
    let verb = if action == Action::Deleted { "deleted" } else { "set" };
    let summary = format_args!("{verb} offsets of {noun} {group} for {topic}");
    Change::new(Kind::Offsets, action, group, summary)
}

pub(crate) fn field(topic: &str, partition: i32, old: Option<i64>, new: Option<i64>) -> Field {
    Field::new(format_args!("{topic}-{partition}"), old, new)
}

/// The topic of a [`field`].
pub(crate) fn topic_of(field: &Field) -> &str {
    field.name.rsplit_once('-').map_or(&field.name, |(topic, _)| topic)
}

/// Adds a change of a group's offsets in one topic. `noun` names the type of the group. Without
/// fields no offset has changed, and only the audit log learns of the request.
pub(crate) fn push(
    batch: &mut ChangeBatch,
    action: Action,
    (noun, group): (&str, &str),
    topic: &str,
    fields: Vec<Field>,
) {
    let change = in_topic(action, (noun, group), topic).with(fields);
    if change.fields.is_empty() { batch.log(&change) } else { batch.push(change) }
}
