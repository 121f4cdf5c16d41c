//! The identity of an authenticated client.

use std::fmt;
use std::sync::Arc;

use crate::groups::Groups;

/// Kafka's principal: a type and a name, written `User:alice`. Clones share the text.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Principal {
    text: Arc<str>,
    colon: usize,
    /// Whether it logged in with a delegation token.
    pub is_token_authenticated: bool,
    /// If it logged in as a SCRAM user, the salt of that credential.
    pub login_salt: Option<Arc<[u8]>>,
    /// The groups in the token of its login.
    pub groups: Groups,
}

impl Principal {
    /// A principal of any type.
    #[must_use]
    pub fn new(kind: &str, name: &str) -> Principal {
        let (text, groups) = (format!("{kind}:{name}").into(), Groups::default());
        Principal {
            text,
            colon: kind.len(),
            is_token_authenticated: false,
            login_salt: None,
            groups,
        }
    }

    /// The same principal as a member of these groups.
    #[must_use]
    pub fn in_groups(self, groups: Groups) -> Principal {
        Principal { groups, ..self }
    }

    /// A principal of the type `User`.
    #[must_use]
    pub fn user(name: &str) -> Principal {
        Principal::new("User", name)
    }

    /// The principal of a connection without authentication.
    #[must_use]
    pub fn anonymous() -> Principal {
        Principal::user("ANONYMOUS")
    }

    /// Reads `Type:name`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Principal> {
        text.split_once(':').map(|(kind, name)| Principal::new(kind, name))
    }

    /// The type, such as `User`.
    #[must_use]
    pub fn kind(&self) -> &str {
        &self.text[..self.colon]
    }

    /// The name without the type.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.text[self.colon + 1..]
    }

    /// `Type:name`
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The same without a borrow.
    #[must_use]
    pub fn shared(&self) -> Arc<str> {
        self.text.clone()
    }

    /// Whether this is `User:ANONYMOUS`.
    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        &*self.text == "User:ANONYMOUS"
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
