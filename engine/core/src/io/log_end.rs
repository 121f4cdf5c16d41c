//! The end of a replica's log, which its broker reports while the partition has no leader.

use crate::id::{LeaderEpoch, Offset, TopicPartition};

/// The most leader epochs in a report.
pub const REPORTED_EPOCHS: usize = 8;

/// One replica's report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEnd {
    /// The partition.
    pub partition: TopicPartition,
    /// The leader epoch in which the partition has no leader, so that the log cannot grow.
    pub leader_epoch: LeaderEpoch,
    /// The durable log end offset.
    pub end: Offset,
    /// The high watermark. After a crash it may be far behind.
    pub high_watermark: Offset,
    /// The last leader epochs that have records, each with its first offset, ascending. A log whose
    /// records are all deleted has the epoch of the last one at `end`, if that epoch is known.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// Of an eligible replica: whether its process has run since it was last in the ISR.
    pub has_stayed_up: bool,
}

impl LogEnd {
    /// Whether this log is a better choice than `other`, if one of them has all committed records.
    /// The later epoch can be trusted because its leader has waited for the ISR to reconcile.
    #[must_use]
    pub fn outranks(&self, other: &LogEnd) -> bool {
        let is_later = (self.last_epoch(), self.end) > (other.last_epoch(), other.end);
        self.evidence(other).unwrap_or(is_later)
    }

    /// Whether electing this log is provably no worse than electing `eligible`. A later epoch alone
    /// is no proof: its leader may have been replaced before it committed anything.
    #[must_use]
    pub fn supersedes(&self, eligible: &LogEnd) -> bool {
        let (ours, theirs) = (self.last_epoch(), eligible.last_epoch());
        // No later leader can have replaced the records of the last one.
        let is_final = ours > theirs && ours.map(LeaderEpoch::next) == Some(self.leader_epoch);
        // An unclean election may have given up the committed records of an earlier epoch.
        let is_current = self.epochs.last().map(|(epoch, _)| *epoch) >= theirs;
        is_current && self.evidence(eligible).unwrap_or(is_final)
    }

    /// Whether `other` ends before records that this replica knows to be committed.
    #[must_use]
    pub fn has_committed_beyond(&self, other: &LogEnd) -> bool {
        self.high_watermark > other.end
    }

    /// Whether this log is the more complete one, if the reports prove that either is.
    fn evidence(&self, other: &LogEnd) -> Option<bool> {
        let proofs = [Self::has_committed_beyond, Self::extends, Self::has_committed_instead];
        let mut results = proofs.iter().map(|proof| (proof(self, other), proof(other, self)));
        results.find(|(ours, theirs)| ours != theirs).map(|(ours, _)| ours)
    }

    fn extends(&self, other: &LogEnd) -> bool {
        let last = other.last_epoch();
        let has_last = last.is_some() && self.epoch_before(other.end) == last;
        self.end > other.end && (has_last || other.end == Offset::ZERO)
    }

    fn has_committed_instead(&self, other: &LogEnd) -> bool {
        let [ours, theirs] = [self, other].map(|log| log.epoch_before(self.high_watermark));
        ours.zip(theirs).is_some_and(|(ours, theirs)| ours != theirs)
    }

    fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epoch_before(self.end)
    }

    fn epoch_before(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epochs.iter().rfind(|(_, start)| *start < offset).map(|(epoch, _)| *epoch)
    }
}

#[cfg(test)]
impl LogEnd {
    /// A digit is a record of that epoch, `.` a deleted record, and `|` the high watermark. A
    /// final `+` marks a replica that has stayed up.
    pub(crate) fn parse(text: &str) -> LogEnd {
        let records = text.replace(['|', '+'], "");
        let digits = records.chars().zip(0..).filter_map(|(one, at)| Some((one.to_digit(10)?, at)));
        let mut epochs =
            Vec::from_iter(digits.map(|(epoch, at)| (LeaderEpoch(epoch as i32), Offset(at))));
        epochs.dedup_by_key(|(epoch, _)| *epoch);
        LogEnd {
            partition: TopicPartition::default(),
            leader_epoch: LeaderEpoch(9),
            end: Offset(records.len() as i64),
            high_watermark: Offset(text.find('|').unwrap_or(0) as i64),
            epochs,
            has_stayed_up: text.ends_with('+'),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_more_complete_log_wins_and_an_ineligible_one_needs_proof() {
        // The better log, the other, and whether the better wins without being eligible.
        for (name, better, other, is_proven) in [
            ("longer", "111", "11", true),
            ("longer, with an old high watermark", "1|11", "11|", true),
            ("not empty", "2", "", true),
            ("continued in later epochs", "1123", "11", true),
            ("a later epoch", "12", "111", false),
            ("the last leader's epoch", "18", "111", true),
            ("a later epoch that is committed", "12|", "1|11", true),
            ("an earlier epoch that was committed later", "11|", "1|22", false),
            ("retention has passed the other", "...|3", "11", true),
            ("retention has left nothing", "...|", "11", false),
            ("after an unclean election", "12|", "11|1", false),
        ] {
            let (better, other) = (LogEnd::parse(better), LogEnd::parse(other));
            assert!(better.outranks(&other) && !other.outranks(&better), "{name}");
            assert_eq!(better.supersedes(&other), is_proven, "{name}");
            assert!(!other.supersedes(&better) && !better.outranks(&better), "{name}");
        }
    }

    #[test]
    fn an_emptied_log_supersedes_by_the_epoch_of_its_last_record() {
        for (epoch, eligible, is_proven) in
            [(2, "12", true), (3, "12", true), (1, "12", false), (3, "122", false)]
        {
            let epochs = vec![(LeaderEpoch(epoch), Offset(3))];
            let emptied = LogEnd { epochs, ..LogEnd::parse("...|") };
            assert_eq!(
                emptied.supersedes(&LogEnd::parse(eligible)),
                is_proven,
                "{epoch} {eligible}"
            );
        }
    }
}
