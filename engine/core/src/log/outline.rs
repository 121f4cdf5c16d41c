//! Decides whether a rebuilt log has the committed records of the log that it replaces. Two logs
//! with the same leader epoch at an offset have the same history up to that offset.

use std::fmt;
use std::ops::Range;

use crate::id::{LeaderEpoch, Offset};
use crate::log::{Epochs, Log};

/// The offsets, leader epochs and segments of a log. Its text is stored beside the old files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outline {
    start: Offset,
    high_watermark: Offset,
    end: Offset,
    /// Whether a leader has found this log to be a prefix of its own.
    is_confirmed: bool,
    /// The offset from which a leader has found this log to differ from its own.
    divergence: Option<Offset>,
    epochs: Epochs,
    /// The base offsets.
    segments: Vec<Offset>,
}

impl Outline {
    /// The outline of a log, which may be offline.
    #[must_use]
    pub fn of(log: &Log) -> Outline {
        Outline {
            start: log.watermarks.log_start(),
            high_watermark: log.high_watermark_offset(),
            end: log.watermarks.durable().offset,
            is_confirmed: false,
            divergence: None,
            epochs: log.epochs.clone(),
            segments: log.segments.iter().map(|segment| segment.base).collect(),
        }
    }

    /// The same for a follower whose last fetch has not diverged.
    #[must_use]
    pub fn confirmed(log: &Log) -> Outline {
        Outline { is_confirmed: true, ..Outline::of(log) }
    }

    /// The outline of a rebuilt log with both tiers, once its objects are verified.
    #[must_use]
    pub fn rebuilt(log: &Log) -> Outline {
        Outline { start: log.log_start(), ..Outline::of(log) }
    }

    /// The outline of a log that differs from its leader's from `offset` on. No later comparison
    /// could show that, once the leader has deleted those offsets.
    #[must_use]
    pub fn diverged(log: &Log, offset: Offset) -> Outline {
        Outline { divergence: Some(offset), ..Outline::of(log) }
    }

    /// Counts all records as committed, since a follower's high watermark lags.
    #[must_use]
    pub fn committed_to_end(self) -> Outline {
        Outline { high_watermark: self.high_watermark.max(self.end), ..self }
    }

    /// Whether the log knows of no record. After a failed recovery, its files may still have some.
    #[must_use]
    pub fn is_blank(&self) -> bool {
        self.end == Offset::ZERO
    }

    /// The offsets that a segment's file may have.
    #[must_use]
    pub fn segment(&self, base: Offset) -> Range<Offset> {
        let next = self.segments.get(self.segments.partition_point(|other| *other <= base));
        base..next.copied().unwrap_or(Offset(i64::MAX))
    }

    /// Whether `new` has all committed records of this log, or has deleted or compacted them.
    #[must_use]
    pub fn is_replaced_by(&self, new: &Outline) -> bool {
        self.agrees_below(self.high_watermark, new)
    }

    /// The same for all records of one segment, which `new` must have committed.
    #[must_use]
    pub fn is_segment_replaced_by(&self, base: Offset, new: &Outline) -> bool {
        let end = self.segment(base).end;
        end <= new.high_watermark && self.agrees_below(end, new)
    }

    fn agrees_below(&self, end: Offset, new: &Outline) -> bool {
        if self.divergence.is_some_and(|offset| offset.max(self.start) < end) {
            return false;
        }
        if end <= self.start.max(new.start) {
            return true;
        }
        let [ours, theirs] = [self, new].map(|log| log.epochs.at(Offset(end.0 - 1)));
        // In the copy of a compacted log, an epoch starts at its first remaining batch, if any.
        let starts_later = || new.epochs.all().iter().any(|(epoch, _)| Some(*epoch) == ours);
        end <= new.end && (theirs == ours || theirs < ours && (self.is_confirmed || starts_later()))
    }

    /// Reads the text of an outline; `None` if that is damaged.
    #[must_use]
    pub fn parse(text: &str) -> Option<Outline> {
        let mut lines = text.lines();
        let mut numbers = |name: &str| -> Option<Vec<i64>> {
            let words = lines.next()?.strip_prefix(name)?.split_whitespace();
            words.map(|word| word.parse().ok()).collect()
        };
        let [start, high_watermark, end] =
            <[i64; 3]>::try_from(numbers("offsets")?).ok()?.map(Offset);
        let (is_confirmed, mut epochs) = (numbers("confirmed")? == [1], Epochs::default());
        for pair in numbers("epochs")?.chunks(2) {
            epochs.start(LeaderEpoch(pair[0].try_into().ok()?), Offset(*pair.get(1)?));
        }
        let segments = numbers("segments")?.into_iter().map(Offset).collect();
        let divergence = numbers("diverged").and_then(|all| all.first().copied()).map(Offset);
        (start >= Offset::ZERO).then_some(Outline {
            start,
            high_watermark,
            end,
            is_confirmed,
            divergence,
            epochs,
            segments,
        })
    }
}

impl fmt::Display for Outline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "offsets {} {} {}", self.start.0, self.high_watermark.0, self.end.0)?;
        write!(f, "confirmed {}\nepochs", u8::from(self.is_confirmed))?;
        self.epochs.all().iter().try_for_each(|(epoch, at)| write!(f, " {} {}", epoch.0, at.0))?;
        f.write_str("\nsegments")?;
        self.segments.iter().try_for_each(|base| write!(f, " {}", base.0))?;
        if let Some(offset) = self.divergence {
            write!(f, "\ndiverged {}", offset.0)?;
        }
        writeln!(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outline(offsets: &str, confirmed: u8, epochs: &str) -> Outline {
        let text =
            format!("offsets {offsets}\nconfirmed {confirmed}\nepochs {epochs}\nsegments 0 4\n");
        let outline = Outline::parse(&text).expect("an outline");
        assert_eq!(outline.to_string(), text);
        outline
    }

    #[test]
    fn a_later_log_start_replaces_no_committed_record_that_has_diverged() {
        let new = &outline("9 20 20", 0, "3 9");
        // The old log, its divergence, and whether the first segment and the log are replaced.
        for (offsets, divergence, expected) in [
            ("0 8 10", 8, [true, true]),
            ("0 8 10", 7, [true, false]),
            ("0 8 10", 3, [false, false]),
            ("8 8 10", 3, [true, true]),
        ] {
            let text = format!("{}diverged {divergence}\n", outline(offsets, 0, "0 0"));
            let old = Outline::parse(&text).expect("an outline");
            assert_eq!(old.to_string(), text);
            let found = [old.is_segment_replaced_by(Offset::ZERO, new), old.is_replaced_by(new)];
            assert_eq!(found, expected, "{text}");
        }
    }

    #[test]
    fn a_log_is_replaced_only_by_one_with_its_committed_history() {
        // The new log, and whether it replaces the first segment, the log, and a confirmed log.
        let rows = [
            ("equal", "0 8 10", "0 0 2 5", [true; 3]),
            ("a clean election", "0 20 20", "0 0 2 5 3 8", [true; 3]),
            ("a late high watermark", "0 3 8", "0 0 2 5", [false, true, true]),
            ("shorter", "0 7 7", "0 0 2 5", [true, false, false]),
            ("an unclean election", "0 20 20", "0 0 2 5 3 7", [true, false, false]),
            ("an empty leader", "0 20 20", "3 0", [false; 3]),
            ("deleted", "8 20 20", "3 8", [true; 3]),
            ("compacted", "0 20 20", "0 4 2 9", [true; 3]),
            ("compacted, or a deposed leader", "0 20 20", "0 0 3 15", [true, false, true]),
        ];
        let [old, confirmed] = [0, 1].map(|confirmed| outline("0 8 10", confirmed, "0 0 2 5"));
        for (name, offsets, epochs, expected) in rows {
            let new = &outline(offsets, 0, epochs);
            let first = old.is_segment_replaced_by(Offset::ZERO, new);
            assert_eq!(
                [first, old.is_replaced_by(new), confirmed.is_replaced_by(new)],
                expected,
                "{name}"
            );
            assert!(!old.is_segment_replaced_by(Offset(4), new), "{name}");
        }
    }
}
