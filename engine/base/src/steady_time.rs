//! The time of day by which records grow old. A clock that is put forward does not make them old at
//! once: what it is ahead of the time that has passed counts when it has been ahead for an hour.
//! The same holds for the time in which the broker did not run: a start goes on from the last
//! append that a manifest tells of, by the clock of then, right or wrong. Within that hour, records
//! still age by the monotonic time since their append ([`AgingTime`]).

use crate::id::{AgingTime, Instant, Now, Timestamp};

/// Milliseconds for which a clock must have been ahead.
const BELIEVED_AFTER_MS: u64 = 3_600_000;

/// Milliseconds by which clocks are corrected all the time.
const USUAL_MS: i64 = 60_000;

/// That time, as far as it is known.
#[derive(Debug, Default)]
pub struct SteadyTime {
    /// When it was equal to the clock's.
    known: Option<Now>,
    /// The previous reading of the clocks.
    previous: Option<Now>,
    /// When the wall clock last jumped forward, or was first read.
    jumped: Instant,
}

/// The wall clock of `then`, advanced by the monotonic time until `now`.
fn advanced(then: Now, now: Instant) -> Timestamp {
    Timestamp(then.wall.0.saturating_add_unsigned(now.ms_since(then.instant)))
}

impl SteadyTime {
    /// It has been this time before the start. Ignored after the first reading.
    pub fn was(&mut self, wall: Timestamp) {
        let is_starting = self.previous.is_none();
        if is_starting && wall > self.known.map_or(Timestamp::NONE, |known| known.wall) {
            self.known = Some(Now { instant: Instant(0), wall });
        }
    }

    /// The time that it is now.
    pub fn at(&mut self, now: Now) -> AgingTime {
        let is_ahead = |then: Now| now.wall.ms_since(advanced(then, now.instant)) > USUAL_MS;
        if self.previous.replace(now).is_none_or(is_ahead) {
            self.jumped = now.instant;
        }
        let since_jump_ms = now.instant.ms_since(self.jumped);
        let untrusted = |known: &Now| is_ahead(*known) && since_jump_ms < BELIEVED_AFTER_MS;
        let known = *self.known.insert(self.known.filter(untrusted).unwrap_or(now));
        AgingTime { steady: advanced(known, now.instant), wall: now.wall, since_jump_ms }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_is_put_forward_is_believed_after_an_hour() {
        const MINUTE: u64 = 60_000;
        const HOUR: i64 = 60 * MINUTE as i64;
        let start = 1_800_000_000_000;
        // Minutes since the start, what the clock says beyond that, and what is believed of it.
        let rows = [
            ("as usual", 1, 0, 0),
            ("corrected", 2, 50_000, 50_000),
            ("an hour forward", 3, HOUR, 50_000),
            ("still", 40, HOUR, 50_000),
            ("and back", 41, 0, 0),
            ("forward again", 42, 9 * HOUR, 0),
            ("for less than an hour", 101, 9 * HOUR, 0),
            ("for an hour", 102, 9 * HOUR, 9 * HOUR),
            ("from then on", 103, 9 * HOUR, 9 * HOUR),
            ("far back", 104, -HOUR, -HOUR),
            ("a first jump", 105, 0, -HOUR),
            ("a second one", 160, HOUR, -HOUR),
            ("has its own hour", 219, HOUR, -HOUR),
            ("and is then trusted", 220, HOUR, HOUR),
        ];
        let mut time = SteadyTime::default();
        time.was(Timestamp(start));
        for (name, minutes, ahead, believed) in rows {
            let passed = minutes * MINUTE;
            let wall = Timestamp(start + passed as i64 + ahead);
            let now = Now { instant: Instant(passed * 1_000), wall };
            assert_eq!(time.at(now).steady.0 - start - passed as i64, believed, "{name}");
        }
    }
}
