//! What time takes from a log that nobody writes to any more.

use bytes::Bytes;
use corelog_core::id::{Offset, ProducerEpoch, ProducerId, Timestamp};
use corelog_core::io::request::{Described, Reply, Request};
use corelog_core::record::{BatchBuilder, Codec, NewRecord, Sequence};

use super::SHARDS;
use super::broker::{Broker, partition};
use super::directory::Directory;

const MINUTE_MS: u64 = 60_000;

impl Broker {
    pub(crate) fn describe(&mut self, index: u32) -> Described {
        match self.ask(Request::Describe(vec![partition(index)])) {
            Some(Reply::Describe(mut logs)) => logs.remove(0).expect("it is online"),
            other => panic!("{other:?}"),
        }
    }
}

fn batch(mut builder: BatchBuilder, timestamp: Timestamp) -> Bytes {
    builder.append(NewRecord { timestamp, value: Some(b"v"), ..NewRecord::default() });
    builder.build().expect("a small batch")
}

#[test]
fn a_record_without_a_usable_timestamp_grows_old_after_a_crash() {
    for timestamp in [Timestamp::NONE, Timestamp(1 << 50)] {
        let mut broker = Broker::start(&mut Directory::default(), SHARDS).expect("fresh");
        broker.create_with(1, &[("retention.ms", &(8 * MINUTE_MS).to_string())]);
        let batch = batch(BatchBuilder::new(Codec::None), timestamp);
        assert_eq!(broker.produce(0, batch), Some(Offset(0)));
        let mut broker = Broker::start(&mut broker.directory, SHARDS).expect("it starts again");
        broker.pass(6 * MINUTE_MS);
        let oldest = broker.describe(0).log.oldest;
        let minutes = oldest.expires_in_ms.map(|ms| ms / MINUTE_MS);
        assert_eq!((oldest.base, minutes), (Offset(0), Some(2)), "{timestamp:?}");
        broker.pass(6 * MINUTE_MS);
        assert_eq!(broker.describe(0).log.oldest.base, Offset(1), "{timestamp:?}");
    }
}

#[test]
fn silent_producers_are_forgotten() {
    let mut broker = Broker::start(&mut Directory::default(), SHARDS).expect("fresh");
    broker.create(1);
    // More than one step forgets.
    for id in (0..1_100).map(ProducerId) {
        let builder = BatchBuilder::new(Codec::None).producer(id, ProducerEpoch(0), Sequence(0));
        assert!(broker.produce(0, batch(builder, Timestamp(0))).is_some());
    }
    for (minutes, expected) in [(23 * 60, 1_100), (2 * 60, 0)] {
        broker.leap(minutes * MINUTE_MS);
        broker.pass(1_000);
        let told = broker.ask(Request::Producers(partition(0)));
        let Some(Reply::Producers(Ok(known))) = told else { panic!("{told:?}") };
        assert_eq!(known.len(), expected);
    }
}
