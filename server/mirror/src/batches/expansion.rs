//! Decompresses batches within a limit, and large ones on one thread of the process at a time.

use std::cell::Cell;
use std::ops::Deref;
use std::sync::{Mutex, MutexGuard, PoisonError};

use corelog_base::record::batch::HEADER_LEN;
use corelog_base::record::compress::{Decoder, DecompressError};
use corelog_base::record::{BatchHeader, Codec, Records, RecordsError};

use super::limits::limits;
use super::malformed::Malformed;

const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";
const XERIAL_HEADER_LEN: usize = 16;
const ZSTD_MAGIC: u32 = 0xfd2f_b528;

/// An expansion within both sizes needs no turn. The window of zstd's default level is 2 MiB.
const SMALL_RECORDS: u64 = 1 << 20;
const SMALL_WINDOW: u64 = 4 << 20;

static TURN: Mutex<()> = Mutex::new(());

thread_local! {
    static HAS_TURN: Cell<bool> = const { Cell::new(false) };
}

/// The right to the memory for expansions. A thread that has it gets it again at once.
pub(super) struct Turn(Option<MutexGuard<'static, ()>>);

impl Turn {
    pub(super) fn take() -> Turn {
        let lock = || TURN.lock().unwrap_or_else(PoisonError::into_inner);
        Turn((!HAS_TURN.replace(true)).then(lock))
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        if self.0.is_some() {
            HAS_TURN.set(false);
        }
    }
}

/// A batch's records.
pub(crate) struct Expanded<'a> {
    records: Records<'a>,
    _turn: Option<Turn>,
}

impl<'a> Deref for Expanded<'a> {
    type Target = Records<'a>;

    fn deref(&self) -> &Records<'a> {
        &self.records
    }
}

/// Opens a batch whose records may take `most` bytes if the process has the memory.
pub(crate) fn expand<'a>(
    header: &BatchHeader,
    batch: &'a [u8],
    most: usize,
) -> Result<Expanded<'a>, Malformed> {
    let offset = header.base_offset.0;
    let codec = header.codec().map_err(|why| Malformed::at(offset, why))?;
    let payload = &batch[HEADER_LEN..];
    let limit = admit(codec, payload, most).map_err(|why| fault(offset, most, why))?;
    let window = if codec == Codec::Zstd { largest_zstd_window(payload) } else { 0 };
    if window > 2 * limits().expanded as u64 {
        let why = format!("its records need a zstd window of {window} bytes");
        return Err(Malformed { lacks_memory: true, ..Malformed::at(offset, why) });
    }
    let small = if codec == Codec::None { limit } else { limit.min(SMALL_RECORDS) };
    let may_be_small = window <= SMALL_WINDOW && admit(codec, payload, small as usize).is_ok();
    let (_turn, opened) = match may_be_small.then(|| Records::open(header, batch, small)) {
        None | Some(Err(RecordsError::Decompress(DecompressError::TooLarge { .. }))) => {
            (Some(Turn::take()), Records::open(header, batch, limit))
        }
        Some(opened) => (None, opened),
    };
    match opened {
        Ok(records) => Ok(Expanded { records, _turn }),
        Err(RecordsError::Decompress(why)) => Err(fault(offset, most, why)),
        Err(why) => Err(Malformed::at(offset, why)),
    }
}

/// The same for the value of an older format's message.
pub(super) fn inflate(
    _turn: &Turn,
    offset: i64,
    codec: Codec,
    payload: &[u8],
    most: usize,
) -> Result<Vec<u8>, Malformed> {
    let decoder = admit(codec, payload, most).and_then(|limit| Decoder::new(codec, payload, limit));
    decoder.and_then(Decoder::read_to_end).map_err(|why| fault(offset, most, why))
}

/// The limit for a decoder. That of snappy allocates a whole block before it applies the limit.
fn admit(codec: Codec, payload: &[u8], most: usize) -> Result<u64, DecompressError> {
    let limit = most.min(limits().expanded) as u64;
    if codec == Codec::Snappy && largest_snappy_block(payload) > limit {
        return Err(DecompressError::TooLarge { limit });
    }
    Ok(limit)
}

fn largest_snappy_block(mut rest: &[u8]) -> u64 {
    let claimed = |block: &[u8]| {
        let len = 1 + block.iter().take(4).take_while(|byte| **byte >= 0x80).count();
        block.iter().take(len).rfold(0, |sum, byte| sum << 7 | u64::from(byte & 0x7f))
    };
    if !rest.starts_with(XERIAL_MAGIC) {
        return claimed(rest);
    }
    let mut largest = 0;
    while let Some((len, block)) = rest.split_first_chunk() {
        let mut skipped = XERIAL_HEADER_LEN;
        if !rest.starts_with(XERIAL_MAGIC) {
            largest = largest.max(claimed(block));
            skipped = len.len() + u32::from_be_bytes(*len) as usize;
        }
        rest = rest.get(skipped..).unwrap_or_default();
    }
    largest
}

/// The decoder allocates a frame's window whatever the frame holds, and stops at the first damage.
fn largest_zstd_window(mut rest: &[u8]) -> u64 {
    let mut largest = 0;
    while let Some(window) = take_zstd_frame(&mut rest) {
        largest = largest.max(window);
    }
    largest
}

/// Returns the frame's window (RFC 8878), also if its blocks are cut short.
fn take_zstd_frame(rest: &mut &[u8]) -> Option<u64> {
    if take_number(rest, 4)? != u64::from(ZSTD_MAGIC) {
        // A skippable frame, or else damage.
        let len = take_number(rest, 4)?;
        return rest.split_off(..len as usize).map(|_| 0);
    }
    let flags = take_number(rest, 1)? as usize;
    let is_one_segment = flags & 0x20 != 0;
    let descriptor = take_number(rest, usize::from(!is_one_segment))?;
    let _dictionary = take_number(rest, [0, 1, 2, 4][flags & 3])?;
    let content = take_number(rest, [usize::from(is_one_segment), 2, 4, 8][flags >> 6])?;
    while let Some(block) = take_number(rest, 3) {
        let (is_last, is_run) = (block & 1 != 0, block & 6 == 2);
        let checksum = if is_last { flags & 4 } else { 0 };
        let len = if is_run { 1 } else { (block >> 3) as usize };
        *rest = rest.get(len + checksum..).unwrap_or_default();
        if is_last {
            break;
        }
    }
    Some(if is_one_segment { content } else { (8 + (descriptor & 7)) << (7 + (descriptor >> 3)) })
}

/// Little-endian.
fn take_number(rest: &mut &[u8], len: usize) -> Option<u64> {
    Some(rest.split_off(..len)?.iter().rfold(0, |sum, byte| sum << 8 | u64::from(*byte)))
}

fn fault(offset: i64, most: usize, why: DecompressError) -> Malformed {
    let lacks_memory = matches!(why, DecompressError::TooLarge { limit } if limit < most as u64);
    Malformed { lacks_memory, ..Malformed::at(offset, why) }
}

#[cfg(test)]
mod tests {
    use corelog_base::record::{BatchBuilder, NewRecord};

    use super::*;

    #[test]
    fn a_thread_keeps_its_turn_until_its_first_one_ends() {
        let first = Turn::take();
        drop(Turn::take());
        assert!(TURN.try_lock().is_err() && HAS_TURN.get());
        drop(first);
        assert!(Turn::take().0.is_some());
    }

    #[test]
    fn a_snappy_block_is_refused_by_its_claim() {
        let header = [XERIAL_MAGIC, &[0, 0, 0, 1, 0, 0, 0, 1]].concat();
        let (small, large) = ([0, 0, 0, 3, 1, 0, b'a'], [0, 0, 0, 3, 0x81, 0x01, 0]);
        for (payload, claim) in [
            (vec![&large[4..]], 129),
            (vec![&[0xff; 9][..]], (1 << 35) - 1),
            (vec![&header[..], &small], 1),
            (vec![&header[..], &small, &large, &small], 129),
            (vec![&header[..], &small, &header, &large], 129),
        ] {
            let payload = payload.concat();
            assert_eq!(largest_snappy_block(&payload), claim);
            let why = inflate(&Turn::take(), 0, Codec::Snappy, &payload, 128).err();
            assert_eq!(why.is_some_and(|it| it.why.contains("more than 128")), claim > 128);
        }
    }

    fn batch(codec: Codec, size: usize) -> (BatchHeader, Vec<u8>) {
        let (mut builder, value) = (BatchBuilder::new(codec), vec![7_u8; size]);
        builder.append(NewRecord { value: Some(&value), ..NewRecord::default() });
        let bytes = builder.build().unwrap().to_vec();
        (BatchHeader::parse(&bytes).unwrap(), bytes)
    }

    #[test]
    fn only_a_large_expansion_takes_the_turn() {
        for codec in Codec::ALL {
            for (size, is_large) in [(100, false), (SMALL_RECORDS as usize, true)] {
                let (header, bytes) = batch(codec, size);
                let records = expand(&header, &bytes, usize::MAX).unwrap();
                assert_eq!(HAS_TURN.get(), is_large && codec != Codec::None, "{codec:?}");
                assert_eq!(records.iter().flatten().count(), 1);
            }
        }
    }

    #[test]
    fn a_zstd_frame_is_refused_by_its_window() {
        let magic = ZSTD_MAGIC.to_le_bytes();
        // One empty block, in a window of 2^log bytes.
        let frame = |log: u8| [&magic[..], &[0, (log - 10) << 3, 1, 0, 0]].concat();
        let skippable = vec![0x50_u8, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 9];
        // One segment with a checksum: a run of two bytes, then a stored byte.
        let summed = [&magic[..], &[0x24, 3, 0x12, 0, 0, 7, 9, 0, 0, 7, 0, 0, 0, 0]].concat();
        let (header, sound) = batch(Codec::Zstd, 100);
        for (frames, window, is_refused) in [
            (frame(21), 2_u64 << 20, false),
            (frame(23), 8 << 20, false),
            (frame(25), 32 << 20, true),
            (frame(27)[..6].to_vec(), 128 << 20, true),
            ([skippable, summed, frame(27), frame(10)].concat(), 128 << 20, true),
            ([&magic[..], &[0xa0, 0, 0, 0, 4]].concat(), 64 << 20, true),
        ] {
            let bytes = [&sound[..], &frames[..]].concat();
            assert_eq!(largest_zstd_window(&bytes[HEADER_LEN..]), window);
            let fault = expand(&header, &bytes, usize::MAX).err();
            assert_eq!(fault.is_some_and(|it| it.lacks_memory), is_refused, "{window}");
        }
    }
}
