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
    latest: Known,
    read: Vec<Known>,
    parsed: HashMap<i32, Rc<Parsed>>,
}

/// What identifies a version.
struct Known {
    number: i32,
    id: i32,
    guid: Option<String>,
    checksum: i32,
}

impl Known {
    fn new(version: &Version) -> Known {
        let (guid, checksum) = (version.guid.clone(), version.checksum());
        Known { number: version.version, id: version.id, guid, checksum }
    }

    /// The record may come from another registry, in which the id means another schema. Only a
    /// line that a person has written has an id alone.
    fn is_origin(&self, origin: &Origin) -> bool {
        if origin.guid.is_some() {
            return origin.guid == self.guid;
        }
        origin.id == Some(self.id) && origin.checksum.is_none_or(|it| it == self.checksum)
    }
}

impl Versions {
    pub(super) fn new(registry: Registry, subject: String, latest: &Version) -> Versions {
        let (latest, parsed) = (Known::new(latest), HashMap::new());
        Versions { registry, subject, unread: None, latest, read: Vec::new(), parsed }
    }

    /// The version that a record names, unless that is the latest.
    pub(super) fn find(&mut self, origin: &Origin) -> Result<Option<Rc<Parsed>>, Failure> {
        if self.latest.is_origin(origin) {
            return Ok(None);
        }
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
            if let Some(known) = self.read.iter().find(|known| known.is_origin(origin)) {
                return Ok(Some(known.number));
            }
            let Some(number) = self.unread.as_mut().and_then(BTreeSet::pop_last) else {
                return Ok(None);
            };
            let next = found(self.registry.version(&self.subject, Some(number)))?;
            self.read.extend(next.map(|version| Known { number, ..Known::new(&version) }));
        }
    }
}
