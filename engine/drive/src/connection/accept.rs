//! Listening and accepting. A shard has a socket of its own for each of its listeners; the kernel
//! spreads connections over them. A shard also adopts the connections that others hand to it.

use std::any::Any;
use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use corelog_os::ring::Readiness;
use corelog_os::{SharedFd, net};
use rustix::net::{Shutdown, shutdown};

use crate::clock::Clock;
use crate::connection::connection_task::{BUFFER_BYTES, ConnectionTask, Departure};
use crate::connection::context::{ConnectionContext, Listener, Liveness};
use crate::connection::framing::Framing;
use crate::connection::handoff::{MovedConnection, OpenConnection};
use crate::connection::lent::Lent;
use crate::connection::local::LocalConnection;
use crate::connection::login::Logins;
use crate::connection::registry::Connections;
use crate::connection::response_sender::{ConnectionEnd, ResponseSender};
use crate::connection::service::{Service, Session};
use crate::connection::state::ConnectionState;
use crate::error::RunError;
use crate::memory::budgets::Budgets;
use crate::ring::ShardRing;
use crate::runtime::log_rate::LogRate;
use crate::runtime::mailbox::{Mailbox, MailboxMessage};
use crate::runtime::tasks::{Task, Tasks};
use crate::runtime::timers::Timers;
use crate::settings::ShardSettings;
use crate::threads::bulk::BulkThread;
use crate::transport::Transport;
use crate::transport::lending::{Lending, LentPages};
use crate::transport::tls::TlsStream;

/// Connections that wait to be accepted, for each listener.
const BACKLOG: u32 = 1024;

/// How often, and how long between, an address that is in use is tried again.
const BIND_TRIES: u32 = 100;
const BIND_PAUSE: Duration = Duration::from_millis(20);

/// How long to wait before accepting again when descriptors have run out.
const OUT_OF_DESCRIPTORS_MS: u64 = 100;

/// Refuses addresses that somebody listens on. The shards' own sockets share their port, and would
/// share it with another broker's too. Nothing listens yet: to a probe that would say "ready".
pub(crate) fn check_free(addresses: &[SocketAddr]) -> Result<(), RunError> {
    for address in addresses.iter().filter(|address| address.port() != 0) {
        bind_once(address).map_err(|error| RunError::Bind { address: *address, error })?;
    }
    Ok(())
}

/// After `kill -9` the kernel takes a while to let go of sockets that a ring still waits for.
fn bind_once(address: &SocketAddr) -> io::Result<()> {
    let mut tries = BIND_TRIES;
    loop {
        match net::bind_unshared(*address) {
            Ok(_) => return Ok(()),
            Err(error) if error.kind() != ErrorKind::AddrInUse || tries == 0 => return Err(error),
            Err(_) => std::thread::sleep(BIND_PAUSE),
        }
        tries -= 1;
    }
}

/// Listens on every address once for each shard that accepts it; the first socket of an address
/// decides its port. Answers the sockets by shard. With `opens_later` they refuse connections until
/// [`Acceptor::open`].
pub(crate) fn listen(
    addresses: &mut [SocketAddr],
    framing: Framing,
    shards: &[ShardSettings],
    opens_later: bool,
) -> Result<Vec<Vec<ListeningSocket>>, RunError> {
    let mut by_shard: Vec<Vec<ListeningSocket>> = shards.iter().map(|_| Vec::new()).collect();
    for (index, address) in addresses.iter_mut().enumerate() {
        let mut sockets = Vec::new();
        for shard in (0..shards.len()).filter(|at| shards[*at].listeners.contains(&index)) {
            let bound =
                if opens_later { net::reserve(*address) } else { net::listen(*address, BACKLOG) };
            let socket = bound.and_then(|socket| {
                *address = net::local_address(&socket)?;
                Ok(socket)
            });
            let socket = socket.map_err(|error| RunError::Bind { address: *address, error })?;
            sockets.push((shard, socket));
        }
        let listener = Arc::new(Listener { index, address: *address, framing });
        for (shard, socket) in sockets {
            let socket = Arc::new(socket);
            by_shard[shard].push(ListeningSocket { listener: listener.clone(), socket });
        }
    }
    Ok(by_shard)
}

/// A shard's own socket of a listener.
#[derive(Clone)]
pub(crate) struct ListeningSocket {
    listener: Arc<Listener>,
    socket: SharedFd,
}

/// Accepts a shard's connections, with what they all share.
pub(crate) struct Acceptor<S> {
    pub(crate) service: Rc<S>,
    pub(crate) ring: Rc<RefCell<ShardRing>>,
    pub(crate) bulk: BulkThread,
    pub(crate) budgets: Budgets,
    pub(crate) lending: Rc<Lending>,
    pub(crate) logins: Rc<Logins>,
    pub(crate) connections: Rc<Connections>,
    pub(crate) tasks: Rc<Tasks>,
    pub(crate) timers: Rc<Timers>,
    pub(crate) clock: Clock,
    pub(crate) listeners: Vec<ListeningSocket>,
    pub(crate) receive_buffer: Rc<RefCell<Vec<u8>>>,
    pub(crate) log_rates: Rc<LogRates>,
    /// Of all shards, in order.
    pub(crate) mailboxes: Arc<[Arc<Mailbox>]>,
}

/// How often a shard logs about connections.
pub(crate) struct LogRates {
    refused: LogRate,
    closed: LogRate,
}

impl Default for LogRates {
    fn default() -> LogRates {
        LogRates { refused: LogRate::default(), closed: LogRate::new(20, 1_000) }
    }
}

/// A receive buffer for all connections of a shard; one uses it at a time.
pub(crate) fn receive_buffer() -> Rc<RefCell<Vec<u8>>> {
    Rc::new(RefCell::new(vec![0; BUFFER_BYTES]))
}

impl<S: Service> Acceptor<S> {
    /// Lets connections queue up on sockets that have refused them so far.
    pub(crate) fn open(&self) -> Result<(), RunError> {
        self.listeners.iter().try_for_each(|ListeningSocket { listener, socket }| {
            let opened = net::open_reserved(socket, BACKLOG);
            opened.map_err(|error| RunError::Bind { address: listener.address, error })
        })
    }

    /// Starts the tasks that accept and that close silent connections. To be cancelled in the end.
    pub(crate) fn start(self: &Rc<Self>) -> Vec<Task> {
        let accept = |listener: &ListeningSocket| self.clone().accept_all(listener.clone());
        let mut tasks: Vec<_> =
            self.listeners.iter().map(accept).map(|task| self.tasks.spawn(task)).collect();
        tasks.push(self.tasks.spawn(self.connections.clone().close_silent()));
        tasks.push(self.tasks.spawn(self.service.background()));
        tasks
    }

    /// Stops accepting and asks connections to end once nothing is in flight.
    pub(crate) fn drain(&self) {
        self.connections.drain();
        for listener in &self.listeners {
            // Ends the wait for it too. A listener that cannot be shut down accepts nobody.
            let _ = shutdown(&listener.socket, Shutdown::Both);
        }
    }

    async fn accept_all(self: Rc<Self>, ListeningSocket { listener, socket }: ListeningSocket) {
        self.service.before_accepting().await;
        while !self.connections.is_draining() {
            match net::accept(&socket) {
                Ok((connected, peer)) => {
                    self.accept(connected, &listener, peer);
                    self.tasks.yield_if_late().await;
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    let readable =
                        self.ring.borrow_mut().ready(socket.clone(), Readiness::Readable);
                    // If the poll has failed, accepting will say why.
                    let _ = readable.await;
                }
                Err(_) if self.connections.is_draining() => return,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    self.timers.sleep_ms(OUT_OF_DESCRIPTORS_MS).await;
                }
            }
        }
    }

    fn accept(self: &Rc<Self>, socket: OwnedFd, listener: &Arc<Listener>, peer: SocketAddr) {
        self.log_start(peer, self.start_connection(socket, listener.clone(), peer));
    }

    fn log_start(&self, peer: SocketAddr, started: io::Result<bool>) {
        match started {
            Ok(true) => {}
            Ok(false) => {
                if let Some(suppressed) = self.log_rates.refused.admit(self.clock.instant()) {
                    let remedy = "raise the limit of open files (ulimit -Hn, LimitNOFILE)";
                    tracing::warn!(%peer, suppressed, "refused a connection: too many; {remedy}");
                }
            }
            Err(error) => tracing::warn!(%peer, %error, "cannot serve a connection"),
        }
    }

    /// Starts a connection's task; false when there are too many connections.
    fn start_connection(
        self: &Rc<Self>,
        socket: OwnedFd,
        listener: Arc<Listener>,
        peer: SocketAddr,
    ) -> io::Result<bool> {
        net::set_nodelay(&socket)?;
        let local = net::local_address(&socket)?;
        let Some(slot) = self.connections.take_slot() else { return Ok(false) };
        let mut transport = Transport::plain(socket);
        if let Some(settings) = self.service.tls(&listener) {
            transport = transport.with_tls(TlsStream::server(settings)?);
        }
        let connection = OpenConnection { transport, listener, peer, local, _slot: slot };
        self.serve(connection, Vec::new(), |context| self.service.connect(context));
        Ok(true)
    }

    /// Starts the task of a local connection; false when there are too many connections.
    fn start_local(self: &Rc<Self>, local: LocalConnection) -> bool {
        let LocalConnection { socket, listener, peer, client } = local;
        let listener = self.listeners.iter().find(|one| one.listener.index == listener);
        let listener = listener.expect("the shard accepts the listener").listener.clone();
        let Some(slot) = self.connections.take_slot() else { return false };
        let (transport, local) = (Transport::plain(socket), listener.address);
        let connection = OpenConnection { transport, listener, peer, local, _slot: slot };
        self.serve(connection, Vec::new(), |context| self.service.connect_local(context, client));
        true
    }

    /// Continues a connection of another shard, or starts a local one. During a stop it is closed
    /// instead: none of its requests is in progress.
    pub(crate) fn adopt(self: &Rc<Self>, moved: Box<dyn Any + Send>) {
        let moved = match moved.downcast::<LocalConnection>() {
            Ok(_) if self.connections.is_draining() => return,
            Ok(local) => return self.log_start(local.peer, Ok(self.start_local(*local))),
            Err(moved) => moved,
        };
        let moved = moved.downcast::<MovedConnection<<S::Session as Session>::Moved>>();
        let MovedConnection { connection, unread, session } =
            *moved.expect("all shards run the same service");
        if !self.connections.is_draining() {
            self.serve(connection, unread, |context| self.service.adopt(context, session));
        }
    }

    fn serve(
        self: &Rc<Self>,
        connection: OpenConnection,
        unread: Vec<u8>,
        session: impl FnOnce(&ConnectionContext) -> S::Session,
    ) {
        let (transport, listener) = (connection.transport.clone(), connection.listener.clone());
        let state = Rc::new(ConnectionState::new(transport.clone(), self.clock));
        let liveness = Liveness(Rc::downgrade(&state));
        let (peer, local) = (connection.peer, connection.local);
        let context = ConnectionContext { listener, peer, local, liveness };
        let registered = self.connections.register(state.clone());
        let pages = LentPages::new(self.lending.clone(), &transport);
        let lent = Lent::new(pages, self.tasks.clone(), self.timers.clone());
        let task = ConnectionTask {
            session: session(&context),
            sender: ResponseSender {
                transport,
                ring: self.ring.clone(),
                bulk: self.bulk.clone(),
                state,
                tasks: self.tasks.clone(),
                records: self.budgets.records.clone(),
                lent: lent.clone(),
            },
            logins: (self.logins.clone(), context.listener.index),
            budgets: self.budgets.all_frames().map(Arc::clone),
            framing: context.listener.framing,
            timers: self.timers.clone(),
            receive_buffer: self.receive_buffer.clone(),
        };
        let (log_rates, clock) = (self.log_rates.clone(), self.clock);
        let mailboxes = self.mailboxes.clone();
        let task = async move {
            match task.serve(unread).await {
                Ok(None) => {}
                Ok(Some(Departure { to, unread, session })) => {
                    tracing::debug!(peer = %context, shard = to.0, "handed off a connection");
                    registered.hand_off();
                    let moved = Box::new(MovedConnection { connection, unread, session });
                    mailboxes[usize::from(to.0)].send(MailboxMessage::Connection(moved));
                    return;
                }
                Err(ConnectionEnd::Peer(error)) => {
                    tracing::debug!(peer = %context, %error, "lost a connection")
                }
                Err(ConnectionEnd::Close(why)) => {
                    if let Some(suppressed) = log_rates.closed.admit(clock.instant()) {
                        let why = why.0;
                        tracing::info!(peer = %context, %why, suppressed, "closed a connection");
                    }
                }
            }
            drop(registered);
            lent.before_close().await;
        };
        self.tasks.spawn(task).detach();
    }
}
