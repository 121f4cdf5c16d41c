//! Decompresses batches within a limit, and on one thread of the process at a time.

use std::cell::Cell;
use std::ops::Deref;
use std::sync::{Mutex, MutexGuard, PoisonError};

use corelog_core::record::batch::HEADER_LEN;
use corelog_core::record::compress::{Decoder, DecompressError};
use corelog_core::record::{BatchHeader, Codec, Records, RecordsError};

use super::batch::Malformed;
use super::limits::limits;

const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";
const XERIAL_HEADER_LEN: usize = 16;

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
    let limit = admit(codec, &batch[HEADER_LEN..], most).map_err(|why| fault(offset, most, why))?;
    let _turn = (codec != Codec::None).then(Turn::take);
    match Records::open(header, batch, limit) {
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

fn fault(offset: i64, most: usize, why: DecompressError) -> Malformed {
    let lacks_memory = matches!(why, DecompressError::TooLarge { limit } if limit < most as u64);
    Malformed { lacks_memory, ..Malformed::at(offset, why) }
}

#[cfg(test)]
mod tests {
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
}
