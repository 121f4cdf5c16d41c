//! Traffic by the second, ranked: the tables of `top` and `status`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use clap::ValueEnum;
use serde::Serialize;

use super::output::{Table, size};
use corelog_metrics::traffic::{Counts, PartitionCounts, ShardTraffic};

/// What comes first.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Order {
    /// Most bytes, in and out
    Bytes,
    /// Most requests
    Requests,
    /// Smallest batches
    BatchSize,
    /// Most errors
    Errors,
}

/// Of a client id, a topic or a shard.
#[derive(Debug, Serialize)]
pub(super) struct Rates {
    pub(super) name: String,
    pub(super) bytes_in_per_second: f64,
    pub(super) bytes_out_per_second: f64,
    pub(super) records_in_per_second: f64,
    requests_per_second: f64,
    /// The mean of produced batches.
    batch_bytes: Option<u64>,
    /// In the whole time.
    errors: u64,
}

impl Rates {
    pub(super) fn new(name: &str, counts: &Counts, seconds: f64) -> Rates {
        Rates {
            name: name.to_owned(),
            bytes_in_per_second: counts.bytes_in as f64 / seconds,
            bytes_out_per_second: counts.bytes_out as f64 / seconds,
            records_in_per_second: counts.records_in as f64 / seconds,
            requests_per_second: counts.requests as f64 / seconds,
            batch_bytes: counts.batch_bytes(),
            errors: counts.errors(),
        }
    }
}

/// A partition with traffic, on its owner.
pub(super) struct Owned<'a> {
    pub(super) topic: &'a str,
    pub(super) index: u32,
    pub(super) counts: PartitionCounts,
    pub(super) work: f64,
}

impl Owned<'_> {
    /// Those of a shard.
    pub(super) fn of(shard: &ShardTraffic) -> Vec<Owned<'_>> {
        let mut all = Vec::new();
        for (topic, partitions) in &shard.owned {
            for (&index, &counts) in partitions.iter().filter(|(_, one)| one.operations > 0) {
                all.push(Owned { topic, index, counts, work: counts.work() });
            }
        }
        all
    }
}

/// The first of those that have done anything.
pub(super) fn ranked(
    all: &BTreeMap<String, Counts>,
    seconds: f64,
    order: Order,
    most: usize,
) -> Vec<Rates> {
    let mut active: Vec<_> = all.iter().filter(|(_, one)| **one != Counts::default()).collect();
    active.sort_by_key(|(_, counts)| {
        let first = match order {
            Order::Bytes => counts.bytes(),
            Order::Requests => counts.requests,
            Order::BatchSize => counts.batch_bytes().map_or(0, |bytes| u64::MAX - bytes),
            Order::Errors => counts.errors(),
        };
        Reverse((first, counts.requests))
    });
    active.into_iter().take(most).map(|(name, counts)| Rates::new(name, counts, seconds)).collect()
}

/// With `title` above the names.
pub(super) fn table<'a>(title: &str, all: impl IntoIterator<Item = &'a Rates>) -> Table {
    let head = [title, "in/s", "out/s", "records in/s", "requests/s", "batch", "errors"];
    let rows = all.into_iter().map(|rates| {
        vec![
            printable(&rates.name),
            size(rates.bytes_in_per_second as i64),
            size(rates.bytes_out_per_second as i64),
            format!("{:.1}", rates.records_in_per_second),
            format!("{:.1}", rates.requests_per_second),
            rates.batch_bytes.map_or("-".to_owned(), |bytes| size(bytes as i64)),
            rates.errors.to_string(),
        ]
    });
    Table([head.map(str::to_owned).to_vec()].into_iter().chain(rows).collect())
}

/// A name that a client has chosen, without anything that a terminal would obey.
pub(super) fn printable(name: &str) -> String {
    if name.is_empty() { "(none)".to_owned() } else { name.escape_debug().to_string() }
}
