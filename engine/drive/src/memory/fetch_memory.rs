//! How a shard's memory for fetches is divided.

/// Bytes that are read at a time for a response.
pub(crate) const CHUNK_BYTES: usize = 512 << 10;

/// Chunks, at least and at most: the least allows read-ahead for one consumer.
const CHUNKS: (usize, usize) = (4, 16);
/// Chunks where they take at most a sixteenth: the whole read-ahead of six partitions.
const AMPLE_CHUNKS: usize = 32;
/// Bytes of read buffers, at least and at most.
const READS: (u64, u64) = (1 << 20, 8 << 20);

/// The shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FetchMemory {
    /// Bytes of records in responses that are being sent.
    pub(crate) records: u64,
    /// Bytes of read buffers in flight.
    pub(crate) reads: usize,
    /// Chunks of read-ahead.
    pub(crate) chunks: usize,
}

impl FetchMemory {
    /// Divides so many bytes.
    pub(crate) fn of(bytes: u64) -> FetchMemory {
        let places = usize::try_from(bytes / 4 / CHUNK_BYTES as u64).unwrap_or(usize::MAX);
        let chunks = places.clamp(CHUNKS.0, CHUNKS.1).max(AMPLE_CHUNKS.min(places / 4));
        let reads = (bytes / 8).clamp(READS.0, READS.1);
        let records = bytes.saturating_sub(reads + (chunks * CHUNK_BYTES) as u64);
        FetchMemory { records, reads: reads as usize, chunks }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn little_memory_is_divided_and_much_goes_to_records() {
        const MIB: u64 = 1 << 20;
        for (bytes, records, reads, chunks) in [
            (80 * MIB, 64 * MIB, 8 * MIB, 16),
            (800 * MIB, 776 * MIB, 8 * MIB, 32),
            (12 * MIB, 12 * MIB - 3 * MIB / 2 - 3 * MIB, 3 * MIB / 2, 6),
            (MIB, 0, MIB, 4),
        ] {
            let expected = FetchMemory { records, reads: reads as usize, chunks };
            assert_eq!(FetchMemory::of(bytes), expected, "{bytes}");
        }
    }
}
