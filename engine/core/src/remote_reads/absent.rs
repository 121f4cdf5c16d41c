//! Readers that were answered "pending" and have not come back yet. A fetch that also has other
//! records is answered at once, and its consumer may take minutes for those. Unless its download
//! is completed and kept meanwhile, each of its fetches would miss.

use crate::id::Offset;
use crate::io::context::Context;
use crate::io::download::Download;
use crate::remote::manifest::Located;
use crate::remote_reads::RemoteReads;
use crate::remote_reads::cache::{Item, charge};
use crate::remote_reads::objects::{Miss, Objects};
use crate::remote_reads::streams::Absent;

/// The memory that absent readers may still reserve.
struct Room {
    batches: u64,
    indexes: u64,
}

impl RemoteReads {
    /// Polls in place of the absent readers, in the order of their tickets.
    pub(super) fn poll_absent(&mut self, absent: &[Absent], cx: &mut Context<'_>) {
        let (batches, indexes) = (self.cache.spare_budget() / 4, self.cache.index_budget() / 4);
        let mut room = Room { batches, indexes };
        for &((partition, offset), request_bytes) in absent {
            if self.tier(partition).is_none_or(|log| log.locate(offset).is_none()) {
                self.streams.give_up(partition, offset);
                continue;
            }
            let result =
                self.poll((partition, 0), cx, |from| hold(from, offset, request_bytes, &mut room));
            if let Err(miss @ Miss::Failed(..)) = result {
                self.report(partition, &miss, cx);
                self.streams.give_up(partition, offset);
            }
            if room.indexes == 0 {
                return;
            }
        }
    }
}

/// Requests or reserves the page, the index and the range of an offset.
fn hold(
    from: &mut Objects<'_, '_>,
    offset: Offset,
    request_bytes: u64,
    room: &mut Room,
) -> Result<(), Miss> {
    from.ticket = None;
    let log = from.tier(offset..offset.plus(1))?;
    if let Some(Located::Page(page)) = log.locate(offset) {
        room.indexes = room.indexes.saturating_sub(charge(&Download::Page(page)));
    }
    let object = from.object_at(log, offset)?;
    room.indexes = room.indexes.saturating_sub(charge(&Download::Index(object)));
    let index = from.index(object)?;
    let first = index.locate(offset).expect("an index ends where its object does");
    let span = from.span((object, &index), first, request_bytes.min(room.batches / 2));
    let bytes = charge(&Download::Batches(object, index.clone(), span.clone()));
    let Some(rest) = room.batches.checked_sub(bytes) else {
        let key = (from.partition, Item::Batches(object.name, span.start));
        from.cache.keep(key, from.cx.now.instant);
        return Ok(());
    };
    room.batches = rest;
    from.chunk((object, &index), span).map(drop)
}
