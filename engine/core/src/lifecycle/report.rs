//! Decides which heartbeats carry the broker's report: each active controller gets each one once.
//!
//! A report makes its heartbeat large. If that fails, as behind a wrong MTU, the next ones are
//! small again, so that the session lasts.

use std::sync::Arc;

use crate::autopilot::report::Report;
use crate::id::{Instant, Offset};

/// The state of the last heartbeat with a report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Delivery {
    #[default]
    Idle,
    InFlight,
    /// Until a heartbeat without a report is answered.
    Failed,
}

/// The latest report.
#[derive(Debug, Default)]
pub(super) struct Outgoing {
    /// With the time after which it is too old to pass for a new one.
    latest: Option<(Arc<Report>, Instant)>,
    /// Whether it has yet to be sent to this controller.
    is_wanted: bool,
    delivery: Delivery,
    /// That of the last response. Apache's controllers have none, and no use for reports.
    activation: Option<Offset>,
}

impl Outgoing {
    pub(super) fn replace(&mut self, report: Arc<Report>, current_until: Instant) {
        self.latest = Some((report, current_until));
        self.start_over();
    }

    /// The broker has registered again, and the controller keeps reports by their registration.
    pub(super) fn start_over(&mut self) {
        self.is_wanted = true;
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.is_wanted
            && self.delivery == Delivery::Idle
            && self.activation.is_some()
            && self.latest.as_ref().is_some_and(|(_, until)| now <= *until)
    }

    /// The report for a heartbeat that is sent now.
    pub(super) fn send(&mut self, now: Instant) -> Option<Arc<Report>> {
        if self.delivery == Delivery::InFlight {
            self.delivery = Delivery::Failed;
        }
        let (report, _) = self.latest.as_ref().filter(|_| self.is_due(now))?;
        (self.is_wanted, self.delivery) = (false, Delivery::InFlight);
        Some(report.clone())
    }

    pub(super) fn on_reply(&mut self, activation: Option<Offset>) {
        let is_new = std::mem::replace(&mut self.activation, activation) != activation;
        let has_arrived = std::mem::take(&mut self.delivery) == Delivery::InFlight;
        self.is_wanted |= is_new && !has_arrived;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_controller_gets_each_current_report_once() {
        // Whether there is a new report; whether the heartbeat has one; the activation in the
        // response, if that arrives.
        let rows = [
            ("no controller is known", true, false, Some(None)),
            ("Apache's controller", false, false, Some(Some(1))),
            ("the response is lost", false, true, None),
            ("a small one in spite of a new round", true, false, Some(Some(1))),
            ("that round's report", false, true, Some(Some(1))),
            ("it has arrived", false, false, Some(Some(1))),
            ("the next round", true, true, Some(Some(1))),
            ("a failover", false, false, Some(Some(2))),
            ("the new controller", false, true, Some(Some(2))),
            ("another failover", false, false, Some(Some(3))),
            ("the report is too old", false, false, Some(Some(3))),
        ];
        let mut outgoing = Outgoing::default();
        for (at, (name, is_new, is_sent, response)) in (0..).zip(rows) {
            if is_new {
                outgoing.replace(Arc::default(), Instant(at + 3));
            }
            assert_eq!(outgoing.send(Instant(at)).is_some(), is_sent, "{name}");
            response.into_iter().for_each(|it: Option<i64>| outgoing.on_reply(it.map(Offset)));
        }
    }
}
