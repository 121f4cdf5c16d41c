//! Tests of records, state and decisions, on a log in memory.

mod decisions;
mod losses;
mod model;
mod records;
mod references;
mod room;
mod takeover;

use std::collections::BTreeMap;

use corelog_schema::Format;

use crate::catalog::Catalog;
use crate::config::ConfigUpdate;
use crate::decide::draft::Draft;
use crate::decide::{Decision, register, settings};
use crate::definition::{Definition, print_guid};
use crate::error::{Code, Result};
use crate::record::{Raw, Record};
use crate::state::State;

#[derive(Default)]
struct Log {
    records: BTreeMap<i64, Raw>,
    end: i64,
}

impl Log {
    fn append(&mut self, records: impl IntoIterator<Item = Raw>) {
        for record in records {
            self.records.insert(self.end, record);
            self.end += 1;
        }
    }

    fn replay(&self, state: &mut State, from: i64) {
        for (offset, Raw { key, value }) in self.records.range(from..) {
            state.apply(*offset, 0, "", Some(key), value.as_deref()).ok();
        }
    }

    /// Keeps the last record of each key, unless that is a tombstone.
    fn compact(&mut self) {
        let last = BTreeMap::from_iter(self.records.iter().map(|(at, raw)| (raw.key.clone(), *at)));
        self.records.retain(|offset, raw| last[&raw.key] == *offset && raw.value.is_some());
    }

    fn state(&self) -> State {
        let mut state = State::default();
        self.replay(&mut state, 0);
        state
    }
}

/// One node with its own log.
#[derive(Default)]
struct Node {
    log: Log,
    catalog: Catalog,
}

impl Node {
    fn append(&mut self, records: impl IntoIterator<Item = Raw>) {
        let from = self.log.end;
        self.log.append(records);
        self.log.replay(&mut self.catalog.write(), from);
    }

    /// The response or the error code.
    fn run<T>(
        &mut self,
        decide: impl Fn(&Catalog) -> Result<Decision<T>>,
    ) -> std::result::Result<T, u32> {
        loop {
            match decide(&self.catalog) {
                Err(error) if Code::Again.is(&error) => {}
                Err(error) => return Err(error.code),
                Ok(Decision { records, response, .. }) => {
                    self.append(records);
                    return Ok(response);
                }
            }
        }
    }

    /// The version and the id.
    fn register(&mut self, subject: &str, draft: &Draft) -> std::result::Result<(i32, i32), u32> {
        let entry = self.run(|catalog| register::register(catalog, subject, draft))?;
        Ok((entry.version.number, entry.version.id))
    }

    fn configure(&mut self, scope: &str, body: &str) -> std::result::Result<(), u32> {
        let update = ConfigUpdate::parse(serde_json::from_str(body).expect(body));
        let update = update.map_err(|error| error.code)?;
        self.run(|catalog| settings::set_config(&catalog.read(), scope, &update)).map(drop)
    }
}

fn raw(key: &str, value: Option<&str>) -> Raw {
    Raw { key: key.into(), value: value.map(Into::into) }
}

fn draft(format: Format, text: &str) -> Draft {
    Draft { format, text: text.to_owned(), ..Draft::default() }
}

/// A version as another registry has stored it.
fn stored(subject: &str, version: i32, id: i32, draft: &Draft) -> Raw {
    let Draft { format, text, references, contract, .. } = draft;
    let definition = Definition::new(*format, text, references, contract.clone()).into();
    Record::Schema { subject: subject.to_owned(), version, id, is_deleted: false, definition }
        .into_raw()
}

/// An Avro record with fields such as `a:int`, and `b:int=0` with a default.
fn avro(fields: &str) -> Draft {
    let fields = fields.split_whitespace().map(|field| {
        let (name, kind) = field.split_once(':').expect("a name and a type");
        let (kind, default) = match kind.split_once('=') {
            Some((kind, default)) => (kind, format!(r#","default":{default}"#)),
            None => (kind, String::new()),
        };
        format!(r#"{{"name":"{name}","type":"{kind}"{default}}}"#)
    });
    let fields = Vec::from_iter(fields).join(",");
    Draft {
        text: format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#),
        ..Draft::default()
    }
}

/// Each version as `subject/version:id`, with `-` after a soft-deleted one.
fn versions(state: &State) -> String {
    let entries = state.entries_in("").map(|entry| {
        let mark = if entry.version.is_deleted { "-" } else { "" };
        format!("{}/{}:{}{mark}", entry.subject, entry.version.number, entry.version.id)
    });
    Vec::from_iter(entries).join(" ")
}

/// All that a client can observe.
fn observe(state: &State) -> String {
    let details = state.entries_in("").map(|entry| {
        let referrers = state.referrers(&entry).map(|at| (at.subject, at.version.number));
        let guid = entry.version.definition.guid;
        let config = (state.effective_config(&entry.subject), state.effective_mode(&entry.subject));
        (print_guid(guid), Vec::from_iter(state.all_ids(guid)), Vec::from_iter(referrers), config)
    });
    let (details, contexts) = (Vec::from_iter(details), Vec::from_iter(state.contexts()));
    format!("{} {details:?} {contexts:?} {:?}", versions(state), state.highest_ids())
}
