//! The HTTP client under `object_store`: HTTP/1 on our TLS, with errors that can be classified.

use std::sync::Arc;
use std::time::Duration;

use corelog_security::properties::Properties;
use corelog_security::tls::TlsClient;
use corelog_security::tls::rustls::{ClientConfig, RootCertStore, crypto};
use http_body_util::{BodyExt, Limited};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService,
};

use crate::failure::Rejection;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Short, so that few requests meet a connection that the server is closing.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

/// A longer explanation of an error is not read.
const EXPLANATION_BYTES: usize = 64 << 10;

/// Clones share their connections.
#[derive(Clone, Debug)]
pub(crate) struct Transport(reqwest::Client);

impl Transport {
    /// Trusts the authorities in `ca_file`, or else the system's. A plain endpoint needs none.
    pub(crate) fn new(ca_file: Option<&str>, is_plain: bool) -> Result<Transport, String> {
        let properties = Properties::from_iter(ca_file.map(|path| ("ssl.ca.location", path)));
        let tls: ClientConfig = match TlsClient::new(&properties) {
            Ok(client) => Arc::unwrap_or_clone(client.config()),
            Err(_) if is_plain && ca_file.is_none() => trusting_nobody(),
            Err(error) => return Err(format!("remote.log.storage.ca.location: {}", error.fault)),
        };
        let client = reqwest::Client::builder()
            .tls_backend_preconfigured(tls)
            .redirect(reqwest::redirect::Policy::none())
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_idle_timeout(IDLE_TIMEOUT)
            .user_agent("corelog");
        client.build().map(Transport).map_err(|error| error.to_string())
    }
}

fn trusting_nobody() -> ClientConfig {
    ClientConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("each version has a suite")
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth()
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let request = reqwest::Request::try_from(request.map(reqwest::Body::wrap));
        let response = self.0.execute(request.map_err(unanswered)?).await.map_err(unanswered)?;
        let response = http::Response::<reqwest::Body>::from(response);
        let status = response.status();
        if status.is_success() {
            return Ok(response.map(|body| HttpResponseBody::new(body.map_err(interrupted))));
        }
        let kind = match status.is_server_error() {
            true => HttpErrorKind::Interrupted,
            false => HttpErrorKind::Unknown,
        };
        let body = Limited::new(response.into_body(), EXPLANATION_BYTES).collect().await;
        let body = body.map(|all| all.to_bytes()).unwrap_or_default();
        Err(HttpError::new(kind, Rejection::new(status, &String::from_utf8_lossy(&body))))
    }
}

/// `object_store` repeats even a conditional write then, which at worst ends in a conflict.
/// A server may close a pooled connection without notice, as after a refused write.
fn unanswered(error: reqwest::Error) -> HttpError {
    HttpError::new(HttpErrorKind::Request, error.without_url())
}

/// After an error of this kind `object_store` repeats only an idempotent request.
fn interrupted(error: reqwest::Error) -> HttpError {
    HttpError::new(HttpErrorKind::Interrupted, error.without_url())
}
