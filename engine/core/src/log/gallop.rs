//! Galloping search from the end of a list.

use std::collections::VecDeque;

/// As [`VecDeque::partition_point`], for a point that is likely near the end: what lies far before
/// it has left the processor's cache, and is not looked at.
pub(super) fn partition_point<T>(list: &VecDeque<T>, is_before: impl Fn(&T) -> bool) -> usize {
    let (mut low, mut high, mut step) = (0, list.len(), 0usize);
    while low < high {
        let at = high - 1 - step.min((high - low) / 2);
        if is_before(&list[at]) {
            low = at + 1;
        } else {
            (high, step) = (at, step.saturating_mul(2) | 1);
        }
    }
    low
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_point_is_found_without_a_look_far_before_it() {
        for len in 0..70 {
            for point in 0..=len {
                let is_before = |at: &usize| {
                    assert!(len - at <= 2 * (len - point) + 1, "{at} for {point} of {len}");
                    *at < point
                };
                assert_eq!(partition_point(&(0..len).collect(), is_before), point);
            }
        }
    }
}
