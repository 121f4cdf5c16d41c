//! How the copier's process divides its heap.
//!
//! A half is for responses, since preparing may copy each once. Four tenths are for the one batch
//! that is being expanded: its records and their new encoding, in buffers that grow by doubling.

use std::sync::OnceLock;

/// The heap for each byte of the largest batch.
pub(crate) const HEAP_PER_BYTE: usize = 10;
/// No more memory admits a larger batch, compressed or not.
pub(crate) const BATCH_MAX: usize = 256 << 20;
/// Nor a larger expansion of a batch that is encoded again, which takes much longer than reading.
pub(super) const CONVERTED_MAX: usize = 64 << 20;

/// No process gets less.
const LEAST_HEAP: u64 = 128 << 20;
/// Metadata, configs and offsets need room however small the node's batches are.
const LEAST_RESPONSE: usize = 16 << 20;
/// For what a response has beside its first batch.
const BESIDE_BATCH: usize = 2 << 20;

static LIMITS: OnceLock<Limits> = OnceLock::new();

/// Sizes in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// One response of a source.
    pub(crate) response: usize,
    /// The records of one batch, decompressed.
    pub(crate) expanded: usize,
    /// The fetched batches of all mirrors.
    pub(crate) fetched: usize,
}

impl Limits {
    fn of(heap: u64, appendable: u64) -> Limits {
        let [heap, appendable] = [heap, appendable].map(|it| it.try_into().unwrap_or(usize::MAX));
        let expanded = (heap / HEAP_PER_BYTE).min(BATCH_MAX);
        let response = expanded.min(appendable.max(LEAST_RESPONSE)) + BESIDE_BATCH;
        Limits { response, expanded, fetched: heap / 4 }
    }
}

/// Sets the limits of this process from its heap, and from the largest batch that its node appends.
///
/// # Panics
/// If limits have been set or used before.
pub fn restrict_memory(heap: u64, appendable: u64) {
    LIMITS.set(Limits::of(heap, appendable)).expect("the limits are set before their first use");
}

/// Those of the smallest process, unless others were set.
pub(crate) fn limits() -> Limits {
    *LIMITS.get_or_init(|| Limits::of(LEAST_HEAP, u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_fits_the_heap_and_the_node() {
        // The heap, the node's largest batch and the largest response, in MiB.
        for (heap, appendable, response) in
            [(128, 12, 14), (192, 51, 21), (672, 8, 18), (4096, 102, 104), (4096, 800, 258)]
        {
            let limits = Limits::of(heap << 20, appendable << 20);
            assert_eq!(limits.response >> 20, response);
            assert!(limits.expanded > 10 << 20 && 2 * limits.response <= limits.fetched);
            assert!(2 * limits.fetched + 4 * limits.expanded < (heap << 20) as usize);
        }
    }
}
