//! Connections to listeners with TLS or SASL that never complete their login. Each is closed, and
//! clients that log in properly, before or afterwards, are served.

use std::fs;
use std::io::{self, ErrorKind, Read};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::Parser;
use corelog_client::{ClientSecurity, ClientSettings, SecurityFlags};
use corelog_live::addresses::free_address;
use corelog_live::calls;
use corelog_live::client::Client;
use corelog_live::process::Launch;
use corelog_live::report::{NotPassed, Outcome, Report};
use corelog_wire::header::encode_request;
use corelog_wire::messages::api_versions::ApiVersionsRequest;
use corelog_wire::messages::sasl_handshake::SaslHandshakeRequest;

use crate::Options;
use crate::floods::tolerate;
use crate::site::{Site, Size};

/// One core with the least memory.
const SMALL: Size =
    Size { cores: "0", memory_per_core: 64 << 20, resident_max: 80 << 20, creates_topics: false };
const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../server/security/tests/stores");
/// The name in the broker's certificate.
const HOST: &str = "localhost";
const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(20);
/// Values of `connection.authentication.timeout.ms`. With the second it closes nothing in a test.
const SHORT_MS: u32 = 2_000;
const NEVER_MS: u32 = 600_000;
/// `sasl.server.max.receive.size`
const FRAME_MAX: i32 = 512 << 10;
/// The header of a TLS handshake record of 16 KiB.
const RECORD: [u8; 5] = [22, 3, 1, 0x40, 0];
/// The first byte of a TLS alert.
const ALERT: u8 = 21;

type Attack = fn(&Site, &Listeners) -> Outcome;

const CASES: [(&str, u32, Attack); 5] = [
    ("logins/slow", SHORT_MS, slow),
    ("logins/stalled", SHORT_MS, stalled),
    ("logins/abandoned", NEVER_MS, abandoned),
    ("logins/plaintext-to-tls", NEVER_MS, plaintext_to_tls),
    ("logins/oversized-frames", NEVER_MS, oversized_frames),
];

#[derive(Parser)]
struct ClientFlags {
    #[command(flatten)]
    security: SecurityFlags,
}

struct Listener {
    address: SocketAddr,
    security: ClientSecurity,
}

struct Listeners {
    ssl: Listener,
    sasl_ssl: Listener,
    sasl_plaintext: Listener,
}

/// Runs each case on a broker of its own.
pub(crate) fn test(report: &mut Report, options: &Options) {
    let cases = Vec::from_iter(CASES.into_iter().filter(|case| case.0.contains(&options.only)));
    if cases.is_empty() || !report.test("logins/start", || install_client(&options.dir)) {
        return;
    }
    for (name, timeout_ms, attack) in cases {
        report.test(name, || {
            let (mut site, listeners) = start(options, timeout_ms)?;
            site.guard(|site| beside_clients(site, &listeners, attack))
        });
    }
}

fn install_client(dir: &Path) -> Outcome {
    let file = dir.join("logins-client.properties");
    let settings = format!(
        "security.protocol=SASL_SSL\nssl.truststore.type=PEM\n\
         ssl.truststore.location={STORES}/ca.pem\n\
         sasl.mechanism=PLAIN\nsasl.username=alice\nsasl.password=alice-secret\n"
    );
    fs::create_dir_all(dir)?;
    fs::write(&file, settings)?;
    let flag = format!("--command-config={}", file.display());
    ClientFlags::try_parse_from(["hostile", flag.as_str()])?.security.install()?;
    Ok(String::new())
}

fn start(options: &Options, timeout_ms: u32) -> Result<(Site, Listeners), NotPassed> {
    let listener = |has_tls: bool, has_sasl: bool| {
        let mut security = ClientSettings::current().security.clone();
        security.tls = security.tls.filter(|_| has_tls);
        security.sasl = security.sasl.filter(|_| has_sasl);
        free_address().map(|address| Listener { address, security })
    };
    let listeners = Listeners {
        ssl: listener(true, false)?,
        sasl_ssl: listener(true, true)?,
        sasl_plaintext: listener(false, true)?,
    };
    let users = "plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
                 required user_alice=\"alice-secret\";";
    let settings = format!(
        "ssl.keystore.type=PEM\nssl.keystore.location={STORES}/v3.pem\n\
         sasl.enabled.mechanisms=PLAIN\nconnection.authentication.timeout.ms={timeout_ms}\n\
         listener.name.sasl_ssl.{users}\nlistener.name.sasl_plaintext.{users}\n"
    );
    let file = options.dir.join("logins-server.properties");
    fs::write(&file, settings)?;
    let secure = |launch: Launch| {
        launch
            .env("CORELOG_CONFIG", file)
            .listener(format!("SSL://{}", listeners.ssl.address))
            .listener(format!("SASL_SSL://{}", listeners.sasl_ssl.address))
            .listener(format!("SASL_PLAINTEXT://{}", listeners.sasl_plaintext.address))
    };
    let site = Site::start_with(options, "logins", SMALL, secure)?;
    Ok((site, listeners))
}

impl Listener {
    fn connect(&self, site: &Site) -> io::Result<Client> {
        site.allow_lines(1);
        Client::connect(self.address, PATIENCE)
    }

    /// A connection after its TLS handshake, if the listener has one.
    fn before_sasl(&self, site: &Site) -> Result<Client, NotPassed> {
        let mut client = self.connect(site)?;
        client.secure(HOST, &ClientSecurity { sasl: None, ..self.security.clone() })?;
        Ok(client)
    }

    /// A connection whose next frame is a token.
    fn before_token(&self, site: &Site) -> Result<Client, NotPassed> {
        let mut client = self.before_sasl(site)?;
        client.call(1, &SaslHandshakeRequest { mechanism: "PLAIN".into() })?;
        Ok(client)
    }

    fn log_in(&self, site: &Site) -> Result<Client, NotPassed> {
        let mut client = self.connect(site)?;
        client.secure(HOST, &self.security)?;
        calls::topics(&mut client)?;
        Ok(client)
    }
}

/// The site's bystander produces and fetches all the while, without a login.
fn beside_clients(site: &Site, listeners: &Listeners, attack: Attack) -> Outcome {
    let all = [&listeners.ssl, &listeners.sasl_ssl, &listeners.sasl_plaintext];
    let old = all.iter().map(|listener| listener.log_in(site)).collect::<Result<Vec<_>, _>>()?;
    let words = attack(site, listeners)?;
    for (listener, mut client) in all.into_iter().zip(old) {
        calls::topics(&mut client)?;
        listener.log_in(site)?;
    }
    Ok(words)
}

/// The first bytes of a real TLS client.
fn client_hello(listener: &Listener) -> Result<Vec<u8>, NotPassed> {
    let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let mut client = Client::connect(silent.local_addr()?, PATIENCE)?;
    client.set_patience(PAUSE)?;
    client.secure(HOST, &listener.security).expect_err("nobody answers");
    drop(client);
    let mut hello = Vec::new();
    silent.accept()?.0.read_to_end(&mut hello)?;
    assert_eq!(hello.first(), Some(&RECORD[0]));
    Ok(hello)
}

/// Sends bytes, of which a broker that has closed or does not read may take only a part.
fn offer(mut client: Client, bytes: &[u8]) -> Result<Client, NotPassed> {
    client.set_patience(PAUSE)?;
    if let Err(error) = client.send_bytes(bytes) {
        tolerate(&error.into())?;
    }
    client.set_patience(PATIENCE)?;
    Ok(client)
}

/// Fails unless the broker closes the connection. Returns what it has sent, below TLS.
fn closed(client: Client, what: &str) -> Result<Vec<u8>, NotPassed> {
    let mut received = Vec::new();
    match client.into_socket().read_to_end(&mut received) {
        Err(error) if error.kind() != ErrorKind::ConnectionReset => {
            Err(NotPassed::Failed(format!("{what} is not closed: {error}")))
        }
        _ => Ok(received),
    }
}

/// A byte at a time, which must not extend the deadline.
fn slow(site: &Site, listeners: &Listeners) -> Outcome {
    let (size, mut clients) = (FRAME_MAX.to_be_bytes(), Vec::new());
    for _ in 0..2 {
        clients.push(offer(listeners.sasl_ssl.before_token(site)?, &size)?);
        clients.push(offer(listeners.sasl_plaintext.before_sasl(site)?, &size)?);
        clients.push(offer(listeners.ssl.connect(site)?, &RECORD)?);
    }
    let began = Instant::now();
    while !clients.is_empty() {
        if began.elapsed() > PATIENCE {
            return Err(NotPassed::Failed(format!("{} are not closed", clients.len())));
        }
        clients.retain_mut(|client| client.send_bytes(&[0]).is_ok());
        sleep(PAUSE);
    }
    Ok(String::new())
}

/// Logins that stop and stay. Their frames alone are 1.5 times the broker's memory.
fn stalled(site: &Site, listeners: &Listeners) -> Outcome {
    let hello = client_hello(&listeners.ssl)?;
    let frame = [&FRAME_MAX.to_be_bytes()[..], &vec![0; FRAME_MAX as usize - 1]].concat();
    let starts: [(&Listener, &[u8]); 4] = [
        (&listeners.ssl, &[]),
        (&listeners.ssl, &hello[..hello.len() / 2]),
        (&listeners.sasl_ssl, &hello),
        (&listeners.sasl_plaintext, &frame),
    ];
    let mut clients = vec![listeners.sasl_ssl.before_token(site)?];
    for _ in 0..SMALL.memory_per_core * 3 / 2 / FRAME_MAX as u64 {
        for (listener, start) in starts {
            clients.push(offer(listener.connect(site)?, start)?);
        }
    }
    site.serves_others_after(PAUSE)?;
    let count = clients.len();
    for client in clients {
        closed(client, "a stalled login")?;
    }
    Ok(format!("{count} connections"))
}

/// Clients that leave at each step. If they kept their memory, later logins would find none.
fn abandoned(site: &Site, listeners: &Listeners) -> Outcome {
    let hello = client_hello(&listeners.ssl)?;
    let part = [&FRAME_MAX.to_be_bytes()[..], &[0; 10_000]].concat();
    for _ in 0..50 {
        for end in [1, hello.len() / 2, hello.len()] {
            offer(listeners.ssl.connect(site)?, &hello[..end])?;
        }
        for listener in [&listeners.sasl_ssl, &listeners.sasl_plaintext] {
            listener.before_sasl(site)?;
            offer(listener.before_token(site)?, &part)?;
        }
    }
    Ok(String::new())
}

fn plaintext_to_tls(site: &Site, listeners: &Listeners) -> Outcome {
    let request = encode_request(0, 1, None, &ApiVersionsRequest::default())?;
    let request = request.into_bytes().expect("it has no file ranges");
    let texts: [&[u8]; 3] = [&request, b"GET / HTTP/1.1\r\n\r\n", &[0xff; 100_000]];
    for listener in [&listeners.ssl, &listeners.sasl_ssl] {
        for bytes in texts.repeat(20) {
            let received = closed(offer(listener.connect(site)?, bytes)?, "plaintext to TLS")?;
            if received.first().is_some_and(|first| *first != ALERT) {
                return Err(NotPassed::Failed(format!("plaintext is answered: {received:x?}")));
            }
        }
    }
    Ok(String::new())
}

/// The size alone closes the connection, even one that is allowed after a login.
fn oversized_frames(site: &Site, listeners: &Listeners) -> Outcome {
    for listener in [&listeners.sasl_ssl, &listeners.sasl_plaintext] {
        for size in [FRAME_MAX + 1, 1 << 20, i32::MAX, -1] {
            for connect in [Listener::before_sasl, Listener::before_token] {
                let client = offer(connect(listener, site)?, &size.to_be_bytes())?;
                closed(client, &format!("a login with a frame of {size} bytes"))?;
            }
        }
    }
    let record = [22, 3, 1, 0xff, 0xff];
    closed(offer(listeners.ssl.connect(site)?, &record)?, "a TLS record of 64 KiB")?;
    Ok(String::new())
}
