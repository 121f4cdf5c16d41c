//! Record batches of a fetch response.

use bytes::Bytes;

/// Record batches, in memory or provided by the sender of the frame.
///
/// This crate does not look into records. It only needs their length.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Records {
    /// The batches. Decoded messages always have this variant.
    Bytes(Bytes),
    /// `len` bytes that the sender of the frame inserts. It finds them by `id`.
    Hole {
        /// Identifies the bytes to the sender.
        id: u32,
        /// How many bytes will be sent.
        len: u32,
    },
}

impl Records {
    /// The batches, if they are in memory.
    #[must_use]
    pub fn as_bytes(&self) -> Option<&Bytes> {
        match self {
            Records::Bytes(bytes) => Some(bytes),
            Records::Hole { .. } => None,
        }
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        match self {
            Records::Bytes(bytes) => bytes.is_empty(),
            Records::Hole { len, .. } => *len == 0,
        }
    }
}

impl Default for Records {
    fn default() -> Self {
        Records::Bytes(Bytes::new())
    }
}

impl From<Bytes> for Records {
    fn from(bytes: Bytes) -> Self {
        Records::Bytes(bytes)
    }
}
