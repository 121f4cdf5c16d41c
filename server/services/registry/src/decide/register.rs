//! Registers or imports a schema.

use std::sync::Arc;

use corelog_schema::Likeness;
use corelog_schema::limits::{CLOSURE_BYTES, SCHEMA_BYTES};

use super::draft::Draft;
use super::{Decision, compatibility, lookup, writable_mode, wrong_mode};
use crate::catalog::{Catalog, Closure};
use crate::config::Mode;
use crate::contract::{Contract, Metadata, VERSION_PROPERTY};
use crate::definition::Definition;
use crate::error::{Code, Result};
use crate::limits::CONTEXTS;
use crate::record::{Key, Record};
use crate::state::{Entry, State, Version};
use crate::subject::{self, DEFAULT_CONTEXT};

/// The version that already is what the draft asks for. This works in every mode.
pub(crate) fn existing(catalog: &Catalog, subject: &str, draft: &Draft) -> Result<Option<Entry>> {
    // A version without an id demands to be the next one, and so guards against other writers.
    let is_demanded = draft.version > 0 && draft.id.is_none();
    if is_demanded || draft.is_empty() || !catalog.read().has_subject(subject, false) {
        return Ok(None);
    }
    let (config, latest) = {
        let state = catalog.read();
        (state.effective_config(subject), state.version(subject, None, false))
    };
    let parsed = draft.parse_known(catalog, subject, &config)?;
    let inherited =
        latest.as_ref().map(|latest| latest.version.definition.contract().unversioned());
    let merged = draft.merged_contract(&config, &inherited.unwrap_or_default());
    let is_configured = config.defaults().below(config.overrides()) != *Contract::NONE;
    let admits = |version: &Version| {
        let is_wanted = match draft.version {
            0 => true,
            -1 => latest.as_ref().is_some_and(|latest| latest.version.number == version.number),
            wanted => wanted == version.number,
        };
        is_wanted && !version.is_deleted && draft.id.is_none_or(|wanted| wanted == version.id)
    };
    let (mut found, mut contracts) = (None, Vec::new());
    if !is_configured || merged == draft.contract {
        found = lookup::find(catalog, subject, &parsed, admits)?;
        contracts.push(&draft.contract);
    }
    // Version -1 with inherited metadata asks for a version that states its number.
    if found.is_none() && merged != draft.contract && (is_configured || draft.version != -1) {
        found = lookup::find(catalog, subject, &parsed.with_contract(merged.clone()), admits)?;
        contracts.push(&merged);
    }
    if found.is_none() {
        let alike = lookup::find_alike(catalog, subject, &parsed, &contracts, admits)?;
        found = alike.filter(|(likeness, _)| *likeness == Likeness::Same).map(|(_, entry)| entry);
    }
    Ok(found)
}

pub(crate) fn register(catalog: &Catalog, subject: &str, draft: &Draft) -> Result<Decision<Entry>> {
    if let Some(entry) = existing(catalog, subject, draft)? {
        return Ok(Decision::atomic(Vec::new(), entry));
    }
    let mode = writable_mode(&catalog.read(), subject)?;
    match (mode, draft.id) {
        (Mode::Import, Some(id)) => import(catalog, subject, draft, id),
        (Mode::Import, None) => Err(wrong_mode(subject, mode, "a new schema needs an 'id'")),
        (_, Some(_)) => Err(wrong_mode(subject, mode, "an 'id' is accepted only in import mode")),
        (_, None) => add(catalog, subject, draft),
    }
}

fn add(catalog: &Catalog, subject: &str, draft: &Draft) -> Result<Decision<Entry>> {
    let (config, latest, number) = {
        let state = catalog.read();
        let latest = state.version(subject, None, false).map(|latest| latest.version.definition);
        (state.effective_config(subject), latest, next_number(&state, subject)?)
    };
    if draft.is_empty()
        && let Some(latest) = &latest
    {
        let (format, references) = (latest.format, latest.references.to_vec());
        let draft = Draft { format, text: latest.text.to_string(), references, ..draft.clone() };
        if !draft.is_empty() {
            return register(catalog, subject, &draft);
        }
    }
    let parsed = draft.parse_new(catalog, subject, &config)?;
    let inherited = latest.as_deref().map_or(Contract::NONE, Definition::contract);
    let mut contract = draft.merged_contract(&config, inherited);
    // What a version merely inherits is stored already.
    let is_given = draft.contract.metadata.is_some();
    contract.metadata.iter().filter(|_| is_given).try_for_each(Metadata::check)?;
    if draft.version != 0 || contract.property(VERSION_PROPERTY).is_some() {
        let properties = &mut contract.metadata.get_or_insert_default().properties;
        properties.insert(VERSION_PROPERTY.to_owned(), number.to_string());
    }
    let parsed = parsed.with_contract(contract);
    if !draft.force {
        let faults =
            compatibility::check(catalog, subject, &config, &parsed, None, &draft.passed)?.faults;
        if !faults.is_empty() {
            // Clients match the start of this message.
            return Code::Incompatible.refuse(format!(
                "Schema being registered is incompatible with an earlier schema for subject \
                 \"{subject}\", details: [{}]",
                faults.join(", ")
            ));
        }
    }
    if draft.version > 0 && draft.version != number {
        return Code::InvalidSchema.refuse(format!(
            "The next version of '{subject}' is {number}, but the request has version {}.",
            draft.version
        ));
    }
    let twin = lookup::twins(catalog, subject, &parsed).into_iter().next();
    let state = catalog.read();
    let (id, definition) = match twin {
        Some(twin) => (twin.version.id, twin.version.definition),
        None => (next_id(&state, subject)?, parsed.definition),
    };
    store(&state, subject, number, id, definition)
}

/// Keeps the id and the version of another registry. Nothing is checked, merged or normalized.
fn import(catalog: &Catalog, subject: &str, draft: &Draft, id: i32) -> Result<Decision<Entry>> {
    let parsed = draft.parse(catalog, subject, false)?;
    let mut definition = match &parsed.schema {
        Err(error) if !parsed.is_well_formed() => return Err(error.clone()),
        Ok(_) | Err(_) => parsed.definition,
    };
    let holder = catalog.read().uses(subject::context(subject), id).next();
    if let Some(holder) = holder {
        let stored = &holder.version.definition;
        let is_respelled = || {
            let canonical = catalog.stored(&holder).map(|schema| schema.canonical());
            canonical.is_ok_and(|text| stored.with_text(&text).is_same(&definition))
        };
        if !stored.is_same(&definition) && !is_respelled() {
            let why = format!(
                "The id {id} belongs to another schema, which an import cannot overwrite. If that \
                 schema is soft-deleted, delete it permanently first."
            );
            return Code::NotPermitted.refuse(why);
        }
        definition = Arc::clone(stored);
    }
    let state = catalog.read();
    let number = if draft.version > 0 { draft.version } else { next_number(&state, subject)? };
    let same = match draft.version {
        0 => state.uses_in(subject, id).find(|entry| !entry.version.is_deleted),
        _ => state.version(subject, Some(number), true),
    };
    match same {
        Some(old) if old.version.id != id => Code::NotPermitted.refuse(format!(
            "Version {number} of '{subject}' has the id {}, which an import cannot overwrite. \
             Delete that version permanently first.",
            old.version.id
        )),
        Some(old) if !old.version.is_deleted => Ok(Decision::atomic(Vec::new(), old)),
        _ => store(&state, subject, number, id, definition),
    }
}

fn next_number(state: &State, subject: &str) -> Result<i32> {
    let last = state.subject(subject).and_then(|known| known.versions.last());
    let used_up =
        || Code::NotPermitted.error(format!("'{subject}' has the last possible version."));
    last.map_or(0, |last| last.number).checked_add(1).ok_or_else(used_up)
}

fn next_id(state: &State, subject: &str) -> Result<i32> {
    let context = subject::context(subject);
    state.next_id(context).ok_or_else(|| {
        Code::NotPermitted.error(format!("The context '{context}' has used the last possible id."))
    })
}

fn store(
    state: &State,
    subject: &str,
    number: i32,
    id: i32,
    definition: Arc<Definition>,
) -> Result<Decision<Entry>> {
    // The canonical text can be longer than the request's, and what is stored must parse.
    let closure = Closure::of(state, subject, Arc::clone(&definition), true)?;
    if definition.text.len() > SCHEMA_BYTES || closure.bytes() > CLOSURE_BYTES {
        return Code::TooLarge.refuse(format!(
            "The schema's canonical text has {} bytes, and {} with its references. The limits are \
             {SCHEMA_BYTES} and {CLOSURE_BYTES}.",
            definition.text.len(),
            closure.bytes()
        ));
    }
    let context = subject::context(subject);
    let mut records = Vec::new();
    if context != DEFAULT_CONTEXT && !state.is_declared(context) {
        if state.highest_id(context) == 0 && state.context_count() >= CONTEXTS {
            return Code::TooLarge.refuse(format!("The limit of {CONTEXTS} contexts is reached."));
        }
        records.push(Record::Context(context.to_owned()).into_raw());
    }
    // Confluent's registry keeps one version for each id and subject.
    for old in state.uses_in(subject, id) {
        let is_replaced = old.version.is_deleted && old.version.number < number;
        if is_replaced && state.referrers(&old).next().is_none() {
            records.extend(state.tombstones(&Key::Schema(subject.to_owned(), old.version.number)));
        }
    }
    let record = Record::Schema {
        subject: subject.to_owned(),
        version: number,
        id,
        is_deleted: false,
        definition: Arc::clone(&definition),
    };
    records.push(record.into_raw());
    let version = Version { number, id, is_deleted: false, timestamp: -1, offset: -1, definition };
    Ok(Decision::atomic(records, Entry { subject: subject.into(), version }))
}
