//! The memory that the live records of `_schemas` take, and who has written them.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use crate::record::Key;

/// What the indexes take for one record.
const RECORD_BYTES: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    charges: BTreeMap<Key, Charge>,
    users: BTreeMap<Arc<str>, usize>,
    charged: usize,
    /// Bytes of texts that are charged again, though versions share them.
    pub(super) shared: usize,
}

#[derive(Debug)]
struct Charge {
    offset: i64,
    /// Empty for a record of another registry or of an earlier release.
    user: Arc<str>,
    bytes: usize,
}

impl Ledger {
    pub(super) fn charge(&mut self, key: Key, offset: i64, user: &str, bytes: usize) {
        self.release(&key);
        let known = self.users.get_key_value(user).map(|(user, _)| Arc::clone(user));
        let user = known.unwrap_or_else(|| user.into());
        *self.users.entry(Arc::clone(&user)).or_default() += bytes;
        self.charged += bytes;
        self.charges.insert(key, Charge { offset, user, bytes });
    }

    pub(super) fn release(&mut self, key: &Key) {
        let Some(Charge { user, bytes, .. }) = self.charges.remove(key) else { return };
        self.charged -= bytes;
        let held = self.users.get_mut(&user).expect("each charge counts for its user");
        *held -= bytes;
        if *held == 0 {
            self.users.remove(&user);
        }
    }

    pub(crate) fn total(&self) -> usize {
        self.charged - self.shared
    }

    /// The total if no record had more than its key and its id.
    pub(crate) fn hollow_total(&self) -> usize {
        self.charges.len() * 4 * RECORD_BYTES
    }

    pub(crate) fn of_user(&self, user: &str) -> usize {
        self.users.get(user).copied().unwrap_or(0)
    }

    pub(crate) fn of_subject(&self, subject: &str) -> usize {
        let [first, last] = [0, i32::MAX].map(|number| Key::Schema(subject.to_owned(), number));
        self.charges.range(first..=last).map(|(_, charge)| charge.bytes).sum()
    }

    pub(crate) fn of_key(&self, key: &Key) -> Option<usize> {
        self.charges.get(key).map(|charge| charge.bytes)
    }

    /// The offsets of the live records.
    pub(crate) fn offsets(&self) -> HashSet<i64> {
        self.charges.values().map(|charge| charge.offset).collect()
    }
}

/// About the memory of a parsed record.
pub(crate) fn record_bytes(key: &[u8], value: &[u8]) -> usize {
    RECORD_BYTES + 2 * key.len() + value.len() + structure_bytes(value)
}

/// About the memory of a parsed JSON text beyond its length. Any map or set takes a tree's node.
pub(crate) fn structure_bytes(json: &[u8]) -> usize {
    let (mut bytes, mut is_quoted, mut is_escaped) = (0, false, false);
    for byte in json {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            b'{' | b'[' => bytes += 384,
            b',' | b':' => bytes += 64,
            _ => {}
        }
    }
    bytes
}
