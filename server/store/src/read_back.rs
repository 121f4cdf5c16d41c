//! Compares an object with the bytes that were written, without a second copy in memory.

use std::slice::Iter;

use bytes::Bytes;
use corelog_core::remote::store::{Outage, StoreError};

use crate::failure::outage;

/// The bytes that have yet to be read back.
pub(crate) struct ReadBack<'a> {
    current: &'a [u8],
    later: Iter<'a, Bytes>,
}

impl<'a> ReadBack<'a> {
    pub(crate) fn of(parts: &'a [Bytes]) -> ReadBack<'a> {
        ReadBack { current: &[], later: parts.iter() }
    }

    /// Checks the next bytes of the object.
    pub(crate) fn compare(&mut self, mut read: &[u8]) -> Result<(), StoreError> {
        while !read.is_empty() {
            if self.current.is_empty() {
                self.current = &self.later.next().ok_or_else(differs)?[..];
            }
            let (expected, rest) = self.current.split_at(self.current.len().min(read.len()));
            read = read.strip_prefix(expected).ok_or_else(differs)?;
            self.current = rest;
        }
        Ok(())
    }

    /// Checks that the object has not ended early.
    pub(crate) fn finish(mut self) -> Result<(), StoreError> {
        let is_whole = self.current.is_empty() && self.later.all(Bytes::is_empty);
        is_whole.then_some(()).ok_or_else(differs)
    }
}

pub(crate) fn differs() -> StoreError {
    outage(Outage::Corrupt, "an object was not read back as it was written")
}
