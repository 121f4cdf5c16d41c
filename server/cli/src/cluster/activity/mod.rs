//! `corelog cluster activity`: the last hour of each broker, and what it does now.

mod ask;
mod cores;
mod history;
mod page;
mod topics;

use clap::Args;
use corelog_wire::messages::activity::ActivityQuery;
use serde::Serialize;

use super::each_broker;
use crate::client::{ClientArguments, Connection};
use crate::failure::Failure;
use crate::output::print;
use page::Page;
pub(crate) use topics::topic_rates;

/// Topics that each broker lists at least. A topic that is spread over many brokers may be among
/// the busiest of the cluster, but of none of them.
const LEAST_TOPICS: u32 = 200;
const ROWS: u32 = 10;

#[derive(Debug, Args)]
pub(crate) struct ActivityArguments {
    /// Only the samples after this time, in milliseconds since 1970 [default: the last hour]
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(i64).range(0..))]
    since: Option<i64>,
    /// Leave out the samples
    #[arg(long, conflicts_with = "since")]
    no_history: bool,
    /// Leave out cores and topics, whose first measurement may take a second
    #[arg(long, conflicts_with = "topic")]
    no_rates: bool,
    /// List only this topic and its partitions
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// How many topics and groups to show
    #[arg(long, value_name = "N", default_value_t = ROWS)]
    rows: u32,
    #[command(flatten)]
    client: ClientArguments,
}

/// The last hour of the brokers that `node` knows, as the command prints it without flags.
pub(super) fn last_hour(node: &mut Connection) -> Result<impl Serialize + use<>, Failure> {
    let query = ActivityQuery {
        include_rates: true,
        awaits_rates: true,
        max_topics: LEAST_TOPICS.cast_signed(),
        ..ActivityQuery::default()
    };
    Ok(Page::new(&ask::all(node, &query)?, ROWS as usize, true))
}

pub(super) fn run(arguments: &ActivityArguments) -> Result<(), Failure> {
    let ActivityArguments { since, no_history, no_rates, topic, rows, client } = arguments;
    let mut node = each_broker::open_about(&client.bootstrap, topic.as_deref())?;
    let query = ActivityQuery {
        since_ms: if *no_history { i64::MAX } else { since.unwrap_or(0) },
        include_rates: !no_rates,
        awaits_rates: true,
        max_topics: i32::try_from(LEAST_TOPICS.max(*rows)).unwrap_or(i32::MAX),
        topic: topic.as_deref().map(Into::into),
    };
    let answers = ask::all(&mut node, &query)?;
    print(client.output, &Page::new(&answers, *rows as usize, topic.is_none()))
}
