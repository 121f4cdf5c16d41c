//! A connection to one broker, with one request at a time.

use std::any::Any;
use std::fmt;
use std::io::{self, ErrorKind, IoSlice};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use corelog_security::sasl::SaslClient;
use corelog_security::session::{Login, LoginStep};
use corelog_security::tls::{TlsClient, server_name};
use corelog_wire::api::{ApiKey, Message, Request};
use corelog_wire::frame::{self, PREFIX};
use corelog_wire::header::{correlation_id, decode_response, encode_request};
use corelog_wire::messages as m;
use corelog_wire::messages::api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse};
use corelog_wire::writer::Piece;
use futures_util::FutureExt;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream, lookup_host};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;

use super::wait::after;
use crate::connection::{
    CONNECT_TIMEOUT, Options, connect_failure, failure, handshake_failure, split,
};
use crate::error::ClientError;
use crate::stream::StreamError;
use crate::versions;

/// What errors call the other end of a socket pair.
const THIS_NODE: &str = "this node";
/// A response of this size takes one read.
const FIRST_READ: usize = 1 << 10;

trait Transport: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Transport for T {}

/// A connection with the versions that its broker serves.
pub struct Connection {
    address: String,
    options: Options,
    socket: Box<dyn Transport>,
    served: Vec<ApiVersion>,
    correlation_id: i32,
    /// Also set during a call, so that a call that is cancelled leaves it set.
    is_broken: bool,
    /// The next re-authentication (KIP-368).
    renew_at: Option<Instant>,
    /// The broker reads no request before this time (KIP-219).
    throttled_until: Option<Instant>,
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection").field("address", &self.address).finish_non_exhaustive()
    }
}

impl Connection {
    /// Connects to `HOST:PORT`, asks for the versions it serves, and logs in.
    pub async fn open(address: &str, mut options: Options) -> Result<Connection, ClientError> {
        let Some(sasl) = options.security.sasl.clone() else {
            return Connection::start(address, options).await;
        };
        let mut readings = readings(&sasl).into_iter();
        loop {
            let reading = readings.next().expect("the last reading ends the loop");
            options.security.sasl = Some(reading.clone());
            match Connection::start(address, options.clone()).await {
                Err(ClientError::Authentication { .. }) if readings.len() > 0 => {}
                result => return result.inspect(|_| prefer(&sasl, &reading)),
            }
        }
    }

    /// Takes a socket whose other end this node serves as already authenticated. The TLS and SASL
    /// of `options` are not used.
    pub async fn over(socket: UnixStream, options: Options) -> Result<Connection, ClientError> {
        let options = Options { security: Default::default(), ..options };
        Connection::greet(THIS_NODE, Box::new(socket), options).await
    }

    async fn start(address: &str, options: Options) -> Result<Connection, ClientError> {
        let tcp = connect(address, CONNECT_TIMEOUT.min(options.timeout)).await?;
        let socket: Box<dyn Transport> = match &options.security.tls {
            Some(tls) => {
                let handshake = Box::pin(start_tls(tcp, split(address)?.0, tls));
                let secured = within(options.timeout, handshake).await;
                secured.map_err(|error| handshake_failure(address, &error))?
            }
            None => Box::new(tcp),
        };
        Connection::greet(address, socket, options).await
    }

    async fn greet(
        address: &str,
        socket: Box<dyn Transport>,
        options: Options,
    ) -> Result<Connection, ClientError> {
        let mut connection = Connection {
            address: address.to_owned(),
            options,
            socket,
            served: Vec::new(),
            correlation_id: 0,
            is_broken: false,
            renew_at: None,
            throttled_until: None,
        };
        let mut response = connection.api_versions(ApiVersionsRequest::SERVED.max).await?;
        if let Some(version) = versions::fallback(&response) {
            response = connection.api_versions(version).await?;
        }
        connection.served = response.api_keys;
        connection.log_in().await?;
        Ok(connection)
    }

    /// Its further requests have another client id.
    #[must_use]
    pub fn named(mut self, client_id: &'static str) -> Connection {
        self.options.client_id = client_id;
        self
    }

    /// Sends a request and waits for its response, at most for the timeout. A call that is
    /// cancelled leaves the connection broken.
    pub async fn call<R: Request>(&mut self, request: &R) -> Result<R::Response, ClientError> {
        let version = self.version::<R>()?;
        let frame = self.encode(request, version)?;
        let frame = self.exchange(R::API, frame).await?;
        let response = self.decode::<R>(frame, version)?;
        self.throttled_until = throttle_time(&response).map(after);
        Ok(response)
    }

    /// A call in `version` whose response is read only after `admit`, which gets its size. The
    /// timeout is for each read, so that a large response can pass a slow link.
    pub async fn call_admitted<R: Request, F: Future>(
        &mut self,
        request: &R,
        version: i16,
        admit: impl FnOnce(usize) -> F,
    ) -> Result<(R::Response, F::Output), ClientError> {
        let frame = self.encode(request, version)?;
        self.begin(R::API).await?;
        let limit = self.options.timeout;
        let head = within(limit, self.send(&frame)).await;
        let (mut received, size) = head.map_err(|error| self.failed(R::API, error))?;
        let admitted = admit(size).await;
        received.reserve(size.saturating_sub(received.len()));
        while received.len() < size {
            let more = received.len() + 1;
            let read = within(limit, self.fill(&mut received, more)).await;
            read.map_err(|error| self.failed(R::API, error.into()))?;
        }
        let frame = self.correlate(R::API, only_response(received, size))?;
        let response = self.decode::<R>(frame, version)?;
        self.throttled_until = throttle_time(&response).map(after);
        Ok((response, admitted))
    }

    /// Whether the server lists this API key, which may be a private one.
    #[must_use]
    pub fn serves(&self, key: i16) -> bool {
        self.served.iter().any(|served| served.api_key == key)
    }

    /// The newest version of an API that both sides speak.
    pub fn version<R: Message>(&self) -> Result<i16, ClientError> {
        versions::newest(&self.address, &self.served, R::API, R::SERVED)
    }

    /// Changes the longest wait for a response.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.options.timeout = timeout;
    }

    /// The address that it was opened with.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Whether a call has failed or was cancelled, so that no other can follow.
    #[must_use]
    pub fn is_broken(&self) -> bool {
        self.is_broken
    }

    /// Whether the broker has closed this idle connection, or has written to it unasked.
    pub(super) fn is_closed(&mut self) -> bool {
        self.is_broken |= self.socket.read(&mut [0]).now_or_never().is_some();
        self.is_broken
    }

    pub(super) fn throttled_until(&self) -> Option<Instant> {
        self.throttled_until
    }

    async fn api_versions(&mut self, version: i16) -> Result<ApiVersionsResponse, ClientError> {
        let frame = self.encode(&versions::request(self.options.client_id), version)?;
        let frame = self.exchange(ApiKey::ApiVersions, frame).await?;
        let version = versions::of_response(&frame, version);
        self.decode::<ApiVersionsRequest>(frame, version)
    }

    fn encode<R: Request>(&self, request: &R, version: i16) -> Result<Vec<Bytes>, ClientError> {
        let bytes = |piece| match piece {
            Piece::Bytes(bytes) => bytes,
            Piece::Hole { .. } => unreachable!("only responses have holes"),
        };
        match encode_request(version, self.correlation_id, Some(self.options.client_id), request) {
            Ok(frame) => Ok(frame.into_pieces().map(bytes).collect()),
            Err(error) => Err(self.failed(R::API, StreamError::Encode(error))),
        }
    }

    fn decode<R: Request>(
        &mut self,
        frame: Bytes,
        version: i16,
    ) -> Result<R::Response, ClientError> {
        let decoded = decode_response::<R::Response>(frame, version);
        self.is_broken = decoded.is_err();
        let (_, response) = decoded.map_err(|why| self.failed(R::API, StreamError::Decode(why)))?;
        Ok(response)
    }

    async fn exchange(&mut self, api: ApiKey, frame: Vec<Bytes>) -> Result<Bytes, ClientError> {
        self.begin(api).await?;
        let result = within(self.options.timeout, self.round_trip(&frame)).await;
        self.correlate(api, result)
    }

    /// Leaves the connection broken until the response is decoded.
    async fn begin(&mut self, api: ApiKey) -> Result<(), ClientError> {
        if std::mem::replace(&mut self.is_broken, true) {
            let error = io::Error::other("an earlier request has failed or was cancelled");
            return Err(self.failed(api, error.into()));
        }
        if let Some(until) = self.throttled_until.take() {
            tokio::time::sleep_until(until).await;
        }
        if self.renew_at.is_some_and(|due| Instant::now() >= due) {
            self.log_in().await?;
        }
        Ok(())
    }

    fn correlate(
        &mut self,
        api: ApiKey,
        result: Result<Bytes, StreamError>,
    ) -> Result<Bytes, ClientError> {
        let response = result.map_err(|error| self.failed(api, error))?;
        let (expected, found) = (self.correlation_id, correlation_id(&response));
        if found != Some(expected) {
            return Err(self.failed(api, StreamError::Correlation { expected, found }));
        }
        // A login has the highest ids.
        self.correlation_id = (expected + 1) % (i32::MAX / 2);
        Ok(response)
    }

    async fn round_trip(&mut self, request: &[Bytes]) -> Result<Bytes, StreamError> {
        let (mut received, size) = self.send(request).await?;
        self.fill(&mut received, size).await?;
        only_response(received, size)
    }

    /// Writes a request's pieces. Returns the first bytes of the response, and its size.
    async fn send(&mut self, request: &[Bytes]) -> Result<(BytesMut, usize), StreamError> {
        let mut slices = Vec::from_iter(request.iter().map(|piece| IoSlice::new(piece)));
        let mut left = &mut slices[..];
        while !left.is_empty() {
            match self.socket.write_vectored(left).await? {
                0 => return Err(io::Error::from(ErrorKind::WriteZero).into()),
                written => IoSlice::advance_slices(&mut left, written),
            }
        }
        self.socket.flush().await?;
        let mut received = BytesMut::with_capacity(FIRST_READ);
        self.fill(&mut received, PREFIX).await?;
        let prefix = received.get_i32().to_be_bytes();
        let size = frame::size(prefix, self.options.response_max).map_err(StreamError::Frame)?;
        Ok((received, size))
    }

    async fn fill(&mut self, received: &mut BytesMut, len: usize) -> io::Result<()> {
        received.reserve(len.saturating_sub(received.len()));
        while received.len() < len {
            if self.socket.read_buf(received).await? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }

    /// Authenticates or re-authenticates, if the options have SASL.
    async fn log_in(&mut self) -> Result<(), ClientError> {
        let Some(sasl) = &self.options.security.sasl else { return Ok(()) };
        let login = Login::new(sasl, split(&self.address)?.0, self.options.client_id);
        let newest = self.version::<m::sasl_authenticate::SaslAuthenticateRequest>();
        let login = Box::new(login.up_to(newest.unwrap_or(i16::MAX)));
        let result = within(self.options.timeout, self.converse(login)).await;
        let renew_after = result.map_err(|error| self.failed(ApiKey::SaslAuthenticate, error))?;
        self.renew_at = renew_after.map(after);
        Ok(())
    }

    async fn converse(&mut self, mut login: Box<Login>) -> Result<Option<Duration>, StreamError> {
        let mut response = None;
        loop {
            // A step may derive a key, or wait for a KDC or a token endpoint.
            let stepped = spawn_blocking(move || (login.step(response), login)).await;
            let (step, same) = stepped.map_err(io::Error::other)?;
            login = same;
            match step.map_err(StreamError::Login)? {
                LoginStep::Send(frame) => {
                    let size = u32::try_from(frame.len()).map_err(io::Error::other)?;
                    let framed = [&size.to_be_bytes()[..], &frame[..]].concat();
                    response = Some(self.round_trip(&[framed.into()]).await?);
                }
                LoginStep::Done { renew_after } => return Ok(renew_after),
            }
        }
    }

    fn failed(&self, api: ApiKey, error: StreamError) -> ClientError {
        failure(&self.address, &self.options, api, error)
    }
}

fn only_response(received: BytesMut, size: usize) -> Result<Bytes, StreamError> {
    if received.len() > size {
        return Err(io::Error::other("more than one response has arrived").into());
    }
    Ok(received.freeze())
}

async fn within<T, E: From<io::Error>>(
    limit: Duration,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    timeout(limit, work).await.unwrap_or_else(|_| Err(io::Error::from(ErrorKind::TimedOut).into()))
}

/// Tries every address of the name; the last failure counts.
async fn connect(address: &str, limit: Duration) -> Result<TcpStream, ClientError> {
    let found = within(limit, lookup_host(split(address)?)).await;
    let found = found.map_err(|error| ClientError::Unknown { address: address.into(), error })?;
    let mut last = None;
    for candidate in Vec::from_iter(found) {
        let connected = within(limit, TcpStream::connect(candidate)).await;
        match connected.and_then(|tcp| tcp.set_nodelay(true).map(|()| tcp)) {
            Ok(tcp) => return Ok(tcp),
            Err(error) => last = Some(error),
        }
    }
    Err(connect_failure(address, last))
}

async fn start_tls(tcp: TcpStream, host: &str, tls: &TlsClient) -> io::Result<Box<dyn Transport>> {
    let name = server_name(host).map_err(|why| io::Error::new(ErrorKind::InvalidInput, why))?;
    Ok(Box::new(TlsConnector::from(tls.config()).connect(name, tcp).await?))
}

/// The readings of the credentials, in the order of [`SaslClient::try_readings`].
fn readings(sasl: &Arc<SaslClient>) -> Vec<Arc<SaslClient>> {
    let found = std::cell::RefCell::new(Vec::new());
    let note = |reading: &Arc<SaslClient>| -> Result<(), ()> {
        found.borrow_mut().push(reading.clone());
        Err(())
    };
    let _ = sasl.try_readings(note, |_| true);
    found.into_inner()
}

/// Later logins begin with the reading that has worked.
fn prefer(sasl: &Arc<SaslClient>, working: &Arc<SaslClient>) {
    let _ = sasl.try_readings(|one| Arc::ptr_eq(one, working).then_some(()).ok_or(()), |_| true);
}

/// The pause that a quota demands, in the responses that callers can have at a high rate. After
/// any other response the broker's muting of the connection is the only delay.
fn throttle_time(response: &dyn Any) -> Option<Duration> {
    macro_rules! of {
        ($($module:ident::$name:ident),*) => {
            None$(.or(response.downcast_ref::<m::$module::$name>().map(|it| it.throttle_time_ms)))*
        };
    }
    let ms = of!(
        produce::ProduceResponse,
        fetch::FetchResponse,
        metadata::MetadataResponse,
        list_offsets::ListOffsetsResponse,
        offset_commit::OffsetCommitResponse,
        offset_fetch::OffsetFetchResponse,
        describe_configs::DescribeConfigsResponse
    );
    u64::try_from(ms?).ok().filter(|ms| *ms > 0).map(Duration::from_millis)
}
