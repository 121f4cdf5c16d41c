//! Steps the core's controller, performs its effects, and tells it when it leads.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::id::{CallId, Instant, LeaderEpoch};
use corelog_core::quorum::QuorumController;
use corelog_core::quorum::io::{Effect, Event};
use corelog_core::quorum::request::{Leader, Request};
use corelog_core::quorum::voters::VoterSet;
use openraft::EntryPayload;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};

use super::input::{Generation, Input, Responder};
use super::progress::{Offsets, controllers, roll};
use super::proposer::Proposal;
use super::shared::{Shared, View, log};
use super::{changes, tasks};
use crate::error::QuorumError;
use crate::platform::{Platform, within};
use crate::store::Applied;
use crate::types::{
    Entry, Snapshot, SnapshotFile, SnapshotMeta, StoredMembership, batch_of, epoch_of, term_of,
    voters_of,
};

/// The time between a refused proposal and the next barrier.
const RETRY_MS: u64 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Following,
    /// The node leads in this term, and waits for a barrier behind its earlier proposals.
    Resuming(u64),
    Leading(u64),
}

pub(super) struct Driver<P: Platform> {
    shared: Arc<Shared<P>>,
    machine: QuorumController,
    proposals: UnboundedSender<Proposal>,
    calls: BTreeMap<CallId, Responder>,
    next_call: u64,
    role: Role,
    generation: Generation,
    /// The last [`Event::Following`], unless the node has led since, and the highest epoch told.
    followed: Option<Leader>,
    epoch: LeaderEpoch,
    /// The last term in which a batch was proposed.
    proposed_term: Option<u64>,
    retry_at: Option<Instant>,
    /// The last entry and the membership that the machine has got.
    applied: SnapshotMeta,
    voters: Option<VoterSet>,
    offsets: Offsets,
    /// The version of the last published image; `None` until this node has caught up.
    published: Option<u64>,
}

impl<P: Platform> Driver<P> {
    pub(super) fn new(shared: Arc<Shared<P>>, proposals: UnboundedSender<Proposal>) -> Self {
        let (own, settings) = (shared.own.clone(), shared.options.controller.clone());
        Driver {
            machine: QuorumController::new(own, shared.platform.random(), settings),
            shared,
            proposals,
            calls: BTreeMap::new(),
            next_call: 0,
            role: Role::Following,
            generation: Generation::default(),
            followed: None,
            epoch: LeaderEpoch(0),
            proposed_term: None,
            retry_at: None,
            applied: SnapshotMeta::default(),
            voters: None,
            offsets: Offsets::default(),
            published: None,
        }
    }

    pub(super) async fn run(mut self, mut inputs: UnboundedReceiver<Input>) {
        loop {
            let deadline =
                [self.machine.next_deadline(), self.retry_at].into_iter().flatten().min();
            let limit = self.shared.until(deadline.unwrap_or(Instant(u64::MAX)));
            let input = within::<P::Runtime, _>(limit, inputs.recv()).await;
            self.take(input.flatten().unwrap_or(Input::Wake));
            if self.machine.next_deadline().is_some_and(|due| due <= self.shared.instant()) {
                // A heartbeat that has arrived must count before its session expires.
                for _ in 0..inputs.len() {
                    self.take(inputs.try_recv().unwrap_or(Input::Wake));
                }
                self.take(Input::Event(Event::Timer));
            }
        }
    }

    /// The role is checked before each input, so nothing is served after a pause of the process.
    fn take(&mut self, input: Input) {
        self.update_role();
        match input {
            Input::Wake => {}
            Input::Controllers(sender) => drop(sender.send(controllers(&self.shared))),
            Input::Event(event) => self.step(event),
            Input::Call(connection, request, responder) => {
                if matches!((&request, self.role), (Request::DescribeQuorum, Role::Leading(_))) {
                    self.step(Event::Progress(self.offsets.progress(&self.shared)));
                }
                self.next_call += 1;
                self.calls.insert(CallId(self.next_call), responder);
                self.step(Event::Request(CallId(self.next_call), connection, request));
            }
            Input::Applied(applied) => {
                match applied {
                    Applied::Entry(entry) => self.apply(&entry),
                    Applied::Snapshot(snapshot) => self.install(snapshot),
                }
                self.update_role();
            }
            Input::BarrierApplied(generation) if generation == self.generation => {
                let Role::Resuming(term) = self.role else { unreachable!("{:?}", self.role) };
                self.lead(term);
            }
            Input::ProposalRefused(generation) if generation == self.generation => {
                self.follow(self.shared.view());
                self.retry_at = Some(self.shared.instant().plus_ms(RETRY_MS));
            }
            Input::BarrierApplied(_) | Input::ProposalRefused(_) => {}
        }
        self.publish();
    }

    /// Runs before a step's effects, so a response never precedes the ACLs of its request.
    fn publish(&mut self) {
        let (image, applied) = (self.machine.image(), self.applied.last_log_id);
        let has_caught_up = || {
            let first_commit = self.shared.volatile().first_commit;
            matches!(self.role, Role::Leading(_))
                || first_commit.zip(applied).is_some_and(|(first, last)| first <= last.index)
        };
        if self.published.map_or_else(has_caught_up, |version| version != image.version()) {
            self.published = Some(image.version());
            self.shared.platform.publish(image);
        }
    }

    fn applied_term(&self) -> Option<u64> {
        self.applied.last_log_id.map(|last| last.leader_id.term)
    }

    fn update_role(&mut self) {
        let (view, now) = (self.shared.view(), self.shared.instant());
        let leads = view.leader == Some(self.shared.id()) && self.applied_term() <= Some(view.term);
        self.retry_at.take_if(|at| *at <= now);
        match self.role {
            Role::Resuming(term) | Role::Leading(term) if leads && term == view.term => return,
            _ => self.follow(view),
        }
        if !leads || self.retry_at.is_some() {
            return;
        }
        if self.proposed_term == Some(view.term) {
            self.role = Role::Resuming(view.term);
            self.propose(view.term, Bytes::new());
        } else if self.applied_term() == Some(view.term) {
            // A term's blank entry is its first barrier: earlier proposals name their own term.
            self.lead(view.term);
        }
    }

    fn lead(&mut self, term: u64) {
        (self.role, self.followed) = (Role::Leading(term), None);
        self.epoch = self.epoch.max(epoch_of(term));
        self.step(Event::Leading(epoch_of(term)));
    }

    fn follow(&mut self, view: View) {
        if std::mem::replace(&mut self.role, Role::Following) != Role::Following {
            self.generation.0 += 1;
        }
        let leader = self.shared.other_leader(view, self.epoch);
        if self.followed.as_ref() != Some(&leader) {
            (self.epoch, self.followed) = (leader.epoch, Some(leader.clone()));
            self.step(Event::Following(leader));
        }
    }

    fn apply(&mut self, entry: &Entry) {
        let id = entry.log_id;
        if matches!(self.role, Role::Leading(term) if term < id.leader_id.term) {
            self.follow(View { term: id.leader_id.term, leader: None });
        }
        self.applied.last_log_id = Some(id);
        if let EntryPayload::Membership(membership) = &entry.payload {
            self.applied.last_membership = StoredMembership::new(Some(id), membership.clone());
            self.tell_voters();
        } else if let Some(batch) = batch_of(entry) {
            self.offsets.applied(id.index, batch);
            self.step(Event::Committed(batch.clone()));
        }
    }

    fn install(&mut self, snapshot: Snapshot) {
        let SnapshotFile { id, bytes, image } = snapshot.snapshot;
        self.follow(self.shared.view());
        (self.applied, self.voters) = (snapshot.meta, None);
        self.offsets.restart(self.applied_index(), id.end);
        self.step(Event::Installed(id, bytes, image.expect("an installed snapshot is decoded")));
        self.tell_voters();
    }

    fn applied_index(&self) -> u64 {
        self.applied.last_log_id.expect("a quorum begins with a snapshot").index
    }

    fn tell_voters(&mut self) {
        let voters = voters_of(self.applied.last_membership.membership());
        if self.voters.replace(voters.clone()).as_ref() != Some(&voters) {
            self.step(Event::Voters(voters));
        }
    }

    fn propose(&self, term: u64, batch: Bytes) {
        // The proposer ends only with the node.
        drop(self.proposals.send(Proposal { generation: self.generation, term, batch }));
    }

    fn step(&mut self, event: Event) {
        if self.shared.has_halted() {
            return;
        }
        let mut effects = Vec::new();
        self.shared.platform.observe_event(&event);
        self.machine.step(self.shared.now(), event, &mut effects);
        self.publish();
        for effect in effects {
            self.shared.platform.observe_effect(&effect);
            self.perform(effect);
        }
    }

    fn perform(&mut self, effect: Effect) {
        let shared = self.shared.clone();
        match effect {
            Effect::Propose(epoch, batch) => {
                assert_eq!(self.role, Role::Leading(term_of(epoch)), "only a leader proposes");
                assert!(!batch.is_empty(), "a batch has a header");
                self.proposed_term = Some(term_of(epoch));
                self.propose(term_of(epoch), batch);
            }
            Effect::Respond(call, response) => {
                let responder = self.calls.remove(&call).expect("a request gets one response");
                // The caller may have gone.
                drop(responder.send(response));
            }
            Effect::Probe(broker, address) => self.spawn(async move {
                let reachability = tasks::probe(&shared, &address).await;
                Event::Probed(broker, address, reachability)
            }),
            Effect::Snapshot(snapshot) => {
                self.offsets.snapshotted(self.applied_index());
                let (id, meta) = (snapshot.metadata.id, self.applied.clone());
                self.spawn(async move {
                    Event::Snapshotted(id, tasks::snapshot(&shared, meta, snapshot).await)
                });
            }
            Effect::ChangeVoters(change, ms) => self.spawn(async move {
                Event::VotersChanged(changes::change_voters(&shared, change, ms).await)
            }),
            Effect::TransferLeadership(candidates) => self.shared.spawn(async move {
                changes::transfer(&shared, &candidates).await;
            }),
            Effect::Plan(round) => {
                self.spawn(async move { shared.platform.offload(move || round.run()).await });
            }
            Effect::CallRoll => {
                let roll = roll(&shared, self.voters.as_deref().unwrap_or_default());
                shared.client.send(Input::Event(Event::Roll(roll)));
            }
            Effect::Notice(notice) => log(notice.severity(), &notice),
            Effect::Fail(why) => shared.fail(QuorumError::new(
                format!("cannot replay the quorum's log: {why}"),
                "upgrade this node if a newer release leads the quorum; otherwise report a bug",
            )),
        }
    }

    /// Runs a task whose result is an event.
    fn spawn(&self, task: impl Future<Output = Event> + Send + 'static) {
        let client = self.shared.client.clone();
        self.shared.spawn(async move { client.send(Input::Event(task.await)) });
    }
}
