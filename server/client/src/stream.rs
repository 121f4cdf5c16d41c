//! One connection to a broker: requests out, responses in, nothing hidden.

use std::collections::VecDeque;
use std::fmt;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use corelog_security::endpoint::ClientSecurity;
use corelog_security::sasl::{AuthError, SaslClient};
use corelog_security::session::{Login, LoginStep};
use corelog_wire::api::Request;
use corelog_wire::error::{DecodeError, EncodeError};
use corelog_wire::frame::{self, FrameError, PREFIX};
use corelog_wire::header::{correlation_id, decode_response, encode_request};

use crate::socket::Socket;

/// The default client id.
const CLIENT_ID: &str = "corelog";
/// Above any response that is asked for here, and below what the first four bytes of other
/// protocols (`HTTP`, a TLS alert) claim.
pub(crate) const RESPONSE_MAX: usize = 256 << 20;

/// A connection. Responses are received in the order of the requests.
#[derive(Debug)]
pub struct Stream {
    stream: Socket,
    client_id: String,
    response_max: usize,
    sent: i32,
    received: i32,
    renewal: Option<Renewal>,
    /// Responses that were read to make the connection idle for a re-authentication.
    early: VecDeque<Bytes>,
}

/// The next re-authentication (KIP-368).
#[derive(Debug)]
struct Renewal {
    due: Instant,
    host: String,
    sasl: Arc<SaslClient>,
}

/// Why there is no response.
#[derive(Debug)]
pub enum StreamError {
    /// The connection failed, was closed, or was silent for too long.
    Io(io::Error),
    /// The size prefix is none.
    Frame(FrameError),
    /// The response is not what its API says.
    Decode(DecodeError),
    /// The request cannot be said in that version.
    Encode(EncodeError),
    /// The SASL login failed.
    Login(AuthError),
    /// Another request's response.
    Correlation {
        /// Of the oldest request without response.
        expected: i32,
        /// Of what came.
        found: Option<i32>,
    },
}

impl StreamError {
    /// Whether the broker closed the connection, or there is none; otherwise it broke the protocol
    /// or said nothing.
    #[must_use]
    pub fn is_disconnect(&self) -> bool {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionRefused, ConnectionReset};
        let kinds = [BrokenPipe, ConnectionAborted, ConnectionRefused, ConnectionReset];
        match self {
            StreamError::Io(error) => {
                kinds.contains(&error.kind()) || error.kind() == io::ErrorKind::UnexpectedEof
            }
            _ => false,
        }
    }
}

impl fmt::Display for StreamError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StreamError::Io(error) => write!(f, "connection: {error}"),
            StreamError::Frame(error) => error.fmt(f),
            StreamError::Decode(error) => error.fmt(f),
            StreamError::Encode(error) => error.fmt(f),
            StreamError::Login(error) => error.fmt(f),
            StreamError::Correlation { expected, found } => {
                write!(f, "correlation id {found:?} instead of {expected}")
            }
        }
    }
}

impl std::error::Error for StreamError {}

impl From<io::Error> for StreamError {
    fn from(error: io::Error) -> StreamError {
        StreamError::Io(error)
    }
}

impl From<TcpStream> for Stream {
    fn from(stream: TcpStream) -> Stream {
        Stream {
            stream: stream.into(),
            client_id: CLIENT_ID.to_owned(),
            response_max: RESPONSE_MAX,
            sent: 0,
            received: 0,
            renewal: None,
            early: VecDeque::new(),
        }
    }
}

impl Stream {
    /// Connects; every later wait is bounded by `patience`.
    ///
    /// # Errors
    /// What the system says.
    pub fn connect(address: SocketAddr, patience: Duration) -> io::Result<Stream> {
        let stream = TcpStream::connect_timeout(&address, patience)?;
        stream.set_nodelay(true)?;
        let stream = Stream::from(stream);
        stream.set_patience(patience)?;
        Ok(stream)
    }

    /// Starts TLS and logs in, as far as `security` has them. `host` is the server's name.
    ///
    /// # Errors
    /// As [`Socket::start_tls`] and [`Stream::login`]. Under TLS 1.3 a server refuses a client's
    /// certificate only after the handshake, so that the first request fails.
    pub fn secure(&mut self, host: &str, security: &ClientSecurity) -> Result<(), StreamError> {
        if let Some(tls) = &security.tls {
            self.stream.start_tls(host, tls)?;
        }
        security.sasl.as_ref().map_or(Ok(()), |sasl| self.login(host, sasl))
    }

    /// Authenticates by SASL, or re-authenticates. No response may be outstanding.
    ///
    /// # Errors
    /// The connection failed, or either side refused the other.
    pub fn login(&mut self, host: &str, sasl: &Arc<SaslClient>) -> Result<(), StreamError> {
        let mut login = Login::new(sasl, host, &self.client_id);
        let mut response = None;
        let renew_after = loop {
            match login.step(response.take()).map_err(StreamError::Login)? {
                LoginStep::Send(frame) => {
                    let size = u32::try_from(frame.len()).map_err(io::Error::other)?;
                    self.send_bytes(&[&size.to_be_bytes()[..], &frame[..]].concat())?;
                    response = Some(self.receive_frame()?);
                }
                LoginStep::Done { renew_after } => break renew_after,
            }
        };
        let due = renew_after.and_then(|after| Instant::now().checked_add(after));
        self.renewal = due.map(|due| Renewal { due, host: host.to_owned(), sasl: sasl.clone() });
        Ok(())
    }

    /// Whether the session is about to expire, so that [`Stream::renew`] must precede a request.
    #[must_use]
    pub fn is_renewal_due(&self) -> bool {
        self.renewal.as_ref().is_some_and(|renewal| Instant::now() >= renewal.due)
    }

    /// Re-authenticates if the session has a lifetime. Outstanding responses are read first, and
    /// kept for [`Stream::receive_into`].
    ///
    /// # Errors
    /// As [`Stream::login`].
    pub fn renew(&mut self) -> Result<(), StreamError> {
        let Some(Renewal { host, sasl, .. }) = self.renewal.take() else { return Ok(()) };
        let outstanding = usize::try_from(self.sent.wrapping_sub(self.received)).unwrap_or(0);
        while self.early.len() < outstanding {
            let frame = self.receive_frame()?;
            self.early.push_back(frame);
        }
        self.login(&host, &sasl)
    }

    /// The socket, for a caller that reads and writes by itself.
    pub fn socket(&mut self) -> &mut Socket {
        &mut self.stream
    }

    /// Sets the client id of later requests.
    pub fn set_client_id(&mut self, client_id: &str) {
        client_id.clone_into(&mut self.client_id);
    }

    /// Sets the size of the largest response that is read.
    pub fn set_response_max(&mut self, bytes: usize) {
        self.response_max = bytes;
    }

    /// Sends a request without waiting for its response.
    ///
    /// # Errors
    /// The version cannot say it, or the connection failed.
    pub fn send<R: Request>(&mut self, version: i16, request: &R) -> Result<(), StreamError> {
        self.send_one_way(version, request)?;
        self.sent = self.sent.wrapping_add(1);
        Ok(())
    }

    /// Sends a request that gets no response: a Produce with `acks=0`. The next request has the
    /// same correlation id.
    ///
    /// # Errors
    /// As [`Stream::send`].
    pub fn send_one_way<R: Request>(
        &mut self,
        version: i16,
        request: &R,
    ) -> Result<(), StreamError> {
        let frame = encode_request(version, self.sent, Some(&self.client_id), request);
        // Only responses have holes.
        let frame = frame.map_err(StreamError::Encode)?.into_bytes().unwrap_or_default();
        Ok(self.send_bytes(&frame)?)
    }

    /// Waits for the response to the oldest request that has none, which is an `R` of `version`.
    ///
    /// # Errors
    /// The connection failed, or what came is no such response.
    pub fn receive<R: Request>(&mut self, version: i16) -> Result<R::Response, StreamError> {
        let frame = self.receive_into(BytesMut::new())?;
        Ok(decode_response(frame, version).map_err(StreamError::Decode)?.1)
    }

    /// Reads the response to the oldest request that has none into `buffer`, without decoding it.
    /// A buffer that is longer than the response keeps its length and its old bytes behind the
    /// response, so that reusing it costs neither an allocation nor zeroing.
    ///
    /// # Errors
    /// The connection failed, or the response is to another request.
    pub fn receive_into(&mut self, mut buffer: BytesMut) -> Result<Bytes, StreamError> {
        let size = match self.early.pop_front() {
            Some(frame) => {
                buffer.resize(buffer.len().max(frame.len()), 0);
                buffer[..frame.len()].copy_from_slice(&frame);
                frame.len()
            }
            None => self.read_frame(&mut buffer)?,
        };
        let (expected, found) = (self.received, correlation_id(&buffer[..size]));
        self.received = self.received.wrapping_add(1);
        if found == Some(expected) {
            Ok(buffer.freeze())
        } else {
            Err(StreamError::Correlation { expected, found })
        }
    }

    /// Sends a request and waits for its response.
    ///
    /// # Errors
    /// As [`Stream::send`] and [`Stream::receive`].
    pub fn call<R: Request>(
        &mut self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, StreamError> {
        self.send(version, request)?;
        self.receive::<R>(version)
    }

    /// Finds out, without waiting or consuming anything, whether the broker has closed the
    /// connection.
    pub(crate) fn check_open(&mut self) -> io::Result<()> {
        self.stream.check_open()
    }

    /// Sends bytes as they are.
    ///
    /// # Errors
    /// The connection failed.
    pub fn send_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes)?;
        self.stream.flush()
    }

    /// Waits for one frame, without its size prefix.
    ///
    /// # Errors
    /// The connection failed, or the prefix is none.
    pub fn receive_frame(&mut self) -> Result<Bytes, StreamError> {
        let mut frame = BytesMut::new();
        self.read_frame(&mut frame)?;
        Ok(frame.freeze())
    }

    /// Reads one frame to the start of `buffer`, and returns its size.
    fn read_frame(&mut self, buffer: &mut BytesMut) -> Result<usize, StreamError> {
        let mut prefix = [0; PREFIX];
        self.stream.read_exact(&mut prefix)?;
        let size = frame::size(prefix, self.response_max).map_err(StreamError::Frame)?;
        if buffer.len() < size {
            *buffer = BytesMut::zeroed(size);
        }
        self.stream.read_exact(&mut buffer[..size])?;
        Ok(size)
    }

    /// The socket below TLS. No response may be outstanding.
    #[must_use]
    pub fn into_socket(self) -> TcpStream {
        self.stream.into_tcp()
    }

    /// Bounds later waits anew.
    ///
    /// # Errors
    /// What the system says.
    pub fn set_patience(&self, patience: Duration) -> io::Result<()> {
        self.stream.tcp().set_read_timeout(Some(patience))?;
        self.stream.tcp().set_write_timeout(Some(patience))
    }
}
