//! Postpones new topics while a cluster's first brokers are still registering. Without a
//! replication factor a topic gets up to three replicas, and would keep too few for good.

use super::{Leadership, Queued};
use crate::id::Instant;
use crate::metadata::Command;
use crate::metadata::command::NewTopic;
use crate::metadata::replica_defaults::REPLICAS;
use crate::quorum::machine::node::Context;
use crate::quorum::request::Request;

/// The time after one broker's first registration in which another is expected.
const NEXT_BROKER_MS: u64 = 3_000;

/// The same while there are more voters than brokers. Voters are often brokers too.
const NEXT_VOTER_MS: u64 = 10_000;

/// The requests that wait for further brokers.
#[derive(Debug, Default)]
pub(super) struct Newcomers {
    /// Until when another broker is expected.
    until: Option<Instant>,
    pub(super) waiting: Vec<Queued>,
}

impl Newcomers {
    /// A broker has registered for the first time.
    pub(super) fn on_joined(&mut self, brokers: usize, voters: usize, now: Instant) {
        let ms = if brokers < voters { NEXT_VOTER_MS } else { NEXT_BROKER_MS };
        self.until = (brokers < usize::from(REPLICAS)).then(|| now.plus_ms(ms));
    }

    fn expects_more(&self, now: Instant) -> bool {
        self.until.is_some_and(|until| now < until)
    }

    /// Returns the request unless it must wait.
    pub(super) fn hold(&mut self, queued: Queued, now: Instant) -> Option<Queued> {
        if self.expects_more(now) && depends_on_brokers(&queued.request) {
            self.waiting.push(queued);
            return None;
        }
        Some(queued)
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.until.filter(|_| !self.waiting.is_empty())
    }
}

fn depends_on_brokers(request: &Request) -> bool {
    let request = if let Request::By(_, inner) = request { &**inner } else { request };
    let (Request::Admin(command) | Request::AdminWithFeatures(command, _)) = request else {
        return false;
    };
    let Command::CreateTopics(command) = command else { return false };
    let is_open = |topic: &NewTopic| topic.replication_factor == -1 && topic.assignments.is_empty();
    command.defaults.replication_factor.is_none() && command.topics.iter().any(is_open)
}

impl Leadership {
    /// Runs after every event.
    pub(in crate::quorum::machine) fn release_topics(&mut self, cx: &mut Context<'_>) {
        if !self.newcomers.expects_more(cx.now.instant) {
            for queued in std::mem::take(&mut self.newcomers.waiting) {
                self.dispatch(queued, cx);
            }
        }
    }
}
