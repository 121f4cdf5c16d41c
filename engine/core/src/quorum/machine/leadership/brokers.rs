//! Keeps the brokers' sessions in step with the decisions about them.

use super::{Condition, Leadership};
use crate::autopilot::report::Received;
use crate::id::{BrokerEpoch, CallId, Instant};
use crate::io::peer::{Heartbeat, HeartbeatReply};
use crate::metadata::image::{Address, RegisteredBroker};
use crate::metadata::record::BrokerId;
use crate::quorum::io::ConnectionId;
use crate::quorum::machine::heartbeat::{self, State};
use crate::quorum::machine::node::Context;
use crate::quorum::machine::registration::{self, registered};
use crate::quorum::machine::sessions::timeout_ms;
use crate::quorum::machine::tasks::Task;
use crate::quorum::notice::{BrokerNotice, ControllerNotice};
use crate::quorum::partitions;
use crate::quorum::request::{BrokerRegistration, Refused, Response};

impl Leadership {
    /// Gives every unfenced broker a session (KAFKA-18138), and no fenced one (KAFKA-19130).
    pub(super) fn start_sessions(&mut self, predecessor: Option<BrokerId>, cx: &mut Context<'_>) {
        let now = cx.now.instant;
        let silent_ms = now.ms_since(cx.node.last_commit);
        for broker in self.pipeline.image().brokers().filter(|broker| !broker.is_fenced) {
            let mut ms = timeout_ms(broker, cx.settings);
            // If the previous leader's node has fallen silent, so has its broker. Half a session
            // remains for one that runs. After a long time without a leader, any node may be the
            // silent one, and every broker may need a whole session to find this one.
            if predecessor == Some(broker.id) && silent_ms <= ms {
                ms -= silent_ms.min(ms / 2);
            }
            self.sessions.of(broker).expires = Some(now.plus_ms(ms));
            cx.node.probes.suspect(broker.id, now);
        }
    }

    pub(super) fn register(
        &mut self,
        request: &BrokerRegistration,
        cx: &mut Context<'_>,
    ) -> Result<BrokerEpoch, Refused> {
        let (id, before) = (request.id, self.pipeline.image().broker_epoch(request.id));
        let is_new = self.pipeline.image().broker(id).is_none();
        let result =
            self.decide(cx, |draft, all| registration::register(draft, request, all.is_live(id)));
        match &result {
            Ok(epoch) => {
                if epoch.0 != before {
                    self.sessions.remove(id);
                }
                let broker = self.pipeline.image().broker(id).expect("the broker has registered");
                let (session, end) = (self.sessions.of(broker), self.pipeline.end());
                (session.registered_at, session.decided_until) = (end.plus(-1), end);
                cx.node.probes.clear(id);
                if is_new {
                    let brokers = self.pipeline.image().brokers().count();
                    self.newcomers.on_joined(brokers, cx.node.voters.len(), cx.now.instant);
                }
            }
            Err(Refused { message, .. }) => {
                if let Some(old) = self.pipeline.image().broker(id) {
                    self.sessions.set_claimed(old, request.previous_epoch == Some(old.epoch));
                }
                let notice = ControllerNotice::Broker(id, BrokerNotice::Refused(message.clone()));
                self.notice_rarely(Condition::Refused(id), notice, cx);
            }
        }
        result
    }

    /// Notes the arrival of a heartbeat.
    pub(super) fn touch(
        &mut self,
        id: BrokerId,
        heartbeat: &Heartbeat,
        connection: ConnectionId,
        cx: &mut Context<'_>,
    ) {
        if let Ok(broker) = registered(self.pipeline.image(), id, heartbeat.epoch) {
            let session = self.sessions.of(broker);
            session.expires = Some(cx.now.instant.plus_ms(timeout_ms(broker, cx.settings)));
            (session.is_heard, session.connection) = (true, Some(connection));
            session.note_applied(heartbeat.metadata_offset, cx.node.log.end().end, cx.now.instant);
            cx.node.probes.clear(id);
            let (now, session_ms) = (cx.now.instant, timeout_ms(broker, cx.settings));
            if let Some(report) = heartbeat.report.clone() {
                let received = Received { at: now, epoch: heartbeat.epoch, report };
                if self.reports.insert(id, received).is_none() {
                    self.reports.retain(|id, _| self.pipeline.image().broker(*id).is_some());
                }
            }
            cx.node.judge.on_report(id, &heartbeat.timings, now);
            if self.fitness.on_heartbeat(broker, &heartbeat.fitness, session_ms, now) {
                let has_unfit = self.fitness.reports().has_work();
                self.tasks.on_fitness(has_unfit, self.pipeline.image(), cx.settings, now);
            }
        }
    }

    /// A committed batch has moved replicas from an ISR into the ELR.
    pub(in crate::quorum::machine) fn on_shrunk(&mut self, now: Instant) {
        if self.fitness.reports().has_work() {
            self.tasks.schedule(Task::HandOverUnfit, now);
        }
    }

    pub(super) fn hand_over_unfit(&mut self, cx: &mut Context<'_>) -> Option<bool> {
        let (shrinks, now) = (std::mem::take(&mut cx.node.shrinks), cx.now.wall);
        let has_more = self.write(cx, |draft| partitions::hand_over_unfit(draft, &shrinks, now));
        cx.node.shrinks = shrinks;
        has_more
    }

    /// The response shows only the broker's own state, so it waits only for decisions about that.
    pub(super) fn heartbeat(
        &mut self,
        call: CallId,
        id: BrokerId,
        heartbeat: &Heartbeat,
        cx: &mut Context<'_>,
    ) {
        self.review_slowness(cx);
        let image = self.pipeline.image().clone();
        let broker = match registered(&image, id, heartbeat.epoch) {
            Ok(broker) => broker,
            Err(refused) => return self.pipeline.respond(call, Err(refused), cx),
        };
        let (before, session) = (self.pipeline.end(), *self.sessions.of(broker));
        let decided = self.decide(cx, |draft, all| {
            let lowest_active_offset = || all.lowest_active_offset(&image);
            Ok(heartbeat::decide(draft, broker, heartbeat, &session, lowest_active_offset))
        });
        if self.comparisons.on_heartbeat(broker, &heartbeat.log_ends, self.pipeline.image(), cx) {
            self.tasks.schedule(Task::CompareLogs, cx.now.instant);
        }
        let (end, session) = (self.pipeline.end(), self.sessions.of(broker));
        if end > before {
            session.decided_until = end;
        }
        let response = decided.map(|state| {
            let shutdown_offset = session.shutdown_offset.unwrap_or(end.plus(-1));
            session.shutdown_offset = (state == State::ShuttingDown).then_some(shutdown_offset);
            if state != State::Fenced && session.expires.is_none() {
                // It has waited in the queue for longer than its session lasted.
                session.expires = Some(cx.now.instant.plus_ms(timeout_ms(broker, cx.settings)));
            }
            Response::Heartbeat(HeartbeatReply {
                is_caught_up: heartbeat.metadata_offset >= session.registered_at,
                is_fenced: matches!(state, State::Fenced | State::ShutDown),
                should_shut_down: state == State::ShutDown,
                activation: Some(self.active_at),
            })
        });
        self.pipeline.respond_at(session.decided_until, call, response, cx);
    }

    pub(super) fn expire_sessions(&mut self, cx: &mut Context<'_>) {
        let expired = self.sessions.take_expired(cx.now.instant, cx.settings);
        let mut brokers = Vec::from_iter(expired.into_iter().filter_map(|id| self.unfenced(id)));
        // Without an ELR only the last stays eligible, and that should be one that is back.
        brokers.sort_by_key(|broker| self.sessions.of(broker).is_claimed);
        for broker in &brokers {
            cx.node.counters.expired_sessions += 1;
            let notice = BrokerNotice::Expired(timeout_ms(broker, cx.settings));
            cx.notice(ControllerNotice::Broker(broker.id, notice));
        }
        if !brokers.is_empty() {
            self.fence(&brokers, cx);
        }
    }

    /// A probe has found that the process of this registration has ended.
    pub(in crate::quorum::machine) fn on_death(
        &mut self,
        id: BrokerId,
        epoch: BrokerEpoch,
        address: Address,
        cx: &mut Context<'_>,
    ) {
        if let Some(broker) = self.unfenced(id).filter(|broker| broker.epoch == epoch) {
            cx.node.counters.dead_brokers += 1;
            cx.notice(ControllerNotice::Broker(id, BrokerNotice::Dead(address)));
            self.fence(&[broker], cx);
        }
    }

    fn unfenced(&self, id: BrokerId) -> Option<RegisteredBroker> {
        self.pipeline.image().broker(id).filter(|broker| !broker.is_fenced).cloned()
    }

    /// Fences brokers that have not asked for it, and ends their sessions.
    fn fence(&mut self, brokers: &[RegisteredBroker], cx: &mut Context<'_>) {
        let is_written = self.write(cx, |draft| heartbeat::fence(draft, brokers)).is_some();
        for broker in brokers {
            let session = self.sessions.of(broker);
            let retry_at = cx.now.instant.plus_ms(timeout_ms(broker, cx.settings).max(1));
            session.expires = (!is_written).then_some(retry_at);
            (session.shutdown_offset, session.decided_until) = (None, self.pipeline.end());
            cx.node.probes.clear(broker.id);
        }
    }
}
