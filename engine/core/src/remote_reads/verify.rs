//! One step of `corelog cluster verify --remote`: one object, read whole and past the cache.

use std::ops::Range;

use crate::id::Offset;
use crate::io::download::Download;
use crate::io::notice::remote::Stall;
use crate::io::verify::Verified;
use crate::remote::keys;
use crate::remote_reads::cache::Item;
use crate::remote_reads::objects::{ANY_TIME, Miss, Objects};

/// Objects that are requested for the next steps.
const AHEAD: usize = 3;

#[derive(Clone, Debug)]
pub(crate) struct RemoteVerify {
    /// The requested offsets. From 0 on, the manifest is verified too.
    pub(crate) offsets: Range<Offset>,
    /// The offsets from the log start to the local start, which the store must have.
    pub(crate) required: Range<Offset>,
}

impl RemoteVerify {
    /// `None` while it is pending.
    pub(super) fn poll(&self, from: &mut Objects<'_, '_>) -> Option<Verified> {
        let start = self.offsets.start.max(self.required.start);
        let (next, bytes, unusable) = match self.step(start, from) {
            Ok((next, bytes)) => (next, bytes, None),
            Err(Miss::Pending) => return None,
            Err(Miss::Failed(stall, offsets)) => (offsets.end, 0, Some(Box::new(stall))),
        };
        let stored = from.manifest.map_or(Offset::ZERO, |manifest| manifest.log.end);
        let is_complete = next >= stored.max(self.required.end).min(self.offsets.end);
        Some(Verified { start, next, is_complete, bytes, unusable, ..Verified::default() })
    }

    fn step(&self, start: Offset, from: &mut Objects<'_, '_>) -> Result<(Offset, u64), Miss> {
        let rest = start..self.offsets.end;
        if self.offsets.start == Offset::ZERO
            && !from.refresh(rest.clone())?
            && from.manifest.is_some_and(|known| !known.log.objects.is_empty())
        {
            let stall = Stall::Object(keys::manifest(from.partition), "it is missing".to_owned());
            return Err(Miss::Failed(stall, rest));
        }
        if start < self.required.end {
            from.tier(start..self.required.end)?;
        }
        let Some(log) = from.manifest.map(|manifest| &manifest.log) else {
            return Ok((rest.end, 0));
        };
        let Some(object) = from.locate(log, ANY_TIME, rest.clone())? else {
            return Ok((rest.end, 0));
        };
        let result = from.poll(Download::Object(object), start..object.end);
        if !matches!(result, Err(Miss::Pending)) {
            from.cache.discard((from.partition, Item::Object(object.name)));
        }
        from.ticket = None;
        let mut later = object;
        for _ in 0..AHEAD {
            let Ok(Some(next)) = from.locate(log, ANY_TIME, later.end..rest.end) else { break };
            later = next;
            if let Err(Miss::Failed(..)) = from.poll(Download::Object(later), rest.clone()) {
                break;
            }
        }
        result.map(|_| (object.end, object.total_len()))
    }
}
