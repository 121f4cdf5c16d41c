//! Which version a name stands for among a schema's direct and indirect references.
//!
//! A name has one definition. If references disagree, the one nearest to the schema wins, and of
//! equally near ones the highest version. Confluent's clients take the first that they meet, depth
//! first, so a new schema is stored with its references sorted by [`Dependencies::rank`].

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::limits::{CLOSURE_BYTES, REFERENCE_DEPTH, REFERENCES};
use crate::schema::{Format, Reference, Schema, SchemaError};

/// A reference as a registry stores it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Link {
    /// The name within the referring schema.
    pub name: String,
    /// The version's number.
    pub version: i32,
    /// The subject with its context.
    pub subject: String,
}

/// A referenced version.
#[derive(Debug)]
pub struct Target<T> {
    /// Whatever holds the text.
    pub schema: Arc<T>,
    /// The version's own references.
    pub links: Vec<Link>,
}

#[derive(Debug)]
struct Dependency<T> {
    name: String,
    schema: Arc<T>,
    /// Whether a reference of this schema, direct or not, has lost against another version.
    is_overruled: bool,
}

/// All that a schema refers to. Each list has dependencies first.
#[derive(Debug)]
pub struct Dependencies<T> {
    first: Vec<Dependency<T>>,
    /// Empty unless references disagree.
    nearest: Vec<Dependency<T>>,
}

impl<T: AsRef<str>> Dependencies<T> {
    /// Follows a schema's references with `find`. `exceeded` makes the error for a limit.
    pub fn resolve<E>(
        links: &[Link],
        mut find: impl FnMut(&Link) -> Result<Target<T>, E>,
        exceeded: impl Fn(String) -> E,
    ) -> Result<Dependencies<T>, E> {
        let (targets, chosen, met, found) = Default::default();
        let (find, exceeded) = (&mut find, &exceeded);
        let mut walk = Walk { find, exceeded, targets, bytes: 0, chosen, met, found };
        links.iter().try_for_each(|link| walk.target(link).map(drop))?;
        let is_disputed = walk.visit(links, 0)?;
        let first = std::mem::take(&mut walk.found);
        if is_disputed {
            walk.met.clear();
            walk.choose_nearest(links)?;
            walk.visit(links, 0)?;
        }
        Ok(Dependencies { first, nearest: walk.found })
    }

    /// Every name and schema that [`Self::parse`] may use.
    pub fn all(&self) -> impl Iterator<Item = (&str, &T)> {
        self.first.iter().chain(&self.nearest).map(|one| (one.name.as_str(), &*one.schema))
    }

    /// Bytes of the texts.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.first.iter().map(|one| T::as_ref(&one.schema).len()).sum()
    }

    /// Sorted by this key, direct references name each winner before the versions that it
    /// overrules. `None` if all references agree.
    #[must_use]
    pub fn rank(&self, name: &str) -> Option<(bool, usize)> {
        let at = self.nearest.iter().position(|one| one.name == name)?;
        Some((self.nearest[at].is_overruled, at))
    }

    /// Parses the referring schema. A version that the other references cannot work with does not
    /// win.
    pub fn parse(&self, format: Format, text: &str) -> Result<Arc<dyn Schema>, SchemaError> {
        let parse = |all: &[Dependency<T>]| {
            let all =
                all.iter().map(|one| Reference { name: &one.name, text: T::as_ref(&one.schema) });
            crate::parse(format, text, &Vec::from_iter(all))
        };
        // Avro's records have no tags, and the stored order has decided their layout.
        let [preferred, other] = match format {
            _ if self.nearest.is_empty() => return parse(&self.first),
            Format::Avro => [&self.first, &self.nearest],
            Format::Protobuf | Format::Json => [&self.nearest, &self.first],
        };
        // Protobuf also parses files that define a type twice.
        let is_sound =
            |schema: &Arc<dyn Schema>| format != Format::Protobuf || schema.validate_new().is_ok();
        match parse(preferred) {
            Ok(schema) if is_sound(&schema) => Ok(schema),
            Ok(schema) => Ok(parse(other).ok().filter(is_sound).unwrap_or(schema)),
            Err(error) => parse(other).map_err(|_| error),
        }
    }
}

struct Walk<'a, T, E> {
    find: &'a mut dyn FnMut(&Link) -> Result<Target<T>, E>,
    exceeded: &'a dyn Fn(String) -> E,
    targets: HashMap<Link, Arc<Target<T>>>,
    bytes: usize,
    /// By name. A name without an entry gets the first link that is met.
    chosen: BTreeMap<String, Link>,
    /// The visited names, which also end a cycle, each with its `is_overruled`.
    met: HashMap<String, bool>,
    found: Vec<Dependency<T>>,
}

impl<T: AsRef<str>, E> Walk<'_, T, E> {
    fn too_many(&self) -> E {
        (self.exceeded)(format!(
            "more than {REFERENCES} references, direct or not, more than {CLOSURE_BYTES} bytes in \
             them, or a chain of more than {REFERENCE_DEPTH}"
        ))
    }

    fn target(&mut self, link: &Link) -> Result<Arc<Target<T>>, E> {
        if let Some(known) = self.targets.get(link) {
            return Ok(Arc::clone(known));
        }
        let target = Arc::new((self.find)(link)?);
        let names = target.links.iter().map(|link| link.name.len() + link.subject.len());
        self.bytes += T::as_ref(&target.schema).len() + names.sum::<usize>();
        // Each of the two lists may reach the limits.
        if self.targets.len() >= 2 * REFERENCES || self.bytes > 2 * CLOSURE_BYTES {
            return Err(self.too_many());
        }
        self.targets.insert(link.clone(), Arc::clone(&target));
        Ok(target)
    }

    /// Returns whether any of the links, or of those below them, is overruled.
    fn visit(&mut self, links: &[Link], depth: usize) -> Result<bool, E> {
        let mut is_any_overruled = false;
        for link in links {
            let name = &link.name;
            let chosen = self.chosen.entry(name.clone()).or_insert_with(|| link.clone()).clone();
            if !self.met.contains_key(name) {
                if depth >= REFERENCE_DEPTH || self.met.len() >= REFERENCES {
                    return Err(self.too_many());
                }
                self.met.insert(name.clone(), false);
                let target = self.target(&chosen)?;
                let is_overruled = self.visit(&target.links, depth + 1)?;
                self.met.insert(name.clone(), is_overruled);
                let schema = Arc::clone(&target.schema);
                self.found.push(Dependency { name: name.clone(), schema, is_overruled });
            }
            is_any_overruled |= chosen != *link || self.met[name];
        }
        Ok(is_any_overruled)
    }

    fn choose_nearest(&mut self, links: &[Link]) -> Result<(), E> {
        self.chosen.clear();
        let mut level = links.to_vec();
        while !level.is_empty() {
            level.sort_unstable();
            for link in std::mem::take(&mut level).into_iter().rev() {
                if !self.chosen.contains_key(&link.name) {
                    level.extend_from_slice(&self.target(&link)?.links);
                    self.chosen.insert(link.name.clone(), link);
                }
            }
        }
        Ok(())
    }
}
