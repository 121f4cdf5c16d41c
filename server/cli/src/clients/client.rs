//! One client, summed over the brokers that have seen it.

use std::collections::{BTreeMap, BTreeSet};

use corelog_metrics::clients::{ClientKind, add_counts, weight};
use corelog_wire::messages::clients::{ClientCounts, ClientRow};
use serde::Serialize;

use super::habits::{self, Habit};
use super::window::Window;

/// Times are milliseconds since 1970.
#[derive(Debug, Default, Serialize)]
pub(super) struct Client {
    pub(super) principal: String,
    pub(super) client_id: String,
    pub(super) address: String,
    /// Null if the client does not tell.
    pub(super) library: Option<String>,
    pub(super) version: Option<String>,
    kind: &'static str,
    brokers: Vec<i32>,
    pub(super) open_connections: i64,
    pub(super) last_seen_ms: i64,
    #[serde(flatten)]
    pub(super) flow: Flow,
    pub(super) requests_per_second: f64,
    pub(super) connections_per_second: f64,
    commits_per_second: f64,
    /// These three are of the last five to ten minutes.
    batch_bytes: Option<i64>,
    pub(super) errors: i64,
    pub(super) throttled_ms: i64,
    pub(super) last_error: Option<LastError>,
    /// The busiest first.
    pub(super) topics: Vec<Topic>,
    /// Whether a broker has listed only the busiest.
    pub(super) has_more_topics: bool,
    pub(super) groups: BTreeSet<String>,
    pub(super) habits: Vec<Habit>,
    /// The brokers' work for it per second, over the time of the other rates.
    #[serde(skip)]
    pub(super) load: f64,
    /// Their work in the last five to ten minutes.
    #[serde(skip)]
    pub(super) weight: u64,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Flow {
    pub(super) bytes_in_per_second: f64,
    pub(super) bytes_out_per_second: f64,
    pub(super) records_in_per_second: f64,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Topic {
    pub(super) name: String,
    pub(super) last_write_ms: Option<i64>,
    pub(super) last_read_ms: Option<i64>,
    #[serde(flatten)]
    pub(super) flow: Flow,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct LastError {
    pub(super) time_ms: i64,
    pub(super) name: &'static str,
}

impl Flow {
    pub(super) fn bytes(&self) -> f64 {
        self.bytes_in_per_second + self.bytes_out_per_second
    }

    fn add(&mut self, [bytes_in, bytes_out, records_in]: [f64; 3]) {
        self.bytes_in_per_second += bytes_in;
        self.bytes_out_per_second += bytes_out;
        self.records_in_per_second += records_in;
    }
}

fn time(now_ms: i64, ms_ago: i64) -> Option<i64> {
    (ms_ago >= 0).then(|| now_ms - ms_ago)
}

/// Each client once, from the rows of each broker.
pub(super) fn merge<'a>(
    rows: impl Iterator<Item = (i32, &'a ClientRow)>,
    now_ms: i64,
) -> Vec<Client> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for (broker, row) in rows {
        let key = (&row.client_id, &row.principal, &row.address, &row.software, row.kind);
        all.entry(key).or_default().push((broker, row));
    }
    all.values().map(|rows| Client::sum(rows, now_ms)).collect()
}

impl Client {
    fn named(row: &ClientRow) -> Client {
        let (library, version) = match row.software.split_once(' ') {
            Some((library, version)) => (Some(library), Some(version)),
            None => (Some(&*row.software).filter(|cut| !cut.is_empty()), None),
        };
        Client {
            principal: row.principal.to_string(),
            client_id: row.client_id.to_string(),
            address: row.address.to_string(),
            library: library.map(str::to_owned),
            version: version.map(str::to_owned),
            kind: match row.kind {
                kind if kind == ClientKind::Application as i8 => "application",
                kind if kind == ClientKind::Service as i8 => "service",
                _ => "node",
            },
            ..Client::default()
        }
    }

    fn sum(rows: &[(i32, &ClientRow)], now_ms: i64) -> Client {
        let (mut client, mut recent) = (Client::named(rows[0].1), ClientCounts::default());
        let window = Window::of(rows);
        for &(broker, row) in rows {
            let rate = |count: i64| window.rate(row, count);
            let current = &row.current;
            add_counts(&mut recent, &row.recent);
            client.brokers.push(broker);
            client.open_connections = client.open_connections.saturating_add(row.open_connections);
            client.last_seen_ms = client.last_seen_ms.max(time(now_ms, row.idle_ms).unwrap_or(0));
            client.flow.add([current.bytes_in, current.bytes_out, current.records_in].map(rate));
            client.load += rate(weight(current).cast_signed());
            client.requests_per_second += rate(current.requests);
            client.connections_per_second += rate(current.connections);
            client.commits_per_second += rate(current.commits);
            let error = |time_ms| LastError { time_ms, name: row.last_error.name() };
            client.last_error =
                client.last_error.max(time(now_ms, row.last_error_ms_ago).map(error));
            client.has_more_topics |= row.unlisted_topics > 0;
            client.groups.extend(row.groups.iter().map(ToString::to_string));
        }
        // The user of a service or of a node cannot change how it talks to the brokers.
        let is_application = rows[0].1.kind == ClientKind::Application as i8;
        Client {
            batch_bytes: recent.bytes_in.checked_div(recent.batches_in),
            errors: recent.errors,
            throttled_ms: recent.throttled_ms,
            topics: topics(rows, window, now_ms),
            habits: if is_application { habits::find(&recent) } else { Vec::new() },
            weight: weight(&recent),
            ..client
        }
    }
}

/// Those that it has written to or read. A commit alone is neither.
fn topics(rows: &[(i32, &ClientRow)], window: Window, now_ms: i64) -> Vec<Topic> {
    let mut all = BTreeMap::new();
    for (_, row) in rows {
        for used in row.topics.iter().filter(|used| used.write_ms_ago.max(used.read_ms_ago) >= 0) {
            let new = || Topic { name: used.name.to_string(), ..Topic::default() };
            let topic = all.entry(&used.name).or_insert_with(new);
            topic.last_write_ms = topic.last_write_ms.max(time(now_ms, used.write_ms_ago));
            topic.last_read_ms = topic.last_read_ms.max(time(now_ms, used.read_ms_ago));
            let counts = [used.bytes_in, used.bytes_out, used.records_in];
            topic.flow.add(counts.map(|count| window.rate(row, count)));
        }
    }
    let mut all = Vec::from_iter(all.into_values());
    all.sort_by(|one, other| other.flow.bytes().total_cmp(&one.flow.bytes()));
    all
}
