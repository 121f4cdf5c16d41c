//! Which fetches and writes of a share-partition wait for a validation of its state.

use crate::id::Instant;

/// Milliseconds after a reply of the coordinator in which a write needs no validation.
const TRUST_MS: u64 = 50;

/// Fetches from a number on wait for a validation, and have done so since a time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wait {
    from: u64,
    pub(super) since: Instant,
}

impl Wait {
    fn join(self, other: Wait) -> Wait {
        Wait { from: self.from.min(other.from), since: self.since.min(other.since) }
    }
}

/// The validations of a share-partition.
#[derive(Debug, Default)]
pub(super) struct Validations {
    /// Who waits for the next one.
    next: Option<Wait>,
    /// Who waits for the one in flight.
    sent: Option<Wait>,
    /// When a load, a write or a validation has last succeeded.
    pub(super) confirmed: Option<Instant>,
}

impl Validations {
    /// Stands for the number of a fetch, in a validation that holds none.
    pub(super) const NO_FETCH: u64 = u64::MAX;

    /// Asks for a validation that starts from now on, ahead of the fetches from a number on.
    pub(super) fn request(&mut self, from: u64, since: Instant) {
        self.next = self.next.into_iter().chain([Wait { from, since }]).reduce(Wait::join);
    }

    pub(super) fn is_requested(&self) -> bool {
        self.next.is_some()
    }

    pub(super) fn is_in_flight(&self) -> bool {
        self.sent.is_some()
    }

    /// A validation starts, for all who have asked.
    pub(super) fn begin(&mut self, now: Instant) {
        assert!(self.sent.is_none(), "two validations are in flight");
        self.sent = self.next.take().or(Some(Wait { from: Validations::NO_FETCH, since: now }));
    }

    /// The validation in flight has found the state that was expected.
    pub(super) fn pass(&mut self, now: Instant) {
        (self.sent, self.confirmed) = (None, Some(now));
    }

    /// The validation in flight has not, and is due again. Returns the first fetch that is held.
    pub(super) fn fail(&mut self) -> u64 {
        let sent = self.sent.take().expect("a validation is in flight");
        let joined = self.next.map_or(sent, |next| next.join(sent));
        self.next.insert(joined).from
    }

    /// Whether a write must wait for a validation.
    pub(super) fn precedes_write(&self, now: Instant) -> bool {
        self.is_requested() || self.confirmed.is_none_or(|at| now.ms_since(at) >= TRUST_MS)
    }

    /// The hold on the fetch with this number, if there is one.
    pub(super) fn wait_of(&self, serial: u64) -> Option<Wait> {
        self.sent.into_iter().chain(self.next).find(|hold| hold.from <= serial)
    }
}
