//! Asks the other controllers for their supported features, before a level is changed.

use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use corelog_client::{ClientError, ClientSecurity, Connection, Options};
use corelog_core::metadata::image::{Address, Features};
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::request::ControllerStatus;
use corelog_core::quorum::voters::Voter;
use corelog_core::settings::cluster::CORELOG_VERSION;
use tokio::sync::{Mutex, oneshot};

const TIMEOUT: Duration = Duration::from_secs(3);

/// Uses ApiVersions, which every release serves.
#[derive(Clone)]
pub(crate) struct VoterSurvey {
    listener: Arc<str>,
    /// Locked during a survey, which bounds the threads.
    security: Arc<Mutex<ClientSecurity>>,
}

impl VoterSurvey {
    pub(crate) fn new(listener: Arc<str>, security: ClientSecurity) -> VoterSurvey {
        VoterSurvey { listener, security: Arc::new(Mutex::new(security)) }
    }

    /// The features of the controllers that respond.
    pub(crate) async fn run(
        self,
        status: &ControllerStatus,
        known: &[Voter],
    ) -> Vec<(BrokerId, Features)> {
        let votes = |one: &Voter| status.voters.iter().any(|voter| voter.id.node == one.id.node);
        let all = status.voters.iter().chain(known.iter().filter(|one| !votes(one)));
        let others = all.filter(|voter| voter.id != status.id);
        let others = others.map(|voter| (voter.id.node, voter.address_on(&self.listener).clone()));
        let (others, (sender, reports)) = (Vec::from_iter(others), oneshot::channel());
        let security = self.security.lock_owned().await;
        thread::spawn(move || sender.send(ask_all(others, &security)));
        reports.await.expect("the survey sends its result")
    }
}

fn ask_all(
    voters: Vec<(BrokerId, Address)>,
    security: &ClientSecurity,
) -> Vec<(BrokerId, Features)> {
    let (sender, reports) = mpsc::channel();
    for (id, address) in voters {
        let (sender, security) = (sender.clone(), security.clone());
        thread::spawn(move || match ask(&address, &security) {
            Ok(features) => drop(sender.send((id, features))),
            Err(error) => tracing::debug!("node {} does not report its features: {error}", id.0),
        });
    }
    drop(sender);
    let deadline = Instant::now() + TIMEOUT;
    let next = || reports.recv_timeout(deadline.saturating_duration_since(Instant::now())).ok();
    std::iter::from_fn(next).collect()
}

fn ask(address: &Address, security: &ClientSecurity) -> Result<Features, ClientError> {
    // With this client id, the response has that feature too.
    let options = Options::new(CORELOG_VERSION, TIMEOUT).secured(security);
    let voter = Connection::open(&address.to_string(), options)?;
    let features = voter.features().iter();
    Ok(features.map(|one| (Arc::from(&*one.name), one.min_version..=one.max_version)).collect())
}
