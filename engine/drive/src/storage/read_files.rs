//! Journal and rescue files that a start has read whole. It asks for each entry of them again, and
//! there may be a hundred thousand.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use corelog_core::file::EntryFile;

/// As many of them as there is memory for.
pub(super) struct ReadFiles {
    most_bytes: u64,
    files: Mutex<BTreeMap<EntryFile, Bytes>>,
}

impl ReadFiles {
    pub(super) fn new(most_bytes: u64) -> ReadFiles {
        ReadFiles { most_bytes, files: Mutex::default() }
    }

    /// These bytes are what a file begins with.
    pub(super) fn keep(&self, file: EntryFile, bytes: &Bytes) {
        let mut files = self.files.lock().unwrap_or_else(PoisonError::into_inner);
        if files.values().chain([bytes]).map(Bytes::len).sum::<usize>() as u64 <= self.most_bytes {
            files.insert(file, bytes.clone());
        }
    }

    pub(super) fn get(&self, file: EntryFile, at: u64, len: u64) -> Option<Bytes> {
        let files = self.files.lock().unwrap_or_else(PoisonError::into_inner);
        let bytes = files.get(&file).filter(|bytes| at + len <= bytes.len() as u64)?;
        Some(bytes.slice(at as usize..(at + len) as usize))
    }
}
