//! TLS between two transports on a pair of sockets, without a ring or a second thread.

use std::os::unix::net::UnixStream;

use openssl::asn1::Asn1Time;
use openssl::x509::extension::SubjectAlternativeName;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, RootCertStore, ServerConfig, SupportedProtocolVersion};

use super::tls::{SEND_BYTES, TlsSettings};
use super::*;

const VERSIONS: [&SupportedProtocolVersion; 2] = [&TLS12, &TLS13];

struct Pair {
    client: Transport,
    server: Transport,
}

fn settings<Config>(config: Config) -> TlsSettings<Config> {
    TlsSettings { config: Arc::new(config), explain: |error| format!("{error:?}") }
}

fn self_signed() -> (CertificateDer<'static>, PrivateKeyDer<'static>) {
    let key = openssl::pkey::PKey::ec_gen("P-256").unwrap();
    let mut new = openssl::x509::X509::builder().unwrap();
    let names = SubjectAlternativeName::new().dns("broker").build(&new.x509v3_context(None, None));
    new.set_version(2).unwrap();
    new.set_not_before(&Asn1Time::from_unix(0).unwrap()).unwrap();
    new.set_not_after(&Asn1Time::days_from_now(1).unwrap()).unwrap();
    new.set_pubkey(&key).unwrap();
    new.append_extension(names.unwrap()).unwrap();
    new.sign(&key, openssl::hash::MessageDigest::sha256()).unwrap();
    let key = PrivateKeyDer::Pkcs8(key.private_key_to_pkcs8().unwrap().into());
    (new.build().to_der().unwrap().into(), key)
}

/// Both sides before the handshake. `fragment` bounds the client's records.
fn pair(version: &'static SupportedProtocolVersion, host: &str, fragment: Option<usize>) -> Pair {
    let (certificate, key) = self_signed();
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let server = ServerConfig::builder_with_provider(provider.clone());
    let server = server.with_protocol_versions(&[version]).unwrap().with_no_client_auth();
    let server = server.with_single_cert(vec![certificate.clone()], key).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(certificate).unwrap();
    let client = ClientConfig::builder_with_provider(provider).with_protocol_versions(&[version]);
    let mut client = client.unwrap().with_root_certificates(roots).with_no_client_auth();
    client.max_fragment_size = fragment;
    let name = ServerName::try_from(host.to_owned()).unwrap();
    let (one, other) = UnixStream::pair().unwrap();
    let client = TlsStream::client(settings(client), name).unwrap();
    let server = TlsStream::server(settings(server)).unwrap();
    Pair {
        client: Transport::plain(one.into()).with_tls(client),
        server: Transport::plain(other.into()).with_tls(server),
    }
}

/// Takes one step; true when the handshake is done.
fn shake(side: &Transport) -> io::Result<bool> {
    match side.handshake()? {
        Handshake::Done => return Ok(true),
        Handshake::Send => {}
        Handshake::Receive => side.receive_handshake()?,
        Handshake::Compute => side.compute()?,
    }
    Ok(false)
}

fn first_error(side: &Transport) -> io::Error {
    (0..100).find_map(|_| shake(side).err()).expect("an error")
}

impl Pair {
    fn established(self) -> Pair {
        assert!((0..100).any(|_| shake(&self.client).unwrap() & shake(&self.server).unwrap()));
        self
    }
}

fn pattern(len: usize) -> Vec<u8> {
    (0..len).map(|at| (at % 251) as u8).collect()
}

fn unless_blocked<T: Default>(result: io::Result<T>) -> T {
    match result {
        Err(error) if error.kind() == ErrorKind::WouldBlock => T::default(),
        other => other.unwrap(),
    }
}

/// Receives as a connection does: after a short receive, only if the socket is readable.
fn drain(side: &Transport, room: usize, into: &mut Vec<u8>) {
    let mut buffer = vec![0; room];
    loop {
        let count = unless_blocked(side.receive(&mut buffer));
        into.extend_from_slice(&buffer[..count]);
        let is_readable = rustix::io::ioctl_fionread(side.socket()).unwrap() > 0;
        if count < room && !side.may_have_more() && !is_readable {
            return;
        }
    }
}

#[test]
fn bytes_arrive_however_they_are_cut_and_an_idle_connection_holds_none() {
    let sent = pattern(700_000);
    for version in VERSIONS {
        for (piece, room) in [(700_000, 256 << 10), (100, 4096), (16_385, 1000), (50_000, 65_536)] {
            let Pair { client, server } = pair(version, "broker", None).established();
            let (mut at, mut received) = (0, Vec::new());
            while at < sent.len() {
                let pieces = Vec::from_iter(sent[at..].chunks(piece).take(256).map(IoSlice::new));
                match unless_blocked(server.send_vectored(&pieces, Rest::None)) {
                    0 => drain(&client, room, &mut received),
                    count => at += count,
                }
            }
            while server.flush().is_err() {
                drain(&client, room, &mut received);
            }
            drain(&client, room, &mut received);
            assert!(received == sent, "{version:?} {piece} {room}");
            assert_eq!((client.input_memory(), client.has_input()), (0, false));
        }
    }
}

#[test]
fn a_peer_that_does_not_read_leaves_one_send_in_memory() {
    let Pair { server, .. } = &pair(&TLS13, "broker", None).established();
    let (bytes, mut taken) = (pattern(1 << 20), 0);
    while let count @ 1.. = unless_blocked(server.send(&bytes, Rest::None)) {
        taken += count;
    }
    let in_kernel = rustix::net::sockopt::socket_send_buffer_size(server.socket()).unwrap();
    assert!(taken <= 2 * in_kernel + SEND_BYTES, "{taken}");
    assert_eq!(server.flush().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn tiny_records_are_taken_in_bounded_steps() {
    for version in VERSIONS {
        // The handshake's messages span records, too.
        let Pair { client, server } = pair(version, "broker", Some(37)).established();
        let sent = pattern(12_000);
        assert_eq!(client.send(&sent, Rest::None).unwrap(), sent.len());
        let mut received = Vec::with_capacity(sent.len());
        let first = server.receive_append(&mut received, sent.len()).unwrap();
        assert!(first <= 128 * 32 && server.has_input(), "{first}");
        drain(&server, 65_536, &mut received);
        assert!(received == sent);
    }
}

#[test]
fn a_pipe_is_encrypted() {
    let Pair { client, server } = pair(&TLS13, "broker", None).established();
    let (pipe, sent) = (PipePair::new(64 << 10).unwrap(), pattern(4_000));
    assert_eq!(rustix::io::write(pipe.write_end(), &sent).unwrap(), sent.len());
    assert_eq!(server.splice(&pipe, sent.len(), Rest::None).unwrap(), sent.len());
    let mut received = Vec::new();
    drain(&client, 1_000, &mut received);
    assert!(received == sent && pipe.held().unwrap() == 0);
}

#[test]
fn data_before_the_end_is_delivered_with_or_without_close_notify() {
    for (version, notifies) in VERSIONS.into_iter().flat_map(|one| [(one, true), (one, false)]) {
        let Pair { client, server } = pair(version, "broker", None).established();
        client.send(b"last", Rest::None).unwrap();
        if notifies {
            client.tls().unwrap().close(client.socket());
        } else {
            shutdown(client.socket(), Shutdown::Write).unwrap();
        }
        let mut buffer = [0; 100];
        assert_eq!(server.receive(&mut buffer).unwrap(), 4);
        assert_eq!(server.has_input(), notifies, "no poll would report close_notify");
        assert_eq!(server.receive(&mut buffer).unwrap(), 0);
        assert_eq!(server.send(b"half-closed", Rest::None).unwrap(), 11);
    }
}

#[test]
fn a_reset_drops_no_bytes_that_are_decrypted_already() {
    for version in VERSIONS {
        let Pair { client, server } = pair(version, "broker", None).established();
        let (sent, mut buffer) = (pattern(100), [0; 200]);
        assert_eq!(client.send(&sent, Rest::None).unwrap(), sent.len());
        assert_eq!(server.receive(&mut buffer[..10]).unwrap(), 10);
        // Closing a socket with unread bytes resets its peer.
        server.send(b"unread", Rest::None).unwrap();
        drop(client);
        assert_eq!(server.receive(&mut buffer[10..]).unwrap(), 90, "{version:?}");
        assert_eq!(buffer[..100], sent[..]);
        assert_eq!(server.receive(&mut buffer).unwrap(), 0, "{version:?}");
    }
}

#[test]
fn a_wrong_host_name_fails_on_both_sides() {
    for version in VERSIONS {
        let Pair { client, server } = pair(version, "other", None);
        let error = (0..100).find_map(|_| shake(&server).and(shake(&client)).err()).unwrap();
        assert!(error.to_string().contains("NotValidForName"), "{error}");
        let error = first_error(&server);
        assert!(error.to_string().contains("AlertReceived"), "{error}");
    }
}

#[test]
fn bytes_that_are_no_record_fail_at_once() {
    for bytes in [&b"\0\0\0\x20\0\x12\0\x03"[..], b"GET / HTTP/1.1\r\n", b"\x16\x03\x03\xff\xff"] {
        let Pair { client, server } = pair(&TLS13, "broker", None);
        net::send(client.socket(), bytes, Rest::None).unwrap();
        assert_eq!(first_error(&server).kind(), ErrorKind::InvalidData, "{bytes:?}");
    }
    let Pair { client, server } = pair(&TLS13, "broker", None).established();
    net::send(client.socket(), &[&[23, 3, 3, 0, 20][..], &[7; 20]].concat(), Rest::None).unwrap();
    assert_eq!(server.receive(&mut [0; 100]).unwrap_err().to_string(), "DecryptError");
    assert!(server.send(b"x", Rest::None).is_err());
}
