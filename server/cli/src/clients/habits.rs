//! Decides which harmful habits a client has, from the signs that the brokers have counted.

use corelog_wire::messages::clients::ClientCounts;
use serde::Serialize;

/// The signs, in five to ten minutes, from which on they are a habit.
const BRIEF_CONNECTIONS: i64 = 20;
const TINY_BATCHES: i64 = 500;
const SMALL_COMMITS: i64 = 100;

#[derive(Debug, Serialize)]
pub(super) struct Habit {
    pub(super) name: &'static str,
    pub(super) problem: String,
    pub(super) remedy: &'static str,
}

pub(super) fn find(recent: &ClientCounts) -> Vec<Habit> {
    let &ClientCounts { brief_connections, tiny_batches, batches_in, .. } = recent;
    let &ClientCounts { small_commits, commits, .. } = recent;
    let reconnects = (brief_connections >= BRIEF_CONNECTIONS).then(|| Habit {
        name: "reconnects",
        problem: format!(
            "it reconnects for a few records: {brief_connections} connections were closed within \
             seconds"
        ),
        remedy: "create one producer or consumer when the program starts, and keep it; a script \
                 can pipe all its records into one process",
    });
    let tiny = (tiny_batches >= TINY_BATCHES.max(batches_in / 2)).then(|| Habit {
        name: "tiny-batches",
        problem: format!(
            "it sends tiny batches in quick succession: {tiny_batches} of {batches_in} had one \
             or two records"
        ),
        remedy: "set `linger.ms` to 20 or more, keep `batch.size` at its default or above, and \
                 do not flush or wait after each record",
    });
    let commits = (small_commits >= SMALL_COMMITS.max(commits / 2)).then(|| Habit {
        name: "commit-per-record",
        problem: format!(
            "it commits for each record: {small_commits} of {commits} commits advanced by at \
             most one"
        ),
        remedy: "commit every few seconds, or set `enable.auto.commit=true`",
    });
    [reconnects, tiny, commits].into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_habit_needs_many_signs_and_at_least_half_of_the_work() {
        // Brief connections; tiny batches of all; small commits of all.
        for (brief_connections, (tiny_batches, batches_in), (small_commits, commits), expected) in [
            (0, (0, 0), (0, 0), ""),
            (19, (499, 499), (99, 99), ""),
            (20, (0, 20), (0, 0), "reconnects"),
            (0, (500, 1_000), (0, 0), "tiny-batches"),
            (0, (5_000, 20_000), (200, 1_000), ""),
            (20, (500, 500), (100, 200), "reconnects tiny-batches commit-per-record"),
        ] {
            let signs = ClientCounts { brief_connections, tiny_batches, ..Default::default() };
            let habits = find(&ClientCounts { batches_in, small_commits, commits, ..signs });
            assert_eq!(Vec::from_iter(habits.iter().map(|one| one.name)).join(" "), expected);
        }
    }
}
