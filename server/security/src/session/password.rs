//! Ends the session of a SCRAM user whose credential has been removed or replaced.

use crate::principal::Principal;
use crate::sasl::Credentials;
use crate::sasl::scram::ScramMechanism;

/// How long a session outlasts its credential. A user has one password at a time, and a server
/// cannot ask for a new login, so its applications need this time to get the new password.
const GRACE_MS: i64 = 3_600_000;

/// The credential with which a session has logged in.
pub(super) struct Password {
    user: Principal,
    mechanism: ScramMechanism,
    /// `None` if the credential was replaced during the login.
    stored_key: Option<Vec<u8>>,
    /// [`Credentials::removals`] when the credential was last seen.
    removals: u32,
    is_replaced: bool,
    /// The time of the first request after the replacement.
    noticed_ms: Option<i64>,
}

impl Password {
    /// `None` unless the principal has logged in as a SCRAM user.
    pub(super) fn of(
        user: &Principal,
        mechanism: Option<ScramMechanism>,
        credentials: &dyn Credentials,
    ) -> Option<Password> {
        let (salt, mechanism) = user.login_salt.as_deref().zip(mechanism)?;
        let stored = credentials.scram(user.name(), mechanism).filter(|one| one.salt == salt);
        Some(Password {
            user: user.clone(),
            mechanism,
            is_replaced: stored.is_none(),
            stored_key: stored.map(|one| one.stored_key),
            removals: credentials.removals(user.name()),
            noticed_ms: None,
        })
    }

    /// Notes whether the credential has been replaced. Returns whether the user has been removed,
    /// even if a new user has its name by now.
    pub(super) fn check(&mut self, credentials: &dyn Credentials) -> bool {
        let name = self.user.name();
        let current = credentials.scram(name, self.mechanism).map(|one| one.stored_key);
        self.is_replaced = current.is_none() || current != self.stored_key;
        if !self.is_replaced {
            // The number also rises for other users, and begins anew with a snapshot.
            self.removals = credentials.removals(name);
        }
        let is_gone =
            || ScramMechanism::ALL.iter().all(|it| credentials.scram(name, *it).is_none());
        self.is_replaced && (credentials.removals(name) > self.removals || is_gone())
    }

    /// Takes the time of a request. Returns whether the session has outlasted its credential.
    pub(super) fn is_outdated(&mut self, now_ms: i64) -> bool {
        self.noticed_ms = self.is_replaced.then(|| self.noticed_ms.unwrap_or(now_ms));
        self.noticed_ms.is_some_and(|noticed| now_ms.saturating_sub(noticed) > GRACE_MS)
    }
}
