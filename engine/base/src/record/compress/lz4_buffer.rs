//! The buffer that LZ4 blocks are decompressed into.
//!
//! A frame declares only an upper bound for its blocks, which is 4 MiB for Go clients, and the safe
//! decoder needs initialized memory. So the buffer grows when a block turns out not to fit, and
//! each thread keeps it for its next frame. No result depends on its size or its earlier contents.

use std::cell::Cell;
use std::mem;

use lz4_flex::block::{DecompressError, decompress_into};

/// Bytes that a thread keeps between frames: the default batch limit of Go clients.
const MAX_KEPT_BYTES: usize = 1 << 20;

/// The buffer grows by this factor, so failed attempts cost less than 4/3 of the last one.
const GROWTH: usize = 4;

thread_local! {
    static KEPT: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Returns to its thread when it is dropped.
pub(super) struct BlockBuffer(Vec<u8>);

impl BlockBuffer {
    /// The thread's buffer, or an empty one while another frame uses that.
    pub(super) fn take() -> BlockBuffer {
        BlockBuffer(KEPT.take())
    }

    /// Decompresses a block of at most `max_len` bytes into the front. Returns its length.
    pub(super) fn decompress(
        &mut self,
        block: &[u8],
        max_len: usize,
    ) -> Result<usize, DecompressError> {
        let mut len = self.0.len().max(block.len() * GROWTH).min(max_len);
        loop {
            if self.0.len() < len {
                self.0.reserve_exact(len - self.0.len());
                self.0.resize(len, 0);
            }
            match decompress_into(block, &mut self.0[..len]) {
                Err(DecompressError::OutputTooSmall { expected, .. }) if len < max_len => {
                    len = expected.max(len * GROWTH).min(max_len);
                }
                result => return result,
            }
        }
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for BlockBuffer {
    fn drop(&mut self) {
        self.0.truncate(MAX_KEPT_BYTES);
        self.0.shrink_to_fit();
        KEPT.set(mem::take(&mut self.0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DECLARED: usize = 4 << 20;

    #[test]
    fn the_buffer_follows_the_blocks_and_is_kept_within_a_bound() {
        for len in [100, 70_000, 10, MAX_KEPT_BYTES + 1, DECLARED, 500] {
            let input: Vec<u8> = (0..len).map(|at| (at / 100 + len) as u8).collect();
            let (block, mut buffer) = (lz4_flex::block::compress(&input), BlockBuffer::take());
            let kept = buffer.0.len();
            assert!(buffer.0.capacity() <= MAX_KEPT_BYTES, "{len}");
            assert_eq!(buffer.decompress(&block, DECLARED).expect("valid"), len);
            assert!(buffer.bytes()[..len] == input, "{len}");
            let grown = buffer.0.len();
            assert!(grown <= kept.max(GROWTH * len.max(block.len())), "{len}: {grown}");
            assert!(buffer.decompress(&block, len - 1).is_err(), "{len}: the limit holds");
            drop(buffer);
            assert_eq!(BlockBuffer::take().0.len(), grown.min(MAX_KEPT_BYTES), "{len}");
        }
    }

    #[test]
    fn a_match_cannot_reach_the_bytes_of_an_earlier_frame() {
        let earlier = lz4_flex::block::compress(&[7; 1_000]);
        assert_eq!(BlockBuffer::take().decompress(&earlier, DECLARED).expect("valid"), 1_000);
        // One literal, a match of four bytes at this distance, and five literals.
        for (distance, is_valid) in [(0, false), (1, true), (2, false)] {
            let block = [0x10, 1, distance, 0, 0x50, 1, 1, 1, 1, 1];
            let mut buffer = BlockBuffer::take();
            let found = buffer.decompress(&block, DECLARED).ok().map(|len| &buffer.bytes()[..len]);
            assert_eq!(found, is_valid.then_some(&[1; 10][..]), "{distance}");
        }
    }
}
