//! What a fetcher makes of responses.

use bytes::Bytes;
use corelog_base::id::{Offset, ProducerEpoch, ProducerId};
use corelog_base::record::{BatchBuilder, Codec, NewRecord, Sequence};
use corelog_wire::messages::fetch::{AbortedTransaction, EpochEndOffset, FetchableTopicResponse};

use super::*;
use crate::nonblocking::tests::mock::{TOPIC_ID, metadata};

const PATIENCE: Duration = Duration::from_secs(30);

/// Reads two partitions of one leader from this offset.
fn reading(options: FetchOptions, offset: i64, now: Instant) -> Reading {
    let mut reading = Reading::new(options, PATIENCE);
    (0..2).for_each(|partition| reading.seek("t", partition, offset, now));
    let topic = Arc::new(Topic::new(metadata(&[(1, 0); 2]).topics.remove(0)));
    let lookup = reading.lookups(now).remove(0);
    reading.looked_up(&lookup, Ok(topic), now).expect("taken");
    reading
}

/// Fetches, and gets `data` for partition 0.
fn respond(reading: &mut Reading, data: PartitionData, now: Instant) {
    let flight = reading.flights(now, 1, false).remove(0);
    let topic =
        FetchableTopicResponse { topic_id: TOPIC_ID, partitions: vec![data], ..Default::default() };
    let response = FetchResponse { responses: vec![topic], ..Default::default() };
    reading.fetched(&flight, Ok(response), now).expect("taken");
}

fn data(batches: &[Bytes]) -> PartitionData {
    PartitionData { records: Some(Bytes::from(batches.concat()).into()), ..Default::default() }
}

fn batch(codec: Codec, offset: i64, count: usize, record: NewRecord<'_>) -> Bytes {
    let mut builder = BatchBuilder::new(codec).base_offset(Offset(offset));
    for _ in 0..count {
        builder.append(record);
    }
    builder.build().expect("small")
}

/// A record of a transaction or, with `end`, its marker: 0 aborts and 1 commits.
fn transactional(offset: i64, producer: i64, end: Option<u8>) -> Bytes {
    let builder = BatchBuilder::new(Codec::None).base_offset(Offset(offset)).transactional();
    let builder = builder.producer(ProducerId(producer), ProducerEpoch(0), Sequence(0));
    let mut builder = if end.is_some() { builder.control() } else { builder };
    builder.append(NewRecord { key: Some(&[0, 0, 0, end.unwrap_or(9)]), ..Default::default() });
    builder.build().expect("small")
}

/// The offsets of each poll until nothing is left.
fn polls(reading: &mut Reading, max_bytes: usize, now: Instant) -> Vec<Vec<i64>> {
    let offsets = |fetched: Fetched| {
        assert!(fetched.errors.is_empty(), "{fetched:?}");
        fetched.records.iter().map(|record| record.offset).collect()
    };
    std::iter::from_fn(|| reading.drain(max_bytes, now)).map(offsets).collect()
}

#[test]
fn a_poll_stops_within_a_batch_of_any_codec_and_a_cut_batch_is_fetched_again() {
    let (now, record) =
        (Instant::now(), NewRecord { value: Some(&[1; 1000]), ..Default::default() });
    for codec in Codec::ALL {
        for (max_bytes, expected) in
            [(0, vec![vec![1], vec![2], vec![3]]), (2_500, vec![vec![1, 2], vec![3]])]
        {
            let mut reading = reading(FetchOptions::default(), 1, now);
            let cut = batch(codec, 4, 1, record).slice(..65);
            respond(&mut reading, data(&[batch(codec, 0, 4, record), cut]), now);
            assert_eq!(polls(&mut reading, max_bytes, now), expected, "{codec:?}");
            let flight = reading.flights(now, 2, false).remove(0);
            let starts = flight.parts.iter().map(|(_, start)| (start.partition, start.offset));
            assert_eq!(Vec::from_iter(starts), [(1, 1), (0, 4)], "who was served comes last");
        }
    }
}

#[test]
fn markers_are_skipped_and_aborted_records_if_that_is_wanted() {
    let now = Instant::now();
    let log = [(1, None), (2, None), (1, Some(0)), (1, None), (2, Some(1)), (1, Some(1))];
    let log = Vec::from_iter((0..).zip(log).map(|(at, (id, end))| transactional(at, id, end)));
    for (read_committed, expected) in [(false, vec![0, 1, 3]), (true, vec![1, 3])] {
        for max_bytes in [0, usize::MAX] {
            let mut reading =
                reading(FetchOptions { read_committed, ..Default::default() }, 0, now);
            let aborted = vec![AbortedTransaction { producer_id: 1, first_offset: 0 }];
            let data = PartitionData { aborted_transactions: Some(aborted), ..data(&log) };
            respond(&mut reading, data, now);
            assert_eq!(polls(&mut reading, max_bytes, now).concat(), expected);
            assert_eq!(reading.cursor("t", 0).map(|cursor| cursor.offset), Some(6));
        }
    }
}

#[test]
fn a_batch_that_is_damaged_or_expands_too_far_is_an_error_after_the_records_before_it() {
    let (now, plain) = (Instant::now(), NewRecord::default());
    let mut damaged = batch(Codec::None, 1, 1, plain).to_vec();
    damaged[40] ^= 1;
    for (bad, words) in [
        (damaged.into(), "checksum"),
        (batch(Codec::Zstd, 1, 1, NewRecord { value: Some(&[0; 20_000]), ..plain }), "10000"),
        (batch(Codec::None, 1, 1, NewRecord { headers: &[("", None); 1000], ..plain }), "allowed"),
    ] {
        let options = FetchOptions { max_batch_bytes: 10_000, ..Default::default() };
        let mut reading = reading(options, 0, now);
        respond(&mut reading, data(&[batch(Codec::None, 0, 1, plain), bad]), now);
        let Fetched { records, errors } = reading.drain(usize::MAX, now).expect("something");
        let text = errors[0].error.to_string();
        assert!(
            text.starts_with("offset 1 of partition 0 of `t`") && text.contains(words),
            "{text}"
        );
        assert_eq!(records.len(), 1);
    }
}

#[test]
fn a_truncation_moves_the_position_back() {
    let now = Instant::now();
    let mut reading = reading(FetchOptions::default(), 10, now);
    let diverging_epoch = EpochEndOffset { epoch: 3, end_offset: 8 };
    respond(&mut reading, PartitionData { diverging_epoch, ..Default::default() }, now);
    let start = reading.flights(now, 2, false)[0].parts[0].1;
    assert_eq!(start, Start { partition: 0, offset: 8, last_epoch: Some(3) });
}

#[test]
fn an_outage_is_reported_only_if_it_lasts() {
    let start = Instant::now();
    let mut reading = reading(FetchOptions::default(), 0, start);
    for (after, is_reported) in [(Duration::ZERO, false), (PATIENCE / 2, false), (PATIENCE, true)] {
        let (now, error_code) = (start + after, ErrorCode::NotLeaderOrFollower);
        respond(&mut reading, PartitionData { error_code, ..Default::default() }, now);
        assert_eq!(reading.drain(0, now).is_some(), is_reported, "{after:?}");
    }
    assert!(reading.lookups(start + PATIENCE)[0].is_doubted);
}
