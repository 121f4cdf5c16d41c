//! Which records have been sent, in a few numbers.

/// A record's place in the order of sending.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// When it is due, in milliseconds since 1970.
    pub due_ms: i64,
    /// Its offset in the holding partition.
    pub offset: i64,
}

impl Key {
    /// Comes after the key of every record.
    pub(crate) const LAST: Key = Key { due_ms: i64::MAX, offset: i64::MAX };
}

/// Says that a record is sent if its offset is below `end` and its key is below `before`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cursor {
    pub(crate) end: i64,
    pub(crate) before: Key,
}

impl Cursor {
    fn includes(self, other: Cursor) -> bool {
        self.end >= other.end && self.before >= other.before
    }
}

/// The sent records: those below an offset, and those that one of the cursors covers.
///
/// Usually there is one cursor. A second one remains while records are sent that are due before
/// others that were sent already, as after a jump of the clock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    low: i64,
    cursors: Vec<Cursor>,
}

impl Progress {
    /// All records below this offset are sent.
    #[must_use]
    pub fn low(&self) -> i64 {
        self.low
    }

    pub(crate) fn cursors(&self) -> &[Cursor] {
        &self.cursors
    }

    pub(crate) fn is_sent(&self, key: Key) -> bool {
        key.offset < self.low
            || self.cursors.iter().any(|one| key.offset < one.end && key < one.before)
    }

    pub(crate) fn raise_low(&mut self, offset: i64) {
        self.low = self.low.max(offset);
        self.cursors.retain(|one| one.end > offset);
    }

    pub(crate) fn add(&mut self, cursor: Cursor) {
        if cursor.end > self.low && !self.cursors.iter().any(|one| one.includes(cursor)) {
            self.cursors.retain(|one| !cursor.includes(*one));
            self.cursors.push(cursor);
        }
    }

    /// Forgets the offsets from `end` on, which other records will get.
    pub(crate) fn truncate(&mut self, end: i64) {
        self.low = self.low.min(end);
        for one in std::mem::take(&mut self.cursors) {
            self.add(Cursor { end: one.end.min(end), ..one });
        }
    }
}
