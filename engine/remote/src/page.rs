//! A page: an immutable list of the older objects of a manifest.

use bytes::Bytes;
use corelog_base::id::{Offset, Timestamp};
use corelog_base::little_endian::put_list;

use crate::frame::{Format, Malformed};
use crate::manifest::{ObjectRef, PageRef, get_object, put_object};

const FORMAT: Format = Format(b"CLRP", "remote pages");

/// The object of a page.
#[must_use]
pub fn encode(page: &PageRef, objects: &[ObjectRef]) -> Bytes {
    FORMAT.encode(&page.name.binding(), |out| put_list(out, objects, put_object))
}

/// Reads a page, and compares it with what the manifest says.
pub fn decode(page: &PageRef, bytes: &[u8]) -> Result<Vec<ObjectRef>, Malformed> {
    FORMAT.decode(&page.name.binding(), bytes, |f| {
        let objects = f.list(get_object)?;
        (PageRef::of(&objects, page.name.epoch, page.name.nonce)? == *page).then_some(objects)
    })
}

/// The object that covers an offset.
#[must_use]
pub fn locate(objects: &[ObjectRef], offset: Offset) -> Option<ObjectRef> {
    locate_time(objects, Timestamp(i64::MIN), offset).filter(|one| one.name.base <= offset)
}

/// The first object that ends after `from` and has a timestamp of at least `time`.
#[must_use]
pub fn locate_time(objects: &[ObjectRef], time: Timestamp, from: Offset) -> Option<ObjectRef> {
    let later = &objects[objects.partition_point(|one| one.end <= from)..];
    later.iter().find(|one| one.max_timestamp >= time).copied()
}
