//! PLAIN (RFC 4616), with the users of the login module.

use std::collections::BTreeMap;

use ring::digest::{Digest, SHA256, digest};
use subtle::ConstantTimeEq;

use super::settings::{PLAIN_MODULE, Settings};
use super::{AuthError, Mechanism, ServerStep, UNKNOWN_USER, quoted};
use crate::principal::Principal;
use crate::properties::SettingError;

/// The users, each under its name and under Java's reading of that name.
#[derive(Default)]
pub(super) struct Users(BTreeMap<String, User>);

#[derive(Clone)]
struct User {
    name: String,
    /// Of the password and of Java's reading of it. A comparison's time reveals no length.
    hashes: [Digest; 2],
}

impl Users {
    pub(super) fn new(settings: &Settings) -> Result<Users, SettingError> {
        // Kafka starts with the modules of other mechanisms alone, and refuses each login.
        if settings.modules.is_empty() {
            let fault = "PLAIN is enabled and has no login module";
            return Err(settings.module_error(fault, "user_NAME=\"PASSWORD\""));
        }
        let mut users = BTreeMap::new();
        let modules = settings.modules.iter().filter(|module| module.class == PLAIN_MODULE);
        for (name, password) in modules.flat_map(|module| module.prefixed("user_")) {
            let hashes = [password, &settings.as_java_reads(password.expose())]
                .map(|reading| digest(&SHA256, reading.expose().as_bytes()));
            users.entry(name.to_owned()).or_insert(User { name: name.to_owned(), hashes });
        }
        for user in users.clone().into_values() {
            users.entry(settings.as_java_reads(&user.name).expose().to_owned()).or_insert(user);
        }
        if users.is_empty() {
            let setting = &settings.source;
            tracing::warn!(%setting, "PLAIN refuses all logins: no PlainLoginModule has a user");
        }
        Ok(Users(users))
    }

    pub(super) fn check(&self, user: &str, password: &str) -> Result<Principal, AuthError> {
        let given = digest(&SHA256, password.as_bytes());
        let known = self.0.get(user);
        let hashes = known.map_or([given; 2], |known| known.hashes);
        let [as_written, as_java] = hashes.map(|hash| hash.as_ref().ct_eq(given.as_ref()));
        let is_equal = bool::from(as_written | as_java);
        let cause = match known {
            Some(User { name, .. }) if is_equal && !password.is_empty() => {
                return Ok(Principal::user(name.as_str()));
            }
            Some(_) => format!("wrong password for user {}", quoted(user)),
            None => UNKNOWN_USER.to_owned(),
        };
        Err(refusal("Invalid username or password", &cause))
    }

    pub(super) fn has(&self, user: &str) -> bool {
        self.0.contains_key(user)
    }

    pub(super) fn step(&self, token: &[u8]) -> Result<ServerStep, AuthError> {
        let Ok(text) = str::from_utf8(token) else {
            return Err(refusal("Invalid username or password", "the message is not UTF-8"));
        };
        let fields: Vec<&str> = text.splitn(4, '\0').collect();
        let [acts_as, user, password] = fields[..] else {
            let count = fields.len();
            let for_client = format!("Invalid SASL/PLAIN response: expected 3 tokens, got {count}");
            return Err(AuthError { for_log: for_client.clone(), for_client });
        };
        if user.is_empty() {
            return Err(refusal("username not specified", "the user name is empty"));
        }
        if password.is_empty() {
            return Err(refusal("password not specified", "the password is empty"));
        }
        let principal = self.check(user, password)?;
        if !acts_as.is_empty() && acts_as != user {
            return Err(AuthError::impersonation(Mechanism::Plain, Some(user)));
        }
        Ok(ServerStep::Done { token: Vec::new(), principal, expiry_ms: None })
    }
}

fn refusal(for_client: &str, cause: &str) -> AuthError {
    AuthError::disclosed(Mechanism::Plain, for_client, cause)
}
