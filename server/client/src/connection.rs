//! A connection to one broker.

use std::io::{self, ErrorKind};
use std::marker::PhantomData;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use corelog_wire::api::{ApiKey, Message, Request};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::header::decode_response;
use corelog_wire::messages::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, SupportedFeatureKey,
};

use crate::error::ClientError;
use crate::stream::{RESPONSE_MAX, Stream, StreamError};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The settings that differ between programs.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The client id, and the software name in `ApiVersions`.
    pub client_id: &'static str,
    /// The longest wait for one read or write.
    pub timeout: Duration,
    /// The size of the largest response that is read.
    pub response_max: usize,
}

impl Options {
    /// With the default limit for responses.
    #[must_use]
    pub const fn new(client_id: &'static str, timeout: Duration) -> Options {
        Options { client_id, timeout, response_max: RESPONSE_MAX }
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
    is_broken: bool,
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
    /// Connects to `HOST:PORT` and asks for the versions it serves.
    pub fn open(address: &str, options: Options) -> Result<Connection, ClientError> {
        let stream = connect(address, options)?;
        let mut connection = Connection {
            address: address.to_owned(),
            options,
            stream,
            served: Vec::new(),
            features: Vec::new(),
            is_broken: false,
        };
        let response = connection.api_versions()?;
        (connection.served, connection.features) = (response.api_keys, response.supported_features);
        Ok(connection)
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

    /// Sends a request. Responses are received in the order in which requests were sent.
    pub fn send<R: Request>(&mut self, request: &R) -> Result<Pending<R>, ClientError> {
        let version = self.version::<R>()?;
        self.send_version(request, version)?;
        Ok(Pending { version, request: PhantomData })
    }

    /// Sends a request that gets no response: a Produce with `acks=0`.
    pub fn send_one_way<R: Request>(&mut self, request: &R) -> Result<(), ClientError> {
        let version = self.version::<R>()?;
        self.stream.send_one_way(version, request).map_err(|error| self.failed(R::API, error))
    }

    /// Receives the response to the oldest request without one.
    pub fn receive<R: Request>(&mut self, pending: Pending<R>) -> Result<R::Response, ClientError> {
        let frame = self.receive_into(R::API, BytesMut::new())?;
        self.decode::<R>(frame, pending.into_version())
    }

    /// Receives the response to the oldest request without one, as [`Stream::receive_into`] does.
    pub fn receive_into(&mut self, api: ApiKey, buffer: BytesMut) -> Result<Bytes, ClientError> {
        self.stream.receive_into(buffer).map_err(|error| self.failed(api, error))
    }

    /// The socket, for a caller that pipelines by itself. No response may be outstanding.
    #[must_use]
    pub fn into_socket(self) -> TcpStream {
        self.stream.into_socket()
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

    /// The newest version of an API that both sides speak.
    pub fn version<R: Message>(&self) -> Result<i16, ClientError> {
        let (min, max) = self
            .served
            .iter()
            .find(|served| served.api_key == R::API as i16)
            .map_or((0, -1), |served| (served.min_version, served.max_version));
        let (ours, newest) = (R::SERVED, max.min(R::SERVED.max));
        match newest >= min.max(ours.min) {
            true => Ok(newest),
            false => Err(ClientError::Versions {
                address: self.address.clone(),
                api: R::API,
                theirs: if max < 0 { "none".to_owned() } else { format!("{min} to {max}") },
                ours: format!("{} to {}", ours.min, ours.max),
            }),
        }
    }

    /// A broker that does not know our version of `ApiVersions` answers in version 0, saying so,
    /// and lists the versions of that API, if anything (KIP-511).
    fn api_versions(&mut self) -> Result<ApiVersionsResponse, ClientError> {
        let newest = ApiVersionsRequest::SERVED.max;
        let answer = self.api_versions_in(newest)?;
        if answer.error_code != ErrorCode::UnsupportedVersion {
            return Ok(answer);
        }
        let own = answer.api_keys.iter().find(|row| row.api_key == ApiKey::ApiVersions as i16);
        let version = own.map_or(0, |row| row.max_version.clamp(0, newest));
        self.api_versions_in(version)
    }

    fn api_versions_in(&mut self, version: i16) -> Result<ApiVersionsResponse, ClientError> {
        let request = ApiVersionsRequest {
            client_software_name: self.options.client_id.into(),
            client_software_version: env!("CARGO_PKG_VERSION").into(),
        };
        self.send_version(&request, version)?;
        let frame = self.receive_into(ApiKey::ApiVersions, BytesMut::new())?;
        let version = if is_unsupported_version(&frame) { 0 } else { version };
        self.decode::<ApiVersionsRequest>(frame, version)
    }

    /// Sends a request in a version of the caller's choice; see [`Connection::receive_into`].
    pub fn send_version<R: Request>(
        &mut self,
        request: &R,
        version: i16,
    ) -> Result<(), ClientError> {
        self.stream.send(version, request).map_err(|error| self.failed(R::API, error))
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
        let address = self.address.clone();
        match error {
            StreamError::Io(error) => match error.kind() {
                ErrorKind::WouldBlock | ErrorKind::TimedOut => {
                    ClientError::Silent { address, api, after: self.options.timeout }
                }
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => {
                    ClientError::Closed { address, api }
                }
                _ => ClientError::Io { address, api, error },
            },
            StreamError::Encode(error) => ClientError::Request { address, api, error },
            StreamError::Frame(_) | StreamError::Decode(_) | StreamError::Correlation { .. } => {
                ClientError::NotKafka { address, why: error.to_string() }
            }
        }
    }
}

/// In every version the error code follows the correlation id.
fn is_unsupported_version(frame: &[u8]) -> bool {
    frame.get(4..6) == Some(&ErrorCode::UnsupportedVersion.code().to_be_bytes())
}

/// Tries every address of the name; the last failure counts.
fn connect(address: &str, options: Options) -> Result<Stream, ClientError> {
    let named = || address.to_owned();
    let mut failure = None;
    for candidate in look_up(address)? {
        match open(candidate, options) {
            Ok(stream) => return Ok(stream),
            Err(error) => failure = Some(error),
        }
    }
    Err(match failure {
        Some(error) if error.kind() == ErrorKind::ConnectionRefused => {
            ClientError::Refused { address: named() }
        }
        Some(error) => ClientError::Unreachable { address: named(), error },
        None => ClientError::Unknown { address: named(), error: ErrorKind::NotFound.into() },
    })
}

fn look_up(address: &str) -> Result<impl Iterator<Item = SocketAddr>, ClientError> {
    let (host, port) = address
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)))
        .filter(|(host, _)| !host.is_empty())
        .ok_or_else(|| ClientError::NotAnAddress(address.to_owned()))?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    (host, port)
        .to_socket_addrs()
        .map_err(|error| ClientError::Unknown { address: address.to_owned(), error })
}

fn open(address: SocketAddr, options: Options) -> io::Result<Stream> {
    let mut stream = Stream::connect(address, CONNECT_TIMEOUT.min(options.timeout))?;
    stream.set_patience(options.timeout)?;
    stream.set_client_id(options.client_id);
    stream.set_response_max(options.response_max);
    Ok(stream)
}

#[cfg(test)]
mod tests;
