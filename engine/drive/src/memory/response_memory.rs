//! The memory that a response takes while it is sent.

use corelog_core::log::Piece;

/// Bytes of memory that the pieces of a response take. File ranges are spliced, and take none.
pub(crate) fn response_memory<'a>(pieces: impl IntoIterator<Item = &'a Piece>) -> u64 {
    pieces.into_iter().filter_map(Piece::memory).map(|bytes| bytes.len() as u64).sum()
}
