//! Sends requests to a registry on one kept connection. It follows no redirect.

use std::error::Error;
use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use bytes::Bytes;
use corelog_client::ClientSettings;
use corelog_security::secret::Secret;
use corelog_security::tls::TlsClient;
use hyper::client::conn::http1::SendRequest;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue};
use hyper::{Method, Request, StatusCode};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use super::endpoint::Endpoint;
use super::login::{Asker, authorization};
use crate::failure::Failure;
use crate::http_client::{LARGEST_BODY, secure, sender};

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than a registry waits for its topic.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(90);
/// The pauses before the repeats of a request to a busy registry.
const PAUSES_MS: [u64; 6] = [100, 400, 1000, 2000, 4000, 8000];

pub(super) struct Transport {
    /// The one in use is the first.
    endpoints: Vec<Endpoint>,
    brokers: String,
    connection: Option<Connection>,
    runtime: Runtime,
}

struct Connection {
    sender: SendRequest<Body>,
    is_private: bool,
    /// Set after the registry has asked for credentials.
    login: Option<HeaderValue>,
}

impl Transport {
    pub(super) fn new(endpoints: Vec<Endpoint>, brokers: &str) -> Result<Transport, Failure> {
        let runtime = Builder::new_current_thread().enable_all().build();
        let failed = |error| Failure::Registry { url: endpoints[0].to_string(), why: error };
        let runtime = runtime.map_err(|error| failed(error.to_string()))?;
        Ok(Transport { endpoints, brokers: brokers.to_owned(), connection: None, runtime })
    }

    pub(super) fn endpoint(&self) -> &Endpoint {
        &self.endpoints[0]
    }

    pub(super) fn login(&self) -> Option<Secret> {
        self.connection.as_ref()?.login.as_ref()?.to_str().ok().map(Secret::from)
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
            let sent = self.send_with_login(method, path, body);
            let (status, response) =
                sent.map_err(|why| Failure::Registry { url: self.endpoint().to_string(), why })?;
            match pauses.next().filter(|_| matches!(status.as_u16(), 429 | 502..=504)) {
                Some(pause) => sleep(Duration::from_millis(pause)),
                None => return Ok((status, response)),
            }
        }
    }

    fn send_with_login(
        &mut self,
        method: &Method,
        path: &str,
        body: &Bytes,
    ) -> Result<(StatusCode, Bytes), String> {
        let mut response = self.exchange(method, path, body, false)?;
        if response.0 == StatusCode::UNAUTHORIZED {
            response = self.exchange(method, path, body, true)?;
        }
        match response.0 {
            StatusCode::UNAUTHORIZED => Err("the credentials were not accepted".to_owned()),
            _ => Ok(response),
        }
    }

    /// A kept connection may have been closed, so a failure on one is repeated on a new one.
    fn exchange(
        &mut self,
        method: &Method,
        path: &str,
        body: &Bytes,
        logs_in: bool,
    ) -> Result<(StatusCode, Bytes), String> {
        let is_kept = self.connection.is_some();
        let mut connection = self.connection.take().map_or_else(|| self.connect(), Ok)?;
        let endpoint = self.endpoint();
        if logs_in {
            let (is_private, brokers) = (connection.is_private, self.brokers.as_str());
            let asker = Asker { endpoint, is_private, brokers };
            let text = authorization(ClientSettings::current(), &asker)?;
            let mut login = HeaderValue::from_str(text.expose())
                .map_err(|_| "the token has a character that HTTP does not allow")?;
            login.set_sensitive(true);
            connection.login = Some(login);
        }
        let exchanged = self.runtime.block_on(async {
            timeout(RESPONSE_TIMEOUT, connection.exchange(endpoint, method, path, body)).await
        });
        match exchanged.map_err(|_| format!("no response within {RESPONSE_TIMEOUT:?}"))? {
            Ok(response) => {
                self.connection = Some(connection);
                Ok(response)
            }
            Err(_) if is_kept => self.exchange(method, path, body, logs_in),
            Err(error) if endpoint.is_https => Err(error.to_string()),
            Err(error) => Err(format!("{error}; a registry with TLS needs https://")),
        }
    }

    /// To the first endpoint that accepts.
    fn connect(&mut self) -> Result<Connection, String> {
        let mut untried = self.endpoints.len();
        loop {
            let opening = async { timeout(CONNECT_TIMEOUT, open(self.endpoint())).await };
            let opened = self.runtime.block_on(opening);
            let opened = opened.unwrap_or_else(|_| Err(unreachable("no connection in time")));
            untried -= 1;
            if opened.is_ok() || untried == 0 {
                return opened;
            }
            self.endpoints.rotate_left(1);
        }
    }
}

fn unreachable(why: impl std::fmt::Display) -> String {
    format!("{why}; is --registry the broker's schema.registry.listener, and is that on?")
}

async fn open(endpoint: &Endpoint) -> Result<Connection, String> {
    let socket = TcpStream::connect((endpoint.host.as_str(), endpoint.port)).await;
    let socket = socket.map_err(unreachable)?;
    socket.set_nodelay(true).map_err(unreachable)?;
    let is_loopback = socket.peer_addr().map_err(unreachable)?.ip().is_loopback();
    let sender = match endpoint.is_https {
        true => sender(secure(socket, &endpoint.host, &*tls()?).await?).await,
        false => sender(socket).await,
    };
    let sender = sender.map_err(|error| error.to_string())?;
    Ok(Connection { sender, is_private: endpoint.is_https || is_loopback, login: None })
}

/// As for the brokers, with `schema.registry.ssl.*` in place of `ssl.*`.
fn tls() -> Result<Arc<TlsClient>, String> {
    const PREFIX: &str = "schema.registry.";
    let settings = ClientSettings::current();
    let own = settings.properties().names().filter_map(|name| name.strip_prefix(PREFIX));
    let own = own.filter(|name| name.starts_with("ssl.")).count();
    let loaded = match own {
        0 => settings.tls(),
        _ => TlsClient::new(&settings.properties().with_prefix(PREFIX)).map(Into::into),
    };
    loaded.map_err(|error| error.to_string())
}

impl Connection {
    async fn exchange(
        &mut self,
        endpoint: &Endpoint,
        method: &Method,
        path: &str,
        body: &Bytes,
    ) -> Result<(StatusCode, Bytes), Box<dyn Error>> {
        let mut request = Request::builder().method(method).uri(format!("{}{path}", endpoint.path));
        request = request.header(HOST, &endpoint.authority);
        request = request.header(ACCEPT, format!("{MEDIA_TYPE}, application/json"));
        if !body.is_empty() {
            request = request.header(CONTENT_TYPE, MEDIA_TYPE);
        }
        if let Some(login) = &self.login {
            request = request.header(AUTHORIZATION, login);
        }
        self.sender.ready().await?;
        let response = self.sender.send_request(request.body(Body::from(body.clone()))?).await?;
        let (head, body) = response.into_parts();
        Ok((head.status, to_bytes(Body::new(body), LARGEST_BODY).await?))
    }
}
