//! Records a broker's [`Activity`], in four loops of different cost.
//!
//! | Loop | Asks for | When |
//! |---|---|---|
//! | samples | the totals of each shard | every period |
//! | backlog | every log and group | less often the longer that takes, and while nobody watches |
//! | rates | every topic and log | while watched, less often if slow; always in a small cluster |
//! | usage | the metadata | every period |

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use corelog_core::id::Now;
use corelog_core::metadata::record::BrokerId;
use corelog_wire::api::ApiKey;
use corelog_wire::messages::activity::{ActivitySample, LaggingGroup};
use futures_util::future::join4;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::collector::Collector;
use super::disk;
use super::groups::Lag;
use super::rotation::Rotation;
use crate::activity::{Activity, Backlog, Lifetime, Measured, PERIOD_MS, signed};
use crate::histogram::Histogram;
use crate::label::is_shortened;
use crate::monitor::{Monitor, Question, Snapshot};
use crate::report::Problem;
use crate::traffic::{Counts, Traffic};

const PERIOD: Duration = Duration::from_millis(PERIOD_MS.unsigned_abs());

/// Between two looks at a broker that is starting.
const STARTING: Duration = Duration::from_millis(500);

/// The shortest measurement of rates. Without an earlier reading, the first query waits for it.
const FIRST_WINDOW: Duration = Duration::from_secs(1);

/// With no more partitions, the traffic is read in every period even while nobody asks.
const FEW_PARTITIONS: u64 = 1_000;

/// How long after the last query the broker counts as watched.
const WATCHED: Duration = Duration::from_secs(60);

/// Groups that a survey ranks.
pub const RANKED_GROUPS: usize = 1_000;

/// The most that the duration of an incomplete survey counts for. Such a survey may have waited
/// for a node that hangs, and samples repeat its lag until the next survey.
const PAUSE_AFTER_TIMEOUT: Duration = Duration::from_secs(30);

/// The pause after a survey that took so long: surveys take 1% of the time while somebody
/// watches, and 0.5% otherwise. Unwatched, it also grows with each incomplete survey in a row,
/// since a leader that denies this broker's requests logs every denial.
fn pause(took: Duration, is_watched: bool, incomplete: u32) -> Duration {
    let (factor, least) = match is_watched {
        true => (100, PERIOD),
        false => (200, (3 * PERIOD).saturating_mul(incomplete.max(1))),
    };
    let most = if incomplete > 0 { PAUSE_AFTER_TIMEOUT } else { Duration::MAX };
    took.saturating_mul(factor).min(most).max(least).min(Duration::from_secs(300))
}

/// The sums of all shards at one moment.
struct Reading {
    now: Now,
    counts: Counts,
    produce: Histogram,
    lifetime: Lifetime,
}

impl Reading {
    fn of(shards: &[Snapshot]) -> Reading {
        let now = shards[0].now;
        let (mut counts, mut produce) = (Counts::default(), Histogram::default());
        let mut lifetime =
            Lifetime { uptime_ms: signed(now.instant.0 / 1_000), ..Lifetime::default() };
        for Snapshot { totals, .. } in shards {
            counts.add(&totals.counts);
            if let Some(durations) = totals.durations.get(&ApiKey::Produce) {
                produce.combine(durations, u64::saturating_add);
            }
            lifetime.damaged_batches += signed(totals.damaged_batches);
            lifetime.repairs += signed(totals.repairs);
            lifetime.skipped_ranges += signed(totals.skips);
        }
        Reading { now, counts, produce, lifetime }
    }

    fn sample_since(&self, earlier: &Reading) -> ActivitySample {
        let added =
            |of: fn(&Counts) -> u64| signed(of(&self.counts).saturating_sub(of(&earlier.counts)));
        let mut produce = self.produce;
        produce.combine(&earlier.produce, u64::saturating_sub);
        ActivitySample {
            time_ms: self.now.wall.0,
            duration_ms: self.lifetime.uptime_ms - earlier.lifetime.uptime_ms,
            bytes_in: added(|counts| counts.bytes_in),
            bytes_out: added(|counts| counts.bytes_out),
            records_in: added(|counts| counts.records_in),
            produce_p50_us: produce.estimate_us(50).map_or(-1, signed),
            produce_p99_us: produce.estimate_us(99).map_or(-1, signed),
            ..ActivitySample::default()
        }
    }
}

/// The wait for the next multiple of the period that is at least half a period away.
fn until_next_sample(wall_ms: i64) -> Duration {
    let wait = PERIOD_MS * 3 / 2 - (wall_ms + PERIOD_MS / 2).rem_euclid(PERIOD_MS);
    Duration::from_millis(wait.unsigned_abs())
}

/// Fills the [`Activity`] of a monitor.
pub struct Recorder {
    monitor: Arc<Monitor>,
    collector: Collector,
}

impl Recorder {
    /// The collector should list [`RANKED_GROUPS`]. From now on, queries wait for [`Self::run`].
    pub fn new(monitor: Arc<Monitor>, collector: Collector) -> Recorder {
        monitor.activity.attach();
        Recorder { monitor, collector }
    }

    /// Never returns. Needs tokio's timers, and in a cluster its sockets.
    pub async fn run(&self) {
        while self.monitor.shards().is_err() {
            sleep(STARTING).await;
        }
        let (backlog, rates) = (Box::pin(self.survey_backlog()), Box::pin(self.measure_rates()));
        join4(self.sample(), backlog, rates, self.record_usage()).await;
    }

    fn activity(&self) -> &Activity {
        &self.monitor.activity
    }

    /// A shard that does not answer leaves a gap, which the next sample covers.
    async fn sample(&self) {
        let identity = self.monitor.identity().expect("the broker has started");
        let directories: Arc<[PathBuf]> =
            identity.directories.iter().map(|directory| directory.path.clone()).collect();
        let mut earlier: Option<Reading> = None;
        loop {
            let space = disk::total_space(directories.clone()).await;
            let Ok(reading) = self.read().await else {
                sleep(PERIOD).await;
                continue;
            };
            if let Some(earlier) = &earlier {
                let sample = ActivitySample {
                    disk_free_bytes: space.map_or(-1, |space| signed(space.free_bytes)),
                    disk_total_bytes: space.map_or(-1, |space| signed(space.total_bytes)),
                    ..reading.sample_since(earlier)
                };
                self.activity().record(sample, reading.lifetime);
            }
            let wait = until_next_sample(reading.now.wall.0);
            earlier = Some(reading);
            sleep(wait).await;
        }
    }

    async fn record_usage(&self) {
        loop {
            if self.monitor.image().await.is_some_and(|image| self.monitor.usage.update(&image)) {
                let monitor = self.monitor.clone();
                drop(spawn_blocking(move || monitor.usage.save()).await);
            }
            sleep(PERIOD).await;
        }
    }

    async fn read(&self) -> Result<Reading, Problem> {
        let snapshots = self.monitor.shards()?.snapshots().await?;
        self.activity().check_backlog(&self.collector.coordinators(&snapshots[0].image));
        Ok(Reading::of(&snapshots))
    }

    /// The result of a survey, and its duration by the clock of shard 0.
    async fn timed<T>(
        &self,
        survey: impl Future<Output = Result<T, Problem>>,
    ) -> Result<(T, Duration), Problem> {
        let shards = self.monitor.shards()?;
        let began = shards.instant().await?;
        let found = survey.await?;
        Ok((found, Duration::from_micros(shards.instant().await?.0.saturating_sub(began.0))))
    }

    async fn survey_backlog(&self) {
        // The first survey precedes the second sample.
        sleep(PERIOD / 2).await;
        let (mut unwatched, mut incomplete) = (WATCHED, 0_u32);
        let mut rotation = Rotation::default();
        loop {
            let mut found = self.timed(Box::pin(self.collector.backlog(&mut rotation))).await.ok();
            if let Some(((lag, ..), _)) = &mut found
                && let Ok(shards) = self.monitor.shards()
                && let Ok(now) = shards.instant().await
            {
                let positions = std::mem::take(&mut lag.positions);
                self.monitor.paces.add(positions, lag.is_complete, now);
            }
            let took = found.as_ref().map_or(Duration::ZERO, |(_, took)| *took);
            let is_complete = found.as_ref().is_some_and(|((lag, ..), _)| lag.is_complete);
            incomplete = if is_complete { 0 } else { incomplete.saturating_add(1) };
            self.activity().set_backlog(found.map(|(survey, _)| backlog(survey)));
            let mut waited = Duration::ZERO;
            while waited < pause(took, unwatched < WATCHED, incomplete)
                && !self.activity().is_backlog_outdated()
            {
                sleep(PERIOD).await;
                waited += PERIOD;
                let is_watched = self.activity().take_watched();
                unwatched = if is_watched { Duration::ZERO } else { unwatched + PERIOD };
            }
        }
    }

    /// The traffic, if it is cheap to read.
    async fn small_traffic(&self) -> Option<Traffic> {
        let image = self.monitor.shards().ok()?.ask(0, Question::Image).await.ok()?;
        if image.partition_count() > FEW_PARTITIONS {
            return None;
        }
        self.collector.traffic().await.ok()
    }

    async fn measure_rates(&self) {
        loop {
            let pauses = [FIRST_WINDOW, PERIOD.saturating_sub(FIRST_WINDOW)];
            let kept = read_until_demand(self.activity(), pauses, || self.small_traffic()).await;
            let (mut earlier, mut wait) = match kept {
                Some(kept) => (Some(kept), Duration::ZERO),
                None => (self.collector.traffic().await.ok(), FIRST_WINDOW),
            };
            let mut unwatched = Duration::ZERO;
            while unwatched < WATCHED {
                sleep(wait).await;
                let is_watched = self.activity().take_demand();
                unwatched = if is_watched { Duration::ZERO } else { unwatched + wait };
                let (now, took) = self.timed(self.collector.traffic()).await.ok().unzip();
                let traffic = now.clone().zip(earlier).map(|(now, earlier)| now.since(&earlier));
                // A failure is published too, since queries may wait for a result.
                self.activity().set_rates(Some(traffic.map(Measured::of).unwrap_or_default()));
                (earlier, wait) = (now, pause(took.unwrap_or_default(), true, 0));
            }
            self.activity().set_rates(None);
        }
    }
}

/// Reads, and takes both pauses, until a query wants rates. Returns the latest reading that is
/// older than the first pause.
async fn read_until_demand<T, F: Future<Output = Option<T>>>(
    activity: &Activity,
    [ripening, rest]: [Duration; 2],
    read: impl Fn() -> F,
) -> Option<T> {
    let mut ripe = None;
    loop {
        let fresh = read().await;
        if timeout(ripening, activity.demand()).await.is_ok() {
            return ripe;
        }
        ripe = fresh;
        if timeout(rest, activity.demand()).await.is_ok() {
            return ripe;
        }
    }
}

fn backlog((lag, log_bytes, coordinators): (Lag, u64, Vec<BrokerId>)) -> Backlog {
    let lag_ms = |seconds: Option<f64>| seconds.map_or(-1, |seconds| (seconds * 1e3) as i64);
    let behind = lag.groups.iter().filter(|group| group.records > 0);
    // The ACLs of a group cannot be found by a shortened name.
    let groups = behind.filter(|group| !is_shortened(&group.group)).map(|group| LaggingGroup {
        name: group.group.as_str().into(),
        members: i32::try_from(group.members).unwrap_or(i32::MAX),
        records: signed(group.records),
        lag_ms: lag_ms(group.seconds),
        is_lag_partial: group.is_partial,
        is_age_partial: group.is_age_partial(),
    });
    let lacks_age = lag.partitions.iter().any(|partition| partition.seconds.is_none());
    Backlog {
        log_bytes: signed(log_bytes),
        records: signed(lag.records),
        lag_ms: lag.partitions.iter().map(|partition| lag_ms(partition.seconds)).max().unwrap_or(0),
        groups: groups.collect(),
        is_complete: lag.is_complete,
        is_lag_partial: lag.is_partial,
        is_age_partial: lag.is_partial || lacks_age || lag.omitted_partitions > 0,
        coordinators,
        is_outdated: false,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use corelog_wire::messages::activity::ActivityQuery;

    use super::*;

    #[test]
    fn the_first_query_gets_a_reading_that_is_old_enough() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        let runtime = runtime.expect("a runtime");
        // The reading during which the query comes, and the last one of a small cluster.
        for (asked, small, expected) in
            [(1, 9, None), (2, 9, Some(1)), (4, 9, Some(3)), (4, 2, None)]
        {
            let (activity, count) = (&Activity::default(), &Cell::new(0));
            activity.attach();
            let read = || async move {
                count.set(count.get() + 1);
                let include_rates = count.get() == asked;
                activity.rates(&ActivityQuery { include_rates, ..ActivityQuery::default() }).await;
                Some(count.get()).filter(|count| *count <= small)
            };
            let kept = runtime.block_on(read_until_demand(activity, [Duration::ZERO; 2], read));
            assert_eq!((kept, count.get()), (expected, asked));
        }
    }

    #[test]
    fn a_costly_survey_runs_less_often() {
        for (took_ms, is_watched, incomplete, seconds) in [
            (1, true, 9, 5),
            (1, false, 0, 15),
            (1, false, 4, 60),
            (1, false, u32::MAX, 300),
            (400, true, 0, 40),
            (400, false, 0, 80),
            (9_000, true, 0, 300),
            (3_000, true, 9, 30),
            (3_000, false, 1, 30),
        ] {
            let found = pause(Duration::from_millis(took_ms), is_watched, incomplete);
            assert_eq!(found.as_secs(), seconds);
        }
    }

    #[test]
    fn an_early_or_late_sample_is_followed_by_that_of_the_next_period() {
        for (wall_ms, wait_ms) in
            [(10_000, 5_000), (9_990, 5_010), (12_499, 2_501), (12_500, 7_500)]
        {
            assert_eq!(until_next_sample(wall_ms).as_millis(), wait_ms);
        }
    }
}
