//! `corelog transaction find-hanging`: transactions that are open in a partition, while no
//! coordinator knows of them (KIP-664). No timeout ends such a transaction.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use clap::Args;
use corelog_core::id::ProducerId;
use corelog_wire::messages::describe_producers::{DescribeProducersRequest, TopicRequest};
use corelog_wire::messages::list_transactions::ListTransactionsRequest;
use serde::Serialize;

use super::describe::Transaction;
use super::{details, list};
use crate::bulk::offsets::{self, End};
use crate::bulk::{self, Brokers, Gaps, PARTITIONS_PER_REQUEST, PartitionKey};
use crate::client::{ClientArguments, Topic, connect};
use crate::clock;
use crate::failure::Failure;
use crate::output::{Table, duration, print};

const WHAT: &str = "producers";

#[derive(Debug, Args)]
pub(crate) struct HangingArguments {
    /// Only transactions whose last record is older; at least the brokers'
    /// transaction.max.timeout.ms, unless you may describe every transactional id
    #[arg(long, value_name = "TIME", value_parser = list::milliseconds, default_value = "15m")]
    longer_than: i64,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Serialize)]
struct HangingList {
    transactions: Vec<Open>,
    #[serde(flatten)]
    gaps: Gaps,
}

/// A transaction as a partition knows it.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Open {
    topic: String,
    partition: i32,
    start_offset: i64,
    producer_id: i64,
    /// The age of its last record.
    idle_ms: i64,
}

/// By partition and start offset.
type OpenTransactions = BTreeMap<(PartitionKey, i64), Open>;

pub(super) fn run(arguments: &HangingArguments) -> Result<(), Failure> {
    let mut cluster = connect(&arguments.client.bootstrap)?;
    let topics = cluster.topics()?;
    let mut brokers = Brokers::new(&mut cluster)?;
    let latest = offsets::find(&mut brokers, &topics, bulk::all_partitions(&topics), End::Latest);
    let stable = offsets::find(&mut brokers, &topics, latest.keys().copied(), End::Stable);
    let held = stable.iter().filter(|(key, stable)| latest.get(*key) > Some(*stable));
    let mut open = open_in(&mut brokers, &topics, held.map(|(key, _)| *key).collect());
    open.retain(|_, one| one.idle_ms >= arguments.longer_than);
    // The source cluster coordinates mirrored transactions, and a seal aborts them.
    open.retain(|_, one| !ProducerId(one.producer_id).is_mirrored());
    if !open.is_empty() {
        keep_hanging(&mut brokers, &topics, &mut open);
    }
    let list = HangingList { transactions: open.into_values().collect(), gaps: brokers.gaps };
    print(arguments.client.output, &list)
}

/// Keeps the transactions that were open before and after the coordinators denied them.
fn keep_hanging(brokers: &mut Brokers<'_>, topics: &[Topic], open: &mut OpenTransactions) {
    let producers: BTreeSet<i64> = open.values().map(|one| one.producer_id).collect();
    let producer_id_filters = producers.into_iter().collect();
    let request =
        ListTransactionsRequest { producer_id_filters, duration_filter: -1, ..Default::default() };
    let known = details::find(brokers, |broker, node| list::ask(broker, node, &request));
    // A coordinator that has not answered, or whose partition has no leader, may know them all.
    if !brokers.gaps.is_empty() {
        brokers.gaps.add("hanging transactions", "they cannot be told while anything else is");
        return open.clear();
    }
    open.retain(|_, one| !known.iter().any(|transaction| one.belongs_to(transaction)));
    let still_open = open_in(brokers, topics, open.keys().map(|(key, _)| *key).collect());
    open.retain(|start, _| still_open.contains_key(start));
}

fn open_in(
    brokers: &mut Brokers<'_>,
    topics: &[Topic],
    partitions: BTreeSet<PartitionKey>,
) -> OpenTransactions {
    let mut answers = Vec::new();
    for (leader, led) in brokers.by_leader(WHAT, topics, partitions) {
        for some in led.chunks(PARTITIONS_PER_REQUEST) {
            let topic = |(topic, partition_indexes): (&Topic, Vec<i32>)| TopicRequest {
                name: topic.wire_name(),
                partition_indexes,
            };
            let topics = bulk::by_topic(topics, some).into_iter().map(topic).collect();
            let request = DescribeProducersRequest { topics };
            answers.extend(brokers.ask(leader, WHAT, |broker| Ok(broker.call(&request)?.topics)));
        }
    }
    let (mut found, now) = (OpenTransactions::new(), clock::now().0);
    for topic in answers.into_iter().flatten() {
        let Some(at) = bulk::position(topics, &topic.name) else { continue };
        for answer in topic.partitions {
            brokers.gaps.check(WHAT, answer.error_code);
            let producers = answer.active_producers.iter();
            for producer in producers.filter(|one| one.current_txn_start_offset >= 0) {
                let open = Open {
                    topic: topics[at].name.clone(),
                    partition: answer.partition_index,
                    start_offset: producer.current_txn_start_offset,
                    producer_id: producer.producer_id,
                    idle_ms: now.saturating_sub(producer.last_timestamp).max(0),
                };
                found.insert(((at, open.partition), open.start_offset), open);
            }
        }
    }
    found
}

impl Open {
    fn belongs_to(&self, transaction: &Transaction) -> bool {
        let partitions = transaction.partitions.get(&self.topic);
        transaction.producer_id == self.producer_id
            && partitions.is_some_and(|partitions| partitions.contains(&self.partition))
    }
}

impl fmt::Display for HangingList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.transactions.is_empty() {
            return write!(f, "no hanging transactions{}", self.gaps);
        }
        let head = ["topic", "partition", "start offset", "producer", "idle for"];
        let mut rows = vec![head.map(str::to_owned).to_vec()];
        rows.extend(self.transactions.iter().map(|one| {
            vec![
                one.topic.clone(),
                one.partition.to_string(),
                one.start_offset.to_string(),
                one.producer_id.to_string(),
                duration(one.idle_ms),
            ]
        }));
        write!(f, "{}{}", Table(rows), self.gaps)
    }
}
