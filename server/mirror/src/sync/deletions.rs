//! Deletes the local offsets whose originals the source has deleted, or has let expire.

use corelog_wire::text::Str;

use super::commits::{self, has_members, uncommitted};
use super::coordinator::{Coordinator, Kind, Offsets};
use super::copiers::limits;
use super::marks::Marks;
use super::peer::lock;
use super::plan::offsets::{Key, Obstacle};
use crate::report::Problem;

/// A group's offsets that have come from the source, and are gone there. Their marks are loaded.
pub(super) fn gone<'a>(
    marks: Marks<'_, 'a>,
    kind: Kind,
    group: &str,
    original: &Offsets<'a>,
    copy: &Offsets<'a>,
) -> Vec<Key<'a>> {
    let mut baselines = lock(marks.baselines);
    let baseline = baselines.of(group);
    let is_gone = |key: &Key<'a>| {
        let (local, has_epoch) = (copy.positions[key].offset, copy.with_epoch.contains(key));
        !original.positions.contains_key(key)
            && !original.errors.contains_key(key)
            && baseline.is_copied(marks.context.place(*key), local, has_epoch)
    };
    let keys = Vec::from_iter(copy.positions.keys().copied());
    let parts = keys.chunk_by(|one, next| kind == Kind::Queue && one.0 == next.0);
    parts.filter(|part| part.iter().all(is_gone)).flatten().copied().collect()
}

/// Deletes such offsets, by group.
pub(super) async fn delete<'a>(
    marks: Marks<'_, 'a>,
    at: Coordinator<'_>,
    kind: Kind,
    gone: Vec<(&Str, Vec<Key<'a>>)>,
) -> Result<(), Problem> {
    let context = marks.context;
    // A topic's deletion takes its offsets too, and then this cluster may have the last copy.
    let (source, limits) = (context.source.cluster().await?, Box::pin(limits(context)).await);
    for (group, mut keys) in gone {
        keys.retain(|key| source.has_original(key.0, &context.work.topics[key.0]).is_ok());
        let obstacle = keys.iter().find_map(|key| Some((*key, limits.get(*key).err()?)));
        if let Some((key, obstacle)) = obstacle {
            let is_fault = keys.iter().any(|key| context.promotes_offsets(group, key.0));
            context.report(group, Problem { is_fault, ..obstacle.note(group, key) });
            continue;
        }
        let refused = commits::delete(at, kind, group, &keys).await?;
        for (&key, &code) in &refused {
            match has_members(code) {
                true => context.report(group, Obstacle::Skipped.note(group, key)),
                false => context.report_offsets(group, key.0, uncommitted(at, group, code)),
            }
        }
        keys.retain(|key| !refused.contains_key(key));
        Box::pin(marks.delete(group, &keys)).await;
    }
    Ok(())
}
