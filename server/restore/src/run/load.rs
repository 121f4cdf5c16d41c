//! Copies backups into their logs. A log's end is the position, so nothing is appended twice.

use bytes::Bytes;
use corelog_base::id::Offset;
use corelog_client::failure::refusal;
use corelog_client::nonblocking::{LATEST, Target};
use corelog_metadata::metadata::record::BrokerId;
use corelog_metadata::mirror::{NAME, RESTORE, mirror_of};
use corelog_mirror::batches::{Run, fill};
use corelog_remote::object::Outcome;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use corelog_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use corelog_wire::uuid::Uuid;

use super::context::{Context, TIMEOUT_MS, all};
use super::journal;
use super::objects::{Object, Source};
use crate::error::{Error, Result, check};
use crate::plan::batches::{markers, next_run};
use crate::plan::topics::Planned;

/// An election type of ElectLeaders.
const UNCLEAN: i8 = 1;

/// Loads the untiered topics, and waits for the leaders of the tiered ones.
pub(super) async fn records(cx: &Context, topics: &[Planned]) -> Result<()> {
    let image = cx.image().await?;
    let is_due = |topic: &&Planned| {
        image.topic_by_id(topic.id).is_some_and(|own| mirror_of(own) == Some(RESTORE))
    };
    let due = || topics.iter().filter(is_due).flat_map(|topic| Source::all(cx, topic));
    cx.step("loading the records", due().map(|source| source.log.bytes).sum());
    all(due().filter(|source| source.log.end > Offset::ZERO).map(load)).await?;
    let tiered = || topics.iter().filter(|one| one.is_tiered).flat_map(|one| Source::all(cx, one));
    cx.step("starting the tiered partitions", tiered().count() as u64);
    all(tiered().map(await_leader)).await.map(drop)
}

async fn await_leader(source: Source<'_>) -> Result<()> {
    let attempt = async || {
        elect(source).await?;
        match log_end(source).await? {
            end if end >= source.log.end => Ok(()),
            end => Err(Error::Transient(format!("{} still ends at offset {end}", source.name()))),
        }
    };
    source.cx.retry(attempt).await.inspect(|()| source.cx.advance(1))
}

/// A held leader is alone in its ISR. If it dies, any replica may lead: the store has all records.
async fn elect(Source { cx, topic, partition, .. }: Source<'_>) -> Result<()> {
    if cx.image().await?.partition(partition).is_some_and(|state| state.leader == BrokerId::NONE) {
        let partitions = vec![partition.index.0.cast_signed()];
        let topic_partitions =
            Some(vec![TopicPartitions { topic: topic.name().into(), partitions }]);
        let request = ElectLeadersRequest {
            election_type: UNCLEAN,
            topic_partitions,
            timeout_ms: TIMEOUT_MS,
        };
        cx.client.call(Target::Controller, &request).await?;
    }
    Ok(())
}

async fn log_end(source: Source<'_>) -> Result<Offset> {
    let partition = [(source.topic.name(), source.partition.index.0.cast_signed())];
    let end = source.cx.client.list_offsets(&partition, LATEST).await?.remove(0);
    end.map(Offset).map_err(|why| Error::Transient(format!("{}: {why}", source.name())))
}

async fn load(source: Source<'_>) -> Result<()> {
    let Source { cx, topic, log, .. } = source;
    let (objects, end) = (source.objects().await?, cx.retry(async || log_end(source).await).await?);
    // The last loaded object is read again, for the outcomes of its open transactions.
    let first = objects.partition_point(|one| one.end <= end).saturating_sub(1);
    cx.advance(objects[..first].iter().map(|one| u64::from(one.bytes)).sum());
    let read = objects.get(first).map_or(log.end, |one| one.name.base);
    let mut writer = Writer { source, end: Some(end), read, open: Vec::new() };
    writer.fill(read).await?;
    source.download(&objects[first..], async |object| writer.take(object).await).await?;
    writer.skip_to(log.end).await?;
    // A mirror copies the rest of each transaction from its source.
    if !topic.configs.contains_key(NAME) {
        writer.append(markers(&writer.open, log.end..Offset(i64::MAX), log.saved)).await?;
    }
    if log.start > Offset::ZERO { cx.retry(async || trim(source).await).await } else { Ok(()) }
}

struct Writer<'a> {
    source: Source<'a>,
    /// The log's end; unknown after a failure.
    end: Option<Offset>,
    /// The end of the last object, and its open transactions.
    read: Offset,
    open: Vec<Outcome>,
}

impl Writer<'_> {
    async fn take(&mut self, object: Object) -> Result<()> {
        self.skip_to(object.offsets.start).await?;
        (self.read, self.open) = (object.offsets.end, object.open);
        self.append(object.batches).await
    }

    /// Passes over skipped objects. Those may have had markers, without which a producer's next
    /// marker would decide two transactions.
    async fn skip_to(&mut self, offset: Offset) -> Result<()> {
        if self.read < offset {
            journal::write(self.source.cx).await?;
            let open = std::mem::take(&mut self.open);
            self.append(markers(&open, self.read..offset, self.source.log.saved)).await?;
        }
        self.fill(offset).await
    }

    async fn fill(&mut self, until: Offset) -> Result<()> {
        let log = self.source.log;
        // No newer than the records, so that fillers do not delay retention.
        let times = log.pages.iter().map(|page| page.max_timestamp);
        let mut times = times.chain(log.objects.iter().map(|object| object.max_timestamp));
        let time = times.next().unwrap_or(log.saved);
        self.write(|end| Ok((end < until).then(|| fill(end.0, until.0, time)))).await
    }

    async fn append(&mut self, mut batches: Bytes) -> Result<()> {
        let time = self.source.log.saved;
        self.write(|end| next_run(&mut batches, end, time)).await
    }

    /// Appends what `next` returns for the log's end, until that is nothing.
    async fn write(
        &mut self,
        mut next: impl FnMut(Offset) -> Result<Option<Run>, String>,
    ) -> Result<()> {
        let (source, mut reached) = (self.source, self.end.unwrap_or_default());
        let mut attempt = async || {
            let end = match self.end.take() {
                Some(end) => end,
                None => log_end(source).await?,
            };
            if end < reached {
                let why = format!("{} has fallen back to offset {end}", source.name());
                return Err(Error::Transient(why));
            }
            reached = end;
            let run = next(end).map_err(|why| Error::Final(format!("{}: {why}", source.name())))?;
            if let Some(run) = &run {
                produce(source, run.batches.clone()).await?;
                reached = Offset(run.end);
            }
            self.end = Some(reached);
            Ok(run.is_some())
        };
        while source.cx.retry(&mut attempt).await? {}
        Ok(())
    }
}

async fn produce(source: Source<'_>, batches: Bytes) -> Result<()> {
    let (name, index) = (source.topic.name(), source.partition.index.0.cast_signed());
    let partition_data = vec![PartitionProduceData { index, records: Some(batches) }];
    let topic_id = Uuid(source.topic.id.0);
    let topic_data = vec![TopicProduceData { name: name.into(), topic_id, partition_data }];
    let request =
        ProduceRequest { transactional_id: None, acks: -1, timeout_ms: TIMEOUT_MS, topic_data };
    let response = source.cx.client.call(Target::Leader(name, index), &request).await?;
    let result = response.responses.first().and_then(|topic| topic.partition_responses.first());
    let code = result.map_or(ErrorCode::UnknownServerError, |one| one.error_code);
    let message = result.and_then(|one| one.error_message.as_ref());
    if matches!(code, ErrorCode::None | ErrorCode::MessageTooLarge) {
        return check(code, message, source.name());
    }
    // An append whose response was lost makes the next one conflict.
    source.cx.client.forget(name);
    Err(Error::Transient(format!("{}: {}", source.name(), refusal(code, message))))
}

async fn trim(source: Source<'_>) -> Result<()> {
    let (name, partition_index) = (source.topic.name(), source.partition.index.0.cast_signed());
    let partitions = vec![DeleteRecordsPartition { partition_index, offset: source.log.start.0 }];
    let topics = vec![DeleteRecordsTopic { name: name.into(), partitions }];
    let request = DeleteRecordsRequest { topics, timeout_ms: TIMEOUT_MS };
    let response = source.cx.client.call(Target::Leader(name, partition_index), &request).await?;
    let mut results = response.topics.iter().flat_map(|topic| &topic.partitions);
    results.try_for_each(|one| check(one.error_code, None, source.name()))
}
