//! The own key with its chain of certificates.

use std::sync::Arc;

use rustls::sign::CertifiedKey;

use super::certificate::{Certificate, Peer, check_period};
use super::explain::warn;
use super::signature::Key;
use super::source::{Source, Sources};
use super::store::{Role, Store};
use crate::properties::SettingError;

const KEY_TYPES: &str = "use RSA with at least 2048 bits, ECDSA on P-256, P-384 or P-521, or EdDSA";

#[derive(Debug)]
pub(super) struct Identity {
    pub(super) key: Arc<CertifiedKey>,
    /// The setting that holds the key.
    pub(super) setting: &'static str,
    role: Peer,
    /// By role. They differ if the keystore has a key for each.
    chains: [Vec<Certificate>; 2],
}

impl Identity {
    /// Of several keys the first whose certificate fits `role` is taken, a valid one if possible.
    /// `None` if no keystore is set.
    pub(super) fn load(sources: &Sources, role: Peer) -> Result<Option<Identity>, SettingError> {
        let read = |source: &Source| Store::read(source, Role::Keystore, sources.properties);
        let source = match (&sources.key, &sources.chain) {
            (None, None) => return Ok(None),
            (None, Some(chain)) => return Err(chain.error("has no key", "set the key too")),
            (Some(source), _) => source,
        };
        let Store { keys, mut certificates, .. } = read(source)?;
        if let Some(chain) = &sources.chain {
            certificates = read(chain)?.certificates;
        }
        if keys.is_empty() {
            return Err(source.error("has no private key", "use the keystore, not the truststore"));
        }
        if certificates.is_empty() {
            let remedy = "add the certificate to it, or set ssl.keystore.certificate.chain";
            return Err(source.error("has a key without a certificate", remedy));
        }
        let keys = Vec::from_iter(keys.iter().filter(|key| Key::new(key).is_some()));
        if keys.is_empty() {
            return Err(source.error("has a key of an unsupported type or size", KEY_TYPES));
        }
        let pairs = keys.iter().flat_map(|key| certificates.iter().map(move |leaf| (*key, leaf)));
        let pairs: Vec<_> = pairs
            .filter(|(key, leaf)| leaf.x509.public_key().is_ok_and(|own| own.public_eq(key)))
            .collect();
        if pairs.is_empty() {
            let subject = &certificates[0].subject;
            let fault = format!("has a key that does not match the certificate {subject:?}");
            return Err(source.error(fault, "use the key that the certificate was requested with"));
        }
        let faults = |leaf: &Certificate, role| {
            (leaf.check_usage(role).is_err(), check_period(&leaf.x509).is_err())
        };
        let best = |role| *pairs.iter().min_by_key(|pair| faults(pair.1, role)).expect("a pair");
        let (key, leaf) = best(role);
        let mut equals = pairs.iter().filter(|pair| faults(pair.1, role) == faults(leaf, role));
        if equals.any(|(other, _)| !other.public_eq(key)) {
            let fault = format!("has several keys; that of {:?} is used", leaf.subject);
            warn(source.error(fault, "remove the others"));
        }
        if source.is_readable_by_all() {
            warn(source.error("is readable by all users", "run `chmod o-r` on it"));
        }
        let chains = [Peer::Server, Peer::Client].map(|role| chain(best(role).1, &certificates));
        let sent = chains[role as usize].iter().map(|one| one.der.clone()).collect();
        let key = CertifiedKey::new(sent, Arc::new(Key::new(key).expect("a supported key")));
        Ok(Some(Identity { key: Arc::new(key), setting: source.setting, role, chains }))
    }

    /// The chain, from the own certificate on.
    pub(super) fn certificates(&self) -> &[Certificate] {
        self.chain_as(self.role)
    }

    /// The chain that a node with this keystore presents in a role.
    pub(super) fn chain_as(&self, role: Peer) -> &[Certificate] {
        &self.chains[role as usize]
    }

    pub(super) fn leaf(&self) -> &Certificate {
        &self.certificates()[0]
    }
}

/// The leaf, its issuers, and theirs. A cross-signed authority has several certificates.
fn chain(leaf: &Certificate, all: &[Certificate]) -> Vec<Certificate> {
    let (mut chain, mut next) = (vec![leaf], 0);
    while let Some(&child) = chain.get(next) {
        for one in all.iter().filter(|one| one.is_issuer_of(child)) {
            if !chain.iter().any(|known| known.der == one.der) {
                chain.push(one);
            }
        }
        next += 1;
    }
    chain.into_iter().cloned().collect()
}
