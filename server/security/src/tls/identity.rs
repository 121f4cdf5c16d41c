//! The own key with its chain of certificates.

use std::sync::Arc;

use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SigningKey};
use x509_parser::certificate::X509Certificate;
use x509_parser::public_key::PublicKey;

use super::der::{self, BIT_STRING, EXPLICIT, INTEGER, OCTET_STRING, SEQUENCE, encode};
use super::explain::warn;
use super::source::{Source, Sources};
use super::store::{Role, Store};
use super::subject;
use crate::properties::SettingError;

const KEY_TYPES: &str = "use RSA with 2048 to 4096 bits, ECDSA on P-256 or P-384, or Ed25519";

#[derive(Debug)]
pub(super) struct Identity {
    pub(super) key: Arc<CertifiedKey>,
    /// The setting that holds the key.
    pub(super) setting: &'static str,
}

impl Identity {
    /// `None` if no keystore is set.
    pub(super) fn load(sources: &Sources) -> Result<Option<Identity>, SettingError> {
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
        let parsed: Vec<_> = certificates.iter().filter_map(|one| der::certificate(one)).collect();
        let pair = keys.iter().find_map(|key| {
            let signer = any_supported_type(key).ok();
            parsed.iter().find_map(|leaf| {
                let signer = signer.clone().or_else(|| with_public_key(key, leaf))?;
                let is_pair = signer.public_key()?.as_ref() == leaf.public_key().raw;
                is_pair.then_some((signer, leaf))
            })
        });
        let (signer, leaf) = pair.ok_or_else(|| unusable(source, &keys[0], &parsed[0]))?;
        if keys.len() > 1 {
            let fault = format!("has several keys; that of {:?} is used", subject::of(leaf));
            warn(source.error(fault, "remove the others"));
        }
        if source.is_readable_by_all() {
            warn(source.error("is readable by all users", "run `chmod o-r` on it"));
        }
        let key = Arc::new(CertifiedKey::new(chain(leaf, &parsed), signer));
        Ok(Some(Identity { key, setting: source.setting }))
    }

    /// The chain, from the own certificate on.
    pub(super) fn certificates(&self) -> impl Iterator<Item = X509Certificate<'_>> {
        self.key.cert.iter().filter_map(|one| der::certificate(one))
    }

    pub(super) fn leaf(&self) -> X509Certificate<'_> {
        self.certificates().next().expect("a chain starts with a parsed certificate")
    }
}

fn unusable(source: &Source, key: &PrivateKeyDer, leaf: &X509Certificate) -> SettingError {
    let is_on_known_curve = match leaf.public_key().parsed() {
        Ok(PublicKey::EC(point)) => matches!(point.key_size(), 256 | 384),
        _ => false,
    };
    if !is_on_known_curve && any_supported_type(key).is_err() {
        return source.error("has a key of an unsupported type or size", KEY_TYPES);
    }
    let fault = format!("has a key that does not match the certificate {:?}", subject::of(leaf));
    source.error(fault, "use the key that the certificate was requested with")
}

/// Java stores an elliptic-curve key without its public half, which `ring` requires. It is taken
/// from the certificate, and `ring` checks that the halves match.
fn with_public_key(key: &PrivateKeyDer, leaf: &X509Certificate) -> Option<Arc<dyn SigningKey>> {
    let sec1 = match key {
        PrivateKeyDer::Pkcs8(key) => der::field(key.secret_pkcs8_der(), 2)?,
        key => key.secret_der(),
    };
    let (scalar, point) = (der::field(sec1, 1)?, &leaf.public_key().subject_public_key.data[..]);
    let padding = vec![0; (point.len() / 2).checked_sub(scalar.len())?];
    let public = encode(EXPLICIT + 1, &[&encode(BIT_STRING, &[&[0], point])]);
    let private = encode(OCTET_STRING, &[&padding, scalar]);
    let whole = encode(SEQUENCE, &[&encode(INTEGER, &[&[1]]), &private, &public]);
    any_supported_type(&PrivateKeyDer::Sec1(whole.into())).ok()
}

/// The leaf, its issuers, and theirs. A cross-signed authority has several certificates.
fn chain<'a>(
    leaf: &X509Certificate<'a>,
    all: &[X509Certificate<'a>],
) -> Vec<CertificateDer<'static>> {
    let (mut chain, mut next) = (vec![leaf], 0);
    while let Some(&child) = chain.get(next) {
        for one in all.iter().filter(|one| subject::is_issuer(one, child)) {
            if !chain.iter().any(|known| known.as_raw() == one.as_raw()) {
                chain.push(one);
            }
        }
        next += 1;
    }
    chain.iter().map(|one| one.as_raw().to_vec().into()).collect()
}
