//! `corelog topic delete-records`

use std::collections::BTreeMap;
use std::fmt;

use clap::Args;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopic,
};
use serde::Serialize;

use super::TIMEOUT_MS;
use crate::client::{
    ClientArguments, Cluster, Config, EARLIEST, Found, LATEST, Resource, Topic, connect,
};
use crate::failure::{Failure, check};
use crate::mirror::topics::mirror_of;
use crate::output::{Table, print};
use crate::place::Place;
use crate::progress;
use crate::stakes::{Cut, Stakes, check_protection, is_attended};

/// What stands for the end when the broker is asked, whatever comes until then.
const END: i64 = -1;

/// How long a leader waits for its followers in one attempt.
const WAIT_MS: i32 = 5_000;

const POLICY: &str = "cleanup.policy";

/// What a broker means by POLICY_VIOLATION, for which its response has no message.
const POLICIES: &str = "the topic is compacted, mirrored or protected; to lift a protection, set \
                        its config deletion.protection=false";

#[derive(Debug, Args)]
pub(crate) struct DeleteRecordsArguments {
    /// The topic's name
    name: String,
    /// Delete what is older than: end (all there is), an offset, or a time, either @ and
    /// milliseconds since 1970 or as 2026-01-31T12:00:00Z
    #[arg(long, value_name = "end|OFFSET|@MS|TIME")]
    before: Place,
    /// Only in this partition
    #[arg(long, value_name = "N")]
    partition: Option<i32>,
    /// Only show what would be deleted
    #[arg(long)]
    dry_run: bool,
    /// Do not ask on a terminal
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Shortened {
    name: String,
    partitions: Vec<Start>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Start {
    partition: i32,
    /// The first offset that is left.
    earliest: i64,
    /// Only the leader is known to have deleted the records.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    unconfirmed: bool,
}

/// The partitions whose records are deleted.
type Starts = BTreeMap<i32, Start>;

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Preview {
    name: String,
    dry_run: bool,
    partitions: Vec<Deletion>,
    loss: Stakes,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Deletion {
    partition: i32,
    /// The first offset that would be left.
    earliest: i64,
    /// The offsets that would go, and those that would stay.
    deleted: i64,
    kept: i64,
}

pub(super) fn run(arguments: &DeleteRecordsArguments) -> Result<(), Failure> {
    let mut cluster = connect(&arguments.client.bootstrap)?;
    let topic = cluster.topic(&arguments.name)?;
    let configs = cluster.configs(&Resource::topic(&topic.name)).unwrap_or_default();
    check_topic(&mut cluster, &topic, &configs)?;
    let partitions = match arguments.partition {
        Some(index) => vec![topic.partition(index)?.index],
        None => topic.partitions.iter().map(|partition| partition.index).collect(),
    };
    let wanted = offsets(&mut cluster, &topic, &partitions, arguments.before)?;
    if arguments.dry_run {
        let partitions = preview(&mut cluster, &topic, &wanted)?;
        let loss = Stakes::of(&mut cluster, &topic, &configs, Cut::Before(&wanted));
        let preview = Preview { name: topic.name, dry_run: true, partitions, loss };
        return print(arguments.client.output, &preview);
    }
    // Each leader judges only its own partitions, and a deletion cannot be undone. The preview is
    // left to word the refusal, since the log starts that it needs may wait for the object store.
    if let Place::Offset(offset) = arguments.before
        && cluster.offsets(&topic, &partitions, LATEST)?.values().flatten().any(|end| *end < offset)
    {
        preview(&mut cluster, &topic, &wanted)?;
    }
    if !arguments.yes && is_attended(arguments.client.output) {
        let loss = Stakes::of(&mut cluster, &topic, &configs, Cut::Before(&wanted));
        if !loss.is_nothing() {
            loss.ask("these records")?;
        }
    }
    let mut starts = Starts::new();
    let mut result = delete(&mut cluster, &topic, &wanted, &mut starts);
    if result.as_ref().is_err_and(is_late) {
        let late = Vec::from_iter(left(&wanted, &partitions, &starts).iter().map(|one| one.0));
        let found = cluster.known_starts(&topic, &late).unwrap_or_default();
        result = settle(&topic, &wanted, &found, &mut starts);
    }
    if result.is_ok() || !starts.is_empty() {
        let partitions = starts.into_values().collect();
        print(arguments.client.output, &Shortened { name: topic.name, partitions })?;
    }
    result
}

/// Asks every leader before it waits long for any, or looks for a successor.
fn delete(
    cluster: &mut Cluster,
    topic: &Topic,
    wanted: &Found,
    starts: &mut Starts,
) -> Result<(), Failure> {
    let partitions = Vec::from_iter(wanted.keys().copied());
    for is_patient in [false, true] {
        let asked = Vec::from_iter(left(wanted, &partitions, starts).iter().map(|one| one.0));
        cluster.ask_leaders(topic, &asked, |leader, some| {
            let left = left(wanted, some, starts);
            if left.is_empty() {
                return Ok(());
            }
            let request = DeleteRecordsRequest { timeout_ms: WAIT_MS, ..request(topic, &left) };
            match take(topic, leader.call(&request)?, starts) {
                Err(failure) if !is_patient && is_late(&failure) => Ok(()),
                result => result,
            }
        })?;
    }
    Ok(())
}

/// Those of these partitions whose records are not known to be deleted.
fn left(wanted: &Found, partitions: &[i32], starts: &Starts) -> Vec<(i32, Option<i64>)> {
    let left = partitions.iter().filter(|index| !starts.contains_key(*index));
    left.map(|index| (*index, wanted.get(index).copied().flatten())).collect()
}

fn is_late(failure: &Failure) -> bool {
    matches!(failure, Failure::Refused { code: ErrorCode::RequestTimedOut, .. })
}

/// Notes the deletions of a response, also beside a failure. A timeout hides no other failure.
fn take(
    topic: &Topic,
    response: DeleteRecordsResponse,
    starts: &mut Starts,
) -> Result<(), Failure> {
    let mut failures = Vec::new();
    for one in response.topics.into_iter().flat_map(|topic| topic.partitions) {
        let (partition, earliest) = (one.partition_index, one.low_watermark);
        let what =
            || format!("records of partition {partition} of `{}` cannot be deleted", topic.name);
        let why = (one.error_code == ErrorCode::PolicyViolation).then(|| POLICIES.into());
        match check(one.error_code, why, what) {
            Ok(()) => {
                _ = starts.insert(partition, Start { partition, earliest, unconfirmed: false })
            }
            Err(failure) => failures.push(failure),
        }
    }
    failures.into_iter().min_by_key(is_late).map_or(Ok(()), Err)
}

/// A deletion goes on after its timeout. The log starts that were `found` since tell how far it is.
fn settle(
    topic: &Topic,
    wanted: &Found,
    found: &Found,
    starts: &mut Starts,
) -> Result<(), Failure> {
    let (mut unconfirmed, mut unfinished) = (Vec::new(), Vec::new());
    for (&partition, wanted) in wanted {
        match found.get(&partition).copied().flatten().zip(*wanted) {
            _ if starts.contains_key(&partition) => {}
            Some((earliest, wanted)) if earliest >= wanted => {
                starts.insert(partition, Start { partition, earliest, unconfirmed: true });
                unconfirmed.push(format!("{}-{partition}", topic.name));
            }
            _ => unfinished.push(format!("{}-{partition}", topic.name)),
        }
    }
    if !unconfirmed.is_empty() {
        progress::warn(format_args!(
            "the records are deleted, but not every replica of {} has confirmed that yet; \
             `corelog cluster status` says what a replica waits for",
            unconfirmed.join(", ")
        ));
    }
    if unfinished.is_empty() {
        return Ok(());
    }
    Err(Failure::Declined(format!(
        "the deletion in {} has timed out, and may still take effect; see `corelog cluster \
         status`, and run the command again",
        unfinished.join(", ")
    )))
}

/// Refuses what a broker would refuse, and names the reason, for which its response has no room.
/// A user who may not see the topic's configs gets the broker's refusal.
fn check_topic(cluster: &mut Cluster, topic: &Topic, configs: &[Config]) -> Result<(), Failure> {
    let name = topic.name.as_str();
    let what = format!("records of `{name}` cannot be deleted");
    let policy = configs.iter().find(|config| config.name == POLICY).and_then(Config::text);
    let why = if let Some(mirror) = mirror_of(cluster, topic) {
        format!("mirror `{mirror}` writes the topic; delete them at the source")
    } else if policy.is_some_and(|policy| policy.contains("compact") && !policy.contains("delete"))
    {
        format!(
            "the topic is compacted, and keeps the last record of each key; write tombstones, or \
             set {POLICY}=compact,delete, with which retention deletes records too"
        )
    } else {
        return check_protection(name, configs, ErrorCode::PolicyViolation, what);
    };
    Err(Failure::Refused { what, code: ErrorCode::PolicyViolation, message: Some(why.into()) })
}

fn preview(cluster: &mut Cluster, topic: &Topic, wanted: &Found) -> Result<Vec<Deletion>, Failure> {
    let indexes: Vec<i32> = wanted.keys().copied().collect();
    let earliest = cluster.offsets(topic, &indexes, EARLIEST)?;
    let latest = cluster.offsets(topic, &indexes, LATEST)?;
    let one = |(index, wanted): (&i32, &Option<i64>)| {
        let end = |ends: &Found| ends.get(index).copied().flatten().unwrap_or(0);
        deletion(topic, *index, *wanted, end(&earliest), end(&latest))
    };
    wanted.iter().map(one).collect()
}

/// As a broker decides: an offset before the log deletes nothing, and one after it is refused.
fn deletion(
    topic: &Topic,
    partition: i32,
    wanted: Option<i64>,
    earliest: i64,
    latest: i64,
) -> Result<Deletion, Failure> {
    let offset = wanted.unwrap_or(latest);
    if offset > latest {
        let topic = topic.name.clone();
        return Err(Failure::Declined(format!(
            "{}, so nothing was deleted; each partition has its own offsets: choose one with \
             --partition, or delete all records with --before end",
            Failure::NoOffset { topic, partition, offset, earliest, latest }
        )));
    }
    let left = offset.max(earliest);
    Ok(Deletion { partition, earliest: left, deleted: left - earliest, kept: latest - left })
}

/// The first offset that is to be left in each partition; none where all there is goes.
fn offsets(
    cluster: &mut Cluster,
    topic: &Topic,
    partitions: &[i32],
    before: Place,
) -> Result<Found, Failure> {
    let all = |offset| partitions.iter().map(|index| (*index, offset)).collect();
    Ok(match before {
        Place::Start => cluster.offsets(topic, partitions, EARLIEST)?,
        // A repeated request must not take the records that have come since the first.
        Place::End => or_end(all(None), &cluster.known_ends(topic, partitions)?),
        Place::Offset(offset) => all(Some(offset)),
        Place::Time(time) => {
            // Asked for first: what comes later is not so old.
            let ends = cluster.offsets(topic, partitions, LATEST)?;
            let found = cluster.offsets(topic, partitions, time)?;
            or_end(found, &ends)
        }
    })
}

/// Where no record is so late, all before the end is older.
fn or_end(found: Found, ends: &Found) -> Found {
    let end = |index: &i32| ends.get(index).copied().flatten();
    found.into_iter().map(|(index, offset)| (index, offset.or(end(&index)))).collect()
}

pub(super) fn request(topic: &Topic, partitions: &[(i32, Option<i64>)]) -> DeleteRecordsRequest {
    let partition = |(index, offset): &(i32, Option<i64>)| DeleteRecordsPartition {
        partition_index: *index,
        offset: offset.unwrap_or(END),
    };
    let partitions = partitions.iter().map(partition).collect();
    let topics = vec![DeleteRecordsTopic { name: topic.wire_name(), partitions }];
    DeleteRecordsRequest { topics, timeout_ms: TIMEOUT_MS }
}

impl fmt::Display for Shortened {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rows = vec![vec!["partition".to_owned(), "earliest".to_owned()]];
        let words = |start: &Start| vec![start.partition.to_string(), start.earliest.to_string()];
        rows.extend(self.partitions.iter().map(words));
        Table(rows).fmt(f)
    }
}

impl fmt::Display for Preview {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rows = vec![
            ["partition", "earliest", "offsets deleted", "offsets kept"]
                .map(str::to_owned)
                .to_vec(),
        ];
        rows.extend(self.partitions.iter().map(|row| {
            let numbers = [i64::from(row.partition), row.earliest, row.deleted, row.kept];
            numbers.map(|number| number.to_string()).to_vec()
        }));
        write!(f, "{}\n\n{}\n\nnothing was changed (--dry-run)", Table(rows), self.loss)
    }
}

#[cfg(test)]
mod tests {
    use corelog_wire::messages::delete_records::{
        DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
    };
    use corelog_wire::uuid::Uuid;

    use super::*;

    fn topic() -> Topic {
        Topic { name: "t".to_owned(), id: Uuid::ZERO, internal: false, partitions: Vec::new() }
    }

    #[test]
    fn no_record_goes_that_comes_later() {
        let ends = Found::from([(0, Some(9)), (3, Some(7))]);
        let found = or_end(Found::from([(0, Some(5)), (3, None)]), &ends);
        assert_eq!(found, Found::from([(0, Some(5)), (3, Some(7))]));
    }

    #[test]
    fn all_there_is_goes_up_to_the_end() {
        let request = request(&topic(), &[(0, Some(5)), (3, None)]);
        let asked = request.topics[0].partitions.iter().map(|p| (p.partition_index, p.offset));
        assert_eq!(asked.collect::<Vec<_>>(), [(0, 5), (3, -1)]);
    }

    #[test]
    fn a_preview_decides_as_a_broker_does() {
        for (wanted, expected) in [
            (Some(2), Some((5, 0, 4))),
            (Some(7), Some((7, 2, 2))),
            (None, Some((9, 4, 0))),
            (Some(10), None),
        ] {
            let found = deletion(&topic(), 0, wanted, 5, 9).ok();
            assert_eq!(found.map(|one| (one.earliest, one.deleted, one.kept)), expected);
        }
    }

    #[test]
    fn a_deletion_that_has_timed_out_is_judged_by_the_log_start() {
        for (wanted, found, is_deleted) in [
            (Some(5), Some(5), true),
            (Some(5), Some(4), false),
            (Some(5), None, false),
            (None, Some(5), false),
        ] {
            let [wanted, found] = [wanted, found].map(|offset| Found::from([(2, offset)]));
            let mut starts = Starts::new();
            let failure = settle(&topic(), &wanted, &found, &mut starts).err();
            let start =
                is_deleted.then_some(Start { partition: 2, earliest: 5, unconfirmed: true });
            assert_eq!((starts.remove(&2), failure.is_none()), (start, is_deleted));
            assert!(failure.is_none_or(|it| it.to_string().contains("t-2 has timed out")));
        }
    }

    #[test]
    fn outcomes_are_told() {
        let answer = |error_code| {
            let partition =
                DeleteRecordsPartitionResult { partition_index: 2, low_watermark: 7, error_code };
            let (name, partitions) = ("t".into(), vec![partition]);
            let topics = vec![DeleteRecordsTopicResult { name, partitions }];
            let (response, mut starts) =
                (DeleteRecordsResponse { topics, ..Default::default() }, Starts::new());
            take(&topic(), response, &mut starts).map(|()| starts.into_values().collect::<Vec<_>>())
        };
        let partitions = answer(ErrorCode::None).expect("deleted");
        let done = Shortened { name: "t".to_owned(), partitions };
        assert_eq!(done.to_string(), "partition  earliest\n2          7");
        let refused = answer(ErrorCode::PolicyViolation).expect_err("refused").to_string();
        assert!(refused.starts_with("records of partition 2 of `t` cannot"), "{refused}");
    }
}
