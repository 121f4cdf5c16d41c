//! Sends requests to a registry over HTTP, and repeats them while the registry is busy.

use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use bytes::Bytes;
use corelog_client::ClientSettings;
use corelog_security::secret::Secret;
use corelog_security::tls::TlsClient;
use hyper::{Method, StatusCode};

use super::login::{Asker, authorization};
use crate::failure::Failure;
use crate::http_client::LARGEST_BODY;
use crate::rest::{self, Endpoint, Service};

/// Longer than a registry waits for its topic.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(90);
/// The pauses before the repeats of a request to a busy registry.
const PAUSES_MS: [u64; 6] = [100, 400, 1000, 2000, 4000, 8000];
/// In the 503 of a node that is starting. Such a node gets the time of a response.
const STARTING: &str = "waiting for its quorum";

/// The advice of the shared layers, and what applies to the old registry of a comparison.
const OLD_FLAGS: [(&str, &str); 3] = [
    (RegistryService::REMEDY, "does the old registry still run at this URL?"),
    ("--sasl-user, or ", ""),
    ("--command-config", "--old-config"),
];

pub(super) struct Transport {
    http: rest::Transport<RegistryService>,
    is_old: bool,
}

struct RegistryService {
    brokers: String,
    /// The file of `--old-config`, in place of the command's settings.
    old: Option<ClientSettings>,
}

impl Service for RegistryService {
    const NOUN: &str = "registry";
    const REMEDY: &str = "is --registry the broker's schema.registry.listener, and is that on?";
    const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";
    const ACCEPT: &str = "application/vnd.schemaregistry.v1+json, application/json";
    const LARGEST_BODY: usize = LARGEST_BODY;

    fn response_timeout(_: &Method) -> Duration {
        RESPONSE_TIMEOUT
    }

    fn tls(&self) -> Result<Arc<TlsClient>, String> {
        const PREFIX: &str = "schema.registry.";
        let Some(old) = &self.old else { return rest::tls(PREFIX) };
        let loaded = TlsClient::new(&old.properties().with_prefix(PREFIX));
        loaded.map(Arc::new).map_err(|error| error.to_string())
    }

    fn authorization(&self, endpoint: &Endpoint, is_private: bool) -> Result<Secret, String> {
        let asker = Asker { endpoint, is_private, brokers: &self.brokers };
        authorization(self.old.as_ref().unwrap_or(ClientSettings::current()), &asker)
    }
}

impl Transport {
    pub(super) fn new(
        endpoints: Vec<Endpoint>,
        brokers: &str,
        old: Option<ClientSettings>,
    ) -> Result<Transport, Failure> {
        let (url, is_old) = (endpoints[0].to_string(), old.is_some());
        let service = RegistryService { brokers: brokers.to_owned(), old };
        let http = rest::Transport::new(service, endpoints);
        Ok(Transport { http: http.map_err(|why| Failure::Registry { url, why })?, is_old })
    }

    fn failure(&self, mut why: String) -> Failure {
        for (usual, own) in OLD_FLAGS.into_iter().filter(|_| self.is_old) {
            why = why.replace(usual, own);
        }
        Failure::Registry { url: self.endpoint().to_string(), why }
    }

    pub(super) fn endpoint(&self) -> &Endpoint {
        self.http.endpoint()
    }

    pub(super) fn urls(&self) -> String {
        Vec::from_iter(self.http.interchangeable().into_iter().map(ToString::to_string)).join(",")
    }

    pub(super) fn login(&self) -> Option<Secret> {
        self.http.login()
    }

    /// The request may arrive twice.
    pub(super) fn send(
        &mut self,
        method: &Method,
        path: &str,
        body: &Bytes,
    ) -> Result<(StatusCode, Bytes), Failure> {
        let (mut pauses, began) = (PAUSES_MS.into_iter(), Instant::now());
        loop {
            let sent = self.http.send(method, path, body);
            let (status, response) = sent.map_err(|why| self.failure(why))?;
            let is_starting = status == StatusCode::SERVICE_UNAVAILABLE
                && began.elapsed() < RESPONSE_TIMEOUT
                && String::from_utf8_lossy(&response).contains(STARTING);
            let pause = if is_starting { Some(PAUSES_MS[0]) } else { pauses.next() };
            match pause.filter(|_| matches!(status.as_u16(), 429 | 502..=504)) {
                Some(pause) => sleep(Duration::from_millis(pause)),
                None => return Ok((status, response)),
            }
            if status.is_server_error() {
                self.http.fail_over();
            }
        }
    }
}
