//! Finds whether the source's logs continue those of existing local topics.

use std::collections::{BTreeMap, BTreeSet};

use corelog_client::nonblocking::{EARLIEST, LATEST, Target};
use corelog_client::shell;
use corelog_metadata::mirror::{SEALED_ENDS, SOURCE};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};

use super::bounds::{READ_COMMITTED, READ_UNCOMMITTED};
use super::configs::{self, BATCH, TOPIC};
use super::peer::{Peer, concurrently};
use super::plan::topics::{Cluster, promoted_ends};
use super::problems::{quoted, some_of};
use crate::assignment::Assignment;
use crate::copy;
use crate::report::{Problem, Tail};

/// As for a repartition topic, which Kafka Streams purges as it reads.
const PURGED: &str = "the source now starts after its end, but it needs no export";

pub(super) struct Adoption<'a> {
    pub(super) local: &'a Peer,
    pub(super) source: &'a Peer,
    pub(super) local_cluster: &'a Cluster,
    pub(super) source_cluster: &'a Cluster,
    /// Whether a log may lose the last records that the source lacks.
    pub(super) sets_aside: bool,
}

/// What becomes of a local log.
enum Verdict<'t> {
    Continued,
    Diverged(Tail),
    /// Its topic has to be copied again, for this reason.
    Refused(&'t str, String),
}

impl Adoption<'_> {
    /// Each topic's value of `mirror.source` if all can be adopted, and what has to be set aside.
    pub(super) async fn verify(
        &self,
        all: &[&str],
    ) -> Result<(BTreeMap<String, String>, Vec<Tail>), Problem> {
        let (mut refused, mut tails, mut is_mendable) = (BTreeMap::new(), Vec::new(), false);
        for some in all.chunks(BATCH) {
            let keys = [SOURCE, SEALED_ENDS];
            let described = configs::describe(self.source, TOPIC, some, Some(&keys)).await?;
            let own = configs::describe(self.local, TOPIC, some, Some(&[SOURCE])).await?;
            let (mut each, mut related) = (Vec::new(), BTreeSet::new());
            for (name, configs) in described {
                let topic = self.local.client().topic(name).await;
                let topic = topic.map_err(|error| self.local.problem(&error))?;
                if topic.partitions.len() > self.source_cluster.topics[name].partitions as usize {
                    refused.insert(name, "it has more partitions than at the source".to_owned());
                    continue;
                }
                let (origin, configs) =
                    (self.local_cluster.origin(topic.id), configs.unwrap_or_default());
                let is_related = own[name].as_ref().is_ok_and(|own| {
                    configs.get(SOURCE) == Some(&*origin)
                        || own.get(SOURCE) == Some(&*self.origin(name))
                });
                related.extend(is_related.then_some(name));
                let ends = promoted_ends(&configs, &origin);
                for (at, partition) in topic.partitions.iter().enumerate() {
                    each.push(self.judge(name, partition.index, ends.get(at).copied(), is_related));
                }
            }
            for verdict in concurrently(each).await {
                match verdict? {
                    Verdict::Continued => {}
                    Verdict::Diverged(tail) => tails.push(tail),
                    Verdict::Refused(name, why) if why == PURGED => {
                        refused.entry(name).or_insert(why);
                    }
                    Verdict::Refused(name, why) => {
                        is_mendable |= !self.sets_aside && related.contains(name);
                        refused.insert(name, why);
                    }
                }
            }
        }
        let origins = all.iter().map(|&name| (name.to_owned(), self.origin(name)));
        match refused.keys().next() {
            None => Ok((origins.collect(), tails)),
            Some(first) => Err(refusal(&refused, first, is_mendable)),
        }
    }

    /// What has to be set aside in topics that are mirrored already, as after an interrupted
    /// command.
    pub(super) async fn of_copies(
        &self,
        stored: &Assignment,
        selected: &[&str],
    ) -> Result<Vec<Tail>, Problem> {
        let mut each = Vec::new();
        for &name in selected {
            let copy = stored.topics.get(name);
            let copy = copy.filter(|copy| self.source_cluster.has_original(name, copy).is_ok());
            let partitions = copy.map_or(0, |copy| copy.partitions.cast_signed());
            each.extend((0..partitions).map(|partition| self.of_copy(name, partition)));
        }
        concurrently(each).await.into_iter().filter_map(Result::transpose).collect()
    }

    async fn of_copy(&self, topic: &str, partition: i32) -> Result<Option<Tail>, Problem> {
        let (local, source) = (self.local.client(), self.source.client());
        match Box::pin(copy::verify(local, source, topic, partition)).await {
            Err(problem) if is_difference(&problem) => self.tail(topic, partition).await,
            Err(problem) if problem.kind != "records_missed" => Err(problem),
            _ => Ok(None),
        }
    }

    fn origin(&self, topic: &str) -> String {
        self.source_cluster.origin(self.source_cluster.topics[topic].id)
    }

    /// Only logs of which one was a copy of the other are known to have begun alike.
    async fn judge<'t>(
        &self,
        topic: &'t str,
        partition: i32,
        promoted_end: Option<i64>,
        is_related: bool,
    ) -> Result<Verdict<'t>, Problem> {
        let found = Box::pin(self.refusal(topic, partition, promoted_end)).await?;
        let Some((_, why)) = found else { return Ok(Verdict::Continued) };
        let tail = match self.sets_aside && is_related && why != PURGED {
            true => self.tail(topic, partition).await?,
            false => None,
        };
        Ok(match tail {
            Some(tail) if tail.from < tail.end => Verdict::Diverged(tail),
            Some(_) => Verdict::Continued,
            None => Verdict::Refused(topic, why),
        })
    }

    async fn tail(&self, topic: &str, partition: i32) -> Result<Option<Tail>, Problem> {
        let (local, source) = (self.local.client(), self.source.client());
        let offsets = Box::pin(copy::unmirrored(local, source, topic, partition)).await?;
        Ok(offsets.map(|it| Tail {
            topic: topic.to_owned(),
            partition,
            from: it.start,
            end: it.end,
        }))
    }

    /// The topic, and why it has to be copied again. An error says nothing about the records.
    async fn refusal<'t>(
        &self,
        topic: &'t str,
        partition: i32,
        promoted_end: Option<i64>,
    ) -> Result<Option<(&'t str, String)>, Problem> {
        let (local, source) = (self.local.client(), self.source.client());
        let verified = match Box::pin(copy::verify(local, source, topic, partition)).await {
            Ok(verified) => verified,
            Err(problem) if problem.kind == "records_missed" => {
                let start =
                    Box::pin(self.offset(topic, partition, EARLIEST, READ_UNCOMMITTED)).await?;
                let end = Box::pin(self.offset(topic, partition, LATEST, READ_UNCOMMITTED)).await?;
                let is_spare = start == end || promoted_end == Some(end);
                return Ok(Some((
                    topic,
                    if is_spare { PURGED.to_owned() } else { problem.problem },
                )));
            }
            Err(problem) if is_difference(&problem) => {
                return Ok(Some((topic, problem.problem)));
            }
            Err(problem) => return Err(problem),
        };
        if Box::pin(self.offset(topic, partition, LATEST, READ_COMMITTED)).await? < verified.end {
            let text =
                format!("partition {partition} of {} has an open transaction", quoted(topic));
            let remedy = "stop its producer, and wait until the transaction ends or times out";
            return Err(Problem::fault("open_transaction", text, remedy));
        }
        let passes = verified.is_proven || promoted_end == Some(verified.end);
        let why = format!("the last record of partition {partition} cannot be compared");
        Ok((!passes).then_some((topic, why)))
    }

    async fn offset(
        &self,
        topic: &str,
        partition_index: i32,
        timestamp: i64,
        isolation_level: i8,
    ) -> Result<i64, Problem> {
        let partitions =
            vec![ListOffsetsPartition { partition_index, timestamp, ..Default::default() }];
        let request = ListOffsetsRequest {
            replica_id: -1,
            isolation_level,
            topics: vec![ListOffsetsTopic { name: topic.into(), partitions }],
            ..Default::default()
        };
        let leader = Target::Leader(topic, partition_index);
        let response = self.local.client().retrying(leader, &request, |it| only(it).0).await;
        let (code, offset) = only(&response.map_err(|error| self.local.problem(&error))?);
        self.local.check(code, None, &format!("list the offsets of {}", quoted(topic)))?;
        Ok(offset)
    }
}

fn only(response: &ListOffsetsResponse) -> (ErrorCode, i64) {
    let partition = response.topics.first().and_then(|topic| topic.partitions.first());
    partition.map_or((ErrorCode::UnknownServerError, -1), |one| (one.error_code, one.offset))
}

fn is_difference(problem: &Problem) -> bool {
    matches!(problem.kind.as_str(), "diverged" | "source_truncated")
}

/// `refused` has a reason for each topic.
fn refusal(refused: &BTreeMap<&str, String>, first: &str, is_mendable: bool) -> Problem {
    let reasons = refused.iter().map(|(name, why)| format!("{} ({why})", quoted(name)));
    let text = format!("local topics cannot be adopted: {}", some_of(reasons, "; "));
    let set_aside = match is_mendable {
        true => {
            "add --set-aside, which moves only the records that the source lacks to truncated/ in \
             the data directories (--dry-run shows their offsets). Or else, "
        }
        false => "",
    };
    let read = shell::command("consume", first, "--isolation-level read_committed -o json");
    let export = match refused.values().all(|why| why == PURGED) {
        true => String::new(),
        false => format!("export the unmirrored records (`{read} > {first}.jsonl`) and "),
    };
    let remedy = format!(
        "{set_aside}for each, {export}delete the topic (`{}`), with --bootstrap of this cluster \
         and not of the source; then run this command again, which copies the topic again. A \
         topic that applications use here must be left out with --topics instead",
        shell::command("topic delete", first, ""),
    );
    Problem::fault("diverged", text, remedy)
}
