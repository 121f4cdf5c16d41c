//! TLS, SASL and ACLs on a real broker, and the fixture that these tests share.

#![allow(dead_code, reason = "each module uses a part of the fixture")]

mod acls;
mod at_rest;
mod audit;
mod cluster;
mod commands;
mod credentials;
mod dev;
mod groups;
mod http;
mod mirror_guards;
mod mirror_sources;
mod reload;
mod rights;
mod sasl;
mod saved;
mod settings;
mod tls;
mod tokens;
mod transport;
mod without_kerberos;

use std::fs;
use std::process::{Command, ExitStatus, Output};
use std::time::Duration;

use corelog_client::{ClientError, ClientSecurity, Connection, Options, Stream, StreamError};
use corelog_security::endpoint::EndpointSettings;
use corelog_security::properties::Properties;
use corelog_security::protocol::SecurityProtocol;
use corelog_security::tls::authority::Authority;

use crate::broker::{BrokerProcess, Directory, corelog, run, start_command};

/// Ends a test that hangs.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(120);
/// The super user.
pub(crate) const ADMIN: &str = "admin";
/// The users of the PLAIN mechanism. All but [`ADMIN`] start without rights.
pub(crate) const USERS: [&str; 3] = [ADMIN, "alice", "bob"];
/// The address of every listener, and a name in the broker's certificate.
pub(crate) const HOST: &str = "127.0.0.1";

pub(crate) fn password(user: &str) -> String {
    format!("{user}-secret")
}

/// Loads a client's settings, which include `security.protocol`.
pub(crate) fn load(properties: Properties) -> ClientSecurity {
    let protocol = properties.text("security.protocol").and_then(SecurityProtocol::parse);
    let settings =
        EndpointSettings { listener: String::new(), protocol: protocol.expect("one"), properties };
    ClientSecurity::load(&settings).expect("valid settings")
}

/// A CA and a broker's directories, before the broker starts.
pub(crate) struct Site {
    pub(crate) authority: Authority,
    /// Has `ca.pem`, and the broker's key and certificate in `server.pem`.
    pub(crate) files: Directory,
    pub(crate) data: Directory,
}

impl Site {
    pub(crate) fn new() -> Site {
        let authority = Authority::new("test CA");
        let site = Site { authority, files: Directory::new(), data: Directory::new() };
        site.write("ca.pem", &site.authority.certificate());
        site.write("server.pem", &site.authority.issue("broker", &[HOST, "localhost"]).keystore());
        site
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.files.0.join(name).display().to_string()
    }

    /// Writes a file, and returns its path.
    pub(crate) fn write(&self, name: &str, text: &str) -> String {
        fs::write(self.path(name), text).expect("writable");
        self.path(name)
    }

    /// The settings of a client. With SASL the user logs in by PLAIN; with SSL it presents a
    /// certificate for `CN=user`.
    pub(crate) fn client(&self, protocol: SecurityProtocol, user: &str) -> Properties {
        let mut properties = Properties::from_iter([("security.protocol", protocol.name())]);
        if protocol.uses_tls() {
            properties.set("ssl.truststore.type", "PEM");
            properties.set("ssl.truststore.location", self.path("ca.pem"));
        }
        if protocol.uses_sasl() {
            properties.set("sasl.mechanism", "PLAIN");
            properties.set("sasl.username", user);
            properties.set("sasl.password", password(user));
        } else if protocol.uses_tls() {
            let keystore = self.authority.issue(user, &[HOST]).keystore();
            properties.set("ssl.keystore.type", "PEM");
            properties.set("ssl.keystore.location", self.write(&format!("{user}.pem"), &keystore));
        }
        properties
    }

    /// Writes a `client.properties`, and returns its path.
    pub(crate) fn client_file(&self, name: &str, properties: &Properties) -> String {
        let line = |name| format!("{name}={}\n", properties.get(name).unwrap_or_default());
        self.write(name, &properties.names().map(line).collect::<String>())
    }

    /// `corelog start` with one listener for each protocol, named after it, on a free port.
    /// `settings` are lines of its `server.properties`, and replace the defaults of the same name.
    pub(crate) fn command(&self, protocols: &[SecurityProtocol], settings: &[&str]) -> Command {
        let users: String =
            USERS.map(|user| format!(" user_{user}=\"{}\"", password(user))).concat();
        let mut lines = vec![
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer".into(),
            format!("super.users=User:{ADMIN};User:CN={ADMIN}"),
            "connection.failed.authentication.delay.ms=10".into(),
            "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512".into(),
            "http.listener=off".into(),
            "ssl.keystore.type=PEM".into(),
            format!("ssl.keystore.location={}", self.path("server.pem")),
            "ssl.truststore.type=PEM".into(),
            format!("ssl.truststore.location={}", self.path("ca.pem")),
        ];
        if protocols.contains(&SecurityProtocol::Ssl) {
            lines.push("ssl.client.auth=required".into());
        }
        for protocol in protocols.iter().filter(|protocol| protocol.uses_sasl()) {
            let prefix = format!("listener.name.{}", protocol.name().to_lowercase());
            let package = "org.apache.kafka.common.security";
            let plain = format!("{package}.plain.PlainLoginModule required{users};");
            let scram = format!("{package}.scram.ScramLoginModule required;");
            lines.push(format!("{prefix}.plain.sasl.jaas.config={plain}"));
            lines.push(format!("{prefix}.scram-sha-256.sasl.jaas.config={scram}"));
            lines.push(format!("{prefix}.scram-sha-512.sasl.jaas.config={scram}"));
        }
        let name = |line: &str| line.split('=').next().map(str::to_owned);
        lines.retain(|line| settings.iter().all(|setting| name(setting) != name(line)));
        lines.extend(settings.iter().map(|setting| (*setting).to_owned()));
        let listeners = Vec::from_iter(protocols.iter().map(|name| format!("{name}://{HOST}:0")));
        let mut command = start_command(&self.data, &listeners.join(","));
        command.env_remove("CORELOG_HTTP_LISTENER");
        command.args(["--config", &self.write("server.properties", &lines.join("\n"))]);
        command
    }

    /// Runs [`Site::command`], and waits until the broker is ready.
    pub(crate) fn start(self, protocols: &[SecurityProtocol], settings: &[&str]) -> Secured {
        let broker = BrokerProcess::spawn(self.command(protocols, settings));
        Secured { broker, site: self, protocols: protocols.to_vec() }
    }
}

/// A running broker with an authorizer. Methods without a protocol use its first listener.
pub(crate) struct Secured {
    pub(crate) broker: BrokerProcess,
    pub(crate) site: Site,
    protocols: Vec<SecurityProtocol>,
}

impl Secured {
    /// With one SASL_SSL listener; see [`Site::command`].
    pub(crate) fn start(settings: &[&str]) -> Secured {
        Site::new().start(&[SecurityProtocol::SaslSsl], settings)
    }

    pub(crate) fn address(&self, protocol: SecurityProtocol) -> &str {
        let place = self.protocols.iter().position(|one| *one == protocol).expect("a listener");
        self.broker.addresses().nth(place).expect("an address")
    }

    /// A stream to a listener, secured by a client's settings.
    pub(crate) fn try_stream(
        &self,
        listener: SecurityProtocol,
        client: Properties,
    ) -> Result<Stream, StreamError> {
        let mut stream = Stream::connect(self.address(listener).parse().expect("valid"), TIMEOUT)?;
        stream.secure(HOST, &load(client))?;
        Ok(stream)
    }

    /// A connection to a listener, secured by a client's settings.
    pub(crate) fn try_connect(
        &self,
        listener: SecurityProtocol,
        client: Properties,
    ) -> Result<Connection, ClientError> {
        let options = Options::new("test", TIMEOUT).secured(&load(client));
        Connection::open(self.address(listener), options)
    }

    /// A stream of an authenticated user. Its caller chooses API versions.
    pub(crate) fn stream(&self, user: &str) -> Stream {
        let protocol = self.protocols[0];
        self.try_stream(protocol, self.site.client(protocol, user)).expect("a login")
    }

    /// A connection of an authenticated user, which uses the newest API versions.
    pub(crate) fn connect(&self, user: &str) -> Connection {
        let protocol = self.protocols[0];
        self.try_connect(protocol, self.site.client(protocol, user)).expect("a login")
    }

    /// Runs a client command as a user.
    pub(crate) fn ask(&self, user: &str, arguments: &[&str]) -> Output {
        self.feed(user, arguments, b"")
    }

    /// The same with standard input.
    pub(crate) fn feed(&self, user: &str, arguments: &[&str], input: &[u8]) -> Output {
        let client = self.site.client(self.protocols[0], user);
        let file = self.site.client_file(&format!("{user}.properties"), &client);
        let mut command = corelog();
        command.args(arguments).args(["--bootstrap", self.broker.address()]);
        command.args(["--command-config", &file]);
        run(command, input)
    }

    /// The broker's log so far.
    pub(crate) fn log(&self) -> String {
        self.broker.log()
    }

    /// Waits for a log line with these words, and returns it.
    #[track_caller]
    pub(crate) fn logged(&self, words: &str) -> String {
        self.broker.logs(words)
    }

    /// Stops the broker. Returns its exit status, its whole log, and the site for a restart.
    pub(crate) fn stop(self) -> (ExitStatus, String, Site) {
        let (status, log) = self.broker.terminate();
        (status, log, self.site)
    }
}
