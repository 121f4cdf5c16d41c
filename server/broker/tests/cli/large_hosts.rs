//! 64 and 128 shards on one core with default settings, a process that can create no more threads,
//! and commits on XFS.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use bytes::Bytes;
use corelog_core::record::{BatchBuilder, Codec, NewRecord};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use rustix::fs::{Mode, OFlags};
use rustix::process::{Resource, geteuid, getrlimit};

use crate::broker::{BrokerProcess, Directory, first_core, run, start_command};
use crate::member::GroupMember;
use crate::wire::RawConnection;
use crate::{json, printed};

const MIB: u64 = 1 << 20;
/// One for each shard of the largest broker.
const PARTITIONS: i32 = 128;
/// The value of a batch that goes through the journal. Two are a range that is spliced.
const JOURNALED: usize = 40 << 10;
/// The value of a batch that goes directly to its segment.
const DIRECT: usize = 600 << 10;
const PATIENCE: Duration = Duration::from_secs(300);

fn default<T: Default>() -> T {
    T::default()
}

/// `command`, run by the program and arguments in `wrapper`.
pub(crate) fn wrapped(wrapper: &[&str], command: Command) -> Command {
    let Some((program, arguments)) = wrapper.split_first() else { return command };
    let mut outer = Command::new(program);
    outer.args(arguments).arg(command.get_program()).args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => outer.env(name, value),
            None => outer.env_remove(name),
        };
    }
    outer
}

fn ask(broker: &BrokerProcess, words: &str) -> String {
    printed(broker.ask(&words.split(' ').collect::<Vec<_>>()))
}

fn batch(partition: i32, bytes: usize) -> Bytes {
    let (mut batch, value) = (BatchBuilder::new(Codec::None), vec![partition as u8; bytes]);
    batch.append(NewRecord { value: Some(&value), ..default() });
    batch.build().expect("a batch")
}

/// Appends one batch to each partition.
pub(crate) fn produce(broker: &BrokerProcess, topic: &str, partitions: Range<i32>, bytes: usize) {
    let data = |index| PartitionProduceData { index, records: Some(batch(index, bytes)) };
    let partition_data = partitions.map(data).collect();
    let topic = TopicProduceData { name: topic.to_owned().into(), partition_data, ..default() };
    let request = ProduceRequest { acks: -1, topic_data: vec![topic], ..default() };
    let response = RawConnection::open(broker.address()).call(9, &request);
    for partition in &response.responses[0].partition_responses {
        assert_eq!(partition.error_code, ErrorCode::None, "{partition:?}");
    }
}

fn fetch_request(partition: i32, fetch_offset: i64, session_epoch: i32) -> FetchRequest {
    let partition_max_bytes = 8 << 20;
    let wanted = FetchPartition { partition, fetch_offset, partition_max_bytes, ..default() };
    let topics = vec![FetchTopic { topic: "t".into(), partitions: vec![wanted], ..default() }];
    FetchRequest { topics, session_epoch, ..default() }
}

/// Checks that each partition of `t` has exactly `batches` batches, on a connection of its own.
pub(crate) fn check_records(
    broker: &BrokerProcess,
    partitions: Range<i32>,
    batches: i64,
    bytes: usize,
) {
    /// The broker sets the fields before the checksum.
    const CHECKSUM_AT: usize = 17;
    for partition in partitions {
        let (mut connection, expected) =
            (RawConnection::open(broker.address()), batch(partition, bytes));
        let mut offset = 0;
        while offset < batches {
            let response = connection.call(12, &fetch_request(partition, offset, -1));
            let data = &response.responses[0].partitions[0];
            assert_eq!((data.error_code, data.high_watermark), (ErrorCode::None, batches));
            let records = data.records.as_ref().and_then(|it| it.as_bytes()).expect("records");
            assert!(!records.is_empty(), "partition {partition} at offset {offset}");
            for found in records.chunks(expected.len()) {
                assert!(found[CHECKSUM_AT..] == expected[CHECKSUM_AT..], "partition {partition}");
                offset += 1;
            }
        }
    }
}

/// The text of one file of each thread.
fn thread_files(broker: &BrokerProcess, file: &str) -> Vec<String> {
    let threads = fs::read_dir(format!("/proc/{}/task", broker.pid())).expect("it runs");
    threads.flatten().filter_map(|it| fs::read_to_string(it.path().join(file)).ok()).collect()
}

/// Starts with the defaults, but for the number of shards.
fn start(directory: &Directory, shards: usize) -> BrokerProcess {
    BrokerProcess::start_on_cores(directory, &first_core(), &[&format!("shards.per.core={shards}")])
}

/// Whether this process's hard limits let 128 shards start.
fn limits_suffice() -> bool {
    let allows = |resource, needed| getrlimit(resource).maximum.is_none_or(|hard| hard >= needed);
    allows(Resource::Nofile, 17_000) && (geteuid().is_root() || allows(Resource::Memlock, 64 * MIB))
}

#[track_caller]
fn wait_until<T: std::fmt::Debug>(read: impl Fn() -> T, is_expected: impl Fn(&T) -> bool) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let found = read();
        if is_expected(&found) {
            return;
        }
        assert!(Instant::now() < deadline, "{found:?}");
        sleep(Duration::from_millis(100));
    }
}

/// The number of journal files of each size in MiB.
fn journals(directory: &Directory) -> BTreeMap<u64, usize> {
    let mut counts = BTreeMap::new();
    for entry in fs::read_dir(directory.0.join("journal")).expect("journals").flatten() {
        *counts.entry(entry.metadata().expect("a file").len() / MIB).or_default() += 1;
    }
    counts
}

/// The capacities of the broker's pipes, other than its standard streams.
fn pipe_sizes(broker: &BrokerProcess) -> Vec<u64> {
    let mut sizes = BTreeMap::new();
    for entry in fs::read_dir(format!("/proc/{}/fd", broker.pid())).expect("it runs").flatten() {
        let is_standard = ["0", "1", "2"].iter().any(|number| entry.file_name() == *number);
        let target = fs::read_link(entry.path()).unwrap_or_default();
        if !is_standard && target.to_string_lossy().starts_with("pipe:") {
            let pipe = rustix::fs::open(entry.path(), OFlags::NONBLOCK, Mode::empty());
            let size = pipe.and_then(rustix::pipe::fcntl_getpipe_size).expect("a pipe");
            sizes.insert(target, size as u64);
        }
    }
    sizes.into_values().collect()
}

/// Checks what a broker of `shards` shards takes of the machine, once it is idle.
fn check_size(broker: &BrokerProcess, directory: &Directory, shards: usize) {
    // Shard 0 keeps large files for the metadata.
    let expected = BTreeMap::from([(8, 4 * (shards - 1)), (32, 4)]);
    wait_until(|| journals(directory), |found| *found == expected);
    let own_threads = || {
        let names = thread_files(broker, "comm");
        names.iter().filter(|name| !name.starts_with("iou-wrk")).count()
    };
    wait_until(own_threads, |count| (2 * shards..2 * shards + 22).contains(count));
    let pipes = pipe_sizes(broker);
    assert!(pipes.contains(&MIB) && pipes.iter().all(|size| *size >= 64 << 10), "{pipes:?}");
    assert!(pipes.iter().sum::<u64>() <= 48 * MIB, "{pipes:?}");
}

/// One shard gets all of the 1,000 slots.
fn check_sessions(broker: &BrokerProcess, end_offset: i64) {
    let mut connection = RawConnection::open(broker.address());
    let mut is_granted = || connection.call(12, &fetch_request(0, end_offset, 0)).session_id != 0;
    let granted = (0..2_000).take_while(|_| is_granted()).count();
    // A connection that moves to another shard gets that shard's guaranteed slots too.
    assert!((1_000..1_020).contains(&granted), "{granted} sessions");
}

/// Checks the offsets that the previous broker committed, and commits the log end offsets.
fn check_group(broker: &BrokerProcess, committed: i64, end_offset: i64) {
    let described = json(broker.ask(&["group", "describe", "g", "-o", "json"]));
    let rows = described["partitions"].as_array().expect("an array");
    assert_eq!(rows.len(), PARTITIONS as usize);
    assert!(rows.iter().all(|row| row["committed"] == committed && row["latest"] == end_offset));
    let member = GroupMember::consumer(broker.address(), "members", "t");
    assert!(ask(broker, "group describe members").contains(&member.id));
    member.leave();
    ask(broker, "group reset g --topic t --to latest");
}

#[test]
fn records_and_groups_survive_kills_and_restarts_with_64_and_128_shards() {
    if !limits_suffice() {
        return eprintln!("skipped: 128 shards need `ulimit -Hn 17000` and `ulimit -Hl 65536`");
    }
    let directory = Directory::new();
    let produce_round = |broker: &BrokerProcess| {
        (0..2).for_each(|_| produce(broker, "t", 0..PARTITIONS, JOURNALED));
    };
    let broker = start(&directory, 2);
    ask(&broker, &format!("topic create t --partitions {PARTITIONS}"));
    ask(&broker, "topic create large --config max.message.bytes=8000000");
    produce_round(&broker);
    ask(&broker, "group reset g --topic t --to latest");
    wait_until(|| journals(&directory), |found| *found == BTreeMap::from([(32, 8)]));
    // Dropping a broker kills it.
    drop(broker);
    for (shards, batches) in [(64, 4), (128, 6)] {
        let broker = start(&directory, shards);
        produce_round(&broker);
        // Three times what a journal file of 8 MiB takes.
        produce(&broker, "large", 0..1, 6 << 20);
        check_records(&broker, 0..PARTITIONS, batches, JOURNALED);
        check_group(&broker, batches - 2, batches);
        check_sessions(&broker, batches);
        check_size(&broker, &directory, shards);
    }
    let broker = start(&directory, 128);
    check_records(&broker, 0..PARTITIONS, 6, JOURNALED);
    let (status, log) = broker.terminate();
    assert!(status.success() && !log.contains("ERROR"), "{log}");
}

#[test]
fn a_broker_that_can_create_no_thread_keeps_serving() {
    ["io_uring", "epoll"].into_iter().for_each(serve_without_threads);
}

fn serve_without_threads(backend: &str) {
    const SHARDS: i32 = 4;
    // The limit does not apply to root. The capability lets `nobody` use the build directory.
    let user: &[&str] = match geteuid().is_root() {
        true => &[
            "setpriv",
            "--reuid=65534",
            "--regid=65534",
            "--clear-groups",
            "--inh-caps=+dac_override",
            "--ambient-caps=+dac_override",
        ],
        false => &[],
    };
    let parent = Directory::new();
    let directory = Directory(parent.0.join("data"));
    // The second broker has no record in memory, and reads the files.
    for batches in [2, 4] {
        let mut command = start_command(&directory, "127.0.0.1:0");
        command.args(["--set", &format!("shards.per.core={SHARDS}")]);
        command.args(["--set", &format!("io.backend={backend}")]);
        let broker = BrokerProcess::spawn(wrapped(user, command));
        let mut limit = Command::new("prlimit");
        limit.args(["--nproc=1", "--pid", &broker.pid().to_string()]);
        printed(run(wrapped(user, limit), b""));
        if batches == 2 {
            ask(&broker, &format!("topic create t --partitions {SHARDS}"));
            ask(&broker, &format!("topic create small --partitions {SHARDS}"));
        }
        // A write into a preallocated segment needs no worker. The flush of these extends a file.
        produce(&broker, "small", 0..SHARDS, JOURNALED);
        (0..2).for_each(|_| produce(&broker, "t", 0..SHARDS, DIRECT));
        check_records(&broker, 0..SHARDS, batches, DIRECT);
        let (status, log) = broker.terminate();
        assert!(status.success() && !log.contains("ERROR"), "{log}");
        let is_warning =
            |line: &str| line.contains(&format!("{backend} worker")) && line.contains("TasksMax");
        assert!(log.lines().any(is_warning), "{log}");
    }
}

/// How often the broker's io_uring workers have slept.
fn worker_sleeps(broker: &BrokerProcess) -> u64 {
    let sleeps = |status: &String| -> Option<u64> {
        let mut lines = status.lines();
        lines.next().filter(|name| name.contains("iou-wrk"))?;
        lines.find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"))?.trim().parse().ok()
    };
    thread_files(broker, "status").iter().filter_map(sleeps).sum()
}

/// Creates an XFS image, if this user can mount one.
fn make_xfs(image: &Path, mount: &[&str]) -> bool {
    let succeeds = |mut command: Command| command.output().is_ok_and(|it| it.status.success());
    File::create(image).and_then(|file| file.set_len(1024 * MIB)).expect("a sparse file");
    let mut mkfs = Command::new("mkfs.xfs");
    mkfs.arg(image);
    geteuid().is_root() && succeeds(mkfs) && succeeds(wrapped(mount, Command::new("true")))
}

#[test]
fn commits_on_xfs_need_no_kernel_worker() {
    const COMMITS: u64 = 60;
    /// At least one tick of the kernel's clock.
    const PAUSE: Duration = Duration::from_millis(10);
    let parent = Directory::new();
    let (image, directory) = (parent.0.join("image"), Directory(parent.0.join("mount")));
    fs::create_dir(&directory.0).expect("a mount point");
    // The mount and its loop device end with the process.
    let script = r#"mount -o loop "$0/image" "$0/mount" && exec "$@""#;
    let mount = ["unshare", "--mount", "sh", "-c", script, parent.0.to_str().expect("UTF-8")];
    if !make_xfs(&image, &mount) {
        return eprintln!("skipped: needs root, mkfs.xfs and a loop device");
    }
    let broker = BrokerProcess::spawn(wrapped(&mount, start_command(&directory, "127.0.0.1:0")));
    ask(&broker, "topic create t");
    let before = worker_sleeps(&broker);
    for _ in 0..COMMITS {
        sleep(PAUSE);
        produce(&broker, "t", 0..1, 1);
    }
    let sleeps = worker_sleeps(&broker).saturating_sub(before);
    assert!(sleeps < COMMITS / 2, "{sleeps} operations on workers for {COMMITS} commits");
    check_records(&broker, 0..1, COMMITS as i64, 1);
}
