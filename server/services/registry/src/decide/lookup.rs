//! Finds the version of a subject that has a schema.
//!
//! The GUID of the canonical text finds what Corelog and Confluent's registry have stored. Other
//! spellings are found by fingerprints, for which each version of the subject is parsed once.

use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, LazyLock};

use corelog_schema::Format;

use super::draft::{self, Draft, Parsed};
use crate::catalog::Catalog;
use crate::contract::{Contract, VERSION_PROPERTY};
use crate::definition::{Definition, Reference};
use crate::error::{Code, Result};
use crate::state::{Entry, Fingerprints, Version};
use crate::subject;

/// Versions that one job parses for their fingerprints.
const SLICE_VERSIONS: usize = 2000;

/// Bytes of those versions.
const SLICE_BYTES: usize = 2 << 20;

/// `POST /subjects/{subject}`. A draft without metadata or rules also finds the version that
/// registering the draft would have made.
pub(crate) fn look_up(
    catalog: &Catalog,
    subject: &str,
    draft: &Draft,
    with_deleted: bool,
) -> Result<Option<Entry>> {
    if draft.is_empty() {
        return Ok(None);
    }
    let config = catalog.read().effective_config(subject);
    let parsed = draft.parse_known(catalog, subject, &config)?;
    let admits = |version: &Version| with_deleted || !version.is_deleted;
    if let Some(entry) = find(catalog, subject, &parsed, admits)? {
        return Ok(Some(entry));
    }
    let Some(latest) = catalog.read().version(subject, None, false) else { return Ok(None) };
    let merged =
        draft.merged_contract(&config, &latest.version.definition.contract().unversioned());
    match merged == draft.contract {
        true => Ok(None),
        false => find(catalog, subject, &parsed.with_contract(merged), admits),
    }
}

/// A version of any subject in the subject's context for each id that has this very schema.
pub(super) fn twins(catalog: &Catalog, subject: &str, parsed: &Parsed) -> Vec<Entry> {
    let sorted = parsed.sorted.as_deref().filter(|sorted| **sorted != *parsed.definition.text);
    let sorted = sorted.map(|sorted| parsed.definition.with_text(sorted));
    let (state, context) = (catalog.read(), subject::context(subject));
    let mut twins = Vec::new();
    for wanted in [&*parsed.definition].into_iter().chain(&sorted) {
        let uses = state.ids(context, wanted.guid).filter_map(|id| state.uses(context, id).next());
        twins.extend(uses.filter(|entry| entry.version.definition.is_same(wanted)));
    }
    twins
}

/// An admitted version with this schema. A live version wins over a deleted one.
pub(super) fn find(
    catalog: &Catalog,
    subject: &str,
    parsed: &Parsed,
    admits: impl Fn(&Version) -> bool,
) -> Result<Option<Entry>> {
    let mut deleted = None;
    for twin in twins(catalog, subject, parsed) {
        let state = catalog.read();
        let is_same = |entry: &Entry| entry.version.definition.is_same(&twin.version.definition);
        let uses = state.uses_in(subject, twin.version.id).filter(is_same);
        for entry in uses.filter(|entry| admits(&entry.version)) {
            if !entry.version.is_deleted {
                return Ok(Some(entry));
            }
            deleted.get_or_insert(entry);
        }
    }
    let wanted = parsed.definition.contract().property(VERSION_PROPERTY);
    for (number, offset) in candidates(catalog, subject, parsed)? {
        let entry = catalog.read().version(subject, Some(number), true);
        let entry = entry.filter(|entry| entry.version.offset == offset && admits(&entry.version));
        let Some(entry) = entry else { continue };
        let stated = entry.version.definition.contract().property(VERSION_PROPERTY);
        if wanted.is_some_and(|wanted| wanted != stated.unwrap_or(&number.to_string())) {
            continue;
        }
        if !entry.version.is_deleted {
            return Ok(Some(entry));
        }
        deleted.get_or_insert(entry);
    }
    Ok(deleted)
}

/// The numbers and offsets of the versions with one of the schema's fingerprints, newest first.
fn candidates(catalog: &Catalog, subject: &str, parsed: &Parsed) -> Result<Vec<(i32, i64)>> {
    let table = match catalog.read().subject(subject) {
        Some(known) => Arc::clone(known.fingerprints.get_or_init(Arc::default)),
        None => return Ok(Vec::new()),
    };
    let Definition { format, text, references, .. } = &*parsed.definition;
    let contract = parsed.definition.contract().unversioned();
    let wanted = [(Spelling::Exact, &**text), (Spelling::Any, &parsed.schema.identity())]
        .map(|(spelling, text)| fingerprint(spelling, *format, text, references, &contract));
    let mut table = table.lock().expect("a panic ends the process");
    extend(catalog, subject, &mut table)?;
    let matches = wanted
        .iter()
        .flat_map(|print| table.known.range((*print, 0, 0)..=(*print, i32::MAX, i64::MAX)));
    let mut found = Vec::from_iter(matches.map(|(_, number, offset)| (*number, *offset)));
    found.sort_unstable_by(|one, other| other.cmp(one));
    Ok(found)
}

/// Adds the versions that the table lacks. Fails with [`Code::Again`] after one slice of them.
fn extend(catalog: &Catalog, subject: &str, table: &mut Fingerprints) -> Result<()> {
    let is_new = |version: &&Version| version.offset >= table.next_offset;
    let mut missing = match catalog.read().subject(subject) {
        Some(known) if known.reordered_at >= table.next_offset => {
            Vec::from_iter(known.versions.iter().filter(is_new).cloned())
        }
        Some(known) => Vec::from_iter(known.versions.iter().rev().take_while(is_new).cloned()),
        None => Vec::new(),
    };
    missing.sort_unstable_by_key(|version| version.offset);
    let (subject, mut bytes) = (Arc::<str>::from(subject), 0);
    for (count, version) in missing.into_iter().enumerate() {
        if count >= SLICE_VERSIONS || bytes >= SLICE_BYTES {
            return Code::Again.refuse("The subject's versions are still being parsed.");
        }
        let (number, offset) = (version.number, version.offset);
        let entry = Entry { subject: Arc::clone(&subject), version };
        let prints = fingerprints(catalog, &entry, &mut bytes);
        table.known.extend(prints.into_iter().map(|print| (print, number, offset)));
        table.next_offset = offset + 1;
    }
    Ok(())
}

#[derive(Clone, Copy, Hash)]
enum Spelling {
    /// The text is the stored one. As in Confluent's registry, a JSON Schema with its keys in
    /// another order is another schema.
    Exact,
    /// The text is the schema's identity, because the producer's spelling was not stored.
    Any,
}

/// None for a version that does not parse. Counts the parsed `bytes`.
fn fingerprints(catalog: &Catalog, entry: &Entry, bytes: &mut usize) -> Vec<u64> {
    let Ok(closure) = catalog.closure(entry) else { return Vec::new() };
    *bytes += closure.bytes();
    let schema = catalog.cached(&closure).map_or_else(|| closure.parse(), Ok);
    let Ok(schema) = schema else { return Vec::new() };
    let Definition { format, text, references, .. } = &*closure.definition;
    let contract = closure.definition.contract().unversioned();
    let print = |spelling, text: &str, references: &[Reference]| {
        fingerprint(spelling, *format, text, references, &contract)
    };
    // A Protobuf file comes as text from some clients, and as a descriptor from others.
    let is_foreign = *format == Format::Protobuf
        || schema.canonical() != **text
        || draft::sorted(*format, text).is_some_and(|sorted| sorted == **text);
    let mut prints = vec![match is_foreign {
        true => print(Spelling::Any, &schema.identity(), references),
        false => print(Spelling::Exact, text, references),
    }];
    // The schema of a generated Avro class has the referenced types inline.
    if *format == Format::Avro
        && !references.is_empty()
        && let Some(resolved) = schema.formatted("resolved")
        && let Ok(inline) = corelog_schema::parse(*format, &resolved, &[])
    {
        prints.push(print(Spelling::Any, &inline.identity(), &[]));
    }
    prints
}

fn fingerprint(
    spelling: Spelling,
    format: Format,
    text: &str,
    references: &[Reference],
    contract: &Contract,
) -> u64 {
    // With a secret key nobody can construct a collision.
    static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    HASHER.hash_one((spelling, format, text, references, contract))
}
