//! Decides the creation, renewal, expiry and removal of delegation tokens (KIP-48, KIP-373).

use std::collections::BTreeSet;

use crate::id::Timestamp;
use crate::metadata::image::{DelegationToken, HmacCache, Image, SCRAM_MECHANISMS};
use crate::metadata::record::{Record, Value};
use crate::metadata::security::refusal::SecurityRefusal::{self, Limit};

/// The first `metadata.version` with tokens: 3.6-IV2.
const SINCE: i16 = 14;
/// Tokens of a cluster. Creating one needs no right, so all these limits are needed.
const MAX_TOKENS: usize = if cfg!(test) { 5 } else { 50_000 };
/// Tokens that one principal has requested.
const PER_REQUESTER: usize = if cfg!(test) { 3 } else { 10_000 };
/// From so many tokens on, the rest is kept for requesters with fewer than [`FAIR_SHARE`].
const CROWDED: usize = if cfg!(test) { 4 } else { 25_000 };
const FAIR_SHARE: usize = if cfg!(test) { 1 } else { 100 };
/// Bytes of a token's principals, each counted as at least [`MIN_PRINCIPAL`].
const PRINCIPAL_BYTES: usize = 4096;
const MIN_PRINCIPAL: usize = 32;
/// Expired tokens that one command removes.
const REMOVED_AT_ONCE: usize = if cfg!(test) { 2 } else { 1000 };

/// A token to create. Principals are written `Type:name`.
#[derive(Clone, Debug)]
pub struct NewToken {
    /// A random id.
    pub id: String,
    /// Its owner.
    pub owner: String,
    /// The sender of the request.
    pub requester: String,
    /// If the sender has logged in as a SCRAM user, the salt of that login's credential.
    pub login_salt: Option<Vec<u8>>,
    /// Its renewers.
    pub renewers: Vec<String>,
    /// The time of day.
    pub now: Timestamp,
    /// The time up to which it can be renewed.
    pub lifetime_ms: i64,
    /// The time until its first expiry.
    pub period_ms: i64,
}

/// A new expiry of a token.
#[derive(Clone, Debug)]
pub struct TokenUpdate {
    /// The id of the token with the request's HMAC, if there is one.
    pub id: Option<String>,
    /// The sender of the request.
    pub principal: String,
    /// The time of day.
    pub now: Timestamp,
    /// The time from now until the expiry.
    pub period_ms: i64,
}

type Changed = Result<(Record, DelegationToken), SecurityRefusal>;

pub(super) fn create(image: &Image, new: &NewToken) -> Changed {
    check_version(image)?;
    check_login(image, new)?;
    let principals = new.renewers.iter().chain([&new.owner, &new.requester]);
    let remedy = "expire unused tokens, and wait for the removal of expired ones";
    let requested = image.tokens().filter(|one| one.requester == new.requester).count();
    if principals.map(|one| one.len().max(MIN_PRINCIPAL)).sum::<usize>() > PRINCIPAL_BYTES {
        return Err(Limit(PRINCIPAL_BYTES, "bytes of a token's principals", "name fewer renewers"));
    } else if image.token_count() >= MAX_TOKENS {
        return Err(Limit(MAX_TOKENS, "delegation tokens", remedy));
    } else if requested >= PER_REQUESTER {
        return Err(Limit(PER_REQUESTER, "delegation tokens of a requester", remedy));
    } else if requested >= FAIR_SHARE && image.token_count() >= CROWDED {
        let unit = "delegation tokens of a requester while half of the cluster's limit is used";
        return Err(Limit(FAIR_SHARE, unit, remedy));
    }
    let max = after(new.now, new.lifetime_ms);
    let token = DelegationToken {
        id: new.id.clone(),
        owner: new.owner.clone(),
        requester: new.requester.clone(),
        renewers: new.renewers.clone(),
        issued: new.now,
        max,
        expiry: max.min(after(new.now, new.period_ms)),
        hmac: HmacCache::default(),
    };
    Ok((token.record(), token))
}

/// Kafka checks the expiry before the principal here, and after it in [`expire`].
pub(super) fn renew(image: &Image, update: &TokenUpdate) -> Changed {
    let token = find(image, update)?;
    let renewed = extend(token, update)?;
    token.is_renewable_by(&update.principal).then_some(renewed).ok_or(SecurityRefusal::NotRenewer)
}

pub(super) fn expire(image: &Image, update: &TokenUpdate) -> Changed {
    let token = find(image, update)?;
    if !token.is_renewable_by(&update.principal) {
        Err(SecurityRefusal::NotRenewer)
    } else if update.period_ms < 0 {
        Ok((removal(token), DelegationToken { expiry: update.now, ..token.clone() }))
    } else {
        extend(token, update)
    }
}

pub(super) fn remove_expired(image: &Image, now: Timestamp) -> Vec<Record> {
    image.tokens().filter(|token| token.end() < now).take(REMOVED_AT_ONCE).map(removal).collect()
}

/// Removes the tokens that these principals own, and those that they have requested for others,
/// since a requester knows the token's HMAC.
pub(super) fn remove_those_of(image: &Image, principals: &BTreeSet<String>) -> Vec<Record> {
    let is_theirs = |token: &&DelegationToken| {
        principals.contains(&token.owner) || principals.contains(&token.requester)
    };
    image.tokens().filter(is_theirs).map(removal).collect()
}

/// A broker checks a session against its own metadata, which may lag, and before the request waits
/// for its turn. A token from a credential that is gone would outlast it.
fn check_login(image: &Image, new: &NewToken) -> Result<(), SecurityRefusal> {
    let Some(salt) = &new.login_salt else { return Ok(()) };
    let user = new.requester.strip_prefix("User:").unwrap_or_default();
    let mut stored =
        SCRAM_MECHANISMS.filter_map(|mechanism| image.scram_credential(user, mechanism));
    stored.any(|one| one.salt == *salt).then_some(()).ok_or(SecurityRefusal::OutdatedLogin)
}

fn check_version(image: &Image) -> Result<(), SecurityRefusal> {
    let is_supported = image.metadata_version() >= Some(SINCE);
    is_supported.then_some(()).ok_or(SecurityRefusal::MetadataVersion(SINCE))
}

fn find<'a>(
    image: &'a Image,
    update: &TokenUpdate,
) -> Result<&'a DelegationToken, SecurityRefusal> {
    check_version(image)?;
    update.id.as_deref().and_then(|id| image.token(id)).ok_or(SecurityRefusal::UnknownToken)
}

fn extend(token: &DelegationToken, update: &TokenUpdate) -> Changed {
    if token.end() < update.now {
        return Err(SecurityRefusal::TokenExpired);
    }
    let expiry = token.max.min(after(update.now, update.period_ms));
    let token = DelegationToken { expiry, ..token.clone() };
    Ok((token.record(), token))
}

fn removal(token: &DelegationToken) -> Record {
    Record::of_type("remove_delegation_token", vec![("token_id", Value::Text(token.id.clone()))])
}

fn after(now: Timestamp, ms: i64) -> Timestamp {
    Timestamp(now.0.saturating_add(ms))
}
