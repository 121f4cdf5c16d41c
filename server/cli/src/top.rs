//! `corelog top`

use std::fmt;
use std::io::{self, IsTerminal, Write};

use clap::Args;
use serde::Serialize;

use super::failure::Failure;
use super::http_client::WatchArguments;
use super::output::OutputFormat;
use super::rates::{Order, Rates, ranked, table};
use corelog_metrics::traffic::Traffic;

/// Moves a terminal's cursor to the top and erases the screen.
const CLEAR: &str = "\x1b[H\x1b[J";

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
struct ShardRow {
    #[serde(flatten)]
    rates: Rates,
    /// The share of the time in which it ran.
    busy: f64,
    connections: u64,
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
            OutputFormat::Json => serde_json::to_string(&top).map_err(io::Error::from)?,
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
        let shards = traffic.shards.iter().enumerate().map(|(number, shard)| ShardRow {
            rates: Rates::new(&number.to_string(), &shard.counts, seconds),
            busy: shard.cpu_seconds / seconds,
            connections: shard.connections,
        });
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
        let mut shards = table("shard", self.shards.iter().map(|shard| &shard.rates));
        shards.0[0].extend(["busy", "connections"].map(str::to_owned));
        for (row, shard) in shards.0[1..].iter_mut().zip(&self.shards) {
            row.extend([format!("{:.0}%", shard.busy * 100.0), shard.connections.to_string()]);
        }
        let (clients, topics) = (table("client", &self.clients), table("topic", &self.topics));
        write!(f, "in the last {:.1} s\n\n{shards}\n\n{clients}\n\n{topics}", self.seconds)
    }
}
