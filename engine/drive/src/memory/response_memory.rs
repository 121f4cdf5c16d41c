//! The memory that a response takes while it is sent.

use corelog_core::log::Piece;

/// Shorter file ranges are read into memory: measured, that costs less than a splice.
pub(crate) const MIN_SPLICE_BYTES: u64 = 64 << 10;

/// Bytes of files that a connection has in memory at a time.
pub(crate) const MAX_READ_BYTES: u64 = 256 << 10;

/// Bytes of memory that the pieces of a response take while they are sent.
pub(crate) fn response_memory<'a>(pieces: impl IntoIterator<Item = &'a Piece>) -> u64 {
    let (mut memory, mut read) = (0, 0);
    for piece in pieces {
        match piece {
            Piece::Memory(bytes) => memory += bytes.len() as u64,
            Piece::File { len, .. } if *len < MIN_SPLICE_BYTES => read += len,
            Piece::File { .. } => {}
        }
    }
    memory + read.min(MAX_READ_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use corelog_core::file::SegmentId;
    use corelog_core::log::FileLease;

    #[test]
    fn an_answer_takes_its_memory_and_what_is_read_of_files() {
        use corelog_core::id::{Offset, PartitionIndex, TopicId, TopicPartition};
        let partition = TopicPartition { topic: TopicId([0; 16]), index: PartitionIndex(0) };
        let segment = SegmentId::new(partition, Offset(0));
        let file = |len| Piece::File {
            directory: Default::default(),
            segment,
            at: 0,
            len,
            flushed: len,
            lease: FileLease::default(),
        };
        let memory = |len| Piece::Memory(Bytes::from(vec![0; len]));
        for (pieces, expected) in [
            (vec![memory(10), memory(20)], 30),
            (vec![memory(10), file(MIN_SPLICE_BYTES)], 10),
            (vec![memory(10), file(100), file(200)], 310),
            (vec![file(MIN_SPLICE_BYTES - 1); 100], MAX_READ_BYTES),
        ] {
            assert_eq!(response_memory(&pieces), expected);
        }
    }
}
