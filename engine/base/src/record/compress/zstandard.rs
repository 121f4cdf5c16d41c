//! Compresses with zstd.
//!
//! A context has tables of some hundred kilobytes, which a new one must clear. So each thread keeps
//! its context for the next batch. No result depends on earlier batches.

use std::cell::Cell;
use std::io;

use zstd::zstd_safe::{CCtx, CParameter, compress_bound, get_error_name};

/// zstd's default, as in Kafka.
const DEFAULT_LEVEL: i32 = 3;

/// The shortest match at the default level. Kafka compresses a stream of unknown length, and so
/// gets this one. For a short input zstd would choose 4, which takes longer and saves nothing.
const DEFAULT_MIN_MATCH: u32 = 5;

/// Bytes that a thread keeps between batches: enough for any batch at the default level.
const MAX_KEPT_BYTES: usize = 2 << 20;

thread_local! {
    static KEPT: Cell<Option<CCtx<'static>>> = const { Cell::new(None) };
}

/// Appends one frame to `out`.
pub(super) fn compress(level: Option<i32>, input: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
    let failed = |code| io::Error::other(get_error_name(code));
    let mut context = KEPT.take().unwrap_or_else(CCtx::create);
    let level = level.unwrap_or(DEFAULT_LEVEL);
    // 0 leaves the choice to zstd.
    let min_match = if level == DEFAULT_LEVEL { DEFAULT_MIN_MATCH } else { 0 };
    context.set_parameter(CParameter::CompressionLevel(level)).map_err(failed)?;
    context.set_parameter(CParameter::MinMatch(min_match)).map_err(failed)?;
    // `out` may be kept for long, and is charged by its length, so it gets no spare room.
    let mut frame = Vec::with_capacity(compress_bound(input.len()));
    context.compress2(&mut frame, input).map_err(failed)?;
    out.extend_from_slice(&frame);
    KEPT.set(Some(context).filter(|context| context.sizeof() <= MAX_KEPT_BYTES));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_does_not_depend_on_earlier_ones_and_a_large_context_is_not_kept() {
        let text = Vec::from_iter((0..250_000u64).flat_map(|n| (n * n % 9_973).to_be_bytes()));
        let frame = |level, len: usize| {
            let mut out = vec![7];
            compress(level, &text[..len], &mut out).expect("memory takes any bytes");
            assert!(zstd::bulk::decompress(&out[1..], len).expect("a frame") == text[..len]);
            out
        };
        // The level, the bytes, and whether the context is kept.
        let rows = [
            (None, 16_000, true),
            (Some(1), 16_000, true),
            (Some(3), text.len(), true),
            (Some(-5), 0, true),
            (Some(9), 900, true),
            (Some(10), text.len(), false),
            (None, 16_000, true),
        ];
        let in_turn = rows.map(|(level, len, _)| frame(level, len));
        for ((level, len, is_kept), earlier) in rows.into_iter().zip(in_turn) {
            KEPT.take();
            assert!(frame(level, len) == earlier, "{len} bytes at {level:?}");
            assert_eq!(KEPT.take().is_some(), is_kept, "{len} bytes at {level:?}");
        }
    }
}
