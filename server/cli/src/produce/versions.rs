//! Finds the version of a subject that a copied record was written with.

use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;
use std::sync::Arc;

use corelog_schema::Schema;

use super::json::Origin;
use crate::failure::Failure;
use crate::registry::{Registry, Version, found};

/// Bytes of the texts of the schemas that are kept. More empty the cache.
const CACHED_BYTES: usize = 8 << 20;

/// A version with its parsed schema.
pub(super) struct Parsed {
    pub(super) version: Version,
    pub(super) schema: Arc<dyn Schema>,
}

/// The live versions of a subject, which are read as records ask for them, the newest first.
pub(super) struct Versions {
    registry: Registry,
    subject: String,
    unread: Option<BTreeSet<i32>>,
    /// Only the number, the id and the GUID of each.
    read: Vec<Version>,
    parsed: HashMap<i32, Rc<Parsed>>,
}

/// The GUID decides, since the record may come from another registry.
pub(super) fn is_origin(version: &Version, origin: &Origin) -> bool {
    match (&version.guid, &origin.guid) {
        (Some(one), Some(other)) => one == other,
        _ => origin.id == Some(version.id),
    }
}

impl Versions {
    pub(super) fn new(registry: Registry, subject: String) -> Versions {
        Versions { registry, subject, unread: None, read: Vec::new(), parsed: HashMap::new() }
    }

    pub(super) fn find(&mut self, origin: &Origin) -> Result<Option<Rc<Parsed>>, Failure> {
        let Some(number) = self.number(origin)? else { return Ok(None) };
        if !self.parsed.contains_key(&number) {
            let sizes = self.parsed.values().map(|parsed| parsed.version.schema.len());
            if sizes.sum::<usize>() > CACHED_BYTES {
                self.parsed.clear();
            }
            let version = self.registry.version(&self.subject, Some(number))?;
            let schema = self.registry.parse(&version)?;
            self.parsed.insert(number, Rc::new(Parsed { version, schema }));
        }
        Ok(self.parsed.get(&number).cloned())
    }

    fn number(&mut self, origin: &Origin) -> Result<Option<i32>, Failure> {
        if self.unread.is_none() {
            self.unread = Some(self.registry.numbers(&self.subject, false)?);
        }
        loop {
            if let Some(known) = self.read.iter().find(|version| is_origin(version, origin)) {
                return Ok(Some(known.version));
            }
            let Some(number) = self.unread.as_mut().and_then(BTreeSet::pop_last) else {
                return Ok(None);
            };
            let next = found(self.registry.version(&self.subject, Some(number)))?;
            if let Some(Version { id, guid, .. }) = next {
                self.read.push(Version { version: number, id, guid, ..Version::default() });
            }
        }
    }
}
