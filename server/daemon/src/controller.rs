//! The controller of this process: its start, its waits and its stop.

use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use bytes::Bytes;
use corelog_config::broker::Config;
use corelog_config::controller::ControllerConfig;
use corelog_config::shell;
use corelog_core::id::{self, Timestamp};
use corelog_core::metadata::command::Command;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::quorum::admin::{needed_level, raises_level};
use corelog_core::quorum::io::ConnectionId;
use corelog_core::quorum::request::{ControllerStatus, Request, Response};
use corelog_core::settings::controller::ControllerSettings;
use corelog_drive::{Formatted, Settings, Stop};
use corelog_kafka::ImageCredentials;
use corelog_kafka::controller::{Committed, ControllerService, Pending, Quorum};
use corelog_metrics::monitor::Monitor;
use corelog_quorum::host::{
    self, Boxed, Front, Listeners, Metadata, Peer, QuorumError, Security, Survivor,
};
use corelog_quorum::{Handle, Options, Running, Service};
use corelog_security::clock::now_ms;
use corelog_security::endpoint::NodeSecurity;
use corelog_security::sasl::Credentials;
use corelog_security::sasl::scram::random_salt;

use crate::ownership::{AS_SINGLE_NODE, Home};
use crate::probe::{is_storable, retry_pause};
use crate::refusal::Refusal;
use crate::run_settings;
use crate::voter_features::VoterSurvey;

/// Stands for this process in its own requests. The listener counts its connections from 0.
const LOCAL: ConnectionId = ConnectionId(u64::MAX);
/// The time after which a start says that it waits for its quorum.
const QUIET: Duration = Duration::from_secs(2);

impl From<QuorumError> for Refusal {
    fn from(error: QuorumError) -> Refusal {
        Refusal::new(error.fault, error.remedy)
    }
}

/// The settings of the quorum's library. `config` is a controller's.
pub(crate) fn options(config: &Config, meta: Option<&Formatted>) -> Options {
    let (cluster, own) = config.cluster.as_ref().zip(config.controller.as_ref()).expect("a voter");
    let endpoints = own.listeners.iter().map(|one| (one.name[..].into(), one.advertised.clone()));
    let cluster_id = meta.map(|meta| &meta.cluster_id).or(config.cluster_id.as_ref());
    let protocols = config.security.controller_listeners.iter().map(|one| one.protocol as i16);
    let security_protocols = protocols.collect();
    Options {
        node: BrokerId(config.node_id),
        endpoints: endpoints.collect(),
        cluster_id: cluster_id.map(|id| id[..].into()),
        data_directory: meta.map(|meta| DirectoryId(meta.id)),
        voters: cluster.voters.clone(),
        bootstrap: own.bootstrap.clone(),
        election_timeout_ms: own.election_timeout_ms,
        restart_wait_ms: own.restart_wait_ms,
        auto_join: own.auto_join,
        controller: ControllerSettings { security_protocols, ..own.settings.clone() },
    }
}

/// The time of day.
pub(crate) fn now() -> Timestamp {
    Timestamp(now_ms())
}

/// A running controller.
pub(crate) struct Controller {
    running: Running,
    failure: Arc<OnceLock<QuorumError>>,
    home: Home,
    /// Whether its quorum directory had joined no quorum before this start.
    is_new: bool,
}

impl Controller {
    /// Its threads may run on every core of the process, as the calling thread does.
    pub(crate) fn start(
        config: &Arc<Config>,
        own: &ControllerConfig,
        home: Home,
        monitor: &Monitor,
        security: &NodeSecurity,
        stop: Stop,
    ) -> Result<Controller, Vec<Refusal>> {
        let (path, mut options) = (home.quorum(), options(config, home.meta.as_ref()));
        options.controller.bootstrap = crate::bootstrap::read(config)?;
        options.controller.decoy_key = Some(random_salt().into());
        options.controller.own_credential = own_credential(security);
        let listeners = Listeners {
            addresses: run_settings::bound(config, &own.listeners)?,
            max_frame_bytes: config.connections.request_max_bytes as usize,
            security: security_of(config, security),
        };
        let has_joined = || host::is_formatted(&path) && Survivor::read(&path).is_ok();
        let is_new = home.meta.is_none() && !has_joined();
        let remedy = wait_remedy(&options, &home, is_new);
        let failure = Arc::new(OnceLock::new());
        let (failed, main, has_broker) = (failure.clone(), thread::current(), own.has_broker);
        let on_failure = move |error: QuorumError| {
            let error: &QuorumError = failed.get_or_init(|| error);
            if error.is_copy {
                // A clone's broker would take the node id at the original's next restart, and an
                // old copy's would take records that the cluster never gets.
                stop.request();
            } else if has_broker {
                tracing::error!("the controller has stopped, and the broker goes on: {error}");
            }
            main.unpark();
        };
        let survey =
            VoterSurvey::new(options.endpoints[0].0.clone(), security.to_controllers.clone());
        let service = |handle| service(config.clone(), own, handle, survey);
        let running = corelog_quorum::start(
            &path,
            options,
            listeners,
            Box::new(service),
            Box::new(on_failure),
        );
        let running = running.map_err(Refusal::from)?;
        let (handle, watched) = (running.handle(), running.handle());
        monitor.set_controller(Arc::new(move || Box::pin(status(handle.clone()))));
        monitor.set_has_caught_up(Box::new(move || watched.metadata().is_loaded));
        let (handle, watched) = (running.handle(), running.handle());
        monitor.set_awaits_vote(Box::new(move || watched.awaits_vote()));
        explain_scram(security, running.handle());
        thread::spawn(move || {
            thread::sleep(QUIET);
            if block_on(status(handle)).is_some_and(|status| status.leader.voter.is_none()) {
                let fact = "waiting for a leader of the quorum, without a time limit";
                tracing::warn!("{}", Refusal::new(fact, remedy));
            }
        });
        Ok(Controller { running, failure, home, is_new })
    }

    pub(crate) fn home(&self) -> &Home {
        &self.home
    }

    /// Gives `settings` the cluster's id. Returns `false` if a stop is requested first.
    ///
    /// Unless its broker has data to recover meanwhile, the node first waits for a leader: the
    /// preallocation of new journals would delay the syncs of the first election.
    pub(crate) fn identify(&self, settings: &mut Settings, stop: &Stop) -> Result<bool, Refusal> {
        let has_started = self.home.meta.as_ref().is_some_and(|meta| meta.has_started);
        if stop.is_requested() || !(has_started || self.wait_for_leader(stop)?) {
            return Ok(false);
        }
        if let Some(meta) = &self.home.meta {
            settings.cluster_id = Some(meta.cluster_id.clone());
            return Ok(true);
        }
        let handle = self.running.handle();
        let Some(id) = self.wait(stop, || handle.cluster_id())? else { return Ok(false) };
        let id = id.to_string();
        if !is_storable(&id) || settings.cluster_id.as_ref().is_some_and(|own| *own != id) {
            return Err(Refusal::new(
                format!("the quorum has the cluster id {id:?}, which this node cannot take"),
                "correct the controllers' addresses, or remove `cluster.id`",
            ));
        }
        settings.cluster_id = Some(id);
        // A broker that has lost its files must not return under its former directory id.
        self.home.plan_format(settings, self.is_new.then(|| self.running.id().directory.0));
        Ok(true)
    }

    /// Returns `false` if a stop is requested first.
    pub(crate) fn wait_for_leader(&self, stop: &Stop) -> Result<bool, Refusal> {
        let leader = || block_on(status(self.running.handle()))?.leader.voter;
        Ok(self.wait(stop, leader)?.is_some())
    }

    fn wait<T>(&self, stop: &Stop, find: impl Fn() -> Option<T>) -> Result<Option<T>, Refusal> {
        let started = Instant::now();
        while !stop.is_requested() {
            self.check()?;
            if let Some(found) = find() {
                return Ok(Some(found));
            }
            thread::park_timeout(retry_pause(started.elapsed()));
        }
        Ok(None)
    }

    /// Blocks the thread that has started it until a signal or a failure wakes that.
    pub(crate) fn wait_for_stop(&self, stop: &Stop) -> Result<(), Refusal> {
        while !stop.is_requested() {
            self.check()?;
            thread::park();
        }
        Ok(())
    }

    fn check(&self) -> Result<(), Refusal> {
        self.failure.get().cloned().map_or(Ok(()), |error| Err(error.into()))
    }

    /// Fails if the node has stopped because it is a copy.
    pub(crate) fn stop(self) -> Result<(), Refusal> {
        self.running.stop();
        let copy = self.failure.get().filter(|error| error.is_copy);
        copy.map_or(Ok(()), |error| Err(error.clone().into()))
    }
}

/// The SCRAM user and mechanism with which this node logs in to the controllers.
fn own_credential(security: &NodeSecurity) -> Option<(String, i8)> {
    let (user, mechanism) = security.to_controllers.sasl.as_ref()?.scram_user()?;
    Some((user.to_owned(), mechanism as i8))
}

/// Without the metadata, a controller checks the other voters' SCRAM logins against the users of
/// `corelog format`. A replaced disk has none, and an old one may have a former password.
fn explain_scram(security: &NodeSecurity, handle: Handle) {
    let mechanism = security.to_controllers.sasl.as_ref().map(|sasl| sasl.mechanism());
    let Some(name) = mechanism.filter(|it| it.scram().is_some()).map(|it| it.name()) else {
        return;
    };
    let (delay, fact) = match handle.metadata().image.scram_credential_count() {
        0 => (Duration::ZERO, "this controller has no SCRAM user, so no voter can log in to it"),
        _ => (5 * QUIET, "this controller has no metadata yet; its SCRAM users may be outdated"),
    };
    thread::spawn(move || {
        thread::sleep(delay);
        let is_empty = block_on(status(handle.clone())).is_some_and(|it| it.voters.is_empty());
        if is_empty && handle.awaits_vote() {
            let id = handle.cluster_id().unwrap_or_else(|| "ID".into());
            let id = shell::flag("cluster-id", &id);
            let remedy = format!(
                "stop this node, write {name}=[name=USER,password=PASSWORD] with the controllers' \
                 user to a file USERS, run `corelog format --config FILE {id} \
                 --ignore-formatted --no-initial-controllers --add-scram @USERS`, and start the \
                 node again. The cluster id is in meta.properties of the other nodes"
            );
            tracing::warn!("{}", Refusal::new(fact, remedy));
        }
    });
}

fn security_of(config: &Config, loaded: &NodeSecurity) -> Security {
    let settings = &config.security;
    Security {
        listeners: loaded.controller_listeners.clone(),
        client: loaded.to_controllers.clone(),
        has_authorizer: settings.authorizer.is_some(),
        nodes: settings.nodes.clone(),
        authentication_timeout: Duration::from_millis(settings.authentication_timeout_ms),
        failure_delay: Duration::from_millis(settings.failed_authentication_delay_ms),
        max_unauthenticated_bytes: settings.max_unauthenticated_bytes as usize,
    }
}

fn wait_remedy(options: &Options, home: &Home, is_new: bool) -> String {
    let start = match is_new && options.voters.is_empty() {
        true => format!(
            "start the controllers of controller.quorum.bootstrap.servers; to found a cluster \
             here instead, stop this node, remove {} and run `corelog format --standalone`",
            home.quorum().display()
        ),
        false => "start a majority of the voters, or all of them for a new cluster".to_owned(),
    };
    match is_new {
        true => format!("{start}; {AS_SINGLE_NODE}, and remove {}", home.quorum().display()),
        false => start,
    }
}

/// `None` if the controller has stopped.
async fn status(handle: Handle) -> Option<ControllerStatus> {
    match handle.call(LOCAL, Request::Status).await.ok()? {
        Response::Status(status) => Some(*status),
        other => unreachable!("a request for the status has the response {other:?}"),
    }
}

fn service(
    config: Arc<Config>,
    own: &ControllerConfig,
    handle: Handle,
    survey: VoterSurvey,
) -> Service {
    let names = own.listeners.iter().map(|one| one.name[..].into()).collect();
    let quorum = Arc::new(LocalQuorum { handle: handle.clone(), started: Instant::now(), survey });
    Arc::new(KafkaFront { service: ControllerService::new(config, names, quorum), handle })
}

struct KafkaFront {
    service: ControllerService,
    handle: Handle,
}

impl Front for KafkaFront {
    fn respond(
        self: Arc<Self>,
        peer: Peer,
        frame: Bytes,
        closed: Boxed<()>,
    ) -> Boxed<Result<Bytes, String>> {
        let Peer { connection, address, listener, principal } = peer;
        Box::pin(async move {
            self.service.respond(connection, (address, principal), listener, frame, closed).await
        })
    }

    fn authorize_voter(&self, peer: &Peer) -> Result<(), String> {
        self.service.authorize_voter(peer.address, &peer.principal)
    }

    fn authorize_node(&self, peer: &Peer, node: BrokerId) -> Result<(), String> {
        self.service.authorize_node(peer.address, &peer.principal, node.0)
    }

    fn credentials(&self) -> Box<dyn Credentials> {
        Box::new(ImageCredentials(self.handle.metadata().image))
    }
}

struct LocalQuorum {
    handle: Handle,
    started: Instant,
    survey: VoterSurvey,
}

impl Quorum for LocalQuorum {
    fn call(&self, connection: ConnectionId, request: Request) -> Pending {
        let is_update = |command: &Command| matches!(command, Command::UpdateFeatures(..));
        let (request, author) = request.split();
        let command = match request {
            Request::Admin(command) if is_update(&command) || needed_level(&command) > 0 => command,
            other => return self.handle.call(connection, other.by(author)),
        };
        let (handle, survey) = (self.handle.clone(), self.survey.clone());
        Box::pin(async move {
            // The survey waits for a voter that is down, so routine commands go without it.
            let reports = match status(handle.clone()).await {
                Some(status) if is_update(&command) || raises_level(&status.image, &command) => {
                    survey.run(&status, &handle.controllers().await).await
                }
                _ => Vec::new(),
            };
            handle.call(connection, Request::AdminWithFeatures(command, reports).by(author)).await
        })
    }

    fn disconnected(&self, connection: ConnectionId) {
        self.handle.disconnected(connection);
    }

    fn note_follower(&self, broker: BrokerId) {
        self.handle.note_follower(broker);
    }

    fn cluster_id(&self) -> Option<Arc<str>> {
        self.handle.cluster_id()
    }

    fn initial_voters(&self) -> &[(BrokerId, Address)] {
        self.handle.initial_voters()
    }

    fn committed(&self) -> Committed {
        let Metadata { image, is_loaded } = self.handle.metadata();
        Committed { image, is_loaded }
    }

    fn wall(&self) -> Timestamp {
        now()
    }

    fn random(&self) -> [u8; 16] {
        self.handle.random()
    }

    fn now(&self) -> id::Instant {
        id::Instant(u64::try_from(self.started.elapsed().as_micros()).unwrap_or(u64::MAX))
    }

    fn sleep(&self, ms: u64) -> Boxed<()> {
        host::sleep(Duration::from_millis(ms))
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let (mut future, mut context) = (pin!(future), Context::from_waker(&waker));
    loop {
        match future.as_mut().poll(&mut context) {
            Poll::Ready(output) => return output,
            Poll::Pending => thread::park(),
        }
    }
}
