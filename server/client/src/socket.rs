//! A connected socket, with or without TLS, for blocking and non-blocking calls.

use std::io::{self, BufReader, ErrorKind, IoSlice, Read, Write};
use std::net::TcpStream;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::{Arc, Weak};

use corelog_security::tls::rustls::{self, ClientConnection};
use corelog_security::tls::{TlsClient, server_name};
use rustix::io::retry_on_intr;
use rustix::net::{RecvFlags, SendAncillaryBuffer, SendFlags, recv, sendmsg};

/// Ciphertext is read in pieces of this size; rustls alone would read 4 KiB at a time.
const READ_BYTES: usize = 64 << 10;
/// The most ciphertext that waits for the kernel.
const WRITE_BYTES: usize = 256 << 10;

/// [`Read`] and [`Write`] block until the socket's timeout. The `try_` methods never block.
#[derive(Debug)]
pub struct Socket {
    tcp: Tcp,
    tls: Option<Box<Tls>>,
}

#[derive(Debug)]
struct Tls {
    session: ClientConnection,
    ciphertext: BufReader<Tcp>,
}

/// A blocking socket on which single calls can be non-blocking.
#[derive(Clone, Debug)]
struct Tcp {
    stream: Arc<TcpStream>,
    blocks: bool,
}

impl Read for Tcp {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let flags = if self.blocks { RecvFlags::empty() } else { RecvFlags::DONTWAIT };
        Ok(retry_on_intr(|| recv(&*self.stream, &mut *buffer, flags))?.0)
    }
}

impl Write for Tcp {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let wait = if self.blocks { SendFlags::empty() } else { SendFlags::DONTWAIT };
        let flags = wait | SendFlags::NOSIGNAL;
        let send = || sendmsg(&*self.stream, slices, &mut SendAncillaryBuffer::default(), flags);
        Ok(retry_on_intr(send)?)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Tls {
    /// Reads ciphertext once, and decrypts it. Returns its length, 0 at the end.
    fn decrypt(&mut self, blocks: bool) -> io::Result<usize> {
        self.ciphertext.get_mut().blocks = blocks;
        let length = self.session.read_tls(&mut self.ciphertext)?;
        if let Err(error) = self.session.process_new_packets() {
            // The alert tells the server why.
            let _ = self.flush(false);
            return Err(io::Error::new(ErrorKind::InvalidData, error));
        }
        Ok(length)
    }

    fn flush(&mut self, blocks: bool) -> io::Result<()> {
        let tcp = self.ciphertext.get_mut();
        tcp.blocks = blocks;
        while self.session.wants_write() {
            self.session.write_tls(tcp)?;
        }
        Ok(())
    }

    /// Reads until there is plaintext. Returns false at the end of the connection.
    fn fill(&mut self, blocks: bool) -> io::Result<bool> {
        while self.session.wants_read() {
            if self.decrypt(blocks)? == 0 {
                return Ok(false);
            }
        }
        Ok(self.session.process_new_packets().is_ok_and(|io| io.plaintext_bytes_to_read() > 0))
    }

    /// A server that refuses the client's certificate sends an alert and closes. The alert
    /// explains a failed write.
    fn cause(&mut self, error: io::Error) -> io::Error {
        if error.kind() == ErrorKind::WouldBlock {
            return error;
        }
        self.fill(false).err().filter(|read| tls_error(read).is_some()).unwrap_or(error)
    }
}

/// The TLS error within an error of a [`Socket`].
#[must_use]
pub fn tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

impl From<TcpStream> for Socket {
    fn from(stream: TcpStream) -> Socket {
        Socket { tcp: Tcp { stream: Arc::new(stream), blocks: true }, tls: None }
    }
}

impl Socket {
    /// Performs the TLS handshake, and verifies that the server's certificate is for `host`.
    ///
    /// # Errors
    /// The connection or the handshake failed; see [`tls_error`].
    pub fn start_tls(&mut self, host: &str, client: &TlsClient) -> io::Result<()> {
        let name = server_name(host).map_err(|why| io::Error::new(ErrorKind::InvalidInput, why))?;
        let mut session = ClientConnection::new(client.config(), name)
            .map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
        session.set_buffer_limit(Some(WRITE_BYTES));
        let ciphertext = BufReader::with_capacity(READ_BYTES, self.tcp.clone());
        let tls = self.tls.insert(Box::new(Tls { session, ciphertext }));
        loop {
            tls.flush(true).map_err(|error| tls.cause(error))?;
            if !tls.session.is_handshaking() {
                return Ok(());
            }
            if tls.decrypt(true)? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
    }

    /// The TLS session, with its version, cipher suite and the server's certificates.
    #[must_use]
    pub fn tls(&self) -> Option<&ClientConnection> {
        self.tls.as_ref().map(|tls| &tls.session)
    }

    /// The socket below TLS.
    #[must_use]
    pub fn tcp(&self) -> &TcpStream {
        &self.tcp.stream
    }

    pub(crate) fn downgrade(&self) -> Weak<TcpStream> {
        Arc::downgrade(&self.tcp.stream)
    }

    pub(crate) fn into_tcp(self) -> TcpStream {
        drop(self.tls);
        Arc::into_inner(self.tcp.stream).expect("only the TLS session shared it")
    }

    /// Whether received bytes wait here, which `poll` does not report.
    #[must_use]
    pub fn has_buffered(&self) -> bool {
        let waits = |tls: &Tls| !tls.session.wants_read() || !tls.ciphertext.buffer().is_empty();
        self.tls.as_deref().is_some_and(waits)
    }

    /// Reads the bytes that have arrived.
    ///
    /// # Errors
    /// `WouldBlock` if there are none.
    pub fn try_read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.receive(buffer, false)
    }

    /// Takes as many bytes as fit. The last of them leave with [`Socket::try_flush`].
    ///
    /// # Errors
    /// `WouldBlock` if none fit.
    pub fn try_write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.send(slices, false)
    }

    /// Gives the kernel the remaining ciphertext.
    ///
    /// # Errors
    /// `WouldBlock` if some remains.
    pub fn try_flush(&mut self) -> io::Result<()> {
        self.drain(false)
    }

    /// Fails if the server has closed the connection. Neither waits nor consumes a response.
    pub(crate) fn check_open(&mut self) -> io::Result<()> {
        let has_data = match &mut self.tls {
            Some(tls) => tls.fill(false),
            None => recv(&*self.tcp.stream, &mut [0_u8; 1], RecvFlags::PEEK | RecvFlags::DONTWAIT)
                .map(|(length, _)| length > 0)
                .map_err(io::Error::from),
        };
        match has_data {
            Ok(false) => Err(ErrorKind::UnexpectedEof.into()),
            Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
            _ => Ok(()),
        }
    }

    fn receive(&mut self, buffer: &mut [u8], blocks: bool) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else {
            self.tcp.blocks = blocks;
            return self.tcp.read(buffer);
        };
        // Frames carry their length, so an end without close_notify truncates nothing unnoticed.
        if tls.fill(blocks)? { tls.session.reader().read(buffer) } else { Ok(0) }
    }

    fn send(&mut self, slices: &[IoSlice<'_>], blocks: bool) -> io::Result<usize> {
        self.drain(blocks)?;
        self.tcp.blocks = blocks;
        match &mut self.tls {
            Some(tls) => tls.session.writer().write_vectored(slices),
            None => self.tcp.write_vectored(slices),
        }
    }

    fn drain(&mut self, blocks: bool) -> io::Result<()> {
        let Some(tls) = &mut self.tls else { return Ok(()) };
        tls.flush(blocks).map_err(|error| tls.cause(error))
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.receive(buffer, true)
    }
}

/// Under TLS the last bytes leave with `flush`.
impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.send(&[IoSlice::new(bytes)], true)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.drain(true)
    }
}

impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.tcp.stream.as_fd()
    }
}
