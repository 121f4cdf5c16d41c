//! A transaction writes each record once, names those that are refused, or fails as a whole.

use std::hash::{DefaultHasher, Hasher};
use std::time::Duration;

use bytes::Bytes;
use corelog_base::record::Codec;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::keys::partition_of;
use corelog_wire::uuid::Uuid;

use super::mock::{Act, Mock};
use crate::nonblocking::{Client, Commit, Error, ProducerRecord, Refused, Transactional};

fn record(value: impl Into<Bytes>) -> ProducerRecord {
    ProducerRecord { value: Some(value.into()), ..Default::default() }
}

fn at(offset: i64) -> Commit<'static> {
    Commit { group: "g", topic: "t", partition: 0, offset, metadata: "progress" }
}

async fn producer(client: &Client) -> Transactional {
    client.transactional("id", Duration::from_secs(60)).await.expect("an epoch")
}

async fn transact(
    producer: &mut Transactional,
    records: &[ProducerRecord],
    compress: bool,
) -> Result<Vec<Refused>, Error> {
    producer.stage(at(7)).await?;
    let refused = producer.send("t", records, compress).await?;
    producer.commit().await?;
    Ok(refused)
}

async fn commit(producer: &mut Transactional, offset: i64) -> Result<(), Error> {
    producer.stage(at(offset)).await?;
    producer.commit().await
}

fn values(records: &[ProducerRecord]) -> Vec<Vec<u8>> {
    records.iter().map(|record| record.value.as_ref().expect("a value").to_vec()).collect()
}

/// Bytes that no codec makes smaller.
fn noise(len: usize) -> Vec<u8> {
    let mut hasher = DefaultHasher::new();
    let next = || {
        hasher.write_u8(0);
        hasher.finish().to_le_bytes()
    };
    std::iter::repeat_with(next).flatten().take(len).collect()
}

#[tokio::test]
async fn each_transaction_has_a_new_epoch_and_takes_three_requests() {
    let mock = Mock::new(&[2]);
    let client = mock.client();
    // Spawning shows that the futures are `Send`.
    let task = tokio::spawn(async move {
        assert_eq!(client.committed("g", "t", 0).await.expect("read"), None);
        let mut producer = producer(&client).await;
        for compress in [false, true] {
            let records = [record("a"), record("b")];
            assert!(transact(&mut producer, &records, compress).await.expect("sent").is_empty());
        }
        commit(&mut producer, 9).await.expect("an offset alone");
        client.committed("g", "t", 0).await.expect("read")
    });
    assert_eq!(task.await.expect("no panic"), Some((9, "progress".to_owned())));
    let apis = [ApiKey::InitProducerId, ApiKey::Produce, ApiKey::TxnOffsetCommit, ApiKey::EndTxn];
    assert_eq!(apis.map(|api| mock.count(api)), [1, 2, 3, 3]);
    let state = mock.state();
    let batches = state.logs[&0]
        .iter()
        .map(|(one, _)| (one.producer_epoch.0, one.base_sequence.0, one.codec().expect("a codec")));
    assert_eq!(Vec::from_iter(batches), [(1, 0, Codec::None), (2, 0, Codec::Lz4)]);
    assert_eq!(state.transactions.committed, [1, 2, 3]);
}

#[tokio::test]
async fn a_failure_that_passes_is_retried_without_duplicates() {
    use ErrorCode::{ConcurrentTransactions, NotCoordinator, NotEnoughReplicas};
    let apis = [ApiKey::InitProducerId, ApiKey::Produce, ApiKey::TxnOffsetCommit, ApiKey::EndTxn];
    let [ending, moved, few] =
        [ConcurrentTransactions, NotCoordinator, NotEnoughReplicas].map(Act::Refuse);
    for (api, act) in apis.into_iter().flat_map(|api| {
        let own = if api == ApiKey::Produce { few } else { moved };
        [(api, Act::Close), (api, ending), (api, own)]
    }) {
        let mock = Mock::new(&[2]);
        mock.script(api, act);
        let (mut producer, records) = (producer(&mock.client()).await, [record("a"), record("b")]);
        for some in records.chunks(1) {
            assert!(transact(&mut producer, some, false).await.expect("retried").is_empty());
        }
        assert!(mock.state().script.is_empty(), "{api} {act:?}");
        assert_eq!(mock.state().committed_values(0), values(&records), "{api} {act:?}");
    }
}

#[tokio::test]
async fn a_transaction_follows_its_leader_and_coordinators() {
    let mock = Mock::new(&[2]);
    let (mut producer, records) = (producer(&mock.client()).await, [record("a"), record("b")]);
    transact(&mut producer, &records[..1], false).await.expect("before");
    mock.state().leaders = vec![(3, 1)];
    mock.state().coordinator = 2;
    transact(&mut producer, &records[1..], false).await.expect("after");
    assert_eq!(mock.state().committed_values(0), values(&records));
}

#[tokio::test]
async fn only_the_guilty_records_are_refused() {
    // A record among 200 others, whether they are compressed, and the end of the reason.
    for (odd, compress, reason) in [
        (record("named"), false, Some("no schema (INVALID_RECORD)")),
        (record("unnamed"), false, Some("(INVALID_RECORD)")),
        (record("unnamed"), true, Some("(INVALID_RECORD)")),
        (record("plain"), true, None),
        (record(vec![b'x'; 110_000]), false, None),
        (record(noise(110_000)), true, Some("(MESSAGE_TOO_LARGE)")),
    ] {
        let mock = Mock::new(&[1]);
        let mut records = Vec::from_iter((0..200).map(|number| record(number.to_string())));
        let places = [0, 150, 151];
        for place in places {
            records.insert(place, odd.clone());
        }
        let mut producer = producer(&mock.client()).await;
        let refused = transact(&mut producer, &records, compress).await.expect("narrowed down");
        let indexes = Vec::from_iter(refused.iter().map(|one| one.index));
        match reason {
            Some(end) => {
                assert_eq!(indexes, places, "{end}");
                assert!(refused.iter().all(|one| one.reason.ends_with(end)), "{refused:?}");
                records.retain(|record| *record != odd);
            }
            None => assert!(indexes.is_empty(), "{refused:?}"),
        }
        assert_eq!(mock.state().committed_values(0), values(&records), "{reason:?}");
        assert!(mock.count(ApiKey::Produce) < 100, "the batches grow again");
    }
}

#[tokio::test]
async fn any_other_refusal_fails_the_transaction_for_good() {
    use ErrorCode::{
        InvalidRecord, OutOfOrderSequenceNumber, PolicyViolation, RequestTimedOut,
        TopicAuthorizationFailed, UnknownServerError,
    };
    for codes in [
        &[PolicyViolation][..],
        &[TopicAuthorizationFailed],
        &[OutOfOrderSequenceNumber],
        &[UnknownServerError],
        // The first attempt may have been written.
        &[RequestTimedOut, InvalidRecord],
    ] {
        let mock = Mock::new(&[1]);
        codes.iter().for_each(|code| mock.script(ApiKey::Produce, Act::Refuse(*code)));
        let mut producer = producer(&mock.client()).await;
        let error = producer.send("t", &[record("a")], false).await.expect_err("refused");
        assert_eq!(error.code(), codes.last().copied());
        let error = commit(&mut producer, 1).await.expect_err("broken");
        assert_eq!(error.code(), Some(ErrorCode::InvalidTxnState));
        assert_eq!(mock.count(ApiKey::EndTxn), 0);
    }
}

#[tokio::test]
async fn the_offset_does_not_wait_for_the_records() {
    let (mock, records) = (Mock::new(&[1]), [record("a")]);
    let mut producer = producer(&mock.client()).await;
    mock.script(ApiKey::Produce, Act::Hold);
    tokio::select! {
        _ = transact(&mut producer, &records, false) => panic!("the response is held"),
        () = mock.await_count(ApiKey::TxnOffsetCommit, 1) => {}
    }
    assert_eq!(mock.count(ApiKey::EndTxn), 0);
}

#[tokio::test]
async fn records_are_not_committed_without_their_offset() {
    let mock = Mock::new(&[1]);
    let mut producer = producer(&mock.client()).await;
    mock.script(ApiKey::TxnOffsetCommit, Act::Refuse(ErrorCode::OffsetMetadataTooLarge));
    producer.stage(at(1)).await.expect("staged");
    for value in ["a", "b"] {
        producer.send("t", &[record(value)], false).await.expect("sent");
    }
    let error = producer.commit().await.expect_err("no offset");
    assert_eq!(error.code(), Some(ErrorCode::OffsetMetadataTooLarge));
    producer.commit().await.expect_err("broken");
    assert_eq!(mock.count(ApiKey::EndTxn), 0);
}

#[tokio::test]
async fn a_refusal_that_outlasts_the_timeout_is_an_error() {
    let mock = Mock::new(&[1]);
    (0..20).for_each(|_| mock.script(ApiKey::Produce, Act::Refuse(ErrorCode::KafkaStorageError)));
    let mut producer = producer(&mock.client().with_timeout(Duration::from_secs(2))).await;
    producer.send("t", &[record("a")], false).await.expect_err("the disk stays full");
    assert_eq!(mock.state().end(0), 0);
}

#[tokio::test]
async fn neither_a_cancelled_nor_a_fenced_producer_commits() {
    let (mock, records) = (Mock::new(&[1]), [record("a")]);
    let client = mock.client();
    let mut cancelled = producer(&client).await;
    mock.script(ApiKey::Produce, Act::Hold);
    tokio::select! {
        _ = cancelled.send("t", &records, false) => panic!("the response is held"),
        () = mock.await_count(ApiKey::Produce, 1) => {}
    }
    commit(&mut cancelled, 1).await.expect_err("cancelled");

    let mut fenced = producer(&client).await;
    fenced.send("t", &records, false).await.expect("sent");
    let mut last = producer(&client).await;
    let error = commit(&mut fenced, 1).await.expect_err("fenced");
    assert_eq!(error.code(), Some(ErrorCode::InvalidProducerEpoch));
    transact(&mut last, &records, false).await.expect("committed");
    assert_eq!(mock.state().committed_values(0), values(&records));
}

#[tokio::test]
async fn keys_choose_partitions_and_other_records_take_turns_or_are_spread() {
    let keyed = |key: &'static str| ProducerRecord { key: Some(key.into()), ..record("v") };
    let mut hashed = [0; 3];
    hashed[partition_of(b"k", 3) as usize] = 3;
    // The records of one call, the calls, and the records that each partition gets.
    for (records, calls, expected) in [
        (vec![keyed("k")], 3, hashed),
        (vec![ProducerRecord { partition: Some(2), ..keyed("k") }], 3, [0, 0, 3]),
        (vec![record("v"); 2], 3, [2; 3]),
        (vec![record(vec![b'x'; 40_000]); 6], 1, [2; 3]),
    ] {
        let mock = Mock::new(&[1, 2, 3]);
        let mut producer = producer(&mock.client()).await;
        for _ in 0..calls {
            assert!(producer.send("t", &records, false).await.expect("sent").is_empty());
        }
        assert_eq!([0, 1, 2].map(|partition| mock.state().end(partition)), expected);
        assert_eq!(mock.count(ApiKey::Produce), 3);
    }
}

#[tokio::test]
async fn a_topic_that_is_missing_grown_or_replaced_is_noticed() {
    let (mock, records) = (Mock::new(&[1]), [record("a")]);
    let client = mock.client();
    let error = producer(&client).await.send("u", &records, false).await.expect_err("missing");
    assert_eq!(error.code(), Some(ErrorCode::UnknownTopicOrPartition));

    for (id, sends) in [(8, true), (9, false)] {
        let mut producer = producer(&client).await;
        transact(&mut producer, &records, false).await.expect("the present topic");
        mock.state().new_topic_id = Some(Uuid([id; 16]));
        let result = match sends {
            true => producer.send("t", &records, false).await.map(drop),
            false => commit(&mut producer, 8).await,
        };
        let text = result.expect_err("another topic").to_string();
        assert!(text.contains("created again"), "{text}");
    }

    mock.state().leaders.push((2, 0));
    let records = [ProducerRecord { partition: Some(1), ..record("b") }];
    transact(&mut producer(&client).await, &records, false).await.expect("a new partition");
    assert_eq!(mock.state().committed_values(1), values(&records));
}

#[tokio::test]
async fn the_committed_offset_is_read_once_it_is_stable() {
    let mock = Mock::new(&[1]);
    let client = mock.client();
    let mut first = producer(&client).await;
    commit(&mut first, 1).await.expect("committed");
    mock.script(ApiKey::EndTxn, Act::Refuse(ErrorCode::UnknownServerError));
    commit(&mut first, 2).await.expect_err("left open");
    // The client still has the topic's old id.
    mock.state().new_topic_id = Some(Uuid([8; 16]));
    let abort = async {
        mock.await_count(ApiKey::OffsetFetch, 3).await;
        producer(&client).await
    };
    let (found, _) = tokio::join!(client.committed("g", "t", 0), abort);
    assert_eq!(found.expect("stable"), Some((1, "progress".to_owned())));
}
