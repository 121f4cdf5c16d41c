//! `corelog transaction list --details`: the last transaction of every id.

use std::collections::BTreeMap;
use std::fmt;

use corelog_wire::messages::list_transactions::TransactionState;
use serde::Serialize;

use super::describe::{self, Transaction};
use crate::bulk::{Brokers, Gaps};
use crate::client::Connection;
use crate::failure::Failure;

const WHAT: &str = "transactions";

#[derive(Debug, Serialize)]
pub(super) struct DetailedList {
    pub(super) transactions: Vec<Transaction>,
    #[serde(flatten)]
    pub(super) gaps: Gaps,
}

/// Describes what `list` finds at each broker, in the order of the ids.
pub(super) fn find(
    brokers: &mut Brokers<'_>,
    list: impl Fn(&mut Connection, i32) -> Result<Vec<TransactionState>, Failure>,
) -> Vec<Transaction> {
    let mut found = BTreeMap::new();
    for node in brokers.listed() {
        let listed = brokers.ask(node, WHAT, |broker| list(broker, node)).unwrap_or_default();
        let ids: Vec<&str> = listed.iter().map(|one| &*one.transactional_id).collect();
        let described = brokers.ask_each(node, WHAT, &ids, describe::find_all);
        found.extend(described.into_iter().map(|(id, one)| (id.to_owned(), one)));
    }
    found.into_values().collect()
}

impl fmt::Display for DetailedList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.transactions.is_empty() {
            return write!(f, "no transactions{}", self.gaps);
        }
        let mut table = describe::table(&self.transactions);
        for (row, transaction) in table.0[1..].iter_mut().zip(&self.transactions) {
            row.extend(transaction.overdue.then(|| "overdue".to_owned()));
        }
        write!(f, "{table}{}", self.gaps)
    }
}
