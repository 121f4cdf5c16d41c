//! The registry's way to the broker's quotas and findings.

use std::time::Duration;

use corelog_client::nonblocking::Caller;
use corelog_core::finding::Finding;
use corelog_registry::Broker;
use futures_util::future::BoxFuture;

use super::link::Link;
use crate::services::messages::{Answer, Question, ToBroker};

impl Broker for Link {
    fn charge(&self, caller: &Caller, bytes: usize) -> BoxFuture<'_, Duration> {
        let question =
            Question::Quota { principal: caller.principal.to_string(), bytes: bytes as u64 };
        Box::pin(async move {
            match self.ask(question).await {
                Answer::Debt(debt) => debt,
                // A broker that stops takes no write either.
                _ => Duration::ZERO,
            }
        })
    }

    fn report(&self, finding: Option<Finding>) {
        let parts = finding.map(|it| (it.is_fault, it.problem, it.remedy));
        self.tell(ToBroker::RegistryFinding(parts), None);
    }
}
