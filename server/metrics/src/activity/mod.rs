//! A broker's recent activity: its last hour, its lagging groups, and its current rates.
//!
//! The recorder's thread writes it (`collect::Recorder`), and requests of clients read it.

mod history;
mod rates;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use corelog_core::acl::ResourceType;
use corelog_core::metadata::record::BrokerId;
use corelog_wire::messages::activity::{
    ActivityQuery, ActivitySample, BrokerActivity, LaggingGroup,
};
use tokio::sync::{Notify, watch};

use history::History;
pub(crate) use history::PERIOD_MS;
pub use rates::Measured;

/// Lagging groups in a response.
const LISTED_GROUPS: usize = 100;

/// Bytes of memory for a response, apart from its topics: the samples, groups and partitions.
pub const RESPONSE_BYTES: u64 = 2 << 20;

/// Topics in a response, whatever the query says.
const MOST_TOPICS: usize = 100_000;

/// Counts since the start of the broker.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Lifetime {
    pub(crate) uptime_ms: i64,
    pub(crate) damaged_batches: i64,
    pub(crate) repairs: i64,
    pub(crate) skipped_ranges: i64,
}

/// The result of a survey of logs and groups.
#[derive(Clone, Debug, Default)]
pub(crate) struct Backlog {
    pub(crate) log_bytes: i64,
    pub(crate) records: i64,
    /// The largest lag in time, or -1.
    pub(crate) lag_ms: i64,
    /// The furthest behind first.
    pub(crate) groups: Vec<LaggingGroup>,
    pub(crate) is_complete: bool,
    /// Whether `records` and `lag_ms` are lower bounds, although all was answered.
    pub(crate) is_lag_partial: bool,
    pub(crate) is_age_partial: bool,
    /// The leaders of the groups' partitions at the time of the survey.
    pub(crate) coordinators: Vec<BrokerId>,
    /// Whether groups have moved between brokers since.
    pub(crate) is_outdated: bool,
}

#[derive(Default)]
struct Recorded {
    history: History,
    lifetime: Lifetime,
    backlog: Option<Arc<Backlog>>,
}

/// Shared by the recorder and the shards. No method waits for a shard or a disk.
#[derive(Default)]
pub struct Activity {
    recorded: Mutex<Recorded>,
    /// `None` unless the rates are being measured.
    rates: watch::Sender<Option<Arc<Measured>>>,
    has_recorder: AtomicBool,
    /// Whether a client has asked for anything, and for rates, since the recorder last looked.
    is_watched: AtomicBool,
    wants_rates: AtomicBool,
    demand: Notify,
}

/// The number of topics that a query asks for.
pub fn listed_topics(query: &ActivityQuery) -> usize {
    usize::try_from(query.max_topics).unwrap_or(0).min(MOST_TOPICS)
}

/// A count as the protocol has it.
#[must_use]
pub fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

impl Activity {
    /// Somebody looks, so the lag is surveyed more often for a while.
    pub fn watch(&self) {
        self.is_watched.store(true, Ordering::Relaxed);
    }

    /// Notes the query, and returns the latest rates if the query includes them. The first
    /// measurement may take a second. Runs on any executor.
    pub async fn rates(&self, query: &ActivityQuery) -> Option<Arc<Measured>> {
        self.watch();
        if !query.include_rates || !self.has_recorder.load(Ordering::Relaxed) {
            return None;
        }
        self.wants_rates.store(true, Ordering::SeqCst);
        self.demand.notify_one();
        let mut rates = self.rates.subscribe();
        let is_ready = |rates: &Option<Arc<Measured>>| rates.is_some() || !query.awaits_rates;
        rates.wait_for(is_ready).await.ok()?.clone()
    }

    /// The response to a query, with the topics and groups that `may_describe` allows. Its time
    /// grows with the number of active partitions, so it is not for a shard's thread.
    pub fn report(
        &self,
        query: &ActivityQuery,
        rates: Option<&Measured>,
        may_describe: impl Fn(ResourceType, &str) -> bool,
    ) -> BrokerActivity {
        let (samples, lifetime, backlog) = {
            let recorded = self.recorded();
            (recorded.history.since(query.since_ms), recorded.lifetime, recorded.backlog.clone())
        };
        let groups = backlog.iter().flat_map(|backlog| &backlog.groups);
        let groups = groups.filter(|group| may_describe(ResourceType::Group, &group.name));
        let is_visible = |topic: &str| may_describe(ResourceType::Topic, topic);
        BrokerActivity {
            uptime_ms: lifetime.uptime_ms,
            damaged_batches: lifetime.damaged_batches,
            repairs: lifetime.repairs,
            skipped_ranges: lifetime.skipped_ranges,
            samples,
            groups: groups.take(LISTED_GROUPS).cloned().collect(),
            is_lag_complete: backlog.as_ref().is_some_and(|backlog| backlog.is_complete),
            rates: rates.and_then(|rates| rates.report(query, &is_visible)),
        }
    }

    fn recorded(&self) -> MutexGuard<'_, Recorded> {
        self.recorded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A recorder runs from now on, so a query may wait for its rates.
    pub(crate) fn attach(&self) {
        assert!(!self.has_recorder.swap(true, Ordering::Relaxed), "a broker has one recorder");
    }

    /// Adds a sample, with the lag and the size of the latest survey.
    pub(crate) fn record(&self, mut sample: ActivitySample, lifetime: Lifetime) {
        let mut recorded = self.recorded();
        if let Some(backlog) = &recorded.backlog {
            // A partial sum would show the lag falling during an outage.
            if backlog.is_complete {
                (sample.lag_records, sample.lag_ms) = (backlog.records, backlog.lag_ms);
                sample.is_lag_partial = backlog.is_lag_partial;
                sample.is_age_partial = backlog.is_age_partial;
            }
            sample.log_bytes = backlog.log_bytes;
        }
        recorded.history.push(sample);
        recorded.lifetime = lifetime;
    }

    /// Withdraws the lag of the latest survey if groups have moved since. Brokers survey at
    /// different times, so a sum over them would count those groups twice or not at all.
    pub(crate) fn check_backlog(&self, coordinators: &[BrokerId]) {
        if let Some(backlog) = &mut self.recorded().backlog
            && backlog.coordinators != coordinators
        {
            let backlog = Arc::make_mut(backlog);
            (backlog.is_complete, backlog.is_outdated) = (false, true);
        }
    }

    /// Whether the lag was withdrawn, so that the next survey should not wait.
    pub(crate) fn is_backlog_outdated(&self) -> bool {
        self.recorded().backlog.as_ref().is_some_and(|backlog| backlog.is_outdated)
    }

    /// `None` after a survey that has failed.
    pub(crate) fn set_backlog(&self, backlog: Option<Backlog>) {
        self.recorded().backlog = backlog.map(Arc::new);
    }

    /// `None` when the measuring ends.
    pub(crate) fn set_rates(&self, rates: Option<Measured>) {
        self.rates.send_replace(rates.map(Arc::new));
    }

    /// Whether there was a query since the last call.
    pub(crate) fn take_watched(&self) -> bool {
        self.is_watched.swap(false, Ordering::Relaxed)
    }

    /// Whether there was a query for rates since the last call.
    pub(crate) fn take_demand(&self) -> bool {
        self.wants_rates.swap(false, Ordering::SeqCst)
    }

    /// Waits for a query for rates.
    pub(crate) async fn demand(&self) {
        while !self.wants_rates.load(Ordering::SeqCst) {
            self.demand.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn only_a_query_for_rates_starts_their_measuring() {
        let activity = Activity::default();
        let query = |include_rates, awaits_rates| ActivityQuery {
            include_rates,
            awaits_rates,
            ..ActivityQuery::default()
        };
        let has_rates = |query| activity.rates(&query).now_or_never().map(|rates| rates.is_some());
        assert_eq!(has_rates(query(true, true)), Some(false), "no recorder would end the wait");
        activity.attach();
        assert_eq!(has_rates(query(false, true)), Some(false));
        assert!(activity.take_watched() && !activity.take_demand());
        assert_eq!(has_rates(query(true, false)), Some(false));
        assert_eq!(has_rates(query(true, true)), None);
        assert!(activity.demand().now_or_never().is_some() && activity.take_demand());
        assert!(activity.demand().now_or_never().is_none());
        activity.set_rates(Some(Measured::default()));
        assert_eq!(has_rates(query(true, true)), Some(true));
    }

    #[test]
    fn a_hidden_group_counts_but_is_not_named() {
        let activity = Activity::default();
        let group = |name: &str| LaggingGroup { name: name.into(), ..LaggingGroup::default() };
        let groups = vec![group("hidden"), group("shown")];
        activity.set_backlog(Some(Backlog {
            records: 7,
            groups,
            is_complete: true,
            ..Backlog::default()
        }));
        let sample = ActivitySample { time_ms: PERIOD_MS, ..ActivitySample::default() };
        activity.record(sample, Lifetime::default());
        let report = activity.report(&ActivityQuery::default(), None, |_, name| name == "shown");
        assert_eq!((report.groups, report.samples[0].lag_records), (vec![group("shown")], 7));
    }

    #[test]
    fn an_incomplete_or_outdated_survey_leaves_a_gap_in_the_lag() {
        for (is_complete, coordinator, expected) in [(true, 1, 7), (false, 1, -1), (true, 2, -1)] {
            let activity = Activity::default();
            let coordinators = vec![BrokerId(1)];
            let backlog = Backlog { records: 7, is_complete, coordinators, ..Backlog::default() };
            activity.set_backlog(Some(backlog));
            activity.check_backlog(&[BrokerId(coordinator)]);
            assert_eq!(activity.is_backlog_outdated(), coordinator != 1);
            let sample = ActivitySample { time_ms: PERIOD_MS, ..ActivitySample::default() };
            activity.record(sample, Lifetime::default());
            let report = activity.report(&ActivityQuery::default(), None, |_, _| true);
            assert_eq!(report.samples[0].lag_records, expected);
        }
    }
}
