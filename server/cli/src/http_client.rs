//! Asks a broker's HTTP listener.

use std::error::Error;
use std::sync::Once;
use std::thread::sleep;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use bytes::Bytes;
use clap::Args;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{AUTHORIZATION, HOST, HeaderValue};
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::failure::Failure;
use super::output::{OutputFormat, print_warning};
use corelog_client::{ClientSettings, SecurityFlags, tls_error};
use corelog_config::setting::Unit;
use corelog_config::{DEFAULT_HTTP_LISTENER, units};
use corelog_metrics::names::HIDDEN_HEADER;
use corelog_metrics::report::Health;
use corelog_metrics::traffic::Traffic;
use corelog_security::protocol::SecurityProtocol;
use corelog_security::sasl::Mechanism;
use corelog_security::tls::{TlsClient, explain, server_name};

const PATIENCE: Duration = Duration::from_secs(30);
pub(super) const LARGEST_BODY: usize = 256 << 20;

const HIDDEN_NAMES: &str = "the node is secured, so pseudonyms stand for the names of topics, \
    groups and clients; run this on its host with the --command-config of a SASL user who has \
    DESCRIBE on the cluster. If you did, check that user's password and ACLs";

/// What the commands that watch a broker are told.
#[derive(Debug, Args)]
pub(super) struct WatchArguments {
    /// The broker's http.listener; with TLS, https://HOST:PORT
    #[arg(long, value_name = "HOST:PORT", env = "CORELOG_HTTP_LISTENER")]
    #[arg(default_value = DEFAULT_HTTP_LISTENER)]
    http: String,
    /// For how long traffic is measured, such as 500ms or 10s
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = interval)]
    interval: Duration,
    /// Show the traffic since the broker's start instead, at once
    #[arg(long, conflicts_with = "interval")]
    pub(super) since_start: bool,
    /// How to print
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    pub(super) output: OutputFormat,
    // Installed for the whole process before the command runs.
    #[command(flatten)]
    _security: SecurityFlags,
}

/// A failure of TLS or of the login.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Refusal(String);

fn interval(text: &str) -> Result<Duration, &'static str> {
    let ms = units::parse(text, Unit::Millis).filter(|ms| *ms >= 100);
    ms.map(|ms| Duration::from_millis(ms.unsigned_abs())).ok_or("at least 100ms, such as 5s")
}

impl WatchArguments {
    /// The JSON at a path.
    pub(super) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        let (scheme, address) = match self.http.strip_prefix("https://") {
            Some(address) => ("https", address),
            None => ("http", self.http.trim_start_matches("http://")),
        };
        let (address, is_https) = (address.trim_end_matches('/'), scheme == "https");
        let ask = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(async { timeout(PATIENCE, get(address, is_https, path)).await? })
        };
        ask().map_err(|error: Box<dyn Error>| {
            let (url, why) = (format!("{scheme}://{address}{path}"), error.to_string());
            match error.is::<Refusal>() {
                true => Failure::HttpSecurity { url, why },
                false => Failure::Http { url, why },
            }
        })
    }

    /// The traffic of the next interval. `last` has the counters at the end of the one before.
    pub(super) fn measure(&self, last: &mut Option<Traffic>) -> Result<Traffic, Failure> {
        let earlier = last.take().map_or_else(|| self.get("/traffic"), Ok)?;
        if self.since_start {
            return Ok(earlier);
        }
        sleep(self.interval);
        Ok(last.insert(self.get("/traffic")?).clone().since(&earlier))
    }
}

/// Sends credentials only to a listener that asks for them.
async fn get<T: DeserializeOwned>(
    address: &str,
    is_https: bool,
    path: &str,
) -> Result<T, Box<dyn Error>> {
    let request = || Request::get(path).header(HOST, address).body(Body::empty());
    let socket = TcpStream::connect(address).await?;
    let is_local = socket.peer_addr()?.ip().is_loopback();
    let mut response = send(socket, address, is_https, request()?).await?;
    let hides_names = |response: &Response<Bytes>| response.headers().contains_key(HIDDEN_HEADER);
    let login = match response.status() {
        StatusCode::UNAUTHORIZED => Some(credentials(is_https || is_local).map_err(Refusal)?),
        _ if is_local && hides_names(&response) => credentials(true).ok(),
        _ => None,
    };
    if let Some(login) = login {
        let (socket, mut request) = (TcpStream::connect(address).await?, request()?);
        request.headers_mut().insert(AUTHORIZATION, login);
        response = send(socket, address, is_https, request).await?;
    }
    if hides_names(&response) {
        static WARNING: Once = Once::new();
        WARNING.call_once(|| print_warning(HIDDEN_NAMES));
    }
    let (status, body) = (response.status(), response.into_body());
    let refusal = match status {
        StatusCode::OK => return Ok(serde_json::from_slice(&body)?),
        StatusCode::UNAUTHORIZED => "the credentials were not accepted",
        StatusCode::FORBIDDEN => "the user needs DESCRIBE on the cluster",
        _ => {
            let health = serde_json::from_slice(&body).ok();
            let problem = health.and_then(|mut all: Health| all.problems.pop());
            return Err(problem.map_or(status.to_string(), |problem| problem.reason).into());
        }
    };
    Err(Refusal(format!("{status}: {refusal}")).into())
}

fn credentials(is_private: bool) -> Result<HeaderValue, String> {
    let security = &ClientSettings::current().security;
    let sasl = security.sasl.as_ref();
    let sasl = sasl.ok_or("the listener requires a login; use --command-config or --sasl-user")?;
    if !is_private && !is_sent_in_clear(security.protocol, sasl.mechanism()) {
        return Err("the listener has no TLS, so the credentials were not sent; use \
                    http.security.protocol=SASL_SSL, or run this on the broker's host"
            .to_owned());
    }
    let text = sasl.http_authorization().map_err(|error| error.to_string())?;
    let mut value = HeaderValue::from_str(text.expose()).map_err(|error| error.to_string())?;
    value.set_sensitive(true);
    Ok(value)
}

/// Whether a login to a broker reveals the secret to the network already.
pub(super) fn is_sent_in_clear(protocol: SecurityProtocol, mechanism: Mechanism) -> bool {
    !protocol.uses_tls() && matches!(mechanism, Mechanism::Plain | Mechanism::OauthBearer)
}

async fn send(
    socket: TcpStream,
    address: &str,
    is_https: bool,
    request: Request<Body>,
) -> Result<Response<Bytes>, Box<dyn Error>> {
    if !is_https {
        return exchange(socket, request).await.map_err(|error| match error.is::<hyper::Error>() {
            true => format!("{error}; a listener with TLS needs --http https://{address}").into(),
            false => error,
        });
    }
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let tls = ClientSettings::current().tls()?;
    let socket = secure(socket, host.trim_matches(['[', ']']), &tls).await.map_err(Refusal)?;
    exchange(socket, request).await
}

/// Makes the TLS handshake with `host`.
pub(super) async fn secure(
    socket: TcpStream,
    host: &str,
    tls: &TlsClient,
) -> Result<TlsStream<TcpStream>, String> {
    TlsConnector::from(tls.config()).connect(server_name(host)?, socket).await.map_err(|error| {
        let why = tls_error(&error).map_or_else(|| error.to_string(), explain);
        format!("TLS failed: {why}")
    })
}

/// Starts HTTP/1.1 on a socket.
pub(super) async fn sender(
    socket: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> hyper::Result<SendRequest<Body>> {
    let (sender, connection) = handshake(TokioIo::new(socket)).await?;
    tokio::spawn(connection);
    Ok(sender)
}

async fn exchange(
    socket: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    request: Request<Body>,
) -> Result<Response<Bytes>, Box<dyn Error>> {
    let (head, body) = sender(socket).await?.send_request(request).await?.into_parts();
    Ok(Response::from_parts(head, to_bytes(Body::new(body), LARGEST_BODY).await?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn http_reveals_no_secret_that_the_login_to_a_broker_protects() {
        for (protocol, mechanism, expected) in [
            (SecurityProtocol::SaslPlaintext, Mechanism::Plain, true),
            (SecurityProtocol::SaslPlaintext, Mechanism::ScramSha512, false),
            (SecurityProtocol::SaslSsl, Mechanism::Plain, false),
        ] {
            assert_eq!(is_sent_in_clear(protocol, mechanism), expected);
        }
    }
}
