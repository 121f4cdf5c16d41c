//! The SCRAM credentials of the image.

use std::fmt;
use std::ops::RangeInclusive;

use crate::metadata::image::Image;
use crate::metadata::record::table::USER_SCRAM_CREDENTIAL;
use crate::metadata::record::{ConfigRecord, ConfigResource, Hidden, Record, Value};
use crate::sorted::Sorted;

/// Kafka's numbers of SCRAM-SHA-256 and SCRAM-SHA-512.
pub(in crate::metadata) const SCRAM_MECHANISMS: RangeInclusive<i8> = 1..=2;

/// The decoy key is a config of Kafka's resource type UNKNOWN. Every release keeps such a config,
/// and Kafka ignores it. No request reads or changes it, and dumps hide it for its name.
const DECOY_RESOURCE: ConfigResource = ConfigResource::Other(0);
const DECOY_NAME: &str = "scram.decoy.secret";

/// Sets the decoy key, or removes it.
pub(super) fn decoy_config(value: Option<String>) -> ConfigRecord {
    let (resource_name, name) = (String::new(), DECOY_NAME.to_owned());
    ConfigRecord { resource: DECOY_RESOURCE, resource_name, name, value }
}

/// How often users have lost their last credential, by a hash of the name that bounds the memory.
/// It is no part of the image's value, and a snapshot lacks it.
#[derive(Clone, Debug, Default)]
pub(super) struct Removals(Sorted<(u16, u32)>);

impl Removals {
    pub(super) fn add(&mut self, user: &str) {
        let (hash, count) = (name_hash(user), self.of(user).saturating_add(1));
        self.0.remove(|(other, _)| other.cmp(&hash));
        self.0.insert((hash, count), |(other, _)| other.cmp(&hash));
    }

    fn of(&self, user: &str) -> u32 {
        let hash = name_hash(user);
        self.0.get(|(other, _)| other.cmp(&hash)).map_or(0, |(_, count)| *count)
    }
}

impl PartialEq for Removals {
    fn eq(&self, _: &Removals) -> bool {
        true
    }
}

fn name_hash(user: &str) -> u16 {
    crc32c::crc32c(user.as_bytes()) as u16
}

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
    /// The secret from which all nodes derive the salts of unknown users.
    #[must_use]
    pub fn decoy_key(&self) -> Option<&str> {
        self.kept.config(DECOY_RESOURCE, "", DECOY_NAME)
    }

    /// The record that stores this decoy key, unless there is one.
    #[must_use]
    pub fn first_decoy_key(&self, key: &Hidden) -> Option<Record> {
        self.decoy_key().is_none().then(|| {
            let text = key.0.iter().map(|byte| format!("{byte:02x}")).collect();
            Record::Config(decoy_config(Some(text)))
        })
    }

    /// A number that rises whenever this user is removed, and rarely when another one is. It
    /// begins anew with a snapshot.
    #[must_use]
    pub fn scram_removals(&self, user: &str) -> u32 {
        self.kept.removals.of(user)
    }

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
