//! Has the leaders of mirrored logs set aside the last records that the source lacks.
//!
//! The mirror is paused meanwhile. If the command dies, the next run finds what is left to do.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use corelog_core::id::ProducerId;
use corelog_core::metadata::name::CONSUMER_OFFSETS;
use corelog_mirror::report::Tail;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic, UNMIRRORED_CHECK,
    UNMIRRORED_FROM,
};
use corelog_wire::messages::list_groups::{ListGroupsRequest, ListedGroup};

use super::ask;
use super::logs::{self, Open};
use super::topics::{self, Marked, Marks};
use crate::client::{Cluster, topics_at};
use crate::cluster::nodes::BULK;
use crate::failure::{self, Failure};
use crate::group::reset::hold_back;
use crate::progress;

/// For a leader to begin its new epoch, and to copy the records.
const PATIENCE: Duration = Duration::from_secs(120);
const TIMEOUT_MS: i32 = 5_000;

/// Fails if a leader would refuse one of the tails. Nothing changes.
pub(super) fn check(cluster: &mut Cluster, tails: &[Tail]) -> Result<(), Failure> {
    for tail in tails {
        ask_leader(cluster, tail, UNMIRRORED_CHECK)?;
    }
    Ok(())
}

/// Returns what was set aside. That is more than `tails` if they end local transactions: no copied
/// marker would end those again, so their records are copied too.
pub(super) fn run(
    cluster: &mut Cluster,
    mirror: &str,
    tails: &[Tail],
) -> Result<Vec<Tail>, Failure> {
    let (mut done, mut renewed) = (BTreeMap::<(String, i32), Tail>::new(), BTreeSet::new());
    let (mut due, mut tried) = (tails.to_vec(), BTreeSet::new());
    loop {
        check(cluster, &due)?;
        hold_groups_back(cluster, &due)?;
        for tail in due {
            if renewed.insert(tail.topic.clone()) {
                renew_epochs(cluster, &tail.topic)?;
            }
            progress::set(format_args!(
                "setting aside the end of {}-{}",
                tail.topic, tail.partition
            ));
            let from = ask_leader(cluster, &tail, UNMIRRORED_FROM)?;
            if from < tail.from {
                // A log ends only between batches.
                hold_groups_back(cluster, &[Tail { from, ..tail.clone() }])?;
            }
            done.entry((tail.topic.clone(), tail.partition)).or_insert(tail).from = from;
        }
        let mut reopened = BTreeMap::<(String, i32), Tail>::new();
        for log in logs::read(cluster, |_, marks| marks.is_written_by(mirror))?.into_values() {
            for Open { topic, partition, start_offset: from, producer_id } in log.open {
                let (key, end) = ((topic.clone(), partition), log.ends[partition as usize]);
                // Without the right to read, the oldest transaction of a truncated log is presumed.
                let is_local =
                    producer_id.map_or(done.contains_key(&key), |id| !ProducerId(id).is_mirrored());
                if is_local && done.get(&key).is_none_or(|tail| from < tail.from) {
                    let tail = Tail { topic, partition, from, end: end.unwrap_or(from) };
                    let earliest = reopened.entry(key).or_insert(tail);
                    earliest.from = earliest.from.min(from);
                }
            }
        }
        // A transaction that began before the log's start takes nothing more with it.
        reopened.retain(|key, tail| tried.insert((key.clone(), tail.from)));
        due = reopened.into_values().collect();
        if due.is_empty() {
            return Ok(done.into_values().collect());
        }
    }
}

/// A group that has read records of the sorted `tails` would pass over their successors.
///
/// The lists are complete: the command needs Describe on the cluster, which shows all groups. A
/// group whose offsets the user may not read or set fails it.
fn hold_groups_back(cluster: &mut Cluster, tails: &[Tail]) -> Result<(), Failure> {
    let topics = cluster.retrying(|cluster| Ok(topics_at(cluster.any()?, None)?))?;
    if let Some(offsets) = topics.iter().find(|topic| topic.name == CONSUMER_OFFSETS) {
        // No broker lists the groups of a partition without a leader.
        for partition in &offsets.partitions {
            offsets.leader(partition.index)?;
        }
    }
    let mut groups = Vec::<ListedGroup>::new();
    let list = ask::each(cluster, BULK, |_, broker| {
        let response = broker.call(&ListGroupsRequest::default())?;
        failure::check(response.error_code, None, || "the groups".to_owned())?;
        Ok(response.groups)
    });
    for (node, listed) in list? {
        let unlisted =
            |why: String| Failure::Declined(format!("broker {node} lists no groups: {why}"));
        groups.extend(listed.map_err(unlisted)?);
    }
    for some in tails.chunk_by(|one, next| one.topic == next.topic) {
        let topic = cluster.topic(&some[0].topic)?;
        let ends = Vec::from_iter(some.iter().map(|tail| (tail.partition, tail.from)));
        for group in &groups {
            let is_share = group.group_type.eq_ignore_ascii_case("share");
            hold_back(cluster, (&*group.group_id, is_share), &topic, &ends)?;
        }
    }
    Ok(())
}

/// A new time of adoption starts new leader epochs, by which followers notice a truncation.
fn renew_epochs(cluster: &mut Cluster, topic: &str) -> Result<(), Failure> {
    let marks = topics::read(cluster, &[topic])?.remove(topic).unwrap_or_default();
    if marks.mirror.is_none() {
        return Err(Failure::Declined(format!("`{topic}` was sealed or deleted meanwhile")));
    }
    let marks = Marks { adopted: marks.next_adoption(), ..marks };
    topics::write(cluster, &Marked::from([(topic.to_owned(), marks)]), false)
}

/// With [`UNMIRRORED_FROM`] as the `base`, truncates the log and returns its new end.
fn ask_leader(
    cluster: &mut Cluster,
    Tail { topic, partition, from, .. }: &Tail,
    base: i64,
) -> Result<i64, Failure> {
    let what =
        || format!("the records of {topic}-{partition} from offset {from} on are not set aside");
    let wanted = DeleteRecordsPartition { partition_index: *partition, offset: base + from };
    let topics = vec![DeleteRecordsTopic { name: topic.as_str().into(), partitions: vec![wanted] }];
    let (request, began) =
        (DeleteRecordsRequest { topics, timeout_ms: TIMEOUT_MS }, Instant::now());
    loop {
        let response = cluster.retrying(|cluster| {
            let leader = cluster.topic(topic)?.leader(*partition)?;
            let broker = cluster.broker(leader)?;
            broker.set_timeout(PATIENCE)?;
            Ok(broker.call(&request)?)
        })?;
        let result = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
        let result = result.ok_or_else(|| Failure::NoAnswer { what: what() })?;
        match result.error_code {
            ErrorCode::OffsetNotAvailable
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::RequestTimedOut
                if began.elapsed() < PATIENCE =>
            {
                ask::pause()?
            }
            ErrorCode::PolicyViolation | ErrorCode::OffsetOutOfRange => {
                return Err(Failure::Declined(format!(
                    "{}: they or their transactions reach into the remote store, compaction may \
                     have replaced earlier records with these, or their leader runs an older \
                     release. Export and delete the local topic, and run this command again, \
                     which copies the topic again",
                    what()
                )));
            }
            code => return failure::check(code, None, what).map(|()| result.low_watermark),
        }
    }
}
