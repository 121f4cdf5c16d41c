//! Gathers the changes of a request that changes no metadata, for the list of changes and the
//! audit log.

use corelog_core::metadata::changes::{Action, Author, Change, Field, Kind};

use crate::authorization::Access;
use crate::call::Call;
use crate::mirrored::is_copier;

/// Bytes of the changes that one request adds to the list. The others are only logged.
const BYTES: usize = 1 << 20;

/// Bytes of a change or a field apart from its texts.
const OVERHEAD: usize = 64;

pub(crate) struct ChangeBatch {
    access: Access,
    author: Author,
    /// A mirror or a restore repeats what was done elsewhere, so it is only logged.
    is_copier: bool,
    /// The scheduler applies a holding topic's retention, which is not even logged.
    is_scheduler: bool,
    changes: Vec<Change>,
    bytes: usize,
    /// The kind of the changes that had no room, and their number.
    omitted: Option<(Kind, usize)>,
}

impl ChangeBatch {
    pub(crate) fn new(call: &Call) -> ChangeBatch {
        let (access, is_copier) = (call.access(), is_copier(call));
        let author = access.author(&call.client_id);
        ChangeBatch {
            access,
            author,
            is_copier,
            is_scheduler: call.is_scheduler(),
            changes: Vec::new(),
            bytes: 0,
            omitted: None,
        }
    }

    /// Whether the list will get further changes, so that their old values are worth looking up.
    pub(crate) fn is_listed(&self) -> bool {
        !self.is_copier && !self.is_scheduler && self.bytes < BYTES
    }

    pub(crate) fn push(&mut self, change: Change) {
        if self.is_listed() {
            self.bytes += size(&change);
            return self.changes.push(change);
        }
        self.log(&change);
        if !self.is_copier && !self.is_scheduler {
            self.omitted.get_or_insert((change.kind, 0)).1 += 1;
        }
    }

    /// Writes a change only to the audit log.
    pub(crate) fn log(&self, change: &Change) {
        if !self.is_scheduler {
            self.access.log_change(&self.author, change);
        }
    }

    pub(crate) async fn record(mut self, call: &Call) {
        self.changes.extend(self.omitted.map(|(kind, count)| {
            let summary = format_args!("made {count} more changes, too many to keep");
            Change::new(kind, Action::Altered, "", summary)
        }));
        call.record_changes(self.changes).await;
    }
}

fn size(change: &Change) -> usize {
    let field = |Field { name, old, new }: &Field| {
        OVERHEAD + name.len() + old.iter().chain(new).map(String::len).sum::<usize>()
    };
    let fields: usize = change.fields.iter().map(field).sum();
    OVERHEAD + change.name.len() + change.summary.len() + fields
}
