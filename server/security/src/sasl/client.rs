//! A client's credentials, and its side of one login.

use std::fmt;
use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::jaas::Module;
use super::scram::{self, random_nonce};
use super::settings::{self, PLAIN_MODULE, SCRAM_MODULE, Settings};
use super::{AuthError, ClientStep, Mechanism, kerberos, oauth, quoted};
use crate::endpoint::EndpointSettings;
use crate::properties::SettingError;
use crate::secret::Secret;

/// One mechanism and the credentials for it. Its logins share tokens and tickets.
pub struct SaslClient {
    mechanism: Mechanism,
    identity: Identity,
    /// The same credentials as Java reads them, if they differ.
    as_java: Option<Arc<SaslClient>>,
    /// Whether a server has accepted only those.
    prefers_java: AtomicBool,
    module: Option<Module>,
    /// Those that the settings name by their descriptors.
    _files: Vec<File>,
}

enum Identity {
    Password { user: String, password: Secret, is_token: bool },
    Bearer(Arc<oauth::TokenSource>),
    Kerberos(kerberos::Initiator),
}

impl SaslClient {
    /// Reads the login module. Contacts neither a KDC nor a token endpoint.
    ///
    /// # Errors
    /// The first setting that cannot be used.
    pub fn new(endpoint: &EndpointSettings) -> Result<SaslClient, SettingError> {
        let properties = &endpoint.properties;
        let name = properties.text("sasl.mechanism").or_else(|| properties.text("sasl.mechanisms"));
        let mechanism = settings::mechanism("sasl.mechanism", name.unwrap_or("GSSAPI"))?;
        let settings = Settings::load(endpoint, mechanism)?;
        let identity = match mechanism {
            Mechanism::OauthBearer => Identity::Bearer(oauth::TokenSource::new(&settings)?.into()),
            Mechanism::Gssapi => Identity::Kerberos(kerberos::Initiator::new(&settings)?),
            _ => password(&settings)?,
        };
        let module = match identity {
            Identity::Password { .. } => password_module(&settings),
            _ => settings.module(),
        };
        let client = |identity, as_java| SaslClient {
            mechanism,
            identity,
            as_java,
            prefers_java: AtomicBool::new(false),
            module: module.cloned(),
            _files: Vec::new(),
        };
        let as_java = as_java_reads(&identity, &settings).map(|it| Arc::new(client(it, None)));
        Ok(client(identity, as_java))
    }

    /// Keeps files open for as long as a login may read them.
    #[must_use]
    pub fn keeping(self, files: Vec<File>) -> SaslClient {
        SaslClient { _files: files, ..self }
    }

    /// The login module in use, from a setting or a JAAS file.
    #[must_use]
    pub fn module(&self) -> Option<&Module> {
        self.module.as_ref()
    }

    /// Calls `log_in`. After a refusal of credentials that are not ASCII it tries the other
    /// reading of their file, UTF-8 or Java's Latin-1, and remembers the one that works.
    ///
    /// # Errors
    /// That of the last attempt.
    pub fn try_readings<T, E>(
        self: &Arc<Self>,
        log_in: impl Fn(&Arc<SaslClient>) -> Result<T, E>,
        is_refusal: impl Fn(&E) -> bool,
    ) -> Result<T, E> {
        let Some(as_java) = &self.as_java else { return log_in(self) };
        let prefers_java = self.prefers_java.load(Ordering::Relaxed);
        let (first, second) = if prefers_java { (as_java, self) } else { (self, as_java) };
        match log_in(first) {
            Err(error) if is_refusal(&error) => log_in(second)
                .inspect(|_| self.prefers_java.store(!prefers_java, Ordering::Relaxed)),
            result => result,
        }
    }

    /// The mechanism of its logins.
    #[must_use]
    pub fn mechanism(&self) -> Mechanism {
        self.mechanism
    }

    /// The user and the mechanism of its logins, if those need a stored SCRAM credential.
    #[must_use]
    pub fn scram_user(&self) -> Option<(&str, scram::ScramMechanism)> {
        match &self.identity {
            Identity::Password { user, is_token: false, .. } => {
                Some((user.as_str(), self.mechanism.scram()?))
            }
            _ => None,
        }
    }

    /// Gets an OAuth token in the background, so that even the first login need not wait for one.
    pub fn prepare(&self) {
        if let Identity::Bearer(source) = &self.identity {
            source.keep_renewed();
        }
    }

    /// The value of an HTTP `Authorization` header. May wait for a token endpoint.
    ///
    /// # Errors
    /// There is no token, or the credential is one that HTTP does not take.
    pub fn http_authorization(&self) -> Result<Secret, AuthError> {
        let value = match &self.identity {
            Identity::Password { user, password, is_token: false } => {
                Ok(oauth::basic_header(user, password.expose()))
            }
            Identity::Bearer(source) => source.header(),
            _ => Err("HTTP takes only a user's password or an OAuth token".to_owned()),
        };
        value.map_err(|cause| self.error(&cause))
    }

    fn error(&self, cause: &str) -> AuthError {
        let for_log = format!("{}: {cause}", self.mechanism);
        AuthError { for_client: for_log.clone(), for_log }
    }

    /// Starts a login to `host`, which is part of the server's name in Kerberos.
    #[must_use]
    pub fn begin(self: &Arc<Self>, host: &str) -> ClientExchange {
        ClientExchange { client: self.clone(), host: host.to_owned(), state: State::New }
    }
}

fn as_java_reads(identity: &Identity, settings: &Settings) -> Option<Identity> {
    let Identity::Password { user, password, is_token } = identity else { return None };
    let name = settings.as_java_reads(user).expose().to_owned();
    let secret = settings.as_java_reads(password.expose());
    let differs = name != *user || secret != *password;
    differs.then_some(Identity::Password { user: name, password: secret, is_token: *is_token })
}

/// A module with a user name, preferably the mechanism's own.
fn password_module(settings: &Settings) -> Option<&Module> {
    let with_user = |class: &str| {
        let has_user =
            |module: &&Module| module.class == class && module.option("username").is_some();
        settings.modules.iter().find(has_user)
    };
    [settings.class(), PLAIN_MODULE, SCRAM_MODULE].into_iter().find_map(with_user)
}

/// From librdkafka's settings, or else from a module for passwords.
fn password(settings: &Settings) -> Result<Identity, SettingError> {
    let (properties, module) = (&settings.properties, password_module(settings));
    let user = properties.text("sasl.username").or_else(|| module?.option("username"));
    let password = properties.text("sasl.password").or_else(|| module?.option("password"));
    let (Some(user), Some(password)) = (user, password) else {
        let fault = format!("a login by {} needs a user name and a password", settings.mechanism);
        return Err(settings.module_error(&fault, "username=\"NAME\" password=\"PASSWORD\""));
    };
    let is_token = module.is_some_and(|module| module.flag("tokenauth"));
    Ok(Identity::Password { user: user.to_owned(), password: password.into(), is_token })
}

impl fmt::Debug for SaslClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SaslClient").field("mechanism", &self.mechanism).finish_non_exhaustive()
    }
}

/// The client's side of one login.
pub struct ClientExchange {
    client: Arc<SaslClient>,
    host: String,
    state: State,
}

enum State {
    New,
    /// The only message of PLAIN or OAUTHBEARER has been sent.
    Sent,
    Scram(Box<scram::client::Client>),
    Kerberos(kerberos::Initiating),
    /// The server's error challenge has been acknowledged.
    Refused(String),
    Ended,
}

impl ClientExchange {
    /// Takes the server's last token, or `None` at first. The first step may wait for a KDC or a
    /// token endpoint.
    ///
    /// # Errors
    /// The login has failed. Every later step fails too.
    pub fn step(&mut self, challenge: Option<&[u8]>) -> Result<ClientStep, AuthError> {
        let step = self.advance(challenge.unwrap_or_default());
        if !matches!(step, Ok(ClientStep::Send(_))) {
            self.state = State::Ended;
        }
        step.map_err(|cause| self.client.error(&cause))
    }

    fn advance(&mut self, challenge: &[u8]) -> Result<ClientStep, String> {
        match (&mut self.state, &self.client.identity) {
            (State::New, _) => {
                let (state, token) = self.first_token()?;
                self.state = state;
                Ok(ClientStep::Send(token))
            }
            (State::Sent, _) if challenge.is_empty() => Ok(ClientStep::Done),
            (State::Sent, Identity::Bearer(source)) => {
                source.refresh_soon();
                self.state = State::Refused(quoted(&String::from_utf8_lossy(challenge)));
                Ok(ClientStep::Send(vec![oauth::SEPARATOR as u8]))
            }
            (State::Scram(exchange), _) => exchange.step(challenge),
            (State::Kerberos(exchange), _) => exchange.step(challenge),
            (State::Refused(error), _) => Err(format!("the server refused the token: {error}")),
            (State::Sent | State::Ended, _) => Err("unexpected token from the server".to_owned()),
        }
    }

    fn first_token(&self) -> Result<(State, Vec<u8>), String> {
        match (&self.client.identity, self.client.mechanism.scram()) {
            (Identity::Password { user, password, is_token }, Some(hash)) => {
                let (password, nonce) = (password.clone(), random_nonce());
                let (exchange, token) =
                    scram::client::Client::new(hash, user, password, *is_token, nonce);
                Ok((State::Scram(Box::new(exchange)), token))
            }
            (Identity::Password { user, password, .. }, None) => {
                Ok((State::Sent, format!("\0{user}\0{}", password.expose()).into_bytes()))
            }
            (Identity::Bearer(source), _) => Ok((State::Sent, source.first_message()?)),
            (Identity::Kerberos(initiator), _) => {
                let (exchange, token) = initiator.begin(&self.host)?;
                Ok((State::Kerberos(exchange), token))
            }
        }
    }
}

impl fmt::Debug for ClientExchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientExchange").field("host", &self.host).finish_non_exhaustive()
    }
}
