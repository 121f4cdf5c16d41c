//! Why an ACL, a credential or a token was not changed.

use std::fmt;

use crate::metadata::record::BrokerId;

/// A refusal, of a whole command or of one of its elements. Each names Kafka's error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecurityRefusal {
    /// `INVALID_REQUEST`: an ACL is malformed, for this reason.
    InvalidAcl(&'static str),
    /// `INVALID_REQUEST`: the filters select more ACLs than this.
    TooManyDeletions(usize),
    /// `SECURITY_DISABLED`: this broker, and so many others, would not enforce an ACL.
    NoAuthorizer(BrokerId, usize),
    /// `POLICY_VIOLATION`: a limit with this value, unit and remedy.
    Limit(usize, &'static str, &'static str),
    /// `UNSUPPORTED_VERSION`: the records need this level of `metadata.version`.
    MetadataVersion(i16),
    /// `DUPLICATE_RESOURCE`: a request changes a user more than once.
    UserTwice,
    /// `UNACCEPTABLE_CREDENTIAL`, for this reason.
    Credential(&'static str),
    /// `UNSUPPORTED_SASL_MECHANISM`
    UnknownMechanism,
    /// `RESOURCE_NOT_FOUND`
    UnknownCredential,
    /// `DELEGATION_TOKEN_NOT_FOUND`
    UnknownToken,
    /// `DELEGATION_TOKEN_EXPIRED`
    TokenExpired,
    /// `DELEGATION_TOKEN_OWNER_MISMATCH`
    NotRenewer,
    /// `DELEGATION_TOKEN_REQUEST_NOT_ALLOWED`: the sender's credential is removed or replaced.
    OutdatedLogin,
}

impl fmt::Display for SecurityRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InvalidAcl(why) | Self::Credential(why) => f.write_str(why),
            Self::TooManyDeletions(max) => {
                write!(f, "the filters select more than {max} ACLs; delete them in several steps")
            }
            Self::NoAuthorizer(broker, others) => {
                match others {
                    0 => write!(f, "broker {} has", broker.0)?,
                    _ => write!(f, "broker {} and {others} more have", broker.0)?,
                }
                f.write_str(
                    " no authorizer, and would stop at the first ACL; restart every broker with \
                     authorizer.class.name, and unregister those that are gone",
                )
            }
            Self::Limit(max, unit, remedy) => write!(f, "the limit is {max} {unit}; {remedy}"),
            Self::MetadataVersion(level) => {
                write!(f, "this needs metadata.version {level}; see `corelog feature upgrade`")
            }
            Self::UserTwice => {
                f.write_str("the request changes this user twice; send one request for each change")
            }
            Self::UnknownMechanism => {
                f.write_str("the mechanism is unknown; use SCRAM-SHA-256 or SCRAM-SHA-512")
            }
            Self::UnknownCredential => {
                f.write_str("the user has no credential for this mechanism; check both names")
            }
            Self::UnknownToken => f.write_str("no token has this HMAC; it may have expired"),
            Self::TokenExpired => f.write_str("the token has expired; create a new one"),
            Self::NotRenewer => f.write_str("only the token's owner and renewers may change it"),
            Self::OutdatedLogin => {
                f.write_str("the credential of this login is removed or replaced; log in again")
            }
        }
    }
}

impl std::error::Error for SecurityRefusal {}
