//! A coordinator that has taken many commits: after a crash it has a few megabytes to read, and
//! knows the last of them.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use corelog_live::calls::{self, CallError, NewTopic};
use corelog_live::client::Client;
use corelog_live::log_dirs;
use corelog_live::process::Launch;
use corelog_live::report::{NotPassed, Outcome, Report};
use corelog_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use corelog_wire::uuid::Uuid;

use crate::churn::{committed, find_coordinator};
use crate::options::Options;
use crate::rounds::{PATIENCE, READY_WITHIN};

const GROUP: &str = "for-long";
const OFFSETS_TOPIC: &str = "__consumer_offsets";
const OFFSET_COMMIT: i16 = 10;

/// Some 50 MB of records in all.
const PARTITIONS: i32 = 100;
const COMMITS: i64 = 500;
const NOTE_BYTES: usize = 1_000;

/// What may be left of them, and when.
const FEW_BYTES: i64 = 5 << 20;
const SOON: Duration = Duration::from_secs(90);

pub(crate) fn run(options: &Options, report: &mut Report) {
    report.test("groups/many-commits-leave-little", || leave_little(options));
}

fn leave_little(options: &Options) -> Outcome {
    let dir = options.dir.join("commits");
    if dir.exists() {
        fs::remove_dir_all(&dir)?;
    }
    let launch = Launch::new(&options.broker, &dir)?.set("log.cleaner.backoff.ms=200");
    let (broker, _) = launch.ready("0", READY_WITHIN)?;
    let mut client = broker.connect(PATIENCE)?;
    let topic = NewTopic { name: "read", partitions: PARTITIONS, configs: &[] };
    let topic = calls::create_topic(&mut client, topic)?;
    calls::eventually(PATIENCE, || find_coordinator(&mut client, GROUP))?;
    for offset in 1..=COMMITS {
        calls::eventually(PATIENCE, || commit(&mut client, topic, offset))?;
    }
    await_compaction(&mut client)?;
    broker.kill()?;

    let (broker, _) = launch.ready("0", READY_WITHIN)?;
    let mut client = broker.connect(PATIENCE)?;
    let left = await_compaction(&mut client)?;
    let found = calls::eventually(PATIENCE, || committed(&mut client, GROUP, topic, PARTITIONS))?;
    match found == Vec::from_iter((0..PARTITIONS).map(|partition| (partition, COMMITS))) {
        true => Ok(format!("{left} bytes are left")),
        false => Err(NotPassed::Failed(format!("committed are {found:?}"))),
    }
}

/// Gives the bytes that are left.
fn await_compaction(client: &mut Client) -> Result<i64, NotPassed> {
    let began = Instant::now();
    loop {
        match log_dirs::topic_bytes(client, OFFSETS_TOPIC)? {
            left @ 1..=FEW_BYTES => return Ok(left),
            left if began.elapsed() > SOON => {
                return Err(NotPassed::Failed(format!("{left} bytes are left")));
            }
            _ => sleep(Duration::from_millis(100)),
        }
    }
}

fn commit(client: &mut Client, topic_id: Uuid, offset: i64) -> Result<(), CallError> {
    let partition = |partition_index| OffsetCommitRequestPartition {
        partition_index,
        committed_offset: offset,
        committed_metadata: Some("n".repeat(NOTE_BYTES).as_str().into()),
        ..OffsetCommitRequestPartition::default()
    };
    let partitions = (0..PARTITIONS).map(partition).collect();
    let request = OffsetCommitRequest {
        group_id: GROUP.into(),
        topics: vec![OffsetCommitRequestTopic { topic_id, partitions, ..Default::default() }],
        ..OffsetCommitRequest::default()
    };
    let response = client.call(OFFSET_COMMIT, &request)?;
    let mut answers = response.topics.iter().flat_map(|topic| &topic.partitions);
    answers.try_for_each(|answer| calls::accepted(answer.error_code))
}
