//! Keeps the origin of a restored topic in the metadata, for the command that resumes its restore.

use corelog_base::id::TopicId;
use corelog_metadata::metadata::tiering::TieringCommand;
use corelog_metadata::tiered::restores::{self, Restore};

use super::context::Context;
use super::metadata::command;
use crate::error::Result;
use crate::order::Task;

/// The origin with this job's order, and with its losses so far.
pub(super) fn current(cx: &Context, origin: Restore) -> Restore {
    Restore {
        order: cx.order.id,
        has_groups: matches!(&cx.order.task, Task::Topic(topic) if topic.groups),
        skips_damage: cx.order.skip_damaged,
        lost: cx.report.borrow().lost.iter().cloned().collect(),
        ..origin
    }
}

pub(super) async fn write(cx: &Context, topic: TopicId) -> Result<()> {
    let (_turn, image) = (cx.journal.lock().await, cx.image().await?);
    // The topic has been deleted, which the next append notices.
    let Some(origin) = Restore::of(&image, topic) else { return Ok(()) };
    let config = (restores::key(topic), Some(current(cx, origin).to_string()));
    command(cx, TieringCommand::SetConfigs(vec![config])).await
}
