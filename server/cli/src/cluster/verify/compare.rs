//! Decides whether two replicas have the same records. Replicas are compacted independently, so
//! those of a compacted topic need only agree on shared offsets and on each key's last value.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;

use crate::failure::Failure;

/// A committed record, with hashes in place of its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) offset: i64,
    pub(super) key: Option<u64>,
    pub(super) content: u64,
    pub(super) is_tombstone: bool,
}

/// The result of one read.
pub(super) struct Page {
    pub(super) entries: Vec<Entry>,
    /// Where the next read continues.
    pub(super) next: i64,
    /// The replica's last stable offset.
    pub(super) stable: i64,
}

/// Two replicas: sides 0 and 1.
pub(super) trait Replicas {
    fn read(&mut self, side: usize, from: i64) -> Result<Page, Failure>;
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Difference {
    pub(super) offset: i64,
    /// The only side that has the record; `None` if the sides have different records.
    pub(super) holder: Option<usize>,
}

/// A difference between the replicas in these offsets, if there is one.
pub(super) fn replicas(
    replicas: &mut impl Replicas,
    offsets: Range<i64>,
    is_compacted: bool,
) -> Result<Option<Difference>, Failure> {
    let (mut next, mut queues) = ([offsets.start; 2], [VecDeque::<Entry>::new(), VecDeque::new()]);
    // For each key, the offset of its last value on each side.
    let mut values = HashMap::<u64, [Option<i64>; 2]>::new();
    loop {
        for (side, queue) in queues.iter_mut().enumerate() {
            while queue.is_empty() && next[side] < offsets.end {
                let page = replicas.read(side, next[side])?;
                queue.extend(page.entries.into_iter().filter(|one| one.offset < offsets.end));
                next[side] = page.next;
            }
        }
        let first = queues.iter().filter_map(|queue| Some(queue.front()?.offset)).min();
        let Some(offset) = first else { break };
        let pair = queues.each_mut().map(|queue| queue.pop_front_if(|one| one.offset == offset));
        let holder = pair.iter().position(Option::is_none).map(|lacking| 1 - lacking);
        if pair[0] != pair[1] && (holder.is_none() || !is_compacted) {
            return Ok(Some(Difference { offset, holder }));
        }
        for (side, entry) in pair.into_iter().enumerate().filter(|_| is_compacted) {
            if let Some(Entry { key: Some(key), is_tombstone, .. }) = entry {
                values.entry(key).or_default()[side] = (!is_tombstone).then_some(offset);
            }
        }
    }
    values.retain(|_, [first, second]| first != second);
    // Meanwhile, compaction may have removed a value in favour of one beyond these offsets.
    for side in 0..2 {
        let mut later = offsets.end..i64::MAX;
        while !later.is_empty() && !values.is_empty() {
            let page = replicas.read(side, later.start)?;
            for key in page.entries.iter().filter_map(|entry| entry.key) {
                values.remove(&key);
            }
            later = page.next..later.end.min(page.stable);
        }
    }
    let differences = values.into_values().map(|[first, second]| Difference {
        offset: first.max(second).expect("the sides differ"),
        holder: Some(usize::from(second > first)),
    });
    Ok(differences.min_by_key(|difference| difference.offset))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A character for each offset: a key, its tombstone in upper case, or `.` for a gap.
    impl Replicas for [&str; 2] {
        fn read(&mut self, side: usize, from: i64) -> Result<Page, Failure> {
            let page = (0..).zip(self[side].bytes()).skip(from as usize).take(3);
            let entries = page.filter(|(_, key)| *key != b'.').map(|(offset, key)| Entry {
                offset,
                key: Some(key.to_ascii_lowercase().into()),
                content: 0,
                is_tombstone: key.is_ascii_uppercase(),
            });
            Ok(Page { entries: entries.collect(), next: from + 3, stable: self[side].len() as i64 })
        }
    }

    #[test]
    fn only_compaction_excuses_a_missing_record() {
        for (name, mut logs, is_compacted, expected) in [
            ("equal", ["abcd", "abcde"], false, None),
            ("a lost record", ["abad", ".bad"], false, Some((0, Some(0)))),
            ("a lost end", ["abc.", "abcd"], false, Some((3, Some(1)))),
            ("another record", ["abcb", "accb"], true, Some((1, None))),
            ("compacted differently", ["a.ab", ".bab"], true, None),
            ("an expired tombstone", ["abAc", ".b.c"], true, None),
            ("a missed tombstone", [".b.c", "ab.c"], true, Some((0, Some(1)))),
            ("a lost tombstone", ["abAc", "ab.c"], true, Some((0, Some(1)))),
            ("an older value", ["ab.c", ".bac"], true, Some((2, Some(1)))),
            ("overwritten meanwhile", ["abcd", ".bcdeeea"], true, None),
        ] {
            let found = replicas(&mut logs, 0..4, is_compacted).unwrap();
            assert_eq!(found.map(|one| (one.offset, one.holder)), expected, "{name}");
        }
    }
}
