//! Corelog's own: the list of changes, in a tagged field of DescribeLogDirs.

use crate::text::Str;

messages! {
    /// Which changes a broker is to list, newest first. A null or an empty list matches all.
    struct ChangeQuery {
        /// Only changes with lower ids; -1 for all.
        before_id: i64,
        /// With 0 the page has only the state of the list.
        limit: i32,
        since_ms: i64,
        /// The first time that is too late.
        until_ms: i64,
        principal: Option<Str>,
        kinds: Vec<Str>,
        resource: Option<Str>,
        /// Also matches the offsets in this topic, and its schemas.
        topic: Option<Str>,
    }

    /// Changes that the client may see. A page may be short or empty although more follow.
    struct ChangePage {
        is_recorded: bool,
        retention_ms: i64,
        /// With a limit of 0: the id of the last change that the broker knows, or else -1.
        newest_id: i64,
        /// For the next query; -1 at the end of the list.
        next_before_id: i64,
        cuts: Vec<ChangeCut>,
        changes: Vec<ListedChange>,
    }

    /// The limit on the list's size has dropped changes of a kind, up to a time.
    struct ChangeCut {
        kind: Str,
        time_ms: i64,
    }

    /// Who changed what, and when.
    struct ListedChange {
        id: i64,
        time_ms: i64,
        principal: Str,
        host: Str,
        client_id: Str,
        api: Str,
        kind: Str,
        action: Str,
        resource: Str,
        summary: Str,
        fields: Vec<ChangedField>,
    }

    /// A value before and after; null if there was or is none.
    struct ChangedField {
        name: Str,
        old: Option<Str>,
        new: Option<Str>,
    }
}
