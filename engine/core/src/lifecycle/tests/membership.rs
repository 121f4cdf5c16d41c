//! Registration, heartbeats and the handover.

use std::sync::Arc;

use super::controller::{
    Controller, DIRECTORY, INCARNATION, ME, SESSION_MS, address, first_start, settings,
};
use crate::id::{BrokerEpoch, Instant, Offset};
use crate::io::event::{Failure, Outcome};
use crate::io::lifecycle::{ClusterFailure, MembershipSetup, UnsupportedFeature};
use crate::io::message::Message;
use crate::io::notice::lifecycle::{LifecycleNotice, Return};
use crate::io::peer::{PeerError, PeerFailure, PeerRequest};
use crate::lifecycle::leaving::LINGER_MS;
use crate::lifecycle::membership::{Membership, View};
use crate::lifecycle::{Action, Step};
use crate::metadata::Image;
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::metadata::registration::{RunState, StoredRegistration};
use crate::settings::cluster::{CORELOG_VERSION, ClusterSettings};

/// The machine, its controller and its file. Requests and writes take no time.
struct Run {
    machine: Membership,
    controller: Controller,
    now: Instant,
    /// The applied metadata, if they no longer follow the controller's.
    frozen: Option<Arc<Image>>,
    is_unfit: bool,
    failed: Vec<DirectoryId>,
    disk: Outcome,
    file: Option<StoredRegistration>,
    announced: Vec<BrokerEpoch>,
    suspicions: usize,
    notices: Vec<LifecycleNotice>,
}

impl Run {
    fn new(controller: Controller, setup: MembershipSetup, settings: ClusterSettings) -> Run {
        Run {
            machine: Membership::new(ME, &settings.into(), &setup.into(), [DIRECTORY].into(), true),
            controller,
            now: Instant(0),
            frozen: None,
            is_unfit: false,
            failed: Vec::new(),
            disk: Outcome::Done,
            file: None,
            announced: Vec::new(),
            suspicions: 0,
            notices: Vec::new(),
        }
    }

    fn serving(settings: ClusterSettings) -> Run {
        let mut run = Run::new(Controller::new(), first_start(), settings);
        run.pass(100);
        assert!(run.machine.has_served() && !run.controller.own().is_fenced);
        run.notices.clear();
        run
    }

    /// The next process, with the file as `change` leaves it.
    fn restart(self, change: fn(&mut MembershipSetup)) -> Run {
        let mut setup = MembershipSetup { stored: self.file.expect("a file"), ..first_start() };
        setup.successor = Some((Some(1), [8; 16]));
        change(&mut setup);
        Run { now: self.now, ..Run::new(self.controller, setup, settings()) }
    }

    /// Steps only after an event or at the machine's deadline. Returns early if it has left.
    fn pass(&mut self, ms: u64) {
        let until = self.now.plus_ms(ms);
        while !self.machine.has_left() {
            self.controller.expire(self.now);
            let image = self.frozen.clone().unwrap_or_else(|| self.controller.image.clone());
            let view = View {
                has_report: false,
                image: &image,
                offset: Offset(image.version() as i64 - 1),
                is_caught_up: image.version() > 0,
                controller: Some(address("controller")),
                failure: None,
                is_unfit: self.is_unfit,
                is_placed: self.machine.is_announced(),
                log_ends: &[],
                failed: &self.failed,
                cordoned: &[],
            };
            let mut step = Step::at(self.now);
            self.machine.advance(&view, &mut step);
            if step.actions.is_empty() && !self.machine.has_left() {
                let wake = step.wake.expect("a deadline");
                assert!(wake > self.now, "a deadline in the past");
                self.now = wake.min(until);
                if wake > until {
                    return;
                }
            }
            while !step.actions.is_empty() {
                self.perform(step.actions.remove(0), &mut step);
            }
        }
    }

    fn perform(&mut self, action: Action, step: &mut Step) {
        match action {
            Action::Store(text) => {
                if matches!(self.disk, Outcome::Done) {
                    self.file = StoredRegistration::decode(text.as_bytes());
                }
                self.machine.on_stored(&self.disk, self.now);
            }
            Action::Send(_, _, request) => {
                if let PeerRequest::Register(register) = &request {
                    let stored = self.file.as_ref().map(|file| file.incarnation);
                    assert_eq!(stored, Some(register.incarnation), "it is stored first");
                }
                self.machine.on_response(self.controller.answer(request, self.now), step);
            }
            Action::Suspect(_) => self.suspicions += 1,
            Action::Broadcast(Message::Registered(epoch)) => {
                assert!(self.controller.own().is_fenced, "the shards get the epoch while unfenced");
                self.announced.push(epoch);
            }
            Action::Broadcast(_) => assert!(!self.controller.own().is_fenced),
            Action::Notice(notice) => self.notices.push(notice),
            other => panic!("{other:?}"),
        }
    }

    /// Milliseconds until the machine has left.
    fn time_to_leave(&mut self) -> u64 {
        let start = self.now;
        self.pass(100_000);
        assert!(self.machine.has_left());
        self.now.ms_since(start)
    }
}

#[test]
fn a_first_start_registers_honest_features_and_heartbeats_at_its_interval() {
    let mut run = Run::serving(settings());
    let epoch = run.controller.own().epoch;
    assert_eq!((&run.announced[..], run.file.as_ref().unwrap().epoch), (&[epoch][..], Some(epoch)));
    let [register] = &run.controller.registrations[..] else { panic!("one registration") };
    assert_eq!((register.previous_epoch, &register.directories[..]), (None, &[DIRECTORY][..]));
    for feature in [("share.version", 0..=2), ("streams.version", 0..=1)] {
        assert!(register.features.contains(&feature), "{feature:?}");
    }
    run.controller.heartbeats.clear();
    run.pass(20_000);
    assert_eq!((run.controller.heartbeats.len(), &run.notices[..]), (10, &[][..]));
}

#[test]
fn a_restart_gets_a_new_epoch_and_claims_only_what_it_can_prove() {
    type Change = fn(&mut MembershipSetup);
    // The last column is whether the previous process has provably ended.
    let rows: [(&str, Change, Return, bool); 5] = [
        ("kill -9", |_| {}, Return::Clean, true),
        ("crash before the epoch is stored", |it| it.stored.epoch = None, Return::Clean, true),
        ("reboot, or a clone", |it| it.stored.host = None, Return::Clean, false),
        ("a clone's second start", |it| it.stored.incarnation = [7; 16], Return::Clean, false),
        (
            "damage",
            |it| (it.stored.epoch, it.stored.incarnation) = (None, [8; 16]),
            Return::Unclean,
            false,
        ),
    ];
    for (name, change, how, has_ended) in rows {
        let before = Run::serving(settings());
        let old = before.controller.own().epoch;
        let mut run = before.restart(change);
        run.pass(100);
        assert!(!run.machine.has_served(), "{name}");
        run.pass(SESSION_MS + 1_000);
        let new = run.controller.own().epoch;
        assert!(run.machine.has_served() && new > old, "{name}");
        let last = run.controller.registrations.last().unwrap();
        let claim = (last.previous_epoch, last.has_previous_ended);
        assert_eq!(claim, ((how == Return::Clean).then_some(old), has_ended), "{name}");
        assert_eq!(run.notices.last(), Some(&LifecycleNotice::Registered(new, how)), "{name}");
        assert_eq!((run.announced, run.file.unwrap().epoch), (vec![new], Some(new)), "{name}");
    }
}

#[test]
fn a_broker_whose_id_another_process_has_had_meanwhile_claims_nothing() {
    let mut run = Run::serving(settings()).restart(|_| {});
    run.controller.admit(ME, [4; 16], &[DirectoryId([5; 16])]);
    run.pass(SESSION_MS + 1_000);
    let registered = LifecycleNotice::Registered(run.controller.own().epoch, Return::Unclean);
    assert!(run.machine.has_served() && run.notices.contains(&registered));
    assert!(run.controller.registrations.iter().all(|one| one.previous_epoch.is_none()));
}

#[test]
fn a_restarted_broker_stays_fenced_until_it_has_applied_its_registration() {
    let mut run = Run::serving(settings()).restart(|_| {});
    run.frozen = Some(run.controller.image.clone());
    run.pass(30_000);
    assert!(run.controller.own().is_fenced && run.announced.is_empty());
    run.frozen = None;
    run.pass(100);
    assert!(run.machine.has_served());
}

#[test]
fn a_start_that_cannot_succeed_ends_with_its_reason() {
    let (at, timeout) = (|| address("controller"), settings().registration_timeout_ms);
    let silent =
        |last| ClusterFailure::NoController { controllers: vec![at()], waited_ms: timeout, last };
    let share = UnsupportedFeature { name: "share.version".to_owned(), level: 3, supported: 0..=2 };
    fn refuse(run: &mut Run, error: PeerError) {
        run.controller.error = Some(PeerFailure::Refused(error));
    }
    type Cause = fn(&mut Run);
    let rows: [(Cause, ClusterFailure, u64); 9] = [
        (|it| it.frozen = Some(Arc::default()), silent(None), timeout),
        (
            |it| it.controller.error = Some(PeerFailure::TimedOut),
            silent(Some(PeerFailure::TimedOut)),
            timeout,
        ),
        (
            |it| it.controller.set_feature("share.version", 3),
            ClusterFailure::Features(at(), vec![share]),
            0,
        ),
        (|it| it.controller.add_acl(), ClusterFailure::Acls(at()), 0),
        (|it| refuse(it, PeerError::InconsistentClusterId), ClusterFailure::WrongCluster(at()), 0),
        (
            |it| refuse(it, PeerError::UnsupportedVersion),
            ClusterFailure::Refused(at(), PeerError::UnsupportedVersion),
            0,
        ),
        (
            |it| it.controller.admit(BrokerId(4), [4; 16], &[DIRECTORY]),
            ClusterFailure::DirectoryInUse { path: "/a".to_owned(), broker: BrokerId(4) },
            0,
        ),
        (
            |it| {
                it.controller.admit(ME, [4; 16], &[DIRECTORY]);
                it.controller.session = Some(Instant(u64::MAX));
            },
            ClusterFailure::IdInUse(ME, Some(address("broker"))),
            timeout,
        ),
        (
            |it| it.disk = Outcome::Failed(Failure::Full),
            ClusterFailure::Unstored("/a".to_owned(), Failure::Full),
            timeout,
        ),
    ];
    for (cause, failure, ms) in rows {
        let mut run = Run::new(Controller::new(), first_start(), settings());
        cause(&mut run);
        assert_eq!((run.time_to_leave(), run.machine.failure()), (ms, Some(&failure)));
        assert!(run.controller.image.broker(ME).is_none_or(|own| own.incarnation != INCARNATION));
    }
}

#[test]
fn a_running_broker_leaves_for_acls_a_takeover_and_an_unreported_failure() {
    let taken = |address| ClusterFailure::TakenOver(ME, address);
    type Cause = fn(&mut Run);
    let take_over: Cause = |it| it.controller.admit(ME, [4; 16], &[DIRECTORY]);
    let blind: Cause = |it| it.frozen = Some(it.controller.image.clone());
    let live: Cause = |it| it.controller.session = Some(Instant(u64::MAX));
    let cut_off: Cause = |it| it.controller.error = Some(PeerFailure::TimedOut);
    // The causes, the failure, and whether the broker hands over first.
    let rows: [(&[Cause], ClusterFailure, bool); 4] = [
        (&[|it| it.controller.add_acl()], ClusterFailure::Acls(address("controller")), true),
        (&[take_over], taken(Some(address("broker"))), false),
        (&[blind, take_over, live], taken(None), false),
        (
            &[cut_off, |it| it.failed.push(DIRECTORY)],
            ClusterFailure::UnreportedFailure(30_000),
            false,
        ),
    ];
    for (causes, failure, hands_over) in rows {
        let mut run = Run::serving(settings());
        causes.iter().for_each(|cause| cause(&mut run));
        run.time_to_leave();
        assert_eq!(run.machine.failure(), Some(&failure));
        assert_eq!(run.notices.contains(&LifecycleNotice::HandedOver), hands_over, "{failure}");
    }
}

#[test]
fn a_starting_broker_takes_its_id_back_only_from_a_fenced_registration_without_a_session() {
    // Whether the broker has served, whether the other registration is fenced and has a session,
    // and whether the broker registers again.
    let rows = [
        ("an earlier run's", false, true, false, true),
        ("a process that starts", false, true, true, false),
        ("a process that has served", false, false, false, false),
        ("after serving", true, true, false, false),
    ];
    for (name, has_served, is_fenced, has_session, returns) in rows {
        let mut run = Run::new(Controller::new(), first_start(), settings());
        run.frozen = (!has_served).then(|| run.controller.image.clone());
        run.pass(100);
        assert_eq!(run.machine.has_served(), has_served, "{name}");
        run.controller.admit(ME, [4; 16], &[DIRECTORY]);
        run.controller.set_fenced(is_fenced);
        (run.controller.session, run.frozen) = (has_session.then_some(Instant(u64::MAX)), None);
        run.pass(1_000);
        let taken = ClusterFailure::TakenOver(ME, Some(address("broker")));
        assert_eq!(run.machine.failure(), (!returns).then_some(&taken), "{name}");
        let own = run.controller.own();
        assert_eq!(own.incarnation == INCARNATION && !own.is_fenced, returns, "{name}");
    }
}

#[test]
fn an_unregistered_broker_registers_again_and_announces_its_new_epoch() {
    let mut run = Run::serving(settings());
    let old = run.controller.own().epoch;
    run.controller.unregister();
    run.pass(100);
    let own = run.controller.own();
    assert!(own.epoch > old && !own.is_fenced);
    assert_eq!(run.announced, [old, own.epoch]);
    assert_eq!(run.file.unwrap().epoch, Some(own.epoch));
}

#[test]
fn a_broker_outlasts_its_controller_and_returns_in_the_same_epoch() {
    use LifecycleNotice::{Fenced, LostContact, RegainedContact, Unfenced};
    let errors = [
        PeerFailure::TimedOut,
        PeerFailure::Unreachable("refused".into()),
        PeerFailure::Refused(PeerError::NotController),
    ];
    for error in errors {
        let mut run = Run::serving(settings());
        run.controller.error = Some(error.clone());
        run.pass(2 * settings().registration_timeout_ms);
        assert!(run.suspicions > 0 && run.controller.own().is_fenced, "{error}");
        run.controller.error = None;
        run.pass(200);
        let lost = LostContact(SESSION_MS, Some(error));
        assert_eq!(run.notices, [Fenced, lost, RegainedContact, Unfenced]);
        assert_eq!((run.announced.len(), run.machine.failure()), (1, None));
    }
}

#[test]
fn a_change_of_health_is_reported_at_once_and_damage_is_stored() {
    let mut run = Run::serving(settings());
    for is_unfit in [true, false] {
        run.is_unfit = is_unfit;
        run.pass(0);
        assert_eq!(run.controller.own().is_fenced, is_unfit);
    }
    run.failed.push(DIRECTORY);
    run.machine.note_damage();
    run.pass(0);
    assert_eq!(run.controller.heartbeats.last().unwrap().offline_directories, [DIRECTORY]);
    assert_eq!(run.file.as_ref().unwrap().state, RunState::Damaged);
    run.pass(60_000);
    assert_eq!(run.machine.failure(), None);
}

#[test]
fn a_stop_hands_over_lingers_and_is_bounded() {
    type Cause = fn(&mut Run);
    let rest = SESSION_MS - 100;
    // Whether controlled shutdown is on, the time that the stop takes, and whether it fences.
    let rows: [(&str, bool, Cause, u64, bool); 5] = [
        ("usual", true, |_| {}, LINGER_MS, true),
        ("disabled", false, |_| {}, 0, false),
        ("lagging metadata", true, |it| it.frozen = Some(it.controller.image.clone()), rest, true),
        ("no controller", true, |it| it.controller.error = Some(PeerFailure::TimedOut), rest, true),
        (
            "no controller for long",
            true,
            |it| {
                it.controller.error = Some(PeerFailure::TimedOut);
                it.pass(2 * SESSION_MS);
            },
            0,
            true,
        ),
    ];
    for (name, has_controlled_shutdown, cause, ms, is_fenced) in rows {
        let mut run = Run::serving(ClusterSettings { has_controlled_shutdown, ..settings() });
        cause(&mut run);
        run.machine.leave(run.now);
        assert_eq!(
            (run.time_to_leave(), run.controller.own().is_fenced),
            (ms, is_fenced),
            "{name}"
        );
        assert_eq!(run.notices.contains(&LifecycleNotice::HandedOver), name == "usual", "{name}");
    }
    let mut waiting = Run::new(Controller::default(), first_start(), settings());
    waiting.pass(1_000);
    waiting.machine.leave(waiting.now);
    assert_eq!((waiting.time_to_leave(), waiting.machine.failure()), (0, None));
}

#[test]
fn the_kind_of_the_controllers_sets_the_pace() {
    // The controller's feature; the configured interval and session; then the heartbeats in 10 s,
    // and the longest wait for the handover without a controller.
    for (feature, (interval, session), heartbeats, handover_ms) in [
        ("kraft.version", (2_000, None), 5, 9_000),
        (CORELOG_VERSION, (2_000, None), 20, 3_000),
        (CORELOG_VERSION, (2_000, Some(9_000)), 20, 9_000),
        (CORELOG_VERSION, (5_000, Some(18_000)), 20, 18_000),
        (CORELOG_VERSION, (250, Some(1_000)), 40, 1_000),
    ] {
        let mut controller = Controller::new();
        controller.register_controller(feature);
        let settings = ClusterSettings {
            heartbeat_interval_ms: interval,
            session_timeout_ms: session.unwrap_or(SESSION_MS),
            is_session_set: session.is_some(),
            ..settings()
        };
        let mut run = Run::new(controller, first_start(), settings);
        run.pass(100);
        let features = &run.controller.registrations[0].features;
        let is_short = features.contains(&(CORELOG_VERSION, 0..=7));
        run.controller.heartbeats.clear();
        run.pass(10_000);
        let found = (is_short, run.controller.heartbeats.len());
        assert_eq!(found, (feature == CORELOG_VERSION, heartbeats), "{feature} {interval}");
        run.controller.error = Some(PeerFailure::TimedOut);
        run.machine.leave(run.now);
        assert!(run.time_to_leave().abs_diff(handover_ms) <= 100, "{feature} {session:?}");
    }
}

#[test]
fn a_broker_with_an_authorizer_stays_when_an_acl_is_created() {
    let mut run = Run::serving(ClusterSettings { has_authorizer: true, ..settings() });
    run.controller.add_acl();
    run.pass(10_000);
    assert_eq!(run.machine.failure(), None);
}
