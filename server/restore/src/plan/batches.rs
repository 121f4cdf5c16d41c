//! Turns objects into the appends that continue a log.

use std::ops::Range;

use bytes::Bytes;
use corelog_base::id::{LeaderEpoch, Offset, Timestamp};
use corelog_base::record::batch::{stamp, total_len};
use corelog_mirror::batches::{Run, prepare};
use corelog_remote::object::Outcome;

/// The size of an append, unless one batch is larger.
const APPEND_BYTES: usize = 1 << 20;

/// The next append for a log that ends at `end`. Drops what the log has from `batches`.
pub(crate) fn next_run(
    batches: &mut Bytes,
    end: Offset,
    time: Timestamp,
) -> Result<Option<Run>, String> {
    while !batches.is_empty() {
        let mut len = 0;
        while len < batches.len() {
            let next = total_len(&batches[len..]).map_err(|why| why.to_string())?;
            if len > 0 && len + next > APPEND_BYTES {
                break;
            }
            len = batches.len().min(len + next);
        }
        let run = prepare(batches.slice(..len), end.0, time)
            .map_err(|fault| format!("offset {}: {}", fault.offset, fault.why))?;
        if !run.batches.is_empty() {
            return Ok(Some(run));
        }
        *batches = batches.slice(len..);
    }
    Ok(None)
}

/// The markers of open transactions, as far as they fit into these offsets.
pub(crate) fn markers(open: &[Outcome], offsets: Range<Offset>, time: Timestamp) -> Bytes {
    let mut bytes = Vec::new();
    for (one, offset) in open.iter().zip(offsets.start.0..offsets.end.0) {
        let at = bytes.len();
        bytes.extend_from_slice(&one.marker.batch(one.producer, one.epoch, time).1);
        stamp(&mut bytes[at..], Offset(offset), LeaderEpoch(-1));
    }
    bytes.into()
}
