//! The SCRAM credentials of the image.

use std::fmt;

use crate::metadata::image::Image;
use crate::metadata::record::table::USER_SCRAM_CREDENTIAL;
use crate::metadata::record::{Record, Value};

/// The keys with which a server checks one user's password. `Debug` hides them.
#[derive(Clone, PartialEq, Eq)]
pub struct StoredCredential {
    /// The user's name, without a principal type.
    pub user: String,
    /// Kafka's number: 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
    pub mechanism: i8,
    /// The salt.
    pub salt: Vec<u8>,
    /// `StoredKey` of RFC 5802.
    pub stored_key: Vec<u8>,
    /// `ServerKey` of RFC 5802.
    pub server_key: Vec<u8>,
    /// The iterations of PBKDF2.
    pub iterations: i32,
}

impl StoredCredential {
    /// Kafka's `UserScramCredentialRecord`.
    #[must_use]
    pub fn record(&self) -> Record {
        let fields = vec![
            ("name", Value::Text(self.user.clone())),
            ("mechanism", Value::Int(self.mechanism.into())),
            ("salt", Value::Bytes(self.salt.clone().into())),
            ("stored_key", Value::Bytes(self.stored_key.clone().into())),
            ("server_key", Value::Bytes(self.server_key.clone().into())),
            ("iterations", Value::Int(self.iterations.into())),
        ];
        Record::of_type("user_scram_credential", fields)
    }
}

impl fmt::Debug for StoredCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("StoredCredential");
        fields.field("user", &self.user).field("mechanism", &self.mechanism).finish_non_exhaustive()
    }
}

impl Image {
    /// The user, mechanism and iterations of each credential.
    pub fn scram_credentials(&self) -> impl Iterator<Item = (String, i8, i32)> {
        self.kept.of_type(USER_SCRAM_CREDENTIAL).map(|record| {
            let (mechanism, iterations) = (record.int("mechanism"), record.int("iterations"));
            (record.text("name").to_owned(), mechanism as i8, iterations as i32)
        })
    }

    /// The number of credentials.
    #[must_use]
    pub fn scram_credential_count(&self) -> usize {
        self.kept.credentials
    }

    /// A user's credential for the mechanism with this number.
    #[must_use]
    pub fn scram_credential(&self, user: &str, mechanism: i8) -> Option<StoredCredential> {
        let identity = [Value::Text(user.to_owned()), Value::Int(mechanism.into())];
        let record = self.kept.find(USER_SCRAM_CREDENTIAL, &identity)?;
        let [salt, stored_key, server_key] =
            ["salt", "stored_key", "server_key"].map(|name| match record.get(name) {
                Value::Bytes(bytes) => bytes.0.clone(),
                other => panic!("the {name} of a SCRAM credential is {other:?}"),
            });
        let (user, iterations) = (user.to_owned(), record.int("iterations") as i32);
        Some(StoredCredential { user, mechanism, salt, stored_key, server_key, iterations })
    }
}
