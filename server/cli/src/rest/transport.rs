//! Sends requests to a service on one kept connection. It follows no redirect.

use std::error::Error;
use std::fmt::Display;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use bytes::Bytes;
use corelog_security::secret::Secret;
use corelog_security::tls::TlsClient;
use hyper::client::conn::http1::SendRequest;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue};
use hyper::{Method, Request, StatusCode};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use super::endpoint::Endpoint;
use crate::embedded;
use crate::http_client::{secure, sender};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a wait looks for a cancellation in the console.
const CANCELLATION_POLL: Duration = Duration::from_millis(200);

/// What differs between the services.
pub(crate) trait Service {
    /// In messages, after "a".
    const NOUN: &str;
    /// What to check if no connection can be made.
    const REMEDY: &str;
    const CONTENT_TYPE: &str;
    const ACCEPT: &str;
    /// The most bytes in a response.
    const LARGEST_BODY: usize;

    fn response_timeout(method: &Method) -> Duration;

    fn tls(&self) -> Result<Arc<TlsClient>, String>;

    /// The `Authorization` header for a node that has asked for one, or why there is none.
    /// `is_private`: the connection has TLS or stays on this host.
    fn authorization(&self, endpoint: &Endpoint, is_private: bool) -> Result<Secret, String>;
}

pub(crate) struct Transport<S> {
    service: S,
    /// The one in use is the first.
    endpoints: Vec<Endpoint>,
    connection: Option<Connection>,
    runtime: Runtime,
}

struct Connection {
    sender: SendRequest<Body>,
    is_private: bool,
    has_answered: bool,
    /// Set after the node has asked for credentials.
    login: Option<HeaderValue>,
}

impl<S: Service> Transport<S> {
    /// Connects at the first request.
    pub(crate) fn new(service: S, endpoints: Vec<Endpoint>) -> Result<Self, String> {
        assert!(!endpoints.is_empty(), "a list of URLs has at least one");
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| error.to_string())?;
        Ok(Transport { service, endpoints, connection: None, runtime })
    }

    pub(crate) fn endpoint(&self) -> &Endpoint {
        &self.endpoints[0]
    }

    pub(crate) fn login(&self) -> Option<Secret> {
        self.connection.as_ref()?.login.as_ref()?.to_str().ok().map(Secret::from)
    }

    /// The node in use, and the others that have its scheme and would get its login.
    pub(crate) fn interchangeable(&self) -> Vec<&Endpoint> {
        let (first, login) = (self.endpoint(), self.login());
        let shares_login = |other: &Endpoint| {
            let Some(login) = &login else { return true };
            let was_private = self.connection.as_ref().is_some_and(|it| it.is_private);
            let is_private = other.is_https || was_private && other.host == first.host;
            let own = self.service.authorization(other, is_private);
            own.is_ok_and(|own| own.expose() == login.expose())
        };
        let others = self.endpoints[1..].iter();
        let others = others.filter(|it| it.is_https == first.is_https && shares_login(it));
        std::iter::once(first).chain(others).collect()
    }

    /// Sends the next request to the next node.
    pub(crate) fn fail_over(&mut self) {
        self.connection = None;
        self.endpoints.rotate_left(1);
    }

    /// Whether a node accepts a connection, or why the last one does not.
    pub(crate) fn reach(&mut self) -> Result<(), String> {
        self.connection = Some(self.connection.take().map_or_else(|| self.connect(), Ok)?);
        Ok(())
    }

    /// Logs in if the node asks. The request may arrive twice.
    pub(crate) fn send(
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
        let mut connection = self.connection.take().map_or_else(|| self.connect(), Ok)?;
        let endpoint = self.endpoint();
        if logs_in {
            let text = self.service.authorization(endpoint, connection.is_private)?;
            let mut login = HeaderValue::from_str(text.expose())
                .map_err(|_| "the token has a character that HTTP does not allow")?;
            login.set_sensitive(true);
            connection.login = Some(login);
        }
        let limit = S::response_timeout(method);
        let exchanged = self.wait(limit, connection.exchange::<S>(endpoint, method, path, body));
        match exchanged.ok_or_else(|| format!("no response within {limit:?}"))? {
            Ok(response) => {
                self.connection = Some(connection);
                Ok(response)
            }
            Err(_) if connection.has_answered => self.exchange(method, path, body, logs_in),
            Err(error) if endpoint.is_https || !error.is::<hyper::Error>() => {
                Err(error.to_string())
            }
            Err(error) => Err(format!("{error}; a {} with TLS needs https://", S::NOUN)),
        }
    }

    /// To the first endpoint that accepts.
    fn connect(&mut self) -> Result<Connection, String> {
        let mut untried = self.endpoints.len();
        loop {
            let opened = self.wait(CONNECT_TIMEOUT, open(&self.service, self.endpoint()));
            let opened = opened.unwrap_or_else(|| Err(unreachable::<S>("no connection in time")));
            untried -= 1;
            if opened.is_ok() || untried == 0 {
                return opened;
            }
            self.endpoints.rotate_left(1);
        }
    }

    /// `None` after `limit`, or once the console has cancelled the command.
    fn wait<T>(&self, limit: Duration, future: impl Future<Output = T>) -> Option<T> {
        let mut future = pin!(future);
        let polling = async {
            while !embedded::is_cancelled() {
                if let Ok(output) = timeout(CANCELLATION_POLL, &mut future).await {
                    return Some(output);
                }
            }
            None
        };
        self.runtime.block_on(async { timeout(limit, polling).await.ok().flatten() })
    }
}

fn unreachable<S: Service>(why: impl Display) -> String {
    format!("{why}; {}", S::REMEDY)
}

async fn open<S: Service>(service: &S, endpoint: &Endpoint) -> Result<Connection, String> {
    let failed = |error: std::io::Error| unreachable::<S>(error);
    let socket = TcpStream::connect((endpoint.host.as_str(), endpoint.port)).await;
    let socket = socket.map_err(failed)?;
    socket.set_nodelay(true).map_err(failed)?;
    let is_loopback = socket.peer_addr().map_err(failed)?.ip().is_loopback();
    let sender = match endpoint.is_https {
        true => sender(secure(socket, &endpoint.host, &*service.tls()?).await?).await,
        false => sender(socket).await,
    };
    let sender = sender.map_err(|error| error.to_string())?;
    let is_private = endpoint.is_https || is_loopback;
    Ok(Connection { sender, is_private, has_answered: false, login: None })
}

impl Connection {
    async fn exchange<S: Service>(
        &mut self,
        endpoint: &Endpoint,
        method: &Method,
        path: &str,
        body: &Bytes,
    ) -> Result<(StatusCode, Bytes), Box<dyn Error>> {
        let mut request = Request::builder().method(method).uri(format!("{}{path}", endpoint.path));
        request = request.header(HOST, &endpoint.authority).header(ACCEPT, S::ACCEPT);
        if !body.is_empty() {
            request = request.header(CONTENT_TYPE, S::CONTENT_TYPE);
        }
        if let Some(login) = &self.login {
            request = request.header(AUTHORIZATION, login);
        }
        self.sender.ready().await?;
        let response = self.sender.send_request(request.body(Body::from(body.clone()))?).await?;
        let (head, body) = response.into_parts();
        let body = to_bytes(Body::new(body), S::LARGEST_BODY).await.map_err(|error| {
            format!("the response is cut short or above {} MiB: {error}", S::LARGEST_BODY >> 20)
        })?;
        self.has_answered = true;
        Ok((head.status, body))
    }
}
