//! The console's settings, and the state that its requests share.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use axum::Router;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use corelog_http_listener::Rights;
use corelog_security::secret::Secret;
use ring::rand::{self, SystemRandom};

use crate::commands::{Commands, Dialers};
use crate::exports::Exports;
use crate::jobs::Jobs;
use crate::pool::Pool;
use crate::run::Run;
use crate::sessions::{Expiry, Sessions};
use crate::sso::{Sso, SsoSettings};

/// The settings `console.*`, and the facts that the page shows about its node.
#[derive(Clone, Debug)]
pub struct Settings {
    /// `node.id`
    pub node_id: i32,
    /// The version of the binary.
    pub version: &'static str,
    /// The address under which a command at a terminal reaches this node.
    pub bootstrap: String,
    /// The same for the schema registry, if its listener is on.
    pub registry_url: Option<String>,
    /// `console.read.only`
    pub is_read_only: bool,
    /// `console.export.enable`
    pub may_export: bool,
    /// `console.session.idle.ms`
    pub session_idle: Duration,
    /// `console.session.lifetime.ms`
    pub session_lifetime: Duration,
    /// `console.connect.clusters`: each name with its comma-separated URLs.
    pub connect_clusters: Vec<(String, Secret)>,
    /// `console.oidc.*`, if single sign-on is on.
    pub sso: Option<SsoSettings>,
}

/// What the process of the services provides.
pub struct Host {
    /// The command line.
    pub commands: Arc<dyn Commands>,
    /// Kafka connections that act for a caller.
    pub dialers: Arc<dyn Dialers>,
    /// The schema registry's routes.
    pub registry: Router,
    /// The authorizer and the audit log, for Kafka Connect.
    pub rights: Arc<dyn Rights>,
    /// Is told the bytes of all commands' stacks before they grow and after they shrink. Stacks
    /// count as data in a limit of the process.
    pub report_stacks: Box<dyn Fn(usize) + Send + Sync>,
}

pub(crate) struct Console {
    pub(crate) settings: Settings,
    pub(crate) commands: Arc<dyn Commands>,
    pub(crate) dialers: Arc<dyn Dialers>,
    pub(crate) registry: Router,
    pub(crate) rights: Arc<dyn Rights>,
    pub(crate) pool: Arc<Pool>,
    pub(crate) sso: Option<Arc<Sso>>,
    sessions: Mutex<Sessions>,
    jobs: Mutex<Jobs<Arc<Run>>>,
    exports: Mutex<Exports>,
}

impl Console {
    pub(crate) fn new(settings: Settings, host: Host) -> Arc<Console> {
        let Host { commands, dialers, registry, rights, report_stacks } = host;
        let expiry = Expiry { idle: settings.session_idle, lifetime: settings.session_lifetime };
        let (sessions, jobs) = (Mutex::new(Sessions::new(expiry)), Mutex::new(Jobs::new()));
        let (pool, exports) = (Pool::new(report_stacks), Mutex::default());
        let sso = settings.sso.clone().map(|settings| Sso::new(settings, pool.clone()));
        Arc::new(Console {
            settings,
            commands,
            dialers,
            registry,
            rights,
            pool,
            sso,
            sessions,
            jobs,
            exports,
        })
    }

    pub(crate) fn sessions(&self) -> MutexGuard<'_, Sessions> {
        self.sessions.lock().expect("a panic ends the process")
    }

    pub(crate) fn exports(&self) -> MutexGuard<'_, Exports> {
        self.exports.lock().expect("a panic ends the process")
    }

    pub(crate) fn jobs(&self) -> MutexGuard<'_, Jobs<Arc<Run>>> {
        self.jobs.lock().expect("a panic ends the process")
    }
}

/// 256 random bits, as the id of a session or a job.
pub(crate) fn random_id() -> String {
    let bytes = rand::generate::<[u8; 32]>(&SystemRandom::new()).expect("the kernel has entropy");
    URL_SAFE_NO_PAD.encode(bytes.expose())
}
