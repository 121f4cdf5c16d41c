//! A connection to a broker.

use std::io::{Read, Write};
use std::net::TcpStream;

use corelog_wire::api::Request;
use corelog_wire::header::{decode_response, encode_request};

pub(crate) struct RawConnection(TcpStream);

impl RawConnection {
    pub(crate) fn open(address: &str) -> RawConnection {
        RawConnection(TcpStream::connect(address).expect("it listens"))
    }

    pub(crate) fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.send("test", version, request);
        self.receive::<R>(version).expect("a frame")
    }

    pub(crate) fn send<R: Request>(&mut self, client_id: &str, version: i16, request: &R) {
        let frame = encode_request(version, 0, Some(client_id), request).expect("encodes");
        let bytes = frame.into_bytes().expect("no holes");
        self.0.write_all(&bytes).expect("a reader");
    }

    /// The next response, unless the connection is closed.
    pub(crate) fn receive<R: Request>(&mut self, version: i16) -> Option<R::Response> {
        let mut size = [0; 4];
        self.0.read_exact(&mut size).ok()?;
        let mut frame = vec![0; u32::from_be_bytes(size) as usize];
        self.0.read_exact(&mut frame).expect("a whole frame");
        Some(decode_response(frame.into(), version).expect("a response").1)
    }
}
