//! `corelog top`

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, IsTerminal, Write};

use clap::Args;
use serde::Serialize;

use super::failure::Failure;
use super::http_client::WatchArguments;
use super::output::{OutputFormat, Table, size};
use super::rates::{Order, Owned, Rates, printable, ranked, table};
use corelog_metrics::traffic::{ShardTraffic, Traffic};

/// Moves a terminal's cursor to the top and erases the screen.
const CLEAR: &str = "\x1b[H\x1b[J";

/// Topics that are named for each shard.
const BUSIEST_TOPICS: usize = 3;

/// The headings of [`ShardRow::cells`].
const HEAD: [&str; 8] = [
    "busy",
    "connections",
    "core",
    "pinned",
    "partitions",
    "owned in/s",
    "owned out/s",
    "busiest topics",
];

#[derive(Debug, Args)]
pub(super) struct TopArguments {
    /// What comes first
    #[arg(long, value_enum, default_value_t = Order::Bytes)]
    sort: Order,
    /// How many clients and topics to show
    #[arg(long, value_name = "N", default_value_t = 10)]
    rows: usize,
    /// End after so many pages [default: never on a terminal, else 1]
    #[arg(short = 'n', long, value_name = "N", conflicts_with = "since_start")]
    count: Option<u64>,
    #[command(flatten)]
    watch: WatchArguments,
}

/// One page.
#[derive(Debug, Serialize)]
struct Top {
    seconds: f64,
    shards: Vec<ShardRow>,
    clients: Vec<Rates>,
    topics: Vec<Rates>,
}

#[derive(Debug, Serialize)]
pub(super) struct ShardRow {
    #[serde(flatten)]
    rates: Rates,
    /// The share of the time in which it ran and did not poll.
    busy: f64,
    connections: u64,
    /// Null if the broker does not report its cores and their partitions.
    core: Option<u16>,
    /// Whether a topic is pinned to the core.
    pinned: bool,
    partitions: u64,
    owned_bytes_in_per_second: f64,
    owned_bytes_out_per_second: f64,
    busiest_topics: Vec<String>,
}

impl ShardRow {
    pub(super) fn new(number: usize, shard: &ShardTraffic, seconds: f64) -> ShardRow {
        let (mut bytes_in, mut bytes_out) =
            (shard.unlisted.bytes_in as f64, shard.unlisted.bytes_out as f64);
        let mut topics = BTreeMap::<&str, f64>::new();
        for partition in Owned::of(shard) {
            bytes_in += partition.counts.bytes_in as f64;
            bytes_out += partition.counts.bytes_out as f64;
            *topics.entry(partition.topic).or_default() += partition.work;
        }
        let mut topics = Vec::from_iter(topics);
        topics.sort_by(|(_, one), (_, other)| other.total_cmp(one));
        topics.truncate(BUSIEST_TOPICS);
        ShardRow {
            rates: Rates::new(&number.to_string(), &shard.counts, seconds),
            busy: shard.load_seconds() / seconds,
            connections: shard.connections,
            core: shard.core,
            pinned: !shard.pinned_topics.is_empty(),
            partitions: shard.partitions,
            owned_bytes_in_per_second: bytes_in / seconds,
            owned_bytes_out_per_second: bytes_out / seconds,
            busiest_topics: topics.into_iter().map(|(name, _)| name.to_owned()).collect(),
        }
    }

    fn cells(&self) -> Vec<String> {
        let mut cells = vec![format!("{:.0}%", self.busy * 100.0), self.connections.to_string()];
        if let Some(core) = self.core {
            let topics: Vec<_> = self.busiest_topics.iter().map(|name| printable(name)).collect();
            cells.extend([
                core.to_string(),
                if self.pinned { "yes" } else { "no" }.to_owned(),
                self.partitions.to_string(),
                size(self.owned_bytes_in_per_second as i64),
                size(self.owned_bytes_out_per_second as i64),
                topics.join(","),
            ]);
        }
        cells.resize(HEAD.len(), "?".to_owned());
        cells
    }
}

pub(super) fn shard_table<'a>(all: impl Iterator<Item = &'a ShardRow> + Clone) -> Table {
    let mut shards = table("shard", all.clone().map(|shard| &shard.rates));
    shards.0[0].extend(HEAD.map(str::to_owned));
    for (row, shard) in shards.0[1..].iter_mut().zip(all) {
        row.extend(shard.cells());
    }
    shards
}

/// As JSON, each page is a line.
pub(super) fn run(arguments: &TopArguments) -> Result<(), Failure> {
    let TopArguments { sort, rows, count, watch } = arguments;
    let mut out = io::stdout();
    let is_live = out.is_terminal() && !watch.since_start;
    let mut last = None;
    for _ in 0..count.unwrap_or(if is_live { u64::MAX } else { 1 }) {
        let top = Top::new(&watch.measure(&mut last)?, *sort, *rows);
        let page = match watch.output {
            OutputFormat::Json => {
                super::escape::json(&serde_json::to_string(&top).map_err(io::Error::from)?)
            }
            OutputFormat::Text if is_live => format!("{CLEAR}{top}"),
            OutputFormat::Text => top.to_string(),
        };
        writeln!(out, "{page}")?;
    }
    Ok(())
}

impl Top {
    fn new(traffic: &Traffic, order: Order, rows: usize) -> Top {
        let seconds = traffic.seconds;
        let shards = traffic.shards.iter().enumerate();
        let shards = shards.map(|(number, shard)| ShardRow::new(number, shard, seconds));
        Top {
            seconds,
            shards: shards.collect(),
            clients: ranked(&traffic.clients, seconds, order, rows),
            topics: ranked(&traffic.topics, seconds, order, rows),
        }
    }
}

impl fmt::Display for Top {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shards = shard_table(self.shards.iter());
        let (clients, topics) = (table("client", &self.clients), table("topic", &self.topics));
        write!(f, "in the last {:.1} s\n\n{shards}\n\n{clients}\n\n{topics}", self.seconds)
    }
}
