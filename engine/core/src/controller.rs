//! The active controller, on shard 0: keeper of the cluster's metadata. Commands are decided, their
//! records appended to the metadata partition, published to every shard once durable, and only then
//! answered. Deciding is a job: what a command makes grows with what is asked.

pub(crate) mod snapshots;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::controller::snapshots::Snapshots;
use crate::id::{EffectId, Instant, ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::disk::Intake;
use crate::io::job::{Job, RunJob};
use crate::io::message::{Answer, Message, OwnerCall};
use crate::io::request::{Append, AppendError, MetadataError};
use crate::io::setup::ShardSetup;
use crate::limits::largest_batch;
use crate::metadata::job::{Change, Decided, Undecidable, Undecided};
use crate::metadata::record::DirectoryId;
use crate::metadata::{Command, Controller, Delta, Outcome as Answered, Refusal};
use crate::partition::{Partitions, Waiter};
use crate::placement::DefaultOwners;
use crate::queue::Queue;

/// Bytes of the records of several commands that become one batch, about. What one alone needs
/// beyond that goes alone: if it is too much for the journal, only that one is refused.
const BYTES_TOGETHER: usize = 64 << 10;

/// Partitions of lost directories that one command gives others.
const REASSIGNED: usize = 100;

/// A command's answer, to be given when its records are durable and published.
#[derive(Debug)]
struct Decision {
    call: OwnerCall,
    outcome: Result<Answered, Refusal>,
}

#[derive(Debug)]
enum Stage {
    Idle,
    /// Commands are being decided, by this job.
    Deciding(EffectId, Vec<OwnerCall>),
    /// Records are being made durable.
    Appending {
        change: Box<Change>,
        defaults: Arc<DefaultOwners>,
        decisions: Vec<Decision>,
    },
    /// Shards are taking in the change.
    Publishing {
        version: u64,
        decisions: Vec<Decision>,
    },
}

/// What has been decided, and the commands that are not.
#[derive(Debug)]
pub(crate) struct ActiveController {
    controller: Controller,
    /// Directories for partitions that have not failed.
    usable: Vec<DirectoryId>,
    /// Shards that lack disk space, with their directories.
    full: BTreeMap<ShardId, DirectoryId>,
    /// Directories that have little room, beside one that has more.
    crowded: Vec<DirectoryId>,
    /// Directories that the operator has given up.
    lost: Vec<DirectoryId>,
    waiting: Queue<OwnerCall, Command>,
    stage: Stage,
    snapshots: Snapshots,
}

impl ActiveController {
    /// `None` on other shards than 0.
    pub(crate) fn new(setup: &ShardSetup) -> Option<ActiveController> {
        let max_bytes = largest_batch(setup.limits.journal_file_bytes) as usize;
        Some(ActiveController {
            controller: setup.controller.clone()?.within(max_bytes),
            usable: setup.directories.to_vec(),
            full: BTreeMap::new(),
            crowded: Vec::new(),
            lost: setup.lost.clone(),
            waiting: Queue::default(),
            stage: Stage::Idle,
            snapshots: Snapshots::new(setup),
        })
    }

    /// Has the partitions of directories that were given up begin anew in others.
    pub(crate) fn start(&mut self, cx: &mut Context<'_>) {
        let image = self.controller.image().clone();
        self.lost.retain(|id| image.directories().contains_key(id) && !self.usable.contains(id));
        if self.usable.len() > 1 {
            self.usable.retain(|id| Some(*id) != cx.placement.dedicated_directory());
        }
        for lost in std::mem::take(&mut self.lost) {
            let all = image.topics().flat_map(|topic| topic.partitions_from(0));
            let its = all.filter(|partition| image.directory(*partition) == Some(lost));
            for some in
                its.map(|partition| (partition, None)).collect::<Vec<_>>().chunks(REASSIGNED)
            {
                let call = OwnerCall { from: cx.shard, id: cx.next_call() };
                self.on_command(call, Command::AssignDirectories(some.to_vec()), cx);
            }
        }
    }

    /// When [`snapshot_if_due`](Self::snapshot_if_due) is wanted, besides after each batch.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.snapshots.next_deadline().filter(|_| !self.is_appending())
    }

    /// Begins a snapshot if it is time for one.
    pub(crate) fn snapshot_if_due(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        if !self.is_appending() {
            self.snapshots.begin_if_due(self.controller.image(), partitions, cx);
        }
    }

    /// The snapshots, if they wait for this job or effect.
    pub(crate) fn snapshots(&mut self, id: EffectId) -> Option<&mut Snapshots> {
        self.snapshots.awaits(id).then_some(&mut self.snapshots)
    }

    fn is_appending(&self) -> bool {
        matches!(self.stage, Stage::Appending { .. })
    }

    /// A directory has failed: it gets no new partitions.
    pub(crate) fn avoid(&mut self, directory: DirectoryId) {
        self.usable.retain(|other| *other != directory);
    }

    /// These directories get new partitions only if no other can.
    pub(crate) fn set_crowded(&mut self, crowded: Vec<DirectoryId>) {
        self.crowded = crowded;
    }

    /// A shard's directory has become full, or has room again.
    pub(crate) fn on_intake(&mut self, shard: ShardId, directory: DirectoryId, intake: Intake) {
        match intake {
            Intake::Open => self.full.remove(&shard),
            Intake::Refused(_) => self.full.insert(shard, directory),
        };
    }

    /// Commands that wait to be decided, and jobs that decide.
    pub(crate) fn held(&self) -> (usize, usize) {
        (self.waiting.len(), usize::from(matches!(self.stage, Stage::Deciding(..))))
    }

    /// Whether this job decides commands, or this job or effect makes a snapshot.
    pub(crate) fn awaits(&self, id: EffectId) -> bool {
        matches!(&self.stage, Stage::Deciding(job, _) if *job == id) || self.snapshots.awaits(id)
    }

    /// Takes the commands that go together from the front of those that wait.
    fn take_together(&mut self) -> (Vec<OwnerCall>, Vec<Command>) {
        let (mut calls, mut commands) = (Vec::new(), Vec::new());
        let mut bytes = 0;
        while let Some(first) = self.waiting.first() {
            bytes += first.weight(BYTES_TOGETHER);
            if bytes > BYTES_TOGETHER && !commands.is_empty() {
                break;
            }
            let Some((call, command)) = self.waiting.pop() else { break };
            calls.push(call);
            commands.push(command);
        }
        (calls, commands)
    }

    /// Somebody wants the metadata changed.
    pub(crate) fn on_command(&mut self, call: OwnerCall, command: Command, cx: &mut Context<'_>) {
        self.waiting.push(call, command);
        self.decide(cx);
    }

    /// Nobody waits for a command any more. One that is being decided takes effect all the same.
    pub(crate) fn on_cancel(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        if self.waiting.remove(&call).is_some() {
            let withdrawn = Err(MetadataError::Unwritten(AppendError::Busy));
            self.answer_command(call, withdrawn, cx);
        }
    }

    /// Has what waits decided, unless something is under way.
    fn decide(&mut self, cx: &mut Context<'_>) {
        if self.waiting.is_empty() || !matches!(self.stage, Stage::Idle) {
            return;
        }
        let (calls, commands) = self.take_together();
        let id = cx.next_effect();
        self.stage = Stage::Deciding(id, calls);
        let mut full = Vec::from_iter(self.full.values().copied());
        if self.usable.iter().any(|id| !full.contains(id) && !self.crowded.contains(id)) {
            full.extend(&self.crowded);
        }
        let controller = self.controller.clone().using(self.usable.clone()).with_full(full);
        let undecided = Box::new(Undecided { controller, commands, now: cx.now.wall });
        // Every shard has applied the last change, so this placement is the latest.
        cx.fx.jobs.push(RunJob { id, job: Job::Decide(undecided, cx.placement.clone()) });
    }

    /// Commands are decided.
    pub(crate) fn on_decided(
        &mut self,
        id: EffectId,
        decided: Arc<Result<Decided, Undecidable>>,
        defaults: Arc<DefaultOwners>,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let calls = match std::mem::replace(&mut self.stage, Stage::Idle) {
            Stage::Deciding(job, calls) if job == id => calls,
            other => return self.stage = other,
        };
        match Arc::unwrap_or_clone(decided) {
            Ok(Decided { outcomes, change }) => {
                let decisions = calls.into_iter().zip(outcomes);
                let decisions =
                    decisions.map(|(call, outcome)| Decision { call, outcome }).collect();
                match change {
                    Some(change) => {
                        return self.append(change, defaults, decisions, partitions, cx);
                    }
                    None => self.answer_commands(decisions, cx),
                }
            }
            Err(undecidable) => {
                for call in calls {
                    let error = Err(MetadataError::from(undecidable.clone()));
                    self.answer_command(call, error, cx);
                }
            }
        }
        self.decide(cx);
    }

    fn append(
        &mut self,
        change: Change,
        defaults: Arc<DefaultOwners>,
        decisions: Vec<Decision>,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let (header, batch) = (change.header, change.batch.clone());
        self.stage = Stage::Appending { change: Box::new(change), defaults, decisions };
        let append = Append::new(TopicPartition::METADATA, header, batch);
        partitions.append_or_tell(append, Waiter::Controller, cx);
    }

    /// The records of a decision are durable, or will not be. Returns the change to publish.
    #[must_use]
    pub(crate) fn on_batch(
        &mut self,
        result: Result<(), AppendError>,
        cx: &mut Context<'_>,
    ) -> Option<(Arc<Delta>, Arc<DefaultOwners>)> {
        let (change, defaults, decisions) = match std::mem::replace(&mut self.stage, Stage::Idle) {
            Stage::Appending { change, defaults, decisions } => (change, defaults, decisions),
            other => {
                self.stage = other;
                return None;
            }
        };
        if let Err(error) = result {
            for decision in decisions {
                let error = Err(MetadataError::Unwritten(error.clone()));
                self.answer_command(decision.call, error, cx);
            }
            self.decide(cx);
            return None;
        }
        let Change { controller, delta, .. } = *change;
        self.controller = controller;
        self.stage = Stage::Publishing { version: delta.version, decisions };
        Some((delta, defaults))
    }

    /// Every shard has applied the metadata up to this version.
    pub(crate) fn on_applied(&mut self, applied: u64, cx: &mut Context<'_>) {
        match std::mem::replace(&mut self.stage, Stage::Idle) {
            Stage::Publishing { version, decisions } if version <= applied => {
                self.answer_commands(decisions, cx);
                self.decide(cx);
            }
            other => self.stage = other,
        }
    }

    fn answer_commands(&mut self, decisions: Vec<Decision>, cx: &mut Context<'_>) {
        for decision in decisions {
            let result = decision.outcome.map_err(MetadataError::Refused);
            self.answer_command(decision.call, result, cx);
        }
    }

    fn answer_command(
        &mut self,
        call: OwnerCall,
        result: Result<Answered, MetadataError>,
        cx: &mut Context<'_>,
    ) {
        cx.send(call.from, Message::Answer(call.id, Answer::Metadata(result)));
    }
}

impl From<Undecidable> for MetadataError {
    fn from(undecidable: Undecidable) -> MetadataError {
        match undecidable {
            Undecidable::TooLarge => {
                MetadataError::Unwritten(AppendError::TooLarge { max: i32::MAX as u32 })
            }
            Undecidable::Contradiction(error) => MetadataError::Contradiction(error),
        }
    }
}
