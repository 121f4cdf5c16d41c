//! `corelog transaction describe`

use std::collections::BTreeMap;
use std::fmt;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, TransactionState,
};
use serde::Serialize;

use crate::bulk::for_each_name;
use crate::client::{ClientArguments, Cluster, Connection, connect};
use crate::clock;
use crate::failure::{Failure, check};
use crate::output::{Table, duration, partitions_words, print};

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Transactions {
    transactions: Vec<Transaction>,
}

/// The last transaction of an id.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Transaction {
    pub(super) id: String,
    pub(super) state: String,
    pub(super) producer_id: i64,
    pub(super) producer_epoch: i16,
    /// The coordinator aborts it when it takes longer.
    pub(super) timeout_ms: i32,
    /// Since it began; null when it has ended.
    open_ms: Option<i64>,
    /// Open for longer than its timeout: its coordinator has not been able to end it.
    pub(super) overdue: bool,
    /// Those that do not know yet how it has ended.
    pub(super) partitions: BTreeMap<String, Vec<i32>>,
}

pub(super) fn run(ids: &[String], client: &ClientArguments) -> Result<(), Failure> {
    let mut cluster = connect(&client.bootstrap)?;
    let transactions: Result<_, Failure> = ids.iter().map(|id| find(&mut cluster, id)).collect();
    print(client.output, &Transactions { transactions: transactions? })
}

/// Asks for the last transaction of an id.
///
/// # Errors
/// [`Failure::NoTransactionalId`]
pub(super) fn find(cluster: &mut Cluster, id: &str) -> Result<Transaction, Failure> {
    let request = |_| DescribeTransactionsRequest { transactional_ids: vec![id.into()] };
    let now = clock::now().0;
    cluster.ask_transaction_coordinator(id, request, |response| transaction(id, response, now))
}

/// The same for each of these ids, from their coordinator, in one request.
pub(super) fn find_all(
    broker: &mut Connection,
    ids: &[&str],
) -> Result<Vec<Result<Transaction, Failure>>, Failure> {
    let transactional_ids = ids.iter().map(|id| (*id).into()).collect();
    let now = clock::now().0;
    let states =
        broker.call(&DescribeTransactionsRequest { transactional_ids })?.transaction_states;
    let id_of = |state: &TransactionState| state.transactional_id.to_string();
    Ok(for_each_name(ids, states, id_of, |id, state| {
        let transaction_states = Vec::from_iter(state);
        let response = DescribeTransactionsResponse { transaction_states, ..Default::default() };
        transaction(id, response, now)
    }))
}

fn transaction(
    id: &str,
    response: DescribeTransactionsResponse,
    now: i64,
) -> Result<Transaction, Failure> {
    let what = || format!("transactional id `{id}`");
    let Some(found) = response.transaction_states.into_iter().next() else {
        return Err(Failure::NoAnswer { what: what() });
    };
    if found.error_code == ErrorCode::TransactionalIdNotFound {
        return Err(Failure::NoTransactionalId(id.to_owned()));
    }
    check(found.error_code, None, what)?;
    Ok(Transaction::new(found, now))
}

impl Transaction {
    fn new(found: TransactionState, now: i64) -> Transaction {
        let started = found.transaction_start_time_ms;
        let state = found.transaction_state.to_string();
        let is_open = started >= 0 && (state == "Ongoing" || state.starts_with("Prepare"));
        let mut partitions: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        for topic in found.topics {
            partitions.entry(topic.topic.to_string()).or_default().extend(topic.partitions);
        }
        partitions.values_mut().for_each(|partitions| partitions.sort_unstable());
        let open_ms = is_open.then(|| now.saturating_sub(started).max(0));
        Transaction {
            id: found.transactional_id.to_string(),
            state,
            producer_id: found.producer_id,
            producer_epoch: found.producer_epoch,
            timeout_ms: found.transaction_timeout_ms,
            open_ms,
            overdue: open_ms > Some(i64::from(found.transaction_timeout_ms)),
            partitions,
        }
    }

    fn words(&self) -> Vec<String> {
        vec![
            self.id.clone(),
            self.state.clone(),
            self.producer_id.to_string(),
            self.producer_epoch.to_string(),
            duration(self.timeout_ms.into()),
            self.open_ms.map_or_else(|| "-".to_owned(), duration),
            partitions_words(&self.partitions),
        ]
    }
}

pub(super) fn table(transactions: &[Transaction]) -> Table {
    let head = ["id", "state", "producer", "epoch", "timeout", "open for", "partitions"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    rows.extend(transactions.iter().map(Transaction::words));
    Table(rows)
}

impl fmt::Display for Transactions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        table(&self.transactions).fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_wire::messages::describe_transactions::TopicData;

    fn answer(state: TransactionState) -> Result<Transaction, Failure> {
        let transaction_states = vec![state];
        let response = DescribeTransactionsResponse { transaction_states, ..Default::default() };
        transaction("orders", response, 70_000)
    }

    fn state(name: &str) -> TransactionState {
        let topic = |topic: &str, partitions| TopicData { topic: topic.into(), partitions };
        TransactionState {
            transactional_id: "orders".into(),
            transaction_state: name.into(),
            transaction_timeout_ms: 60_000,
            transaction_start_time_ms: 5_000,
            producer_id: 1000,
            producer_epoch: 3,
            topics: vec![topic("u", vec![0]), topic("t", vec![2, 1])],
            ..Default::default()
        }
    }

    #[test]
    fn what_is_known_is_shown() {
        let ended = TransactionState { topics: Vec::new(), ..state("CompleteCommit") };
        let transactions = [state("Ongoing"), ended].map(|state| answer(state).expect("found"));
        let described = Transactions { transactions: transactions.into() };
        assert_eq!(
            described.to_string(),
            "id      state           producer  epoch  timeout  open for   partitions\n\
             orders  Ongoing         1000      3      1 min    1 min 5 s  t:1,2 u:0\n\
             orders  CompleteCommit  1000      3      1 min    -          -"
        );
        let json = serde_json::to_value(&described).expect("serializes");
        let (open, ended) = (&json["transactions"][0], &json["transactions"][1]);
        assert_eq!((&open["open_ms"], &open["timeout_ms"]), (&65_000.into(), &60_000.into()));
        assert_eq!(open["partitions"]["t"], serde_json::json!([1, 2]));
        assert_eq!(ended["open_ms"], serde_json::Value::Null);
    }

    #[test]
    fn only_what_is_open_beyond_its_timeout_is_overdue() {
        for (name, transaction_timeout_ms, overdue) in [
            ("Ongoing", 64_999, true),
            ("Ongoing", 65_000, false),
            ("PrepareAbort", 60_000, true),
            ("CompleteAbort", 60_000, false),
        ] {
            let found = answer(TransactionState { transaction_timeout_ms, ..state(name) });
            assert_eq!(found.expect("found").overdue, overdue, "{name} {transaction_timeout_ms}");
        }
    }

    #[test]
    fn refusals_say_what_to_do() {
        for (error_code, words) in [
            (ErrorCode::TransactionalIdNotFound, "`corelog transaction list` shows all there are"),
            (ErrorCode::TransactionalIdAuthorizationFailed, "transactional id `orders`: "),
        ] {
            let refused = answer(TransactionState { error_code, ..Default::default() });
            let text = refused.expect_err("refused").to_string();
            assert!(text.contains(words), "{text}");
        }
    }
}
