//! Busy partitions begin their segments in the files of deleted ones.

use std::thread::sleep;
use std::time::Duration;

use corelog_core::record::{BatchBuilder, Codec, NewRecord};
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use super::watched::Watched;
use crate::broker::Directory;
use crate::wire::RawConnection;

const SEGMENT_BYTES: usize = 5 << 20;
const SETTINGS: [&str; 5] = [
    "log.retention.check.interval.ms=10",
    "log.retention.ms=-1",
    "log.cleaner.backoff.ms=10",
    "log.segment.delete.delay.ms=1",
    "io.direct=preferred",
];

#[test]
fn one_segment_after_the_other_is_recycled() {
    let memory =
        rustix::fs::statvfs("/dev/shm").is_ok_and(|it| it.f_bavail * it.f_frsize > 1 << 30);
    let tmpfs = || Directory(format!("/dev/shm/corelog-cli-{}", std::process::id()).into());
    for (name, directory, config, bytes) in [
        ("large batches", Some(Directory::new()), "retention.bytes=1", 500_000),
        ("small batches", Some(Directory::new()), "retention.bytes=1", 50_000),
        ("compaction", Some(Directory::new()), "cleanup.policy=compact", 500_000),
        ("tmpfs", memory.then(tmpfs), "retention.bytes=1", 500_000),
    ] {
        let Some(directory) = directory else { continue };
        let watched = Watched::start(&directory, &SETTINGS);
        watched.ask(&format!(
            "topic create t --config segment.bytes={SEGMENT_BYTES} --config {config}"
        ));
        let (mut batch, value) = (BatchBuilder::new(Codec::None), vec![7; bytes]);
        batch.append(NewRecord { key: Some(b"k"), value: Some(&value), ..NewRecord::default() });
        let partition_data = vec![PartitionProduceData { index: 0, records: batch.build().ok() }];
        let data = TopicProduceData { name: "t".into(), partition_data, ..Default::default() };
        let request = ProduceRequest { acks: -1, topic_data: vec![data], ..Default::default() };
        let (mut connection, mut counts) = (RawConnection::open(watched.broker.address()), vec![]);
        while !matches!(counts[..], [.., first, _, _, last] if last - first >= 3.0) {
            assert!(counts.len() < 60, "{name}: {counts:?}");
            (0..SEGMENT_BYTES / bytes).for_each(|_| drop(connection.call(9, &request)));
            sleep(Duration::from_millis(200));
            let series = "corelog_segments_begun_total{shard='0',file='recycled'}";
            counts.push(watched.scrape().value(series));
        }
    }
}
