//! The broker's registration with the controller, from the start of a run to its end.
//!
//! Every start takes the same steps: store the incarnation id, catch up with the metadata,
//! register, stay fenced until every shard has applied a record that shows the broker fenced in
//! that epoch, and unfence. Every start gets a new epoch, so that nothing which an earlier process
//! has reported counts for files that may have changed since.

mod session;

use std::sync::Arc;

use crate::autopilot;
use crate::id::{BrokerEpoch, Instant, Offset};
use crate::io::event::{Failure, Outcome};
use crate::io::lifecycle::{ClusterFailure, MembershipSetup};
use crate::io::log_end::LogEnd;
use crate::io::notice::lifecycle::{LifecycleNotice, Return};
use crate::io::peer::{Heartbeat, PeerError, PeerFailure, PeerRequest, PeerResponse, Register};
use crate::lifecycle::leaving::Leaving;
use crate::lifecycle::{Action, Step, admission};
use crate::metadata::Image;
use crate::metadata::image::Address;
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::metadata::registration::{
    NO_AUTHORIZER, RunState, StoredRegistration, cluster_features,
};
use crate::metadata::replica_defaults::DEFAULT_MIN_ISR;
use crate::placement::Anchors;
use crate::settings::cluster::{
    CORELOG_LEVELS, CORELOG_VERSION, ClusterSettings, Pace, has_corelog_controllers,
};
use session::Session;

/// Milliseconds before a failed request is sent again.
const RETRY_MS: u64 = 100;

/// The same for a refused registration, which the controller logs, and for a failed write.
const SLOW_RETRY_MS: u64 = 500;

/// The facts that a step depends on.
#[derive(Clone, Debug)]
pub(super) struct View<'a> {
    /// The metadata that every shard has applied.
    pub(super) image: &'a Image,
    /// The offset of the last record that every shard has applied.
    pub(super) offset: Offset,
    pub(super) is_caught_up: bool,
    pub(super) controller: Option<Address>,
    /// Why the metadata cannot be followed any more.
    pub(super) failure: Option<ClusterFailure>,
    /// Whether the state of its disks makes the broker ask to be fenced.
    pub(super) is_unfit: bool,
    /// Whether the controller knows the directories of the replicas that the broker had at first.
    pub(super) is_placed: bool,
    pub(super) log_ends: &'a [LogEnd],
    /// Whether a report waits for a heartbeat.
    pub(super) has_report: bool,
    pub(super) failed: &'a [DirectoryId],
    pub(super) cordoned: &'a [DirectoryId],
}

#[derive(Debug)]
enum Phase {
    CatchingUp,
    Registering,
    Member(Box<Session>),
}

/// The registration file.
#[derive(Debug, Default)]
struct File {
    /// Its durable contents, if this run has written it.
    durable: Option<StoredRegistration>,
    writing: Option<StoredRegistration>,
    /// The error of the last write, and when to try again.
    failed: Option<(Failure, Instant)>,
}

/// The channel to the active controller.
#[derive(Debug, Default)]
struct Link {
    /// The receiver of the request in flight, and the request if it is a heartbeat.
    in_flight: Option<(Address, Option<Heartbeat>)>,
    retry_at: Instant,
    /// The last response, or the start.
    contact: Option<Instant>,
    is_lost: bool,
    /// The error of the last request, and its receiver.
    error: Option<(Address, PeerFailure)>,
}

/// The state of the registration.
#[derive(Debug)]
pub(super) struct Membership {
    broker: BrokerId,
    settings: Arc<ClusterSettings>,
    /// By the latest metadata.
    pace: Pace,
    setup: Arc<MembershipSetup>,
    directories: Arc<[DirectoryId]>,
    /// Whether the broker's file has a `min.insync.replicas`.
    is_min_isr_set: bool,
    /// The contents that the file should have.
    stored: StoredRegistration,
    file: File,
    phase: Phase,
    link: Link,
    /// When the start fails, unless a registration has been accepted.
    deadline: Option<Instant>,
    /// Whether the registered process has held the lock that this one holds.
    has_previous_ended: bool,
    has_registered: bool,
    has_served: bool,
    /// Whether the operator was told that another incarnation has a session.
    is_waiting_for_session: bool,
    leaving: Leaving,
    failure: Option<ClusterFailure>,
}

impl Membership {
    pub(super) fn new(
        broker: BrokerId,
        settings: &Arc<ClusterSettings>,
        setup: &Arc<MembershipSetup>,
        directories: Arc<[DirectoryId]>,
        is_min_isr_set: bool,
    ) -> Membership {
        Membership {
            broker,
            settings: settings.clone(),
            pace: settings.pace(&Image::default()),
            setup: setup.clone(),
            directories,
            is_min_isr_set,
            stored: setup.stored.clone(),
            file: File::default(),
            phase: Phase::CatchingUp,
            link: Link::default(),
            deadline: None,
            has_previous_ended: false,
            has_registered: false,
            has_served: false,
            is_waiting_for_session: false,
            leaving: Leaving::No,
            failure: None,
        }
    }

    /// Whether the shards were given the current epoch.
    pub(super) fn is_announced(&self) -> bool {
        matches!(&self.phase, Phase::Member(session) if session.is_announced)
    }

    /// Whether the broker has been unfenced in this run.
    pub(super) fn has_served(&self) -> bool {
        self.has_served
    }

    pub(super) fn has_left(&self) -> bool {
        self.leaving == Leaving::Left
    }

    pub(super) fn failure(&self) -> Option<&ClusterFailure> {
        self.failure.as_ref()
    }

    /// Records may be lost: the next start is unclean.
    pub(super) fn note_damage(&mut self) {
        self.stored.state = RunState::Damaged;
    }

    /// Has the file keep these anchors. Returns whether it does so durably.
    pub(super) fn store_anchors(&mut self, anchors: &Anchors) -> bool {
        self.stored.anchors.clone_from(anchors);
        let durable = self.file.durable.as_ref().filter(|_| self.file.writing.is_none());
        durable.is_some_and(|durable| durable.anchors == *anchors)
    }

    /// The operator stops the broker.
    pub(super) fn leave(&mut self, now: Instant) {
        match self.settings.has_controlled_shutdown {
            true => self.hand_over(now),
            false => self.stop(),
        }
    }

    pub(super) fn stop(&mut self) {
        self.leaving = Leaving::Left;
    }

    fn hand_over(&mut self, now: Instant) {
        if self.leaving == Leaving::No {
            // After that, the session has expired, or no controller is active.
            let until = self.link.contact.unwrap_or(now).plus_ms(self.pace.session_ms);
            self.leaving = match &self.phase {
                Phase::Member(session) if self.has_served || session.may_be_unfenced => {
                    Leaving::Fencing(until)
                }
                _ => Leaving::Left,
            };
        }
    }

    fn fail(&mut self, failure: ClusterFailure, now: Instant) {
        match failure {
            ClusterFailure::TakenOver(..) | ClusterFailure::UnreportedFailure(_) => self.stop(),
            _ => self.hand_over(now),
        }
        self.failure.get_or_insert(failure);
    }

    pub(super) fn advance(&mut self, view: &View<'_>, step: &mut Step) {
        self.pace = self.settings.pace(view.image);
        if self.failure.is_none()
            && let Some(failure) = self.find_failure(view, step)
        {
            self.fail(failure, step.now);
        }
        if self.leaving != Leaving::No {
            // A broker that cannot follow the metadata never sees its fencing there.
            let image = view.failure.is_none().then_some(view.image);
            let is_fenced = match &self.phase {
                Phase::Member(session) => session.is_fenced_on_request(self.broker, image),
                _ => true,
            };
            let has_peers =
                view.image.brokers().any(|one| one.id != self.broker && one.is_active());
            self.leaving.advance(is_fenced, has_peers, step);
        }
        if self.has_left() {
            return;
        }
        if matches!(self.phase, Phase::CatchingUp) && view.is_caught_up {
            self.choose_incarnation(view.image);
            self.phase = Phase::Registering;
        }
        self.follow_session(view, step);
        if self.store(step) && matches!(self.phase, Phase::Registering) {
            self.register(view, step);
        }
        self.watch_contact(step);
    }

    fn find_failure(&mut self, view: &View<'_>, step: &mut Step) -> Option<ClusterFailure> {
        let controller = view.controller.as_ref().unwrap_or(&self.settings.controllers[0]);
        if view.failure.is_some() {
            return view.failure.clone();
        } else if view.is_caught_up && view.image.has_acls() && !self.settings.has_authorizer {
            return Some(ClusterFailure::Acls(controller.clone()));
        }
        match (&mut self.phase, &self.link.error) {
            (Phase::Member(session), _) => {
                let limit_ms = self.settings.directory_failure_timeout_ms;
                // Before the first heartbeat no session protects the id, so the controller accepts
                // the delayed registration of an earlier run. That one stays fenced.
                let other = session.successor(self.broker, view.image);
                if other.is_some_and(|other| self.has_served || !other.is_fenced) {
                    return Some(ClusterFailure::TakenOver(self.broker, self.holder(view.image)));
                }
                let is_overdue = session.is_failure_overdue(view, limit_ms, step);
                return is_overdue.then_some(ClusterFailure::UnreportedFailure(limit_ms));
            }
            (Phase::Registering, Some((from, PeerFailure::Refused(error)))) => {
                if admission::is_final(*error) {
                    let own = self.directories.iter().zip(&self.setup.paths);
                    return Some(admission::explain(*error, from, view.image, self.broker, own));
                } else if *error == PeerError::DuplicateBrokerRegistration && self.has_registered {
                    return Some(ClusterFailure::TakenOver(self.broker, self.holder(view.image)));
                }
            }
            (Phase::CatchingUp, _) if view.is_caught_up => {
                return admission::unsupported_features(view.image, controller);
            }
            _ => {}
        }
        let timeout = step.now.plus_ms(self.settings.registration_timeout_ms);
        let is_late = !self.has_registered && step.is_due(*self.deadline.get_or_insert(timeout));
        is_late.then(|| self.explain_timeout(view.image))
    }

    fn explain_timeout(&self, image: &Image) -> ClusterFailure {
        match (self.file.failed, self.link.error.clone().map(|(_, error)| error)) {
            (Some((failure, _)), _) => {
                ClusterFailure::Unstored(self.setup.paths[0].clone(), failure)
            }
            (_, Some(PeerFailure::Refused(PeerError::DuplicateBrokerRegistration))) => {
                ClusterFailure::IdInUse(self.broker, self.holder(image))
            }
            (_, last) => ClusterFailure::NoController {
                controllers: self.settings.controllers.clone(),
                waited_ms: self.settings.registration_timeout_ms,
                last,
            },
        }
    }

    /// The address of the other process that has registered with this broker's id.
    fn holder(&self, image: &Image) -> Option<Address> {
        let other = image.broker(self.broker)?;
        let first = || other.endpoints.first().map(|(_, address)| address);
        let address = other.address(&self.settings.inter_broker_listener).or_else(first);
        address.filter(|_| other.incarnation != self.stored.incarnation).cloned()
    }

    fn choose_incarnation(&mut self, image: &Image) {
        // The previous run may have ended between its registration and the write of its epoch.
        match image.broker(self.broker) {
            Some(own) if own.incarnation == self.stored.incarnation => {
                self.stored.epoch = Some(own.epoch);
                self.has_previous_ended = self.stored.host.is_some();
            }
            // Another process has had the id since, with other directories.
            Some(other) => _ = self.stored.epoch.take_if(|epoch| *epoch < other.epoch),
            None => {}
        }
        if let Some(successor) = self.setup.successor {
            (self.stored.host, self.stored.incarnation) = successor;
        }
    }

    /// Writes the file if it is outdated. Returns whether it is up to date.
    fn store(&mut self, step: &mut Step) -> bool {
        let file = &mut self.file;
        let is_current = file.writing.is_none() && file.durable.as_ref() == Some(&self.stored);
        if !is_current && file.writing.is_none() && file.failed.is_none_or(|f| step.is_due(f.1)) {
            file.writing = Some(self.stored.clone());
            step.actions.push(Action::Store(self.stored.encode()));
        }
        is_current
    }

    /// Returns whether the file is up to date, or cannot be written. A run that leaves it as the
    /// previous run has written it makes the next start unclean.
    pub(super) fn store_before_stop(&mut self, step: &mut Step) -> bool {
        (self.file.failed.is_some() && self.file.writing.is_none()) || self.store(step)
    }

    pub(super) fn on_stored(&mut self, outcome: &Outcome, now: Instant) {
        let written = self.file.writing.take();
        (self.file.durable, self.file.failed) = match outcome {
            Outcome::Failed(failure) => (None, Some((*failure, now.plus_ms(SLOW_RETRY_MS)))),
            _ => (written, None),
        };
    }

    fn register(&mut self, view: &View<'_>, step: &mut Step) {
        let error = self.link.error.as_ref().map(|(_, error)| error);
        if error == Some(&PeerFailure::Refused(PeerError::DuplicateBrokerRegistration))
            && !std::mem::replace(&mut self.is_waiting_for_session, true)
        {
            step.notice(LifecycleNotice::SessionTaken(self.holder(view.image)));
        }
        let Some(controller) = self.free_link(view, step) else { return };
        // It asks for a short session. Apache's controllers would warn of it.
        let short =
            has_corelog_controllers(view.image).then_some((CORELOG_VERSION, CORELOG_LEVELS));
        let open =
            (short.is_some() && !self.settings.has_authorizer).then_some((NO_AUTHORIZER, 0..=1));
        let min_isr = (short.is_some() && !self.is_min_isr_set).then_some((DEFAULT_MIN_ISR, 0..=1));
        let autopilot = short.is_some().then_some((autopilot::settings::FEATURE, 0..=1));
        let own = [short, open, min_isr, autopilot].into_iter().flatten();
        let register = Register {
            registration: self.setup.registration.clone(),
            incarnation: self.stored.incarnation,
            features: cluster_features().chain(own).collect(),
            directories: self.directories.to_vec(),
            previous_epoch: self.stored.epoch.filter(|_| self.stored.state != RunState::Damaged),
            has_previous_ended: self.has_previous_ended,
        };
        self.link.in_flight = Some((controller.clone(), None));
        self.send(controller, PeerRequest::Register(Box::new(register)), step);
    }

    /// The active controller, if a request may be sent now.
    fn free_link(&self, view: &View<'_>, step: &mut Step) -> Option<Address> {
        let is_free = self.link.in_flight.is_none() && step.is_due(self.link.retry_at);
        view.controller.as_ref().filter(|_| is_free).cloned()
    }

    fn send(&self, controller: Address, request: PeerRequest, step: &mut Step) {
        // A controller that has vanished must leave time to find the next within one session.
        // Every attempt to register waits for a commit of its own, and has no session to lose.
        let Pace { session_ms, heartbeat_ms, .. } = match request {
            PeerRequest::Heartbeat(_) => self.pace,
            _ => self.settings.pace(&Image::default()),
        };
        let timeout_ms = heartbeat_ms.max(session_ms / 3);
        step.actions.push(Action::Send(controller, timeout_ms, request));
    }

    fn follow_session(&mut self, view: &View<'_>, step: &mut Step) {
        let controller = self.free_link(view, step);
        let Phase::Member(session) = &mut self.phase else { return };
        let is_leaving = self.leaving != Leaving::No;
        if session.is_gone(self.broker, view.image, self.pace.session_ms, step) {
            step.notice(LifecycleNotice::Unregistered);
            self.phase = Phase::Registering;
            if is_leaving {
                self.stop();
            }
            return;
        }
        let wants_fence = is_leaving || view.is_unfit;
        self.has_served |= session.follow(self.broker, view.image, wants_fence, step);
        let Some(controller) = controller else { return };
        let interval_ms = self.pace.heartbeat_ms;
        if let Some(heartbeat) = session.next_heartbeat(view, wants_fence, interval_ms, step) {
            self.link.in_flight = Some((controller.clone(), Some(heartbeat.clone())));
            self.send(controller, PeerRequest::Heartbeat(heartbeat), step);
        }
    }

    fn watch_contact(&mut self, step: &mut Step) {
        let timeout_ms = self.pace.session_ms;
        let contact = *self.link.contact.get_or_insert(step.now);
        if !self.link.is_lost && step.is_due(contact.plus_ms(timeout_ms)) {
            self.link.is_lost = true;
            let last = self.link.error.clone().map(|(_, error)| error);
            step.notice(LifecycleNotice::LostContact(timeout_ms, last));
        }
    }

    pub(super) fn on_response(
        &mut self,
        result: Result<PeerResponse, PeerFailure>,
        step: &mut Step,
    ) {
        let (controller, sent) = self.link.in_flight.take().expect("a request is in flight");
        let error = match (result, sent, &mut self.phase) {
            (Ok(PeerResponse::Register(epoch)), None, _) => {
                self.on_registered(epoch, step);
                None
            }
            (Ok(PeerResponse::Heartbeat(reply)), Some(sent), phase) => {
                if let Phase::Member(session) = phase {
                    session.on_reply(sent, reply);
                }
                None
            }
            (Ok(_), ..) => Some(PeerFailure::Incompatible("a response to another request".into())),
            // It says nothing about the registration that follows a session.
            (Err(_), Some(_), Phase::Registering) => return,
            (Err(error), _, phase) => {
                if let Phase::Member(session) = phase {
                    session.on_error(&error, step.now);
                }
                Some(error)
            }
        };
        let is_active = match &error {
            Some(PeerFailure::Refused(error)) => *error != PeerError::NotController,
            other => other.is_none(),
        };
        if !is_active {
            step.actions.push(Action::Suspect(controller.clone()));
        } else {
            self.link.contact = Some(step.now);
            if std::mem::take(&mut self.link.is_lost) {
                step.notice(LifecycleNotice::RegainedContact);
            }
        }
        if error.is_some() {
            self.link.retry_at = step.now.plus_ms(if is_active { SLOW_RETRY_MS } else { RETRY_MS });
        }
        self.link.error = error.map(|error| (controller, error));
    }

    fn on_registered(&mut self, epoch: BrokerEpoch, step: &mut Step) {
        let how = match self.stored.epoch.replace(epoch) {
            Some(previous) if previous == epoch => Return::Resumed,
            Some(_) if !self.has_registered => Return::Clean,
            _ => Return::Unclean,
        };
        step.notice(LifecycleNotice::Registered(epoch, how));
        self.has_registered = true;
        self.phase = Phase::Member(Box::new(Session::new(epoch)));
    }
}
