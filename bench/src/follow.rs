//! `produce --follow`: a consumer at the end of the log, which fetches as Kafka's does by default.
//!
//! It has one fetch session and one request in flight on each connection. It reads only the headers
//! of batches, since it may share its cores with the broker.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use corelog_base::record::batch;
use corelog_measure::latencies::Latencies;
use corelog_measure::report::Report;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::header::decode_response;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchResponse};

use crate::batch::wall_clock;
use crate::client::{ClientError, Connection, PATIENCE, accepted, connect};
use crate::failure::Failure;
use crate::fetch::{Sizes, request};
use crate::offsets::{End, offsets};
use crate::topic::{Share, Topic};

const POLL: Duration = Duration::from_millis(2);

/// A running consumer of all partitions of a topic.
pub(crate) struct Consumer {
    topic: Topic,
    started: Instant,
    fetchers: Vec<Fetcher>,
}

/// The thread of a connection. It ends with the first response after `session` is dropped.
struct Fetcher {
    share: Share,
    log_starts: Vec<i64>,
    session: Arc<Mutex<Session>>,
    thread: JoinHandle<Result<(), Failure>>,
}

impl Fetcher {
    /// Waits until every record has arrived.
    fn drain(
        self,
        connection: &mut Connection,
        topic: &Topic,
    ) -> Result<Arc<Mutex<Session>>, Failure> {
        let Fetcher { share, session, thread, .. } = self;
        let ends = offsets(connection, &topic.name, &share.partitions, End::Last)?;
        let deadline = Instant::now() + PATIENCE;
        while !lock(&session).has_reached(&share.partitions, &ends) {
            if thread.is_finished() {
                let failure = thread.join().ok().and_then(Result::err);
                return Err(failure.unwrap_or(Failure::Thread));
            }
            if Instant::now() > deadline {
                return Err(Failure::ConsumerBehind);
            }
            thread::sleep(POLL);
        }
        Ok(session)
    }
}

impl Consumer {
    /// Starts at the end of every partition.
    pub(crate) fn start(topic: Topic, connections: usize) -> Result<Consumer, Failure> {
        let mut fetchers = Vec::new();
        for share in topic.shares(connections.clamp(topic.leaders(), topic.partitions()))? {
            let mut connection = connect(&share.leader)?;
            let log_starts = offsets(&mut connection, &topic.name, &share.partitions, End::First)?;
            let ends = offsets(&mut connection, &topic.name, &share.partitions, End::Last)?;
            let session = Arc::new(Mutex::new(Session::new(&share.partitions, &ends)));
            let (shared, topic) = (Arc::downgrade(&session), topic.clone());
            let thread = thread::spawn(move || fetch(connection, &topic, &shared));
            fetchers.push(Fetcher { share, log_starts, session, thread });
        }
        Ok(Consumer { topic, started: Instant::now(), fetchers })
    }

    /// Times each batch from its timestamp, except those within `warm_up` of the first.
    pub(crate) fn time_receipts(&self, warm_up: Duration) {
        for fetcher in &self.fetchers {
            lock(&fetcher.session).receipts = Some(Receipts { warm_up, ..Receipts::default() });
        }
    }

    /// Each partition with its next offset.
    pub(crate) fn positions(&self) -> Vec<(i32, i64)> {
        let mut all = Vec::new();
        for fetcher in &self.fetchers {
            let session = lock(&fetcher.session);
            all.extend(session.positions.iter().map(|(&partition, at)| (partition, at.next)));
        }
        all
    }

    /// Waits until every record has arrived, and returns the times of [`Consumer::time_receipts`].
    ///
    /// # Errors
    /// As [`Consumer::finish`].
    pub(crate) fn receipts(self) -> Result<Latencies, Failure> {
        let mut all = Latencies::new();
        for fetcher in self.fetchers {
            let mut connection = connect(&fetcher.share.leader)?;
            let session = fetcher.drain(&mut connection, &self.topic)?;
            let receipts = lock(&session).receipts.take().unwrap_or_default();
            all.merge(&receipts.latencies);
        }
        Ok(all)
    }

    /// Waits until every record has arrived, and reports the lag and the progress of retention.
    ///
    /// # Errors
    /// A fetch has failed, or records are missing.
    pub(crate) fn finish(self, report: &mut Report) -> Result<(), Failure> {
        let (elapsed, name) = (self.started.elapsed(), &self.topic.name);
        let (mut fetches, mut lag, mut trimmed, mut resets) = (0, 0.0_f64, 0, 0);
        for fetcher in self.fetchers {
            let mut connection = connect(&fetcher.share.leader)?;
            let starts = offsets(&mut connection, name, &fetcher.share.partitions, End::First)?;
            trimmed +=
                starts.iter().zip(&fetcher.log_starts).filter(|(now, then)| now > then).count();
            let session = fetcher.drain(&mut connection, &self.topic)?;
            let session = lock(&session);
            fetches += session.fetches;
            resets += session.resets;
            lag = lag.max(session.peak_lag as f64 / session.records.max(1) as f64);
        }
        report.rate("consumer fetches", fetches, elapsed);
        report.reading("consumer peak lag", lag * elapsed.as_secs_f64(), "s");
        report.reading("consumer offset resets", resets as f64, "");
        let share = trimmed as f64 / self.topic.partitions() as f64;
        report.reading("partitions trimmed", share, "of 1");
        Ok(())
    }
}

fn lock(session: &Mutex<Session>) -> MutexGuard<'_, Session> {
    session.lock().unwrap_or_else(PoisonError::into_inner)
}

fn fetch(
    mut connection: Connection,
    topic: &Topic,
    session: &Weak<Mutex<Session>>,
) -> Result<(), Failure> {
    let version = connection.version::<FetchRequest>()?;
    let mut buffer = BytesMut::new();
    while let Some(session) = session.upgrade() {
        let request = lock(&session).request(topic);
        connection.send_version(&request, version)?;
        let frame = connection.receive_into(ApiKey::Fetch, buffer)?;
        let (_, response) =
            decode_response::<FetchResponse>(frame.clone(), version).map_err(ClientError::from)?;
        let overtaken = lock(&session).advance(response)?;
        if !overtaken.is_empty() {
            let ends = offsets(&mut connection, &topic.name, &overtaken, End::Last)?;
            lock(&session).reset(&overtaken, &ends);
        }
        buffer = frame.try_into_mut().unwrap_or_default();
    }
    Ok(())
}

/// A fetch session (KIP-227), and the consumer's positions in it.
#[derive(Debug, Default)]
pub(crate) struct Session {
    /// 0 until the broker has granted a session.
    id: i32,
    epoch: i32,
    positions: BTreeMap<i32, Position>,
    fetches: u64,
    resets: u64,
    records: i64,
    /// The most records between the fetch offsets and the high watermarks.
    peak_lag: i64,
    receipts: Option<Receipts>,
}

/// The times from the timestamps of batches until their arrival.
#[derive(Debug, Default)]
struct Receipts {
    warm_up: Duration,
    first: Option<Duration>,
    latencies: Latencies,
}

impl Receipts {
    fn record(&mut self, timestamp_ms: i64, now: Duration) {
        let due = Duration::from_millis(timestamp_ms.unsigned_abs());
        let first = *self.first.get_or_insert(due);
        if due.saturating_sub(first) >= self.warm_up {
            self.latencies.record(now.saturating_sub(due));
        }
    }
}

#[derive(Debug)]
struct Position {
    next: i64,
    /// The offset that the broker's session has.
    sent: i64,
    high_watermark: i64,
}

impl Session {
    pub(crate) fn new(partitions: &[i32], ends: &[i64]) -> Session {
        let at = |&next: &i64| Position { next, sent: next, high_watermark: next };
        let positions = partitions.iter().copied().zip(ends.iter().map(at)).collect();
        Session { positions, ..Session::default() }
    }

    pub(crate) fn has_reached(&self, partitions: &[i32], ends: &[i64]) -> bool {
        partitions.iter().zip(ends).all(|(partition, end)| self.positions[partition].next >= *end)
    }

    pub(crate) fn request(&mut self, topic: &Topic) -> FetchRequest {
        let mut partitions = Vec::new();
        for (&partition, position) in &mut self.positions {
            if self.id == 0 || position.sent != position.next {
                position.sent = position.next;
                partitions.push(FetchPartition {
                    partition,
                    fetch_offset: position.next,
                    partition_max_bytes: Sizes::CONSUMER.partition,
                    ..FetchPartition::default()
                });
            }
        }
        let mut request = request(topic, partitions, Sizes::CONSUMER.response);
        request.topics.retain(|topic| !topic.partitions.is_empty());
        FetchRequest { session_id: self.id, session_epoch: self.epoch, ..request }
    }

    /// As with `auto.offset.reset=latest`.
    fn reset(&mut self, partitions: &[i32], ends: &[i64]) {
        for (&partition, &end) in partitions.iter().zip(ends) {
            self.positions.entry(partition).and_modify(|position| position.next = end);
            self.resets += 1;
        }
    }

    /// Returns the partitions in which retention has overtaken the consumer.
    pub(crate) fn advance(&mut self, response: FetchResponse) -> Result<Vec<i32>, Failure> {
        let mut overtaken = Vec::new();
        self.fetches += 1;
        self.id = match response.error_code {
            ErrorCode::FetchSessionIdNotFound | ErrorCode::InvalidFetchSessionEpoch => 0,
            code => accepted(ApiKey::Fetch, code).map(|()| response.session_id)?,
        };
        self.epoch = if self.id == 0 { 0 } else { self.epoch.checked_add(1).unwrap_or(1) };
        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            let partition = data.partition_index;
            if data.error_code == ErrorCode::OffsetOutOfRange {
                overtaken.push(partition);
                continue;
            }
            accepted(ApiKey::Fetch, data.error_code)?;
            let Some(position) = self.positions.get_mut(&partition) else { continue };
            position.high_watermark = data.high_watermark;
            let Some(records) = data.records.as_ref().and_then(|records| records.as_bytes()) else {
                continue;
            };
            for (header, _) in batch::split(records).map_while(Result::ok) {
                if header.base_offset.0 != position.next {
                    let (expected, found) = (position.next, header.base_offset.0);
                    return Err(Failure::OffsetGap { partition, expected, found });
                }
                position.next = header.next_offset().0;
                if let Some(receipts) = &mut self.receipts {
                    receipts.record(header.max_timestamp.0, wall_clock());
                }
            }
            self.records += position.next - position.sent;
        }
        let lags = self.positions.values().map(|one| one.high_watermark - one.sent);
        self.peak_lag = self.peak_lag.max(lags.sum());
        Ok(overtaken)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use corelog_base::id::{LeaderEpoch, Offset};
    use corelog_wire::messages::fetch::{FetchableTopicResponse, PartitionData};

    use super::*;
    use crate::batch::{BatchSpec, Fill};

    /// Two records of partition 1, whose high watermark is 30.
    fn response(session_id: i32, offset: i64) -> FetchResponse {
        let mut bytes =
            BatchSpec::plain(10, Fill::Records(2)).build().expect("a batch").bytes.to_vec();
        batch::stamp(&mut bytes, Offset(offset), LeaderEpoch(1));
        let partitions = vec![PartitionData {
            partition_index: 1,
            high_watermark: 30,
            records: Some(Bytes::from(bytes).into()),
            ..PartitionData::default()
        }];
        let responses = vec![FetchableTopicResponse { partitions, ..Default::default() }];
        FetchResponse { session_id, responses, ..FetchResponse::default() }
    }

    #[test]
    fn a_request_in_a_session_names_only_the_partitions_that_moved() {
        let mut session = Session::new(&[0, 1], &[5, 10]);
        let empty =
            |error_code| FetchResponse { session_id: 7, error_code, ..FetchResponse::default() };
        for (response, id_and_epoch, expected) in [
            (response(0, 10), (0, 0), &[5, 12][..]),
            (response(7, 12), (7, 1), &[14]),
            (empty(ErrorCode::None), (7, 2), &[]),
            (empty(ErrorCode::FetchSessionIdNotFound), (0, 0), &[5, 14]),
        ] {
            session.advance(response).expect("no gap");
            let request = session.request(&Topic::for_tests("t", 2));
            let partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
            assert_eq!(Vec::from_iter(partitions.map(|one| one.fetch_offset)), expected);
            assert_eq!((request.session_id, request.session_epoch), id_and_epoch);
        }
        assert_eq!((session.records, session.peak_lag), (4, 20));
        assert!(session.has_reached(&[0, 1], &[5, 14]) && !session.has_reached(&[1], &[30]));
    }

    #[test]
    fn an_overtaken_consumer_goes_on_at_the_end() {
        let (mut session, mut refusal) = (Session::new(&[1], &[10]), response(7, 10));
        refusal.responses[0].partitions[0].error_code = ErrorCode::OffsetOutOfRange;
        assert_eq!(session.advance(refusal).expect("no failure"), [1]);
        session.reset(&[1], &[30]);
        let request = session.request(&Topic::for_tests("t", 2));
        assert_eq!((request.topics[0].partitions[0].fetch_offset, session.resets), (30, 1));
    }

    #[test]
    fn receipts_count_from_the_timestamp_and_exclude_the_warm_up() {
        for (warm_up_ms, expected) in [(0, (4, 40)), (10, (2, 20)), (11, (1, 5))] {
            let warm_up = Duration::from_millis(warm_up_ms);
            let mut receipts = Receipts { warm_up, ..Receipts::default() };
            for timestamp_ms in [1000, 990, 1010, 1025] {
                receipts.record(timestamp_ms, Duration::from_micros(1_030_500));
            }
            let latencies = receipts.latencies;
            assert_eq!((latencies.count(), latencies.at(1.0).as_millis()), expected);
        }
    }

    #[test]
    fn a_missing_or_repeated_record_fails_the_load() {
        for offset in [8, 11] {
            let result = Session::new(&[1], &[10]).advance(response(7, offset));
            assert!(matches!(result, Err(Failure::OffsetGap { expected: 10, .. })), "{result:?}");
        }
    }
}
