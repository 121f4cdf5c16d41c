//! A connection to one broker.

use std::io::{self, ErrorKind};
use std::marker::PhantomData;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Weak;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use corelog_security::endpoint::ClientSecurity;
use corelog_security::protocol::SecurityProtocol;
use corelog_security::tls::explain;
use corelog_wire::api::{ApiKey, Message, Request};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::frame::FrameError;
use corelog_wire::header::decode_response;
use corelog_wire::messages::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, SupportedFeatureKey,
};
use corelog_wire::messages::sasl_handshake::SaslHandshakeRequest;

use crate::error::ClientError;
use crate::socket::tls_error;
use crate::stream::{RESPONSE_MAX, Stream, StreamError};
use crate::versions;

pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The settings that differ between programs.
#[derive(Clone, Debug)]
pub struct Options {
    /// The client id, and the software name in `ApiVersions`.
    pub client_id: &'static str,
    /// The longest wait for one read or write.
    pub timeout: Duration,
    /// The size of the largest response that is read.
    pub response_max: usize,
    /// TLS and SASL.
    pub security: ClientSecurity,
}

impl Options {
    /// For PLAINTEXT, with the default limit for responses.
    #[must_use]
    pub const fn new(client_id: &'static str, timeout: Duration) -> Options {
        let protocol = SecurityProtocol::Plaintext;
        let security = ClientSecurity { protocol, tls: None, sasl: None };
        Options { client_id, timeout, response_max: RESPONSE_MAX, security }
    }

    /// These options with TLS and SASL.
    #[must_use]
    pub fn secured(self, security: &ClientSecurity) -> Options {
        Options { security: security.clone(), ..self }
    }
}

/// A connection with the versions that its broker serves.
#[derive(Debug)]
pub struct Connection {
    address: String,
    options: Options,
    stream: Stream,
    served: Vec<ApiVersion>,
    features: Vec<SupportedFeatureKey>,
    features_epoch: i64,
    is_broken: bool,
    /// Whether a request has had a response that a SASL listener gives only after a login.
    is_admitted: bool,
    /// The only APIs that may be sent, if the login has more rights than its user.
    allowed: Option<&'static [ApiKey]>,
}

/// A request that was sent and whose response is to be received.
#[derive(Debug)]
#[must_use]
pub struct Pending<R> {
    version: i16,
    request: PhantomData<R>,
}

impl<R> Pending<R> {
    fn into_version(self) -> i16 {
        self.version
    }
}

impl Connection {
    /// Connects to `HOST:PORT`, asks for the versions it serves, and logs in.
    pub fn open(address: &str, options: Options) -> Result<Connection, ClientError> {
        let Some(sasl) = &options.security.sasl else {
            return Connection::log_in(address, options);
        };
        sasl.try_readings(
            |reading| {
                let mut options = options.clone();
                options.security.sasl = Some(reading.clone());
                Connection::log_in(address, options)
            },
            |error| matches!(error, ClientError::Authentication { .. }),
        )
    }

    /// Takes a socket whose other end the node at `address` serves as already authenticated. The
    /// TLS and SASL of `options` are not used.
    pub fn over(
        socket: UnixStream,
        address: &str,
        options: Options,
    ) -> Result<Connection, ClientError> {
        // A stream makes only system calls that every connected socket has.
        let mut stream = Stream::from(TcpStream::from(OwnedFd::from(socket)));
        stream.set_client_id(options.client_id);
        stream.set_response_max(options.response_max);
        let timeout = options.timeout;
        let options = Options { security: ClientSecurity::default(), ..options };
        let mut connection = Connection::new(address, options, stream);
        connection.is_admitted = true;
        connection.set_timeout(timeout)?;
        connection.learn_versions()?;
        Ok(connection)
    }

    fn learn_versions(&mut self) -> Result<(), ClientError> {
        let response = self.api_versions()?;
        (self.served, self.features) = (response.api_keys, response.supported_features);
        self.features_epoch = response.finalized_features_epoch;
        Ok(())
    }

    fn log_in(address: &str, options: Options) -> Result<Connection, ClientError> {
        let mut connection = Connection::start(address, options)?;
        connection.learn_versions()?;
        if let Some(sasl) = connection.options.security.sasl.clone() {
            let login = connection.stream.login(split(address)?.0, &sasl);
            login.map_err(|error| connection.failed(ApiKey::SaslAuthenticate, error))?;
        }
        connection.is_admitted = connection.options.security.sasl.is_some();
        connection.stream.set_response_max(connection.options.response_max);
        Ok(connection)
    }

    /// Connects and starts TLS.
    fn start(address: &str, options: Options) -> Result<Connection, ClientError> {
        let mut stream = connect(address, &options)?;
        if let Some(tls) = &options.security.tls {
            let handshake = stream.socket().start_tls(split(address)?.0, tls);
            handshake.map_err(|error| handshake_failure(address, &error))?;
        }
        Ok(Connection::new(address, options, stream))
    }

    fn new(address: &str, options: Options, stream: Stream) -> Connection {
        Connection {
            address: address.to_owned(),
            options,
            stream,
            served: Vec::new(),
            features: Vec::new(),
            features_epoch: -1,
            is_broken: false,
            is_admitted: false,
            allowed: None,
        }
    }

    /// Refuses requests of other APIs from now on.
    pub fn restrict_to(&mut self, apis: &'static [ApiKey]) {
        self.allowed = Some(apis);
    }

    /// The socket while this connection lives, for another thread to shut down.
    pub fn socket(&mut self) -> Weak<TcpStream> {
        self.stream.socket().downgrade()
    }

    /// Changes the longest wait for one read or write.
    pub fn set_timeout(&mut self, timeout: Duration) -> Result<(), ClientError> {
        self.options.timeout = timeout;
        let result = self.stream.set_patience(timeout);
        result.map_err(|error| ClientError::Unreachable { address: self.address.clone(), error })
    }

    /// Whether a read or write has failed, so that responses may no longer match requests.
    #[must_use]
    pub fn is_broken(&self) -> bool {
        self.is_broken
    }

    /// Fails if the broker has closed this idle connection, on which `api` is to be sent next. A
    /// write would still succeed, and leave in doubt whether the request has arrived.
    pub fn check_open(&mut self, api: ApiKey) -> Result<(), ClientError> {
        self.stream.check_open().map_err(|error| self.failed(api, StreamError::Io(error)))
    }

    /// The address that it was opened with.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Sends a request and waits for its response.
    pub fn call<R: Request>(&mut self, request: &R) -> Result<R::Response, ClientError> {
        let pending = self.send(request)?;
        self.receive(pending)
    }

    /// The same in a version of the caller's choice.
    pub fn call_version<R: Request>(
        &mut self,
        request: &R,
        version: i16,
    ) -> Result<R::Response, ClientError> {
        self.send_version(request, version)?;
        self.receive(Pending::<R> { version, request: PhantomData })
    }

    /// Sends a request. Responses are received in the order in which requests were sent.
    pub fn send<R: Request>(&mut self, request: &R) -> Result<Pending<R>, ClientError> {
        let version = self.version::<R>()?;
        self.send_version(request, version)?;
        Ok(Pending { version, request: PhantomData })
    }

    /// Sends a request that gets no response: a Produce with `acks=0`.
    pub fn send_one_way<R: Request>(&mut self, request: &R) -> Result<(), ClientError> {
        let version = self.version::<R>()?;
        self.prepare(R::API)?;
        self.stream.send_one_way(version, request).map_err(|error| self.failed(R::API, error))
    }

    /// Receives the response to the oldest request without one.
    pub fn receive<R: Request>(&mut self, pending: Pending<R>) -> Result<R::Response, ClientError> {
        let frame = self.receive_into(R::API, BytesMut::new())?;
        self.decode::<R>(frame, pending.into_version())
    }

    /// Receives the response to the oldest request without one, as [`Stream::receive_into`] does.
    pub fn receive_into(&mut self, api: ApiKey, buffer: BytesMut) -> Result<Bytes, ClientError> {
        let frame = self.stream.receive_into(buffer).map_err(|error| self.failed(api, error))?;
        self.is_admitted |= api != ApiKey::ApiVersions;
        Ok(frame)
    }

    /// The stream, for a caller that pipelines by itself. No response may be outstanding.
    #[must_use]
    pub fn into_stream(self) -> Stream {
        self.stream
    }

    /// Whether the server lists this API key, which may be a private one.
    #[must_use]
    pub fn serves(&self, key: i16) -> bool {
        self.served.iter().any(|served| served.api_key == key)
    }

    /// Whether the server supports any level of a feature.
    #[must_use]
    pub fn supports(&self, feature: &str) -> bool {
        self.features.iter().any(|supported| *supported.name == *feature)
    }

    /// The features that the server supports.
    #[must_use]
    pub fn features(&self) -> &[SupportedFeatureKey] {
        &self.features
    }

    /// The server's metadata offset when it accepted this connection: Kafka reports the last one
    /// that it has applied, a Corelog broker the next.
    #[must_use]
    pub fn features_epoch(&self) -> i64 {
        self.features_epoch
    }

    /// The newest version of an API that both sides speak.
    pub fn version<R: Message>(&self) -> Result<i16, ClientError> {
        versions::newest(&self.address, &self.served, R::API, R::SERVED)
    }

    /// Asks for the served APIs and the current features.
    pub fn api_versions(&mut self) -> Result<ApiVersionsResponse, ClientError> {
        let answer = self.api_versions_in(ApiVersionsRequest::SERVED.max)?;
        versions::fallback(&answer).map_or(Ok(answer), |version| self.api_versions_in(version))
    }

    fn api_versions_in(&mut self, version: i16) -> Result<ApiVersionsResponse, ClientError> {
        self.send_version(&versions::request(self.options.client_id), version)?;
        let frame = self.receive_into(ApiKey::ApiVersions, BytesMut::new())?;
        let version = versions::of_response(&frame, version);
        self.decode::<ApiVersionsRequest>(frame, version)
    }

    /// Sends a request in a version of the caller's choice; see [`Connection::receive_into`].
    pub fn send_version<R: Request>(
        &mut self,
        request: &R,
        version: i16,
    ) -> Result<(), ClientError> {
        self.prepare(R::API)?;
        self.stream.send(version, request).map_err(|error| self.failed(R::API, error))
    }

    /// Precedes each request: checks its API, and renews the login if that is due.
    fn prepare(&mut self, api: ApiKey) -> Result<(), ClientError> {
        if self.allowed.is_some_and(|allowed| !allowed.contains(&api)) {
            let why = format!("{api} needs the caller's own login; use a terminal");
            return Err(ClientError::Caller { address: self.address.clone(), why });
        }
        if !self.stream.is_renewal_due() {
            return Ok(());
        }
        self.stream.renew().map_err(|error| self.failed(ApiKey::SaslAuthenticate, error))
    }

    /// The mechanisms of a listener that has closed this connection for want of a login. It lists
    /// them when a new connection asks for one that does not exist.
    fn required_mechanisms(&self) -> Option<String> {
        if self.is_admitted || !self.serves(ApiKey::SaslHandshake as i16) {
            return None;
        }
        let timeout = self.options.timeout.min(CONNECT_TIMEOUT);
        let options = Options { timeout, ..self.options.clone() };
        let mut other = Connection::start(&self.address, options).ok()?;
        let request = SaslHandshakeRequest { mechanism: "NONE".into() };
        let response = other.stream.call(1, &request).ok()?;
        let names = response.mechanisms.iter().map(|name| name.escape_debug().to_string());
        (response.error_code == ErrorCode::UnsupportedSaslMechanism)
            .then(|| Vec::from_iter(names).join(", "))
    }

    fn closed(&self, api: ApiKey) -> ClientError {
        let address = self.address.clone();
        let Some(mechanisms) = self.required_mechanisms() else {
            return ClientError::Closed { address, api };
        };
        let uses_tls = self.options.security.tls.is_some();
        let protocol = if uses_tls { "SASL_SSL" } else { "SASL_PLAINTEXT" };
        let why = format!(
            "the listener requires SASL; set security.protocol={protocol}, credentials, and \
             sasl.mechanism to one of {mechanisms}"
        );
        ClientError::Authentication { address, why }
    }

    fn decode<R: Request>(
        &mut self,
        frame: Bytes,
        version: i16,
    ) -> Result<R::Response, ClientError> {
        match decode_response(frame, version) {
            Ok((_, response)) => Ok(response),
            Err(error) => Err(self.failed(R::API, StreamError::Decode(error))),
        }
    }

    fn failed(&mut self, api: ApiKey, error: StreamError) -> ClientError {
        self.is_broken |= !matches!(error, StreamError::Encode(_));
        match failure(&self.address, &self.options, api, error) {
            ClientError::Closed { .. } => self.closed(api),
            error => error,
        }
    }
}

/// What an error of the connection to `address` means during a request of `api`.
pub(crate) fn failure(
    address: &str,
    options: &Options,
    api: ApiKey,
    error: StreamError,
) -> ClientError {
    let address = address.to_owned();
    match error {
        StreamError::Io(error) => match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => {
                ClientError::Silent { address, api, after: options.timeout }
            }
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => {
                closure(address, options, api)
            }
            _ => match tls_error(&error) {
                Some(error) => ClientError::Tls { address, why: explain(error) },
                None => ClientError::Io { address, api, error },
            },
        },
        StreamError::Login(error) => {
            ClientError::Authentication { address, why: error.to_string() }
        }
        // The first bytes of a TLS alert, read as a size.
        StreamError::Frame(FrameError::TooLarge { size, .. }) if size >> 16 == 0x1503 => {
            let why =
                format!("{error}, which is a TLS alert; set security.protocol to SSL or SASL_SSL");
            ClientError::NotKafka { address, why }
        }
        StreamError::Encode(error) => ClientError::Request { address, api, error },
        StreamError::Frame(_) | StreamError::Decode(_) | StreamError::Correlation { .. } => {
            ClientError::NotKafka { address, why: error.to_string() }
        }
    }
}

fn closure(address: String, options: &Options, api: ApiKey) -> ClientError {
    let why = match api {
        ApiKey::SaslAuthenticate => "closed the connection during the login; see its log",
        ApiKey::ApiVersions if options.security.tls.is_some() => {
            "closed the connection after the TLS handshake: does it require a client \
             certificate (ssl.keystore.location)? See its log"
        }
        _ => return ClientError::Closed { address, api },
    };
    ClientError::Handshake { address, why: why.to_owned() }
}

pub(crate) fn handshake_failure(address: &str, error: &io::Error) -> ClientError {
    let address = address.to_owned();
    let what = match (tls_error(error), error.kind()) {
        (Some(error), _) => return ClientError::Tls { address, why: explain(error) },
        (_, ErrorKind::InvalidInput) => {
            return ClientError::Tls { address, why: error.to_string() };
        }
        (_, ErrorKind::WouldBlock | ErrorKind::TimedOut) => "did not answer",
        _ => "closed the connection during",
    };
    let why = format!(
        "{what} the TLS handshake: if the listener has no TLS, set security.protocol to \
         PLAINTEXT or SASL_PLAINTEXT"
    );
    ClientError::Handshake { address, why }
}

/// Tries every address of the name; the last failure counts.
fn connect(address: &str, options: &Options) -> Result<Stream, ClientError> {
    let mut failure = None;
    for candidate in look_up(address)? {
        match open(candidate, options) {
            Ok(stream) => return Ok(stream),
            Err(error) => failure = Some(error),
        }
    }
    Err(connect_failure(address, failure))
}

/// Of the last attempt, or of none if the name has no address.
pub(crate) fn connect_failure(address: &str, failure: Option<io::Error>) -> ClientError {
    let named = || address.to_owned();
    match failure {
        Some(error) if error.kind() == ErrorKind::ConnectionRefused => {
            ClientError::Refused { address: named() }
        }
        Some(error) => ClientError::Unreachable { address: named(), error },
        None => ClientError::Unknown { address: named(), error: ErrorKind::NotFound.into() },
    }
}

/// The host, without the brackets of an IPv6 address, and the port.
pub(crate) fn split(address: &str) -> Result<(&str, u16), ClientError> {
    let (host, port) = address
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)))
        .filter(|(host, _)| !host.is_empty())
        .ok_or_else(|| ClientError::NotAnAddress(address.to_owned()))?;
    Ok((host.trim_start_matches('[').trim_end_matches(']'), port))
}

fn look_up(address: &str) -> Result<impl Iterator<Item = SocketAddr>, ClientError> {
    split(address)?
        .to_socket_addrs()
        .map_err(|error| ClientError::Unknown { address: address.to_owned(), error })
}

fn open(address: SocketAddr, options: &Options) -> io::Result<Stream> {
    let mut stream = Stream::connect(address, CONNECT_TIMEOUT.min(options.timeout))?;
    stream.set_patience(options.timeout)?;
    stream.set_client_id(options.client_id);
    stream.set_response_max(options.response_max.min(RESPONSE_MAX));
    Ok(stream)
}

#[cfg(test)]
mod tests;
