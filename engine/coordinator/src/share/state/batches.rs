//! Merges ranges of delivery states. Where two overlap, the higher delivery count wins, then the
//! higher state; so the result depends neither on the order of writes nor on their repetition.

use crate::id::Offset;
use crate::share::state::request::{NO_START, StateBatch};

/// Adds any batches to normal ones, and drops the offsets below `start`. Normal batches ascend
/// without overlaps, and adjacent ones differ. Batches away from the new ones are only moved.
pub(super) fn add(stored: &mut Vec<StateBatch>, new: &[StateBatch], start: Offset) {
    let new = normalize(new);
    if let (Some(first), Some(last)) = (new.first(), new.last()) {
        let from = stored.partition_point(|one| one.last.0 < first.first.0.saturating_sub(1));
        let to = stored.partition_point(|one| one.first.0 <= last.last.0.saturating_add(1));
        if 2 * (to - from) > stored.len() {
            // A splice would copy most batches a second time.
            *stored = merge(stored, &new);
        } else {
            let merged = merge(&stored[from..to], &new);
            stored.splice(from..to, merged);
        }
    }
    if start != NO_START {
        let passed = stored.partition_point(|one| one.last < start);
        stored.drain(..passed);
        if let Some(first) = stored.first_mut() {
            first.first = first.first.max(start);
        }
    }
}

/// Whether batches are as [`add`] leaves them.
pub(super) fn is_normal(batches: &[StateBatch]) -> bool {
    batches.iter().all(|one| one.first <= one.last)
        && batches.windows(2).all(|two| two[0].last < two[1].first && !continues(&two[0], &two[1]))
}

fn normalize(batches: &[StateBatch]) -> Vec<StateBatch> {
    if is_normal(batches) {
        return batches.to_vec();
    }
    if batches.len() == 1 {
        // The batch ends before it begins.
        return Vec::new();
    }
    let (left, right) = batches.split_at(batches.len() / 2);
    merge(&normalize(left), &normalize(right))
}

fn rank(batch: &StateBatch) -> (i16, i8) {
    (batch.delivery_count, batch.state as i8)
}

fn continues(before: &StateBatch, after: &StateBatch) -> bool {
    before.last.0.checked_add(1) == Some(after.first.0) && rank(before) == rank(after)
}

/// The first batches of one list that the merge leaves as they are. They lie behind the last merged
/// batch, and before the other list.
fn untouched<'a>(
    before: &StateBatch,
    own: &'a [StateBatch],
    other: &[StateBatch],
) -> &'a [StateBatch] {
    let precedes = |one: &StateBatch| other.first().is_none_or(|head| one.last < head.first);
    match own.first() {
        Some(head) if before.last < head.first && precedes(head) && !continues(before, head) => {
            &own[..own.partition_point(precedes)]
        }
        _ => &[],
    }
}

/// Merges two normal lists.
fn merge(left: &[StateBatch], right: &[StateBatch]) -> Vec<StateBatch> {
    let mut merged: Vec<StateBatch> = Vec::with_capacity(left.len() + right.len());
    let (mut sides, mut next) = ([left, right], Offset(i64::MIN));
    loop {
        let heads = sides.map(<[StateBatch]>::first);
        let heads = || heads.into_iter().flatten();
        let Some(first) = heads().map(|one| one.first.max(next)).min() else { return merged };
        // The piece ends where a batch ends, or before one begins.
        let end = |one: &StateBatch| if one.first <= first { one.last } else { one.first.plus(-1) };
        let last = heads().map(end).min().expect("a side has a batch");
        let winner = heads().filter(|one| one.first <= first).max_by_key(|one| rank(one));
        let piece = StateBatch { first, last, ..*winner.expect("a batch has the first offset") };
        match merged.last_mut() {
            Some(before) if continues(before, &piece) => before.last = last,
            _ => merged.push(piece),
        }
        next = Offset(last.0.saturating_add(1));
        sides = sides.map(|side| match side {
            [head, rest @ ..] if head.last <= last => rest,
            _ => side,
        });
        // With a back-off, thousands of batches lie between a write's old and fresh records.
        for (own, other) in [(0, 1), (1, 0)] {
            let before = merged.last().expect("it has the piece");
            let run = untouched(before, sides[own], sides[other]);
            merged.extend_from_slice(run);
            sides[own] = &sides[own][run.len()..];
        }
    }
}
