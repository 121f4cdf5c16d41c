//! Fetches below the local start.

use super::*;
use crate::io::effect::Notice;
use crate::io::notice::remote::RemoteNotice;

#[test]
fn a_cold_read_takes_three_requests_and_has_its_aborted_transactions() {
    let mut tiered = Tiered::new(1, 640);
    // The offset, the batches that fit, the result, the requests, and whether it overlaps ABORTED.
    for (offset, batches, expected, requests, is_aborted) in [
        (0, 8, 0..8, 3, false),
        (96, 4, 96..100, 3, false),
        (126, 8, 126..128, 3, true),
        (201, 0, 201..202, 3, true),
        (300, 1, 300..301, 3, true),
        (301, 2, 301..303, 3, false),
        (639, 8, 639..640, 2, false),
        (640, 8, 640..642, 0, false),
    ] {
        tiered.requests = 0;
        let fetch = Fetch { min_bytes: 1 << 20, ..tiered.request(&[(0, offset)], batches * BATCH) };
        let fetched = tiered.fetch(fetch).remove(0).expect("records");
        // The cache is empty again after this.
        tiered.pass(11_000);
        assert_eq!((offsets(&fetched), tiered.requests), (expected, requests), "{offset}");
        assert_eq!(
            fetched.aborted,
            Vec::from_iter(is_aborted.then_some((ABORTED.producer, ABORTED.first)))
        );
        assert_eq!((fetched.log_start, fetched.high_watermark), (Offset::ZERO, Offset(642)));
        assert_eq!(tiered.partitions().remote_reads_mut().expect("a store").next_deadline(), None);
    }
}

#[test]
fn a_slow_download_outlives_its_fetches_and_delays_no_other_partition() {
    let mut tiered = Tiered::new(2, 8);
    tiered.latency_ms = 5_000;
    let since = tiered.world.now.instant;
    let results = tiered.fetch(tiered.request(&[(0, 0), (1, 8)], 8 * BATCH));
    let seen = Vec::from_iter(results.iter().flatten().map(|one| (one.pending_ms, offsets(one))));
    assert_eq!(seen, [(Some(500), 0..0), (None, 8..10)]);
    assert_eq!(tiered.world.now.instant, since);
    let found = (0..25).map(|_| tiered.read(0, 8)).find(|result| *result != Ok(0..0));
    assert_eq!((found, tiered.requests), (Some(Ok(0..8)), 2));
}

#[test]
fn a_slow_consumer_with_local_records_gets_its_remote_ones_too() {
    // The time between two fetches, and whether another reader then fills the cache.
    for (pause_ms, has_rival) in [(15_000, false), (4_000, true)] {
        let mut tiered = Tiered::new(2, 640);
        tiered
            .partitions()
            .set_remote_limits(&RemoteLimits { read_bytes: 512 << 10, ..Tiered::limits() });
        for (offset, expected) in [(0, 0..0), (0, 0..8), (8, 0..0), (8, 8..16), (16, 0..0)] {
            let fetched = tiered.fetch(tiered.request(&[(1, offset), (0, 640)], 8 * BATCH));
            assert_eq!(fetched[0].as_ref().map(offsets), Ok(expected), "{pause_ms} ms");
            tiered.pass(pause_ms);
            let mut next = 0;
            while has_rival && next < 640 {
                next = tiered.read(next, 16).expect("no error").end.max(next);
            }
        }
        // A consumer that never returns holds nothing for ever.
        tiered.pass(320_000);
        assert_eq!(tiered.partitions().remote_reads_mut().expect("a store").next_deadline(), None);
    }
}

#[test]
fn a_failure_is_logged_although_its_consumer_is_away() {
    let mut tiered = Tiered::new(2, 8);
    tiered.is_down = true;
    tiered.fetch(tiered.request(&[(0, 0), (1, 8)], 8 * BATCH));
    tiered.pass(15_000);
    assert!(matches!(tiered.world.notices[..], [Notice::Remote(_, RemoteNotice::ReadFailed(_))]));
    assert_eq!(tiered.partitions().remote_reads_mut().expect("a store").next_deadline(), None);
}

#[test]
fn one_fetch_reads_many_partitions_within_its_limits() {
    let mut tiered = Tiered::new(4, 8);
    let parts = [(0, 0), (1, 0), (2, 0), (3, 0)];
    tiered.fetch(tiered.request(&parts, 8 * BATCH));
    tiered.pass(LATENCY_MS);
    assert_eq!(tiered.requests, 8);
    // The batches that fit into the response and into a partition, and those that come.
    for (total, each, expected) in
        [(99, 8, [8, 8, 8, 8]), (5, 3, [3, 2, 0, 0]), (0, 8, [1, 0, 0, 0]), (99, 0, [1, 0, 0, 0])]
    {
        let fetch = Fetch { max_bytes: total * BATCH, ..tiered.request(&parts, each * BATCH) };
        let results = tiered.fetch(fetch);
        assert_eq!(Vec::from_iter(results.iter().flatten().map(|one| offsets(one).end)), expected);
    }
}

#[test]
fn a_failed_read_is_retriable_and_logged_once_and_succeeds_after_the_remedy() {
    fn object() -> String {
        keys::object(partition(0), name(0))
    }
    type Harm = fn(&mut Tiered);
    let rows: [(Harm, &str); 8] = [
        (|one| one.is_down = true, "the store fails"),
        (|one| drop(one.store.objects.remove(&object())), "missing"),
        (|one| one.store.objects.get_mut(&object()).expect("it exists").truncate(9), "truncated"),
        // The base offset, which no batch's CRC covers.
        (|one| one.flip(&object(), 5 * BATCH + 7), "checksum"),
        (|one| one.flip(&object(), 128 * BATCH + 9), "checksum"),
        (|one| one.flip(&keys::page(partition(0), name(0)), 9), "checksum"),
        (|one| one.flip(&keys::manifest(partition(0)), 9), "checksum"),
        (|one| one.store.objects.clear(), "lacks the offsets"),
    ];
    for (harm, words) in rows {
        let mut tiered = Tiered::new(1, 260);
        let sound = tiered.store.clone();
        tiered.forget_manifest();
        harm(&mut tiered);
        for _ in 0..2 {
            assert_eq!(tiered.read(4, 4), Err(ReadError::Remote), "{words}");
            tiered.pass(1_500);
        }
        let [Notice::Remote(_, RemoteNotice::ReadFailed(stall))] = &tiered.world.notices[..] else {
            panic!("{:?}", tiered.world.notices);
        };
        assert!(stall.to_string().contains(words), "{stall}");
        (tiered.store, tiered.is_down) = (sound, false);
        assert_eq!(tiered.read(4, 4), Ok(4..8), "{words}");
    }
}

#[test]
fn damage_costs_one_interval_and_only_deletion_is_out_of_range() {
    let mut tiered = Tiered::new(1, 16);
    tiered.flip(&keys::object(partition(0), name(0)), 5 * BATCH + 100);
    let results = [0, 4, 8].map(|offset| tiered.read(offset, 16));
    assert_eq!(results, [Ok(0..4), Err(ReadError::Remote), Ok(8..16)]);
    tiered.raise_start(9);
    tiered.pass(1_000);
    let deleted = Err(ReadError::OutOfRange { start: Offset(9), end: Offset(18) });
    assert_eq!([8, 9].map(|offset| tiered.read(offset, 16)), [deleted, Ok(9..16)]);
}
