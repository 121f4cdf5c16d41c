//! A delegation token (KIP-48) and its record. The metadata do not have its HMAC, which is derived
//! from its id and `delegation.token.secret.key`.

use std::sync::OnceLock;

use crate::id::Timestamp;
use crate::metadata::record::{AnyRecord, Hidden, Record, Value};

/// A delegation token. Principals are written `Type:name`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DelegationToken {
    /// Its id, which is the user name of a login.
    pub id: String,
    /// The principal of connections that log in with it.
    pub owner: String,
    /// The principal that created it.
    pub requester: String,
    /// The principals that may renew and expire it, besides the owner.
    pub renewers: Vec<String>,
    /// Its creation.
    pub issued: Timestamp,
    /// The limit of renewals.
    pub max: Timestamp,
    /// Its end, unless it is renewed.
    pub expiry: Timestamp,
    /// Its HMAC, once that has been computed.
    pub hmac: HmacCache,
}

/// Saves a search by HMAC from computing that of every token. It is no part of the token's value.
#[derive(Clone, Debug, Default)]
pub struct HmacCache(OnceLock<Hidden>);

impl HmacCache {
    /// The HMAC. A process has one secret key, so `compute` always gives the same.
    pub fn get(&self, compute: impl FnOnce() -> Vec<u8>) -> &[u8] {
        &self.0.get_or_init(|| Hidden(compute())).0
    }
}

impl PartialEq for HmacCache {
    fn eq(&self, _: &HmacCache) -> bool {
        true
    }
}

impl Eq for HmacCache {}

impl DelegationToken {
    /// The last moment at which it is valid.
    #[must_use]
    pub fn end(&self) -> Timestamp {
        self.expiry.min(self.max)
    }

    /// Whether this principal may renew and expire it.
    #[must_use]
    pub fn is_renewable_by(&self, principal: &str) -> bool {
        self.owner == principal || self.renewers.iter().any(|renewer| renewer == principal)
    }

    /// Kafka's `DelegationTokenRecord`.
    #[must_use]
    pub fn record(&self) -> Record {
        let fields = vec![
            ("owner", Value::Text(self.owner.clone())),
            ("requester", Value::Text(self.requester.clone())),
            ("renewers", Value::List(self.renewers.iter().cloned().map(Value::Text).collect())),
            ("issue_timestamp", Value::Int(self.issued.0)),
            ("max_timestamp", Value::Int(self.max.0)),
            ("expiration_timestamp", Value::Int(self.expiry.0)),
            ("token_id", Value::Text(self.id.clone())),
        ];
        Record::of_type("delegation_token", fields)
    }

    pub(super) fn of(record: &AnyRecord) -> DelegationToken {
        let renewers = match record.get("renewers") {
            Value::List(all) => &all[..],
            _ => &[],
        };
        let renewers = renewers.iter().filter_map(|renewer| match renewer {
            Value::Text(text) => Some(text.clone()),
            _ => None,
        });
        DelegationToken {
            id: record.text("token_id").to_owned(),
            owner: record.text("owner").to_owned(),
            requester: record.text("requester").to_owned(),
            renewers: renewers.collect(),
            issued: Timestamp(record.int("issue_timestamp")),
            max: Timestamp(record.int("max_timestamp")),
            expiry: Timestamp(record.int("expiration_timestamp")),
            hmac: HmacCache::default(),
        }
    }
}
