//! One kind of request to the active controller: at most one in flight, and a backoff after a
//! failure.

use std::sync::Arc;

use crate::id::{EffectId, Instant};
use crate::io::context::Context;
use crate::io::notice::observer::ObserverNotice;
use crate::io::peer::{Channel, PeerError, PeerFailure, PeerRequest};
use crate::metadata::image::Address;
use crate::observer::Observer;
use crate::observer::retry::Retry;
use crate::settings::cluster::ClusterSettings;

/// The request in flight, and the failures before it.
#[derive(Debug)]
pub(super) struct Link {
    /// The name of the API.
    api: &'static str,
    channel: Channel,
    settings: Arc<ClusterSettings>,
    in_flight: Option<(EffectId, Address)>,
    retry: Retry,
}

impl Link {
    pub(super) fn new(
        api: &'static str,
        channel: Channel,
        settings: &Arc<ClusterSettings>,
    ) -> Link {
        let retry = Retry::new(settings.quorum_backoff_ms);
        Link { api, channel, settings: settings.clone(), in_flight: None, retry }
    }

    pub(super) fn awaits(&self, id: EffectId) -> bool {
        self.in_flight.as_ref().is_some_and(|(own, _)| *own == id)
    }

    pub(super) fn is_in_flight(&self) -> bool {
        self.in_flight.is_some()
    }

    pub(super) fn backoff(&self) -> Option<Instant> {
        self.retry.until()
    }

    /// Ends a backoff that is over.
    pub(super) fn end_backoff(&mut self, now: Instant) {
        self.retry.is_due(now);
    }

    pub(super) fn is_ready(&self) -> bool {
        !self.is_in_flight() && self.backoff().is_none()
    }

    pub(super) fn send(&mut self, to: &Address, request: PeerRequest, cx: &mut Context<'_>) {
        // A controller that has vanished must not hold a request much longer than its election
        // takes. Forwarded requests are not idempotent, so they get their full time.
        let full_ms = self.settings.request_timeout_ms;
        let timeout_ms = match self.channel {
            Channel::Forwarding => full_ms,
            _ => full_ms.min(self.settings.pace(cx.placement.image()).session_ms),
        };
        let id = cx.send_to_peer(self.channel, to.clone(), timeout_ms, request);
        assert!(self.in_flight.replace((id, to.clone())).is_none(), "two {} requests", self.api);
    }

    /// The request has ended, and is not retried.
    pub(super) fn finish(&mut self) {
        self.in_flight = None;
        self.retry.succeed();
    }

    /// The request has failed, and is retried after a backoff.
    pub(super) fn fail(
        &mut self,
        failure: PeerFailure,
        observer: &mut Observer,
        cx: &mut Context<'_>,
    ) {
        let (_, controller) = self.in_flight.take().expect("a request is in flight");
        if is_lost(&failure) {
            observer.suspect(&controller);
        }
        if let Some(ms) = self.retry.fail(cx.now.instant) {
            let api = self.api;
            cx.notice(ObserverNotice::RequestFails { api, controller, failure, ms }.into());
        }
    }
}

/// Whether another controller may be the active one by now.
pub(super) fn is_lost(failure: &PeerFailure) -> bool {
    match failure {
        PeerFailure::Unreachable(_) | PeerFailure::Disconnected(_) | PeerFailure::TimedOut => true,
        PeerFailure::Refused(error) => *error == PeerError::NotController,
        PeerFailure::Incompatible(_) => false,
    }
}

/// The failure for a response that does not fit its request.
pub(super) fn mismatch() -> PeerFailure {
    PeerFailure::Incompatible("the response does not fit the request".into())
}
