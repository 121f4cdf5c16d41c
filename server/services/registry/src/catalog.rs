//! The state behind its lock, and a bounded cache of parsed schemas. No lock is held while a
//! schema is parsed.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

use corelog_schema::limits::REFERENCES;
use corelog_schema::{Schema, SchemaError};
use md5::{Digest, Md5};

use crate::definition::{Definition, Guid};
use crate::error::{self, Code, Result};
use crate::limits::REFERENCE_DEPTH;
use crate::state::{Entry, State};
use crate::subject;

/// Schemas in each of the cache's two generations.
const CACHED_SCHEMAS: usize = 500;

/// Bytes of their texts, with references.
const CACHED_BYTES: usize = 2 << 20;

#[derive(Debug, Default)]
pub(crate) struct Catalog {
    state: RwLock<State>,
    cache: Mutex<Cache>,
}

impl Catalog {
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
        let evicted = lock().insert(key, Arc::clone(&schema), closure.bytes());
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
    /// Returns the evicted schemas, to be freed without the lock.
    fn insert(&mut self, key: Guid, schema: Arc<dyn Schema>, bytes: usize) -> Generation {
        let mut evicted = Generation::new();
        if self.young.len() >= CACHED_SCHEMAS || self.young_bytes >= CACHED_BYTES {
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
    /// By the name of the reference, dependencies first.
    dependencies: Vec<(String, Arc<Definition>)>,
}

impl Closure {
    pub(crate) fn of(
        state: &State,
        subject: &str,
        definition: Arc<Definition>,
        with_deleted: bool,
    ) -> Result<Closure> {
        let mut walk = Walk { state, with_deleted, names: HashSet::new(), found: Vec::new() };
        walk.visit(subject, &definition, 0)?;
        Ok(Closure { definition, dependencies: walk.found })
    }

    fn key(&self) -> Guid {
        let mut md5 = Md5::new_with_prefix(self.definition.format.name());
        // A GUID hashes its parts without separators; the lengths tell the parts apart.
        md5.update(self.definition.guid);
        md5.update(self.definition.text.len().to_be_bytes());
        for (name, definition) in &self.dependencies {
            md5.update(definition.guid);
            md5.update(definition.text.len().to_be_bytes());
            md5.update(name);
        }
        md5.finalize().into()
    }

    pub(crate) fn bytes(&self) -> usize {
        let texts = self.dependencies.iter().map(|(_, definition)| definition.text.len());
        self.definition.text.len() + texts.sum::<usize>()
    }

    /// Parses without the cache.
    pub(crate) fn parse(&self) -> std::result::Result<Arc<dyn Schema>, SchemaError> {
        let references = self
            .dependencies
            .iter()
            .map(|(name, definition)| corelog_schema::Reference { name, text: &definition.text });
        let Definition { format, text, .. } = &*self.definition;
        corelog_schema::parse(*format, text, &Vec::from_iter(references))
    }
}

struct Walk<'a> {
    state: &'a State,
    with_deleted: bool,
    /// The first reference with a name wins, which also ends a cycle.
    names: HashSet<String>,
    found: Vec<(String, Arc<Definition>)>,
}

impl Walk<'_> {
    fn visit(&mut self, parent: &str, definition: &Definition, depth: usize) -> Result<()> {
        for reference in &definition.references {
            let target = subject::within(subject::context(parent), &reference.subject);
            let number = Some(reference.version).filter(|number| *number != -1);
            let Some(entry) = self.state.version(&target, number, self.with_deleted) else {
                return Code::InvalidSchema.refuse(format!(
                    "Invalid schema: the reference '{}' names version {} of the subject \
                     '{target}', which does not exist. Register that schema first.",
                    reference.name, reference.version
                ));
            };
            if !self.names.insert(reference.name.clone()) {
                continue;
            }
            if depth >= REFERENCE_DEPTH || self.names.len() > REFERENCES {
                return Code::TooLarge.refuse(format!(
                    "The schema has more than {REFERENCES} direct and indirect references, or a \
                     chain of more than {REFERENCE_DEPTH}."
                ));
            }
            self.visit(&entry.subject, &entry.version.definition, depth + 1)?;
            self.found.push((reference.name.clone(), entry.version.definition));
        }
        Ok(())
    }
}
