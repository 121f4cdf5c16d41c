//! Chooses the states of a partition's history that a reader needs.

use corelog_base::id::Timestamp;
use corelog_remote::history::State;

/// The times of a few states that together list all objects, oldest first. The last is the
/// current state.
pub(crate) fn covering(states: &[(Timestamp, State)]) -> Vec<Timestamp> {
    // No time names a state that has ended at once.
    let lasts = |at: &usize| states.get(at + 1).is_none_or(|next| next.0 != states[*at].0);
    let states = Vec::from_iter((0..states.len()).filter(lasts).map(|at| states[at]));
    let (mut times, mut covered) = (Vec::new(), None);
    for (at, (since, state)) in states.iter().enumerate() {
        let next =
            states.get(at + 1).map(|it| &it.1).filter(|it| it.generation == state.generation);
        let known = *covered.get_or_insert(state.start);
        if next.is_none_or(|next| next.start > known) {
            times.push(*since);
            covered = next.map(|_| state.end);
        }
    }
    times
}

#[cfg(test)]
mod tests {
    use corelog_base::id::Offset;
    use corelog_remote::manifest::Purpose;

    use super::*;

    #[test]
    fn a_state_is_read_if_no_later_one_lists_its_objects() {
        type States<'a> = &'a [(u64, i64, i64)];
        let rows: [(States<'_>, &[i64]); 5] = [
            (&[], &[]),
            (&[(1, 0, 5), (1, 0, 9)], &[1]),
            (&[(1, 0, 5), (1, 0, 9), (2, 0, 9), (2, 0, 12)], &[1, 3]),
            (&[(1, 0, 4), (1, 1, 5), (1, 2, 6), (1, 4, 8), (1, 5, 9), (1, 6, 9)], &[0, 3, 5]),
            (&[(1, 0, 4), (1, 1, 5), (2, 0, 3)], &[0, 1, 2]),
        ];
        for (states, expected) in rows {
            let states = (0..).zip(states).map(|(since, &(generation, start, end))| {
                let (start, end, since) = (Offset(start), Offset(end), Timestamp(since));
                let (purpose, compacted) = (Purpose::Backup, Offset::ZERO);
                (since, State { generation, purpose, start, end, saved: since, compacted })
            });
            let times = covering(&Vec::from_iter(states));
            assert_eq!(Vec::from_iter(times.iter().map(|time| time.0)), expected);
        }
    }
}
