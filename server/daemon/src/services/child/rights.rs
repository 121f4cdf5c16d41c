//! Asks the broker's authorizer, and remembers its grants briefly. A denial is never remembered, so
//! a new ACL counts at once and each denial reaches the audit log.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use corelog_client::nonblocking::Caller;
use corelog_core::metadata::changes::Change;
use corelog_http_listener::{ApiError, BriefCache, Right, Rights};
use corelog_security::principal::Principal;
use futures_util::future::BoxFuture;

use super::link::{Link, name_of, unavailable};
use crate::services::messages::{Answer, Api, Question, ServiceChange, ToBroker};

/// How long a grant counts without a new decision.
const GRANT_LIFETIME: Duration = Duration::from_secs(1);
const CACHED_GRANTS: usize = 16_384;

/// Longer lists and longer names bypass the cache.
const CACHED_LIST: usize = 256;
const CACHED_NAME_BYTES: usize = 512;

/// Rights of one question.
const PORTION: usize = 2_000;

/// A caller with the digest of its groups. Each check of a login has its own copy of their names,
/// and an expired grant stays until the cache is full.
type Holder = (Arc<str>, Option<[u8; 32]>, IpAddr);

pub(super) struct BrokerRights {
    api: Api,
    link: Arc<Link>,
    /// `None` without an authorizer.
    super_users: Option<Vec<String>>,
    grants: BriefCache<(Holder, Right), ()>,
}

impl BrokerRights {
    pub(super) fn new(api: Api, link: Arc<Link>, super_users: Option<Vec<String>>) -> BrokerRights {
        let grants = BriefCache::new(GRANT_LIFETIME, CACHED_GRANTS);
        BrokerRights { api, link, super_users, grants }
    }

    fn is_unrestricted(&self, caller: &Caller) -> bool {
        let groups = caller.groups.principals();
        let is_listed = |one: &String| **one == *caller.principal || groups.contains(one);
        self.super_users.as_ref().is_none_or(|all| all.iter().any(is_listed))
    }

    async fn decide(
        &self,
        caller: &Caller,
        rights: Vec<Right>,
        is_audited: bool,
    ) -> Result<Vec<bool>, ApiError> {
        let (now, is_cached) = (Instant::now(), rights.len() <= CACHED_LIST);
        let holder: Holder = (caller.principal.clone(), caller.groups.digest(), caller.address);
        let keys = Vec::from_iter(rights.into_iter().map(|right| (holder.clone(), right)));
        let is_known = |key| is_cached && self.grants.get(key, now).is_some();
        let mut decisions = Vec::from_iter(keys.iter().map(is_known));
        let unknown = Vec::from_iter((0..keys.len()).filter(|at| !decisions[*at]));
        for places in unknown.chunks(PORTION) {
            let asked = places.iter().map(|at| &keys[*at].1);
            let rights = asked.map(|right| (right.operation.code(), right.topic.clone())).collect();
            let audited = is_audited.then_some(self.api);
            let question = Question::Rights { caller: name_of(caller), rights, audited };
            let Answer::Rights(answers) = self.link.ask(question).await else {
                return Err(unavailable());
            };
            assert_eq!(answers.len(), places.len(), "each right has a decision");
            for (&at, is_granted) in places.iter().zip(answers) {
                decisions[at] = is_granted;
                let name_bytes = keys[at].1.topic.as_ref().map_or(0, String::len);
                if is_granted && is_cached && name_bytes <= CACHED_NAME_BYTES {
                    self.grants.insert(keys[at].clone(), (), now);
                }
            }
        }
        Ok(decisions)
    }
}

impl Rights for BrokerRights {
    fn check<'a>(
        &'a self,
        caller: &'a Caller,
        right: Right,
    ) -> BoxFuture<'a, Result<bool, ApiError>> {
        if self.is_unrestricted(caller) {
            return Box::pin(async { Ok(true) });
        }
        Box::pin(async move { Ok(self.decide(caller, vec![right], true).await?[0]) })
    }

    fn filter<'a>(
        &'a self,
        caller: &'a Caller,
        rights: Vec<Right>,
    ) -> BoxFuture<'a, Result<Vec<bool>, ApiError>> {
        match self.is_unrestricted(caller) {
            true => Box::pin(async move { Ok(vec![true; rights.len()]) }),
            false => Box::pin(self.decide(caller, rights, false)),
        }
    }

    fn record_change(&self, caller: &Caller, change: Change) {
        let change = ServiceChange::encode(change);
        self.link.tell(ToBroker::Record(self.api, name_of(caller), change), None);
    }

    /// As on a Kafka listener, nothing is logged of a caller that is neither known nor restricted.
    fn audit_check(&self, caller: &Caller, what: &str) {
        if self.super_users.is_some() || *caller.principal != *Principal::anonymous().as_str() {
            self.link.tell(ToBroker::Check(self.api, name_of(caller), what.to_owned()), None);
        }
    }
}
