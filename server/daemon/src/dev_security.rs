//! `corelog start --dev --secure`: a CA, a certificate, an administrator and client files.
//!
//! The nodes are a super user of their own, whose password is in a JAAS file, so it is in no
//! setting and no argument. As that user this process stores the administrator's SCRAM credentials,
//! once the nodes serve. That also works for a directory that has run without `--secure`. It is
//! done once for each cluster, so that a changed password and a removal of the administrator last.

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{env, thread};

use corelog_client::{ClientError, Connection, Options};
use corelog_config::broker::Config;
use corelog_config::load::Sources;
use corelog_config::security::STANDARD_AUTHORIZER;
use corelog_config::services::{CONSOLE, REGISTRY};
use corelog_core::metadata::image::Address;
use corelog_drive::Stop;
use corelog_security::endpoint::{ClientSecurity, EndpointSettings};
use corelog_security::properties::Properties;
use corelog_security::protocol::SecurityProtocol;
use corelog_security::sasl::scram::{self, ScramMechanism};
use corelog_security::secret::Secret;
use corelog_security::tls::authority::Authority;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
};

use crate::refusal::Refusal;
use crate::remedy::shell_word;

const ADMIN: &str = "admin";
const NODE: &str = "corelog-node";
/// Lists the ids of the clusters that have been given the password in the file `password`.
const CLUSTERS: &str = "clusters";
const MECHANISM: &str = "SCRAM-SHA-512";
const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
/// Certificates are valid for a year. A start replaces older ones than this.
const CERTIFICATE_AGE: Duration = Duration::from_secs(300 * 24 * 60 * 60);
/// The time for the administrator's credentials to reach every node.
const PATIENCE: Duration = Duration::from_secs(60);

/// The files and the password of a secured node or cluster for development.
#[derive(Debug)]
pub struct DevSecurity {
    directory: PathBuf,
    passwords: Passwords,
    /// A name of the listener that its certificate has.
    host: String,
    /// Whether the cluster refuses the password that the files have.
    is_stale: AtomicBool,
}

#[derive(Debug)]
struct Passwords {
    admin: Secret,
    node: Secret,
}

impl DevSecurity {
    /// Creates or reuses the files in the data directory of `base`, the node of `sources`, and
    /// adds the settings for them to `sources`.
    ///
    /// # Errors
    /// The node is in a cluster or has several listeners, or a file cannot be written.
    pub fn prepare(sources: &mut Sources, base: &Config) -> Result<DevSecurity, Refusal> {
        let ([listener], None) = (&base.listeners[..], &base.cluster) else {
            let fact = "--secure needs the settings of a single node with one listener";
            return Err(Refusal::new(fact, "leave out the other listeners or the controllers"));
        };
        let is_wildcard = matches!(&*listener.bind.host, "" | "0.0.0.0" | "::");
        let host = if is_wildcard { "localhost" } else { &*listener.bind.host };
        let hosts = ["localhost", "127.0.0.1", "::1", host, &*listener.advertised.host];
        let directory = base.data_dirs[0].join("security");
        let registry = REGISTRY.address(base.settings()).filter(|address| address.port != 0);
        let registry = registry.map(|mut address| {
            if matches!(&*address.host, "" | "0.0.0.0" | "::") {
                address.host = "localhost".into();
            }
            address
        });
        let hosts = hosts.into_iter().chain(registry.as_ref().map(|address| &*address.host));
        let console = CONSOLE.address(base.settings());
        let console = console.as_ref().map(|address| &*address.host);
        let hosts = hosts.chain(console.filter(|host| !matches!(*host, "" | "0.0.0.0" | "::")));
        let hosts = BTreeSet::from_iter(hosts);
        let passwords = write_files(&directory, &hosts, registry.as_ref()).map_err(|error| {
            let fact = format!("{} cannot be written: {error}", directory.display());
            Refusal::new(fact, "choose another directory with --data-dir")
        })?;
        let is_stale = AtomicBool::new(false);
        let dev = DevSecurity { directory, passwords, host: host.to_owned(), is_stale };
        let is_listeners = |pair: &String| {
            let name = pair.split('=').next().unwrap_or_default();
            ["listeners", "advertised.listeners"].contains(&name.trim())
        };
        let flags = &mut sources.flags;
        flags.set.retain(|pair| !is_listeners(pair));
        flags.listen = Some(format!("SASL_SSL://{}", listener.bind));
        flags.advertise = Some(format!("SASL_SSL://{}", listener.advertised));
        flags.set.extend(dev.settings());
        Ok(dev)
    }

    fn path(&self, name: &str) -> String {
        self.directory.join(name).display().to_string()
    }

    fn settings(&self) -> [String; 11] {
        [
            "listener.security.protocol.map=SASL_SSL:SASL_SSL".to_owned(),
            "ssl.keystore.type=PEM".to_owned(),
            format!("ssl.keystore.location={}", self.path("server.pem")),
            "ssl.truststore.type=PEM".to_owned(),
            format!("ssl.truststore.location={}", self.path("ca.pem")),
            "sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256,PLAIN".to_owned(),
            "sasl.mechanism.inter.broker.protocol=PLAIN".to_owned(),
            "sasl.mechanism.controller.protocol=PLAIN".to_owned(),
            format!("java.security.auth.login.config={}", self.path("jaas.conf")),
            format!("authorizer.class.name={STANDARD_AUTHORIZER}"),
            format!("super.users=User:{ADMIN};User:{NODE}"),
        ]
    }

    /// The address of a single node on this port.
    pub(crate) fn address(&self, port: u16) -> String {
        Address { host: self.host.as_str().into(), port }.to_string()
    }

    /// Stores the administrator's SCRAM credentials, unless this cluster has had them, and waits
    /// until every node accepts them.
    pub(crate) fn add_admin(&self, cluster_id: &str, addresses: &[String], stop: &Stop) {
        let list = self.directory.join(CLUSTERS);
        let clusters = fs::read_to_string(&list).unwrap_or_default();
        if clusters.lines().any(|listed| listed == cluster_id) {
            let login = self.connect(&addresses[0], MECHANISM, ADMIN, &self.passwords.admin);
            let is_refused = matches!(login, Err(ClientError::Authentication { .. }));
            return self.is_stale.store(is_refused, Ordering::Relaxed);
        }
        let (started, mut is_stored) = (Instant::now(), false);
        while !stop.is_requested() {
            let stored = if is_stored { Ok(()) } else { self.store_credentials(&addresses[0]) };
            is_stored = stored.is_ok();
            let log_in = |address: &String| {
                let login = self.connect(address, MECHANISM, ADMIN, &self.passwords.admin);
                login.map(drop).map_err(|error| error.to_string())
            };
            match stored.and_then(|()| addresses.iter().try_for_each(log_in)) {
                Ok(()) => {
                    if let Err(error) = write_private(&list, &format!("{clusters}{cluster_id}\n")) {
                        let list = list.display();
                        tracing::error!(
                            "{list} cannot be written: {error}; the next start resets the password \
                             of {ADMIN}"
                        );
                    }
                    return;
                }
                Err(why) if started.elapsed() > PATIENCE => {
                    return tracing::error!("{ADMIN} cannot log in: {why}; start again");
                }
                Err(_) => thread::sleep(Duration::from_millis(100)),
            }
        }
    }

    fn store_credentials(&self, address: &str) -> Result<(), String> {
        let connection = self.connect(address, "PLAIN", NODE, &self.passwords.node);
        let mut connection = connection.map_err(|error| error.to_string())?;
        // A request may change one credential of a user.
        for mechanism in [ScramMechanism::Sha512, ScramMechanism::Sha256] {
            let (salt, iterations) = (scram::random_salt(), scram::MIN_ITERATIONS);
            let salted =
                scram::salted_password(mechanism, self.passwords.admin.expose(), &salt, iterations);
            let upsertion = ScramCredentialUpsertion {
                name: ADMIN.into(),
                mechanism: mechanism as i8,
                iterations: iterations.cast_signed(),
                salt: salt.into(),
                salted_password: salted.into(),
            };
            let request = AlterUserScramCredentialsRequest {
                upsertions: vec![upsertion],
                ..AlterUserScramCredentialsRequest::default()
            };
            let results = connection.call(&request).map_err(|error| error.to_string())?.results;
            if let Some(failed) = results.iter().find(|one| one.error_code != ErrorCode::None) {
                return Err(format!("{:?}", failed.error_code));
            }
        }
        Ok(())
    }

    fn connect(
        &self,
        address: &str,
        mechanism: &str,
        user: &str,
        password: &Secret,
    ) -> Result<Connection, ClientError> {
        let properties = Properties::from_iter([
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.location", self.path("ca.pem").as_str()),
            ("sasl.mechanism", mechanism),
            ("sasl.username", user),
            ("sasl.password", password.expose()),
        ]);
        let protocol = SecurityProtocol::SaslSsl;
        let settings = EndpointSettings { listener: String::new(), protocol, properties };
        let security = ClientSecurity::load(&settings).map_err(|error| ClientError::Tls {
            address: address.to_owned(),
            why: error.to_string(),
        })?;
        let options = Options::new("corelog-dev", Duration::from_secs(10)).secured(&security);
        Connection::open(address, options)
    }

    /// Prints the client files and commands that use them, or how to get files that work.
    pub(crate) fn announce(&self, address: &str, out: &mut impl Write) -> io::Result<()> {
        if self.is_stale.load(Ordering::Relaxed) {
            let password = self.path("password");
            writeln!(out, "The password of {ADMIN} has been changed, or the user removed.")?;
            writeln!(out, "  For a new one, with client files, delete {password} and start again")?;
            return out.flush();
        }
        let binary = env::current_exe().unwrap_or_else(|_| "corelog".into());
        let (binary, address) = (shell_word(&binary.to_string_lossy()), shell_word(address));
        let file = shell_word(&self.path("client.properties"));
        writeln!(out, "Client file of the super user {ADMIN}: {}", self.path("client.properties"))?;
        writeln!(out, "  {binary} topic list --bootstrap {address} --command-config {file}")?;
        writeln!(
            out,
            "  kafka-topics.sh --list --bootstrap-server {address} --command-config {file}"
        )?;
        writeln!(out, "  kcat -L -b {address} -F {}", shell_word(&self.path("kcat.conf")))?;
        out.flush()
    }
}

/// Prints the URL of the console of `--dev`, and under `--secure` how to log in.
pub(crate) fn announce_console(
    url: &str,
    dev: Option<&DevSecurity>,
    out: &mut impl Write,
) -> io::Result<()> {
    writeln!(out, "Console: {url}")?;
    if let Some(dev) = dev {
        if !dev.is_stale.load(Ordering::Relaxed) {
            writeln!(out, "  Log in as {ADMIN} with the password in {}", dev.path("password"))?;
        }
        writeln!(out, "  The browser warns unless it trusts {}", dev.path("ca.pem"))?;
    }
    out.flush()
}

/// The password in a file, if it needs no quoting anywhere.
fn stored_password(path: &Path) -> Option<String> {
    let text = fs::read_to_string(path).ok()?.trim().to_owned();
    (!text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric())).then_some(text)
}

fn new_password() -> String {
    String::from_utf8(scram::random_salt()).expect("a salt is letters and digits")
}

fn write_files(
    directory: &Path,
    hosts: &BTreeSet<&str>,
    registry: Option<&Address>,
) -> io::Result<Passwords> {
    fs::create_dir_all(directory)?;
    fs::set_permissions(directory, Permissions::from_mode(0o700))?;
    write_certificates(directory, &Vec::from_iter(hosts.iter().copied()))?;
    let password = match stored_password(&directory.join("password")) {
        Some(kept) => kept,
        None => write_private(&directory.join(CLUSTERS), "").map(|()| new_password())?,
    };
    let node = stored_password(&directory.join("node-password")).unwrap_or_else(new_password);
    let (login, ca) =
        (format!("username=\"{ADMIN}\" password=\"{password}\""), directory.join("ca.pem"));
    let jaas = format!(
        "KafkaServer {{\n  {PLAIN_MODULE} required\n    username=\"{NODE}\" password=\"{node}\" \
         user_{NODE}=\"{node}\";\n  {SCRAM_MODULE} required;\n}};\n"
    );
    let common = format!("security.protocol=SASL_SSL\nsasl.mechanism={MECHANISM}\n");
    let registry = registry.map(|address| format!("schema.registry.url=https://{address}\n"));
    let registry = registry.unwrap_or_default();
    let java = format!(
        "{common}sasl.jaas.config={SCRAM_MODULE} required {login};\nssl.truststore.type=PEM\n\
         ssl.truststore.location={}\n{registry}",
        property_value(&ca.to_string_lossy())
    );
    let kcat = format!(
        "{common}sasl.username={ADMIN}\nsasl.password={password}\nssl.ca.location={}\n",
        ca.display()
    );
    let password_file = format!("{password}\n");
    let files = [
        ("password", password_file),
        ("node-password", format!("{node}\n")),
        ("jaas.conf", jaas),
        ("client.properties", java),
        ("kcat.conf", kcat),
    ];
    files.iter().try_for_each(|(name, text)| write_private(&directory.join(name), text))?;
    Ok(Passwords { admin: password.into(), node: node.into() })
}

/// The CA's key is not kept, so a new certificate comes with a new CA.
fn write_certificates(directory: &Path, hosts: &[&str]) -> io::Result<()> {
    let [ca, server, list] = ["ca.pem", "server.pem", "hosts"].map(|name| directory.join(name));
    let age = fs::metadata(&server).and_then(|meta| meta.modified()).ok();
    let is_fresh =
        age.and_then(|time| time.elapsed().ok()).is_some_and(|age| age < CERTIFICATE_AGE);
    let listed = hosts.join("\n") + "\n";
    if is_fresh && ca.exists() && fs::read_to_string(&list).is_ok_and(|text| text == listed) {
        return Ok(());
    }
    // An interrupted start must not leave a certificate of another CA that seems valid.
    write_private(&list, "")?;
    let authority = Authority::new("Corelog development CA");
    write_private(&ca, &authority.certificate())?;
    write_private(&server, &authority.issue("corelog", hosts).keystore())?;
    write_private(&list, &listed)
}

/// Replaces a file with one that only its owner can read.
pub(crate) fn write_private(path: &Path, text: &str) -> io::Result<()> {
    let new = path.with_added_extension("new");
    let mut file =
        File::options().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(new, path)
}

/// `text` as a value in a properties file, which Java reads as Latin-1.
pub(crate) fn property_value(text: &str) -> String {
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(b'\\') => r"\\".to_owned(),
        Ok(b'\n') => r"\n".to_owned(),
        Ok(byte @ b' '..=b'~') => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    text.encode_utf16().map(escape).collect()
}
