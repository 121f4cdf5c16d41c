//! Decides changes of ACLs, SCRAM credentials and delegation tokens, for a single node and for a
//! cluster. The caller has authorized them, and supplies random ids, keys and the time.

mod acls;
mod credentials;
mod refusal;
mod tokens;

#[cfg(test)]
mod tests;

use crate::acl::{Acl, AclFilter, AclId};
use crate::id::Timestamp;
use crate::metadata::image::{DelegationToken, Image};
use crate::metadata::record::{Hidden, Record};

pub use credentials::{CredentialChange, SCRAM_ITERATIONS, check_credential};
pub use refusal::SecurityRefusal;
pub use tokens::{NewToken, TokenUpdate};

/// A change of ACLs, credentials or tokens.
#[derive(Clone, Debug)]
pub enum SecurityCommand {
    /// Creates ACLs. Their ids are derived from the random one.
    CreateAcls(Vec<Acl>, AclId),
    /// Deletes the ACLs that match any of the filters.
    DeleteAcls(Vec<AclFilter>),
    /// Sets and deletes credentials.
    AlterCredentials(Vec<CredentialChange>),
    /// Creates a token.
    CreateToken(Box<NewToken>),
    /// Sets the expiry of a token.
    RenewToken(Box<TokenUpdate>),
    /// The same, and removes the token at once if the period is negative.
    ExpireToken(Box<TokenUpdate>),
    /// Removes some of the tokens that have expired before this time.
    RemoveExpiredTokens(Timestamp),
    /// Stores these random bytes as the [decoy key](Image::decoy_key), unless there is one.
    AddDecoyKey(Hidden),
}

/// The result of a [`SecurityCommand`] that was not refused as a whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecurityOutcome {
    /// For each ACL, in order. One that existed counts as created.
    AclsCreated(Vec<Result<(), SecurityRefusal>>),
    /// For each filter, in order.
    AclsDeleted(Vec<Vec<Acl>>),
    /// For each user, by name.
    Credentials(Vec<(String, Result<(), SecurityRefusal>)>),
    /// The token as it is after its creation, renewal or expiry.
    Token(Box<DelegationToken>),
    /// The number of tokens that were removed.
    TokensRemoved(usize),
    /// The metadata have a decoy key.
    HasDecoyKey,
}

type Decided = Result<(Vec<Record>, SecurityOutcome), SecurityRefusal>;

/// The records of a command, and its result.
pub fn decide(
    image: &Image,
    command: &SecurityCommand,
) -> (Vec<Record>, Result<SecurityOutcome, SecurityRefusal>) {
    let created = |(records, results)| (records, SecurityOutcome::AclsCreated(results));
    let deleted = |(records, results)| (records, SecurityOutcome::AclsDeleted(results));
    let altered = |(records, results)| (records, SecurityOutcome::Credentials(results));
    let token = |(record, token)| (vec![record], SecurityOutcome::Token(Box::new(token)));
    let decided: Decided = match command {
        SecurityCommand::CreateAcls(all, random) => acls::create(image, all, *random).map(created),
        SecurityCommand::DeleteAcls(filters) => acls::delete(image, filters).map(deleted),
        SecurityCommand::AlterCredentials(all) => Ok(altered(credentials::alter(image, all))),
        SecurityCommand::CreateToken(new) => tokens::create(image, new).map(token),
        SecurityCommand::RenewToken(update) => tokens::renew(image, update).map(token),
        SecurityCommand::ExpireToken(update) => tokens::expire(image, update).map(token),
        SecurityCommand::RemoveExpiredTokens(now) => {
            let records = tokens::remove_expired(image, *now);
            let count = records.len();
            Ok((records, SecurityOutcome::TokensRemoved(count)))
        }
        SecurityCommand::AddDecoyKey(key) => {
            Ok((Vec::from_iter(image.first_decoy_key(key)), SecurityOutcome::HasDecoyKey))
        }
    };
    match decided {
        Ok((records, outcome)) => (records, Ok(outcome)),
        Err(refusal) => (Vec::new(), Err(refusal)),
    }
}
