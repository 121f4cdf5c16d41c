//! The start of a worker's process: a child without ports, which is a client of its cluster.

use std::ffi::CStr;
use std::io;
use std::process::ExitCode;
use std::sync::Arc;

use corelog_client::nonblocking::Connector;
use corelog_security::tls::Reloadable;
use tokio::sync::mpsc;
use tokio::task::LocalSet;

use super::connector::{self, NodeConnector};
use super::link::Link;
use super::process::{self, DataLimit};
use super::{Failure, decode, greet, receive_all, run_to_end, set_levels};
use crate::logging;
use crate::services::messages::{Setup, ToWorker};

/// The stacks of a mirror's checks, of the resolver and of the log.
const OTHER_STACK_BYTES: usize = 64 << 20;

pub(super) struct Profile {
    /// The name of the process.
    pub(super) name: &'static CStr,
    pub(super) client_id: &'static str,
    /// The limit on its heap is not lower, whatever the machine has.
    pub(super) least_heap_bytes: u64,
}

/// What a process that has started works with.
pub(super) struct Worker {
    pub(super) setup: Setup,
    pub(super) local: Arc<dyn Connector>,
    pub(super) link: Arc<Link>,
    pub(super) data_limit: DataLimit,
    pub(super) messages: mpsc::UnboundedReceiver<ToWorker>,
}

/// Runs `work` in a `LocalSet` until it ends, or the broker closes the control socket. The work
/// must send the signs of life, and keep nothing that a stop would have to save.
pub(super) fn run<F>(profile: Profile, work: fn(Worker) -> F) -> ExitCode
where
    F: Future<Output = io::Result<()>>,
{
    corelog_drive::keep_freed_memory();
    run_to_end(LocalSet::new().run_until(Box::pin(serve(profile, work))))
}

async fn serve<F>(profile: Profile, work: fn(Worker) -> F) -> Result<(), Failure>
where
    F: Future<Output = io::Result<()>>,
{
    let (channel, mut setup, _) = greet().await?;
    let _flush = logging::start_in_child(setup.logs_json);
    set_levels(&setup.live.levels);
    let heap_bytes = setup.heap_bytes.max(profile.least_heap_bytes);
    let data_limit = process::prepare(profile.name, heap_bytes, OTHER_STACK_BYTES)?;
    let stores = decode(std::mem::take(&mut setup.live.stores)).next().flatten();
    let to_brokers = connector::security(&setup.to_brokers, stores.as_ref())?;
    let tls_users = vec![to_brokers.tls.clone().map(|tls| tls as Arc<dyn Reloadable>)];
    let ((outbox, queue), (inbox, messages)) =
        (mpsc::unbounded_channel(), mpsc::unbounded_channel());
    let link = Link::new(outbox);
    let local = Arc::new(NodeConnector::new(&setup, profile.client_id, to_brokers, link.clone()));
    let worker = Worker { setup, local, link: link.clone(), data_limit, messages };
    tokio::select! {
        biased;
        _ = channel.send_all(queue) => Ok(()),
        ended = receive_all(&channel, &link, &tls_users, |one| _ = inbox.send(one)) => ended,
        ended = work(worker) => Ok(ended?),
    }
}
