//! A snapshot that is being fetched, piece by piece.

use bytes::Bytes;

use crate::file::SnapshotId;
use crate::io::peer::SnapshotPiece;

/// Bytes of the largest snapshot. A million partitions take about 150 MB.
const MOST_BYTES: u64 = 2 << 30;

/// The pieces so far.
#[derive(Debug)]
pub(super) struct Download {
    pub(super) id: SnapshotId,
    pieces: Vec<Bytes>,
    position: u64,
    size: Option<u64>,
}

impl Download {
    pub(super) fn new(id: SnapshotId) -> Download {
        Download { id, pieces: Vec::new(), position: 0, size: None }
    }

    /// The first byte of the next piece.
    pub(super) fn position(&self) -> u64 {
        self.position
    }

    pub(super) fn is_complete(&self) -> bool {
        self.size == Some(self.position)
    }

    /// # Errors
    ///
    /// The piece is not the next one, or the snapshot is too large.
    pub(super) fn add(&mut self, piece: SnapshotPiece) -> Result<(), String> {
        let SnapshotPiece { size, position, bytes } = piece;
        let (name, len) = (self.id.name(), bytes.len() as u64);
        if size > MOST_BYTES {
            return Err(format!("snapshot {name} has {size} bytes; the limit is {MOST_BYTES}"));
        }
        let is_next = position == self.position && len > 0 && position + len <= size;
        if !is_next || *self.size.get_or_insert(size) != size {
            return Err(format!(
                "{len} bytes at position {position} of {size} do not continue snapshot {name} at \
                 position {}",
                self.position
            ));
        }
        self.position += len;
        self.pieces.push(bytes);
        Ok(())
    }

    pub(super) fn into_pieces(self) -> Vec<Bytes> {
        self.pieces
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{LeaderEpoch, Offset};

    #[test]
    fn a_piece_must_continue_the_snapshot() {
        let piece =
            |size, position, len| SnapshotPiece { size, position, bytes: vec![0; len].into() };
        // The second piece; whether the snapshot is complete then, or `None` for an error.
        let rows = [
            (piece(10, 4, 6), Some(true)),
            (piece(10, 4, 5), Some(false)),
            (piece(10, 4, 7), None),
            (piece(10, 4, 0), None),
            (piece(10, 3, 6), None),
            (piece(10, u64::MAX, 6), None),
            (piece(11, 4, 6), None),
            (piece(MOST_BYTES + 1, 4, 6), None),
        ];
        for (second, expected) in rows {
            let mut download = Download::new(SnapshotId { end: Offset(9), epoch: LeaderEpoch(1) });
            download.add(piece(10, 0, 4)).expect("the first piece");
            let added = download.add(second.clone()).ok();
            assert_eq!(added.map(|()| download.is_complete()), expected, "{second:?}");
        }
    }
}
