//! A broker with its HTTP listener on a free port.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Output;
use std::time::{SystemTime, UNIX_EPOCH};

use corelog_core::id::Timestamp;
use corelog_core::record::{BatchBuilder, Codec, NewRecord};
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use crate::broker::{BrokerProcess, Directory, corelog, run};
use crate::printed;
use crate::wire::RawConnection;

pub(super) const HOUR: f64 = 3600.0;

/// Status and body.
pub(crate) fn get(http: &str, path: &str) -> (u16, String) {
    let mut socket = TcpStream::connect(http).expect("it listens");
    write!(socket, "GET {path} HTTP/1.1\r\nHost: test\r\n\r\n").expect("a reader");
    let mut response = String::new();
    socket.read_to_string(&mut response).expect("UTF-8");
    let (head, body) = response.split_once("\r\n\r\n").expect("a head");
    (head[9..12].parse().expect("a status"), body.to_owned())
}

pub(super) struct Watched {
    pub(super) broker: BrokerProcess,
    pub(super) http: String,
}

impl Watched {
    pub(super) fn start(directory: &Directory, settings: &[&str]) -> Watched {
        let own = ["http.listener=127.0.0.1:0", "offsets.topic.num.partitions=2"];
        let mut broker = BrokerProcess::start_with(directory, &[&own, settings].concat());
        let http = broker.logged_after("metrics and health are at http://");
        Watched { broker, http }
    }

    /// Status and body.
    pub(super) fn get(&self, path: &str) -> (u16, String) {
        get(&self.http, path)
    }

    pub(super) fn scrape(&self) -> Scraped {
        let (status, body) = self.get("/metrics");
        assert_eq!(status, 200, "{body}");
        Scraped(body)
    }

    /// A client command that succeeds.
    pub(super) fn ask(&self, words: &str) {
        printed(self.broker.ask(&words.split(' ').collect::<Vec<_>>()));
    }

    /// `status` or `top`.
    pub(super) fn watch(&self, words: &str) -> Output {
        let mut command = corelog();
        command.args(words.split(' ')).args(["--http", &self.http]);
        run(command, b"")
    }

    /// Sends a batch of two records that are so many hours old, as client `test`; its bytes.
    pub(super) fn produce(&self, topic: &str, index: i32, hours: f64) -> f64 {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_secs_f64();
        let timestamp = Timestamp(((now - hours * HOUR) * 1e3) as i64);
        let mut batch = BatchBuilder::new(Codec::None);
        for _ in 0..2 {
            batch.append(NewRecord { timestamp, value: Some(&[0; 3000]), ..NewRecord::default() });
        }
        let batch = batch.build().expect("a batch");
        let partition_data = vec![PartitionProduceData { index, records: Some(batch.clone()) }];
        let data = TopicProduceData { name: topic.into(), partition_data, ..Default::default() };
        let request = ProduceRequest { acks: -1, topic_data: vec![data], ..Default::default() };
        RawConnection::open(self.broker.address()).call(9, &request);
        batch.len() as f64
    }
}

/// The body of `/metrics`.
pub(super) struct Scraped(pub(super) String);

impl Scraped {
    /// Of a series whose labels are written with single quotes.
    #[track_caller]
    pub(super) fn value(&self, series: &str) -> f64 {
        let start = format!("{} ", series.replace('\'', "\""));
        let value = self.0.lines().find_map(|line| line.strip_prefix(&start)?.parse().ok());
        value.unwrap_or_else(|| panic!("{series} is not in:\n{}", self.0))
    }

    #[track_caller]
    pub(super) fn has(&self, expected: &[(&str, f64)]) {
        for (series, value) in expected {
            assert_eq!(self.value(series), *value, "{series}");
        }
    }

    /// How many series with labels a metric has.
    pub(super) fn series(&self, name: &str) -> usize {
        self.0.matches(&format!("\n{name}{{")).count()
    }
}
