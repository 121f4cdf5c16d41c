//! ListTransactions: the transactional ids that pass all filters.

use std::collections::BTreeSet;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::pattern::{MAX_PATTERN, compile};
use corelog_core::id::{Timestamp, TopicPartition};
use corelog_core::transaction::coordinator::LISTED;
use corelog_core::transaction::request::{Listing, Reply, Request, TransactionError};
use corelog_core::transaction::state::TransactionalId;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::list_transactions::{
    ListTransactionsRequest, ListTransactionsResponse, TransactionState,
};
use corelog_wire::text::Str;
use regex::Regex;

use crate::api::Handler;
use crate::call::Call;
use crate::{transactions, translate};

/// Memory for an id without its name.
const ID: usize = 256;

/// Kafka's names of all states that an id can be listed with. `Dead` and `PrepareEpochFence` are
/// names, too, of states that it is never in.
const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

impl Handler for ListTransactionsRequest {
    async fn handle(self, mut call: Call) -> Result<Answer, Close> {
        let now = call.broker.shard.now().wall;
        let (mut listed, mut error) = (Vec::new(), None);
        for partition in transactions::partitions(&call.broker.image()) {
            match list(&mut call, partition, &mut listed).await {
                // As in Kafka, partitions of other coordinators are left out.
                Ok(()) | Err(TransactionError::NotCoordinator) => {}
                Err(other) => error = error.or(Some(other)),
            }
        }
        let access = call.access();
        let is_visible = move |listing: &Listing| {
            access.allows_quietly(Operation::Describe, ResourceType::TransactionalId, &listing.id.0)
        };
        call.respond_offloaded(move || match error {
            Some(error) => failed(translate::transaction(error, true)),
            None => match Filter::new(&self, now) {
                Ok(filter) => filter.list(listed.into_iter().flatten().filter(is_visible)),
                Err(error_code) => failed(error_code),
            },
        })
        .await
    }
}

/// Lists the ids of one partition, some thousands at a time.
async fn list(
    call: &mut Call,
    partition: TopicPartition,
    listed: &mut Vec<Vec<Listing>>,
) -> Result<(), TransactionError> {
    let mut after = TransactionalId::default();
    loop {
        let question = Request::List { after: after.clone() };
        let answer = transactions::ask_partition(&call.broker, partition, question).await?;
        let Reply::Listed(ids) = answer else { return Err(TransactionError::Unknown) };
        call.grow(ids.iter().map(size).sum()).await;
        let last = ids.last().map(|last| last.id.clone());
        let is_full = ids.len() == LISTED;
        listed.push(ids);
        match last.filter(|_| is_full) {
            Some(last) => after = last,
            None => return Ok(()),
        }
    }
}

/// Memory for an id: from the engine, in the response, and encoded.
fn size(listing: &Listing) -> u64 {
    (ID + 3 * listing.id.0.len()) as u64
}

fn failed(error_code: ErrorCode) -> ListTransactionsResponse {
    ListTransactionsResponse { error_code, ..ListTransactionsResponse::default() }
}

/// Which ids are wanted (`TransactionStateManager.listTransactionStates`).
struct Filter {
    states: BTreeSet<String>,
    producers: BTreeSet<i64>,
    /// Transactions have to be older than this.
    before: Option<Timestamp>,
    pattern: Option<Regex>,
}

impl Filter {
    fn new(request: &ListTransactionsRequest, now: Timestamp) -> Result<Filter, ErrorCode> {
        let pattern = request.transactional_id_pattern.as_deref().filter(|text| !text.is_empty());
        if pattern.is_some_and(|text| text.len() > MAX_PATTERN) {
            return Err(ErrorCode::InvalidRegularExpression);
        }
        let pattern = pattern.map(compile).transpose();
        let duration = request.duration_filter;
        Ok(Filter {
            states: request.state_filters.iter().map(ToString::to_string).collect(),
            producers: request.producer_id_filters.iter().copied().collect(),
            before: (duration >= 0).then(|| Timestamp(now.0.saturating_sub(duration))),
            pattern: pattern.map_err(|_| ErrorCode::InvalidRegularExpression)?,
        })
    }

    fn wants(&self, listing: &Listing) -> bool {
        let state = transactions::state_name(listing.stage);
        (self.states.is_empty() || self.states.contains(state))
            && (self.producers.is_empty() || self.producers.contains(&listing.producer.0))
            && self.before.is_none_or(|before| listing.started < before)
            && self.pattern.as_ref().is_none_or(|pattern| pattern.is_match(&listing.id.0))
    }

    fn list(self, listed: impl Iterator<Item = Listing>) -> ListTransactionsResponse {
        let states = listed.filter(|listing| self.wants(listing)).map(|listing| TransactionState {
            transactional_id: Str::from(&*listing.id.0),
            producer_id: listing.producer.0,
            transaction_state: Str::from_static(transactions::state_name(listing.stage)),
        });
        let transaction_states = states.collect();
        let unknown = |state: &String| !STATES.contains(&&**state);
        ListTransactionsResponse {
            transaction_states,
            unknown_state_filters: self.states.into_iter().filter(unknown).map(Str::from).collect(),
            ..ListTransactionsResponse::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_core::id::ProducerId;
    use corelog_core::record::TransactionEnd;
    use corelog_core::transaction::state::Stage;

    fn listing(name: &str, producer: i64, stage: Stage, started: i64) -> Listing {
        let (producer, started) = (ProducerId(producer), Timestamp(started));
        Listing { id: transactions::id(name), producer, stage, started }
    }

    #[test]
    fn every_filter_has_to_let_an_id_pass() {
        let all = ListTransactionsRequest::default();
        let texts = |texts: &[&'static str]| texts.iter().copied().map(Str::from_static).collect();
        let cases = [
            (all.clone(), "ab b c"),
            (ListTransactionsRequest { state_filters: texts(&["Ongoing"]), ..all.clone() }, "b"),
            (
                ListTransactionsRequest {
                    state_filters: texts(&["Ongoing", "CompleteCommit", "none"]),
                    ..all.clone()
                },
                "b c",
            ),
            (ListTransactionsRequest { producer_id_filters: vec![1, 3], ..all.clone() }, "ab c"),
            (ListTransactionsRequest { duration_filter: 50, ..all.clone() }, "ab b"),
            (
                ListTransactionsRequest {
                    transactional_id_pattern: Some(Str::from_static("b|c")),
                    ..all.clone()
                },
                "b c",
            ),
        ];
        for (request, wanted) in cases {
            let filter = Filter::new(&request, Timestamp(100)).expect("a filter");
            let unknown = request.state_filters.iter().filter(|state| ***state == *"none").count();
            let response = filter.list(
                [
                    listing("ab", 1, Stage::Empty, -1),
                    listing("b", 2, Stage::Ongoing, 49),
                    listing("c", 3, Stage::Ended(TransactionEnd::Committed), 50),
                ]
                .into_iter(),
            );
            let states = response.transaction_states.iter();
            let names: Vec<&str> = states.map(|state| &*state.transactional_id).collect();
            assert_eq!(names.join(" "), wanted, "{request:?}");
            assert_eq!(response.unknown_state_filters.len(), unknown);
        }
        let broken = Some(Str::from_static("("));
        let request = ListTransactionsRequest { transactional_id_pattern: broken, ..all };
        let error = Filter::new(&request, Timestamp(100)).err();
        assert_eq!(error, Some(ErrorCode::InvalidRegularExpression));
    }
}
