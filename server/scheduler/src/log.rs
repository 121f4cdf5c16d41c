//! The requests to the leader of a holding partition, which is this node.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use corelog_base::record::compress::MAX_DECOMPRESSED;
use corelog_base::record::{self, BatchHeader, Codec, FrameError, Record};
use corelog_client::fetch::unread;
use corelog_client::isolation::{Aborted, Isolation};
use corelog_client::nonblocking::{Client, Dedicated, EARLIEST, Target};
use corelog_schedule::Timetable;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use corelog_wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use corelog_wire::uuid::Uuid;

use crate::error::{Error, failed};
use crate::held::{self, Held, Waiting};

const UNREADABLE: &str = "its log cannot be read";
const DELETION_TIMEOUT_MS: i32 = 10_000;
/// How long a single record may take to come from the object store.
const LOAD_WAIT: Duration = Duration::from_secs(5);

/// One partition in one leader epoch.
pub(crate) struct Log {
    pub(crate) client: Client,
    pub(crate) topic: String,
    pub(crate) id: [u8; 16],
    pub(crate) partition: i32,
    pub(crate) leader_epoch: i32,
}

/// The response to a fetch.
pub(crate) struct Read {
    from: i64,
    data: PartitionData,
}

impl fmt::Display for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

impl Log {
    /// A connection for fetches.
    pub(crate) async fn connect(&self) -> Result<Dedicated, Error> {
        self.client.dedicated(Target::Any).await.map_err(failed(UNREADABLE))
    }

    /// Reads committed records. Below the log's start there are none.
    pub(crate) async fn fetch(
        &self,
        connection: &mut Dedicated,
        from: i64,
        (most_bytes, wait): (usize, Duration),
    ) -> Result<Read, Error> {
        let partition = FetchPartition {
            partition: self.partition,
            current_leader_epoch: self.leader_epoch,
            fetch_offset: from,
            partition_max_bytes: most_bytes.try_into().unwrap_or(i32::MAX),
            ..Default::default()
        };
        let topic = FetchTopic {
            topic: self.topic.as_str().into(),
            topic_id: Uuid(self.id),
            partitions: vec![partition],
        };
        let request = FetchRequest {
            max_wait_ms: wait.as_millis().try_into().unwrap_or(i32::MAX),
            min_bytes: 1,
            isolation_level: Isolation::ReadCommitted as i8,
            topics: vec![topic],
            is_probe: true,
            ..Default::default()
        };
        let response =
            connection.call(&request).await.map_err(|error| failed(UNREADABLE)(error.into()))?;
        let mut answers = response.responses.into_iter().flat_map(|topic| topic.partitions);
        let mut data = answers.next().ok_or(Error::Log(response.error_code))?;
        if data.error_code == ErrorCode::OffsetOutOfRange {
            data.log_start_offset = self.offset_at(EARLIEST).await?;
            if data.log_start_offset > from {
                (data.error_code, data.last_stable_offset) = (ErrorCode::None, -1);
            }
        }
        match data.error_code {
            ErrorCode::None => Ok(Read { from, data }),
            code => Err(Error::Log(code)),
        }
    }

    /// One record, unless it is gone from the log.
    pub(crate) async fn load(&self, offset: i64) -> Result<Option<Held>, Error> {
        let read = self.fetch(&mut self.connect().await?, offset, (1, LOAD_WAIT)).await?;
        if read.is_empty() && read.start() <= offset {
            return Err(Error::Log(ErrorCode::OffsetNotAvailable));
        }
        let mut found = None;
        read.visit(&read.batches()?, offset + 1, |record, was_compressed| {
            if record.offset.0 == offset {
                found = Some(Held::new(record, was_compressed, &mut Vec::new()));
            }
        })?;
        Ok(found)
    }

    /// The first offset with this timestamp or a later one, or -1.
    pub(crate) async fn offset_at(&self, timestamp: i64) -> Result<i64, Error> {
        let found = self.client.list_offsets(&[(&self.topic, self.partition)], timestamp).await;
        found.and_then(|mut all| all.remove(0)).map_err(failed(UNREADABLE))
    }

    /// Where the records of this leader epoch and the earlier ones end, if the log knows that.
    /// Fails unless this node leads the partition.
    pub(crate) async fn end_of(&self, leader_epoch: i32) -> Result<Option<i64>, Error> {
        let (partition, current_leader_epoch) = (self.partition, self.leader_epoch);
        let partitions =
            vec![OffsetForLeaderPartition { partition, current_leader_epoch, leader_epoch }];
        let topics = vec![OffsetForLeaderTopic { topic: self.topic.as_str().into(), partitions }];
        let request = OffsetForLeaderEpochRequest { replica_id: -1, topics };
        let response = self.client.call(Target::Any, &request).await.map_err(failed(UNREADABLE))?;
        match response.topics.iter().flat_map(|topic| &topic.partitions).next() {
            Some(end) if end.error_code == ErrorCode::None => {
                Ok(Some(end.end_offset).filter(|offset| *offset >= 0))
            }
            other => {
                Err(Error::Log(other.map_or(ErrorCode::UnknownServerError, |it| it.error_code)))
            }
        }
    }

    pub(crate) async fn delete_before(&self, offset: i64) -> Result<(), Error> {
        let partitions = vec![DeleteRecordsPartition { partition_index: self.partition, offset }];
        let topics = vec![DeleteRecordsTopic { name: self.topic.as_str().into(), partitions }];
        let request = DeleteRecordsRequest { topics, timeout_ms: DELETION_TIMEOUT_MS };
        let response = self.client.call(Target::Any, &request).await.map_err(failed(UNREADABLE))?;
        let results = response.topics.iter().flat_map(|topic| &topic.partitions);
        let refusal = results.map(|one| one.error_code).find(|code| *code != ErrorCode::None);
        refusal.map_or(Ok(()), |code| Err(Error::Log(code)))
    }
}

impl Read {
    pub(crate) fn start(&self) -> i64 {
        self.data.log_start_offset
    }

    /// The last stable offset, if the response has one.
    pub(crate) fn stable(&self) -> Option<i64> {
        Some(self.data.last_stable_offset).filter(|offset| *offset >= 0)
    }

    /// Where the first open transaction begins.
    pub(crate) fn open_transaction(&self) -> Option<i64> {
        self.stable().filter(|stable| *stable < self.data.high_watermark)
    }

    /// A batch that is cut off at the end of the response is fetched again.
    fn batches(&self) -> Result<Vec<(BatchHeader, Bytes)>, Error> {
        let Some(bytes) = self.data.records.as_ref().and_then(|records| records.as_bytes()) else {
            return Ok(Vec::new());
        };
        let mut batches = Vec::new();
        for next in record::split(bytes) {
            match next {
                Ok(whole) => batches.push(whole),
                Err(FrameError::Truncated { .. }) if !batches.is_empty() => break,
                Err(error) => return Err(Error::Batch(self.from, error.to_string())),
            }
        }
        Ok(batches)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.data.records.as_ref().is_none_or(|records| records.is_empty())
    }

    /// Gives the timetable the records, and returns how many waiting ones it has lost. After an
    /// error the timetable is of no use.
    pub(crate) fn enter(
        &self,
        timetable: &mut Timetable<Waiting>,
        portion: usize,
    ) -> Result<u64, Error> {
        let (batches, deleted) = (self.batches()?, timetable.starts_at(self.start()));
        let end = batches.last().map_or(self.from, |(header, _)| header.next_offset().0);
        let Some(mut intake) = timetable.intake(self.from, end) else { return Ok(deleted) };
        let mut scratch = Vec::new();
        self.visit(&batches, intake.offsets().end, |record, was_compressed| {
            intake.record(held::key(record), || {
                let held = Held::new(record, was_compressed, &mut scratch);
                Waiting::new(held, record.offset.0, portion)
            });
        })?;
        Ok(deleted + intake.finish())
    }

    /// Shows the committed records of the batches that begin before `end`, each with whether its
    /// batch is compressed.
    fn visit(
        &self,
        batches: &[(BatchHeader, Bytes)],
        end: i64,
        mut show: impl FnMut(&Record<'_>, bool),
    ) -> Result<(), Error> {
        let mut aborted = Aborted::new(self.data.aborted_transactions.clone().unwrap_or_default());
        for (header, batch) in batches {
            if header.base_offset.0 >= end || aborted.covers(header, batch) {
                continue;
            }
            let bad = |why| Error::Batch(header.base_offset.0, why);
            let was_compressed = header.codec() != Ok(Codec::None);
            let records = unread(header, batch, self.from, MAX_DECOMPRESSED).map_err(bad)?;
            for record in records.iter().flat_map(|records| records.iter()) {
                show(&record.map_err(|error| bad(error.to_string()))?, was_compressed);
            }
        }
        Ok(())
    }
}
