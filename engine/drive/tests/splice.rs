//! File ranges reach the socket byte for byte, however slowly it is read and however many read.

use std::collections::BTreeSet;
use std::fs;
use std::io::Read;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::Duration;

use crate::common::client::{Client, batch, file_body, flushed_body, partition};
use crate::common::dir::TestDir;
use crate::common::service::FILE_BATCH;
use crate::common::{Broker, eventually, settings};
use corelog_core::id::{LeaderEpoch, Offset, TopicId, TopicPartition};
use corelog_core::record::batch::stamp;
use corelog_drive::{DirectIo, Settings};
use corelog_os::file::{self, Access, Existence};
use corelog_os::pagecache;

const LEN: usize = 240 * FILE_BATCH as usize;

/// A segment that no core knows of; a file is a file.
fn make_file(dir: &TestDir) -> (TopicPartition, Vec<u8>) {
    let topic = TopicId([9; 16]);
    let len = FILE_BATCH as usize;
    let mut bytes = batch(0, 2 * len - batch(0, len).len()).repeat(LEN / len);
    for (offset, batch) in (0..).zip(bytes.chunks_mut(len)) {
        stamp(batch, Offset(offset), LeaderEpoch(0));
    }
    let partition = partition(topic, 0);
    let path = segment(dir, partition);
    fs::create_dir_all(path.parent().expect("a directory's file")).expect("a directory");
    fs::write(path, &bytes).expect("a file");
    (partition, bytes)
}

fn segment(dir: &TestDir, partition: TopicPartition) -> PathBuf {
    let place = dir.path().join("topics").join(partition.topic.to_string()).join("0");
    place.join("00000000000000000000.log")
}

/// A file of which nothing is in memory.
fn make_cold_file(dir: &TestDir) -> (TopicPartition, Vec<u8>) {
    let made = make_file(dir);
    let file = fs::File::open(segment(dir, made.0)).expect("a file");
    file.sync_all().expect("on the disk");
    // The kernel passes over pages that it is working on.
    let is_evicted = |_| {
        pagecache::evict(&file).expect("evicted");
        let is_held = pagecache::holds_any(&file, 0..LEN as u64).expect("the kernel tells");
        std::thread::sleep(std::time::Duration::from_millis(if is_held { 10 } else { 0 }));
        !is_held
    };
    assert!((0..3_000).any(is_evicted), "the file stays in the page cache");
    made
}

#[test]
fn no_shard_keeps_an_unused_or_removed_file_open() {
    let dir = TestDir::new();
    let broker = Broker::start(settings(dir.path(), 2));
    let mut clients = [0, 1].map(|shard| Client::connect_to_shard(broker.address(), shard));
    let partition = partition(clients[0].create("removed", 1), 0);
    let path = segment(&dir, partition);
    fs::create_dir_all(path.parent().expect("a directory's file")).expect("a directory");
    fs::write(path, [7; 4096]).expect("a file");
    let root = fs::canonicalize(dir.path()).expect("there");
    let open = || {
        let all = fs::read_dir("/proc/self/fd").expect("readable").flatten();
        let files = all.filter_map(|entry| fs::read_link(entry.path()).ok());
        let places = [root.join("removed"), root.join("topics").join(partition.topic.to_string())];
        files.filter(|file| places.iter().any(|place| file.starts_with(place))).count()
    };
    for is_deleted in [false, true] {
        eventually("both shards have it open", || {
            for client in &mut clients {
                client.ask(&file_body(partition, 0, 0, 100)).expect("sent");
            }
            open() == 2
        });
        if is_deleted {
            clients[0].delete(partition.topic);
        }
        eventually("its space can come free", || open() == 0);
    }
}

#[test]
fn no_shard_sends_the_old_file_of_a_partition_that_has_returned() {
    let dir = TestDir::new();
    let broker = Broker::start(settings(dir.path(), 2));
    let mut clients = [0, 1].map(|shard| Client::connect_to_shard(broker.address(), shard));
    let partition = partition(clients[0].create("returned", 1), 0);
    let path = segment(&dir, partition);
    for byte in [7, 8] {
        fs::create_dir_all(path.parent().expect("a directory's file")).expect("a directory");
        fs::write(&path, [byte; 4096]).expect("a file");
        for client in &mut clients {
            assert!(client.ask(&file_body(partition, 0, 0, 100)).expect("sent") == [byte; 100]);
        }
        if byte == 7 {
            // With another name, the old file does not look removed.
            fs::hard_link(&path, dir.path().join("backup")).expect("a link");
            clients[0].delete(partition.topic);
            let topic = dir.path().join("topics").join(partition.topic.to_string());
            eventually("the topic is removed", || !topic.exists());
        }
    }
}

#[test]
fn ranges_are_sent_whole_from_any_position() {
    let dir = TestDir::new();
    let broker = Broker::start(settings(dir.path(), 1));
    let (partition, bytes) = make_file(&dir);
    let mut client = Client::connect(broker.address());
    let ranges = [
        (0, LEN),
        (1, 65_535),
        (1, 65_536),
        (4095, 2),
        (4096, 4096),
        (12_345, 3 << 20),
        (LEN - 65_536, 65_536),
        (LEN - 10, 10),
    ];
    for (at, len) in ranges {
        let sent = client.ask(&file_body(partition, 0, at as u64, len as u64)).expect("sent");
        assert!(sent == bytes[at..at + len], "{at} {len}");
    }
}

#[test]
fn only_what_is_read_again_goes_through_the_page_cache() {
    // Odd sizes: ranges begin and end anywhere in the chunks that are read.
    const PIECE: u64 = 10 * FILE_BATCH;
    let dir = TestDir::new();
    let broker = Broker::start(settings(dir.path(), 1));
    let (partition, bytes) = make_cold_file(&dir);
    let path = segment(&dir, partition);
    let file = file::open(&path, Access::Read, Existence::Present).expect("a file");
    let cached =
        || (0..LEN as u64).step_by(PIECE as usize).filter(|at| pagecache::holds(&file, *at, 1));
    let mut client = Client::connect(broker.address());
    for all in [0..=1, 22..=24, 22..=24] {
        for at in (0..LEN as u64).step_by(PIECE as usize) {
            let len = PIECE.min(LEN as u64 - at);
            let body = flushed_body(partition, 0, [at, len, LEN as u64]);
            let sent = client.ask(&body).expect("sent");
            assert!(sent == bytes[at as usize..(at + len) as usize], "{at}");
        }
        // The last chunk of a file that does not end with one is never read past the page cache.
        assert!(all.contains(&cached().count()), "{} cached, {all:?}", cached().count());
    }
}

/// Bytes that this process has read from devices.
fn device_bytes() -> usize {
    let counters = fs::read_to_string("/proc/self/io").expect("proc");
    let count = counters.lines().find_map(|line| line.strip_prefix("read_bytes: "));
    count.expect("a counter").parse().expect("a number")
}

/// Reads a file on two shards, with so many batches in the fetches of each reader. All fetch the
/// first batch, and then each pauses `lag` rounds longer than the one before. Exactly the fetches
/// with the `damaged` byte must fail. Returns the bytes that were read from the device.
fn read_together(batches: &[u64], lag: usize, damaged: Option<u64>) -> usize {
    const END: u64 = LEN as u64;
    let dir = TestDir::new();
    let broker = Broker::start(Settings { answer_bytes: 256 << 20, ..settings(dir.path(), 2) });
    let (partition, bytes) = make_cold_file(&dir);
    if let Some(at) = damaged {
        let file = fs::File::options().write(true).open(segment(&dir, partition)).expect("a file");
        file::write_all_at(&file, &[!bytes[at as usize]], at).expect("written");
        file.sync_all().and_then(|()| pagecache::evict(&file)).expect("evicted");
    }
    let connect = |index: usize| Client::connect_to_shard(broker.address(), index as u16 % 2);
    let mut clients = Vec::from_iter((0..batches.len()).map(connect));
    let (mut positions, mut round, before) = (vec![0_u64; batches.len()], 0, device_bytes());
    while positions.iter().any(|at| *at < END) {
        let mut asked = Vec::new();
        for (index, at) in positions.iter_mut().enumerate() {
            if *at < END && (round == 0 || round > index * lag) {
                let count = if round == 0 { 1 } else { batches[index] };
                let end = END.min(*at + count * FILE_BATCH);
                clients[index].send(&flushed_body(partition, 0, [*at, end - *at, END]));
                asked.push((index, *at..end));
                *at = end;
            }
        }
        for (index, range) in asked {
            let is_sound = damaged.is_none_or(|at| !range.contains(&at));
            let expected = is_sound.then_some(&bytes[range.start as usize..range.end as usize]);
            assert!(clients[index].receive().ok().as_deref() == expected, "{index} {range:?}");
        }
        round += 1;
    }
    device_bytes() - before
}

#[test]
fn neighbours_on_any_shard_read_the_device_once() {
    // The kernel counts for the whole process, so the test needs one to itself.
    const NAME: &str = "splice::neighbours_on_any_shard_read_the_device_once";
    if std::env::var_os("IS_ONLY_TEST").is_none() {
        let mut command = Command::new(std::env::current_exe().expect("a path"));
        command.args(["--exact", NAME]).env("IS_ONLY_TEST", "1");
        let output = command.output().expect("it starts");
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(printed.contains("ok. 1 passed"), "{printed}");
        return;
    }
    let rows: [(&[u64], usize); 4] =
        [(&[10], 0), (&[10; 4], 0), (&[10; 4], 4), (&[7, 10, 9, 13], 1)];
    for (batches, lag) in rows {
        let read = read_together(batches, lag, None);
        assert!((LEN * 9 / 10..LEN * 3 / 2).contains(&read), "{batches:?} {lag}: {read}");
    }
}

#[test]
fn damage_fails_each_neighbour_that_asks_for_it_and_no_other() {
    for (batches, lag) in [([10; 4], 0), ([10; 4], 2), ([10, 5, 9, 7], 0)] {
        read_together(&batches, lag, Some(8 * FILE_BATCH + 500));
    }
}

#[test]
fn a_range_that_is_evicted_before_it_is_sent_is_verified_again() {
    let dir = TestDir::new();
    let broker = Broker::start(settings(dir.path(), 1));
    let (partition, bytes) = make_file(&dir);
    let file = fs::File::options().write(true).open(segment(&dir, partition)).expect("a file");
    file::write_all_at(&file, b"wrong", 5 * FILE_BATCH + 100).expect("written");
    file.sync_all().and_then(|()| pagecache::evict(&file)).expect("evicted");
    let mut client = Client::connect(broker.address());
    assert!(client.ask(&file_body(partition, 0, 0, 300_000)).expect("sent") == bytes[..300_000]);
    client.send(&file_body(partition, 0, 5 * FILE_BATCH, FILE_BATCH));
    assert!(client.try_receive().is_err());
}

#[test]
fn many_readers_of_what_is_on_the_disk_get_everything() {
    let dir = TestDir::new();
    let broker = Broker::start(settings(dir.path(), 1));
    let (partition, bytes) = make_cold_file(&dir);
    let address = broker.address();
    let whole = &bytes;
    // More readers than chunks, each of its own part.
    thread::scope(|scope| {
        for reader in 0..24 {
            scope.spawn(move || {
                let mut client = Client::connect(address);
                for piece in 0..10 {
                    let at = reader * (LEN as u64 / 24) + piece * 100_001;
                    let body = flushed_body(partition, 0, [at, 100_001, LEN as u64]);
                    let sent = client.ask(&body).expect("sent");
                    assert!(sent == whole[at as usize..][..100_001], "{reader} {piece}");
                }
            });
        }
    });
}

#[test]
fn a_slow_reader_gets_everything_and_holds_up_nobody() {
    let dir = TestDir::new();
    let broker = Broker::start(settings(dir.path(), 1));
    let (partition, bytes) = make_file(&dir);
    let address = broker.address();
    let whole = file_body(partition, 0, 0, LEN as u64);
    // Far more slow readers than a shard has pipes.
    let slow: Vec<_> = (0..60)
        .map(|_| {
            let mut client = Client::connect(address);
            client.send(&whole);
            client
        })
        .collect();
    thread::sleep(Duration::from_millis(300));
    let mut quick = Client::connect(address);
    assert!(quick.ask(&whole).expect("sent") == bytes);
    assert_eq!(connections(address), 61, "it was served while all slow readers were still there");

    let mut slow = slow.into_iter();
    let mut patient = slow.next().expect("sixty");
    let mut received = Vec::new();
    let mut chunk = vec![0; 300_000];
    while received.len() < LEN + 5 {
        let count = patient.stream.read(&mut chunk).expect("more");
        assert!(count > 0, "closed after {}", received.len());
        received.extend_from_slice(&chunk[..count]);
        thread::sleep(Duration::from_millis(4));
    }
    assert!(received[5..] == bytes);
    // The others go away amid their answers.
    drop(slow);
    assert!(quick.ask(&whole).expect("sent") == bytes);
    broker.stop();
}

#[test]
fn an_answer_that_cannot_be_completed_closes_the_connection() {
    let dir = TestDir::new();
    let broker = Broker::start(settings(dir.path(), 1));
    let (partition, _) = make_file(&dir);
    for (base, at, len) in [
        (0, LEN - 10, 100_000),
        (0, LEN - 10, 11),
        (0, LEN + 10_000_000, 100_000),
        (1, 0, 10),
        (1, 0, 100_000),
    ] {
        let mut client = Client::connect(broker.address());
        client.send(&file_body(partition, base, at as u64, len));
        assert!(client.try_receive().is_err(), "{base} {at} {len}");
    }
}

#[test]
fn a_reader_that_goes_away_lets_go_of_the_file() {
    let dir = TestDir::new();
    let broker = Broker::start(settings(dir.path(), 1));
    let (partition, _) = make_file(&dir);
    let clients: Vec<_> = (0..20)
        .map(|_| {
            let mut client = Client::connect(broker.address());
            client.send(&file_body(partition, 0, 0, LEN as u64));
            client.stream.read_exact(&mut [0; 5]).expect("it has begun");
            client
        })
        .collect();
    let connections = || connections(broker.address());
    assert_eq!(connections(), 20);
    drop(clients);
    eventually("connections are closed", || connections() == 0);
    let mut client = Client::connect(broker.address());
    assert_eq!(client.echo(b"x"), b"x");
    broker.stop();
}

/// Connections that the broker has not closed, as the kernel sees them: a closed one may linger for
/// the peer's sake, but has no owner any more.
fn connections(address: SocketAddr) -> usize {
    let local = format!(":{:04X}", address.port());
    let table = fs::read_to_string("/proc/net/tcp").expect("proc");
    let owned = |line: &str| {
        let mut words = line.split_whitespace().skip(1);
        let (at, peer) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let (state, inode) = (words.next().unwrap_or_default(), words.nth(5).unwrap_or_default());
        let ours = at.ends_with(&local) && state != "0A" && inode != "0";
        ours.then(|| peer.to_owned())
    };
    // The kernel may list one twice when others come and go meanwhile.
    table.lines().skip(1).filter_map(owned).collect::<BTreeSet<_>>().len()
}

#[test]
fn without_direct_io_or_on_a_tmpfs_a_socket_holds_no_page_of_the_file() {
    overwrite_a_response(&TestDir::new(), DirectIo::Never);
    if rustix::fs::statvfs("/dev/shm").is_ok_and(|it| it.f_bavail * it.f_frsize > 1 << 30) {
        let dir = TestDir(format!("/dev/shm/corelog-drive-{}", std::process::id()).into());
        overwrite_a_response(&dir, DirectIo::Preferred);
    }
}

fn overwrite_a_response(dir: &TestDir, direct_io: DirectIo) {
    let broker = Broker::start(Settings { direct_io, ..settings(dir.path(), 1) });
    let (partition, bytes) = make_file(dir);
    let written = fs::File::open(segment(dir, partition)).expect("a file");
    written.sync_all().and_then(|()| pagecache::evict(&written)).expect("evicted, or on a tmpfs");
    let mut client = Client::connect(broker.address());
    for (at, len) in [(4095, 2), (12_345, 3 << 20), (LEN - 10, 10)] {
        let sent = client.ask(&file_body(partition, 0, at as u64, len as u64)).expect("sent");
        assert!(sent == bytes[at..at + len], "{at} {len}");
    }
    client.send(&file_body(partition, 0, 0, 4096));
    let mut unread = [0; 4096];
    eventually("the response arrives", || client.stream.peek(&mut unread).ok() == Some(4096));
    let file = fs::File::options().write(true).open(segment(dir, partition)).expect("a file");
    file::write_all_at(&file, &[0xee; 4096], 0).expect("written");
    assert!(client.receive().expect("sent") == bytes[..4096]);
}
