//! Records are written once and read once, whatever fails.

use std::time::Duration;

use bytes::Bytes;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::keys::partition_of;

use super::mock::{Act, Mock};
use crate::nonblocking::{Client, FetchOptions, Fetcher, ProducerRecord, Record};

const LONG: Duration = Duration::from_secs(60);

fn record(partition: i32, len: usize) -> ProducerRecord {
    let value = Some(Bytes::from(vec![b'x'; len]));
    ProducerRecord { partition: Some(partition), value, ..Default::default() }
}

/// The offset or the error code of each record. Spawning it shows that the future is `Send`.
async fn write(
    client: &Client,
    records: Vec<ProducerRecord>,
) -> Vec<Result<i64, Option<ErrorCode>>> {
    let client = client.clone();
    let results = tokio::spawn(async move { client.produce("t", records).await }).await;
    let results = results.expect("no panic").expect("sent").into_iter();
    results.map(|one| one.map(|done| done.offset).map_err(|error| error.code())).collect()
}

async fn read(fetcher: &mut Fetcher, count: usize, max_bytes: usize) -> Vec<Record> {
    let mut records = Vec::new();
    while records.len() < count {
        let fetched = fetcher.poll(LONG, max_bytes).await.expect("fetched");
        assert!(fetched.errors.is_empty() && !fetched.records.is_empty(), "{fetched:?}");
        records.extend(fetched.records);
    }
    records
}

#[tokio::test]
async fn what_is_written_is_read_and_later_calls_only_produce() {
    let mock = Mock::new(&[1, 2, 3]);
    let client = mock.client();
    let keyed = |number: i64| ProducerRecord {
        timestamp: Some(number),
        key: Some(number.to_string().into()),
        headers: vec![("h".to_owned(), None), ("h".to_owned(), Some(Bytes::new()))],
        ..Default::default()
    };
    for first in [0, 20, 40] {
        let results = write(&client, (first..first + 20).map(keyed).collect()).await;
        assert!(results.iter().all(Result::is_ok), "{results:?}");
    }
    assert_eq!([ApiKey::InitProducerId, ApiKey::Produce].map(|api| mock.count(api)), [1, 9]);

    let mut fetcher = Fetcher::new(client, FetchOptions::default());
    (0..3).for_each(|partition| fetcher.seek("t", partition, 0));
    let reader = tokio::spawn(async move { (read(&mut fetcher, 60, 1000).await, fetcher) });
    let (records, fetcher) = reader.await.expect("no panic");
    for partition in 0..3 {
        let own = records.iter().filter(|record| record.partition == partition);
        let found = own.map(|one| (one.timestamp, one.key.clone(), one.headers.clone()));
        let sent =
            (0..60).map(keyed).map(|one| (one.timestamp.expect("set"), one.key, one.headers));
        let sent =
            sent.filter(|(_, key, _)| partition_of(key.as_ref().expect("set"), 3) == partition);
        assert_eq!(Vec::from_iter(found), Vec::from_iter(sent));
        let end = Some(mock.state().end(partition));
        assert_eq!(fetcher.position("t", partition), end);
        assert_eq!(fetcher.high_watermark("t", partition), end);
    }
}

#[tokio::test]
async fn leaders_are_written_to_at_the_same_time() {
    let mock = Mock::new(&[1, 2, 3]);
    (0..3).for_each(|_| mock.script(ApiKey::Produce, Act::Hold));
    let release = async {
        mock.await_count(ApiKey::Produce, 3).await;
        mock.gate.add_permits(3);
    };
    let (client, records) = (mock.client(), (0..3).map(|at| record(at, 1)).collect());
    assert_eq!(tokio::join!(write(&client, records), release).0, [Ok(0); 3]);
}

#[tokio::test]
async fn no_failure_writes_a_record_twice_or_spoils_the_next_call() {
    use ErrorCode::*;
    // The first result, and how many producer ids two calls have used.
    for (act, first, ids) in [
        (Act::Close, Ok(0), 1),
        (Act::Refuse(NotLeaderOrFollower), Ok(0), 1),
        (Act::Refuse(UnknownProducerId), Ok(0), 2),
        (Act::Refuse(InvalidRecord), Err(Some(InvalidRecord)), 1),
        (Act::Refuse(UnknownServerError), Err(Option::None), 2),
    ] {
        let mock = Mock::new(&[2]);
        let client = mock.client();
        mock.script(ApiKey::Produce, act);
        assert_eq!(write(&client, vec![record(0, 1)]).await, [first], "{act:?}");
        let next = i64::from(first.is_ok());
        assert_eq!(write(&client, vec![record(0, 2)]).await, [Ok(next)], "{act:?}");
        assert_eq!(mock.state().end(0), next + 1, "{act:?}");
        assert_eq!(mock.count(ApiKey::InitProducerId), ids, "{act:?}");
    }
}

#[tokio::test]
async fn the_record_after_a_cancelled_call_is_not_taken_for_a_duplicate() {
    let mock = Mock::new(&[1]);
    let client = mock.client();
    mock.script(ApiKey::Produce, Act::Hold);
    tokio::select! {
        _ = client.produce("t", vec![record(0, 1)]) => panic!("the response is held"),
        () = mock.await_count(ApiKey::Produce, 1) => {}
    }
    assert_eq!(write(&client, vec![record(0, 1)]).await, [Ok(1)]);
}

#[tokio::test]
async fn batches_are_split_and_only_impossible_records_fail() {
    let mock = Mock::new(&[1]);
    let sizes = [60_000, 60_000, 200_000, 60_000, 10];
    let mut records = Vec::from(sizes.map(|len| record(0, len)));
    records.push(record(5, 1));
    let [large, unknown] = [ErrorCode::MessageTooLarge, ErrorCode::UnknownTopicOrPartition]
        .map(|code| Err(Some(code)));
    assert_eq!(write(&mock.client(), records).await, [Ok(0), Ok(1), large, Ok(2), Ok(3), unknown]);
}

#[tokio::test]
async fn without_a_producer_id_a_lost_batch_is_not_repeated() {
    let mock = Mock::new(&[1]);
    mock.script(ApiKey::InitProducerId, Act::Refuse(ErrorCode::ClusterAuthorizationFailed));
    mock.script(ApiKey::Produce, Act::Close);
    assert_eq!(write(&mock.client(), vec![record(0, 1)]).await, [Err(None)]);
    assert_eq!(mock.count(ApiKey::Produce), 1);
}

#[tokio::test]
async fn a_throttled_caller_waits_on_every_connection_but_only_to_produce() {
    let mock = Mock::new(&[1]);
    let client = mock.client();
    mock.script(ApiKey::Produce, Act::Throttle(600_000));
    assert_eq!(write(&client, vec![record(0, 1)]).await, [Ok(0)]);
    let hasty = client.with_timeout(Duration::from_secs(2));
    let throttled = Err(Some(ErrorCode::ThrottlingQuotaExceeded));
    assert_eq!(write(&hasty, vec![record(0, 1)]).await, [throttled]);
    assert_eq!(mock.count(ApiKey::Produce), 1);
    let mut fetcher = Fetcher::new(client, FetchOptions::default());
    fetcher.seek("t", 0, 0);
    assert_eq!(read(&mut fetcher, 1, 1).await.len(), 1);
}

#[tokio::test]
async fn a_leader_that_is_cut_off_is_left_although_this_node_still_names_it() {
    let mock = Mock::new(&[2]);
    let client = mock.client();
    let mut fetcher = Fetcher::new(client.clone(), FetchOptions::default());
    fetcher.seek("t", 0, 0);
    assert_eq!(write(&client, vec![record(0, 1)]).await, [Ok(0)]);
    assert_eq!(read(&mut fetcher, 1, 1000).await[0].offset, 0);
    {
        let mut state = mock.state();
        state.stale = Some(std::mem::replace(&mut state.leaders, vec![(3, 1)]));
        state.cut_off.insert(2);
    }
    let (written, records) =
        tokio::join!(write(&client, vec![record(0, 1)]), read(&mut fetcher, 1, 1000));
    assert_eq!((written, records[0].offset), (vec![Ok(1)], 1));
}

#[tokio::test]
async fn a_cancelled_poll_loses_nothing_and_a_seek_discards_the_response_in_flight() {
    for (seek, expected) in [(None, vec![0, 1, 2]), (Some(2), vec![2])] {
        let mock = Mock::new(&[1]);
        let client = mock.client();
        write(&client, vec![record(0, 1); 3]).await;
        let mut fetcher = Fetcher::new(client, FetchOptions::default());
        fetcher.seek("t", 0, 0);
        mock.script(ApiKey::Fetch, Act::Hold);
        tokio::select! {
            _ = fetcher.poll(LONG, 1000) => panic!("the response is held"),
            () = mock.await_count(ApiKey::Fetch, 1) => {}
        }
        seek.into_iter().for_each(|offset| fetcher.seek("t", 0, offset));
        mock.gate.add_permits(1);
        let records = read(&mut fetcher, expected.len(), 1000).await;
        assert_eq!(Vec::from_iter(records.iter().map(|record| record.offset)), expected);
    }
}

#[tokio::test]
async fn a_partition_that_cannot_be_read_is_reported() {
    let unknown = ErrorCode::UnknownTopicOrPartition;
    for (topic, partition, offset, code) in
        [("t", 0, 5, ErrorCode::OffsetOutOfRange), ("t", 9, 0, unknown), ("u", 0, 0, unknown)]
    {
        let mut fetcher = Fetcher::new(Mock::new(&[1]).client(), FetchOptions::default());
        fetcher.seek(topic, partition, offset);
        let errors = fetcher.poll(LONG, 1000).await.expect("polled").errors;
        let found = errors.iter().map(|one| (&*one.topic, one.partition, one.error.code()));
        assert_eq!(Vec::from_iter(found), [(topic, partition, Some(code))]);
        assert_eq!(fetcher.position(topic, partition), Some(offset));
    }
}
