//! Deletions of records, for the list of changes.

use std::sync::LazyLock;

use corelog_core::io::request::{DeletedRange, Deletion, Lookup, LookupReader, Target};
use corelog_core::log::Isolation;
use corelog_core::metadata::changes::{Action, Change, Field, Kind};
use corelog_wire::text::Str;

use crate::broker::AT_ONCE;
use crate::call::Call;
use crate::change_batch::ChangeBatch;
use crate::streaks::{Progress, Streaks};

/// The ends of the names of Kafka Streams' repartition topics, and of its admin's client id.
const REPARTITION_TOPICS: [&str; 3] =
    ["-repartition", "-subscription-registration-topic", "-subscription-response-topic"];
const STREAMS_ADMIN: &str = "-admin";

/// Of a client's streak of deletions in one topic, so many are listed.
const LISTED: u32 = 100;

/// Partitions of a request whose log start is looked up.
const LOOKED_UP: usize = 20_000;

static DELETIONS: LazyLock<Streaks> = LazyLock::new(|| Streaks::new(3_600_000));

/// Gathers the deletions of one request, with one change for consecutive partitions of a topic.
pub(crate) struct DeletedRecords<'a> {
    call: &'a Call,
    batch: ChangeBatch,
    /// The log start offsets before the first deletions of the request.
    starts: Vec<Option<i64>>,
    topic: Str,
    /// Partitions of that topic, each with its old and its new start.
    trimmed: Vec<(i32, Option<i64>, i64)>,
}

impl<'a> DeletedRecords<'a> {
    /// To be called before the records are deleted.
    pub(crate) async fn before(call: &'a Call, deletions: &[Deletion]) -> DeletedRecords<'a> {
        let batch = ChangeBatch::new(call);
        let lookup = |deletion: &Deletion| Lookup {
            partition: deletion.partition,
            epoch: None,
            target: Target::Earliest,
            isolation: Isolation::ReadUncommitted,
            reader: LookupReader::Follower,
        };
        let count = if batch.is_listed() { LOOKED_UP } else { 0 };
        let found = call.broker.look_up(deletions.iter().take(count).map(lookup).collect()).await;
        let starts = found.into_iter().map(|one| Some(one.ok()?.record?.0.0)).collect();
        DeletedRecords { call, batch, starts, topic: Str::default(), trimmed: Vec::new() }
    }

    /// Adds the result of the request's `nth` deletion. It is `None` if it has timed out.
    pub(crate) fn add(
        &mut self,
        nth: usize,
        (topic, index): (&Str, i32),
        range: DeletedRange,
        result: Option<i64>,
    ) {
        let summary = match (range, result) {
            (DeletedRange::UnmirroredCheck(_), _) => return,
            (DeletedRange::Unmirrored(_), Some(end)) => {
                format!("set aside {topic}-{index} from {end} on")
            }
            (DeletedRange::Damaged, Some(count)) => {
                format!("dropped {count} damaged offsets of {topic}-{index}")
            }
            (_, Some(start)) => {
                if *topic != self.topic || self.trimmed.len() == AT_ONCE {
                    self.end_topic();
                    self.topic = topic.clone();
                }
                return self.trimmed.push((index, self.starts.get(nth).copied().flatten(), start));
            }
            (_, None) => format!("began to delete records of {topic}-{index}"),
        };
        let change = Change::new(Kind::Records, Action::Deleted, topic, summary);
        if self.is_purge(topic) { self.batch.log(&change) } else { self.batch.push(change) }
    }

    fn end_topic(&mut self) {
        let (topic, trimmed) = (&self.topic, std::mem::take(&mut self.trimmed));
        let summary = match trimmed[..] {
            [] => return,
            [(index, _, start)] => format!("deleted {topic}-{index} before {start}"),
            _ => format!("deleted the first records of {} partitions of {topic}", trimmed.len()),
        };
        let moved = trimmed.into_iter().filter(|(_, old, new)| *old != Some(*new));
        let fields = moved.map(|(index, old, new)| {
            Field::new(format_args!("start of partition {index}"), old, Some(new))
        });
        let change = Change::new(Kind::Records, Action::Deleted, topic, summary).with(fields);
        if change.fields.is_empty() || self.is_purge(topic) || self.is_routine(topic) {
            self.batch.log(&change);
        } else {
            self.batch.push(change);
        }
    }

    /// Whether Kafka Streams deletes what it has read from a repartition topic.
    fn is_purge(&self, topic: &str) -> bool {
        self.call.client_id.ends_with(STREAMS_ADMIN)
            && REPARTITION_TOPICS.iter().any(|end| topic.ends_with(end))
    }

    fn is_routine(&self, topic: &str) -> bool {
        let Call { client, client_id, .. } = self.call;
        let principal = client.principal();
        let key = (principal.as_str(), client.peer.ip(), client_id, topic);
        DELETIONS.add(key, Progress::default(), self.call.broker.shard.instant()) > LISTED
    }

    pub(crate) async fn record(mut self) {
        self.end_topic();
        self.batch.record(self.call).await;
    }
}
