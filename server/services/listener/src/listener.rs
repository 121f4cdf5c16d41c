//! Accepts a service's connections, bounds their number, and closes those beyond a deadline.

use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use hyper_util::service::TowerToHyperService;
use rustix::net::sockopt;
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval, sleep};

use crate::activity::{Activity, victim};
use crate::admission::Admission;
use crate::connection::{self, Site, log_closed};
use crate::log_gate::LogGate;
use crate::origin::OriginPolicy;
use crate::stage::Stage;
use crate::tenant::Tenant;
use crate::visitor::LoginBy;
use crate::workers::Workers;

/// The time between two checks of the deadlines.
const SWEEP: Duration = Duration::from_secs(1);

/// The pause while no connection can be evicted, and after accepting has failed.
const PAUSE: Duration = Duration::from_millis(20);

/// TCP probes a silent peer after this time, and then at this interval.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(60);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// One service's listener.
pub struct Listener {
    /// The service, for the log.
    pub name: &'static str,
    /// A listening socket.
    pub socket: TcpListener,
    /// The service's routes.
    pub router: Router,
    /// TLS and users.
    pub admission: Admission,
    /// Who finds the caller of a request.
    pub login_by: LoginBy,
    /// The allowed values of `Host` and `Origin`.
    pub origins: OriginPolicy,
    /// Connections at a time. A further one evicts the least useful.
    pub max_connections: usize,
}

impl Listener {
    /// Serves until the process stops, and returns when the last connection has ended.
    ///
    /// # Errors
    /// The socket cannot be polled.
    pub async fn serve(self, workers: Arc<Workers>) -> io::Result<()> {
        let Listener { name, socket, router, admission, login_by, origins, max_connections } = self;
        socket.set_nonblocking(true)?;
        let socket = tokio::net::TcpListener::from_std(socket)?;
        // Without this call axum would prepare a handler anew for each request.
        let router = TowerToHyperService::new(router.with_state(()));
        let admission = Arc::new(admission);
        let site = Arc::new(Site { name, router, admission, login_by, origins });
        let mut connections = Connections { site, open: Vec::new(), max: max_connections };
        let mut sweeps = interval(SWEEP);
        sweeps.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = Stage::Stopping.reached() => break,
                _ = sweeps.tick() => connections.sweep(),
                accepted = accept(&socket) => match accepted {
                    Ok((socket, peer)) => connections.add(socket, peer, &workers).await,
                    Err(error) => {
                        static LOG: LogGate = LogGate::new();
                        if LOG.opens() {
                            tracing::warn!(service = name, %error, "cannot accept a connection");
                        }
                        sleep(PAUSE).await;
                    }
                },
            }
        }
        for open in connections.open {
            _ = open.task.await;
        }
        Ok(())
    }
}

/// The socket belongs to no runtime, so that any worker can take it.
async fn accept(listener: &tokio::net::TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
    let (socket, peer) = listener.accept().await?;
    let socket = socket.into_std()?;
    socket.set_nodelay(true)?;
    sockopt::set_socket_keepalive(&socket, true)?;
    sockopt::set_tcp_keepidle(&socket, KEEPALIVE_IDLE)?;
    sockopt::set_tcp_keepintvl(&socket, KEEPALIVE_INTERVAL)?;
    Ok((socket, SocketAddr::new(peer.ip().to_canonical(), peer.port())))
}

struct Open {
    peer: SocketAddr,
    activity: Arc<Activity>,
    task: JoinHandle<()>,
}

struct Connections {
    site: Arc<Site>,
    /// Also those that have ended since the last sweep.
    open: Vec<Open>,
    max: usize,
}

impl Connections {
    async fn add(&mut self, socket: TcpStream, peer: SocketAddr, workers: &Workers) {
        while self.open.len() >= self.max && !self.make_room() {
            sleep(PAUSE).await;
        }
        let tenant = Tenant::at(peer.ip());
        let activity = Activity::new(tenant.clone());
        let serve = connection::serve(self.site.clone(), socket, peer, activity.clone());
        self.open.push(Open { peer, activity, task: workers.spawn(tenant.scope(serve)) });
    }

    /// Returns whether there is room for one more connection.
    fn make_room(&mut self) -> bool {
        self.open.retain(|one| !one.task.is_finished());
        if self.open.len() < self.max {
            return true;
        }
        let states = Vec::from_iter(self.open.iter().map(|one| one.activity.state()));
        let Some(index) = victim(&states, Instant::now()) else { return false };
        let evicted = self.open.swap_remove(index);
        evicted.task.abort();
        let why = format!(
            "{} connections are open, and another waits; raise services.memory.bytes for more",
            self.max
        );
        log_closed(&self.site, evicted.peer, &why);
        true
    }

    fn sweep(&mut self) {
        let now = Instant::now();
        self.open.retain(|Open { peer, activity, task }| {
            if task.is_finished() {
                return false;
            }
            let state = activity.state();
            match (activity.check_certificate(), state.overdue(now)) {
                (Ok(()), None) => return true,
                (Ok(()), Some(_)) if state.is_idle() => {}
                (Ok(()), Some(why)) => log_closed(&self.site, *peer, why),
                (Err(why), _) => log_closed(&self.site, *peer, &why),
            }
            task.abort();
            false
        });
    }
}
