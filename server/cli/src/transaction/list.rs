//! `corelog transaction list`

use std::collections::BTreeMap;
use std::fmt;

use clap::Args;
use corelog_wire::messages::list_transactions::{ListTransactionsRequest, TransactionState};
use serde::Serialize;

use super::details::{self, DetailedList};
use crate::bulk::Brokers;
use crate::client::{ClientArguments, Connection, connect};
use crate::failure::{Failure, check};
use crate::output::{Table, print};
use corelog_config::setting::Unit;
use corelog_config::units;

/// The first version that knows how old transactions are, and the first that knows patterns.
const DURATION_FROM: i16 = 1;
const PATTERN_FROM: i16 = 2;

/// Kafka's names.
const STATES: [&str; 6] =
    ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"];

#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// Only in these states; Ongoing is what is open
    #[arg(
        long = "state",
        value_name = "STATE,...",
        value_delimiter = ',',
        ignore_case = true,
        value_parser = STATES
    )]
    states: Vec<String>,
    /// Only transactions that began longer ago, such as 10m
    #[arg(long, value_name = "TIME", value_parser = milliseconds)]
    longer_than: Option<i64>,
    /// Only of the producer with this number
    #[arg(long, value_name = "ID")]
    producer: Option<i64>,
    /// Only ids that match this regular expression
    #[arg(long, value_name = "REGEX")]
    pattern: Option<String>,
    /// Add what `describe` shows, and mark transactions that are open for longer than their timeout
    #[arg(long)]
    details: bool,
    #[command(flatten)]
    client: ClientArguments,
}

pub(crate) fn milliseconds(text: &str) -> Result<i64, String> {
    let parsed = units::parse(text, Unit::Millis).filter(|time| *time >= 0);
    parsed.ok_or_else(|| format!("not {}", Unit::Millis.written()))
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct TransactionList {
    transactions: Vec<TransactionListing>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct TransactionListing {
    id: String,
    state: String,
    producer_id: i64,
}

pub(super) fn run(arguments: &ListArguments) -> Result<(), Failure> {
    let mut cluster = connect(&arguments.client.bootstrap)?;
    let list = |broker: &mut Connection, node: i32| -> Result<Vec<TransactionState>, Failure> {
        let request = request(broker.version::<ListTransactionsRequest>()?, arguments)?;
        ask(broker, node, &request)
    };
    if arguments.details {
        let mut brokers = Brokers::new(&mut cluster)?;
        let transactions = details::find(&mut brokers, list);
        return print(arguments.client.output, &DetailedList { transactions, gaps: brokers.gaps });
    }
    // By id: one whose coordinator moves meanwhile is told of by two brokers.
    let mut transactions = BTreeMap::new();
    for listed in cluster.ask_all(|cluster, node| list(cluster.broker(node)?, node))? {
        transactions.extend(
            listed.iter().map(|one| (one.transactional_id.clone(), TransactionListing::new(one))),
        );
    }
    let transactions = transactions.into_values().collect();
    print(arguments.client.output, &TransactionList { transactions })
}

pub(super) fn ask(
    broker: &mut Connection,
    node: i32,
    request: &ListTransactionsRequest,
) -> Result<Vec<TransactionState>, Failure> {
    let response = broker.call(request)?;
    check(response.error_code, None, || format!("transactions of broker {node}"))?;
    Ok(response.transaction_states)
}

fn request(version: i16, arguments: &ListArguments) -> Result<ListTransactionsRequest, Failure> {
    let ListArguments { states, longer_than, producer, pattern, .. } = arguments;
    if longer_than.is_some() && version < DURATION_FROM {
        return Err(Failure::NoFilter("--longer-than"));
    }
    if pattern.is_some() && version < PATTERN_FROM {
        return Err(Failure::NoFilter("--pattern"));
    }
    // To brokers upper and lower case are different.
    let named = |state: &String| {
        STATES.into_iter().find(|known| known.eq_ignore_ascii_case(state)).unwrap_or(state).into()
    };
    Ok(ListTransactionsRequest {
        state_filters: states.iter().map(named).collect(),
        producer_id_filters: producer.iter().copied().collect(),
        duration_filter: longer_than.unwrap_or(-1),
        transactional_id_pattern: pattern.as_deref().map(Into::into),
    })
}

impl TransactionListing {
    fn new(transaction: &TransactionState) -> TransactionListing {
        TransactionListing {
            id: transaction.transactional_id.to_string(),
            state: transaction.transaction_state.to_string(),
            producer_id: transaction.producer_id,
        }
    }
}

impl fmt::Display for TransactionList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.transactions.is_empty() {
            return f.write_str("no transactions");
        }
        let mut rows = vec![["id", "state", "producer"].map(str::to_owned).to_vec()];
        rows.extend(
            self.transactions
                .iter()
                .map(|row| vec![row.id.clone(), row.state.clone(), row.producer_id.to_string()]),
        );
        Table(rows).fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;
    use corelog_wire::header::encode_request;

    #[derive(Debug, Parser)]
    struct CommandLine {
        #[command(flatten)]
        arguments: ListArguments,
    }

    fn arguments(words: &str) -> Result<ListArguments, clap::Error> {
        let line = CommandLine::try_parse_from(format!("corelog {words}").split_whitespace());
        line.map(|line| line.arguments)
    }

    #[test]
    fn transactions_are_listed() {
        let listed = TransactionState {
            transactional_id: "orders".into(),
            producer_id: 1000,
            transaction_state: "Ongoing".into(),
        };
        let list = TransactionList { transactions: vec![TransactionListing::new(&listed)] };
        assert_eq!(list.to_string(), "id      state    producer\norders  Ongoing  1000");
        assert_eq!(
            serde_json::to_string(&list).expect("serializes"),
            r#"{"transactions":[{"id":"orders","state":"Ongoing","producer_id":1000}]}"#
        );
        assert_eq!(TransactionList { transactions: Vec::new() }.to_string(), "no transactions");
    }

    #[test]
    fn a_filter_is_sent_or_refused_but_never_ignored() {
        for (words, from) in [
            ("", 0),
            ("--state ongoing,Empty", 0),
            ("--producer 1000", 0),
            ("--longer-than 10m", 1),
            ("--pattern a.*", 2),
        ] {
            let arguments = arguments(words).expect(words);
            for version in 0..=2 {
                let request = request(version, &arguments);
                assert_eq!(request.is_ok(), version >= from, "{words} {version}");
                if let Ok(request) = request {
                    assert!(encode_request(version, 0, None, &request).is_ok(), "{words}");
                }
            }
        }
        let words = "--state ongoing,Empty --producer 7 --longer-than 10m --pattern a";
        let expected = ListTransactionsRequest {
            state_filters: vec!["Ongoing".into(), "Empty".into()],
            producer_id_filters: vec![7],
            duration_filter: 600_000,
            transactional_id_pattern: Some("a".into()),
        };
        assert_eq!(request(2, &arguments(words).expect(words)).expect("new"), expected);
    }

    #[test]
    fn times_are_written_as_in_settings() {
        for (text, expected) in [("5", Some(5)), ("2h", Some(7_200_000)), ("-1", None), ("x", None)]
        {
            assert_eq!(milliseconds(text).ok(), expected, "{text}");
        }
        let told = arguments("--longer-than 5min").expect_err("no such suffix").to_string();
        assert!(told.contains("not a number of milliseconds, or a number with ms"), "{told}");
    }
}
