//! What shards and scrapes need of a node's scheduler, which the daemon has.

use std::cmp::Reverse;
use std::sync::Arc;

use corelog_core::finding::Findings;
use corelog_core::metadata::Image;
use futures_util::future::BoxFuture;

/// A node's part of scheduled delivery.
pub trait Scheduling: Send + Sync {
    /// Takes the newest metadata, and never blocks.
    fn publish(&self, image: Arc<Image>);

    /// Asks the scheduler, if it has work. The future runs on any executor, and has a time limit.
    fn survey(self: Arc<Self>) -> BoxFuture<'static, SchedulerSurvey>;
}

/// This node's part of all holding topics.
#[derive(Default)]
pub struct SchedulerSurvey {
    pub findings: Findings,
    /// The holding topics with a leader here.
    pub topics: Vec<HoldingFigures>,
    pub omitted_topics: usize,
}

/// Of the partitions of a holding topic that are led here.
#[derive(Default)]
pub struct HoldingFigures {
    pub topic: String,
    /// `None` while the state of a partition is unknown.
    pub waiting: Option<u64>,
    /// How long a record has been due, or may have been.
    pub overdue_ms: u64,
    pub sent: u64,
    pub refused: u64,
    pub deleted: u64,
}

impl SchedulerSurvey {
    /// Keeps the topics that are furthest behind.
    pub(crate) fn truncate(&mut self, most: usize) {
        self.omitted_topics = self.topics.len().saturating_sub(most);
        if self.omitted_topics > 0 {
            self.topics.sort_by_key(|one| Reverse((one.overdue_ms, one.waiting)));
            self.topics.truncate(most);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bound_on_series_keeps_the_overdue_topics() {
        for (most, kept, omitted) in [(3, "abc", 0), (2, "cb", 1), (1, "c", 2)] {
            let topics =
                [("a", 0, 1), ("b", 0, 9), ("c", 5, 1)].map(|(name, overdue_ms, count)| {
                    let (topic, waiting) = (name.to_owned(), Some(count));
                    HoldingFigures { topic, waiting, overdue_ms, ..HoldingFigures::default() }
                });
            let mut survey = SchedulerSurvey { topics: topics.into(), ..Default::default() };
            survey.truncate(most);
            let names = String::from_iter(survey.topics.iter().map(|one| one.topic.as_str()));
            assert_eq!((names.as_str(), survey.omitted_topics), (kept, omitted));
        }
    }
}
