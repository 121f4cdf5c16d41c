//! What the records of `_schemas` add up to. Replaying them parses no schema, and a lookup is a
//! search in a tree.

mod apply;
pub(crate) mod ledger;
mod lost;
mod query;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock};

use self::ledger::Ledger;
use crate::config::{Config, Defaults, Mode};
use crate::definition::{Definition, Guid};
use crate::record::{Key, Leap};

pub(crate) use lost::Failovers;

/// A subject and one of its version numbers.
type Place = (Arc<str>, i32);

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) defaults: Defaults,
    pub(crate) ledger: Ledger,
    /// The broker's index keeps no ledger and no spellings, but record names.
    is_index: bool,
    /// Whether further definitions keep only their GUID and size, and configs their alias.
    pub(crate) is_hollow: bool,
    /// Whether further versions only reserve their id, since later records replace or delete them.
    pub(crate) is_superseded: bool,
    subjects: BTreeMap<Arc<str>, Subject>,
    contexts: BTreeMap<String, Context>,
    /// Dropped or uncopied records may have had the ids up to this one.
    highest_lost_id: i32,
    last_leap: Leap,
    configs: BTreeMap<String, Config>,
    modes: BTreeMap<String, Mode>,
    /// A referenced version, and a version that refers to it.
    references: BTreeSet<(Place, Place)>,
    /// Keys in the topic that we would spell differently. Each needs its own tombstone.
    spellings: BTreeSet<(Key, Vec<u8>)>,
}

/// A space of ids.
#[derive(Debug, Default)]
struct Context {
    uses: BTreeSet<(i32, Place)>,
    /// The number of versions with a GUID and an id. Imports can give one GUID several ids.
    guids: BTreeMap<(Guid, i32), u32>,
    highest_id: i32,
    /// Whether the context has a CONTEXT record.
    is_declared: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Subject {
    /// By number, and never empty.
    pub(crate) versions: Vec<Version>,
    /// The offset of the last record that set a version before the last one.
    pub(crate) reordered_at: i64,
    /// Filled when the subject is searched for another spelling of a schema.
    pub(crate) fingerprints: OnceLock<Arc<Mutex<Fingerprints>>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Version {
    pub(crate) number: i32,
    pub(crate) id: i32,
    pub(crate) is_deleted: bool,
    pub(crate) timestamp: i64,
    /// The offset of the record that gave this version its definition.
    pub(crate) offset: i64,
    pub(crate) definition: Arc<Definition>,
}

/// A version with its subject.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) subject: Arc<str>,
    pub(crate) version: Version,
}

/// A cache of what the versions of one subject mean, whatever their spelling.
#[derive(Debug, Default)]
pub(crate) struct Fingerprints {
    /// The versions with a lower offset are in `known`.
    pub(crate) next_offset: i64,
    /// A fingerprint with a version's number and offset. The version may be gone.
    pub(crate) known: BTreeSet<(u64, i32, i64)>,
}

impl Subject {
    fn position(&self, number: i32) -> Result<usize, usize> {
        self.versions.binary_search_by_key(&number, |version| version.number)
    }

    /// Newest first.
    pub(crate) fn live(&self) -> impl Iterator<Item = &Version> {
        self.versions.iter().rev().filter(|version| !version.is_deleted)
    }
}
