//! Changes of groups' offsets, for the list of changes. Their fields are named `TOPIC-PARTITION`.

mod old;
mod resets;

use corelog_core::metadata::changes::{Action, Change, Field, Kind};

use crate::change_batch::ChangeBatch;
pub(crate) use old::OldOffsets;
pub(crate) use resets::Resets;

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
    let verb = if action == Action::Deleted { "deleted" } else { "set" };
    let summary = format_args!("{verb} offsets of {noun} {group} for {topic}");
    let change = Change::new(Kind::Offsets, action, group, summary).with(fields);
    if change.fields.is_empty() { batch.log(&change) } else { batch.push(change) }
}
