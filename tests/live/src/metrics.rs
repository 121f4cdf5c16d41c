//! Reads a broker's metrics.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread::sleep;
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(50);

/// Retries while the shards are too busy to answer.
///
/// # Errors
/// When the listener does not answer.
pub fn scrape(http: SocketAddr) -> io::Result<String> {
    let began = Instant::now();
    loop {
        let mut socket = TcpStream::connect(http)?;
        socket.set_read_timeout(Some(PATIENCE))?;
        socket.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")?;
        let mut response = String::new();
        socket.read_to_string(&mut response)?;
        if response.starts_with("HTTP/1.1 200") {
            return Ok(response);
        }
        if began.elapsed() > PATIENCE {
            return Err(io::Error::other(format!("GET /metrics failed: {response}")));
        }
        sleep(PAUSE);
    }
}
