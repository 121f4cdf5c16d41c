//! Many reads, in virtual time. `Shard::check` compares the memory with its limit at every turn.

use std::collections::BTreeMap;

use super::*;

/// Readers of so many batches, each from its own offset. They keep all responses, as stalled
/// connections would. Returns the round trips that all have taken, and the longest wait.
fn consume(tiered: &mut Tiered, starts: &[(u32, i64)], batches: i64) -> (u64, u64) {
    let (since, mut longest) = (tiered.world.now.instant, 0);
    let mut ready = Vec::from_iter(starts.iter().map(|&at| (at, at.1 + batches, since)));
    let (mut waiting, mut kept) = (BTreeMap::new(), Vec::new());
    while !(ready.is_empty() && waiting.is_empty()) {
        for reader in ready.drain(..) {
            let fetch = tiered.request(&[reader.0], 16 * BATCH);
            waiting.insert(tiered.world.ask(Request::Fetch(fetch)), reader);
        }
        if tiered.world.replies.is_empty() {
            tiered.pass(10);
        }
        let now = tiered.world.now.instant;
        for (ticket, reply) in tiered.world.replies.drain(..) {
            let ((index, mut next), end, mut served) = waiting.remove(&ticket).expect("a reader");
            let Reply::Fetch(mut results) = reply else { panic!("no fetch") };
            let fetched = results.remove(0).expect("no error");
            longest = now.ms_since(served).max(longest);
            assert!(longest < 20_000, "a reader starves");
            if !fetched.is_empty() {
                let found = offsets(&fetched);
                assert_eq!(found.start, next);
                (next, served) = (found.end, now);
            }
            kept.push(fetched);
            ready.extend((next < end).then_some(((index, next), end, served)));
        }
    }
    (tiered.world.now.instant.ms_since(since) / LATENCY_MS, longest / LATENCY_MS)
}

#[test]
fn readers_share_downloads_and_memory_without_thrashing_or_starving() {
    let apart =
        |readers: i64| Vec::from_iter((0..readers).map(|one| (one as u32 % 10, one / 10 * 64)));
    let mut exceeded = Vec::new();
    // The readers, their batches, and the most batches downloaded, round trips, and wait.
    for (starts, batches, most) in [
        (vec![(0, 0)], 4_096, (4_110, 20, 3)),
        (vec![(0, 0); 10], 512, (1_100, 12, 3)),
        (apart(100), 48, (6_400, 40, 12)),
        (apart(400), 8, (4_800, 40, 20)),
    ] {
        let mut tiered = Tiered::new(10, starts[starts.len() - 1].1 + batches);
        let (trips, wait) = consume(&mut tiered, &starts, batches);
        let seen = (tiered.downloaded / u64::from(BATCH), trips, wait);
        exceeded.extend((seen.0 > most.0 || seen.1 > most.1 || seen.2 > most.2).then_some(seen));
    }
    assert_eq!(exceeded, []);
}

#[test]
fn a_sequential_reader_comes_to_need_one_request_for_each_object() {
    let [fewer, more] = [8, 15].map(|objects| {
        let mut tiered = Tiered::new(1, objects * OBJECT);
        consume(&mut tiered, &[(0, 0)], objects * OBJECT);
        tiered.requests
    });
    assert!(more <= fewer + 7, "{fewer} and {more} requests");
}

#[test]
fn damage_in_an_object_that_is_read_ahead_whole_costs_one_interval() {
    for damaged in [0, 9] {
        let (mut tiered, first) = (Tiered::new(1, 1_024), 6 * OBJECT);
        tiered.flip(&keys::object(partition(0), name(6)), damaged * BATCH + 100);
        consume(&mut tiered, &[(0, 0)], first - 16);
        let mut is_read = |offset| tiered.read(first + offset, 1).is_ok();
        assert_eq!([0, 9, OBJECT - 1].map(&mut is_read), [damaged != 0, damaged != 9, true]);
    }
}

#[test]
fn indexes_in_flight_are_limited_by_their_memory() {
    let starts = Vec::from_iter((0..20).map(|index| (index, 0)));
    for (read_bytes, requests) in [(READ_BYTES, 20), (16, 4)] {
        let mut tiered = Tiered::new(20, 8);
        tiered.partitions().set_remote_limits(&RemoteLimits { read_bytes, ..Tiered::limits() });
        let fetch = tiered.request(&starts, 4 * BATCH);
        let ticket = tiered.world.ask(Request::Fetch(fetch));
        tiered.pass(LATENCY_MS - 20);
        assert_eq!(tiered.requests, requests);
        tiered.reply(ticket);
        consume(&mut tiered, &starts, 4);
    }
}

#[test]
fn a_reader_gets_the_fetch_rate_and_gets_on_with_any_memory() {
    let rate = u64::from(64 * BATCH);
    for (fetch_bytes_per_second, read_bytes, trips) in [(rate, READ_BYTES, 75..90), (0, 1, 64..70)]
    {
        let mut tiered = Tiered::new(1, 256);
        let limits = RemoteLimits { fetch_bytes_per_second, read_bytes, ..Tiered::limits() };
        tiered.partitions().set_remote_limits(&limits);
        let (taken, _) = consume(&mut tiered, &[(0, 0)], 256);
        assert!(trips.contains(&taken), "{taken} round trips");
    }
}
