//! Copies saved logs into this cluster's. A [`Loader`] decides, and this performs its steps.

use std::ops::Range;
use std::pin::Pin;

use bytes::Bytes;
use corelog_base::id::Offset;
use corelog_client::failure::refusal;
use corelog_client::fetch::EARLIEST_LOCAL;
use corelog_client::nonblocking::{LATEST, Target};
use corelog_metadata::metadata::record::BrokerId;
use corelog_metadata::mirror::{NAME, RESTORE, mirror_of};
use corelog_remote::keys;
use corelog_remote::load::{Damage, Loader, LogState, Plan, Settings, Step};
use corelog_remote::manifest::{Name, ObjectRef};
use corelog_remote::store::Operation;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use corelog_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use corelog_wire::uuid::Uuid;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::SemaphorePermit;

use super::bucket::{Bucket, Contents};
use super::context::{Context, TIMEOUT_MS, all};
use super::objects::Source;
use super::{journal, origin};
use crate::error::{Error, Result, check};
use crate::order::Task;
use crate::plan::topics::Planned;

/// An election type of ElectLeaders.
const UNCLEAN: i8 = 1;
/// The size of an append: a whole object, so that few syncs are waited for.
const APPEND_BYTES: u32 = 8 << 20;

/// The load of one partition.
#[derive(Clone, Copy)]
pub(super) struct Load<'a> {
    pub(super) source: Source<'a>,
    /// The topic of this cluster that gets the records.
    pub(super) topic: &'a Planned,
    /// See [`Plan::undecided`].
    pub(super) undecided: Offset,
    /// See [`Settings::local_bytes`].
    pub(super) local_bytes: Option<u64>,
}

/// The end of something that a load has waited for.
enum Event<'a> {
    Admitted(ObjectRef, SemaphorePermit<'a>),
    Downloaded(ObjectRef, SemaphorePermit<'a>, Option<Contents>),
    Performed(LogState),
}

type Pending<'a> = Pin<Box<dyn Future<Output = Result<Event<'a>>> + 'a>>;

/// Loads the untiered topics of a cluster, and waits for the leaders of the tiered ones.
pub(super) async fn records(cx: &Context, topics: &[Planned]) -> Result<()> {
    let image = cx.image().await?;
    let is_due = |topic: &&Planned| {
        image.topic_by_id(topic.id).is_some_and(|own| mirror_of(own) == Some(RESTORE))
    };
    let due = || topics.iter().filter(is_due).flat_map(|topic| Load::all(cx, topic));
    cx.step("loading the records", due().map(|one| one.source.log.bytes).sum());
    all(due().map(Load::run)).await?;
    let tiered = || topics.iter().filter(|one| one.is_tiered).flat_map(|one| Load::all(cx, one));
    cx.step("starting the tiered partitions", tiered().count() as u64);
    all(tiered().map(Load::await_leader)).await.map(drop)
}

impl<'a> Load<'a> {
    fn all(cx: &'a Context, topic: &'a Planned) -> impl Iterator<Item = Load<'a>> {
        let load = move |source: Source<'a>| Load {
            source,
            topic,
            undecided: source.log.end,
            local_bytes: None,
        };
        Source::all(cx, topic).map(load)
    }

    fn index(self) -> i32 {
        self.source.partition.index.0.cast_signed()
    }

    fn name(self) -> String {
        format!("{}-{}", self.topic.name(), self.index())
    }

    /// Downloads run ahead of the appends, as far as the memory of all restores allows.
    pub(super) async fn run(self) -> Result<()> {
        if self.source.log.end == Offset::ZERO {
            return Ok(());
        }
        let (mut loader, mut log) = self.begin().await?;
        let mut pending = FuturesUnordered::<Pending<'a>>::new();
        let mut held = Vec::<(Name, SemaphorePermit<'a>)>::new();
        let (mut is_busy, mut is_admitting, mut counted) = (false, false, 0);
        loop {
            match if is_busy { Step::Wait } else { loader.step(log) } {
                Step::Wait => {}
                Step::Done => break,
                step => {
                    is_busy = true;
                    pending.push(Box::pin(self.perform(step, log)));
                }
            }
            held.retain(|(name, _)| loader.holds(*name));
            self.count(&loader, &mut counted);
            if !is_admitting && let Some(object) = loader.next_download() {
                is_admitting = true;
                pending.push(Box::pin(self.admit(object)));
            }
            match pending.next().await.expect("a loader waits only for downloads")? {
                Event::Admitted(object, memory) => {
                    is_admitting = false;
                    pending.push(Box::pin(self.download(object, memory)));
                }
                Event::Downloaded(object, memory, found) => {
                    if loader.on_download(object.name, found) {
                        pending.push(Box::pin(self.download(object, memory)));
                    } else {
                        held.push((object.name, memory));
                    }
                }
                Event::Performed(now) => (log, is_busy) = (now, false),
            }
        }
        self.count(&loader, &mut counted);
        Ok(())
    }

    async fn begin(self) -> Result<(Loader, LogState)> {
        let Source { cx, log, .. } = self.source;
        let losses = || cx.report.borrow().lost.len();
        let (before, objects) = (losses(), self.source.objects().await?);
        if losses() > before {
            self.save_losses().await?;
        }
        let settings = Settings {
            skips_damage: cx.order.skip_damaged,
            // A mirror copies the rest of each transaction from its source.
            ends_transactions: !self.topic.configs.contains_key(NAME),
            append_bytes: APPEND_BYTES.min(cx.node.request_bytes / 4) as usize,
            local_bytes: self.local_bytes,
        };
        let plan = Plan { undecided: self.undecided, ..Plan::of(log, objects) };
        let end = self.retry(async || self.offset(LATEST).await).await?;
        Ok((Loader::new(plan, settings, end), LogState { end, ..LogState::default() }))
    }

    fn count(self, loader: &Loader, counted: &mut usize) {
        let passed = loader.plan().objects.get(*counted..loader.passed()).unwrap_or_default();
        *counted += passed.len();
        self.source.cx.advance(passed.iter().map(|one| u64::from(one.bytes)).sum());
    }

    async fn admit(self, object: ObjectRef) -> Result<Event<'a>> {
        Ok(Event::Admitted(object, self.source.cx.reserve(object.total_len()).await))
    }

    async fn download(self, object: ObjectRef, memory: SemaphorePermit<'a>) -> Result<Event<'a>> {
        let Source { cx, partition, .. } = self.source;
        let (key, length) = (keys::object(partition, object.name), object.total_len());
        // A range does not queue with manifests. But it would pass over appended bytes, for which
        // the report may have given the object up.
        let get = match cx.order.skip_damaged {
            true => Operation::get_whole(key, length),
            false => Operation::get(key, Some(0..length)),
        };
        let found = Bucket(cx).download(get).await?;
        Ok(Event::Downloaded(object, memory, found.map(|(contents, _)| contents)))
    }

    async fn perform(self, step: Step, log: LogState) -> Result<Event<'a>> {
        Ok(Event::Performed(match step {
            Step::Append(batches, offsets) => match self.append(batches, offsets).await? {
                end if end < log.end => LogState { end, ..LogState::default() },
                end => LogState { end, ..log },
            },
            Step::Trim(start) => {
                self.retry(async || self.trim(start).await).await?;
                LogState { start, ..log }
            }
            Step::Offload(due) => LogState { local_start: self.offload(due).await?, ..log },
            Step::Skip(Damage { object, offsets, fault })
            | Step::Refuse(Damage { object, offsets, fault }) => {
                let key = keys::object(self.source.partition, object);
                let loss = self.source.loss(offsets.start, offsets.end);
                Bucket(self.source.cx).damaged(&key, fault, &loss)?;
                self.save_losses().await?;
                log
            }
            Step::Wait | Step::Done => log,
        }))
    }

    async fn save_losses(self) -> Result<()> {
        match self.source.cx.order.task {
            Task::Cluster => journal::write(self.source.cx).await,
            _ => origin::write(self.source.cx, self.topic.id).await,
        }
    }

    /// Gives up at once if the topic is gone: another may have its name.
    async fn retry<T>(self, mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
        let (cx, mut has_failed) = (self.source.cx, false);
        let guarded = async || {
            let is_repeated = std::mem::replace(&mut has_failed, true);
            if is_repeated && cx.image().await?.topic_by_id(self.topic.id).is_none() {
                let why = format!("the topic {} was deleted during its restore", self.topic.name());
                return Err(Error::Final(why));
            }
            attempt().await
        };
        cx.retry(guarded).await
    }

    async fn offset(self, which: i64) -> Result<Offset> {
        let partition = [(self.topic.name(), self.index())];
        let found = self.source.cx.client.list_offsets(&partition, which).await?.remove(0);
        found.map(Offset).map_err(|why| Error::Transient(format!("{}: {why}", self.name())))
    }

    /// Returns the log's end. After a failure the log may have any part of the batches.
    async fn append(self, batches: Bytes, offsets: Range<Offset>) -> Result<Offset> {
        let mut has_failed = false;
        let attempt = async || {
            if std::mem::replace(&mut has_failed, true) {
                let end = self.offset(LATEST).await?;
                if end != offsets.start {
                    return Ok(end);
                }
            }
            self.produce(batches.clone()).await.map(|()| offsets.end)
        };
        self.retry(attempt).await
    }

    async fn produce(self, batches: Bytes) -> Result<()> {
        let (client, name, index) = (&self.source.cx.client, self.topic.name(), self.index());
        let partition_data = vec![PartitionProduceData { index, records: Some(batches) }];
        let topic_id = Uuid(self.topic.id.0);
        let topic_data = vec![TopicProduceData { name: name.into(), topic_id, partition_data }];
        let request =
            ProduceRequest { transactional_id: None, acks: -1, timeout_ms: TIMEOUT_MS, topic_data };
        let response = client.call(Target::Leader(name, index), &request).await?;
        let result = response.responses.first().and_then(|topic| topic.partition_responses.first());
        let code = result.map_or(ErrorCode::UnknownServerError, |one| one.error_code);
        let message = result.and_then(|one| one.error_message.as_ref());
        if matches!(code, ErrorCode::None | ErrorCode::MessageTooLarge) {
            return check(code, message, self.name());
        }
        // An append whose response was lost makes the next one conflict.
        client.forget(name);
        Err(Error::Transient(format!("{}: {}", self.name(), refusal(code, message))))
    }

    async fn trim(self, start: Offset) -> Result<()> {
        let (client, name, index) = (&self.source.cx.client, self.topic.name(), self.index());
        let partitions = vec![DeleteRecordsPartition { partition_index: index, offset: start.0 }];
        let topics = vec![DeleteRecordsTopic { name: name.into(), partitions }];
        let request = DeleteRecordsRequest { topics, timeout_ms: TIMEOUT_MS };
        let response = client.call(Target::Leader(name, index), &request).await?;
        let mut results = response.topics.iter().flat_map(|topic| &topic.partitions);
        let trimmed = results.try_for_each(|one| check(one.error_code, None, self.name()));
        trimmed.inspect_err(|_| client.forget(name))
    }

    async fn offload(self, due: Offset) -> Result<Offset> {
        let attempt = async || match self.offset(EARLIEST_LOCAL).await? {
            start if start >= due => Ok(start),
            _ => Err(Error::Transient(format!("{} waits for its uploads", self.name()))),
        };
        self.retry(attempt).await
    }

    async fn await_leader(self) -> Result<()> {
        let attempt = async || {
            self.elect().await?;
            match self.offset(LATEST).await? {
                end if end >= self.source.log.end => Ok(()),
                end => Err(Error::Transient(format!("{} still ends at offset {end}", self.name()))),
            }
        };
        self.source.cx.retry(attempt).await.inspect(|()| self.source.cx.advance(1))
    }

    /// A held leader is alone in its ISR. If it dies, any replica may lead: the store has all.
    async fn elect(self) -> Result<()> {
        let Source { cx, partition, .. } = self.source;
        let image = cx.image().await?;
        if image.partition(partition).is_some_and(|state| state.leader == BrokerId::NONE) {
            let (topic, partitions) = (self.topic.name().into(), vec![self.index()]);
            let request = ElectLeadersRequest {
                election_type: UNCLEAN,
                topic_partitions: Some(vec![TopicPartitions { topic, partitions }]),
                timeout_ms: TIMEOUT_MS,
            };
            cx.client.call(Target::Controller, &request).await?;
        }
        Ok(())
    }
}
