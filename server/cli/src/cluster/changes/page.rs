//! The output of `corelog cluster changes`.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

use corelog_wire::messages::changes::{ChangeCut, ChangeQuery, ChangedField, ListedChange};
use serde::Serialize;

use super::ask::Source;
use crate::escape::Escaped;
use crate::orders::time;
use crate::output::{Table, duration};

/// Fields of a change that the text shows.
const SHOWN_FIELDS: usize = 20;

#[derive(Serialize)]
pub(super) struct Page {
    changes: Vec<Change>,
    /// Whether older changes match too.
    has_more: bool,
    is_recorded: bool,
    retention_ms: i64,
    /// For each kind that the list's size has cut within the query's time: up to when.
    dropped_until_ms: BTreeMap<String, i64>,
    /// Why brokers have not answered, by their ids.
    silent_brokers: BTreeMap<i32, String>,
}

#[derive(Serialize)]
struct Change {
    id: i64,
    time_ms: i64,
    principal: String,
    host: String,
    client_id: String,
    api: String,
    kind: String,
    action: String,
    resource: String,
    summary: String,
    fields: Vec<Field>,
}

#[derive(Serialize)]
struct Field {
    name: String,
    old: Option<String>,
    new: Option<String>,
}

impl From<ListedChange> for Change {
    fn from(listed: ListedChange) -> Change {
        let field = |ChangedField { name, old, new }| Field {
            name: name.into(),
            old: old.map(String::from),
            new: new.map(String::from),
        };
        Change {
            id: listed.id,
            time_ms: listed.time_ms,
            principal: listed.principal.into(),
            host: listed.host.into(),
            client_id: listed.client_id.into(),
            api: listed.api.into(),
            kind: listed.kind.into(),
            action: listed.action.into(),
            resource: listed.resource.into(),
            summary: listed.summary.into(),
            fields: listed.fields.into_iter().map(field).collect(),
        }
    }
}

impl Page {
    pub(super) fn new(
        Source { state, silent, .. }: Source,
        query: &ChangeQuery,
        changes: Vec<ListedChange>,
        has_more: bool,
    ) -> Page {
        let oldest = changes.last().filter(|_| has_more).map_or(query.since_ms, |it| it.time_ms);
        let matters = |cut: &ChangeCut| {
            cut.time_ms >= oldest && (query.kinds.is_empty() || query.kinds.contains(&cut.kind))
        };
        let cuts = state.cuts.into_iter().filter(matters);
        Page {
            changes: changes.into_iter().map(Change::from).collect(),
            has_more,
            is_recorded: state.is_recorded,
            retention_ms: state.retention_ms,
            dropped_until_ms: cuts.map(|cut| (cut.kind.into(), cut.time_ms)).collect(),
            silent_brokers: silent,
        }
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let silent = self.silent_brokers.iter();
        let silent = silent.map(|(id, why)| format!("broker {id} has not answered: {why}"));
        silent.chain(self.dropped_until_ms.iter().map(|(kind, until)| {
            format!(
                "the list is full, and has dropped the changes of the kind {kind} up to {}; raise \
                 changes.retention.bytes to keep more",
                time(Some(*until))
            )
        }))
    }
}

impl Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [old, new] = [&self.old, &self.new].map(|value| match value.as_deref() {
            None => "(none)",
            Some("") => "(empty)",
            Some(text) => text,
        });
        write!(f, "{}: {} -> {}", Escaped(&self.name), Escaped(old), Escaped(new))
    }
}

impl Display for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(last) = self.changes.last() else {
            let retention = duration(self.retention_ms);
            return write!(f, "no change that you may see matches; the list keeps {retention}");
        };
        let head = ["TIME", "PRINCIPAL", "HOST", "KIND", "CHANGE"].map(str::to_owned);
        let row = |Change { time_ms, principal, host, kind, summary, .. }: &Change| {
            [&time(Some(*time_ms)), principal, host, kind, summary].map(String::clone)
        };
        let rows = [head].into_iter().chain(self.changes.iter().map(row));
        // The cells are escaped, so each row is one line.
        let table = Table(rows.map(Vec::from).collect()).to_string();
        let mut lines = table.split('\n');
        f.write_str(lines.next().unwrap_or_default())?;
        for (line, Change { fields, .. }) in lines.zip(&self.changes) {
            write!(f, "\n{line}")?;
            fields.iter().take(SHOWN_FIELDS).try_for_each(|field| write!(f, "\n    {field}"))?;
            if fields.len() > SHOWN_FIELDS {
                write!(f, "\n    and {} more; -o json has all", fields.len() - SHOWN_FIELDS)?;
            }
        }
        if self.has_more {
            write!(f, "\n\nolder changes follow; raise --limit, or add --before {}", last.id)?;
        }
        Ok(())
    }
}
