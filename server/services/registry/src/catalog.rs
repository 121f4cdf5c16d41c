//! The state behind its lock, and a bounded cache of parsed schemas. No lock is held while a
//! schema is parsed.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

use corelog_schema::references::{Dependencies, Link, Target};
use corelog_schema::{Schema, SchemaError};
use md5::{Digest, Md5};

use crate::config::Defaults;
use crate::definition::{Definition, Guid};
use crate::error::{self, Code, Result};
use crate::room::Room;
use crate::state::{Entry, State};
use crate::subject;

/// Schemas in each of the cache's two generations.
const CACHED_SCHEMAS: usize = 500;

/// The most memory for one generation.
const CACHED_BYTES: usize = 64 << 20;

/// About the memory of a parsed schema for each byte of its texts.
const PARSED_FACTOR: usize = 32;

#[derive(Debug, Default)]
pub(crate) struct Catalog {
    state: RwLock<State>,
    cache: Mutex<Cache>,
    heap_bytes: usize,
}

impl Catalog {
    pub(crate) fn new(defaults: Defaults, room: Room) -> Catalog {
        let catalog = Catalog { heap_bytes: room.heap, ..Catalog::default() };
        catalog.write().defaults = defaults;
        catalog
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().expect("a panic ends the process")
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, State> {
        self.state.write().expect("a panic ends the process")
    }

    /// The closure of a stored version, whose references may be soft-deleted.
    pub(crate) fn closure(&self, entry: &Entry) -> Result<Closure> {
        Closure::of(&self.read(), &entry.subject, Arc::clone(&entry.version.definition), true)
    }

    pub(crate) fn cached(&self, closure: &Closure) -> Option<Arc<dyn Schema>> {
        let key = closure.key();
        let cache = self.cache.lock().expect("a panic ends the process");
        cache.young.get(&key).cloned()
    }

    pub(crate) fn parse(
        &self,
        closure: &Closure,
    ) -> std::result::Result<Arc<dyn Schema>, SchemaError> {
        let key = closure.key();
        let lock = || self.cache.lock().expect("a panic ends the process");
        let known = {
            let mut cache = lock();
            if let Some(schema) = cache.young.get(&key) {
                return Ok(Arc::clone(schema));
            }
            cache.old.remove(&key)
        };
        let schema = known.map_or_else(|| closure.parse(), Ok)?;
        let bytes = closure.bytes() * PARSED_FACTOR + schema.implied_bytes();
        let free = self.heap_bytes.saturating_sub(self.read().ledger.total());
        let evicted = lock().insert(key, Arc::clone(&schema), bytes, CACHED_BYTES.min(free / 12));
        drop(evicted);
        Ok(schema)
    }

    /// Parses a stored version.
    pub(crate) fn stored(&self, entry: &Entry) -> Result<Arc<dyn Schema>> {
        self.parse(&self.closure(entry)?).map_err(|error| {
            let (subject, number) = (&entry.subject, entry.version.number);
            error::of_schema(&format!("Cannot parse version {number} of '{subject}'"), &error)
        })
    }
}

type Generation = HashMap<Guid, Arc<dyn Schema>>;

/// A schema that is not used for a whole generation is dropped.
#[derive(Debug, Default)]
struct Cache {
    young: Generation,
    young_bytes: usize,
    old: Generation,
}

impl Cache {
    /// Returns the evicted schemas, to be freed without the lock. A generation has at most `limit`
    /// bytes, unless it has a single schema.
    fn insert(
        &mut self,
        key: Guid,
        schema: Arc<dyn Schema>,
        bytes: usize,
        limit: usize,
    ) -> Generation {
        let mut evicted = Generation::new();
        if self.young.len() >= CACHED_SCHEMAS || self.young_bytes + bytes > limit {
            evicted = std::mem::replace(&mut self.old, std::mem::take(&mut self.young));
            self.young_bytes = 0;
        }
        self.young.insert(key, schema);
        self.young_bytes += bytes;
        evicted
    }
}

/// A definition with all that it refers to, directly or not.
#[derive(Debug)]
pub(crate) struct Closure {
    pub(crate) definition: Arc<Definition>,
    pub(crate) dependencies: Dependencies<Definition>,
}

impl Closure {
    pub(crate) fn of(
        state: &State,
        subject: &str,
        definition: Arc<Definition>,
        with_deleted: bool,
    ) -> Result<Closure> {
        let find = |Link { name, version, subject }: &Link| {
            let number = Some(*version).filter(|number| *number != -1);
            let Some(entry) = state.version(subject, number, with_deleted) else {
                return Code::InvalidSchema.refuse(format!(
                    "Invalid schema: the reference '{name}' names version {version} of the \
                     subject '{subject}', which does not exist. Register that schema first."
                ));
            };
            let schema = entry.version.definition;
            Ok(Target { links: links(subject, &schema), schema })
        };
        let exceeded = |why| Code::TooLarge.error(format!("The schema has {why}."));
        let dependencies = Dependencies::resolve(&links(subject, &definition), find, exceeded)?;
        Ok(Closure { definition, dependencies })
    }

    fn key(&self) -> Guid {
        let mut md5 = Md5::new_with_prefix(self.definition.format.name());
        // A GUID hashes its parts without separators; the lengths tell the parts apart.
        md5.update(self.definition.guid);
        md5.update(self.definition.text.len().to_be_bytes());
        for (name, definition) in self.dependencies.all() {
            md5.update(definition.guid);
            md5.update(definition.text.len().to_be_bytes());
            md5.update(name);
        }
        md5.finalize().into()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.definition.text.len() + self.dependencies.bytes()
    }

    /// Parses without the cache.
    pub(crate) fn parse(&self) -> std::result::Result<Arc<dyn Schema>, SchemaError> {
        self.dependencies.parse(self.definition.format, &self.definition.text)
    }
}

fn links(parent: &str, definition: &Definition) -> Vec<Link> {
    let links = definition.references.iter().map(|reference| Link {
        name: reference.name.clone(),
        version: reference.version,
        subject: subject::within(subject::context(parent), &reference.subject),
    });
    links.collect()
}
