//! The one time over which a client's counts on all brokers become rates.

use corelog_wire::messages::clients::ClientRow;

/// A broker counts for at least so long. A shorter row has all that the client ever did there.
const FULL_MS: i64 = 30_000;

/// The latest milliseconds that each of a client's rows can speak for.
#[derive(Clone, Copy)]
pub(super) struct Window(i64);

impl Window {
    /// The periods of brokers begin at different times, so the longest row may reach further back
    /// than what another broker remembers.
    pub(super) fn of(rows: &[(i32, &ClientRow)]) -> Window {
        let times = || rows.iter().map(|(_, row)| row.current_ms);
        let shortest_full = times().filter(|ms| *ms >= FULL_MS).min();
        Window(shortest_full.or_else(|| times().max()).unwrap_or(0).max(1))
    }

    /// What a count of this row adds to a rate per second. A row that is longer than the window
    /// is taken as even up to the client's last request.
    pub(super) fn rate(self, row: &ClientRow, count: i64) -> f64 {
        let active = |ms: i64| ms.saturating_sub(row.idle_ms).max(0) as f64;
        let share = match row.current_ms > self.0 {
            true => active(self.0) / active(row.current_ms).max(1.0),
            false => 1.0,
        };
        count as f64 * share * 1e3 / self.0 as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_steady_hundred_a_second_is_that_wherever_it_goes() {
        // Of each broker: the seconds that it covers, the idle ones, and the count.
        for (case, brokers) in [
            ("one broker", &[(45, 0, 4_500)][..]),
            ("a new client has moved", &[(20, 2, 1_800), (2, 0, 200)]),
            ("just moved", &[(55, 1, 5_400), (1, 0, 100)]),
            ("moved earlier", &[(55, 35, 2_000), (35, 0, 3_500)]),
            ("moved long ago", &[(31, 50, 0), (50, 0, 5_000)]),
            ("moved to a known broker", &[(55, 10, 4_500), (40, 0, 1_000)]),
            ("moved twice", &[(50, 20, 3_000), (20, 5, 1_500), (5, 0, 500)]),
            ("spread", &[(30, 0, 1_500), (60, 0, 1_500), (40, 0, 1_000)]),
        ] {
            let row = |&(seconds, idle, _): &(i64, i64, i64)| ClientRow {
                current_ms: seconds * 1_000,
                idle_ms: idle * 1_000,
                ..ClientRow::default()
            };
            let rows = Vec::from_iter(brokers.iter().map(row));
            let window = Window::of(&Vec::from_iter((1..).zip(&rows)));
            let sum: f64 = rows.iter().zip(brokers).map(|(row, it)| window.rate(row, it.2)).sum();
            assert!((sum - 100.0).abs() < 0.01, "{case}: {sum}");
        }
    }
}
