//! A connection to a broker.

use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use corelog_client::Stream;
use corelog_wire::api::Request;
use corelog_wire::header::decode_response;

/// Ends a test that hangs.
const TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) struct RawConnection(Stream);

impl RawConnection {
    pub(crate) fn open(address: &str) -> RawConnection {
        let address = address.parse().expect("an address");
        RawConnection(Stream::connect(address, TIMEOUT).expect("it listens"))
    }

    pub(crate) fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.send("test", version, request);
        self.receive::<R>(version).expect("a frame")
    }

    pub(crate) fn send<R: Request>(&mut self, client_id: &str, version: i16, request: &R) {
        self.0.set_client_id(client_id);
        self.0.send(version, request).expect("a reader");
    }

    /// Ends the sending half, and returns the socket.
    pub(crate) fn hang_up(self) -> TcpStream {
        let socket = self.0.into_socket();
        socket.shutdown(Shutdown::Write).expect("it is connected");
        socket
    }

    /// The next response, unless the connection is closed.
    pub(crate) fn receive<R: Request>(&mut self, version: i16) -> Option<R::Response> {
        match self.0.receive_frame() {
            Err(error) if error.is_disconnect() => None,
            frame => Some(decode_response(frame.expect("a frame"), version).expect("a response").1),
        }
    }
}
