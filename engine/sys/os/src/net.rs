//! Sockets, by descriptor: listening on a shared port, and moving bytes without ever waiting.
//!
//! A call that would have to wait says [`io::ErrorKind::WouldBlock`]; waiting is the loop's affair.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::net::{
    AddressFamily, RecvFlags, SendAncillaryBuffer, SendFlags, SocketAddrAny, SocketFlags,
    SocketType, acceptfrom_with, bind, getsockname, listen as start_listening, recv, sendmsg,
    socket_with, sockopt,
};

/// The kernel takes no more pieces in one call.
const MOST_PIECES: usize = 1024;

/// A non-blocking listening socket. Several may listen on one address, one per core, and the kernel
/// spreads connections over them. Accepted sockets inherit SO_KEEPALIVE.
///
/// # Errors
/// AddrInUse, or what the kernel says.
pub fn listen(address: SocketAddr, backlog: u32) -> io::Result<OwnedFd> {
    let socket = reserve(address)?;
    open_reserved(&socket, backlog)?;
    Ok(socket)
}

/// As [`listen`], but connections are refused until [`open_reserved`]. Meanwhile
/// [`bind_unshared`] finds the address in use.
///
/// # Errors
/// As [`listen`].
pub fn reserve(address: SocketAddr) -> io::Result<OwnedFd> {
    let socket = socket_for(address)?;
    sockopt::set_socket_reuseport(&socket, true)?;
    sockopt::set_socket_keepalive(&socket, true)?;
    // With this option, a socket that does not listen shares its port with any other. It is only
    // needed for the closed connections of a program without SO_REUSEPORT.
    sockopt::set_socket_reuseaddr(&socket, false)?;
    if bind(&socket, &address).is_err() {
        sockopt::set_socket_reuseaddr(&socket, true)?;
        bind(&socket, &address)?;
    }
    Ok(socket)
}

/// Listens on a socket from [`reserve`].
///
/// # Errors
/// As [`listen`].
pub fn open_reserved(socket: impl AsFd, backlog: u32) -> io::Result<()> {
    sockopt::set_socket_reuseaddr(&socket, true)?;
    Ok(start_listening(&socket, i32::try_from(backlog).unwrap_or(i32::MAX))?)
}

/// A socket that is bound to an address that nobody listens on. It accepts no connection.
///
/// # Errors
/// As [`listen`], also where that would share the port.
pub fn bind_unshared(address: SocketAddr) -> io::Result<OwnedFd> {
    let socket = socket_for(address)?;
    bind(&socket, &address)?;
    Ok(socket)
}

fn socket_for(address: SocketAddr) -> io::Result<OwnedFd> {
    let family = match address {
        SocketAddr::V4(_) => AddressFamily::INET,
        SocketAddr::V6(_) => AddressFamily::INET6,
    };
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = socket_with(family, SocketType::STREAM, flags, None)?;
    if address.is_ipv6() {
        // As in Java, whatever net.ipv6.bindv6only says.
        sockopt::set_ipv6_v6only(&socket, false)?;
    }
    sockopt::set_socket_reuseaddr(&socket, true)?;
    Ok(socket)
}

/// Begins to connect a non-blocking socket, with TCP_NODELAY and SO_KEEPALIVE. It becomes writable
/// when the attempt has ended; [`check_connected`] tells how. Closing it discards undelivered
/// bytes, so that a request cannot arrive long after its timeout, behind its own retry.
///
/// # Errors
/// Out of descriptors or ports, or no route.
pub fn connect(address: SocketAddr) -> io::Result<OwnedFd> {
    let socket = socket_for(address)?;
    set_nodelay(&socket)?;
    sockopt::set_socket_keepalive(&socket, true)?;
    reset_on_close(&socket)?;
    match rustix::net::connect(&socket, &address) {
        // An interrupted attempt goes on.
        Ok(()) | Err(Errno::INPROGRESS | Errno::INTR) => Ok(socket),
        Err(error) => Err(error.into()),
    }
}

/// The result of [`connect`], once the socket is writable.
///
/// # Errors
/// ConnectionRefused, TimedOut or another error of the attempt.
pub fn check_connected(socket: impl AsFd) -> io::Result<()> {
    sockopt::socket_error(&socket)??;
    // Without a listener on a local ephemeral port, the kernel may connect the socket to itself.
    match internet_address(rustix::net::getpeername(&socket)?)? == local_address(&socket)? {
        true => Err(Errno::CONNREFUSED.into()),
        false => Ok(()),
    }
}

/// The next waiting connection, non-blocking, and its peer.
///
/// # Errors
/// WouldBlock when none waits; out of descriptors (EMFILE, ENFILE), when the connection stays
/// waiting.
pub fn accept(listener: impl AsFd) -> io::Result<(OwnedFd, SocketAddr)> {
    loop {
        match acceptfrom_with(&listener, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK) {
            Ok((socket, peer)) => return Ok((socket, internet_address(peer)?)),
            // The peer was gone before we came: as if it had never been.
            Err(Errno::INTR | Errno::CONNABORTED) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// Sends as much as the socket takes now, at most 1,024 pieces; says how many bytes.
///
/// # Errors
/// WouldBlock when it takes nothing; BrokenPipe or ConnectionReset when the peer is gone, without a
/// signal.
pub fn send_vectored(socket: impl AsFd, pieces: &[IoSlice<'_>], rest: Rest) -> io::Result<usize> {
    let (pieces, flags) = (&pieces[..pieces.len().min(MOST_PIECES)], rest.flags());
    until_uninterrupted(|| sendmsg(&socket, pieces, &mut SendAncillaryBuffer::default(), flags))
}

/// Whether more is sent right behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rest {
    /// More follows at once: the kernel may wait for it to fill a packet.
    Follows,
    /// Nothing does.
    None,
}

impl Rest {
    fn flags(self) -> SendFlags {
        let more = if self == Rest::Follows { SendFlags::MORE } else { SendFlags::empty() };
        SendFlags::DONTWAIT | SendFlags::NOSIGNAL | more
    }
}

/// Sends as much as the socket takes now; says how many bytes.
///
/// # Errors
/// As [`send_vectored`].
pub fn send(socket: impl AsFd, bytes: &[u8], rest: Rest) -> io::Result<usize> {
    until_uninterrupted(|| rustix::net::send(&socket, bytes, rest.flags()))
}

/// The send buffer of a TCP socket, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct SendBuffer {
    /// What the peer has not acknowledged, with the kernel's overhead for it.
    pub queued: usize,
    /// From this much on, the socket takes nothing.
    pub limit: usize,
}

/// The present state of a socket's send buffer.
///
/// # Errors
/// What the kernel says.
pub fn send_buffer(socket: impl AsFd) -> io::Result<SendBuffer> {
    let mut counts = [0_u32; libc::SK_MEMINFO_WMEM_QUEUED as usize + 1];
    let (fd, mut len) = (socket.as_fd().as_raw_fd(), size_of_val(&counts) as libc::socklen_t);
    let into = counts.as_mut_ptr().cast();
    // SAFETY: the kernel writes at most `len` bytes.
    if unsafe { libc::getsockopt(fd, libc::SOL_SOCKET, libc::SO_MEMINFO, into, &raw mut len) } != 0
    {
        return Err(io::Error::last_os_error());
    }
    let count = |index: libc::c_int| counts[index as usize] as usize;
    let (queued, limit) = (count(libc::SK_MEMINFO_WMEM_QUEUED), count(libc::SK_MEMINFO_SNDBUF));
    Ok(SendBuffer { queued, limit })
}

/// Whether it is a TCP socket.
#[must_use]
pub fn is_tcp(socket: impl AsFd) -> bool {
    sockopt::tcp_nodelay(socket).is_ok()
}

/// Makes closing the socket discard its undelivered bytes, and reset the connection.
///
/// # Errors
/// What the kernel says.
pub fn reset_on_close(socket: impl AsFd) -> io::Result<()> {
    Ok(sockopt::set_socket_linger(socket, Some(Duration::ZERO))?)
}

/// Whether the socket takes bytes now. A socket that has failed does: sending tells.
#[must_use]
pub fn is_writable(socket: impl AsFd) -> bool {
    let mut asked = [PollFd::new(&socket, PollFlags::OUT)];
    poll(&mut asked, Some(&Timespec::default())).is_ok_and(|ready| ready > 0)
}

/// Whether the peer has closed or reset the connection, even if bytes are still to be received.
#[must_use]
pub fn has_hung_up(socket: impl AsFd) -> bool {
    let mut asked = [PollFd::new(&socket, PollFlags::RDHUP)];
    poll(&mut asked, Some(&Timespec::default())).is_ok_and(|ready| ready > 0)
}

/// Receives what has arrived; 0 when the peer has finished sending.
///
/// # Errors
/// WouldBlock when nothing has; ConnectionReset when the peer is gone.
pub fn recv_into(socket: impl AsFd, bytes: &mut [u8]) -> io::Result<usize> {
    until_uninterrupted(|| Ok(recv(&socket, &mut *bytes, RecvFlags::DONTWAIT)?.0))
}

/// Receives what has arrived, and there is room for, behind what the vector holds, at most so many
/// bytes; 0 when the peer has finished sending.
///
/// # Errors
/// As [`recv_into`].
pub fn recv_behind(socket: impl AsFd, bytes: &mut Vec<u8>, most: usize) -> io::Result<usize> {
    let len = bytes.len();
    let room = bytes.spare_capacity_mut();
    let room_len = room.len().min(most);
    let room = &mut room[..room_len];
    let count = until_uninterrupted(|| {
        let ((filled, _), _) = recv(&socket, &mut *room, RecvFlags::DONTWAIT)?;
        Ok(filled.len())
    })?;
    // SAFETY: the kernel has written so many bytes to where the vector's end was.
    unsafe { bytes.set_len(len + count) };
    Ok(count)
}

fn until_uninterrupted<T>(mut call: impl FnMut() -> rustix::io::Result<T>) -> io::Result<T> {
    loop {
        match call() {
            Err(Errno::INTR) => {}
            other => return Ok(other?),
        }
    }
}

/// Sends small pieces at once rather than gathering them.
///
/// # Errors
/// What the kernel says.
pub fn set_nodelay(socket: impl AsFd) -> io::Result<()> {
    Ok(sockopt::set_tcp_nodelay(socket, true)?)
}

/// Where a socket is bound: for a listener on port 0, the port it was given.
///
/// # Errors
/// What the kernel says.
pub fn local_address(socket: impl AsFd) -> io::Result<SocketAddr> {
    internet_address(Some(getsockname(socket)?))
}

fn internet_address(address: Option<SocketAddrAny>) -> io::Result<SocketAddr> {
    let address = address.ok_or(io::ErrorKind::NotConnected)?;
    let mut address = SocketAddr::try_from(address)?;
    // An IPv6 socket shows an IPv4 peer as ::ffff:a.b.c.d.
    address.set_ip(address.ip().to_canonical());
    Ok(address)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
    use std::io::{ErrorKind, Read, Write};
    use std::net::TcpStream;

    fn connected() -> (OwnedFd, TcpStream) {
        let listener = listen("127.0.0.1:0".parse().expect("address"), 8).expect("listen");
        assert_eq!(accept(&listener).map_err(|e| e.kind()).err(), Some(ErrorKind::WouldBlock));
        let client = TcpStream::connect(local_address(&listener).expect("bound")).expect("connect");
        let (socket, peer) = accept(&listener).expect("accept");
        assert_eq!(peer, client.local_addr().expect("address"));
        (socket, client)
    }

    #[test]
    fn the_check_of_an_address_finds_a_listener_and_is_none() {
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let listener = listen(any, 1).expect("listens");
        let taken = bind_unshared(local_address(&listener).expect("bound"));
        assert_eq!(taken.err().map(|error| error.kind()), Some(io::ErrorKind::AddrInUse));
        let check = bind_unshared(any).expect("bound");
        assert!(std::net::TcpStream::connect(local_address(&check).expect("bound")).is_err());
    }

    #[test]
    fn a_connect_ends_connected_or_refused() {
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let outcome = |socket: &OwnedFd| {
            poll(&mut [PollFd::new(socket, PollFlags::OUT)], None).expect("poll");
            check_connected(socket).map_err(|error| error.kind())
        };
        let refused = Err(ErrorKind::ConnectionRefused);
        for (peer, expected) in [(listen(any, 1), Ok(())), (bind_unshared(any), refused)] {
            let peer = peer.expect("bound");
            let socket = connect(local_address(&peer).expect("bound")).expect("begun");
            assert_eq!(outcome(&socket), expected);
            assert_eq!(sockopt::tcp_nodelay(&socket), Ok(true));
        }
        let own = bind_unshared(any).expect("bound");
        let _ = rustix::net::connect(&own, &local_address(&own).expect("bound"));
        assert_eq!(outcome(&own), refused, "connected to itself");
    }

    #[test]
    fn a_closed_outbound_socket_delivers_nothing_more() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("listen");
        let socket = connect(listener.local_addr().expect("bound")).expect("begun");
        let (mut peer, _) = listener.accept().expect("accept");
        let sends = std::iter::from_fn(|| send(&socket, &[0; 1 << 16], Rest::None).ok());
        let sent: usize = sends.sum();
        rustix::net::shutdown(&socket, rustix::net::Shutdown::Both).expect("shutdown");
        drop(socket);
        let mut received = Vec::new();
        let end = peer.read_to_end(&mut received).map_err(|error| error.kind());
        assert_eq!((end, received.len() < sent), (Err(ErrorKind::ConnectionReset), true));
    }

    #[test]
    fn listeners_share_an_address_on_both_families() {
        for address in ["127.0.0.1:0", "[::1]:0"] {
            let first = listen(address.parse().expect("address"), 8).expect("listen");
            let bound = local_address(&first).expect("bound");
            listen(bound, 8).expect("a second one");
        }
    }

    #[test]
    fn pieces_arrive_in_order_and_in_one_call() {
        let (socket, mut client) = connected();
        set_nodelay(&socket).expect("nodelay");
        let pieces = [IoSlice::new(b"ab"), IoSlice::new(b""), IoSlice::new(b"cde")];
        assert_eq!(send_vectored(&socket, &pieces, Rest::None).expect("send"), 5);
        let mut bytes = [0; 5];
        client.read_exact(&mut bytes).expect("read");
        assert_eq!(&bytes, b"abcde");
        let many = vec![IoSlice::new(b"x"); MOST_PIECES + 1];
        assert_eq!(send_vectored(&socket, &many, Rest::None).expect("send"), MOST_PIECES);
    }

    #[test]
    fn received_bytes_go_behind_others_so_many_at_a_time() {
        let (socket, mut client) = connected();
        client.write_all(b"abcde").expect("write");
        drop(client);
        let mut bytes = Vec::with_capacity(64);
        bytes.extend_from_slice(b"->");
        for (most, expected) in [(2, "->ab"), (9, "->abcde"), (9, "->abcde")] {
            let before = bytes.len();
            let count = loop {
                match recv_behind(&socket, &mut bytes, most) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {
                        std::thread::yield_now();
                    }
                    other => break other.expect("receive"),
                }
            };
            assert_eq!(bytes, expected.as_bytes());
            assert_eq!(count, bytes.len() - before);
        }
    }

    #[test]
    fn nothing_ever_waits_even_on_a_blocking_socket() {
        let (socket, mut client) = connected();
        let flags = fcntl_getfl(&socket).expect("flags");
        fcntl_setfl(&socket, flags - OFlags::NONBLOCK).expect("blocking");
        let mut bytes = [0; 16];
        let empty = recv_into(&socket, &mut bytes).map_err(|e| e.kind());
        assert_eq!(empty, Err(ErrorKind::WouldBlock));
        client.write_all(b"hey").expect("write");
        let count = loop {
            match recv_into(&socket, &mut bytes) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => std::thread::yield_now(),
                other => break other.expect("receive"),
            }
        };
        assert_eq!(&bytes[..count], b"hey");
        let chunk = vec![1; 1 << 20];
        let full = loop {
            if let Err(error) = send_vectored(&socket, &[IoSlice::new(&chunk)], Rest::None) {
                break error.kind();
            }
        };
        assert_eq!(full, ErrorKind::WouldBlock);
        assert!(is_tcp(&socket) && send_buffer(&socket).expect("a buffer").queued > 0);
    }

    #[test]
    fn a_peer_that_is_gone_is_an_error_and_no_signal() {
        let (socket, client) = connected();
        drop(client);
        let gone = loop {
            match send_vectored(&socket, &[IoSlice::new(b"x")], Rest::None) {
                Ok(_) => std::thread::yield_now(),
                Err(error) => break error.kind(),
            }
        };
        assert!(matches!(gone, ErrorKind::BrokenPipe | ErrorKind::ConnectionReset), "{gone:?}");
    }
}
