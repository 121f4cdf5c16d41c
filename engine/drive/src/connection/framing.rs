//! How the bytes of a connection are cut into requests. The listener that accepts a connection says
//! which framing it has; nothing else in the crate knows one.

use std::fmt;

/// Bytes in front of a frame that tell its size.
pub(crate) const HEADER_BYTES: usize = 4;

/// Bytes that are kept of a frame that is skipped.
const HEAD_BYTES: u32 = 64 << 10;

/// A protocol's way to say where a request ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    /// Kafka's: a size of four bytes, big-endian, then so many bytes, at most `max_bytes`. Of a
    /// larger frame of up to `max_skipped` bytes only the head is kept.
    SizePrefix { max_bytes: u32, max_skipped: u32 },
}

/// A size that ends the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BadSize {
    pub(crate) size: i32,
    pub(crate) max_bytes: u32,
}

impl fmt::Display for BadSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(why) = other_protocol(self.size) {
            return f.write_str(why);
        }
        write!(
            f,
            "a frame of {} bytes; 1 to {} are allowed, by socket.request.max.bytes",
            self.size, self.max_bytes
        )
    }
}

/// An explanation for a size that is the start of a TLS handshake.
pub(crate) fn other_protocol(size: i32) -> Option<&'static str> {
    matches!(size.to_be_bytes(), [22, 3, 0..=4, _]).then_some(
        "it began a TLS handshake on a listener without TLS; set the client's security.protocol \
         to this listener's",
    )
}

impl Framing {
    /// Bytes of the frame that follows this header.
    pub(crate) fn frame_bytes(self, header: [u8; HEADER_BYTES]) -> Result<usize, BadSize> {
        let Framing::SizePrefix { max_bytes, max_skipped } = self;
        let max_bytes = max_bytes.max(max_skipped);
        let size = i32::from_be_bytes(header);
        match u32::try_from(size) {
            Ok(bytes) if (1..=max_bytes).contains(&bytes) => Ok(bytes as usize),
            _ => Err(BadSize { size, max_bytes }),
        }
    }

    /// The header that announced a frame of this size.
    pub(crate) fn header(self, size: usize) -> [u8; HEADER_BYTES] {
        let Framing::SizePrefix { .. } = self;
        i32::try_from(size).expect("the size came from a header").to_be_bytes()
    }

    /// Bytes that are kept of a frame of this size.
    pub(crate) fn kept_bytes(self, size: usize) -> usize {
        let Framing::SizePrefix { max_bytes, .. } = self;
        if size <= max_bytes as usize { size } else { HEAD_BYTES.min(max_bytes) as usize }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_positive_and_within_the_limit() {
        let max_bytes = 1 << 20;
        for (size, good) in [
            (1, true),
            (1 << 20, true),
            ((1 << 20) + 1, false),
            (0, false),
            (-1, false),
            (i32::MIN, false),
            (i32::MAX, false),
        ] {
            let found =
                Framing::SizePrefix { max_bytes, max_skipped: 0 }.frame_bytes(size.to_be_bytes());
            let expected = if good { Ok(size as usize) } else { Err(BadSize { size, max_bytes }) };
            assert_eq!(found, expected);
        }
    }
}
