//! One connection: its TLS handshake, and each request's way to the router.

use std::convert::Infallible;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes, HttpBody};
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, AUTHORIZATION, CONNECTION,
    EXPECT, RETRY_AFTER, VARY,
};
use axum::http::{HeaderMap, HeaderValue, Method, Request, StatusCode, Version};
use axum::response::{IntoResponse, Response};
use corelog_client::nonblocking::Caller;
use corelog_security::principal::Principal;
use corelog_security::session::printable;
use corelog_security::tls::explain;
use hyper::body::{Frame, Incoming, SizeHint};
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, copy, sink};
use tokio::net::TcpStream;
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::activity::{Activity, Phase, Recorded};
use crate::admission::Admission;
use crate::cut;
use crate::error::ApiError;
use crate::log_gate::LogGate;
use crate::origin::OriginPolicy;
use crate::request_login::RequestLogin;
use crate::stage::Stage;
use crate::tenant::Tenant;
use crate::visitor::{LoginBy, Visitor};

/// Bytes of a request's head, and of each of a connection's two buffers.
const BUFFER_BYTES: usize = 64 << 10;

/// How long the input of a finished connection is discarded. Closing a socket with unread input
/// resets it, and the client would lose the response that refuses its large body.
const LINGER: Duration = Duration::from_secs(5);
const LINGER_AT_STOP: Duration = Duration::from_millis(100);

/// How long a connection waits for a node that is starting.
const START_WAIT: Duration = Duration::from_secs(2);

/// What the connections of a listener share.
pub(crate) struct Site {
    pub(crate) name: &'static str,
    pub(crate) router: TowerToHyperService<Router>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) login_by: LoginBy,
    pub(crate) origins: OriginPolicy,
}

/// Logs that a limit has closed a connection, unless that was logged recently.
pub(crate) fn log_closed(site: &Site, peer: SocketAddr, why: &str) {
    static LOG: LogGate = LogGate::new();
    if LOG.opens() {
        tracing::warn!(service = site.name, %peer, why, "closed an HTTP connection");
    }
}

pub(crate) async fn serve(
    site: Arc<Site>,
    socket: std::net::TcpStream,
    peer: SocketAddr,
    activity: Arc<Activity>,
) {
    let socket = match TcpStream::from_std(socket) {
        Ok(socket) => Recorded { socket, activity: activity.clone() },
        Err(error) => return log_closed(&site, peer, &error.to_string()),
    };
    // The handshake waits too, since the node's recovery may replace the truststore.
    let ready = await_serving().await;
    let Some(tls) = &site.admission.tls else {
        let principal = ready.and(site.admission.of_connection(None));
        return Box::pin(Connection::new(site, peer, activity, principal).run(socket)).await;
    };
    // A client without a certificate gets a response that says so.
    match Box::pin(TlsAcceptor::from(tls.config_allowing_anonymous()).accept(socket)).await {
        Ok(mut stream) => {
            let chain = stream.get_ref().1.peer_certificates();
            activity.watch(tls.watch(chain));
            activity.enter(Phase::Idle);
            let principal = ready.and(site.admission.of_connection(chain));
            Box::pin(Connection::new(site, peer, activity.clone(), principal).run(&mut stream))
                .await;
            if activity.body.is_open() {
                _ = Box::pin(cut::fail_tls(stream)).await;
            }
        }
        Err(error) => match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(error) => log_closed(&site, peer, &explain(error)),
            None => tracing::debug!(%peer, %error, "an HTTP connection has failed"),
        },
    }
}

async fn await_serving() -> Result<(), ApiError> {
    _ = timeout(START_WAIT, Stage::Serving.reached()).await;
    let what = match Stage::current() {
        Stage::Serving => return Ok(()),
        Stage::Starting => "recovering its data or waiting for its quorum",
        Stage::Stopping => "stopping",
    };
    Err(ApiError::new(503, format!("This node is {what}; try again, or use another node")))
}

struct Connection {
    site: Arc<Site>,
    peer: SocketAddr,
    activity: Arc<Activity>,
    /// `None` if each request logs in.
    principal: Result<Option<Principal>, ApiError>,
    login: RequestLogin,
}

impl Connection {
    fn new(
        site: Arc<Site>,
        peer: SocketAddr,
        activity: Arc<Activity>,
        principal: Result<Option<Principal>, ApiError>,
    ) -> Connection {
        Connection { site, peer, activity, principal, login: RequestLogin::default() }
    }

    async fn run(self, mut stream: impl AsyncRead + AsyncWrite + Unpin) {
        let this = Arc::new(self);
        let service = service_fn(|request| this.clone().respond(request));
        let mut http = http1::Builder::new();
        // A vectored write keeps a response's own buffer, and so its charge, until it is sent.
        http.max_buf_size(BUFFER_BYTES).writev(true);
        let logs_in = matches!(this.principal, Ok(None)) && this.site.login_by == LoginBy::Listener;
        let serving = Box::pin(async {
            let mut connection = pin!(http.serve_connection(TokioIo::new(&mut stream), service));
            tokio::select! {
                biased;
                ended = connection.as_mut() => return ended,
                () = Stage::Stopping.reached() => connection.as_mut().graceful_shutdown(),
            }
            connection.await
        });
        let ended = tokio::select! {
            biased;
            ended = serving => ended,
            () = Box::pin(this.login.revoked(&this.site.admission, this.peer)), if logs_in => {
                let why = "the credentials of its request have expired or were removed";
                return log_closed(&this.site, this.peer, why);
            }
        };
        match ended {
            Ok(()) => {}
            Err(error) if error.is_parse_too_large() => {
                log_closed(&this.site, this.peer, "its request head is too large");
            }
            Err(error) => {
                tracing::debug!(peer = %this.peer, %error, "an HTTP connection has failed")
            }
        }
        if this.activity.body.is_open() {
            // hyper shuts the stream down after a whole body, so this body was cut.
            return;
        }
        let linger = async {
            stream.shutdown().await?;
            copy(&mut stream, &mut sink()).await
        };
        let patience = async {
            _ = timeout(LINGER, Stage::Stopping.reached()).await;
            sleep(LINGER_AT_STOP).await;
        };
        tokio::select! {
            _ = linger => {}
            () = patience => {}
        }
    }

    async fn respond(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<Response<Outgoing>, Infallible> {
        let has_chunks = request.version() != Version::HTTP_10;
        let is_unread = (!request.body().is_end_stream()).then(Arc::<AtomicBool>::default);
        let request = request.map(|body| Upload { body, is_unread: is_unread.clone() });
        let mut response = match self.site.origins.check(request.headers()) {
            Ok(None) => self.route(request).await,
            Ok(Some(origin)) => {
                let is_preflight = request.method() == Method::OPTIONS
                    && request.headers().contains_key(ACCESS_CONTROL_REQUEST_METHOD);
                let mut response = match is_preflight {
                    true => preflight(&request.into_parts().0.headers),
                    false => Box::pin(self.route(request)).await,
                };
                response.headers_mut().insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
                response.headers_mut().append(VARY, HeaderValue::from_static("Origin"));
                response
            }
            Err(error) => self.refuse(request, error),
        };
        // hyper closes such a connection, but would not tell the client, which may reuse it.
        if is_unread.is_some_and(|flag| flag.load(Ordering::Relaxed)) {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        if !has_chunks && response.body().size_hint().exact().is_none() {
            self.activity.body.begin();
        }
        Ok(response.map(|body| Outgoing { body, connection: self }))
    }

    async fn route(&self, mut request: Request<Upload>) -> Response {
        let (admission, header) = (&self.site.admission, request.headers().get(AUTHORIZATION));
        let known = match &self.principal {
            Ok(principal) if self.site.login_by == LoginBy::Router => {
                let (principal, admission) = (principal.clone(), admission.clone());
                let (peer, activity) = (self.peer, self.activity.clone());
                request.extensions_mut().insert(Visitor { peer, principal, admission, activity });
                let Ok(response) = self.site.router.call(request).await;
                return response;
            }
            Ok(principal) => principal.clone().or_else(|| admission.known(header)),
            Err(error) if error.status == StatusCode::SERVICE_UNAVAILABLE => {
                let headers = [(CONNECTION, "close"), (RETRY_AFTER, "1")];
                return (headers, self.refuse(request, error.clone())).into_response();
            }
            Err(error) => return self.refuse(request, error.clone()),
        };
        let principal = match known {
            Some(principal) => principal,
            None => match Box::pin(admission.log_in(self.peer, header.cloned())).await {
                Ok(principal) => principal,
                Err(refusal) => return *refusal,
            },
        };
        if matches!(self.principal, Ok(None)) {
            self.login.set(header.cloned());
        }
        let caller = Caller::new(&principal, self.peer.ip());
        self.activity.admit(Tenant::of(&caller));
        request.extensions_mut().insert(caller);
        request.extensions_mut().insert(admission.scheme());
        if awaits_continue(&request) {
            send_continue(request.body_mut()).await;
        }
        let Ok(response) = self.site.router.call(request).await;
        response
    }

    fn refuse(&self, request: Request<Upload>, error: ApiError) -> Response {
        static LOG: LogGate = LogGate::new();
        if LOG.opens() {
            let (service, why) = (self.site.name, error.message.as_str());
            let method = printable(request.method().as_str());
            tracing::warn!(service, peer = %self.peer, method, why, "denied an HTTP request");
        }
        error.into_response()
    }
}

/// Whether the client waits for `100 Continue` before a body of unknown length.
fn awaits_continue(request: &Request<Upload>) -> bool {
    let is_continue = |value: &HeaderValue| value.as_bytes().eq_ignore_ascii_case(b"100-continue");
    request.body().size_hint().exact().is_none()
        && request.version() == Version::HTTP_11
        && request.headers().get_all(EXPECT).iter().next_back().is_some_and(is_continue)
}

/// hyper sends `100 Continue` when the body is first polled, but not after the response's head.
/// A stream responds before it reads.
async fn send_continue(body: &mut Upload) {
    // Nothing is read before the first poll, so this poll takes no data.
    _ = poll_fn(|context| Poll::Ready(Pin::new(&mut *body).poll_frame(context))).await;
    yield_now().await;
}

/// Allows what a browser asks for on behalf of an allowed origin. It sends no credentials here.
fn preflight(request: &HeaderMap) -> Response {
    let mut response = StatusCode::NO_CONTENT.into_response();
    for (asked, allowed) in [
        (ACCESS_CONTROL_REQUEST_METHOD, ACCESS_CONTROL_ALLOW_METHODS),
        (ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_ALLOW_HEADERS),
    ] {
        if let Some(value) = request.get(asked) {
            response.headers_mut().insert(allowed, value.clone());
        }
    }
    response
}

/// The body of a request.
struct Upload {
    body: Incoming,
    /// Set if the body is dropped before its end. `None` after its end.
    is_unread: Option<Arc<AtomicBool>>,
}

impl HttpBody for Upload {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        if matches!(frame, Poll::Ready(None)) || self.body.is_end_stream() {
            self.is_unread = None;
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        self.is_unread.iter().for_each(|flag| flag.store(true, Ordering::Relaxed));
    }
}

/// The body of a response. Its end is the end of the request.
struct Outgoing {
    body: Body,
    connection: Arc<Connection>,
}

impl HttpBody for Outgoing {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for Outgoing {
    fn drop(&mut self) {
        self.connection.login.set(None);
        self.connection.activity.enter(Phase::Idle);
    }
}
