//! As owner: the parts of calls that the object store serves. A fetch is answered "pending" and
//! woken like any long poll. Searches and verifications wait here.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::finding::Findings;
use crate::id::{EffectId, Instant, Offset, Timestamp, TopicPartition};
use crate::io::context::Context;
use crate::io::download::DownloadMessage;
use crate::io::event::Event;
use crate::io::job::{Finished, Goal, Job, Match, RunJob};
use crate::io::message::{Answer, CallPart, Message, OwnerCall};
use crate::io::remote::RemoteLimits;
use crate::io::request::Fetched;
use crate::io::verify::Verify;
use crate::log::{Found, Log, Oversize, ReadError, Want};
use crate::metadata::name::TRANSACTION_STATE;
use crate::partition::read::fetched;
use crate::partition::{Partitions, Search};
use crate::remote::manifest::RemoteManifest;
use crate::remote_reads::{Miss, RemoteReads, RemoteSearch, RemoteVerify, RemoteWant};
use crate::storage::LogSlot;
use crate::tiered;

/// Searches whose batches jobs hold at a time.
const JOBS: usize = 8;

#[derive(Debug)]
enum Work {
    /// With the log start at which it began.
    Search(Search, Offset, RemoteSearch),
    Verify(Verify),
}

#[derive(Debug)]
struct Task {
    partition: TopicPartition,
    work: Work,
    ticket: u64,
    deadline: Instant,
}

/// The remote reads of a shard that has a store, and the calls that wait for them.
#[derive(Debug)]
pub(super) struct Remote {
    pub(super) reads: RemoteReads,
    /// How often readers have been woken.
    pub(super) wakes: u64,
    tasks: BTreeMap<CallPart, Task>,
    /// The tasks that wait for a download, for a job, and for their turn to have a job.
    pending: BTreeMap<TopicPartition, BTreeSet<CallPart>>,
    jobs: BTreeMap<EffectId, CallPart>,
    crowded: VecDeque<CallPart>,
    deadlines: BTreeSet<(Instant, CallPart)>,
}

impl Remote {
    pub(super) fn new(limits: RemoteLimits) -> Box<Remote> {
        let (tasks, pending, jobs, crowded, deadlines) = Default::default();
        let reads = RemoteReads::new(limits);
        Box::new(Remote { reads, wakes: 0, tasks, pending, jobs, crowded, deadlines })
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let first = self.deadlines.first().map(|(at, _)| *at);
        first.into_iter().chain(self.reads.next_deadline()).min()
    }

    fn add(&mut self, key: CallPart, partition: TopicPartition, work: Work, now: Instant) {
        let deadline = now.plus_ms(self.reads.limits().list_offsets_timeout_ms);
        let ticket = self.reads.next_ticket();
        self.deadlines.insert((deadline, key));
        self.tasks.insert(key, Task { partition, work, ticket, deadline });
    }

    fn remove(&mut self, key: CallPart) -> Option<Task> {
        let task = self.tasks.remove(&key)?;
        self.deadlines.remove(&(task.deadline, key));
        self.pending.get_mut(&task.partition).map(|waiting| waiting.remove(&key));
        Some(task)
    }

    /// Ends the searches of a cancelled lookup.
    pub(super) fn leave(&mut self, call: OwnerCall) {
        while let Some((&key, _)) = self.tasks.range(call.parts()).next() {
            self.remove(key);
        }
    }
}

impl Partitions {
    /// `None` without a store.
    pub(crate) fn remote_reads(&self) -> Option<&RemoteReads> {
        self.remote.as_ref().map(|remote| &remote.reads)
    }

    /// Whether the store may have batches of a log.
    pub(crate) fn store_may_have(&self, log: &Log) -> bool {
        self.remote_reads().is_some_and(|reads| {
            log.is_tiered()
                || reads.limits().backup_interval_ms.is_some()
                || reads.manifest(log.partition()).is_some()
        })
    }

    /// Whether the last known manifest, of either purpose, has an offset of a log, or the manifest
    /// has yet to be read, as after a start.
    pub(crate) fn store_may_repair(&self, log: &Log, offset: Offset) -> bool {
        let (partition, image) = (log.partition(), self.placement.image());
        match self.remote_reads().and_then(|reads| reads.manifest(partition)) {
            Some(manifest) => (manifest.log.start..manifest.log.end).contains(&offset),
            None => {
                let topic = image.topic_by_id(partition.topic);
                self.store_may_have(log)
                    && tiered::owner(image).is_some()
                    && topic.is_some_and(|it| &*it.name != TRANSACTION_STATE)
            }
        }
    }

    /// The error of a client that has met a damaged offset. Clients retry the error while the store
    /// may have the offset, until the repair has found that the store cannot supply it.
    pub(super) fn damage_error(&self, slot: LogSlot, offset: Offset) -> ReadError {
        match self.storage.log(slot) {
            Ok(log) if self.store_may_repair(log, offset) && !log.is_beyond_repair(offset) => {
                ReadError::Offline
            }
            _ => ReadError::Damaged,
        }
    }

    pub(crate) fn awaits_remote(&self, event: &Event) -> bool {
        let Some(remote) = &self.remote else { return false };
        matches!(event, Event::Stored(id, _) | Event::Finished(id, _)
            if remote.reads.awaits(*id) || remote.jobs.contains_key(id))
    }

    pub(crate) fn add_remote_findings(&self, findings: &mut Findings, cx: &Context<'_>) {
        let Some(reads) = self.remote_reads() else { return };
        let log_start = |partition| Some(self.online_log(partition).ok()?.log_start());
        reads.add_findings(log_start, findings, cx);
    }

    fn online_log(&self, partition: TopicPartition) -> Result<&Log, ReadError> {
        let slot = self.slot(partition).ok_or_else(|| self.why_missing(partition))?;
        self.storage.log(slot)
    }

    /// `None` without a store.
    pub(crate) fn remote_reads_mut(&mut self) -> Option<&mut RemoteReads> {
        self.remote.as_mut().map(|remote| &mut remote.reads)
    }

    fn remote_mut(&mut self) -> &mut Remote {
        self.remote.as_mut().expect("only a shard with a store has remote reads")
    }

    /// Takes a manifest that was read or written.
    pub(crate) fn set_remote_manifest(
        &mut self,
        partition: TopicPartition,
        manifest: Arc<RemoteManifest>,
    ) {
        if self.slot(partition).is_some() {
            self.remote_mut().reads.set_manifest(partition, manifest);
        }
    }

    pub(crate) fn set_remote_limits(&mut self, limits: &RemoteLimits) {
        self.remote_reads_mut().into_iter().for_each(|reads| reads.set_limits(limits));
    }

    /// Another shard has downloaded so many bytes.
    pub(crate) fn on_download_spent(&mut self, bytes: u64, cx: &Context<'_>) {
        self.remote_reads_mut().into_iter().for_each(|reads| reads.on_spent(bytes, cx.now.instant));
    }

    pub(super) fn forget_remote(&mut self, partition: TopicPartition) {
        self.remote_reads_mut().into_iter().for_each(|reads| reads.forget(partition));
    }

    /// Reads below the local start; `None` if the first batch is too large.
    pub(super) fn read_remote(
        &mut self,
        slot: LogSlot,
        want: Want,
        cx: &mut Context<'_>,
    ) -> Result<Option<Fetched>, ReadError> {
        let (storage, log) = (&self.storage, self.storage.log(slot)?);
        let reads = &mut self.remote.as_mut().ok_or(ReadError::Remote)?.reads;
        let (local_start, readable) = (log.local_start(), log.readable(want.isolation).offset);
        let empty = fetched(slot, None, Found::default(), storage)?;
        if want.offset >= readable {
            return Ok(Some(empty));
        }
        if want.max_bytes == 0 && want.oversize == Oversize::Nothing {
            return Ok(None);
        }
        match reads.fetch(log.partition(), RemoteWant { want, local_start, readable }, cx) {
            Ok(found) if found.pieces.is_empty() => {
                Ok((want.oversize == Oversize::Whole).then_some(empty))
            }
            // As in Kafka, remote records do not wait for `fetch.min.bytes`.
            Ok(Found { pieces, aborted }) => {
                let found = Fetched { pieces, aborted, is_urgent: true, ..empty };
                self.storage.count_read(slot, found.len(), true);
                Ok(Some(found))
            }
            Err(Miss::Pending) => {
                let ms = u32::try_from(reads.limits().fetch_wait_ms).unwrap_or(u32::MAX);
                Ok(Some(Fetched { pending_ms: Some(ms), ..empty }))
            }
            Err(Miss::Failed(..)) => Err(ReadError::Remote),
        }
    }

    /// Searches the offsets below the local start. Without a match, the local search follows.
    pub(super) fn search_remote(&mut self, mut search: Search, cx: &mut Context<'_>) {
        let log = self.storage.log(search.slot).expect("the search has just seen its log");
        let (partition, key, start) = (log.partition(), search.key(), log.log_start());
        let Some(remote) = self.remote.as_mut().filter(|_| !log.lacks_epochs()) else {
            return self.search_done(search, Err(ReadError::Remote), cx);
        };
        let (goal, from) = match search.goal {
            Goal::At(_) => (search.goal, start.max(search.searched)),
            Goal::Newest(_) => {
                (Goal::Newest(log.newest_readable_timestamp().unwrap_or(Timestamp(0))), start)
            }
        };
        search.searched = log.local_start();
        let work = Work::Search(search, start, RemoteSearch::new(goal, from..search.searched));
        if key.0.from != cx.shard && remote.tasks.range(key.0.parts()).next().is_none() {
            // An outage must not use up the credits that appends and local reads need.
            cx.send(key.0.from, Message::Download(DownloadMessage::Deferred(key.0.id)));
        }
        remote.add(key, partition, work, cx.now.instant);
        self.poll_remote(key, cx);
    }

    pub(crate) fn verify_remote(&mut self, call: OwnerCall, verify: Verify, cx: &mut Context<'_>) {
        let Some(remote) = &mut self.remote else {
            let answer = Answer::Verify(Err(ReadError::Remote));
            return cx.send(call.from, Message::Answer(call.id, answer));
        };
        remote.add((call, 0), verify.partition, Work::Verify(verify), cx.now.instant);
        self.poll_remote((call, 0), cx);
    }

    fn poll_remote(&mut self, key: CallPart, cx: &mut Context<'_>) {
        let Some(&Task { partition, ticket, .. }) = self.remote_mut().tasks.get(&key) else {
            return;
        };
        let required = match self.online_log(partition) {
            Ok(log) => log.log_start()..log.local_start(),
            Err(error) => return self.end_remote(key, Err(error), cx),
        };
        let Remote { reads, tasks, pending, jobs, crowded, .. } = self.remote_mut();
        match &mut tasks.get_mut(&key).expect("it was just found").work {
            Work::Search(_, start, _) if *start != required.start => {
                return self.end_remote(key, Ok(None), cx);
            }
            Work::Search(..) if jobs.len() >= JOBS => return crowded.push_back(key),
            Work::Search(.., search) => match reads.search((partition, ticket), search, cx) {
                Ok(Some(find)) => {
                    let id = cx.next_effect();
                    jobs.insert(id, key);
                    return cx.fx.jobs.push(RunJob { id, job: Job::Find(find) });
                }
                Ok(None) => return self.end_remote(key, Ok(None), cx),
                Err(Miss::Failed(..)) => return self.end_remote(key, Err(ReadError::Remote), cx),
                Err(Miss::Pending) => {}
            },
            Work::Verify(verify) => {
                let verify = RemoteVerify { offsets: verify.from..verify.until, required };
                if let Some(verified) = reads.verify((partition, ticket), &verify, cx) {
                    self.remote_mut().remove(key);
                    let answer = Answer::Verify(Ok(verified));
                    return cx.send(key.0.from, Message::Answer(key.0.id, answer));
                }
            }
        }
        pending.entry(partition).or_default().insert(key);
    }

    /// Ends a search, or fails a verification.
    fn end_remote(
        &mut self,
        key: CallPart,
        result: Result<Option<(Offset, Timestamp)>, ReadError>,
        cx: &mut Context<'_>,
    ) {
        let Some(Task { partition, work, .. }) = self.remote_mut().remove(key) else { return };
        let Work::Search(mut search, start, _) = work else {
            let error = result.expect_err("a verification finds no record");
            return cx.send(key.0.from, Message::Answer(key.0.id, Answer::Verify(Err(error))));
        };
        if self.online_log(partition).is_ok_and(|log| log.log_start() != start) {
            // Records were deleted meanwhile.
            search.searched = Offset::ZERO;
        } else if result != Ok(None) {
            return self.search_done(search, result, cx);
        }
        self.searches.restart(cx.now, search);
    }

    /// Takes an event that [`Partitions::awaits_remote`].
    pub(crate) fn on_remote_event(&mut self, event: Event, cx: &mut Context<'_>) {
        let Event::Finished(id, Finished::Found(found)) = event else {
            self.remote_mut().reads.on_event(event, cx);
            return self.wake_remote(cx);
        };
        let key = self.remote_mut().jobs.remove(&id).expect("the job is awaited");
        match found {
            Match::Record(offset, timestamp) => {
                self.end_remote(key, Ok(Some((offset, timestamp))), cx)
            }
            Match::Damaged => self.end_remote(key, Err(ReadError::Damaged), cx),
            Match::Nothing => self.remote_mut().crowded.push_back(key),
        }
        while self.remote_mut().jobs.len() < JOBS
            && let Some(key) = self.remote_mut().crowded.pop_front()
        {
            self.poll_remote(key, cx);
        }
    }

    pub(super) fn on_remote_tick(&mut self, cx: &mut Context<'_>) {
        let Some(reads) = self.remote_reads_mut() else { return };
        reads.on_tick(cx);
        while let Some(&(at, key)) = self.remote_mut().deadlines.first()
            && at <= cx.now.instant
        {
            let Remote { reads, tasks, .. } = self.remote_mut();
            reads.on_timeout(tasks[&key].partition, cx);
            self.end_remote(key, Err(ReadError::Remote), cx);
        }
        self.wake_remote(cx);
    }

    fn wake_remote(&mut self, cx: &mut Context<'_>) {
        while let Some(partition) = self.remote_mut().reads.next_woken() {
            self.remote_mut().wakes += 1;
            match self.slot(partition) {
                Some(slot) => self.wake_consumers(slot),
                None => self.forget_remote(partition),
            }
            for key in self.remote_mut().pending.remove(&partition).unwrap_or_default() {
                self.poll_remote(key, cx);
            }
        }
    }
}
