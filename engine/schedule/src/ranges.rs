//! The parts of a log that have unsent records, and when each must be read again.

use crate::progress::Key;

/// So many ranges fit into the metadata of a committed offset, beside the progress.
pub(crate) const MAX_RANGES: usize = 32;

/// Times that differ by less than this count as alike when ranges are merged.
const ALIKE_MS: u128 = 1000;

/// Consecutive offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Range {
    pub(crate) start: i64,
    pub(crate) end: i64,
    /// Its unsent records. Deleted ones count until the range is read again.
    pub(crate) waiting: u64,
    /// No unsent record that memory lacks has a lower key. `None` if memory has them all.
    pub(crate) unread: Option<Key>,
}

impl Range {
    /// Memory lacks the record with this key.
    pub(crate) fn lacks(&mut self, key: Key) {
        self.unread = Some(self.unread.map_or(key, |unread| unread.min(key)));
    }

    /// Lets the range begin at a later offset.
    pub(crate) fn begin_at(&mut self, start: i64) {
        self.start = start;
        self.unread = self.unread.map(|key| Key { offset: key.offset.max(start), ..key });
    }
}

/// Ranges in the order of their offsets. All records between two of them are sent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Ranges(pub(crate) Vec<Range>);

impl Ranges {
    pub(crate) fn index_of(&self, offset: i64) -> Option<usize> {
        let index = self.0.partition_point(|range| range.end <= offset);
        self.0.get(index).filter(|range| range.start <= offset).map(|_| index)
    }

    pub(crate) fn of(&mut self, offset: i64) -> Option<&mut Range> {
        self.index_of(offset).map(|index| &mut self.0[index])
    }

    /// The lowest key that memory may lack, and where its range starts.
    pub(crate) fn first_unread(&self) -> Option<(Key, i64)> {
        self.0.iter().filter_map(|range| Some((range.unread?, range.start))).min()
    }

    pub(crate) fn waiting(&self) -> u64 {
        self.0.iter().map(|range| range.waiting).sum()
    }

    pub(crate) fn drop_finished(&mut self) {
        self.0.retain(|range| range.waiting > 0 || range.unread.is_some());
    }

    /// Merges neighbours until there are few enough. A range that starts at `reading` still does.
    pub(crate) fn merge(&mut self, reading: Option<i64>) {
        while self.0.len() > MAX_RANGES {
            let soonest_ms = self.first_unread().map_or(0, |(key, _)| key.due_ms);
            let index = (1..self.0.len())
                .filter(|index| Some(self.0[*index].start) != reading)
                .min_by_key(|index| harm(&self.0[index - 1], &self.0[*index], soonest_ms))
                .expect("there are more than two ranges");
            let second = self.0.remove(index);
            let first = &mut self.0[index - 1];
            first.end = second.end;
            first.waiting += second.waiting;
            if let Some(key) = second.unread {
                first.lacks(key);
            }
        }
    }
}

/// How much needless reading a merge would cause. It grows with the offsets, and with the time by
/// which one range would be read too early. It falls with the time until then, so that the ranges
/// of the near future stay small.
fn harm(first: &Range, second: &Range, soonest_ms: i64) -> u128 {
    const EVEN: u128 = 1 << 10;
    let weight = match (first.unread, second.unread) {
        (None, None) => EVEN,
        (Some(one), Some(other)) => {
            let apart = u128::from(one.due_ms.abs_diff(other.due_ms));
            let ahead = u128::from(one.due_ms.min(other.due_ms).abs_diff(soonest_ms));
            (EVEN * (apart + ALIKE_MS) / (ahead + ALIKE_MS)).clamp(1, EVEN * EVEN)
        }
        _ => EVEN * EVEN,
    };
    weight * u128::from(second.end.abs_diff(first.start))
}
