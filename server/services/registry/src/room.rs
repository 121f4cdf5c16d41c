//! How much the registry may hold, and how users and subjects share that room.

use corelog_base::finding::Finding;
use corelog_http_listener::ANONYMOUS;

use crate::error::{Code, Result};
use crate::record::{Key, Raw};
use crate::state::ledger::{Ledger, record_bytes};

/// The kind of the findings about the room.
pub const FINDING: &str = "registry_memory";

const REMEDY: &str = "delete unused versions permanently, or raise services.memory.bytes";

/// The least memory beside the records: for the process itself, a fetch, and one record's parsing.
const SPARE_BYTES: u64 = 64 << 20;

/// Bytes of memory for the records of `_schemas`.
#[derive(Clone, Copy, Debug)]
pub struct Room {
    /// Beyond this, nothing is added.
    writable: usize,
    /// Beyond this, nothing is read. Another registry or a larger node may have written more.
    pub(crate) readable: usize,
    /// The limit of the whole process.
    pub(crate) heap: usize,
}

impl Room {
    /// The room for `services.memory.bytes`, in a process whose heap may reach `heap_bytes`.
    #[must_use]
    pub fn new(setting: u64, heap_bytes: u64) -> Room {
        let spare = SPARE_BYTES.clamp(heap_bytes / 8, heap_bytes / 2);
        let bytes = [(setting / 2).min(heap_bytes / 8 * 3), heap_bytes - spare, heap_bytes];
        let [writable, readable, heap] =
            bytes.map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
        Room { writable, readable, heap }
    }

    /// Of the room that the others leave, a subject gets half and a user three quarters. Deletes,
    /// and the changes that a delete may need, always pass.
    pub(crate) fn admit(self, ledger: &Ledger, user: &str, records: &[Raw]) -> Result<()> {
        for Raw { key: spelling, value } in records {
            let (Some(value), Ok(Some((key, _)))) = (value, Key::parse(spelling)) else { continue };
            let (scope, old) = match (&key, ledger.of_key(&key)) {
                (Key::Schema(scope, _) | Key::Mode(scope), None) => (scope, 0),
                (Key::Config(scope), old) => (scope, old.unwrap_or(0)),
                _ => continue,
            };
            let more = record_bytes(spelling, value).saturating_sub(old);
            if more > 0 && !scope.is_empty() {
                self.admit_bytes(ledger, user, scope, more)?;
            }
        }
        Ok(())
    }

    fn admit_bytes(self, ledger: &Ledger, user: &str, subject: &str, more: usize) -> Result<()> {
        let free = self.writable.saturating_sub(ledger.total() + more);
        let (of_subject, of_user) = (ledger.of_subject(subject), ledger.of_user(user));
        // Without logins all clients are one user, who has no share to keep to.
        let (who, held) = if more > free {
            ("The registry is full".to_owned(), ledger.total())
        } else if of_subject + more > free {
            (format!("The subject '{subject}' has used its share of the registry"), of_subject)
        } else if user != ANONYMOUS && (of_user + more) / 3 > free {
            (format!("{user} has used its share of the registry"), of_user)
        } else {
            return Ok(());
        };
        let (held, all) = (held >> 20, self.writable >> 20);
        Code::TooLarge.refuse(format!("{who}, with {held} of {all} MiB; {REMEDY}."))
    }

    /// A note before a single user can have used its share, and a fault once everybody has.
    pub(crate) fn finding(self, total: usize) -> Option<Finding> {
        let (used, all) = (total >> 20, self.writable >> 20);
        let problem = |end| format!("the registry's schemas take {used} of {all} MiB{end}");
        match total / (self.writable / 100) {
            ..66 => None,
            66..99 => Some(Finding::note(FINDING, problem(""), REMEDY)),
            _ => Some(Finding::fault(FINDING, problem(", so new ones are refused"), REMEDY)),
        }
    }

    /// The fault of a topic that cannot be read. The advised setting leaves room for writes.
    pub(crate) fn oversized(self, total: usize) -> Finding {
        let (needed, all) = (total.div_ceil(1 << 20), self.readable >> 20);
        let problem = format!(
            "the schemas in the topic _schemas take {needed} MiB of memory, and this node's \
             registry can read {all} MiB"
        );
        let remedy = format!("set services.memory.bytes={}MiB and restart the node", needed * 5);
        Finding::fault(FINDING, problem, remedy)
    }
}
