//! Writes dead letters to their topic, on this broker or on its leader.
//!
//! A job makes one batch at a time, and the next follows when all in-sync replicas have that one.
//! Nothing is retried here. After a failure the sender asks again, so duplicates are possible.
//! No letter is given up: its record waits until the topic takes it.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use crate::coordinate::delayed_letters::DelayedLetters;
use crate::coordinate::outbox::{Item, Outbox, Results};
use crate::finding::Findings;
use crate::id::{CallId, EffectId, Instant, Offset, PartitionIndex, TopicPartition};
use crate::io::context::Context;
use crate::io::dead_letters::{
    BuildLetters, DeadLetterFault, DeadLetterNotice, LetterBatch, RemoteAppend,
};
use crate::io::effect::Notice;
use crate::io::job::{Job, RunJob};
use crate::io::message::{Answer, Call, Message};
use crate::io::notice::coordinator::PeerTask;
use crate::io::peer::{Channel, PeerError, PeerFailure, PeerRequest, PeerResponse};
use crate::io::request::{Append, AppendError, MirrorRefusal};
use crate::io::share::DeadLetters;
use crate::metadata::record::BrokerId;
use crate::metadata::{Image, Topic, name};
use crate::settings::cluster::ClusterSettings;
use crate::share::ShareKey;
use crate::share::settings::{DEAD_LETTER_TOPIC_CONFIG, DeadLetterConfig, ShareSettings};

/// Milliseconds between two notices of one condition of a topic.
const NOTICE_MS: u64 = 60_000;

/// The same for the notice that has the topic created.
const CREATION_MS: u64 = 5_000;

/// The dead letters of a shard's share-partitions that are being written.
#[derive(Debug)]
pub(crate) struct DeadLetterWriter {
    settings: ShareSettings,
    /// By their sender's call. Senders bound their number.
    writes: BTreeMap<CallId, Write>,
    outbox: Outbox<RemoteBatch>,
    /// Conditions that were reported, with the time from which they are again.
    reported: Vec<(Arc<str>, mem::Discriminant<DeadLetterFault>, Instant)>,
    /// Letters since the start.
    written: u64,
    delayed: DelayedLetters,
}

#[derive(Debug)]
struct Write {
    letters: Arc<DeadLetters>,
    target: TopicPartition,
    /// The letters before this offset are written.
    unwritten: Offset,
    /// The offset behind the latest batch.
    next: Offset,
    /// The records of that batch.
    records: u64,
    /// Whether that batch is a large letter.
    is_large: bool,
    step: Step,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Building(EffectId),
    Appending(CallId),
    /// The batch is in the outbox.
    Sending,
}

/// A batch for another broker.
#[derive(Debug)]
struct RemoteBatch {
    call: CallId,
    append: RemoteAppend,
}

impl Item for RemoteBatch {
    type Key = TopicPartition;
    type Value = ();

    const TASK: PeerTask = PeerTask::DeadLetters;

    fn key(&self) -> TopicPartition {
        self.append.partition
    }

    fn partitions(&self) -> usize {
        1
    }

    fn channel(&self, broker: BrokerId) -> Channel {
        Channel::DeadLetters(broker)
    }

    fn request(items: &[RemoteBatch]) -> PeerRequest {
        PeerRequest::Produce(items.iter().map(|item| item.append.clone()).collect())
    }

    fn results(response: PeerResponse) -> Option<Vec<Results>> {
        let PeerResponse::Produce(results) = response else { return None };
        Some(results.into_iter().map(|result| vec![result]).collect())
    }
}

impl DeadLetterWriter {
    pub(crate) fn new(
        settings: ShareSettings,
        cluster: Option<Arc<ClusterSettings>>,
    ) -> DeadLetterWriter {
        let (writes, reported, written, delayed) = Default::default();
        DeadLetterWriter {
            settings,
            writes,
            outbox: Outbox::new(cluster),
            reported,
            written,
            delayed,
        }
    }

    /// Takes dead letters. The call is answered when all are written, or at the first failure.
    pub(crate) fn on_letters(&mut self, call: CallId, letters: DeadLetters, cx: &mut Context<'_>) {
        let placement = cx.placement.clone();
        match find_topic(placement.image(), &letters.config) {
            Ok(topic) => {
                let index = PartitionIndex(letters.key.partition.index.0 % topic.partitions.max(1));
                let (letters, target) = (letters.into(), TopicPartition { topic: topic.id, index });
                let (next, step) = (Offset::ZERO, Step::Sending);
                let (unwritten, records, is_large) = (next, 0, false);
                let write = Write { letters, target, unwritten, next, records, is_large, step };
                self.build_next(call, write, cx);
            }
            Err(fault) => {
                self.report(&letters, fault, cx);
                answer(call, Err(Offset::ZERO), cx);
            }
        }
    }

    /// Has the next batch made, or answers if no record is left.
    fn build_next(&mut self, call: CallId, mut write: Write, cx: &mut Context<'_>) {
        if write.letters.offsets(write.unwritten).next().is_none() {
            return answer(call, Ok(()), cx);
        }
        let placement = cx.placement.clone();
        let topics = [write.letters.key.partition, write.target];
        let [Some(source), Some(target)] = topics.map(|it| placement.image().topic_by_id(it.topic))
        else {
            return answer(call, Err(write.unwritten), cx);
        };
        let job = BuildLetters {
            letters: write.letters.clone(),
            source: source.name.clone(),
            from: write.unwritten,
            // Not if the leader has just refused that letter.
            tries_large: write.unwritten == write.next,
            rules: self.settings.topic_defaults.rules(
                placement.image(),
                self.settings.broker,
                target,
            ),
            now: cx.now.wall,
        };
        let id = cx.next_effect();
        cx.fx.jobs.push(RunJob { id, job: Job::DeadLetters(job) });
        write.step = Step::Building(id);
        self.writes.insert(call, write);
    }

    fn take(&mut self, step: Step) -> (CallId, Write) {
        let found = self.writes.extract_if(.., |_, write| write.step == step).next();
        found.expect("a write awaits this step")
    }

    /// Sends a batch to the leader of its partition.
    pub(crate) fn on_built(&mut self, id: EffectId, built: LetterBatch, cx: &mut Context<'_>) {
        let (call, mut write) = self.take(Step::Building(id));
        let LetterBatch { batch, next, lacks_copies, is_large } = built;
        (write.next, write.is_large) = (next, is_large);
        write.records = batch.as_ref().map_or(0, |(facts, _)| facts.record_count().into());
        if lacks_copies {
            self.report(&write.letters, DeadLetterFault::NotCopied, cx);
        }
        let Some((facts, batch)) = batch else {
            return self.on_written(call, write, Err(DeadLetterFault::Refused), cx);
        };
        let partition = write.target;
        let leader = cx.placement.image().partition(partition).map(|state| state.leader);
        match (leader, self.outbox.is_clustered()) {
            (None, _) | (Some(BrokerId::NONE), true) => {
                let fault = DeadLetterFault::Delayed("the partition has no leader".to_owned());
                return self.on_written(call, write, Err(fault), cx);
            }
            (Some(leader), true) if leader != self.settings.broker => {
                let topic = write.letters.config.topic.clone();
                let item = RemoteBatch { call, append: RemoteAppend { topic, partition, batch } };
                write.step = Step::Sending;
                self.outbox.push(leader, item, cx);
            }
            _ => {
                let (sent, mut batch) = (facts.header, Vec::from(batch));
                let header = facts.stamp(&mut batch, sent.base_offset, sent.leader_epoch);
                let (id, append) = (cx.next_call(), Append::new(partition, header, batch.into()));
                write.step = Step::Appending(id);
                cx.call_owner(partition, id, Message::Call(id, Call::Append(vec![append])));
            }
        }
        self.writes.insert(call, write);
    }

    pub(crate) fn awaits(&self, id: CallId) -> bool {
        self.writes.values().any(|write| write.step == Step::Appending(id))
    }

    pub(crate) fn on_answer(&mut self, id: CallId, answer: Answer, cx: &mut Context<'_>) {
        let (call, write) = self.take(Step::Appending(id));
        let Answer::Append(mut results) = answer else { unreachable!("an append was called") };
        let result = match results.pop().expect("an owner answers each part") {
            Ok(_) => Ok(()),
            Err(AppendError::TooLarge { .. }) => Err(DeadLetterFault::Refused),
            Err(AppendError::Mirror(MirrorRefusal::ReadOnly)) => {
                let why = "the topic is mirrored, and read-only until `corelog mirror promote`";
                Err(DeadLetterFault::Delayed(why.to_owned()))
            }
            Err(error) => Err(DeadLetterFault::Delayed(format!("error {error:?}"))),
        };
        self.on_written(call, write, result, cx);
    }

    pub(crate) fn awaits_peer(&self, id: EffectId) -> bool {
        self.outbox.awaits(id)
    }

    pub(crate) fn on_peer(
        &mut self,
        id: EffectId,
        result: Result<PeerResponse, PeerFailure>,
        cx: &mut Context<'_>,
    ) {
        self.outbox.on_peer(id, result, cx);
        self.on_tick(cx);
    }

    /// Takes the results of other brokers.
    pub(crate) fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.outbox.on_tick(cx);
        while let Some((RemoteBatch { call, .. }, results)) = self.outbox.next_done() {
            let write = self.writes.remove(&call).expect("a batch in the outbox has its write");
            let result = results[0].map_err(|error| match error {
                PeerError::InvalidRequest => DeadLetterFault::Refused,
                error => DeadLetterFault::Delayed(PeerFailure::Refused(error).to_string()),
            });
            self.on_written(call, write, result, cx);
        }
    }

    fn on_written(
        &mut self,
        call: CallId,
        mut write: Write,
        result: Result<(), DeadLetterFault>,
        cx: &mut Context<'_>,
    ) {
        // The leader lacks the memory for the copy, or makes no exception for letters.
        if write.is_large && result == Err(DeadLetterFault::Refused) {
            return self.build_next(call, write, cx);
        }
        if let Err(fault) = result {
            self.report(&write.letters, fault, cx);
            return answer(call, Err(write.unwritten), cx);
        }
        self.written += write.records;
        write.unwritten = write.next;
        self.delayed.on_written(&write.letters.config.topic, &write.letters.key);
        self.build_next(call, write, cx);
    }

    fn report(&mut self, letters: &DeadLetters, fault: DeadLetterFault, cx: &mut Context<'_>) {
        let (now, topic, kind) = (cx.now.instant, &letters.config.topic, mem::discriminant(&fault));
        if fault != DeadLetterFault::NotCopied {
            self.delayed.on_failed(topic, &letters.key, &fault, now);
        }
        self.reported.retain(|(.., until)| *until > now);
        if self.reported.iter().any(|(name, reported, _)| name == topic && *reported == kind) {
            return;
        }
        let pause_ms = if fault == DeadLetterFault::ToBeCreated { CREATION_MS } else { NOTICE_MS };
        self.reported.push((topic.clone(), kind, now.plus_ms(pause_ms)));
        let (group, topic) = (letters.key.group.clone(), topic.clone());
        cx.notice(Notice::DeadLetters(DeadLetterNotice { group, topic, fault }));
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.outbox.next_deadline()
    }

    pub(crate) fn add_findings(&self, findings: &mut Findings, cx: &Context<'_>) {
        let image = cx.placement.image();
        let is_current = |topic: &str, source: &ShareKey| {
            let config = self.settings.of(image, &source.group).dead_letters;
            image.partition(source.partition).is_some()
                && config.is_some_and(|config| *config.topic == *topic)
        };
        self.delayed.add_findings(findings, is_current, cx.now.instant);
    }

    /// Calls that are not answered.
    pub(crate) fn held(&self) -> usize {
        self.writes.len()
    }

    /// The letters that were written since the start.
    pub(crate) fn written(&self) -> u64 {
        self.written
    }
}

/// The dead-letter topic, if it exists and may be written.
fn find_topic<'a>(
    image: &'a Image,
    config: &DeadLetterConfig,
) -> Result<&'a Arc<Topic>, DeadLetterFault> {
    name::check(&config.topic).map_err(|_| DeadLetterFault::InvalidName)?;
    if !config.topic.starts_with(&*config.prefix) || config.topic.starts_with("__") {
        return Err(DeadLetterFault::WrongPrefix(config.prefix.clone()));
    }
    let topic = image.topic(&config.topic).ok_or(match config.creates_topic {
        true => DeadLetterFault::ToBeCreated,
        false => DeadLetterFault::Missing,
    })?;
    match topic.configs.get(DEAD_LETTER_TOPIC_CONFIG) {
        Some(switch) if switch.trim().eq_ignore_ascii_case("true") => Ok(topic),
        _ => Err(DeadLetterFault::NotEnabled),
    }
}

fn answer(call: CallId, result: Result<(), Offset>, cx: &mut Context<'_>) {
    cx.send(cx.shard, Message::Answer(call, Answer::DeadLetters(result)));
}
