//! Decides what to send for a dead letter. Anyone who may write to the dead-letter topic can make
//! up a letter, and an offset can get another record, so the log has the last word.

use corelog_core::id::Timestamp;

use super::content::Content;
use super::history::History;
use super::letters::{Claim, Letter};
use super::report::Reason;
use super::source::{Found, Original, Outcome, is_restored};

/// Milliseconds by which a producer's clock may be ahead of the broker's that wrote a letter.
const SKEW_MS: i64 = 1_000;

/// Why the copy of a deleted record is not sent.
const UNTRUSTED: &str = "the original is deleted, so nothing shows that a broker wrote this copy; \
                         if only brokers may write to the dead-letter topic, send it with \
                         --letters and --trust, and set the group's \
                         errors.deadletterqueue.copy.record.enable=true to trust later copies";

pub(super) enum Verdict<'a> {
    Send(&'a Content),
    Skip(Reason),
    /// The letter is left for a later redrive.
    Wait,
}

/// Checks the letters that name one partition.
pub(super) struct Verifier {
    pub(super) topic_id: String,
    /// Whether a mirror has copied the topic, so that its older letters have the source's id.
    pub(super) was_mirrored: bool,
    /// The log's first timestamp. Only letters without a topic id need it.
    pub(super) began: Option<Timestamp>,
    pub(super) now: Timestamp,
    /// Whether a copy may stand in for a deleted record.
    pub(super) trusts_copies: bool,
    /// `--trust`
    pub(super) trusts: bool,
}

impl Verifier {
    pub(super) fn verdict<'a>(
        &self,
        letter: &'a Letter,
        found: &'a Found,
        history: &History,
    ) -> Verdict<'a> {
        let (origin, claim) = (&letter.key.origin, &letter.claim);
        let predates = self.predates(claim, found);
        // An equal copy outweighs timestamps, which come from different clocks.
        let is_match = self.fits(claim, found) && (claim.copy.is_some() || !predates);
        if !is_match && !self.trusts {
            return Verdict::Skip(Reason::Mismatched);
        }
        let is_same_job = |other: &Claim| {
            let is_same_log = match is_match {
                true => self.fits(other, found) && (predates || !self.predates(other, found)),
                false => other.topic_id == claim.topic_id,
            };
            is_same_log && other.copy.zip(claim.copy).is_none_or(|(one, other)| one == other)
        };
        if history.of(origin).iter().any(is_same_job) {
            return Verdict::Skip(Reason::Duplicate);
        }
        let send = |content: &'a Content| match history.uncertain(origin).any(is_same_job) {
            true => Verdict::Skip(Reason::Uncertain),
            false => Verdict::Send(content),
        };
        match (found, &letter.copy) {
            (Found::Record(original), _) if claim.copy.is_none_or(|it| it == original.digest) => {
                match original.outcome {
                    Outcome::Committed => send(&original.content),
                    Outcome::Aborted => Verdict::Skip(Reason::Aborted),
                    Outcome::Undecided => Verdict::Wait,
                }
            }
            _ if claim.is_uncommitted && !self.trusts => Verdict::Skip(Reason::Aborted),
            (_, Some(copy)) => send(copy),
            (_, None) => Verdict::Skip(Reason::Lost),
        }
    }

    /// The cause and the remedy for a skipped letter, if its reason does not tell them.
    pub(super) fn detail(&self, claim: &Claim, found: &Found) -> Option<String> {
        (!self.trusts && self.distrusts(claim, found)).then(|| UNTRUSTED.to_owned())
    }

    /// Whether a letter has the copy of a deleted record, and such copies are not trusted.
    fn distrusts(&self, claim: &Claim, found: &Found) -> bool {
        matches!(found, Found::Deleted) && claim.copy.is_some() && !self.trusts_copies
    }

    /// Whether the log agrees with all that a letter says.
    fn fits(&self, claim: &Claim, found: &Found) -> bool {
        let is_same_topic = claim.topic_id.as_ref().is_none_or(|id| *id == self.topic_id);
        (is_same_topic || self.was_mirrored)
            && match found {
                Found::Nothing => false,
                Found::Deleted => !self.distrusts(claim, found),
                Found::Record(original) => {
                    claim.copy.is_none_or(|copy| copy == original.digest)
                        && self.precedes(original, claim, is_same_topic)
                }
            }
    }

    /// Whether a record was there when the letter was written. If the log had lost its end, a later
    /// leader has written the offset again. A restore or a mirror gives all records new epochs, and
    /// then only an equal copy or the timestamps can tell.
    fn precedes(&self, original: &Original, claim: &Claim, is_same_topic: bool) -> bool {
        let Some(epoch) = claim.leader_epoch else { return true };
        if is_same_topic && !is_restored(epoch, original.leader_epoch) {
            return original.leader_epoch <= epoch;
        }
        let is_later = original.timestamp.0 > claim.written.0.saturating_add(SKEW_MS)
            && original.timestamp <= self.now;
        claim.copy.is_some() || !is_later
    }

    /// Whether a letter without a topic id is older than both the record and the whole log, and so
    /// is from an earlier topic of this name. A timestamp in the future proves nothing.
    fn predates(&self, claim: &Claim, found: &Found) -> bool {
        let (Found::Record(original), None) = (found, &claim.topic_id) else { return false };
        let is_later = |time: Timestamp| claim.written < time && time <= self.now;
        is_later(original.timestamp) && self.began.is_some_and(is_later)
    }
}
