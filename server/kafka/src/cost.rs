//! How much memory working on a request takes: for the decoded request, for the response while it
//! is made, and for what goes to the engine and back.

use corelog_core::metadata::Image;
use corelog_wire::api::Request;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::reader::Spent;

use crate::translate::ApiError;

/// Bytes for any request: its future, entries in tables, a small response.
const FIXED: u64 = 1 << 10;

/// Elements that one step of a shard can work on.
pub(crate) const ONE_STEP: usize = 1 << 14;

/// Elements of a request that changes topics, configs or quotas. The controller takes fewer
/// changes at once.
pub(crate) const ADMIN_ELEMENTS: usize = 4 * ONE_STEP;

/// Bounds the elements of a request that is partly processed in one step. Other requests are
/// limited by memory alone.
pub(crate) struct ElementLimit<R: Request> {
    pub(crate) max: fn(&Image) -> usize,
    pub(crate) code: ErrorCode,
    /// Makes the response to a request of this version that has more. Runs on the work thread.
    pub(crate) refuse: fn(R, i16, ApiError) -> R::Response,
}

/// What the requests of one API take. Most depends on the number of elements in their
/// arrays.
pub(crate) struct Cost<R> {
    /// Bytes for an element: its part of the response, and of requests to the engine.
    pub(crate) per_element: u64,
    /// Memory that does not depend on the number of elements.
    pub(crate) extra: fn(&Image, &R) -> ExtraMemory,
}

/// Bytes of memory, by what they depend on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExtraMemory {
    /// The request: a client that asks for too much is refused.
    pub(crate) request: u64,
    /// The state of the broker, such as the number of topics: this is never too much.
    pub(crate) state: u64,
}

impl<R> Cost<R> {
    pub(crate) const DEFAULT: Cost<R> =
        Cost { per_element: 384, extra: |_, _| ExtraMemory { request: 0, state: 0 } };

    /// Bytes for a decoded request and its response.
    pub(crate) fn of_decoded(&self, spent: Spent) -> u64 {
        FIXED + spent.memory as u64 + spent.elements as u64 * self.per_element
    }

    /// The part of that which is for one element per topic and partition of the broker. It never
    /// counts as too much, so that a request can name all of them.
    pub(crate) fn of_existing(&self, spent: Spent, image: &Image) -> u64 {
        let existing = image.partition_count() + image.topic_count() as u64;
        existing.min(spent.elements as u64) * self.per_element
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_and_their_memory_count() {
        let cost = Cost::<()>::DEFAULT;
        let spent = |memory, elements| Spent { memory, elements };
        assert_eq!(cost.of_decoded(spent(0, 0)), FIXED);
        assert_eq!(cost.of_decoded(spent(100, 1)), FIXED + 100 + cost.per_element);
        assert!(cost.of_decoded(spent(4 << 20, 1 << 20)) > 256 << 20);
    }
}
