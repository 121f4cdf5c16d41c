//! The HTTP client under `object_store`: HTTP/1 on our TLS, with errors that can be classified.

use std::error::Error;
use std::io;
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

/// The limit of a response that is no object, since `object_store` reads those whole. The longest
/// page of a listing, with 5,000 keys of 1 KiB, has half as much.
const RESPONSE_BYTES: usize = if cfg!(test) { 4 << 10 } else { 16 << 20 };

/// Clones share their connections.
#[derive(Clone, Debug)]
pub(crate) struct Transport {
    client: reqwest::Client,
    has_objects: bool,
}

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
        let client = client.build().map_err(|error| error.to_string())?;
        Ok(Transport { client, has_objects: true })
    }

    /// The same for a credential service.
    pub(crate) fn for_credentials(&self) -> Transport {
        Transport { client: self.client.clone(), has_objects: false }
    }

    /// The reader of an object checks its size.
    fn reads_object(&self, request: &HttpRequest) -> bool {
        let mut query = request.uri().query().unwrap_or_default().split('&');
        let is_listing = query.any(|pair| pair == "list-type=2" || pair == "comp=list");
        self.has_objects && request.method() == http::Method::GET && !is_listing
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
        let most = if self.reads_object(&request) { usize::MAX } else { RESPONSE_BYTES };
        let request = reqwest::Request::try_from(request.map(reqwest::Body::wrap));
        let response =
            self.client.execute(request.map_err(unanswered)?).await.map_err(unanswered)?;
        let response = http::Response::<reqwest::Body>::from(response);
        let status = response.status();
        if status.is_success() {
            let limited =
                |body| HttpResponseBody::new(Limited::new(body, most).map_err(unfinished));
            return Ok(response.map(limited));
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

/// After an interruption `object_store` repeats only an idempotent request.
fn unfinished(error: Box<dyn Error + Send + Sync>) -> HttpError {
    match error.downcast::<reqwest::Error>() {
        Ok(error) => HttpError::new(HttpErrorKind::Interrupted, error.without_url()),
        Err(_) => {
            let why = format!("a response that is no object has more than {RESPONSE_BYTES} bytes");
            HttpError::new(HttpErrorKind::Unknown, io::Error::other(why))
        }
    }
}
