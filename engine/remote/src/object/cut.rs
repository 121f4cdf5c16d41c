//! Rewrites an object without its deleted records.

use bytes::Bytes;
use corelog_base::id::{Offset, Timestamp};
use corelog_base::little_endian::length_of;
use corelog_base::record::retain::{Retained, put_empty, retain};
use corelog_base::record::split;

use super::{Index, Interval, verify};
use crate::frame::Malformed;
use crate::manifest::{Name, ObjectRef};

/// The object without the records below `start`, under another name; `None` if it has none.
///
/// Its offsets, its producers and the CRC that stands for its last batch stay, since replicas
/// compare them with their logs.
pub fn cut(
    object: &ObjectRef,
    bytes: &Bytes,
    start: Offset,
    name: Name,
) -> Result<Option<(ObjectRef, Bytes)>, Malformed> {
    let (index, state) = verify(object, bytes)?;
    let (mut out, mut intervals) = (Vec::new(), Vec::new());
    for (at, old) in index.intervals.iter().enumerate().filter(|(_, old)| old.end > start) {
        let (position, range) = (out.len(), index.range(at..at + 1));
        keep_from(start, &bytes.slice(range.start as usize..range.end as usize), &mut out)?;
        let (bytes, checksum) = (length_of(out.len() - position), crc32c::crc32c(&out[position..]));
        intervals.push(Interval { position: length_of(position), bytes, checksum, ..*old });
    }
    if out == bytes[..object.bytes as usize] {
        return Ok(None);
    }
    let trailer = [Index { intervals, aborted: index.aborted }.encode(name), state.encode(name)];
    let object = ObjectRef {
        name,
        bytes: length_of(out.len()),
        index_bytes: length_of(trailer[0].len()),
        state_bytes: length_of(trailer[1].len()),
        ..*object
    };
    out.extend(trailer.concat());
    verify(&object, &out)?;
    Ok(Some((object, out.into())))
}

fn keep_from(start: Offset, batches: &Bytes, out: &mut Vec<u8>) -> Result<(), Malformed> {
    for batch in split(batches) {
        let (header, batch) = batch.map_err(|_| Malformed::Invalid)?;
        if header.next_offset() <= start {
            continue;
        }
        if header.base_offset >= start || header.count() == 0 {
            out.extend_from_slice(&batch);
            continue;
        }
        let how = retain(&header, &batch, None::<Timestamp>, |record| record.offset >= start, out);
        if how.map_err(|_| Malformed::Invalid)? == Retained::None {
            put_empty(&header, out);
        }
    }
    Ok(())
}
