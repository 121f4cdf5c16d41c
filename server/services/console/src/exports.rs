//! How recent exports have ended. A browser tells a page nothing about a download, so the page
//! gives each export a ticket, and asks by that ticket.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use crate::limits::{EXPORT_OUTCOMES, TEXT_BYTES, shortened};

/// Empty while the export runs. The error is why the file is missing or incomplete.
pub(crate) type Outcome = Arc<OnceLock<Result<(), String>>>;

/// The principal, the ticket and the outcome of each export, the oldest first.
#[derive(Default)]
pub(crate) struct Exports(VecDeque<(Arc<str>, String, Outcome)>);

impl Exports {
    /// Forgets the oldest export that has ended, if there are too many.
    pub(crate) fn begin(&mut self, principal: Arc<str>, ticket: String) -> Report {
        if self.0.len() >= EXPORT_OUTCOMES {
            let ended = self.0.iter().position(|(.., outcome)| outcome.get().is_some());
            self.0.remove(ended.unwrap_or(0));
        }
        let outcome = Outcome::default();
        self.0.push_back((principal, ticket, outcome.clone()));
        Report(outcome)
    }

    pub(crate) fn find(&self, principal: &str, ticket: &str) -> Option<&Outcome> {
        let found = self.0.iter().rfind(|(owner, own, _)| **owner == *principal && own == ticket);
        found.map(|(.., outcome)| outcome)
    }
}

/// The export's side of an outcome. An export that is dropped before its end has failed.
#[derive(Default)]
pub(crate) struct Report(Outcome);

impl Report {
    /// Only the first call counts.
    pub(crate) fn end(&self, result: Result<(), &str>) {
        self.0.get_or_init(|| result.map_err(|why| shortened(why, TEXT_BYTES)));
    }
}

impl Drop for Report {
    fn drop(&mut self) {
        self.end(Err("The download was cancelled, or its connection broke"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcomes_are_private_and_bounded_and_running_exports_stay() {
        let mut exports = Exports::default();
        let running = exports.begin("a".into(), "long".to_owned());
        for number in 0..EXPORT_OUTCOMES {
            exports.begin("a".into(), number.to_string()).end(Ok(()));
        }
        let outcome = |user, ticket| exports.find(user, ticket).map(|it| it.get().cloned());
        assert_eq!([outcome("a", "0"), outcome("b", "1")], [None, None]);
        assert_eq!([outcome("a", "1"), outcome("a", "long")], [Some(Some(Ok(()))), Some(None)]);
        drop(running);
        assert!(matches!(outcome("a", "long"), Some(Some(Err(_)))));
    }
}
