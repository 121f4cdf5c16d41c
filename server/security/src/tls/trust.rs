//! Verifies a peer's certificates against the truststore. OpenSSL validates the path.
//!
//! The aim is Java's verdict. `tests/chains/make.sh` has the cases, and marks those that differ.

use corelog_pki::{Refusal, Validator, has_signed};
use openssl::nid::Nid;
use openssl::x509::{X509, X509Ref};
use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, DistinguishedName};

use super::certificate::{Certificate, Peer, check_period};
use super::explain::refused;
use super::hosts;
use super::revocation::Revocations;
use super::source::Sources;
use super::store::{Role, Store};
use crate::properties::SettingError;

/// The bytes of authorities' names that a server sends. Java refuses a message above 32 KiB.
const MAX_HINT_BYTES: usize = 24 << 10;
/// The certificates that a peer may send. Java allows 10.
const MAX_CHAIN: usize = 16;

pub(super) struct Trust {
    /// The whole truststore. Empty if the system's authorities are used.
    pub(super) certificates: Vec<Certificate>,
    /// The subjects that a server names when it asks for a certificate.
    pub(super) hints: Vec<DistinguishedName>,
    pub(super) revocations: Option<Revocations>,
    /// Whether a list names an authority of the truststore, which peers need not send.
    pub(super) has_revoked_anchor: bool,
    /// The trusted certificates that are revoked.
    revoked: Vec<Certificate>,
    /// OpenSSL tries only one path, so each authority has its own validator.
    anchors: Vec<(Certificate, Validator)>,
}

impl std::fmt::Debug for Trust {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Trust({} authorities)", self.anchors.len())
    }
}

impl Trust {
    pub(super) fn load(sources: &Sources) -> Result<Trust, SettingError> {
        let revocations = Revocations::load(sources)?;
        let trusted = trusted(sources)?;
        let anchor = |one: &Certificate| {
            let lists = revocations.as_ref().map(|all| all.under(one));
            (one.clone(), Validator::new(&one.x509, lists).expect("OpenSSL has memory"))
        };
        let anchors = trusted.iter().filter(|one| one.is_authority()).map(anchor).collect();
        let revoked = revocations.as_ref().map_or_else(Vec::new, |all| all.revoked_among(&trusted));
        let certificates = if sources.trust.is_some() { trusted } else { Vec::new() };
        let names = certificates.iter().map(|one| one.fields().subject.whole.to_vec());
        let mut hints = Vec::from_iter(names.map(DistinguishedName::from));
        if hints.iter().map(|name| name.as_ref().len() + 2).sum::<usize>() > MAX_HINT_BYTES {
            hints.clear();
        }
        let has_revoked_anchor = revoked.iter().any(Certificate::is_authority);
        Ok(Trust { certificates, hints, revocations, has_revoked_anchor, revoked, anchors })
    }

    /// Whether the system's authorities are used.
    pub(super) fn is_public(&self) -> bool {
        self.certificates.is_empty()
    }

    /// Verifies everything but the host name. Returns the path from the leaf to the truststore.
    pub(super) fn verify(
        &self,
        peer: Peer,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
    ) -> Result<Vec<Certificate>, CertificateError> {
        if others.len() >= MAX_CHAIN {
            let fault = format!("comes in a chain of more than {MAX_CHAIN}");
            return Err(refused(fault, "remove unused certificates from the keystore"));
        }
        if let Some(trusted) = self.certificates.iter().find(|one| one.der[..] == leaf[..]) {
            check_period(&trusted.x509)?;
            return self.check_not_listed(trusted).map(|()| vec![trusted.clone()]);
        }
        let sent = [&leaf[..]].into_iter().chain(others.iter().map(|one| &one[..]));
        let sent: Option<Vec<_>> = sent.map(Certificate::parse).collect();
        let sent = sent.ok_or(CertificateError::BadEncoding)?;
        let mut error = CertificateError::UnknownIssuer;
        for (anchor, validator) in &self.anchors {
            if !sent.iter().any(|one| anchor.is_issuer_of(one)) {
                continue;
            }
            let path = self.path(anchor, validator, &sent);
            match path.and_then(|path| self.check_path(peer, &path).map(|()| path)) {
                Ok(path) => return Ok(path),
                Err(next) if relevance(&next) > relevance(&error) => error = next,
                Err(_) => {}
            }
        }
        Err(error)
    }

    fn path(
        &self,
        anchor: &Certificate,
        validator: &Validator,
        sent: &[Certificate],
    ) -> Result<Vec<Certificate>, CertificateError> {
        let leaf = &sent[0];
        let known = |x509: &X509| sent.iter().chain([anchor]).find(|one| one.x509 == *x509);
        let outcome = match validator.validate(&leaf.x509, &descendants(anchor, &sent[1..])) {
            Err(Refusal::UnknownIssuer) if has_signed(&anchor.x509, &leaf.x509) => {
                self.validate_namesake(anchor, leaf)
            }
            outcome => outcome,
        };
        let path = outcome.map_err(|refusal| match refusal {
            Refusal::UnknownIssuer if anchor.is_issuer_of(leaf) => CertificateError::BadSignature,
            Refusal::UnknownIssuer => CertificateError::UnknownIssuer,
            Refusal::Period(one) => check_period(&one).err().unwrap_or(CertificateError::Expired),
            Refusal::Weak => refused(
                "or an issuer uses MD5, SHA-1 or RSA below 2048 bits",
                "issue it again with SHA-256 and a longer key",
            ),
            Refusal::Revoked => CertificateError::Revoked,
            Refusal::NoList => CertificateError::UnknownRevocationStatus,
            Refusal::ExpiredList => CertificateError::ExpiredRevocationList,
            Refusal::Other(why, one) => {
                let subject = &one.as_ref().and_then(known).unwrap_or(leaf).subject;
                let fault = format!("is refused at {subject:?}: {why}");
                refused(fault, "compare that certificate's extensions with those of its issuers")
            }
        })?;
        let path: Option<_> = path.iter().map(|one| known(one).cloned()).collect();
        path.ok_or(CertificateError::BadEncoding)
    }

    /// OpenSSL takes a leaf with its issuer's subject for self-signed, and looks for no path. The
    /// same answers to the prompts of `openssl req` and `keytool` give such a leaf.
    fn validate_namesake(
        &self,
        anchor: &Certificate,
        leaf: &Certificate,
    ) -> Result<Vec<X509>, Refusal> {
        if self.revocations.is_some() || anchor.extension(hosts::NAME_CONSTRAINTS).is_some() {
            return Err(Refusal::Other("it needs a subject other than its issuer's", None));
        }
        let algorithms = leaf.x509.signature_algorithm().object().nid().signature_algorithms();
        // EdDSA and RSA-PSS name no digest here.
        let strong = [Nid::SHA256, Nid::SHA384, Nid::SHA512, Nid::UNDEF];
        if !algorithms.is_some_and(|used| strong.contains(&used.digest))
            || anchor.x509.public_key()?.security_bits() < super::signature::MIN_SECURITY_BITS
        {
            return Err(Refusal::Weak);
        }
        Validator::new(&leaf.x509, None)?.validate(&leaf.x509, &[])?;
        Ok(vec![leaf.x509.clone(), anchor.x509.clone()])
    }

    /// The rules beyond RFC 5280. The purpose comes last, since some callers overlook that error.
    fn check_path(&self, peer: Peer, path: &[Certificate]) -> Result<(), CertificateError> {
        let [leaf, between @ .., anchor] = path else {
            return Err(CertificateError::UnknownIssuer);
        };
        self.check_not_listed(anchor)?;
        if let Some(lists) = &self.revocations
            && path.windows(2).any(|pair| lists.is_revoked_by(&pair[0], &pair[1]))
        {
            return Err(CertificateError::Revoked);
        }
        hosts::check_common_name(leaf, between)?;
        for (index, issuer) in between.iter().enumerate().filter(|(_, it)| !it.is_issuer_of(it)) {
            hosts::check_common_name(issuer, &between[index + 1..])?;
        }
        if between.iter().chain([leaf]).any(Certificate::has_critical_policy_qualifier) {
            let fault = "or an issuer has critical policies with a qualifier";
            return Err(refused(fault, "issue it with policies that are not critical"));
        }
        leaf.check_usage(peer)?;
        // Public authorities delegate to others for mail or code alone.
        match self.is_public() && !between.iter().all(|one| one.has_purpose(peer)) {
            true => Err(CertificateError::InvalidPurpose),
            false => Ok(()),
        }
    }

    /// A certificate in the truststore needs no revocation list, but one that names it counts.
    fn check_not_listed(&self, trusted: &Certificate) -> Result<(), CertificateError> {
        match self.revoked.iter().any(|one| one.der == trusted.der) {
            true => Err(CertificateError::Revoked),
            false => Ok(()),
        }
    }
}

fn trusted(sources: &Sources) -> Result<Vec<Certificate>, SettingError> {
    let (all, error) = match &sources.trust {
        Some(source) => (
            Store::read(source, Role::Truststore, sources.properties)?.trusted,
            source.error("has no trusted certificate", "add that of the authority"),
        ),
        None => {
            let system = rustls_native_certs::load_native_certs().certs;
            let fault = "it is not set, and the system has no trusted certificates";
            let remedy = "set it, or install the package ca-certificates";
            let error = SettingError::new("ssl.truststore.location", fault, remedy);
            (system.iter().filter_map(|one| Certificate::parse(one)).collect(), error)
        }
    };
    if all.is_empty() { Err(error) } else { Ok(all) }
}

/// The certificates whose signatures lead to the anchor. A cross-signed authority's other
/// certificate would lead OpenSSL astray, and a stranger's key could be slow on purpose.
fn descendants<'a>(anchor: &'a Certificate, sent: &'a [Certificate]) -> Vec<&'a X509Ref> {
    let mut rest: Vec<&X509Ref> =
        sent.iter().filter(|one| one.der != anchor.der).map(|one| &*one.x509).collect();
    let (mut found, mut next) = (vec![&*anchor.x509], 0);
    while let Some(&issuer) = found.get(next) {
        found.extend(rest.extract_if(.., |child| has_signed(issuer, child)));
        next += 1;
    }
    found.split_off(1)
}

/// Of the errors under several anchors, that of the path which came furthest is reported.
fn relevance(error: &CertificateError) -> u8 {
    match error {
        CertificateError::UnknownIssuer => 0,
        CertificateError::BadSignature => 1,
        CertificateError::Revoked | CertificateError::InvalidPurpose => 3,
        _ => 2,
    }
}
