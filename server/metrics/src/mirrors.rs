//! What shards and scrapes need of a node's mirrors. The daemon has the mirrors, so that the crates
//! below it know nothing of the copier.

use std::sync::Arc;

use corelog_core::finding::Findings;
use corelog_core::metadata::Image;
use futures_util::future::BoxFuture;

/// A node's mirrors. The futures run on any executor, and have time limits of their own.
pub trait Mirrors: Send + Sync {
    /// Takes the newest metadata, and never blocks.
    fn publish(&self, image: Arc<Image>);

    /// Parses a command's query. Not for a shard's thread.
    fn prepare(self: Arc<Self>, query: &[u8]) -> PreparedQuery;

    /// Asks the copier, if one runs.
    fn survey(self: Arc<Self>) -> BoxFuture<'static, MirrorSurvey>;
}

/// The size of the largest query.
pub const QUERY_BYTES: usize = 4 << 20;

/// A query that has no effect until `answer` is awaited.
pub struct PreparedQuery {
    /// Whether the query needs the rights to change a mirror.
    pub is_order: bool,
    /// A line for the audit log.
    pub audited: Option<String>,
    /// Why a limit refuses the query. The answer says so too.
    pub refusal: Option<String>,
    pub answer: BoxFuture<'static, Vec<u8>>,
}

/// This node's part of all mirrors.
#[derive(Default)]
pub struct MirrorSurvey {
    pub findings: Findings,
    pub mirrors: Vec<MirrorFigures>,
    /// The topics with a leader here.
    pub topics: Vec<MirroredLag>,
    pub omitted_topics: usize,
}

pub struct MirrorFigures {
    pub name: String,
    /// The partitions with a leader here, by state.
    pub partitions: Vec<(&'static str, usize)>,
    pub copied_bytes: u64,
    pub sync_age_ms: Option<u64>,
}

pub struct MirroredLag {
    pub mirror: String,
    pub topic: String,
    pub records: Option<u64>,
    pub ms: Option<u64>,
}

impl MirrorSurvey {
    /// Keeps the topics that are furthest behind.
    pub(crate) fn truncate(&mut self, most: usize) {
        self.omitted_topics = self.topics.len().saturating_sub(most);
        if self.omitted_topics > 0 {
            self.topics.sort_by_key(|lag| std::cmp::Reverse((lag.ms, lag.records)));
            self.topics.truncate(most);
        }
    }
}
