//! Applies reloaded revocation lists to connections that are already open.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use rustls::pki_types::CertificateDer;

use super::certificate::Peer;
use super::explain::explain;
use super::trust::Trust;

/// The trust that a server or client has now, if that has revocation lists.
#[derive(Debug, Default)]
pub(super) struct CurrentTrust {
    trust: RwLock<Option<Arc<Trust>>>,
    generation: AtomicU64,
}

impl CurrentTrust {
    pub(super) fn set(&self, trust: Option<Arc<Trust>>) {
        let trust = trust.filter(|trust| trust.revocations.is_some());
        *self.trust.write().unwrap_or_else(PoisonError::into_inner) = trust;
        self.generation.fetch_add(1, Ordering::Release);
    }

    fn get(&self) -> Option<Arc<Trust>> {
        self.trust.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn watch(
        self: &Arc<Self>,
        peer: Peer,
        chain: Option<&[CertificateDer<'_>]>,
    ) -> RevocationWatch {
        let chain = chain.filter(|chain| !chain.is_empty() && self.get().is_some());
        RevocationWatch(chain.map(|chain| {
            let chain = chain.iter().map(|one| one.clone().into_owned()).collect();
            // The handshake may have begun under older lists.
            Box::new(Watched { current: self.clone(), peer, chain, checked: None })
        }))
    }
}

/// The certificates of one connection's peer. Empty, as by default, without revocation lists.
#[derive(Debug, Default)]
pub struct RevocationWatch(Option<Box<Watched>>);

#[derive(Debug)]
struct Watched {
    current: Arc<CurrentTrust>,
    peer: Peer,
    chain: Vec<CertificateDer<'static>>,
    /// The latest generation that has accepted the chain.
    checked: Option<u64>,
}

impl RevocationWatch {
    /// Call it before each request. A path is validated again only after a reload, and only if a
    /// list has one of its serial numbers, so a list that expires closes no connection.
    ///
    /// # Errors
    /// Why the connection must be closed.
    pub fn check(&mut self) -> Result<(), String> {
        let Some(Watched { current, peer, chain, checked }) = self.0.as_deref_mut() else {
            return Ok(());
        };
        let generation = Some(current.generation.load(Ordering::Acquire));
        if *checked != generation
            && let Some(trust) = current.get()
            && let Some(lists) = &trust.revocations
            && (trust.has_revoked_anchor || chain.iter().any(|one| lists.may_name(one)))
        {
            trust.verify(*peer, &chain[0], &chain[1..]).map_err(|error| explain(&error.into()))?;
        }
        *checked = generation;
        Ok(())
    }
}
