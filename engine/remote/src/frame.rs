//! The frame of every format: a magic, a version, the fields, and a CRC-32C.
//!
//! The CRC also covers a binding, which is not stored: what the reader knows from the key. So
//! intact bytes under the wrong key fail like damaged ones.

use std::fmt;

use bytes::{BufMut, Bytes, BytesMut};
use corelog_base::file::Newer;
use corelog_base::little_endian::Fields;

const VERSION: u8 = 1;

/// Why bytes are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Malformed {
    /// They are damaged, truncated, or those of another object.
    Checksum,
    /// Their fields contradict each other, or the manifest.
    Invalid,
    /// They are too many, and were not read.
    TooLong(Excess),
    /// A later release has written them.
    Newer(Newer),
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Malformed::Checksum => f.write_str("a wrong checksum"),
            Malformed::Invalid => f.write_str("invalid fields"),
            Malformed::TooLong(excess) => excess.fmt(f),
            Malformed::Newer(newer) => newer.fmt(f),
        }
    }
}

impl std::error::Error for Malformed {}

/// The length of an object that is too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Excess {
    /// Its bytes.
    pub bytes: u64,
    /// The most that it may have.
    pub most: u64,
}

impl Excess {
    /// `None` if the length is allowed.
    #[must_use]
    pub fn of(bytes: u64, most: u64) -> Option<Excess> {
        (bytes > most).then_some(Excess { bytes, most })
    }
}

impl fmt::Display for Excess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a size of {} bytes, above its limit of {}", self.bytes, self.most)
    }
}

/// A magic, and the format's name in the plural.
pub(crate) struct Format(pub(crate) &'static [u8; 4], pub(crate) &'static str);

impl Format {
    pub(crate) fn encode(&self, binding: &[u8], put: impl FnOnce(&mut BytesMut)) -> Bytes {
        self.encode_version(VERSION, binding, put)
    }

    pub(crate) fn encode_version(
        &self,
        version: u8,
        binding: &[u8],
        put: impl FnOnce(&mut BytesMut),
    ) -> Bytes {
        let mut out = BytesMut::from(&self.0[..]);
        out.put_u8(version);
        put(&mut out);
        let crc = checksum(binding, &out);
        out.put_u32_le(crc);
        out.freeze()
    }

    pub(crate) fn decode<T>(
        &self,
        binding: &[u8],
        bytes: &[u8],
        get: impl FnOnce(&mut Fields<'_>) -> Option<T>,
    ) -> Result<T, Malformed> {
        self.decode_versions(VERSION, binding, bytes, |_, fields| get(fields))
    }

    /// Reads the versions from 1 to `newest`.
    pub(crate) fn decode_versions<T>(
        &self,
        newest: u8,
        binding: &[u8],
        bytes: &[u8],
        get: impl FnOnce(u8, &mut Fields<'_>) -> Option<T>,
    ) -> Result<T, Malformed> {
        let (body, crc) = bytes.split_last_chunk::<4>().ok_or(Malformed::Checksum)?;
        if checksum(binding, body) != u32::from_le_bytes(*crc) {
            return Err(Malformed::Checksum);
        }
        let mut fields = Fields::new(body.strip_prefix(&self.0[..]).ok_or(Malformed::Invalid)?);
        match fields.u8() {
            None | Some(0) => Err(Malformed::Invalid),
            Some(version) if version <= newest => {
                let decoded = get(version, &mut fields);
                decoded.filter(|_| fields.rest().is_empty()).ok_or(Malformed::Invalid)
            }
            Some(version) => Err(Malformed::Newer(Newer { what: self.1, version: version.into() })),
        }
    }
}

fn checksum(binding: &[u8], body: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(binding), body)
}

pub(crate) fn text(fields: &mut Fields<'_>) -> Option<String> {
    String::from_utf8(fields.string()?.to_vec()).ok()
}

pub(crate) fn flag(fields: &mut Fields<'_>) -> Option<bool> {
    fields.u8().filter(|byte| *byte <= 1).map(|byte| byte == 1)
}
