//! What is slow, and who is busiest.

use std::collections::BTreeMap;

use corelog_wire::api::ApiKey;
use serde::Serialize;

use crate::rates::{Order, Rates, ranked};
use corelog_metrics::histogram::Histogram;
use corelog_metrics::traffic::Traffic;

/// Rows of each table.
pub(super) const ROWS: usize = 5;

/// Requests that wait for other clients: their time says nothing of the broker.
const WAITING: [ApiKey; 3] = [ApiKey::Fetch, ApiKey::JoinGroup, ApiKey::SyncGroup];

/// What has happened in so many seconds.
#[derive(Debug, Serialize)]
pub(super) struct Activity {
    pub(super) seconds: f64,
    pub(super) total: Rates,
    pub(super) busiest_clients: Vec<Rates>,
    pub(super) slowest_requests: Vec<Latency>,
}

/// How long the requests of an API took.
#[derive(Debug, Serialize)]
pub(super) struct Latency {
    pub(super) api: String,
    pub(super) requests: u64,
    pub(super) mean_ms: f64,
    /// The bound of its bucket; `None` beyond the last.
    pub(super) p99_ms: Option<f64>,
}

impl Activity {
    pub(super) fn new(traffic: &Traffic) -> Activity {
        Activity {
            seconds: traffic.seconds,
            total: Rates::new("(all)", &traffic.total(), traffic.seconds),
            busiest_clients: ranked(&traffic.clients, traffic.seconds, Order::Bytes, ROWS),
            slowest_requests: latencies(traffic).into_iter().take(ROWS).collect(),
        }
    }
}

/// The slowest first.
pub(super) fn latencies(traffic: &Traffic) -> Vec<Latency> {
    let mut by_api: BTreeMap<&str, Histogram> = BTreeMap::new();
    for (api, histogram) in traffic.shards.iter().flat_map(|shard| &shard.durations) {
        if histogram.count() > 0 && WAITING.iter().all(|waiting| waiting.name() != api) {
            by_api.entry(api).or_default().combine(histogram, u64::saturating_add);
        }
    }
    let latency = |(api, histogram): (&str, Histogram)| Latency {
        api: api.to_owned(),
        requests: histogram.count(),
        mean_ms: histogram.sum_us as f64 / histogram.count() as f64 / 1e3,
        p99_ms: histogram.percentile_us(99).map(|us| us as f64 / 1e3),
    };
    let mut all: Vec<_> = by_api.into_iter().map(latency).collect();
    all.sort_by(|one, other| other.mean_ms.total_cmp(&one.mean_ms));
    all
}
