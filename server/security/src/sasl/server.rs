//! The mechanisms of a listener, and the server's side of one login.

use std::fmt;
use std::sync::Arc;

use super::scram::server::{Challenged, is_password, is_user};
use super::scram::{ScramMechanism, random_nonce};
use super::settings::{self, Settings};
use super::{AuthError, Credentials, Mechanism, ServerStep, UNKNOWN_USER};
use super::{kerberos, oauth, plain, quoted};
use crate::endpoint::EndpointSettings;
use crate::principal::Principal;
use crate::properties::{Properties, SettingError};
use crate::secret::Secret;

const ENABLED: &str = "sasl.enabled.mechanisms";

/// The enabled mechanisms of one listener, with their users and keys.
pub struct SaslServer {
    mechanisms: Vec<Mechanism>,
    /// For each of all mechanisms.
    max_reauth_ms: [u64; Mechanism::ALL.len()],
    users: plain::Users,
    token_key: Option<Secret>,
    validator: Option<oauth::Validator>,
    acceptor: Option<kerberos::Acceptor>,
}

fn enabled(properties: &Properties) -> Vec<&str> {
    properties.get(ENABLED).map_or(vec!["GSSAPI"], |_| properties.list(ENABLED))
}

impl SaslServer {
    /// Reads the login modules, the keytab and the JWKS. May wait 10 s for the identity provider.
    ///
    /// # Errors
    /// The first setting that cannot be used.
    pub fn new(endpoint: &EndpointSettings) -> Result<SaslServer, SettingError> {
        let properties = &endpoint.properties;
        let mut server = SaslServer {
            mechanisms: Vec::new(),
            max_reauth_ms: Default::default(),
            users: plain::Users::default(),
            token_key: properties.text("delegation.token.secret.key").map(Secret::from),
            validator: None,
            acceptor: None,
        };
        let is_set = properties.get(ENABLED).is_some();
        for name in enabled(properties) {
            let mechanism = settings::mechanism(ENABLED, name)?;
            if !server.mechanisms.contains(&mechanism) {
                server.enable(&Settings::load(endpoint, mechanism)?).map_err(|mut error| {
                    if !is_set {
                        error.remedy += &format!(", or set {ENABLED}, whose default is GSSAPI");
                    }
                    error
                })?;
            }
        }
        if server.mechanisms.is_empty() {
            let remedy = "name a mechanism, such as SCRAM-SHA-512";
            return Err(SettingError::new(ENABLED, "the list is empty", remedy));
        }
        Ok(server)
    }

    pub(crate) fn check(properties: &Properties) -> Result<(), SettingError> {
        enabled(properties).into_iter().try_for_each(|name| {
            let own = properties.with_prefix(&format!("{}.", name.to_ascii_lowercase()));
            match settings::mechanism(ENABLED, name)? {
                Mechanism::OauthBearer => oauth::check(&own),
                Mechanism::Gssapi => kerberos::Rules::new(&own, String::new()).map(drop),
                _ => Ok(()),
            }
        })
    }

    fn enable(&mut self, settings: &Settings) -> Result<(), SettingError> {
        let mechanism = settings.mechanism;
        let max_reauth_ms: i64 = settings.properties.parse("connections.max.reauth.ms", 0)?;
        self.max_reauth_ms[mechanism as usize] = max_reauth_ms.try_into().unwrap_or(0);
        match mechanism {
            Mechanism::Plain => self.users = plain::Users::new(settings)?,
            Mechanism::ScramSha256 | Mechanism::ScramSha512 => {}
            Mechanism::OauthBearer => self.validator = Some(oauth::Validator::new(settings)?),
            Mechanism::Gssapi => self.acceptor = Some(kerberos::Acceptor::new(settings)?),
        }
        self.mechanisms.push(mechanism);
        Ok(())
    }

    /// The enabled mechanisms, in the order of the setting.
    #[must_use]
    pub fn mechanisms(&self) -> &[Mechanism] {
        &self.mechanisms
    }

    /// The longest session before a re-authentication; 0 for no limit.
    #[must_use]
    pub fn max_reauth_ms(&self, mechanism: Mechanism) -> u64 {
        self.max_reauth_ms[mechanism as usize]
    }

    /// Starts a login, if the mechanism is enabled.
    #[must_use]
    pub fn begin(self: &Arc<Self>, mechanism: Mechanism) -> Option<ServerExchange> {
        let exchange = || ServerExchange { server: self.clone(), mechanism, state: State::New };
        self.mechanisms.contains(&mechanism).then(exchange)
    }

    /// Checks a password against the PLAIN users and the SCRAM credentials of the enabled
    /// mechanisms. Takes milliseconds.
    ///
    /// # Errors
    /// No user has this name and password.
    pub fn check_password(
        &self,
        user: &str,
        password: &str,
        credentials: &dyn Credentials,
    ) -> Result<Principal, AuthError> {
        let mut scram = self.mechanisms.iter().filter_map(|mechanism| mechanism.scram());
        let matches = |hash: ScramMechanism| is_password(hash, user, password, credentials);
        if self.users.check(user, password).is_ok() || scram.any(matches) {
            return Ok(Principal::user(user));
        }
        let cause = match self.users.has(user) || is_user(user, credentials) {
            true => format!("wrong password for user {}", quoted(user)),
            false => UNKNOWN_USER.to_owned(),
        };
        Err(AuthError::disclosed("password", "Invalid username or password", cause))
    }

    /// Checks a JWT as OAUTHBEARER does.
    ///
    /// # Errors
    /// The token is not valid, or OAUTHBEARER is not enabled.
    pub fn check_bearer(&self, token: &str, now_ms: i64) -> Result<Principal, AuthError> {
        let not_enabled = || AuthError::invalid(Mechanism::OauthBearer, "it is not enabled");
        let validator = self.validator.as_ref().ok_or_else(not_enabled)?;
        validator.check(token, now_ms).map(|(principal, _)| principal)
    }
}

impl fmt::Debug for SaslServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SaslServer").field("mechanisms", &self.mechanisms).finish_non_exhaustive()
    }
}

/// The server's side of one login.
pub struct ServerExchange {
    server: Arc<SaslServer>,
    mechanism: Mechanism,
    state: State,
}

enum State {
    New,
    Scram(Box<Challenged>),
    Kerberos(kerberos::Accepting),
    /// OAUTHBEARER has sent its error as a challenge, which the client acknowledges.
    Refused(AuthError),
    Ended,
}

impl ServerExchange {
    /// Takes the client's next token. May block for milliseconds, but never on a network.
    ///
    /// # Errors
    /// The login has failed. Every later step fails too.
    pub fn step(
        &mut self,
        token: &[u8],
        credentials: &dyn Credentials,
        now_ms: i64,
    ) -> Result<ServerStep, AuthError> {
        let server = &*self.server;
        let (state, step) = match std::mem::replace(&mut self.state, State::Ended) {
            State::New => self.first_step(token, credentials, now_ms)?,
            State::Scram(exchange) => {
                return exchange.finish(token, credentials, server.token_key.as_ref(), now_ms);
            }
            State::Kerberos(exchange) => self.kerberos_step(exchange, token)?,
            State::Refused(error) => return Err(error),
            State::Ended => return Err(AuthError::invalid(self.mechanism, "the login has ended")),
        };
        if matches!(step, ServerStep::Challenge(_)) {
            self.state = state;
        }
        Ok(step)
    }

    /// The failure that the last challenge announced. Some clients disconnect instead of taking
    /// the step that would return it.
    #[must_use]
    pub fn pending_failure(&self) -> Option<&AuthError> {
        if let State::Refused(error) = &self.state { Some(error) } else { None }
    }

    /// The id of the delegation token whose proof the next step checks.
    #[must_use]
    pub fn token_id(&self) -> Option<&str> {
        if let State::Scram(exchange) = &self.state { exchange.token_id() } else { None }
    }

    fn first_step(
        &self,
        token: &[u8],
        credentials: &dyn Credentials,
        now_ms: i64,
    ) -> Result<(State, ServerStep), AuthError> {
        let server = &*self.server;
        if let Some(hash) = self.mechanism.scram() {
            let (exchange, challenge) =
                Challenged::new(hash, token, credentials, &random_nonce(), now_ms)?;
            return Ok((State::Scram(Box::new(exchange)), ServerStep::Challenge(challenge)));
        }
        match self.mechanism {
            Mechanism::OauthBearer => {
                let validator = server.validator.as_ref().expect("OAUTHBEARER is enabled");
                let (step, refusal) = validator.step(token, now_ms)?;
                Ok((refusal.map_or(State::Ended, State::Refused), step))
            }
            Mechanism::Gssapi => self.kerberos_step(kerberos::Accepting::New, token),
            _ => Ok((State::Ended, server.users.step(token)?)),
        }
    }

    fn kerberos_step(
        &self,
        mut exchange: kerberos::Accepting,
        token: &[u8],
    ) -> Result<(State, ServerStep), AuthError> {
        let acceptor = self.server.acceptor.as_ref().expect("GSSAPI is enabled");
        let step = acceptor.step(&mut exchange, token);
        let step = step.map_err(|cause| AuthError::invalid(Mechanism::Gssapi, cause))?;
        Ok((State::Kerberos(exchange), step))
    }
}

impl fmt::Debug for ServerExchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerExchange").field("mechanism", &self.mechanism).finish_non_exhaustive()
    }
}
