//! How fast a group reads, and when it will have caught up. Its coordinator has measured the rates.

use std::collections::BTreeSet;
use std::fmt;

use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use corelog_wire::messages::usage::{PaceQuery, TopicPace};
use serde::Serialize;

use crate::client::Cluster;
use crate::output::duration;

/// Rates that differ by a smaller share of the writes count as equal: commits come in steps.
const TOLERANCE: f64 = 0.05;

/// A lag of so many seconds of reading is what two of Kafka's automatic commits leave.
const USUAL_LAG_S: f64 = 10.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Trend {
    CaughtUp,
    KeepingUp,
    CatchingUp,
    NotCatchingUp,
    FallingBehind,
    Stalled,
}

/// Sums over the group's topics.
#[derive(Debug, PartialEq, Serialize)]
#[cfg_attr(test, derive(Default))]
pub(super) struct Pace {
    read_per_second: f64,
    written_per_second: f64,
    /// The time over which those were measured.
    measured_seconds: i64,
    /// Null while a part of the lag is unknown.
    trend: Option<Trend>,
    /// At these rates; null unless the group is catching up or has done so.
    catch_up_seconds: Option<i64>,
}

/// The pace of a group in the `topics` in which it has offsets. `None` until all are measured, and
/// from a coordinator that does not measure.
pub(super) fn find(
    cluster: &mut Cluster,
    group: &str,
    topics: &BTreeSet<&str>,
    lag: Option<i64>,
) -> Option<Pace> {
    if topics.is_empty() {
        return None;
    }
    let request = |_| DescribeLogDirsRequest {
        topics: Some(Vec::new()),
        pace: Some(PaceQuery { group_id: group.into() }),
        ..Default::default()
    };
    let mut measured = cluster.ask_coordinator(group, request, |it| Ok(it.pace)).ok()??.topics;
    measured.retain(|it| topics.contains(&*it.topic) && it.duration_ms > 0);
    (measured.len() == topics.len()).then(|| Pace::new(&measured, lag))
}

impl Pace {
    fn new(topics: &[TopicPace], lag: Option<i64>) -> Pace {
        let rate = |of: fn(&TopicPace) -> i64| -> f64 {
            topics.iter().map(|it| of(it) as f64 * 1e3 / it.duration_ms as f64).sum()
        };
        let (read, written) = (rate(|it| it.read), rate(|it| it.written));
        let trend = lag.map(|lag| trend(lag as f64, read, written));
        let catch_up_seconds = match trend {
            Some(Trend::CaughtUp) => Some(0),
            Some(Trend::CatchingUp) => lag.map(|lag| (lag as f64 / (read - written)).ceil() as i64),
            _ => None,
        };
        Pace {
            read_per_second: read,
            written_per_second: written,
            measured_seconds: topics.iter().map(|it| it.duration_ms / 1000).min().unwrap_or(0),
            trend,
            catch_up_seconds,
        }
    }
}

fn trend(lag: f64, read: f64, written: f64) -> Trend {
    let (gain, noise) = (read - written, written * TOLERANCE);
    match () {
        () if lag <= 0.0 => Trend::CaughtUp,
        () if read <= 0.0 => Trend::Stalled,
        () if gain > noise => Trend::CatchingUp,
        () if lag <= read * USUAL_LAG_S => Trend::KeepingUp,
        () if gain < -noise => Trend::FallingBehind,
        () => Trend::NotCatchingUp,
    }
}

/// `1200`, `3.5`, `0.02`.
fn figure(rate: f64) -> String {
    let places = if rate == 0.0 || rate >= 10.0 { 0 } else { 1 + usize::from(rate < 1.0) };
    format!("{rate:.places$}")
}

impl fmt::Display for Pace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (read, written) = (self.read_per_second, self.written_per_second);
        let seconds = |seconds: i64| duration(seconds.saturating_mul(1000));
        let span = seconds(self.measured_seconds);
        write!(
            f,
            "reads {} records/s while {} are written, over {span}",
            figure(read),
            figure(written)
        )?;
        match self.trend {
            None => Ok(()),
            Some(Trend::CaughtUp) => f.write_str(": it has caught up"),
            Some(Trend::KeepingUp) => f.write_str(": it keeps up"),
            Some(Trend::CatchingUp) => {
                let left = seconds(self.catch_up_seconds.unwrap_or(0));
                write!(f, ": it will have caught up in about {left}")
            }
            Some(Trend::NotCatchingUp) => f.write_str(": it is not catching up"),
            Some(Trend::FallingBehind) => {
                write!(f, ": it is falling behind by {} records/s", figure(written - read))
            }
            Some(Trend::Stalled) => f.write_str(": it is stalled"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rates_and_the_lag_give_the_trend() {
        // Offsets read and written in a minute, in each of two topics.
        for (lag, read, written, end) in [
            (Some(0), 0, 0, "reads 0 records/s while 0 are written, over 1 min: it has caught up"),
            (Some(9_000), 3_000, 1_500, "caught up in about 3 min"),
            (Some(1), 3_000, 0, "caught up in about 1 s"),
            (Some(900), 3_000, 3_300, "it keeps up"),
            (Some(9_000), 3_100, 3_000, "it is not catching up"),
            (
                Some(9_000),
                15,
                120,
                "0.50 records/s while 4.0 are written, over 1 min: it is falling \
                                    behind by 3.5 records/s",
            ),
            (Some(1), 0, 0, "it is stalled"),
            (Some(i64::MAX), 1, 0, " h"),
            (None, 3_000, 0, "reads 100 records/s while 0 are written, over 1 min"),
        ] {
            let topic = TopicPace { topic: "t".into(), duration_ms: 60_000, read, written };
            let text = Pace::new(&[topic.clone(), topic], lag).to_string();
            assert!(text.ends_with(end), "{text}");
        }
    }
}
