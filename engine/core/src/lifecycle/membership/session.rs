//! The heartbeats of one broker epoch, and whether the broker is fenced in it.

use crate::id::{BrokerEpoch, Instant};
use crate::io::lifecycle::LifecycleMessage;
use crate::io::message::Message;
use crate::io::notice::lifecycle::LifecycleNotice;
use crate::io::peer::{Heartbeat, HeartbeatReply, PeerError, PeerFailure};
use crate::lifecycle::membership::View;
use crate::lifecycle::{Action, Step};
use crate::metadata::Image;
use crate::metadata::image::RegisteredBroker;
use crate::metadata::record::BrokerId;

/// Milliseconds between heartbeats while the broker waits to be unfenced and its metadata advance.
const EAGER_MS: u64 = 10;

/// One accepted registration.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) epoch: BrokerEpoch,
    /// Whether the shards were given the epoch.
    pub(super) is_announced: bool,
    /// Whether the broker has asked to be unfenced, or an earlier run may have.
    pub(super) may_be_unfenced: bool,
    has_been_unfenced: bool,
    /// Whether the applied metadata show the broker fenced.
    is_fenced: bool,
    /// The last heartbeat and its reply, unless a later one has been sent.
    answered: Option<(Heartbeat, HeartbeatReply)>,
    sent_at: Instant,
    /// Since when the controller refuses the epoch.
    stale_since: Option<Instant>,
    /// The failed directories that the controller knows of.
    reported: usize,
    /// Since when there are more.
    unreported_since: Option<Instant>,
}

impl Session {
    pub(super) fn new(epoch: BrokerEpoch) -> Session {
        Session {
            epoch,
            is_announced: false,
            may_be_unfenced: true,
            has_been_unfenced: false,
            is_fenced: true,
            answered: None,
            sent_at: Instant::default(),
            stale_since: None,
            reported: 0,
            unreported_since: None,
        }
    }

    /// Whether `image` shows the broker fenced; `None` if it does not have this registration.
    fn fencing_in(&self, broker: BrokerId, image: &Image) -> Option<bool> {
        image.broker(broker).filter(|own| own.epoch == self.epoch).map(|own| own.is_fenced)
    }

    /// Whether the controller has granted a request for fencing, and the metadata show it.
    pub(super) fn is_fenced_on_request(&self, broker: BrokerId, image: Option<&Image>) -> bool {
        self.answered.as_ref().is_some_and(|(sent, reply)| sent.wants_fence && reply.is_fenced)
            && image.is_none_or(|image| self.fencing_in(broker, image) != Some(false))
    }

    /// The registration that has replaced this one.
    pub(super) fn successor<'a>(
        &self,
        broker: BrokerId,
        image: &'a Image,
    ) -> Option<&'a RegisteredBroker> {
        image.broker(broker).filter(|other| other.epoch > self.epoch)
    }

    /// Whether the broker must register again. It first lets the metadata show why its epoch is
    /// stale: a registration could take the id back from a process that has just taken it over.
    pub(super) fn is_gone(
        &self,
        broker: BrokerId,
        image: &Image,
        patience_ms: u64,
        step: &mut Step,
    ) -> bool {
        let is_unregistered = self.is_announced && image.broker(broker).is_none();
        is_unregistered
            || self.successor(broker, image).is_some()
            || self.stale_since.is_some_and(|at| step.is_due(at.plus_ms(patience_ms)))
    }

    /// Whether the controller has not heard of a failed directory for `limit_ms`.
    pub(super) fn is_failure_overdue(
        &mut self,
        view: &View<'_>,
        limit_ms: u64,
        step: &mut Step,
    ) -> bool {
        let is_unreported = view.failed.len() > self.reported;
        self.unreported_since = is_unreported.then(|| self.unreported_since.unwrap_or(step.now));
        self.unreported_since.is_some_and(|since| step.is_due(since.plus_ms(limit_ms)))
    }

    /// Follows the registration in the metadata. Returns whether the broker is unfenced.
    pub(super) fn follow(
        &mut self,
        broker: BrokerId,
        image: &Image,
        wants_fence: bool,
        step: &mut Step,
    ) -> bool {
        let Some(is_fenced) = self.fencing_in(broker, image) else { return false };
        if !self.is_announced {
            // A fenced broker leads nothing, so each leadership from here on has a leader epoch
            // that no earlier run has used.
            if is_fenced {
                self.is_announced = true;
                step.actions.push(Action::Broadcast(Message::Registered(self.epoch)));
            }
            return false;
        }
        match (std::mem::replace(&mut self.is_fenced, is_fenced), is_fenced) {
            (true, false) if !std::mem::replace(&mut self.has_been_unfenced, true) => {
                let message = Message::Lifecycle(LifecycleMessage::Unfenced);
                step.actions.push(Action::Broadcast(message));
            }
            (true, false) => step.notice(LifecycleNotice::Unfenced),
            (false, true) if !wants_fence => step.notice(LifecycleNotice::Fenced),
            _ => {}
        }
        !is_fenced
    }

    /// The heartbeat to send now, if one is due.
    pub(super) fn next_heartbeat(
        &mut self,
        view: &View<'_>,
        wants_fence: bool,
        interval_ms: u64,
        step: &mut Step,
    ) -> Option<Heartbeat> {
        let wants_fence = wants_fence || !self.is_announced || !view.is_placed;
        let cordoned = view.is_placed.then_some(view.cordoned);
        if let Some((sent, reply)) = &self.answered
            && view.log_ends.is_empty()
            && !view.has_report
            && sent.wants_fence == wants_fence
            && sent.offline_directories == view.failed
            && sent.cordoned_directories.as_deref() == cordoned
        {
            let is_fenced_wrongly = !wants_fence && (reply.is_fenced || self.is_fenced);
            let is_unfenced_wrongly = wants_fence && !self.is_fenced;
            let is_eager =
                (is_fenced_wrongly || is_unfenced_wrongly) && view.offset > sent.metadata_offset;
            if !step.is_due(self.sent_at.plus_ms(if is_eager { EAGER_MS } else { interval_ms })) {
                return None;
            }
        }
        self.may_be_unfenced |= !wants_fence;
        (self.answered, self.sent_at) = (None, step.now);
        Some(Heartbeat {
            epoch: self.epoch,
            metadata_offset: view.offset,
            wants_fence,
            wants_shutdown: false,
            log_ends: view.log_ends.to_vec(),
            fitness: Default::default(),
            report: None,
            timings: Default::default(),
            offline_directories: view.failed.to_vec(),
            cordoned_directories: cordoned.map(<[_]>::to_vec),
        })
    }

    pub(super) fn on_reply(&mut self, sent: Heartbeat, reply: HeartbeatReply) {
        self.may_be_unfenced = !reply.is_fenced;
        (self.reported, self.stale_since) = (sent.offline_directories.len(), None);
        self.answered = Some((sent, reply));
    }

    pub(super) fn on_error(&mut self, error: &PeerFailure, now: Instant) {
        use PeerError::{BrokerIdNotRegistered, StaleBrokerEpoch};
        if matches!(error, PeerFailure::Refused(StaleBrokerEpoch | BrokerIdNotRegistered)) {
            self.stale_since.get_or_insert(now);
        }
    }
}
