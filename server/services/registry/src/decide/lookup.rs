//! Finds the version of a subject that has a schema.
//!
//! The GUID of the canonical text finds what Corelog and Confluent's registry have stored. Other
//! spellings are found by fingerprints, for which each version of the subject is parsed once.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, LazyLock};

use corelog_schema::limits::SCHEMA_BYTES;
use corelog_schema::skim::without_layout;
use corelog_schema::{Format, Likeness};

use super::draft::{self, Draft, Parsed};
use super::imports;
use crate::catalog::{Catalog, Closure};
use crate::config::Config;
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
    let found = look_up_parsed(catalog, subject, (draft, &parsed), &config, admits)?;
    if found.is_some() || !parsed.schema?.is_compiled() {
        return Ok(found);
    }
    for references in imports::alike(catalog, subject, &parsed.definition.references) {
        let draft = Draft { references, ..draft.clone() };
        let parsed = draft.parse_known(catalog, subject, &config)?;
        if let Some(entry) = look_up_parsed(catalog, subject, (&draft, &parsed), &config, admits)? {
            return Ok(Some(entry));
        }
    }
    Ok(None)
}

fn look_up_parsed(
    catalog: &Catalog,
    subject: &str,
    (draft, parsed): (&Draft, &Parsed),
    config: &Config,
    admits: impl Fn(&Version) -> bool + Copy,
) -> Result<Option<Entry>> {
    if let Some(entry) = find(catalog, subject, parsed, admits)? {
        return Ok(Some(entry));
    }
    let latest = catalog.read().version(subject, None, false);
    let inherited = latest.map(|latest| latest.version.definition.contract().unversioned());
    let merged = inherited.map(|inherited| draft.merged_contract(config, &inherited));
    if let Some(merged) = merged.clone().filter(|merged| *merged != draft.contract)
        && let Some(entry) = find(catalog, subject, &parsed.with_contract(merged), admits)?
    {
        return Ok(Some(entry));
    }
    let contracts = Vec::from_iter([&draft.contract].into_iter().chain(&merged));
    match find_alike(catalog, subject, parsed, &contracts, admits)? {
        Some((Likeness::Unusable(why), Entry { version, .. })) => Code::NoSchema.refuse(format!(
            "Schema not found. Version {} has the same definitions, but {why}.",
            version.number
        )),
        found => Ok(found.map(|(_, entry)| entry)),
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
    let candidates = candidates(catalog, subject, parsed)?.into_iter();
    for entry in candidates.filter(|entry| admits(&entry.version)) {
        if !has_number(&entry.version, parsed.definition.contract()) {
            continue;
        }
        if !entry.version.is_deleted {
            return Ok(Some(entry));
        }
        deleted.get_or_insert(entry);
    }
    Ok(deleted)
}

/// The versions with one of the schema's fingerprints: the closest spelling first, then the newest.
fn candidates(catalog: &Catalog, subject: &str, parsed: &Parsed) -> Result<Vec<Entry>> {
    let table = match catalog.read().subject(subject) {
        Some(known) => Arc::clone(known.fingerprints.get_or_init(Arc::default)),
        None => return Ok(Vec::new()),
    };
    let Definition { format, text, references, .. } = &*parsed.definition;
    let contract = parsed.definition.contract().unversioned();
    let print = |spelling, text: &str| fingerprint(spelling, *format, text, references, &contract);
    // Each with whether only normalizing makes the texts equal.
    let mut wanted = vec![(false, print(Spelling::Exact, text))];
    match &parsed.schema {
        Ok(schema) => {
            wanted.push((false, print(Spelling::Any, &schema.identity())));
            // Protobuf's fallbacks cover that, and keep the indexes of messages apart.
            if *format != Format::Protobuf {
                let stored = if parsed.is_normalized { Spelling::Normal } else { Spelling::Exact };
                wanted.push((true, print(stored, &schema.normalized())));
            }
            // Avro's stored text drops the dot of an alias such as `.Old`, and then sorts it anew.
            if *format == Format::Avro && parsed.is_normalized {
                wanted.push((true, print(Spelling::Exact, &schema.canonical())));
            }
        }
        Err(_) => wanted.push((false, print(Spelling::Unparsed, &unparsed(*format, text)))),
    }
    let mut table = table.lock().expect("a panic ends the process");
    extend(catalog, subject, &mut table)?;
    let mut found = Vec::<(bool, Entry)>::new();
    for (is_loose, print) in wanted {
        found.extend(with_fingerprint(catalog, subject, &table, print).map(|at| (is_loose, at)));
    }
    found.sort_by_key(|(is_loose, Entry { version, .. })| {
        let is_reordered = !references.is_empty() && version.definition.references != *references;
        (*is_loose, is_reordered, Reverse(version.number))
    });
    Ok(found.into_iter().map(|(_, entry)| entry).collect())
}

/// The closest admitted version with one of the contracts, for a schema that [`find`] has missed.
pub(super) fn find_alike(
    catalog: &Catalog,
    subject: &str,
    parsed: &Parsed,
    contracts: &[&Contract],
    admits: impl Fn(&Version) -> bool,
) -> Result<Option<(Likeness, Entry)>> {
    let table = catalog.read().subject(subject).and_then(|known| known.fingerprints.get().cloned());
    let (Ok(schema), Some(table)) = (&parsed.schema, table) else { return Ok(None) };
    let Definition { format, references, .. } = &*parsed.definition;
    let mut found = Vec::new();
    for (rank, (likeness, text)) in schema.fallbacks(parsed.is_normalized).enumerate() {
        let mut table = table.lock().expect("a panic ends the process");
        extend(catalog, subject, &mut table)?;
        for contract in contracts {
            let print =
                fingerprint(Spelling::Any, *format, &text, references, &contract.unversioned());
            let entries = with_fingerprint(catalog, subject, &table, print);
            let fits =
                |entry: &Entry| admits(&entry.version) && has_number(&entry.version, contract);
            found.extend(entries.filter(fits).map(|entry| (likeness, rank, entry)));
        }
    }
    let closest = found.into_iter().min_by_key(|(likeness, rank, Entry { version, .. })| {
        let is_unusable = *likeness > Likeness::Usable;
        (is_unusable, version.is_deleted, *likeness, *rank, Reverse(version.number))
    });
    Ok(closest.map(|(likeness, _, entry)| (likeness, entry)))
}

fn with_fingerprint(
    catalog: &Catalog,
    subject: &str,
    table: &Fingerprints,
    print: u64,
) -> impl Iterator<Item = Entry> {
    let known = table.known.range((print, 0, 0)..=(print, i32::MAX, i64::MAX));
    known.filter_map(move |(_, number, offset)| {
        let entry = catalog.read().version(subject, Some(*number), true);
        entry.filter(|entry| entry.version.offset == *offset)
    })
}

/// Whether a version has the number that a contract asks for, if it asks for one.
fn has_number(version: &Version, wanted: &Contract) -> bool {
    let stated = version.definition.contract().property(VERSION_PROPERTY);
    let wanted = wanted.property(VERSION_PROPERTY);
    wanted.is_none_or(|wanted| wanted == stated.unwrap_or(&version.number.to_string()))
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
    /// The text is the normal form of the stored one.
    Normal,
    /// Our parser refuses the stored text, so only its layout may differ.
    Unparsed,
}

fn unparsed(format: Format, text: &str) -> String {
    let bare = (text.len() <= SCHEMA_BYTES).then(|| without_layout(format, text)).flatten();
    bare.unwrap_or_else(|| text.to_owned())
}

/// Counts the parsed `bytes`.
fn fingerprints(catalog: &Catalog, entry: &Entry, bytes: &mut usize) -> Vec<u64> {
    let Definition { format, text, references, .. } = &*entry.version.definition;
    let closure = catalog.closure(entry).ok();
    *bytes += closure.as_ref().map_or(text.len(), Closure::bytes);
    let schema = closure.and_then(|all| catalog.cached(&all).or_else(|| all.parse().ok()));
    let contract = entry.version.definition.contract().unversioned();
    let print = |spelling, text: &str, references: &[Reference]| {
        fingerprint(spelling, *format, text, references, &contract)
    };
    let Some(schema) = schema else {
        return vec![print(Spelling::Unparsed, &unparsed(*format, text), references)];
    };
    // A Protobuf file comes as text from some clients, and as a descriptor from others.
    let is_foreign = *format == Format::Protobuf
        || schema.canonical() != **text
        || draft::sorted(*format, text).is_some_and(|sorted| sorted == **text);
    let mut prints = vec![print(Spelling::Exact, text, references)];
    if is_foreign {
        prints.push(print(Spelling::Any, &schema.identity(), references));
    }
    if *format != Format::Protobuf {
        prints.push(print(Spelling::Normal, &schema.normalized(), references));
    }
    prints.extend(schema.aliases().iter().map(|alias| print(Spelling::Any, alias, references)));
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
    HASHER.hash_one((spelling, format, text, BTreeSet::from_iter(references), contract))
}
