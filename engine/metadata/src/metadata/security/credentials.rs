//! Decides AlterUserScramCredentials (KIP-554).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use crate::metadata::image::{Image, SCRAM_MECHANISMS, StoredCredential};
use crate::metadata::record::{MAX_STRING, Record, Value};
use crate::metadata::security::refusal::SecurityRefusal::{self, Credential};
use crate::metadata::security::tokens;

/// The iterations that Kafka accepts, for both mechanisms.
pub const SCRAM_ITERATIONS: RangeInclusive<i32> = 4096..=16384;
/// The first `metadata.version` with credentials: 3.5-IV2.
const SINCE: i16 = 11;
/// Credentials of a cluster.
const MAX_CREDENTIALS: usize = if cfg!(test) { 4 } else { 200_000 };
/// Bytes of a salt. Clients use up to 64.
const MAX_SALT: usize = 1024;

/// A change of one user's credential for one mechanism.
#[derive(Clone, Debug)]
pub enum CredentialChange {
    /// Deletes that of this user and mechanism.
    Delete(String, i8),
    /// Creates or replaces it.
    Set(StoredCredential),
}

type Altered = (Vec<Record>, Vec<(String, Result<(), SecurityRefusal>)>);

/// A user's first refusal stays, and a second change of a user refuses both. The delegation
/// tokens of a user go with its last credential.
pub(super) fn alter(image: &Image, changes: &[CredentialChange]) -> Altered {
    let mut users: BTreeMap<&str, Result<Record, SecurityRefusal>> = BTreeMap::new();
    let mut count = image.scram_credential_count();
    for change in changes {
        let user = match change {
            CredentialChange::Delete(user, _) => user,
            CredentialChange::Set(credential) => &credential.user,
        };
        let result = match users.get(user.as_str()) {
            Some(Err(_)) => continue,
            Some(Ok(_)) => Err(SecurityRefusal::UserTwice),
            None => record(image, change, &mut count),
        };
        users.insert(user, result);
    }
    let removed = changes.iter().filter_map(|change| match change {
        CredentialChange::Delete(user, deleted) if users[user.as_str()].is_ok() => {
            let is_kept = |one: i8| one != *deleted && image.scram_credential(user, one).is_some();
            (!SCRAM_MECHANISMS.into_iter().any(is_kept)).then(|| format!("User:{user}"))
        }
        _ => None,
    });
    let mut records = tokens::remove_those_of(image, &BTreeSet::from_iter(removed));
    let results = users
        .into_iter()
        .map(|(user, result)| (user.to_owned(), result.map(|record| records.push(record))));
    let results = results.collect();
    (records, results)
}

fn record(
    image: &Image,
    change: &CredentialChange,
    count: &mut usize,
) -> Result<Record, SecurityRefusal> {
    if image.metadata_version() < Some(SINCE) {
        return Err(SecurityRefusal::MetadataVersion(SINCE));
    }
    match change {
        CredentialChange::Delete(user, mechanism) => {
            check_name(user, *mechanism)?;
            image.scram_credential(user, *mechanism).ok_or(SecurityRefusal::UnknownCredential)?;
            let (name, mechanism) = (Value::Text(user.clone()), Value::Int((*mechanism).into()));
            let fields = vec![("name", name), ("mechanism", mechanism)];
            Ok(Record::of_type("remove_user_scram_credential", fields))
        }
        CredentialChange::Set(credential) => {
            check_credential(credential)?;
            if image.scram_credential(&credential.user, credential.mechanism).is_none() {
                if *count >= MAX_CREDENTIALS {
                    let remedy = "delete unused ones";
                    return Err(SecurityRefusal::Limit(MAX_CREDENTIALS, "credentials", remedy));
                }
                *count += 1;
            }
            Ok(credential.record())
        }
    }
}

/// Checks a credential, apart from its keys.
///
/// # Errors
///
/// Its name, mechanism, iterations or salt cannot be stored.
pub fn check_credential(credential: &StoredCredential) -> Result<(), SecurityRefusal> {
    check_name(&credential.user, credential.mechanism)?;
    if !SCRAM_ITERATIONS.contains(&credential.iterations) {
        Err(Credential("the number of iterations is out of range; use 4096 to 16384"))
    } else if credential.salt.len() > MAX_SALT {
        Err(Credential("the salt has more than 1024 bytes; use a shorter one"))
    } else {
        Ok(())
    }
}

fn check_name(user: &str, mechanism: i8) -> Result<(), SecurityRefusal> {
    if !(1..=MAX_STRING).contains(&user.len()) {
        Err(Credential("the user's name is empty or too long; use 1 to 32767 bytes"))
    } else if !SCRAM_MECHANISMS.contains(&mechanism) {
        Err(SecurityRefusal::UnknownMechanism)
    } else {
        Ok(())
    }
}
