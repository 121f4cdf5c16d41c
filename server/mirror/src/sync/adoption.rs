//! Finds whether the source's logs continue those of existing local topics.

use std::collections::BTreeMap;

use corelog_client::nonblocking::{EARLIEST, LATEST, Target};
use corelog_client::shell;
use corelog_core::mirror::{SEALED_ENDS, SOURCE};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};

use super::configs::{self, BATCH, TOPIC};
use super::peer::{Peer, concurrently};
use super::plan::topics::{Cluster, promoted_ends};
use super::problems::{quoted, some_of};
use crate::copy;
use crate::report::Problem;

const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;
/// As for a repartition topic, which Kafka Streams purges as it reads.
const PURGED: &str = "the source now starts after its end, but it needs no export";

pub(super) struct Adoption<'a> {
    pub(super) local: &'a Peer,
    pub(super) source: &'a Peer,
    pub(super) local_cluster: &'a Cluster,
    pub(super) source_cluster: &'a Cluster,
}

impl Adoption<'_> {
    /// Each topic's value of `mirror.source`, if all can be adopted.
    pub(super) async fn verify(&self, all: &[&str]) -> Result<BTreeMap<String, String>, Problem> {
        let mut refused = BTreeMap::new();
        for some in all.chunks(BATCH) {
            let keys = [SOURCE, SEALED_ENDS];
            let described = configs::describe(self.source, TOPIC, some, Some(&keys)).await?;
            let mut each = Vec::new();
            for (name, configs) in described {
                let topic = self.local.client().topic(name).await;
                let topic = topic.map_err(|error| self.local.problem(&error))?;
                if topic.partitions.len() > self.source_cluster.topics[name].partitions as usize {
                    refused.insert(name, "it has more partitions than at the source".to_owned());
                    continue;
                }
                let origin = self.local_cluster.origin(topic.id);
                let ends = promoted_ends(&configs.unwrap_or_default(), &origin);
                for (at, partition) in topic.partitions.iter().enumerate() {
                    each.push(self.refusal(name, partition.index, ends.get(at).copied()));
                }
            }
            for refusal in concurrently(each).await {
                let Some((name, why)) = refusal? else { continue };
                if why != PURGED || !refused.contains_key(name) {
                    refused.insert(name, why);
                }
            }
        }
        let source = self.source_cluster;
        let origins = all.iter().map(|&it| (it.to_owned(), source.origin(source.topics[it].id)));
        let Some(first) = refused.keys().next() else { return Ok(origins.collect()) };
        let reasons = refused.iter().map(|(name, why)| format!("{} ({why})", quoted(name)));
        let text = format!("local topics cannot be adopted: {}", some_of(reasons, "; "));
        let read = shell::command("consume", first, "--isolation-level read_committed -o json");
        let export = match refused.values().all(|why| why == PURGED) {
            true => String::new(),
            false => format!("export the unmirrored records (`{read} > {first}.jsonl`) and "),
        };
        let remedy = format!(
            "for each, {export}delete the topic (`{}`), with --bootstrap of this cluster and not \
             of the source; then run this command again, which copies the topic again. A topic \
             that applications use here must be left out with --topics instead",
            shell::command("topic delete", first, ""),
        );
        Err(Problem::fault("diverged", text, remedy))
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
            Err(problem) if matches!(problem.kind.as_str(), "diverged" | "source_truncated") => {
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
