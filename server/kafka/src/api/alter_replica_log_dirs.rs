//! AlterReplicaLogDirs: partitions begin to move to other directories; DescribeLogDirs tells how
//! far they are. Kafka's rules are in `ReplicaManager.alterReplicaLogDirs`.

use std::collections::BTreeMap;
use std::path::Path;

use corelog_core::id::DirectoryIndex;
use corelog_core::io::request::Move;
use corelog_core::log::ReadError;
use corelog_core::metadata::Image;
use corelog_core::metadata::changes::{Action, Change, Field, Kind};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::broker::Directory;
use crate::call::Call;
use crate::change_batch::ChangeBatch;
use crate::{topics, translate};

/// By topic and partition: its move, or why there is none.
type Plan = BTreeMap<(Str, i32), Result<Move, ErrorCode>>;

impl Handler for AlterReplicaLogDirsRequest {
    const DENIAL: Option<Denial<Self>> = Denial::of_cluster(|request, _, error| {
        let mut plan = Plan::new();
        for topic in request.dirs.iter().flat_map(|directory| &directory.topics) {
            let refused = |index: &i32| ((topic.name.clone(), *index), Err(error.code));
            plan.extend(topic.partitions.iter().map(refused));
        }
        response(plan, Vec::new())
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        call.begin_change();
        let (broker, mut batch) = (call.broker.clone(), ChangeBatch::new(&call));
        let (directories, image) = (broker.directories().await, broker.image());
        let decide = move || {
            let plan = plan(&self, &image, &directories);
            let moves: Vec<Move> = plan.values().flatten().copied().collect();
            let partitions = Vec::from_iter(moves.iter().map(|one| one.partition));
            (moves, partitions, plan, directories)
        };
        let (call, (moves, partitions, plan, directories)) = call.offload(decide).await;
        let (logs, id) = (broker.describe(&partitions).await, broker.id());
        let noted = broker.begin_moves(moves).await;
        let finish = move || {
            let path = |index| {
                let directory = directories.iter().find(|one| one.online == Some(index))?;
                Some(directory.path.display())
            };
            let planned = plan.iter().filter_map(|(place, one)| Some((place, one.ok()?.to)));
            for ((((name, index), to), log), result) in planned.zip(logs).zip(&noted) {
                if result.is_ok() {
                    let from = log.ok().and_then(|log| path(log.directory));
                    let field = format!("partition {index} on broker {id}");
                    let summary = format!("moves {name}-{index} to another directory");
                    let change = Change::new(Kind::Directory, Action::Altered, name, summary);
                    batch.push(change.with([Field::new(field, from, path(to))]));
                }
            }
            drop(partitions);
            (response(plan, noted), batch)
        };
        let (call, (response, batch)) = call.offload(finish).await;
        batch.record(&call).await;
        call.respond_offloaded(move || response).await
    }
}

/// Of a partition that is named several times, the last counts.
fn plan(request: &AlterReplicaLogDirsRequest, image: &Image, directories: &[Directory]) -> Plan {
    let mut plan = Plan::new();
    for directory in &request.dirs {
        let to = target(&directory.path, directories);
        for wanted in &directory.topics {
            let topic = topics::find(image, Uuid::ZERO, &wanted.name);
            for &index in &wanted.partitions {
                let partition = topic.and_then(|topic| topics::partition(topic, index));
                let planned = to.and_then(|to| Ok(Move { partition: partition?, to }));
                plan.insert((wanted.name.clone(), index), planned);
            }
        }
    }
    plan
}

fn target(path: &str, directories: &[Directory]) -> Result<DirectoryIndex, ErrorCode> {
    let found = directories.iter().find(|directory| directory.path == Path::new(path));
    let found = found.ok_or(ErrorCode::LogDirNotFound)?;
    let index = found.online.ok_or(ErrorCode::KafkaStorageError)?;
    if found.is_cordoned { Err(ErrorCode::InvalidReplicaAssignment) } else { Ok(index) }
}

/// `noted` has the engine's answer to each move of the plan.
fn response(plan: Plan, noted: Vec<Result<(), ReadError>>) -> AlterReplicaLogDirsResponse {
    let mut noted = noted.into_iter();
    let mut results: Vec<AlterReplicaLogDirTopicResult> = Vec::new();
    for ((topic_name, partition_index), planned) in plan {
        let error_code = match planned.map(|_| noted.next().unwrap_or(Err(ReadError::Offline))) {
            Ok(Ok(())) => ErrorCode::None,
            // With this one Kafka's tool asks again.
            Ok(Err(ReadError::Moved | ReadError::NotLeader)) => ErrorCode::ReplicaNotAvailable,
            Ok(Err(error)) => translate::read(error),
            Err(code) => code,
        };
        let result = AlterReplicaLogDirPartitionResult { partition_index, error_code };
        match results.last_mut().filter(|last| last.topic_name == topic_name) {
            Some(last) => last.partitions.push(result),
            None => {
                results.push(AlterReplicaLogDirTopicResult { topic_name, partitions: vec![result] })
            }
        }
    }
    AlterReplicaLogDirsResponse { throttle_time_ms: 0, results }
}

#[cfg(test)]
mod tests {
    use corelog_wire::messages::alter_replica_log_dirs::{
        AlterReplicaLogDir, AlterReplicaLogDirTopic,
    };

    use super::*;

    #[test]
    fn the_directory_is_checked_before_the_partition() {
        let image = topics::tests::image_of(&[("t", 1)]);
        let directories =
            [("/a", Some(DirectoryIndex(0))), ("/b", None), ("/c", Some(DirectoryIndex(1)))].map(
                |(path, online)| Directory { path: path.into(), online, is_cordoned: path == "/c" },
            );
        for (paths, name, index, noted, code) in [
            (&["/a"][..], "t", 0, Ok(()), ErrorCode::None),
            (&["/b", "/a"], "t", 0, Ok(()), ErrorCode::None),
            (&["/a"], "t", 0, Err(ReadError::Offline), ErrorCode::KafkaStorageError),
            (&["/a"], "t", 0, Err(ReadError::Moved), ErrorCode::ReplicaNotAvailable),
            (&["/a"], "t", 0, Err(ReadError::NotLeader), ErrorCode::ReplicaNotAvailable),
            (&["/a"], "t", 1, Ok(()), ErrorCode::UnknownTopicOrPartition),
            (&["/a"], "u", 0, Ok(()), ErrorCode::UnknownTopicOrPartition),
            (&["/b"], "u", 0, Ok(()), ErrorCode::KafkaStorageError),
            (&["/c"], "u", 0, Ok(()), ErrorCode::InvalidReplicaAssignment),
            (&["a"], "u", 0, Ok(()), ErrorCode::LogDirNotFound),
        ] {
            let topics =
                vec![AlterReplicaLogDirTopic { name: name.into(), partitions: vec![index] }];
            let directory =
                |&path: &&str| AlterReplicaLogDir { path: path.into(), topics: topics.clone() };
            let request =
                AlterReplicaLogDirsRequest { dirs: paths.iter().map(directory).collect() };
            let results = response(plan(&request, &image, &directories), vec![noted]).results;
            let codes: Vec<_> = results[0].partitions.iter().map(|one| one.error_code).collect();
            assert_eq!(codes, [code], "{paths:?} {name} {index}");
        }
    }
}
