//! Recent records are lent to sockets, and a reader that stalls still gets the right bytes.

use std::fs;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use corelog_client::Stream;
use corelog_core::record::{BatchBuilder, Codec, NewRecord, batch};
use corelog_live::calls::{FETCH, Limits, NewTopic, PRODUCE, Place};
use corelog_live::calls::{create_topic, eventually, fetch_request, produce, produce_request};
use corelog_live::metrics::scrape;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::FetchRequest;
use corelog_wire::messages::produce::ProduceRequest;

use crate::broker::{BrokerProcess, Directory, start_command};
use crate::daemon::SECCOMP;
use crate::large_hosts::wrapped;

const PATIENCE: Duration = Duration::from_secs(300);

/// A tail of 10 MiB, whose slabs are soon reused.
const SETTINGS: [&str; 2] = ["memory.share.tail=8", "http.listener=127.0.0.1:0"];

const BATCH_BYTES: usize = 100_000;

/// Batches of one write, and of one fetch.
const WRITTEN: usize = 40;
const FETCHED: usize = 8;

/// More than the five huge pages that this broker's sockets may hold.
const READERS: usize = 8;

const LENT: &str = "corelog_lent_bytes_total";
const HELD: &str = r#"corelog_memory_used_bytes{shard="0",class="lent"}"#;
const LIMIT: &str = r#"corelog_memory_limit_bytes{shard="0",class="lent"}"#;

fn batch_of(byte: u8) -> Bytes {
    let (mut batch, value) = (BatchBuilder::new(Codec::None), vec![byte; BATCH_BYTES]);
    batch.append(NewRecord { value: Some(&value), ..NewRecord::default() });
    batch.build().expect("a batch")
}

struct Site {
    broker: BrokerProcess,
    http: SocketAddr,
    producer: Stream,
    /// The end of the log.
    end: Place,
    deadline: Instant,
}

impl Site {
    fn start(directory: &Directory, wrapper: &[&str]) -> Site {
        let mut command = start_command(directory, "127.0.0.1:0");
        command.args(SETTINGS.iter().flat_map(|setting| ["--set", setting]));
        let mut broker = BrokerProcess::spawn(wrapped(wrapper, command));
        let http = broker.logged_after("metrics and health are at http://");
        let http =
            http.split([' ', '/']).next().and_then(|it| it.parse().ok()).expect("its address");
        let mut client = broker.connect(PATIENCE).expect("it listens");
        let topic = NewTopic { name: "t", partitions: 1, configs: &[("write.caching", "true")] };
        let topic = create_topic(&mut client, topic).expect("a topic");
        eventually(PATIENCE, || produce(&mut client, topic, 0, batch_of(0))).expect("written");
        let producer = Stream::connect(broker.socket_address(), PATIENCE).expect("it listens");
        let end = Place { topic, partition: 0, offset: 1 };
        Site { broker, http, producer, end, deadline: Instant::now() + PATIENCE }
    }

    fn metrics<const N: usize>(&self, names: [&str; N]) -> [u64; N] {
        assert!(Instant::now() < self.deadline, "no end: {}", self.broker.log());
        let all = scrape(self.http).expect("metrics");
        names.map(|name| {
            let line = all.lines().find(|line| line.starts_with(name));
            line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).expect(name)
        })
    }

    fn write(&mut self, batch: &Bytes) {
        let request = produce_request([(self.end.topic, 0, batch.clone())]);
        (0..WRITTEN).for_each(|_| self.producer.send(PRODUCE, &request).expect("a reader"));
        for _ in 0..WRITTEN {
            let response = self.producer.receive::<ProduceRequest>(PRODUCE).expect("a response");
            let result = &response.responses[0].partition_responses[0];
            assert_eq!(result.error_code, ErrorCode::None);
            self.end.offset = result.base_offset + 1;
        }
    }

    /// A reader whose response with the last batches has begun to arrive.
    fn stall(&self) -> Stream {
        let mut reader =
            Stream::connect(self.broker.socket_address(), PATIENCE).expect("it listens");
        let place = Place { offset: self.end.offset - FETCHED as i64, ..self.end };
        let limits = Limits { max_bytes: 1 << 20, max_wait_ms: 0 };
        reader.send(FETCH, &fetch_request(&[place], limits)).expect("a reader");
        reader.socket().tcp().peek(&mut [0]).expect("a response");
        reader
    }
}

#[track_caller]
fn expect_batches(mut reader: Stream, expected: &Bytes) {
    let response = reader.receive::<FetchRequest>(FETCH).expect("a response");
    let records = response.responses[0].partitions[0].records.as_ref().and_then(|it| it.as_bytes());
    // The broker has set the offset and the leader epoch.
    let is_right = |(_, batch): (_, Bytes)| batch[16..] == expected[16..];
    let batches = batch::split(records.expect("records")).map(|batch| batch.is_ok_and(is_right));
    assert_eq!(Vec::from_iter(batches), [true; FETCHED]);
}

fn has_huge_pages() -> bool {
    let read = |name| fs::read_to_string(format!("/sys/kernel/mm/transparent_hugepage/{name}"));
    read("enabled").is_ok_and(|mode| !mode.contains("[never]"))
        && read("hpage_pmd_size").is_ok_and(|size| size.trim() == "2097152")
}

#[test]
fn a_stalled_reader_gets_its_own_bytes_after_their_slabs_were_reused() {
    if !has_huge_pages() {
        return eprintln!("skipped: without transparent huge pages nothing is lent");
    }
    let (old, new) = (batch_of(b'o'), batch_of(b'n'));
    // The second broker runs on epoll.
    for wrapper in ["env", SECCOMP] {
        let directory = Directory::new();
        let (mut site, mut readers) = (Site::start(&directory, &[wrapper]), Vec::new());
        // Only a busy shard has slabs that can be lent.
        while readers.len() < READERS {
            site.write(&old);
            let ([before], reader) = (site.metrics([LENT]), site.stall());
            let [lent, held, limit] = site.metrics([LENT, HELD, LIMIT]);
            assert!(held <= limit, "{held} of {limit}");
            match lent > before || held == limit {
                true => readers.push(reader),
                false => expect_batches(reader, &old),
            }
        }
        (0..12).for_each(|_| site.write(&new));
        assert!(site.metrics([HELD]) > [0]);
        // A reader that leaves frees its pages too.
        drop(readers.swap_remove(0));
        readers.into_iter().for_each(|reader| expect_batches(reader, &old));
        while site.metrics([HELD]) != [0] {
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

#[test]
fn records_are_copied_where_vmsplice_is_denied() {
    if !has_huge_pages() {
        return eprintln!("skipped: without transparent huge pages nothing is lent");
    }
    let denied = if cfg!(target_arch = "x86_64") { "278:1" } else { "75:1" };
    let (directory, batch) = (Directory::new(), batch_of(b'o'));
    let mut site = Site::start(&directory, &[SECCOMP, denied]);
    while site.broker.logged("vmsplice is unavailable") == 0 {
        site.write(&batch);
        expect_batches(site.stall(), &batch);
        assert_eq!(site.metrics([LENT, HELD]), [0, 0]);
    }
}
