//! An object store in memory, for tests and the simulator.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::store::{Excess, Operation, PutMode, Response, StoreError, StoreResult, Version};

/// A store without faults. As in S3, equal bytes have equal versions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryStore {
    /// The objects, by key.
    pub objects: BTreeMap<String, Bytes>,
    /// Whether [`PutMode::Update`] creates a missing object, as in MinIO.
    pub update_creates: bool,
}

impl MemoryStore {
    /// Performs an operation at once.
    ///
    /// # Panics
    /// If a deletion has more than 1,000 keys.
    pub fn perform(&mut self, operation: &Operation) -> StoreResult {
        match operation {
            Operation::Get { key, range, most } => {
                let bytes = self.objects.get(key).ok_or(StoreError::NotFound)?;
                if let (None, Some(excess)) = (range, Excess::of(bytes.len() as u64, *most)) {
                    return Err(StoreError::TooLong(excess, version(bytes)));
                }
                let range = range.clone().unwrap_or(0..bytes.len() as u64);
                if range.end > bytes.len() as u64 {
                    return Err(StoreError::TooShort);
                }
                Ok(Response::Object(
                    bytes.slice(range.start as usize..range.end as usize),
                    version(bytes),
                ))
            }
            Operation::Put { key, parts, mode } => self.put(key, parts.concat().into(), mode),
            Operation::List { folder, after, limit } => {
                let later = self.below(folder).filter(|(key, _)| Some(*key) > after.as_ref());
                let listed = later.map(|(key, _)| (key.clone(), self.objects[key].len() as u64));
                Ok(Response::Objects(listed.take(*limit).collect()))
            }
            Operation::Find(keys) => {
                let length =
                    |key: &String| Some((key.clone(), self.objects.get(key)?.len() as u64));
                Ok(Response::Objects(keys.iter().filter_map(length).collect()))
            }
            Operation::Folders(folder) => {
                let names: BTreeSet<_> = self
                    .below(folder)
                    .filter_map(|(_, rest)| Some(rest.split_once('/')?.0))
                    .collect();
                Ok(Response::Folders(names.into_iter().map(str::to_owned).collect()))
            }
            Operation::Delete(keys) => {
                assert!(keys.len() <= 1_000, "a deletion of {} keys", keys.len());
                keys.iter().for_each(|key| _ = self.objects.remove(key));
                Ok(Response::Deleted)
            }
        }
    }

    fn put(&mut self, key: &str, bytes: Bytes, mode: &PutMode) -> StoreResult {
        let holds = match (mode, self.objects.get(key)) {
            (PutMode::Immutable, _) => true,
            (PutMode::Create, old) => old.is_none(),
            (PutMode::Update(expected), Some(old)) => version(old) == *expected,
            (PutMode::Update(_), None) => self.update_creates,
        };
        if !holds {
            return Err(StoreError::Conflict);
        }
        let written = version(&bytes);
        self.objects.insert(key.to_owned(), bytes);
        Ok(Response::Written(written))
    }

    /// Each key below a folder, whole and without the folder.
    fn below(&self, folder: &str) -> impl Iterator<Item = (&String, &str)> {
        let prefix = if folder.is_empty() { String::new() } else { format!("{folder}/") };
        self.objects
            .range(prefix.clone()..)
            .map_while(move |(key, _)| Some((key, key.strip_prefix(&prefix)?)))
    }
}

/// Not a CRC: that is the same for all bytes that end with their own CRC.
fn version(bytes: &[u8]) -> Version {
    Version {
        tag: Some(format!("{:016x}", twox_hash::XxHash3_64::oneshot(bytes))),
        generation: None,
    }
}
