//! Connections to a mirror's source.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use corelog_client::escape::Escaped;
use corelog_client::nonblocking::{BoxFuture, Broker, Connection, Connector, Error, Identity};
use corelog_client::{ClientError, Options};
use corelog_config::mirror::Mirror;
use corelog_metadata::metadata::record::HIDDEN;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::metadata::MetadataRequest;
use corelog_wire::messages::sasl_handshake::SaslHandshakeRequest;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::timeout;

use crate::batches::{BATCH_MAX, HEAP_PER_BYTE, limits};
use crate::credentials;
use crate::report::Problem;

/// Not the copier's own id, which has a meaning if the source is Corelog.
const CLIENT_ID: &str = "corelog-mirror-reader";

/// The longest wait for a response.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The time after which the next bootstrap server is tried beside a silent one.
const HEAD_START: Duration = Duration::from_secs(1);

const CHECK_ADDRESS: &str = "check the address of --from, that the source runs, and that every \
                             node of this cluster can reach the source";
const CHECK_ADVERTISED: &str = "check that this broker of the source runs, and that every node of \
                                this cluster can reach its advertised.listeners; or name another \
                                listener in --from";

/// Connects to the brokers of one source. Without a broker it tries the bootstrap servers.
pub struct Source {
    mirror: String,
    bootstrap: Vec<String>,
    options: Options,
    /// The bootstrap server that has answered last.
    preferred: AtomicUsize,
    /// Whether the source has accepted a connection with this security protocol.
    was_admitted: AtomicBool,
}

impl Source {
    /// Loads the mirror's credentials.
    pub fn new(mirror: &Mirror) -> Result<Source, Problem> {
        let mut options = options(TIMEOUT);
        if let Some(stored) = &mirror.credentials {
            let loaded = match stored.expose() {
                HIDDEN => Err("a backup does not have them".to_owned()),
                _ => credentials::load(stored, &mirror.bootstrap),
            };
            options.security = loaded.map_err(|why| {
                let problem = format!("the stored credentials cannot be used: {}", Escaped(why));
                let remedy =
                    format!("run `corelog mirror create {}` with --from-config", mirror.name);
                Problem::fault("login", problem, remedy)
            })?;
        }
        Ok(Source {
            mirror: mirror.name.clone(),
            bootstrap: mirror.bootstrap.split(',').map(|one| one.trim().to_owned()).collect(),
            options,
            preferred: AtomicUsize::new(0),
            was_admitted: AtomicBool::new(false),
        })
    }

    /// A failed request to the source, by its cause.
    #[must_use]
    pub fn problem(&self, error: &Error) -> Problem {
        let text = Escaped(error);
        let denied = |right: &str| {
            let remedy = format!("at the source, grant the mirror's user {right}");
            Problem::fault("denied", format!("the source denies a request: {text}"), remedy)
        };
        match error {
            Error::Client(error) => self.connection_problem(error),
            Error::Kafka { code: ErrorCode::TopicAuthorizationFailed, .. } => {
                denied("Read and DescribeConfigs on the mirrored topics")
            }
            Error::Kafka { code: ErrorCode::GroupAuthorizationFailed, .. } => {
                denied("Describe on the groups")
            }
            Error::Kafka { code: ErrorCode::ClusterAuthorizationFailed, .. } => {
                denied("Describe on the cluster")
            }
            Error::Kafka { .. } => {
                let problem = format!("the source does not serve a request: {text}");
                Problem::fault("unreachable", problem, "check the source's brokers and their logs")
            }
            Error::Timeout(_) | Error::Busy(_) => {
                let problem = format!("the source does not answer in time: {text}");
                let remedy = format!("{CHECK_ADDRESS}, also at its advertised.listeners");
                Problem::fault("unreachable", problem, remedy)
            }
        }
    }

    fn connection_problem(&self, error: &ClientError) -> Problem {
        use ClientError as E;
        let text = Escaped(error).to_string();
        let correct = |what: &str| {
            let name = &self.mirror;
            format!("correct {what} in --from-config, and run `corelog mirror create {name}` again")
        };
        match error {
            E::Advertised { error, .. } => self.connection_problem(error),
            E::Tls { .. } => Problem::fault("tls", text, correct("security.protocol or ssl.*")),
            E::Authentication { .. } => {
                Problem::fault("login", text, correct("security.protocol or sasl.*"))
            }
            E::Versions { .. } => {
                let remedy = "name a broker's listener, of Kafka 2.1 or later, in --from";
                Problem::fault("unsupported", text, remedy)
            }
            E::Refused { address } => {
                self.unreachable(address, format!("nothing answers at {}", Escaped(address)))
            }
            // A proxy accepts connections for a broker that is down, and then ends them.
            E::Closed { address, api: ApiKey::ApiVersions } | E::Handshake { address, .. } => {
                let text = match self.was_admitted.load(Ordering::Relaxed) {
                    true => format!("{} accepts connections, but serves none", Escaped(address)),
                    false => format!("{text}. Behind a proxy, the broker may just be down"),
                };
                Problem::fault("unreachable", text, CHECK_ADDRESS)
            }
            E::NotKafka { address, why } if lacks_memory(why) => {
                let problem =
                    format!("a response of {} is too large: {}", Escaped(address), Escaped(why));
                let remedy = format!(
                    "set services.memory.bytes to {HEAP_PER_BYTE} times that size, and see that \
                     memory.per.core admits a batch of that size"
                );
                Problem::fault("unreachable", problem, remedy)
            }
            E::Unknown { address, .. }
            | E::Unreachable { address, .. }
            | E::Silent { address, .. }
            | E::NotKafka { address, .. } => self.unreachable(address, text),
            _ => Problem::fault("unreachable", text, CHECK_ADDRESS),
        }
    }

    fn unreachable(&self, address: &str, text: String) -> Problem {
        if self.bootstrap.iter().any(|known| known == address) {
            return Problem::fault("unreachable", text, CHECK_ADDRESS);
        }
        let problem = format!("the source advertises a broker that cannot be reached: {text}");
        Problem::fault("unreachable", problem, CHECK_ADVERTISED)
    }

    /// The first bootstrap server that answers. A refusal says more than a dead address.
    async fn open_any(&self) -> Result<Connection, ClientError> {
        let (first, count) = (self.preferred.load(Ordering::Relaxed), self.bootstrap.len());
        let mut untried = first..first + count;
        let (mut attempts, mut failure) = (FuturesUnordered::new(), None);
        loop {
            if let Some(index) = untried.next().map(|index| index % count) {
                attempts.push(async move { (index, self.open(&self.bootstrap[index]).await) });
            }
            match timeout(HEAD_START, attempts.next()).await {
                Ok(Some((index, Ok(connection)))) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return Ok(connection);
                }
                // Further attempts could lock the account.
                Ok(Some((index, Err(error @ ClientError::Authentication { .. })))) => {
                    self.preferred.store((index + 1) % count, Ordering::Relaxed);
                    return Err(error);
                }
                Ok(Some((_, Err(error)))) if failure.is_none() || error.is_security_failure() => {
                    failure = Some(error);
                }
                Ok(None) => return Err(failure.expect("a list has an address")),
                Ok(Some(_)) | Err(_) => {}
            }
        }
    }

    /// A listener with another security protocol just closes the connection, as a broker that
    /// stops does. Until one connection has worked, further requests tell the two apart.
    async fn open(&self, address: &str) -> Result<Connection, ClientError> {
        let mut connection = match Connection::open(address, self.options.clone()).await {
            opened if self.was_admitted.load(Ordering::Relaxed) => return opened,
            Ok(connection) => connection,
            Err(error) => return Err(as_tls_mismatch(error).await),
        };
        if self.options.security.sasl.is_none() {
            let no_topics = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
            if let Err(error) = connection.call(&no_topics).await {
                let is_closed = matches!(error, ClientError::Closed { .. });
                if is_closed && Box::pin(self.requires_login(address)).await {
                    let why = "the listener closes connections without a SASL login".to_owned();
                    return Err(ClientError::Authentication { address: address.to_owned(), why });
                }
                return Err(error);
            }
        }
        self.was_admitted.store(true, Ordering::Relaxed);
        Ok(connection)
    }

    /// Only a listener with SASL calls a mechanism unsupported.
    async fn requires_login(&self, address: &str) -> bool {
        let Ok(mut other) = Connection::open(address, self.options.clone()).await else {
            return false;
        };
        let response = other.call(&SaslHandshakeRequest { mechanism: "NONE".into() }).await;
        response.is_ok_and(|it| it.error_code == ErrorCode::UnsupportedSaslMechanism)
    }
}

fn options(timeout: Duration) -> Options {
    Options { response_max: limits().response, ..Options::new(CLIENT_ID, timeout) }
}

/// Whether this cause of [`ClientError::NotKafka`] is a size that a larger node would accept.
pub(crate) fn lacks_memory(why: &str) -> bool {
    let size = why.strip_prefix("a frame of ").and_then(|rest| rest.split_once(" bytes, "));
    size.and_then(|(size, _)| size.parse().ok()).is_some_and(|size: usize| size <= BATCH_MAX)
}

/// Turns a failure to connect into one of TLS, if that is its cause.
async fn as_tls_mismatch(error: ClientError) -> ClientError {
    let (address, why) = match &error {
        ClientError::NotKafka { address, why } if why.contains("TLS alert") => {
            (address, "the listener expects TLS; set security.protocol to SSL or SASL_SSL")
        }
        ClientError::Handshake { address, why } if why.contains("client certificate") => {
            (address, "the listener seems to require a client certificate that it trusts")
        }
        ClientError::Handshake { address, why } if why.contains("TLS handshake") => {
            // This connection sends only ApiVersions, and no credentials.
            if Connection::open(address, options(TIMEOUT / 10)).await.is_err() {
                return error;
            }
            (address, "the listener has no TLS; use another, or PLAINTEXT or SASL_PLAINTEXT")
        }
        _ => return error,
    };
    ClientError::Tls { address: address.clone(), why: why.to_owned() }
}

impl Connector for Source {
    fn connect<'a>(
        &'a self,
        broker: Option<&'a Broker>,
        _identity: &'a Identity,
    ) -> BoxFuture<'a, Result<Connection, ClientError>> {
        Box::pin(async move {
            match broker {
                Some(broker) => self.open(&broker.address()).await,
                None => self.open_any().await,
            }
        })
    }

    fn default_peer(&self) -> String {
        self.bootstrap.join(",")
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;
    use std::sync::Arc;

    use corelog_client::nonblocking::{Pool, Target};

    use super::*;

    #[test]
    fn a_response_above_the_limit_is_refused_by_its_prefix() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let most = limits().response as i32;
        for (size, expected) in [
            (most, None),
            (most + 1, Some(true)),
            (256 << 20, Some(true)),
            (i32::MAX, Some(false)),
            (-1, Some(false)),
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let bootstrap = listener.local_addr().unwrap().to_string();
            let server = std::thread::spawn(move || {
                let mut socket = listener.accept().unwrap().0;
                socket.read_exact(&mut [0; 4]).unwrap();
                socket.write_all(&size.to_be_bytes()).unwrap();
                socket.shutdown(std::net::Shutdown::Write).unwrap();
                _ = socket.read_to_end(&mut Vec::new());
            });
            let source = Source::new(&Mirror { bootstrap, ..Mirror::default() }).unwrap();
            let error = runtime.block_on(source.open_any()).unwrap_err();
            server.join().unwrap();
            let found = match &error {
                ClientError::NotKafka { why, .. } => Some(lacks_memory(why)),
                _ => None,
            };
            assert_eq!(found, expected, "{size}: {error}");
            let remedy = source.connection_problem(&error).remedy;
            assert_eq!(remedy.contains("services.memory.bytes"), expected == Some(true));
        }
    }

    #[test]
    fn a_source_that_hangs_is_named_by_its_address() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let bootstrap = listener.local_addr().unwrap().to_string();
        let mirror = Mirror { bootstrap: bootstrap.clone(), ..Mirror::default() };
        let source = Arc::new(Source::new(&mirror).unwrap());
        let error = runtime.block_on(async {
            let client = Pool::new(source.clone()).client(Identity::Node);
            let client = client.with_timeout(Duration::from_millis(50));
            Box::pin(client.call(Target::Any, &MetadataRequest::default())).await.unwrap_err()
        });
        let text = source.problem(&error).problem;
        assert!(text.contains(&bootstrap) && !text.contains("this node"), "{text}");
    }

    #[test]
    fn a_protocol_that_has_worked_is_not_blamed_for_an_outage() {
        let source = Source::new(&Mirror::default()).unwrap();
        for was_admitted in [false, true] {
            source.was_admitted.store(was_admitted, Ordering::Relaxed);
            for error in [
                ClientError::Closed { address: "a:1".into(), api: ApiKey::ApiVersions },
                ClientError::Handshake { address: "a:1".into(), why: "has no TLS".into() },
            ] {
                let Problem { kind, problem, .. } = source.connection_problem(&error);
                assert_eq!((&*kind, problem.contains("TLS")), ("unreachable", !was_admitted));
            }
        }
    }
}
