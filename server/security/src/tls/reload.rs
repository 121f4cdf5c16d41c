//! Replaces the keys and trust of a server or client, after checks against the old ones.

use std::sync::{Arc, PoisonError, RwLock};

use rustls::CertificateError;

use super::certificate::{self, Certificate, Peer};
use super::explain::warn;
use super::identity::Identity;
use super::source::{Fingerprint, Sources};
use super::stores::Stores;
use super::trust::Trust;
use super::watch::CurrentTrust;
use super::{explain, hosts};
use crate::properties::{Properties, SettingError};

/// Puts a checked configuration into use.
pub type Commit<'a> = Box<dyn FnOnce() + 'a>;

/// The occasion of a reload, which decides its checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reload {
    /// A starting node applies its stored dynamic configs. The stores that they replace have not
    /// been in use, so nothing is compared with them.
    Start,
    /// Files or dynamic configs of a running node have changed, perhaps on all nodes at once.
    Change,
    /// An admin asks for a change of this node alone.
    Request,
}

/// A server or a client. Its methods read files and decrypt keys: never call them on a shard.
pub trait Reloadable: Send + Sync {
    /// Loads and checks new settings and files without using them. `None` if nothing has changed.
    ///
    /// # Errors
    /// They cannot be used, or would break connections that the old ones allow.
    fn prepare(
        &self,
        properties: &Properties,
        reload: Reload,
    ) -> Result<Option<Commit<'_>>, SettingError>;

    /// The certificates in use.
    fn expiries(&self) -> Vec<Expiry>;

    /// The stores in use. A reload replaces the `Arc`.
    fn stores(&self) -> Arc<Stores>;

    /// Uses stores that another process has checked.
    ///
    /// # Errors
    /// They cannot be loaded.
    fn adopt(&self, stores: &Stores) -> Result<(), SettingError>;
}

/// The end of a certificate's validity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// `keystore`, `truststore`, or `crl` for a revocation list.
    pub store: &'static str,
    /// The certificate's subject, or the list's issuer.
    pub subject: String,
    /// Seconds since 1970.
    pub not_after: i64,
    /// Whether it is the own certificate or one of its issuers.
    pub is_in_own_chain: bool,
}

/// One generation of a server's or client's configuration.
pub(super) struct Loaded<T> {
    pub(super) config: T,
    pub(super) identity: Option<Identity>,
    /// `None` for a server that asks for no certificates.
    pub(super) trust: Option<Arc<Trust>>,
}

/// The current generation.
pub(super) struct Slot<T> {
    current: RwLock<(Fingerprint, Arc<Loaded<T>>, Arc<Stores>)>,
    pub(super) trust: Arc<CurrentTrust>,
    load: fn(&Sources) -> Result<Loaded<T>, SettingError>,
}

impl<T> std::fmt::Debug for Slot<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("..")
    }
}

impl<T> Slot<T> {
    pub(super) fn new(
        properties: &Properties,
        load: fn(&Sources) -> Result<Loaded<T>, SettingError>,
    ) -> Result<Slot<T>, SettingError> {
        let slot = Slot::of_sources(&Sources::read(properties)?, load)?;
        slot.get().warn_of_period();
        Ok(slot)
    }

    pub(super) fn of_sources(
        sources: &Sources,
        load: fn(&Sources) -> Result<Loaded<T>, SettingError>,
    ) -> Result<Slot<T>, SettingError> {
        let loaded = load(sources)?;
        let trust = Arc::new(CurrentTrust::default());
        trust.set(loaded.trust.clone());
        let current = (sources.fingerprint(), Arc::new(loaded), Arc::new(sources.to_stores()));
        Ok(Slot { current: RwLock::new(current), trust, load })
    }

    pub(super) fn stores(&self) -> Arc<Stores> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).2.clone()
    }

    /// Uses stores that another process has checked.
    pub(super) fn adopt(&self, stores: &Stores) -> Result<(), SettingError> {
        let sources = Sources::of_stores(stores)?;
        self.commit(&sources, (self.load)(&sources)?)();
        Ok(())
    }

    fn commit(&self, sources: &Sources, new: Loaded<T>) -> Commit<'_> {
        let (fingerprint, stores) = (sources.fingerprint(), sources.to_stores());
        Box::new(move || {
            let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
            self.trust.set(new.trust.clone());
            *current = (fingerprint, Arc::new(new), Arc::new(stores));
        })
    }

    pub(super) fn get(&self) -> Arc<Loaded<T>> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).1.clone()
    }

    /// `check` sees the old and the new generation.
    pub(super) fn prepare(
        &self,
        properties: &Properties,
        reload: Reload,
        check: impl FnOnce(&Loaded<T>, &Loaded<T>) -> Result<(), SettingError>,
    ) -> Result<Option<Commit<'_>>, SettingError> {
        let sources = Sources::read(properties)?;
        let fingerprint = sources.fingerprint();
        let (known, old, _) = self.current.read().unwrap_or_else(PoisonError::into_inner).clone();
        if fingerprint == known {
            return Ok(None);
        }
        let new = (self.load)(&sources)?;
        if reload == Reload::Start {
            new.warn_of_period();
        } else {
            check_successor(old.identity.as_ref(), new.identity.as_ref(), properties)?;
            check(&old, &new)?;
        }
        Ok(Some(self.commit(&sources, new)))
    }
}

impl<T> Loaded<T> {
    fn warn_of_period(&self) {
        if let Some(Err(error)) = self.identity.as_ref().map(check_period) {
            warn(error);
        }
    }

    /// Verifies the own certificate as a node with the truststore of `other` would.
    pub(super) fn verify_by(
        &self,
        other: &Loaded<T>,
        peer: Peer,
    ) -> Result<(), (CertificateError, Box<SettingError>)> {
        let (Some(identity), Some(trust)) = (&self.identity, &other.trust) else { return Ok(()) };
        let (leaf, rest) = identity.chain_as(peer).split_first().expect("a chain has a leaf");
        let rest = Vec::from_iter(rest.iter().map(|one| one.der.clone()));
        match trust.verify(peer, &leaf.der, &rest) {
            // The node need not serve this listener. If it does, its server checks the purpose.
            Err(CertificateError::InvalidPurpose) if peer == Peer::Server => Ok(()),
            Err(error) => Err((error.clone(), Box::new(refusal(identity, leaf, &error)))),
            Ok(_) => Ok(()),
        }
    }

    pub(super) fn expiries(&self) -> Vec<Expiry> {
        let own: Vec<_> = self.identity.iter().flat_map(Identity::certificates).collect();
        let trusted = self.trust.iter().flat_map(|trust| &trust.certificates);
        let expiry = |store, one: &Certificate| Expiry {
            store,
            subject: one.subject.clone(),
            not_after: certificate::seconds(one.x509.not_after()),
            is_in_own_chain: store == "keystore" || own.iter().any(|c| one.is_issuer_of(c)),
        };
        let lists = self.trust.iter().flat_map(|trust| &trust.revocations);
        let lists = lists.flat_map(|all| all.next_updates()).map(|(issuer, not_after)| Expiry {
            store: "crl",
            subject: issuer.to_owned(),
            not_after,
            is_in_own_chain: false,
        });
        let keystore = own.iter().map(|one| expiry("keystore", one));
        keystore.chain(trusted.map(|one| expiry("truststore", one))).chain(lists).collect()
    }
}

pub(super) fn refusal(own: &Identity, one: &Certificate, error: &CertificateError) -> SettingError {
    let (fault, remedy) = explain::certificate(error);
    SettingError::new(own.setting, format!("the certificate {:?} {fault}", one.subject), remedy)
}

fn check_period(identity: &Identity) -> Result<(), SettingError> {
    let leaf = identity.leaf();
    certificate::check_period(&leaf.x509).map_err(|error| refusal(identity, leaf, &error))
}

/// A new certificate must be valid, and as in Kafka keep the subject and the host names.
fn check_successor(
    old: Option<&Identity>,
    new: Option<&Identity>,
    properties: &Properties,
) -> Result<(), SettingError> {
    let Some(old) = old else { return new.map_or(Ok(()), check_period) };
    let Some(new) = new else {
        return Err(SettingError::new(old.setting, "the key is removed", "restart to remove it"));
    };
    if old.key.cert[0] == new.key.cert[0] {
        return Ok(());
    }
    check_period(new)?;
    let refuse_unless = |allow: &str, fault: String| match properties.parse(allow, false)? {
        true => Ok(()),
        false => {
            let remedy = format!("issue it with the old names, restart, or run with {allow}=true");
            Err(SettingError::new(new.setting, fault, remedy))
        }
    };
    let (before, after) = (old.leaf(), new.leaf());
    let (from, to) = (&before.subject, &after.subject);
    if !from.eq_ignore_ascii_case(to) {
        let fault = format!("the new certificate has the subject {to:?} instead of {from:?}");
        refuse_unless("ssl.allow.dn.changes", fault)?;
    }
    let kept = Vec::from_iter(hosts::alternatives(after).iter().map(|name| name.whole));
    if let Some(lost) = hosts::alternatives(before).iter().find(|name| !kept.contains(&name.whole))
    {
        let fault = format!("the new certificate lacks the name {:?}", hosts::print(lost));
        refuse_unless("ssl.allow.san.changes", fault)?;
    }
    Ok(())
}
