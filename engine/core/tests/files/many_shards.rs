//! Compaction costs the same bytes, disk space and time with 64 and 128 shards as with one.

use corelog_core::io::setup::CleanerLimits;
use corelog_core::record::{BatchBuilder, Codec, NewRecord};

use super::broker::{Broker, limits};
use super::directory::Directory;

const SEGMENT_BYTES: u64 = 24 << 10;
const RECORDS_PER_BATCH: u32 = 250;

/// Holds 3,584 keys; a 128th of it holds 28.
const BUFFER_BYTES: u64 = 128 << 10;

/// A broker whose partitions each have two records of every key, and are not compacted yet.
fn dirty(shards: u16, partitions: u32, keys: u32, bytes_per_second: u64) -> Broker {
    let cleaner = CleanerLimits { map_bytes: BUFFER_BYTES, bytes_per_second, ..limits().cleaner };
    let mut directory = Directory { cleaner: Some(cleaner), ..Directory::default() };
    let mut broker = Broker::start(&mut directory, shards).expect("a fresh directory");
    let configs = [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")];
    broker.create_with(partitions as i32, &configs);
    for index in 0..partitions {
        for first in (0..2 * keys).step_by(RECORDS_PER_BATCH as usize) {
            let mut builder = BatchBuilder::new(Codec::None);
            for key in (first..first + RECORDS_PER_BATCH).map(|at| (at % keys).to_be_bytes()) {
                let (key, value) = (Some(&key[..]), Some(&[7; 20][..]));
                builder.append(NewRecord { key, value, ..NewRecord::default() });
            }
            assert!(broker.produce(index, builder.build().expect("a batch")).is_some());
        }
    }
    // Segments are flushed and recorded before the cleaner's next look.
    (0..10).for_each(|_| broker.leap(1_000));
    broker.segment_bytes_written = 0;
    broker
}

/// Lets time pass until all partitions are compacted; returns the seconds.
fn compact(broker: &mut Broker, partitions: u32) -> u32 {
    for tenths in 0..1_000 {
        broker.leap(100);
        let logs: Vec<_> = (0..partitions).map(|index| broker.describe(index)).collect();
        assert!(logs.iter().all(|log| log.uncleanable.is_none()), "{:?}", broker.notices);
        if logs.iter().all(|log| log.cleaned_ms_ago.is_some()) {
            assert_eq!(broker.shards[0].key_buffer().map(|usage| usage.lent_bytes), Some(0));
            return tenths / 10;
        }
    }
    panic!("a partition is never compacted");
}

#[test]
fn a_log_is_written_once_whatever_the_number_of_shards() {
    let written = [1, 64, 128].map(|shards| {
        let mut broker = dirty(shards, 1, 3_000, 0);
        let size = broker.describe(0).log.bytes;
        compact(&mut broker, 1);
        assert!(broker.describe(0).log.bytes < size * 3 / 4, "{shards} shards");
        assert!(broker.segment_bytes_written < size, "{shards} shards");
        broker.segment_bytes_written
    });
    assert_eq!(written, [written[0]; 3]);
}

#[test]
fn free_disk_for_one_segment_suffices_for_all_shards() {
    for shards in [64, 128] {
        let mut broker = dirty(shards, 8, 500, 0);
        broker.disk_free(limits().reserved_disk_bytes(shards) + SEGMENT_BYTES);
        compact(&mut broker, 8);
    }
}

#[test]
fn only_running_compactions_divide_the_rate() {
    let seconds =
        |shards, partitions| compact(&mut dirty(shards, partitions, 1_500, 50_000), partitions);
    assert_eq!(seconds(128, 1), seconds(1, 1));
    let (parallel, serial) = (seconds(128, 4), seconds(1, 4));
    assert!(parallel.abs_diff(serial) <= serial / 4, "{parallel} and {serial} seconds");
}
