//! Slices of downloads for responses. A response is charged for its own bytes, but a slice keeps
//! its whole download in memory. That excess is counted here. Above a limit, responses get copies,
//! so a client that stops reading never holds up the cache.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;

#[derive(Debug, Default)]
pub(super) struct Slices(Arc<AtomicU64>);

struct Slice {
    bytes: Bytes,
    excess: u64,
    total: Arc<AtomicU64>,
}

impl Slices {
    pub(super) fn excess(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn take(&self, whole: &Bytes, range: Range<usize>, limit: u64) -> Bytes {
        let excess = (whole.len() - range.len()) as u64;
        if self.excess() + excess > limit {
            return Bytes::copy_from_slice(&whole[range]);
        }
        self.0.fetch_add(excess, Ordering::Relaxed);
        Bytes::from_owner(Slice { bytes: whole.slice(range), excess, total: self.0.clone() })
    }
}

impl AsRef<[u8]> for Slice {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Slice {
    fn drop(&mut self) {
        self.total.fetch_sub(self.excess, Ordering::Relaxed);
    }
}
