//! Converts the messages of magic 0 and 1, which Kafka wrote before 0.11.
//!
//! ```text
//! offset i64 | length i32 | CRC-32 u32 | magic i8 | attributes i8 | timestamp i64, in magic 1
//! key length i32 | key | value length i32 | value
//! ```
//!
//! A compressed message wraps others, and has the offset of the last one. Inner offsets are
//! absolute in magic 0, and relative in magic 1.

use std::borrow::Cow;

use corelog_base::id::Timestamp;
use corelog_base::record::batch::Attributes;
use corelog_base::record::copied::plain_header;
use corelog_base::record::{BatchHeader, Codec};
use twox_hash::XxHash32;

use super::batch::{Batch, CODEC_BITS, Encoder, LOG_APPEND_BIT};
use super::expansion::{Turn, inflate};
use super::limits::CONVERTED_MAX;
use super::malformed::Malformed;

/// Uncompressed messages are joined up to a producer's default `batch.size`.
const JOINED_BYTES: usize = 16 << 10;

const TRUNCATED: &str = "a message ends before its fields do";

#[derive(Clone, Copy)]
struct Message<'a> {
    offset: i64,
    magic: u8,
    /// The codec and the timestamp type.
    attributes: u8,
    timestamp: Timestamp,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
}

impl<'a> Message<'a> {
    fn take(rest: &mut &'a [u8]) -> Result<Message<'a>, &'static str> {
        let offset = i64::from_be_bytes(take_array(rest)?);
        if !(0..i64::MAX).contains(&offset) {
            return Err("a message's offset is out of range");
        }
        let mut body = take_bytes(rest)?.ok_or(TRUNCATED)?;
        let stored = u32::from_be_bytes(take_array(&mut body)?);
        let mut crc = flate2::Crc::new();
        crc.update(body);
        if crc.sum() != stored {
            return Err("a message does not match its CRC");
        }
        let [magic, attributes] = take_array(&mut body)?;
        let (used, timestamp) = match magic {
            0 => (CODEC_BITS, Timestamp::NONE.0),
            1 => (CODEC_BITS | LOG_APPEND_BIT, i64::from_be_bytes(take_array(&mut body)?)),
            _ => return Err("a message has an unknown format"),
        };
        let (key, value) = (take_bytes(&mut body)?, take_bytes(&mut body)?);
        let (attributes, timestamp) = (attributes & used, Timestamp(timestamp));
        Ok(Message { offset, magic, attributes, timestamp, key, value })
    }

    fn append_time(&self) -> Option<Timestamp> {
        (self.attributes & LOG_APPEND_BIT != 0).then_some(self.timestamp)
    }

    /// An encoder for the batch that begins with this message.
    fn encoder(&self) -> Encoder {
        let attributes = Attributes(self.attributes.into());
        Encoder::new(BatchHeader { attributes, ..plain_header(self.offset, self.timestamp) })
    }

    fn put(&self, encoder: &mut Encoder) -> Result<(), &'static str> {
        encoder.push(self.offset, self.timestamp, [self.key, self.value], std::iter::empty())
    }
}

/// Takes a wrapper, or one or more uncompressed messages, and makes one batch of them.
pub(super) fn convert(offset: i64, rest: &mut &[u8]) -> Result<Batch, Malformed> {
    let fault = |why: &str| Malformed::at(offset, why);
    let first = Message::take(rest).map_err(fault)?;
    let codec = Codec::from_id(first.attributes & CODEC_BITS);
    match codec.map_err(|why| Malformed::at(offset, why))? {
        Codec::None => join(first, rest).map_err(fault),
        Codec::Zstd => Err(fault(&format!("record format {} cannot have zstd", first.magic))),
        codec => {
            let (turn, payload) = (Turn::take(), payload(&first, codec).map_err(fault)?);
            let inner = inflate(&turn, offset, codec, &payload, CONVERTED_MAX)?;
            drop(payload);
            let (encoder, work) = (unwrap(&first, &inner).map_err(fault)?, inner.len());
            drop(inner);
            Ok(Batch { work, ..encoder.finish() })
        }
    }
}

/// Whether the next batch or message, of any format, claims an offset below `end`.
pub(super) fn starts_below(rest: &[u8], end: i64) -> bool {
    rest.first_chunk().is_some_and(|offset| i64::from_be_bytes(*offset) < end)
}

fn join(first: Message<'_>, rest: &mut &[u8]) -> Result<Batch, &'static str> {
    let (mut encoder, mut ahead) = (first.encoder(), *rest);
    first.put(&mut encoder)?;
    while let Ok(next) = Message::take(&mut ahead)
        && (next.attributes, next.append_time()) == (first.attributes, first.append_time())
        && encoder.size() + (rest.len() - ahead.len()) <= JOINED_BYTES
        && !starts_below(ahead, next.offset + 1)
        && next.put(&mut encoder).is_ok()
    {
        *rest = ahead;
    }
    Ok(encoder.finish())
}

fn payload<'a>(wrapper: &Message<'a>, codec: Codec) -> Result<Cow<'a, [u8]>, &'static str> {
    let mut payload = Cow::Borrowed(wrapper.value.ok_or("a compressed message has no value")?);
    if (wrapper.magic, codec) == (0, Codec::Lz4) {
        repair_lz4_header(payload.to_mut());
    }
    Ok(payload)
}

/// In magic 0, Kafka's checksum of the frame descriptor wrongly covers the magic number (KIP-57).
fn repair_lz4_header(frame: &mut [u8]) {
    const FLAGS_AT: usize = 4;
    const HAS_CONTENT_SIZE: u8 = 0x08;
    let has_size = frame.get(FLAGS_AT).is_some_and(|flags| flags & HAS_CONTENT_SIZE != 0);
    let checksum_at = FLAGS_AT + if has_size { 10 } else { 2 };
    if let Some([descriptor @ .., checksum]) = frame.get_mut(FLAGS_AT..=checksum_at) {
        *checksum = (XxHash32::oneshot(0, descriptor) >> 8) as u8;
    }
}

fn unwrap(wrapper: &Message<'_>, mut inner: &[u8]) -> Result<Encoder, &'static str> {
    let (mut ahead, mut last) = (inner, 0);
    while !ahead.is_empty() {
        last = Message::take(&mut ahead)?.offset;
    }
    let shift = wrapper.offset - last;
    let mut encoder = None;
    while !inner.is_empty() {
        let message = Message::take(&mut inner)?;
        if shift < 0 || (wrapper.magic == 0 && shift > 0) || message.offset > last {
            return Err("the offset of a compressed message contradicts those inside");
        }
        if message.attributes & CODEC_BITS != 0 {
            return Err("a compressed message contains another one");
        }
        let message = Message {
            offset: message.offset + shift,
            attributes: wrapper.attributes,
            timestamp: wrapper.append_time().unwrap_or(message.timestamp),
            ..message
        };
        message.put(encoder.get_or_insert_with(|| message.encoder()))?;
    }
    encoder.ok_or("a compressed message is empty")
}

fn take_array<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], &'static str> {
    let (array, tail) = rest.split_first_chunk::<N>().ok_or(TRUNCATED)?;
    *rest = tail;
    Ok(*array)
}

fn take_bytes<'a>(rest: &mut &'a [u8]) -> Result<Option<&'a [u8]>, &'static str> {
    match usize::try_from(i32::from_be_bytes(take_array(rest)?)) {
        Ok(len) => rest.split_off(..len).map(Some).ok_or(TRUNCATED),
        Err(_) => Ok(None),
    }
}
