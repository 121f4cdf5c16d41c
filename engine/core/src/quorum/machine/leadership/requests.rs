//! The leader's requests: which of them wait, and who decides them.

use std::sync::Arc;

use super::{Condition, Leadership, Queued};
use crate::autopilot::room::Rooms;
use crate::autopilot::settings::Settings;
use crate::id::{BrokerEpoch, CallId, ProducerId, Timestamp};
use crate::io::peer::{IsrChange, PeerError};
use crate::metadata::Record;
use crate::metadata::changes::{Recorder, Signature};
use crate::metadata::command::Command;
use crate::metadata::image::Features;
use crate::metadata::record::BrokerId;
use crate::quorum::draft::Draft;
use crate::quorum::io::ConnectionId;
use crate::quorum::machine::node::Context;
use crate::quorum::machine::observers::Observers;
use crate::quorum::machine::registration::{self, registered};
use crate::quorum::notice::ControllerNotice;
use crate::quorum::request::{ControllerError, Refused, Request, Response};
use crate::quorum::{admin, partitions};

/// Requests that may wait: in the queue, for a commit, or as long polls.
const MAX_WAITING: usize = if cfg!(test) { 16 } else { 20_000 };

impl Leadership {
    pub(in crate::quorum::machine) fn serve(
        &mut self,
        call: CallId,
        connection: ConnectionId,
        request: Request,
        cx: &mut Context<'_>,
    ) {
        // A heartbeat keeps its session alive even if it has to wait, or is refused.
        if let Request::Heartbeat(id, heartbeat) = &request {
            self.touch(*id, heartbeat, connection, cx);
        }
        if let Request::Heartbeat(id, _) | Request::Fetch(id, _) = &request
            && *id != cx.node.own.id.node
        {
            let is_heartbeat = matches!(request, Request::Heartbeat(..));
            self.sessions.note_contact(is_heartbeat, cx.now.instant, cx.settings);
        }
        let queued = self.queue.len() + self.newcomers.waiting.len();
        if queued + self.pipeline.deferred() + self.observers.polls() >= MAX_WAITING {
            let notice = ControllerNotice::Overloaded(MAX_WAITING);
            let error = ControllerError::Peer(PeerError::RequestTimedOut);
            cx.respond(call, Err(Refused::new(error, notice.to_string())));
            return self.notice_rarely(Condition::Overloaded, notice, cx);
        }
        self.dispatch(Queued { call, connection, request }, cx);
    }

    pub(super) fn dispatch(&mut self, queued: Queued, cx: &mut Context<'_>) {
        let skips_queue = matches!(
            queued.request,
            Request::Fetch(..)
                | Request::FetchSnapshot(_)
                | Request::Heartbeat(..)
                | Request::DescribeQuorum
                | Request::ChangeVoters(..)
        );
        if self.is_active && (skips_queue || (self.has_room() && self.queue.is_empty())) {
            self.execute(queued, cx);
        } else {
            self.queue.push_back(queued);
        }
    }

    pub(super) fn execute(&mut self, queued: Queued, cx: &mut Context<'_>) {
        let queued = self.newcomers.hold(queued, cx.now.instant).and_then(|it| self.hold(it, cx));
        let Some(Queued { call, connection, request }) = queued else { return };
        let (request, author) = request.split();
        let response = match request {
            Request::Fetch(observer, fetch) => {
                return self.observers.fetch((call, connection), observer, fetch, cx);
            }
            Request::FetchSnapshot(fetch) => return Observers::fetch_snapshot(call, &fetch, cx),
            Request::DescribeQuorum => return self.describe_quorum(call, cx),
            Request::ChangeVoters(change, timeout_ms) => {
                return self.change_voters(call, change, timeout_ms, cx);
            }
            Request::Heartbeat(id, heartbeat) => return self.heartbeat(call, id, &heartbeat, cx),
            Request::Register(request) => self.register(&request, cx).map(Response::Register),
            Request::Unregister(id) => {
                let unregister = |draft: &mut Draft<'_>| {
                    registration::unregister(draft, id).map(|()| Response::Unregister)
                };
                self.decide_for(author, cx, unregister).inspect(|_| self.sessions.remove(id))
            }
            Request::UnregisterController(id) => {
                let own = cx.node.own.id.node;
                self.decide_for(author, cx, |draft| {
                    registration::unregister_controller(draft, id, own)?;
                    Ok(Response::UnregisterController)
                })
            }
            Request::AlterPartition(id, epoch, changes) => self.alter_isrs(id, epoch, &changes, cx),
            Request::Admin(command) => self.admin(author, &command, &[], cx),
            Request::AdminWithFeatures(command, reports) => {
                self.admin(author, &command, &reports, cx)
            }
            Request::Image => Ok(Response::Image(self.pipeline.image().clone())),
            request => {
                let now = cx.now.wall;
                self.decide_for(author, cx, |draft| decide(draft, request, now))
            }
        };
        self.pipeline.respond(call, response, cx);
    }

    fn describe_quorum(&mut self, call: CallId, cx: &mut Context<'_>) {
        let mut description = Box::new(self.observers.describe(cx));
        let lines = self.history.lines().cloned().collect();
        description.autopilot = (Settings::of(self.pipeline.image()), lines);
        let (findings, now) = (&mut description.findings, cx.now.instant);
        self.comparisons.add_findings(findings, now);
        findings.add_all(cx.node.judge.findings(self.pipeline.image()).into_iter());
        self.sessions.add_findings(findings, self.pipeline.image(), now);
        let autopilots = self.rounds.findings.iter().chain(&self.spares.finding);
        autopilots.for_each(|finding| findings.add(finding.clone()));
        cx.respond(call, Ok(Response::DescribeQuorum(description)));
    }

    /// Decides a request, and records its changes if it has an author.
    fn decide_for(
        &mut self,
        author: Option<Arc<Signature>>,
        cx: &mut Context<'_>,
        decide: impl FnOnce(&mut Draft<'_>) -> Result<Response, Refused>,
    ) -> Result<Response, Refused> {
        let now = cx.now.wall;
        self.decide(cx, |draft, _| {
            let Some(author) = author else { return decide(draft) };
            draft.begin_recording(Recorder::new(author, now), admin::MAX_BATCH_BYTES);
            let response = decide(draft)?;
            Ok(Response::By(Box::new(response), draft.end_recording()))
        })
    }

    /// An ISR below the minimum leaves replicas in the ELR. A leader that still applies a lower
    /// minimum would commit records without those replicas, so that leader must ask again later.
    fn alter_isrs(
        &mut self,
        leader: BrokerId,
        epoch: BrokerEpoch,
        changes: &[IsrChange],
        cx: &mut Context<'_>,
    ) -> Result<Response, Refused> {
        let session = self.sessions.of(registered(self.pipeline.image(), leader, epoch)?);
        let is_behind = session.metadata_offset < self.minimum_changed_at.plus(-1);
        self.decide(cx, |draft, _| {
            let results = changes.iter().map(|one| {
                if is_behind && partitions::relies_on_minimum(draft, one) {
                    let error = PeerError::OperationNotAttempted;
                    return Err(partitions::refuse_isr(draft, one, error));
                }
                partitions::alter_isr(draft, leader, one)
            });
            Ok(Response::AlterPartition(results.collect()))
        })
    }

    fn admin(
        &mut self,
        author: Option<Arc<Signature>>,
        command: &Command,
        reports: &[(BrokerId, Features)],
        cx: &mut Context<'_>,
    ) -> Result<Response, Refused> {
        let others = cx.node.voters.iter().filter(|voter| voter.id != cx.node.own.id);
        let silent = others.filter(|voter| reports.iter().all(|(id, _)| *id != voter.id.node));
        let reported = reports.iter().map(|(id, features)| (*id, Some(features)));
        let controllers = Vec::from_iter(reported.chain(silent.map(|one| (one.id.node, None))));
        let rooms = Rooms::new(self.pipeline.image(), &self.reports, cx.now.instant);
        self.decide_for(author, cx, |draft| {
            draft.set_rooms(rooms);
            Ok(Response::Admin(admin::decide_among(draft, command, &controllers)))
        })
    }
}

/// Decides a request that depends on the metadata alone.
fn decide(draft: &mut Draft<'_>, request: Request, now: Timestamp) -> Result<Response, Refused> {
    Ok(match request {
        Request::AssignDirectories(broker, epoch, all) => {
            registered(draft.image(), broker, epoch)?;
            let assign =
                |(partition, to)| partitions::assign_directory(draft, broker, partition, to);
            Response::AssignDirectories(all.into_iter().map(assign).collect())
        }
        Request::AllocateProducerIds(broker, epoch) => allocate(draft, broker, epoch)?,
        Request::ElectLeaders(election, named) => {
            Response::ElectLeaders(partitions::elect(draft, election, named.as_deref()))
        }
        Request::Reassign(request) => {
            Response::Reassign(partitions::reassign(draft, &request, now))
        }
        Request::ThrottleMoves(rate) => {
            partitions::throttle_moves(draft, rate, now);
            Response::ThrottleMoves
        }
        other => unreachable!("{other:?} depends on more than the metadata"),
    })
}

fn allocate(
    draft: &mut Draft<'_>,
    broker: BrokerId,
    epoch: BrokerEpoch,
) -> Result<Response, Refused> {
    registered(draft.image(), broker, epoch)?;
    let (first, len) = (draft.image().next_producer_id(), draft.settings().producer_id_block);
    let Some(next) = first.0.checked_add(len.into()).map(ProducerId) else {
        let error = ControllerError::Peer(PeerError::UnknownServerError);
        return Err(Refused::new(error, "all producer ids are used"));
    };
    draft.write(Record::ProducerIds { broker, broker_epoch: epoch.0, next });
    Ok(Response::AllocateProducerIds(first, len))
}
