//! Finds the references with which a Protobuf descriptor may have been stored.
//!
//! A client gets a descriptor's references by looking up its imports. Once an import also has a
//! version with its custom options, that lookup gives another version than the stored files name.

use std::collections::BTreeSet;

use crate::catalog::Catalog;
use crate::definition::Reference;
use crate::state::Entry;
use crate::subject;

/// The lists of references that are compared, from the newest version on.
const LISTS: usize = 16;

/// The bytes of imports, each with its own references, after which no more are parsed.
const PARSED_BYTES: usize = 16 << 20;

/// The references of the subject's versions that differ from `asked` only in custom options.
pub(super) fn alike(catalog: &Catalog, subject: &str, asked: &[Reference]) -> Vec<Vec<Reference>> {
    let mut lists = Vec::<Vec<Reference>>::new();
    for version in catalog.read().subject(subject).iter().flat_map(|it| it.versions.iter().rev()) {
        let stored = &version.definition.references[..];
        let is_new = || stored != asked && !lists.iter().any(|list| list == stored);
        if lists.len() < LISTS && stored.len() == asked.len() && is_new() {
            lists.push(stored.to_vec());
        }
    }
    let mut walk = Walk { catalog, pairs: Vec::new(), bytes: PARSED_BYTES };
    lists.retain(|stored| walk.compare([(subject, asked), (subject, stored)]).is_some());
    lists
}

/// A subject, and the references of one of its schemas.
type List<'a> = (&'a str, &'a [Reference]);

/// Its methods return `None` at the first other difference.
struct Walk<'a> {
    catalog: &'a Catalog,
    /// The different versions of one import that are yet to be compared.
    pairs: Vec<[Entry; 2]>,
    /// What may still be parsed.
    bytes: usize,
}

impl Walk<'_> {
    fn compare(&mut self, lists: [List<'_>; 2]) -> Option<()> {
        let mut seen = BTreeSet::new();
        self.pairs.clear();
        self.add(lists)?;
        while let Some(pair) = self.pairs.pop() {
            if seen.insert(pair.each_ref().map(|one| (one.subject.clone(), one.version.number))) {
                (self.bare(&pair[0])? == self.bare(&pair[1])?).then_some(())?;
                self.add(
                    pair.each_ref().map(|it| (&*it.subject, &it.version.definition.references[..])),
                )?;
            }
        }
        Some(())
    }

    fn add(&mut self, [(parent, asked), (other, stored)]: [List<'_>; 2]) -> Option<()> {
        let state = self.catalog.read();
        let target = |parent: &str, one: &Reference| {
            let name = subject::within(subject::context(parent), &one.subject);
            state.version(&name, Some(one.version).filter(|number| *number != -1), true)
        };
        (asked.len() == stored.len()).then_some(())?;
        for one in asked {
            let twin = stored.iter().find(|twin| twin.name == one.name)?;
            let (new, old) = (target(parent, one)?, target(other, twin)?);
            (new.subject == old.subject).then_some(())?;
            self.pairs.extend((new.version.number != old.version.number).then_some([new, old]));
        }
        Some(())
    }

    fn bare(&mut self, entry: &Entry) -> Option<String> {
        let closure = self.catalog.closure(entry).ok()?;
        self.bytes = self.bytes.checked_sub(closure.bytes())?;
        Some(self.catalog.parse(&closure).ok()?.bare_identity())
    }
}
