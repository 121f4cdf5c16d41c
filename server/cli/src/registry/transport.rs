//! Sends requests to a registry over HTTP, and repeats them while the registry is busy.

use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;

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

pub(super) struct Transport(rest::Transport<RegistryService>);

struct RegistryService {
    brokers: String,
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
        rest::tls("schema.registry.")
    }

    fn authorization(&self, endpoint: &Endpoint, is_private: bool) -> Result<Secret, String> {
        let asker = Asker { endpoint, is_private, brokers: &self.brokers };
        authorization(ClientSettings::current(), &asker)
    }
}

impl Transport {
    pub(super) fn new(endpoints: Vec<Endpoint>, brokers: &str) -> Result<Transport, Failure> {
        let url = endpoints[0].to_string();
        let made = rest::Transport::new(RegistryService { brokers: brokers.to_owned() }, endpoints);
        made.map(Transport).map_err(|why| Failure::Registry { url, why })
    }

    pub(super) fn endpoint(&self) -> &Endpoint {
        self.0.endpoint()
    }

    pub(super) fn login(&self) -> Option<Secret> {
        self.0.login()
    }

    /// The request may arrive twice.
    pub(super) fn send(
        &mut self,
        method: &Method,
        path: &str,
        body: &Bytes,
    ) -> Result<(StatusCode, Bytes), Failure> {
        let mut pauses = PAUSES_MS.into_iter();
        loop {
            let sent = self.0.send(method, path, body);
            let (status, response) =
                sent.map_err(|why| Failure::Registry { url: self.endpoint().to_string(), why })?;
            match pauses.next().filter(|_| matches!(status.as_u16(), 429 | 502..=504)) {
                Some(pause) => sleep(Duration::from_millis(pause)),
                None => return Ok((status, response)),
            }
        }
    }
}
