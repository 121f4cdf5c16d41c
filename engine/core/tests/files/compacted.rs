//! A segment that Apache Kafka's cleaner has compacted is taken in as it is, and stays so: offsets
//! without records, batches without any, markers of transactions, several leader epochs.
//! `compacted/make` has made it, and `compacted/segment.txt` is what `kafka-dump-log` says of it.

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_core::id::{Offset, ShardId};
use corelog_core::io::request::AppendError;
use corelog_core::record::BatchHeader;
use corelog_core::record::batch::split;

use super::broker::Broker;
use super::directory::{Directory, Name};

const SEGMENT: &[u8] = include_bytes!("compacted/segment.log");
const DUMP: &str = include_str!("compacted/segment.txt");

type Batch = (BatchHeader, Bytes);

fn batches() -> Vec<Batch> {
    let batches = split(&Bytes::from_static(SEGMENT)).collect::<Result<Vec<_>, _>>();
    batches.expect("whole batches")
}

/// What a header says, in the words of `kafka-dump-log`.
fn told(header: &BatchHeader, position: usize) -> BTreeMap<&'static str, i64> {
    [
        ("baseOffset", header.base_offset.0),
        ("lastOffset", header.last_offset().0),
        ("count", i64::from(header.record_count)),
        ("baseSequence", i64::from(header.base_sequence.0)),
        ("lastSequence", i64::from(header.last_sequence().0)),
        ("producerId", header.producer_id.0),
        ("producerEpoch", i64::from(header.producer_epoch.0)),
        ("partitionLeaderEpoch", i64::from(header.leader_epoch.0)),
        ("position", position as i64),
        ("CreateTime", header.max_timestamp.0),
        ("size", header.total_len() as i64),
        ("crc", i64::from(header.crc)),
    ]
    .into()
}

#[test]
fn kafka_says_the_same_of_it() {
    let (batches, mut position) = (batches(), 0);
    assert_eq!(batches.len(), DUMP.lines().count());
    for ((header, _), line) in batches.iter().zip(DUMP.lines()) {
        let words: Vec<&str> = line.split(' ').collect();
        let value = |name: &str| {
            let at = words.iter().position(|word| word.strip_suffix(':') == Some(name));
            words[at.expect("a field") + 1].parse::<i64>().expect("a number")
        };
        for (name, ours) in told(header, position) {
            assert_eq!(ours, value(name), "{name} of {line}");
        }
        position += header.total_len();
    }
}

/// All that can be read from its start is the segment, and at each offset comes the batch that has
/// it, or the next.
fn check(case: &str, broker: &mut Broker, index: u32, batches: &[Batch]) {
    let end = batches.last().expect("some").0.next_offset().0;
    let (mut all, mut next) = (Vec::new(), 0);
    while next < end {
        let (some, high) = broker.fetch(index, next, 1 << 20).expect(case);
        assert_eq!(high, end, "{case}");
        let last = split(&some).last().expect("more of it").expect("a batch").0;
        next = last.next_offset().0;
        all.extend_from_slice(&some);
    }
    assert!(all == SEGMENT, "{case}: other bytes");
    for offset in 0..end {
        let (found, _) = broker.fetch(index, offset, 1).expect(case);
        let next = batches.iter().find(|(header, _)| header.last_offset() >= Offset(offset));
        assert!(found == next.expect("one before the end").1, "{case}: offset {offset}");
    }
}

#[test]
fn it_is_read_as_it_came_and_after_every_end() {
    let batches = batches();
    let mut broker = Broker::start(&mut Directory::default(), 1).expect("fresh");
    broker.create(1);
    for (header, batch) in &batches {
        assert_eq!(broker.copy(0, batch.clone()), Ok(header.base_offset));
    }
    let end = batches.last().expect("some").0.next_offset();
    assert_eq!(broker.copy(0, batches[0].1.clone()), Err(AppendError::Misplaced { end }));
    check("in memory", &mut broker, 0, &batches);
    let mut killed = broker.directory.clone();
    broker.pass(20_000);
    check("in its segment", &mut broker, 0, &batches);
    let mut stopped = broker.stop();
    for (case, directory) in [("killed", &mut killed), ("stopped", &mut stopped)] {
        let mut broker = Broker::start(directory, 2).expect(case);
        check(case, &mut broker, 0, &batches);
        assert_eq!(broker.copy(0, batches[0].1.clone()), Err(AppendError::Misplaced { end }));
    }
}

#[test]
fn its_segments_tell_of_it_when_a_manifest_is_lost() {
    let batches = batches();
    let mut broker = Broker::start(&mut Directory::default(), 2).expect("fresh");
    broker.create(4);
    for index in 0..4 {
        for (header, batch) in &batches {
            assert_eq!(broker.copy(index, batch.clone()), Ok(header.base_offset));
        }
    }
    let mut directory = broker.stop();
    let is_lost = |name: &Name| matches!(name, Name::Manifest(name) if name.shard == ShardId(1));
    directory.files.retain(|name, _| !is_lost(name));
    let mut broker = Broker::start(&mut directory, 2).expect("it was stopped");
    assert!(broker.report.rescanned > 0, "{:?}", broker.report);
    (0..4).for_each(|index| check("rescanned", &mut broker, index, &batches));
}

#[test]
fn a_batch_that_is_damaged_or_of_an_earlier_epoch_is_refused() {
    let batches = batches();
    let mut broker = Broker::start(&mut Directory::default(), 1).expect("fresh");
    broker.create(1);
    let mut damaged = batches[0].1.to_vec();
    damaged[30] ^= 1;
    let end = Offset(0);
    assert_eq!(broker.copy(0, damaged.into()), Err(AppendError::Misplaced { end }));
    let (header, latest) = batches.last().expect("some");
    assert!(header.leader_epoch > batches[0].0.leader_epoch, "it has several epochs");
    assert_eq!(broker.copy(0, latest.clone()), Ok(header.base_offset));
    let mut earlier = latest.to_vec();
    let (base, epoch) = (header.next_offset(), batches[0].0.leader_epoch);
    corelog_core::record::batch::stamp(&mut earlier, base, epoch);
    assert_eq!(broker.copy(0, earlier.into()), Err(AppendError::Misplaced { end: base }));
}
