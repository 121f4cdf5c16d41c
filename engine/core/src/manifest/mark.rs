//! The marks of appends that need a later format than their manifest's header names.

/// Only an append with a purged offset needs format 7, and begins with this mark, at which earlier
/// releases report a newer format. They can still open every other manifest.
pub(super) const FORMAT_7_MARK: &[u8] = &[1, 7, 0, 0, 0];

/// The same for an append with a tiered start. It replaces the mark of format 7.
pub(super) const FORMAT_8_MARK: &[u8] = &[1, 8, 0, 0, 0];

/// An append's format mark, which may be empty, and its records.
pub(super) fn split_mark(body: &[u8]) -> (&[u8], &[u8]) {
    let mark = [FORMAT_7_MARK, FORMAT_8_MARK].into_iter().find(|mark| body.starts_with(mark));
    body.split_at(mark.map_or(0, <[u8]>::len))
}
