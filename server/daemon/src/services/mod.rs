//! Runs the schema registry, the REST proxy and the console in one child process, so that no schema
//! and no request can end the broker, the mirrors in a second, and the scheduler in a third.
//! `docs/design/services.md` describes the design.
//!
//! ```text
//! broker: ports -> supervisor -> answers  == control socket ==  link <- listeners :child
//! ```

mod answers;
mod channel;
mod child;
mod kinds;
mod memory;
mod messages;
mod mirrors;
mod ports;
mod restarts;
mod scheduler;
mod setup;
mod supervisor;
mod worker;

use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use corelog_config::broker::Config;
use corelog_config::services::CONSOLE;
use corelog_drive::Stop;
use corelog_http_listener::Stage;
use corelog_kafka::{LocalListener, ServiceFactory};
use corelog_metrics::monitor::Monitor;
use corelog_mirror::catalog::Node;
use corelog_scheduler::assignment::Assignment;
use corelog_security::endpoint::NodeSecurity;
use futures_util::future::{join, join_all};
use tokio::runtime;
use tokio::sync::{oneshot, watch};

use crate::refusal::Refusal;
use crate::signals::BeforeStop;
use answers::Answers;
pub use child::{run as run_services, run_mirrors, run_scheduler};
use kinds::{COPIER, Kind, SCHEDULER, SERVICES};
pub use kinds::{MIRRORS_COMMAND, SCHEDULER_COMMAND, SERVICES_COMMAND};
use mirrors::{CopierLink, Queries};
use ports::Port;
use scheduler::Surveyor;
use setup::SetupSource;
use supervisor::Supervisor;
use worker::{Work, WorkerLink};

/// The time between two looks at whether the child has finished.
const FINISH_POLL: Duration = Duration::from_millis(2);

/// The broker's side of all children. Dropping it ends them.
#[derive(Default)]
pub(crate) struct Services(Option<Running>);

struct Running {
    local: Arc<LocalListener>,
    console_url: Option<String>,
    /// Only the supervisors have receivers.
    stage: watch::Sender<Stage>,
    /// The thread ends when this is dropped.
    alive: oneshot::Sender<()>,
    thread: JoinHandle<()>,
}

impl Services {
    /// Binds the ports, and starts the supervisors' thread if the node has a broker. The children
    /// inherit the cores of the calling thread, which must not be pinned.
    ///
    /// # Errors
    /// An address that was asked for cannot be had, or no thread can be started.
    pub(crate) fn start(
        config: &Arc<Config>,
        security: &Arc<NodeSecurity>,
        monitor: &Arc<Monitor>,
        stop: &Stop,
    ) -> Result<Services, Refusal> {
        let ports = ports::bind(config, security)?;
        if ports.is_empty() && config.controller.as_ref().is_some_and(|own| !own.has_broker) {
            return Ok(Services(None));
        }
        let local = LocalListener::new(config);
        let console = ports.iter().find(|port| port.listener.service == CONSOLE);
        let console_url = console.map(|port| port.url.clone());
        let ((stage, stages), (alive, dropped)) =
            (watch::channel(Stage::Starting), oneshot::channel());
        let supervise = |kind: &'static Kind, worker, ports: Vec<Port>| {
            let answers = Answers::new(config, &ports, monitor, local.clone());
            let source = SetupSource { config: config.clone(), security: security.clone(), ports };
            Supervisor::new(kind, worker, source, answers, monitor, stop.clone(), stages.clone())
        };
        let node = Node { id: config.node_id, is_clustered: config.cluster.is_some() };
        let copier = CopierLink::of_copier(node);
        let scheduler = WorkerLink::new(Assignment::new(config.clone()));
        let workers = [
            copier.clone() as Arc<WorkerLink<dyn Work>>,
            scheduler.clone() as Arc<WorkerLink<dyn Work>>,
        ];
        let supervisors = [
            supervise(&SERVICES, None, ports),
            supervise(&COPIER, Some(workers[0].clone()), Vec::new()),
            supervise(&SCHEDULER, Some(workers[1].clone()), Vec::new()),
        ];
        let mut builder = runtime::Builder::new_current_thread();
        let thread =
            builder.enable_all().thread_name("corelog-logins").build().and_then(|runtime| {
                monitor.set_mirrors(Queries::new(copier, runtime.handle().clone()));
                monitor.set_scheduling(Surveyor::new(scheduler, runtime.handle().clone()));
                let run = move || {
                    runtime.block_on(run(supervisors, &workers, dropped));
                    // A login may wait for an identity provider.
                    runtime.shutdown_background();
                };
                thread::Builder::new().name("corelog-parent".to_owned()).spawn(run)
            });
        let thread = thread.map_err(|error| {
            let remedy = "see what limits this process, such as its container";
            Refusal::new(format!("the thread for the services cannot start: {error}"), remedy)
        })?;
        Ok(Services(Some(Running { local, console_url, stage, alive, thread })))
    }

    /// The same brokers, which also serve the child's local connections.
    pub(crate) fn attach(&self, service: ServiceFactory) -> ServiceFactory {
        let Some(local) = self.0.as_ref().map(|running| running.local.clone()) else {
            return service;
        };
        Arc::new(move |shard| {
            local.register(&shard);
            service(shard)
        })
    }

    /// The listener for socket pairs, if the node has a broker.
    pub(crate) fn local(&self) -> Option<Arc<LocalListener>> {
        Some(self.0.as_ref()?.local.clone())
    }

    /// The URL of the console, if that is on.
    pub(crate) fn console_url(&self) -> Option<&str> {
        self.0.as_ref()?.console_url.as_deref()
    }

    /// The broker serves. The services have answered 503 so far.
    pub(crate) fn set_ready(&self) {
        if let Some(running) = &self.0 {
            running.stage.send_modify(|stage| *stage = Stage::Serving.max(*stage));
        }
    }

    /// Lets the child finish its requests and leave its groups, and returns when it has ended.
    pub(crate) fn finisher(&self) -> BeforeStop {
        let stage = self.0.as_ref().map(|running| running.stage.clone());
        Box::new(move || {
            let Some(stage) = &stage else { return };
            stage.send_replace(Stage::Stopping);
            while !stage.is_closed() {
                thread::sleep(FINISH_POLL);
            }
        })
    }
}

/// Ends when the sender of `dropped` is dropped: a stopping broker still reports its mirrors.
async fn run(
    supervisors: [Supervisor; 3],
    workers: &[Arc<WorkerLink<dyn Work>>],
    dropped: oneshot::Receiver<()>,
) {
    let following = join_all(workers.iter().map(|worker| worker.follow()));
    tokio::select! {
        _ = dropped => {}
        _ = join(join_all(supervisors.map(Supervisor::run)), following) => {}
    }
}

impl Drop for Services {
    fn drop(&mut self) {
        if let Some(Running { alive, thread, .. }) = self.0.take() {
            drop(alive);
            thread.join().expect("a panic ends the process");
        }
    }
}
