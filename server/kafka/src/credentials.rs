//! The SCRAM credentials and delegation tokens of the metadata, for logins.

use std::sync::Arc;

use corelog_core::metadata::Image;
use corelog_security::principal::Principal;
use corelog_security::sasl::scram::{ScramCredential, ScramMechanism};
use corelog_security::sasl::{Credentials, TokenOwner};

/// The credentials in one image.
#[derive(Clone)]
pub struct ImageCredentials(pub Arc<Image>);

impl Credentials for ImageCredentials {
    fn scram(&self, user: &str, mechanism: ScramMechanism) -> Option<ScramCredential> {
        let stored = self.0.scram_credential(user, mechanism as i8)?;
        Some(ScramCredential {
            iterations: u32::try_from(stored.iterations).ok().filter(|count| *count > 0)?,
            salt: stored.salt,
            stored_key: stored.stored_key,
            server_key: stored.server_key,
        })
    }

    fn decoy_key(&self) -> Option<&str> {
        self.0.decoy_key()
    }

    fn removals(&self, user: &str) -> u32 {
        self.0.scram_removals(user)
    }

    fn token(&self, id: &str) -> Option<TokenOwner> {
        let token = self.0.token(id)?;
        Some(TokenOwner { principal: Principal::parse(&token.owner)?, expiry_ms: token.end().0 })
    }
}
