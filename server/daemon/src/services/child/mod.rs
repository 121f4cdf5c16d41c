//! A child process. Its standard input is the control socket, and it ends when that closes.

mod connector;
mod dialer;
mod directory;
mod link;
mod mirrors;
mod process;
mod registry;
mod rights;
mod routers;
mod scheduler;
mod worker;

use std::error::Error;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use corelog_config::loggers::Logger;
use corelog_config::services::CONSOLE;
use corelog_console::Commands;
use corelog_http_listener::{
    Admission, COMPUTE_STACK_BYTES, Listener, LoginBy, Logins, OriginPolicy, Stage, Workers,
    compute_threads, keep_compute_threads, set_budget,
};
use corelog_security::tls::{Reloadable, Stores, TlsServer};
use tokio::runtime;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::channel::Channel;
use super::messages::{EncodedStores, ListenerSetup, Setup, ToBroker, ToChild, ToWorker};
use crate::logging;
use connector::NodeConnector;
use dialer::NodeDialers;
use directory::Directory;
use link::{BrokerLogins, Link};
pub use mirrors::run as run_mirrors;
use routers::{ConsoleParts, Routers};
pub use scheduler::run as run_scheduler;

/// The time between two signs of life.
const HEARTBEAT: Duration = Duration::from_secs(2);

/// At a stop: the time for requests in progress, and then for consumer instances to leave.
const FINISH_TIME: Duration = Duration::from_secs(4);
const LEAVE_TIME: Duration = Duration::from_secs(3);

/// Bytes of `services.memory.bytes` for each connection of a listener.
const CONNECTION_BYTES: u64 = 512 << 10;

/// The part of `services.memory.bytes` for the bodies of one user's requests and responses.
const BODIES_DIVISOR: u64 = 4;

type Failure = Box<dyn Error>;

/// The users of the stores in a `Live` message, in its order.
type TlsUsers = Vec<Option<Arc<dyn Reloadable>>>;

/// Runs the services for the broker that has started this process. The console runs `commands`.
#[must_use]
pub fn run(commands: Arc<dyn Commands>) -> ExitCode {
    run_to_end(Box::pin(serve(commands)))
}

fn run_to_end(serve: impl Future<Output = Result<(), Failure>>) -> ExitCode {
    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    let ended = runtime.map_err(Failure::from).and_then(|runtime| {
        let ended = runtime.block_on(serve);
        runtime.shutdown_background();
        ended
    });
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("{failure}");
            ExitCode::FAILURE
        }
    }
}

async fn serve(commands: Arc<dyn Commands>) -> Result<(), Failure> {
    let (channel, mut setup, sockets) = greet().await?;
    let _flush = logging::start_in_child(setup.logs_json);
    set_levels(&setup.live.levels);
    if setup.is_confined {
        keep_compute_threads();
        corelog_drive::map_large_buffers();
    }
    let stacks = compute_threads() * COMPUTE_STACK_BYTES + Workers::stack_bytes();
    let data_limit = process::prepare(c"corelog-service", setup.heap_bytes, stacks)?;
    let terminated = process::terminated()?;
    if setup.live.is_ready {
        Stage::Serving.enter();
    }
    set_budget(usize::try_from(setup.memory_bytes / BODIES_DIVISOR)?);
    let mut stores = Vec::from_iter(decode(std::mem::take(&mut setup.live.stores)));
    let to_controllers =
        connector::security(&setup.to_controllers, stores.pop().flatten().as_ref())?;
    let to_brokers = connector::security(&setup.to_brokers, stores.pop().flatten().as_ref())?;
    let tls_clients = [to_brokers.tls.clone(), to_controllers.tls.clone()];
    let (outbox, queue) = mpsc::unbounded_channel();
    let link = Link::new(outbox);
    let connector =
        Arc::new(NodeConnector::new(&setup, "corelog-registry", to_brokers, link.clone()));
    let directory = Directory::new(connector.clone(), to_controllers, setup.controllers.clone());
    let dialers = NodeDialers { connector: connector.clone(), directory: Arc::new(directory) };
    let console = ConsoleParts { commands, dialers: Arc::new(dialers), data_limit };
    let routers = Routers::new(&setup, connector, link.clone(), console);
    let (workers, mut listeners, mut tls_users) = (Workers::start()?, JoinSet::new(), Vec::new());
    for (index, (socket, stores)) in sockets.into_iter().zip(stores).enumerate() {
        let tls = stores.map(|one| TlsServer::of_stores(&one).map(Arc::new)).transpose()?;
        tls_users.push(tls.clone().map(|tls| tls as Arc<dyn Reloadable>));
        let admission = Admission::new(tls, logins(&setup, index, &link));
        let listener = listener(&setup, &setup.listeners[index], socket, admission, &routers)?;
        listeners.spawn(listener.serve(workers.clone()));
    }
    tls_users.extend(tls_clients.map(|tls| tls.map(|tls| tls as Arc<dyn Reloadable>)));
    tokio::select! {
        biased;
        _ = channel.send_all(queue) => Ok(()),
        ended = receive_all(&channel, &link, &tls_users, drop) => ended,
        ended = finish(terminated, listeners, &routers) => ended,
        () = beat(async || workers.ping().await, &link) => Ok(()),
    }
}

/// Returns when a listener has failed, or when the work that SIGTERM has found is done.
async fn finish(
    terminated: impl Future<Output = ()>,
    mut listeners: JoinSet<io::Result<()>>,
    routers: &Routers<'_>,
) -> Result<(), Failure> {
    tokio::select! {
        Some(ended) = listeners.join_next() => return Ok(ended??),
        () = terminated => Stage::Stopping.enter(),
    }
    if timeout(FINISH_TIME, listeners.join_all()).await.is_err() {
        tracing::warn!("the stop cuts HTTP requests that have not ended in {FINISH_TIME:?}");
    }
    if timeout(LEAVE_TIME, routers.leave_groups()).await.is_err() {
        tracing::warn!("consumer instances could not commit and leave within {LEAVE_TIME:?}");
    }
    Ok(())
}

async fn greet() -> Result<(Channel, Setup, Vec<OwnedFd>), String> {
    receive_setup().await.map_err(|error| {
        format!("only `corelog start` runs this command: its control socket has failed: {error}")
    })
}

async fn receive_setup() -> io::Result<(Channel, Setup, Vec<OwnedFd>)> {
    let socket = io::stdin().as_fd().try_clone_to_owned()?;
    // A terminal must not be left non-blocking.
    rustix::net::sockopt::socket_type(&socket)?;
    let channel = Channel::new(socket.into())?;
    let (setup, sockets) = channel.receive::<Setup>().await?;
    if sockets.len() != setup.listeners.len() {
        return Err(io::Error::other("the listening sockets have not arrived"));
    }
    Ok((channel, setup, sockets))
}

fn decode(stores: Vec<Option<EncodedStores>>) -> impl Iterator<Item = Option<Stores>> {
    stores.into_iter().map(|one| one.map(EncodedStores::decode))
}

fn logins(setup: &Setup, listener: usize, link: &Arc<Link>) -> Option<Box<dyn Logins>> {
    let ListenerSetup { has_logins, takes_tokens, .. } = setup.listeners[listener];
    let failure_delay = Duration::from_millis(setup.failure_delay_ms);
    let logins = BrokerLogins { link: link.clone(), listener, takes_tokens, failure_delay };
    has_logins.then(|| Box::new(logins) as Box<dyn Logins>)
}

fn listener(
    setup: &Setup,
    own: &ListenerSetup,
    socket: OwnedFd,
    admission: Admission,
    routers: &Routers,
) -> Result<Listener, Failure> {
    let (name, router) = routers.of(&own.service);
    let (login_by, origins) = match name == CONSOLE.name {
        true => (LoginBy::Router, None),
        false => (LoginBy::Listener, Some(setup.allowed_origins.clone())),
    };
    let origins = OriginPolicy { hosts: own.allowed_hosts.clone(), origins };
    let max_connections = usize::try_from(setup.memory_bytes / CONNECTION_BYTES)?;
    let max_connections = max_connections.min(process::descriptors() / 4);
    Ok(Listener {
        name,
        socket: socket.into(),
        router,
        admission,
        login_by,
        origins,
        max_connections,
    })
}

fn set_levels(levels: &[String]) {
    for (logger, level) in Logger::all().zip(levels) {
        logger.set_level(level.parse().ok());
    }
}

/// Returns when the broker has closed the socket.
async fn receive_all(
    channel: &Channel,
    link: &Link,
    tls_users: &TlsUsers,
    to_worker: impl Fn(ToWorker),
) -> Result<(), Failure> {
    while let Ok((message, _)) = channel.receive().await {
        match message {
            ToChild::Answer(number, answer) => link.answered(number, answer),
            ToChild::Worker(message) => to_worker(message),
            ToChild::Live(live) => {
                set_levels(&live.levels);
                for (user, stores) in tls_users.iter().zip(decode(live.stores)) {
                    user.iter().zip(stores).try_for_each(|(user, stores)| user.adopt(&stores))?;
                }
                if live.is_ready {
                    Stage::Serving.enter();
                }
            }
        }
    }
    Ok(())
}

/// Tells the broker that no thread is stuck.
async fn beat(ping: impl AsyncFn(), link: &Link) {
    loop {
        ping().await;
        link.tell(ToBroker::Alive, None);
        sleep(HEARTBEAT).await;
    }
}
