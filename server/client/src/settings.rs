//! The security settings of a command: a `client.properties`, flags and `KAFKA_OPTS`.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use clap::Args;
use corelog_config::java_properties;
use corelog_config::security::client_properties;
use corelog_security::endpoint::{ClientSecurity, EndpointSettings};
use corelog_security::properties::{Properties, SettingError};
use corelog_security::protocol::SecurityProtocol;
use corelog_security::sasl::Mechanism;
use corelog_security::tls::{DEFAULT_TRUST, TlsClient};

use crate::bootstrap;
use crate::password::{PasswordSource, read_text};

const HEADING: &str = "Security";
const PROTOCOL: &str = "security.protocol";
const MECHANISM: &str = "sasl.mechanism";
const JAAS: &str = "sasl.jaas.config";
const VERIFICATION: &str = "enable.ssl.certificate.verification";
/// The Java system properties that are passed on to Kafka's tools.
const SYSTEM_PROPERTIES: [&str; 2] = ["java.security.auth.login.config", "java.security.krb5.conf"];

static INSTALLED: OnceLock<ClientSettings> = OnceLock::new();

/// The flags for TLS and SASL. They override the file.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct SecurityFlags {
    /// A Kafka client.properties with bootstrap.servers, TLS and SASL; librdkafka's names work too
    #[arg(long, value_name = "FILE", env = "CORELOG_COMMAND_CONFIG")]
    #[arg(global = true, help_heading = HEADING)]
    command_config: Option<PathBuf>,
    /// PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL [default: SASL_SSL with a --sasl flag, SSL with
    /// a --tls flag, else PLAINTEXT]
    #[arg(long, value_name = "NAME", global = true, help_heading = HEADING)]
    security_protocol: Option<String>,
    /// PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or GSSAPI [default: SCRAM-SHA-512 with a
    /// user, else GSSAPI]
    #[arg(long, value_name = "NAME", global = true, help_heading = HEADING)]
    sasl_mechanism: Option<String>,
    /// The user for PLAIN or SCRAM
    #[arg(long, value_name = "NAME", global = true, help_heading = HEADING)]
    sasl_user: Option<String>,
    /// A file with the user's password [default: CORELOG_SASL_PASSWORD, or a prompt]
    #[arg(long, value_name = "FILE", global = true, help_heading = HEADING)]
    sasl_password_file: Option<PathBuf>,
    /// The trusted certificates, as PEM [default: the system's]
    #[arg(long, value_name = "FILE", global = true, help_heading = HEADING)]
    tls_ca: Option<PathBuf>,
    /// The client's certificate chain, as PEM
    #[arg(long, value_name = "FILE", global = true, help_heading = HEADING)]
    tls_cert: Option<PathBuf>,
    /// The client's private key, as PEM [default: in the file of --tls-cert]
    #[arg(long, value_name = "FILE", global = true, help_heading = HEADING)]
    tls_key: Option<PathBuf>,
    /// The file is for a second server, which must not get the password of the environment.
    #[arg(skip)]
    is_second: bool,
}

/// The loaded settings of a command.
#[derive(Debug, Default)]
pub struct ClientSettings {
    /// For connections to brokers.
    pub security: ClientSecurity,
    properties: Properties,
    flags: SecurityFlags,
    servers: Option<String>,
}

/// Pairs of a flag and the setting that it became.
type Origins = Vec<(&'static str, &'static str)>;

impl ClientSettings {
    /// The settings of this process: PLAINTEXT unless [`SecurityFlags::install`] came first.
    pub fn current() -> &'static ClientSettings {
        INSTALLED.get_or_init(ClientSettings::default)
    }

    /// The settings for a second server: those of this file, without the command's flags.
    ///
    /// # Errors
    /// The setting that cannot be used, and why.
    pub fn of_file(file: PathBuf) -> Result<ClientSettings, String> {
        // The message of `load` would name --command-config.
        let flags = SecurityFlags {
            command_config: Some(file),
            is_second: true,
            ..SecurityFlags::default()
        };
        flags.load("").map_err(|why| why.trim_start_matches("--command-config: ").to_owned())
    }

    /// The brokers that the file names, as `HOST:PORT[,HOST:PORT...]`.
    #[must_use]
    pub fn bootstrap_servers(&self) -> Option<&str> {
        self.servers.as_deref()
    }

    /// The file's settings, with the flags applied.
    #[must_use]
    pub fn properties(&self) -> &Properties {
        &self.properties
    }

    /// TLS for HTTPS, which a client of a listener without TLS may need too.
    ///
    /// # Errors
    /// The `ssl.*` settings cannot be used.
    pub fn tls(&self) -> Result<Arc<TlsClient>, SettingError> {
        let load = || TlsClient::new(&self.properties).map(Arc::new);
        self.security.tls.clone().map_or_else(load, Ok)
    }

    /// The options of the JVM, and the arguments, that give Kafka's own tools these settings.
    /// `None` if a flag has changed them, since those tools read only the file, and if TLS uses the
    /// default truststore, whose password would show in the process list.
    #[must_use]
    pub fn for_kafka_tools(&self) -> Option<(Vec<String>, Vec<String>)> {
        let has = |name: &str| self.properties.text(name).is_some();
        let has_own = has("ssl.truststore.location") || has("ssl.truststore.certificates");
        if self.security.tls.is_some() && has(DEFAULT_TRUST) && !has_own {
            return None;
        }
        let command_config = self.flags.command_config.clone();
        let file = command_config.iter().map(|path| path.display().to_string());
        let arguments = file.flat_map(|path| ["--command-config".to_owned(), path]).collect();
        let option = |name: &&str| Some(format!("-D{name}={}", self.properties.text(name)?));
        let options = SYSTEM_PROPERTIES.iter().filter_map(option).collect();
        (self.flags == SecurityFlags { command_config, ..SecurityFlags::default() })
            .then_some((options, arguments))
    }
}

impl SecurityFlags {
    /// Loads the settings for all connections of this process. It may ask for a password.
    ///
    /// # Errors
    /// The setting that cannot be used, and why.
    pub fn install(&self) -> Result<(), String> {
        let settings = self.load(&std::env::var("KAFKA_OPTS").unwrap_or_default())?;
        assert!(INSTALLED.set(settings).is_ok(), "settings are installed before their first use");
        Ok(())
    }

    fn load(&self, kafka_opts: &str) -> Result<ClientSettings, String> {
        let (settings, origins) = self.resolve(kafka_opts)?;
        let security = ClientSecurity::load(&settings).map_err(|error| {
            match origins.iter().find(|(_, name)| *name == error.setting) {
                Some((flag, _)) => SettingError::new(flag, error.fault, error.remedy).to_string(),
                None => self.in_file(&error),
            }
        })?;
        let servers = bootstrap::servers(&settings.properties);
        Ok(ClientSettings {
            security,
            servers,
            properties: settings.properties,
            flags: self.clone(),
        })
    }

    /// Merges all sources.
    fn resolve(&self, kafka_opts: &str) -> Result<(EndpointSettings, Origins), String> {
        let mut properties = Properties::default();
        if let Some(path) = &self.command_config {
            let text = read_text(path).map_err(|why| format!("--command-config: {why}"))?;
            properties = client_properties(text.expose()).map_err(|why| self.in_file(&why))?;
        }
        if !properties.parse(VERIFICATION, true).map_err(|error| self.in_file(&error))? {
            let remedy = "remove it, and name the broker's CA in ssl.ca.location";
            let error = SettingError::new(VERIFICATION, "certificates are always verified", remedy);
            return Err(self.in_file(&error));
        }
        if let Some(name) = properties.text("sasl.mechanisms").map(str::to_owned) {
            properties.set(MECHANISM, name);
        }
        let mut origins = self.set_stores(&mut properties);
        // As in the JVM, the last option counts.
        for (name, value) in java_properties(kafka_opts).rev() {
            if properties.text(name).is_none() {
                properties.set(name, value);
                origins.extend(name.starts_with("ssl.").then_some(("KAFKA_OPTS", name)));
            }
        }
        if let Some(mechanism) = &self.sasl_mechanism {
            properties.set(MECHANISM, mechanism.to_ascii_uppercase());
            origins.push(("--sasl-mechanism", MECHANISM));
        }
        let protocol = self.protocol(&properties)?;
        if protocol.uses_sasl() {
            self.set_login(&mut properties)?;
        }
        Ok((EndpointSettings { listener: String::new(), protocol, properties }, origins))
    }

    /// A flag replaces the file's store, under whichever names that has.
    fn set_stores(&self, properties: &mut Properties) -> Origins {
        let trust: &[&str] = &["ssl.truststore.", "ssl.ca."];
        let key: &[&str] = &["ssl.keystore.", "ssl.key.pem", "ssl.key.location"];
        let chain: &[&str] = &["ssl.keystore.certificate.", "ssl.certificate."];
        let key_flag = if self.tls_key.is_some() { "--tls-key" } else { "--tls-cert" };
        let mut origins = Origins::new();
        for (flag, path, name, replaced) in [
            ("--tls-ca", self.tls_ca.as_ref(), "ssl.ca.location", trust),
            ("--tls-cert", self.tls_cert.as_ref(), "ssl.certificate.location", chain),
            (key_flag, self.tls_key.as_ref().or(self.tls_cert.as_ref()), "ssl.key.location", key),
        ] {
            let Some(path) = path else { continue };
            let is_replaced = |name: &&str| replaced.iter().any(|start| name.starts_with(start));
            for old in Vec::from_iter(properties.names().filter(is_replaced).map(str::to_owned)) {
                properties.remove(&old);
            }
            properties.set(name, path.display().to_string());
            origins.push((flag, name));
        }
        origins
    }

    /// Credentials leave without TLS only if the protocol is named.
    fn protocol(&self, properties: &Properties) -> Result<SecurityProtocol, String> {
        let has_sasl = self.sasl_user.is_some()
            || self.sasl_mechanism.is_some()
            || self.sasl_password_file.is_some();
        let has_tls = self.tls_ca.is_some() || self.tls_cert.is_some() || self.tls_key.is_some();
        let protocol = match self.security_protocol.as_deref().or(properties.text(PROTOCOL)) {
            Some(name) => SecurityProtocol::parse(name).ok_or_else(|| {
                format!("{PROTOCOL} {name:?} is none of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL")
            })?,
            None if has_sasl => SecurityProtocol::SaslSsl,
            None if has_tls => SecurityProtocol::Ssl,
            None => SecurityProtocol::Plaintext,
        };
        if has_sasl && !protocol.uses_sasl() {
            return Err(format!(
                "{protocol} has no login, so the --sasl flags have no effect; use \
                 --security-protocol SASL_SSL or SASL_PLAINTEXT"
            ));
        }
        Ok(protocol)
    }

    /// Turns a user and a password, or librdkafka's keytab, into a login module.
    fn set_login(&self, properties: &mut Properties) -> Result<(), String> {
        let own = |name| properties.text(name).filter(|_| properties.text(JAAS).is_none());
        let user = self.sasl_user.as_deref().or(own("sasl.username")).map(str::to_owned);
        let mechanism = properties.text(MECHANISM).map(Mechanism::parse);
        let (module, user) = match (mechanism, user) {
            // The unknown mechanism is reported when the settings are loaded.
            (Some(None), _) => return Ok(()),
            (Some(Some(Mechanism::Plain)), Some(user)) => ("plain.PlainLoginModule", user),
            (None | Some(Some(Mechanism::ScramSha256 | Mechanism::ScramSha512)), Some(user)) => {
                ("scram.ScramLoginModule", user)
            }
            _ if self.sasl_user.is_some() || self.sasl_password_file.is_some() => {
                return Err("a password needs --sasl-user and the mechanism PLAIN or SCRAM".into());
            }
            _ => {
                let keytab = own("sasl.kerberos.keytab").zip(own("sasl.kerberos.principal"));
                if let Some(login) = keytab.map(|(path, name)| kerberos_login(path, name)) {
                    properties.set(JAAS, login);
                }
                return Ok(());
            }
        };
        let source = PasswordSource {
            flag: "--sasl-password-file",
            file: self.sasl_password_file.as_deref(),
            variable: "CORELOG_SASL_PASSWORD",
            prompts: &[&format!("Password of {}: ", user.escape_debug())],
        };
        let is_users = properties.text("sasl.username").is_none_or(|name| name == user);
        let password = match properties.text("sasl.password") {
            Some(password) if is_users && source.file.is_none() => password.into(),
            _ if self.is_second => return Err(self.in_file(&"sasl.username needs sasl.password")),
            _ => source.read()?,
        };
        let (user, password) = (quoted(&user), quoted(password.expose()));
        let module = format!("org.apache.kafka.common.security.{module}");
        properties.set(JAAS, format!("{module} required username={user} password={password};"));
        properties.remove("sasl.username");
        properties.remove("sasl.password");
        if mechanism.is_none() {
            properties.set(MECHANISM, Mechanism::ScramSha512.name());
        }
        Ok(())
    }

    fn in_file(&self, error: &dyn std::fmt::Display) -> String {
        let file = self.command_config.as_ref();
        file.map_or_else(|| error.to_string(), |path| format!("{}: {error}", path.display()))
    }
}

fn kerberos_login(keytab: &str, principal: &str) -> String {
    let (keytab, principal) = (quoted(keytab), quoted(principal));
    format!(
        "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab={keytab} \
         principal={principal};"
    )
}

/// A string in JAAS syntax.
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

#[cfg(test)]
mod tests;
