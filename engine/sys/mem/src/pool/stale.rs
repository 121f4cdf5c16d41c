//! Free slabs whose pages a socket may still hold. They need new pages before their next use.
//!
//! Two slabs share a huge page. If only one of them were discarded, it would get small pages, which
//! cost ten times as much. So a slab waits here for its other half.

use std::collections::BTreeMap;

use rustix::mm::{Advice, madvise};

use super::{HUGE_PAGE, MOST, Mapping, POOLED_BYTES};
use crate::marks::{self, Mark};

/// For so many slabs in use, one more may wait for its other half.
const IN_USE_PER_HALF: usize = 8;

const _: () = assert!(HUGE_PAGE == 2 * POOLED_BYTES);

#[derive(Default)]
pub(super) struct Stale {
    pairs: Vec<[Mapping; 2]>,
    /// By the address of the other half.
    halves: BTreeMap<usize, Mapping>,
}

impl Stale {
    /// Keeps a returned slab, unless neither half of its huge page was lent.
    pub(super) fn sift(&mut self, slab: Mapping) -> Option<Mapping> {
        let (own, other) = (slab.address(), slab.other_half());
        match self.halves.remove(&own) {
            Some(half) => self.pairs.push([half, slab]),
            None if marks::is_lent(own) || marks::is_lent(other) => {
                self.halves.insert(other, slab);
            }
            None => return Some(slab),
        }
        None
    }

    /// The slabs that need not wait, while so many are in use.
    pub(super) fn due(&self, in_use: usize) -> usize {
        let may_wait = in_use.min(MOST + in_use / IN_USE_PER_HALF);
        2 * self.pairs.len() + self.halves.len().saturating_sub(may_wait)
    }

    /// Takes a pair, or else a half that is due. It is always the same halves that wait on, so
    /// those do meet their others, and are then used together.
    pub(super) fn take(&mut self, in_use: usize) -> Option<Vec<Mapping>> {
        match self.pairs.pop() {
            Some(pair) => Some(pair.into()),
            None if self.due(in_use) > 0 => self.halves.pop_last().map(|(_, half)| vec![half]),
            None => None,
        }
    }
}

/// Leaves the pages of one slab, or of two halves, to those who hold them. Returns the slabs
/// without pages. If the kernel refuses, as it does for locked memory, they are unmapped instead.
pub(super) fn discard(mut slabs: Vec<Mapping>) -> Vec<Mapping> {
    slabs.sort_by_key(Mapping::address);
    let start = match &slabs[..] {
        [only] => only.start(),
        [first, second] if first.other_half() == second.address() => first.start(),
        _ => unreachable!("the slabs are not of one huge page"),
    };
    let len = slabs.len() * POOLED_BYTES;
    // SAFETY: whole pages of free, adjacent slabs, whose contents this process does not read.
    if unsafe { madvise(start.as_ptr().cast(), len, Advice::LinuxDontNeed) }.is_err() {
        return Vec::new();
    }
    slabs.iter().for_each(|slab| marks::set(slab.address(), Mark::Pooled));
    slabs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slab_waits_for_its_other_half_within_a_bound() {
        // Slabs of a region that were lent, those that return, slabs in use; clean ones, and the
        // sizes of what is due.
        type Row = (&'static [usize], &'static [usize], usize, usize, &'static [usize]);
        let rows: [Row; 7] = [
            (&[], &[0, 1, 2], 9, 3, &[]),
            (&[0], &[0], 9, 0, &[]),
            (&[0], &[1], 9, 0, &[]),
            (&[0], &[1, 0, 2], 9, 1, &[2]),
            (&[0, 1, 2, 3], &[0, 2, 3, 1], 9, 0, &[2, 2]),
            (&[0, 2, 4, 6], &[0, 2, 4, 6, 7], 2, 0, &[2, 1]),
            (&[0, 2], &[0, 2], 0, 0, &[1, 1]),
        ];
        for row @ (lent, returned, in_use, clean, due) in rows {
            let mut slabs = Vec::from_iter(Mapping::region().into_iter().rev().map(Some));
            for at in lent {
                marks::set(slabs[*at].as_ref().expect("a slab").address(), Mark::Lent);
            }
            let mut stale = Stale::default();
            let sifted = returned.iter().filter_map(|at| stale.sift(slabs[*at].take()?)).count();
            assert_eq!((sifted, stale.due(in_use)), (clean, due.iter().sum()), "{row:?}");
            let taken = Vec::from_iter(std::iter::from_fn(|| stale.take(in_use)).map(discard));
            assert_eq!(Vec::from_iter(taken.iter().map(Vec::len)), due, "{row:?}");
            assert!(taken.iter().flatten().all(|slab| !marks::is_lent(slab.address())));
        }
    }
}
