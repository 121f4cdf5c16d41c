//! The certificates that the node uses, and the results of their reloads.

use std::collections::BTreeMap;

use corelog_security::clock::now_ms;
use corelog_security::tls::Expiry;

/// Empty on a node without TLS.
#[derive(Clone, Debug, Default)]
pub struct Certificates {
    /// By listener, store and subject.
    pub(crate) expiries: BTreeMap<(String, &'static str, String), Expiry>,
    /// Changes that were refused.
    pub reload_failures: u64,
    /// Listeners whose latest change was refused.
    pub refused: usize,
}

impl Certificates {
    /// Of certificates with the same subject the last to expire counts: it is the others' renewal.
    pub fn add(&mut self, listener: &str, expiry: Expiry) {
        let key = (listener.to_owned(), expiry.store, expiry.subject.clone());
        if self.expiries.get(&key).is_none_or(|known| known.not_after < expiry.not_after) {
            self.expiries.insert(key, expiry);
        }
    }

    /// The seconds until the first of the node's own certificates or their issuers expires.
    pub(crate) fn seconds_left(&self) -> Option<i64> {
        let own = self.expiries.values().filter(|one| one.is_in_own_chain);
        Some(own.map(|one| one.not_after).min()?.saturating_sub(now_ms() / 1000))
    }
}
