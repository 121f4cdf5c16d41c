//! One voter's controller. Every voter replays the committed batches; the quorum's leader also
//! decides requests, against an image that is ahead by its uncommitted batches.
//!
//! Modules, lowest first:
//!
//! - `log`: the committed batches and snapshots that observers fetch
//! - `probes`: evidence that a broker's process has ended
//! - `node`: the state of every voter, and the context of a step
//! - `pipeline`: the batches in flight, and the responses that wait for them
//! - `sessions`, `tasks`, `observers`: the leader's timers, and its view of brokers
//! - `comparisons`: the reported logs of partitions without a leader
//! - `registration`, `heartbeat`, `activation`: decisions about brokers
//! - `leadership`: the leader's events and requests

mod activation;
mod comparisons;
mod heartbeat;
mod leadership;
mod log;
mod node;
mod observers;
mod pipeline;
mod probes;
mod registration;
mod sessions;
mod tasks;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use bytes::Bytes;

use crate::id::{CallId, Instant, LeaderEpoch, Now};
use crate::metadata::{Image, batch};
use crate::quorum::foundation::QuorumSnapshot;
use crate::quorum::io::{ConnectionId, Effect, Event};
use crate::quorum::notice::ControllerNotice;
use crate::quorum::request::{ControllerStatus, Leader, Request, Response};
use crate::quorum::voters::Voter;
use crate::settings::controller::ControllerSettings;
use leadership::Leadership;
use node::{Context, Node};

/// The state of one controller, active or standby.
#[derive(Debug)]
pub struct QuorumController {
    settings: ControllerSettings,
    node: Node,
    leadership: Option<Leadership>,
}

impl QuorumController {
    /// A controller without metadata and without a leader. `incarnation` is random.
    #[must_use]
    pub fn new(own: Voter, incarnation: [u8; 16], settings: ControllerSettings) -> Self {
        QuorumController {
            node: Node::new(own, incarnation, &settings),
            settings,
            leadership: None,
        }
    }

    /// Takes one event. Sessions expire only at [`Event::Timer`], so the driver delivers the
    /// requests that have arrived before it.
    pub fn step(&mut self, now: Now, event: Event, effects: &mut Vec<Effect>) {
        let cx = &mut Context { now, settings: &self.settings, node: &mut self.node, effects };
        let leadership = &mut self.leadership;
        if let Some(leadership) = leadership {
            leadership.note_step(cx);
        }
        match event {
            Event::Request(call, connection, request) => {
                serve(leadership, (call, connection), request, cx);
            }
            _ if cx.node.has_failed => {}
            Event::Installed(id, bytes, image) => {
                assert!(leadership.is_none(), "a leader installs the snapshot {id}");
                cx.node.install(id, bytes, image, now);
            }
            Event::Committed(bytes) => commit(leadership, bytes, cx),
            Event::Leading(epoch) => lead(leadership, epoch, cx),
            Event::Following(leader) => {
                cx.node.follow(leader);
                resign(leadership, cx);
            }
            Event::Snapshotted(id, result) => {
                cx.notice(match &result {
                    Ok(bytes) => ControllerNotice::Snapshot(id, bytes.len()),
                    Err(why) => ControllerNotice::NoSnapshot(id, why.clone()),
                });
                cx.node.log.on_snapshotted(id, result.ok(), now.instant);
            }
            Event::Timer => {
                leadership.iter_mut().for_each(|leadership| leadership.on_timer(cx));
                on_timer(cx);
            }
            event => notify(leadership.as_mut(), event, cx),
        }
        if let Some(leadership) = leadership.as_mut() {
            leadership.release_held(cx);
            leadership.release_topics(cx);
        }
        let is_leaderless = leadership.is_none() && cx.node.leader.voter.is_none();
        let since = cx.node.leaderless_since.unwrap_or(now.instant);
        cx.node.leaderless_since = is_leaderless.then_some(since);
    }

    /// When [`Event::Timer`] is due.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        let Node { log, probes, voters, has_failed, .. } = &self.node;
        let deadlines = [
            self.leadership.as_ref().and_then(|leader| leader.next_deadline(&self.settings)),
            log.next_snapshot(&self.settings).filter(|_| !voters.is_empty()),
            log.next_release(),
            probes.next_deadline(),
        ];
        deadlines.into_iter().flatten().min().filter(|_| !has_failed)
    }

    /// The committed metadata.
    #[must_use]
    pub fn image(&self) -> &Arc<Image> {
        &self.node.image
    }
}

/// Takes an event that has little or no effect on a follower.
fn notify(leadership: Option<&mut Leadership>, event: Event, cx: &mut Context<'_>) {
    match (event, leadership) {
        (Event::Voters(voters), leadership) => {
            let old = std::mem::replace(&mut cx.node.voters, voters);
            if let Some(leadership) = leadership.filter(|_| old != cx.node.voters) {
                leadership.on_voters(cx);
            }
        }
        (Event::VotersChanged(result), leadership) => {
            cx.node.is_changing_voters = false;
            if let Some(leadership) = leadership {
                leadership.on_voters_changed(result, cx);
            }
        }
        (Event::Probed(broker, address, result), leadership) => {
            let dead = cx.node.probes.on_probed(broker, &address, result, cx.now.instant);
            if let Some((epoch, leadership)) = dead.zip(leadership) {
                leadership.on_death(broker, epoch, address, cx);
            }
        }
        (Event::Progress(progress), Some(leadership)) => leadership.on_progress(progress),
        (Event::Disconnected(connection), Some(leadership)) => {
            leadership.on_disconnected(connection, cx);
        }
        (Event::Planned(planned), Some(leadership)) => leadership.on_planned(*planned, cx),
        (Event::Roll(roll), Some(leadership)) => leadership.on_roll(&roll, cx),
        (
            Event::Progress(_) | Event::Disconnected(_) | Event::Planned(_) | Event::Roll(_),
            None,
        ) => {}
        (other, _) => unreachable!("{other:?} has a handler of its own"),
    }
}

fn serve(
    leadership: &mut Option<Leadership>,
    (call, connection): (CallId, ConnectionId),
    request: Request,
    cx: &mut Context<'_>,
) {
    match (request, leadership) {
        (Request::Status, leadership) => {
            let is_active = leadership.as_ref().is_some_and(Leadership::is_active);
            let status = ControllerStatus {
                id: cx.node.own.id,
                is_active,
                leader: if is_active { cx.node.as_leader() } else { cx.node.leader.clone() },
                leaderless_ms: cx.node.leaderless_since.map_or(0, |at| cx.now.instant.ms_since(at)),
                voters: cx.node.voters.clone(),
                image: cx.node.image.clone(),
                tolerated_failures: leadership.as_ref().and_then(Leadership::tolerated_failures),
                slow_brokers: if is_active { cx.node.judge.lines(&cx.node.image).len() } else { 0 },
                counters: cx.node.counters,
            };
            cx.respond(call, Ok(Response::Status(Box::new(status))));
        }
        (request, Some(leadership)) => leadership.serve(call, connection, request, cx),
        (request, None) => cx.redirect(call, &request),
    }
}

fn lead(leadership: &mut Option<Leadership>, epoch: LeaderEpoch, cx: &mut Context<'_>) {
    assert!(leadership.is_none(), "the leadership of epoch {} begins during another", epoch.0);
    assert!(!cx.node.voters.is_empty(), "the leader of epoch {} has no voters", epoch.0);
    let predecessor = cx.node.lead(epoch);
    *leadership = Some(Leadership::begin(epoch, predecessor, cx));
}

fn resign(leadership: &mut Option<Leadership>, cx: &mut Context<'_>) {
    if let Some(leadership) = leadership.take() {
        leadership.resign(cx);
    }
}

fn commit(leadership: &mut Option<Leadership>, bytes: Bytes, cx: &mut Context<'_>) {
    let node = &mut *cx.node;
    let mut has_shrunk = false;
    let replayed = batch::first(&bytes).and_then(|(header, batch)| {
        if header.base_offset != node.log.end().end {
            // An earlier proposal was refused, and this one was decided on top of it.
            return Ok(None);
        }
        batch::load_inspecting(Arc::make_mut(&mut node.image), &header, batch, |image, record| {
            has_shrunk |= node.shrinks.note(image, record, header.max_timestamp);
        })?;
        Ok(Some(header))
    });
    match replayed {
        Ok(None) => {}
        Ok(Some(header)) => {
            node.log.append(&header, bytes.clone());
            node.last_commit = cx.now.instant;
            node.probes.follow(&node.image, cx.now.instant);
            if let Some(leadership) = leadership.as_mut().filter(|_| has_shrunk) {
                leadership.on_shrunk(cx.now.instant);
            }
            // Another leader's batch can precede the news of its election.
            if leadership.as_mut().is_some_and(|leadership| !leadership.on_committed(&bytes, cx)) {
                resign(leadership, cx);
            }
        }
        Err(why) => {
            let why = format!("the committed batch at offset {}: {why}", node.log.end().end);
            node.has_failed = true;
            node.follow(Leader { epoch: node.leader.epoch, voter: None });
            resign(leadership, cx);
            cx.effects.push(Effect::Fail(why));
        }
    }
}

fn on_timer(cx: &mut Context<'_>) {
    let (node, now) = (&mut *cx.node, cx.now.instant);
    node.probes.issue(now, cx.effects);
    node.log.release(now);
    if !node.voters.is_empty() && node.log.next_snapshot(cx.settings).is_some_and(|at| at <= now) {
        let metadata = node.log.begin_snapshot(node.image.clone());
        cx.effects.push(Effect::Snapshot(QuorumSnapshot { metadata, voters: node.voters.clone() }));
    }
}
