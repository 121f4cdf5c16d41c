//! Verifies a peer's certificate against the truststore.
//!
//! webpki validates paths. Three forms that it refuses are common around Kafka, and are accepted
//! here without a path: a certificate that is itself in the truststore, and an X.509 v1 or CA
//! certificate that a trusted authority has signed directly.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::ring::default_provider;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, RootCertStore,
};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::x509::X509Version;

use super::source::Sources;
use super::store::{Role, Store};
use super::{der, subject};
use crate::properties::SettingError;

/// The bytes of authorities' names that a server sends. Java refuses a message above 32 KiB.
const MAX_HINT_BYTES: usize = 24 << 10;

/// The role in which a peer presents its certificate.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Peer {
    Server,
    Client,
}

/// A certificate that neither webpki nor the exceptions accept.
#[derive(Debug, thiserror::Error)]
#[error("it is an X.509 v1 or CA certificate that no trusted authority has signed directly")]
pub(super) struct NotDirectlySigned;

pub(super) struct Trust {
    /// The whole truststore. Empty if the system's authorities are used.
    pub(super) certificates: Vec<CertificateDer<'static>>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
    /// The subjects that a server names when it asks for a certificate.
    pub(super) hints: Vec<DistinguishedName>,
    /// The certificates that may sign others.
    roots: Arc<RootCertStore>,
    /// Those of them that may sign v1 and CA certificates: no name constraints apply.
    issuers: Vec<(Vec<u8>, SubjectPublicKeyInfoDer<'static>)>,
    /// `None` without roots.
    clients: Option<Arc<dyn ClientCertVerifier>>,
}

impl std::fmt::Debug for Trust {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Trust({} authorities)", self.roots.len())
    }
}

impl Trust {
    pub(super) fn load(sources: &Sources) -> Result<Trust, SettingError> {
        let Some(source) = &sources.trust else {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            if roots.is_empty() {
                let fault = "it is not set, and the system has no trusted certificates";
                let remedy = "set it, or install the package ca-certificates";
                return Err(SettingError::new("ssl.truststore.location", fault, remedy));
            }
            return Ok(Trust::new(roots, Vec::new()));
        };
        let certificates = Store::read(source, Role::Truststore, sources.properties)?.trusted;
        if certificates.is_empty() {
            return Err(source.error("has no trusted certificate", "add that of the authority"));
        }
        let mut roots = RootCertStore::empty();
        let authorities = certificates.iter().filter(|one| is_authority(one));
        roots.add_parsable_certificates(authorities.cloned());
        Ok(Trust::new(roots, certificates))
    }

    fn new(roots: RootCertStore, certificates: Vec<CertificateDer<'static>>) -> Trust {
        let (mut hints, mut issuers) = (Vec::new(), Vec::new());
        for one in certificates.iter().filter_map(|one| der::certificate(one)) {
            let name = one.subject().as_raw().to_vec();
            hints.push(DistinguishedName::from(name.clone()));
            if is_authority(one.as_raw()) && !is_constrained(&one) {
                issuers.push((name, one.public_key().raw.to_vec().into()));
            }
        }
        if hints.iter().map(|name| name.as_ref().len() + 2).sum::<usize>() > MAX_HINT_BYTES {
            hints.clear();
        }
        let (roots, provider) = (Arc::new(roots), Arc::new(default_provider()));
        let algorithms = provider.signature_verification_algorithms;
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider);
        Trust { certificates, algorithms, hints, roots, issuers, clients: clients.build().ok() }
    }

    /// Verifies everything but the host name.
    pub(super) fn verify(
        &self,
        peer: Peer,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let parsed = parse(leaf)?;
        if self.certificates.iter().any(|trusted| trusted[..] == leaf[..]) {
            return check_alone(&parsed, peer, now);
        }
        if parsed.version() != X509Version::V3 || parsed.is_ca() {
            self.check_directly_signed(&parsed, intermediates)?;
            return check_alone(&parsed, peer, now);
        }
        match (peer, &self.clients) {
            (_, None) => Err(CertificateError::UnknownIssuer.into()),
            (Peer::Client, Some(all)) => all.verify_client_cert(leaf, intermediates, now).map(drop),
            (Peer::Server, Some(_)) => {
                let (leaf, all) = (ParsedCertificate::try_from(leaf)?, self.algorithms.all);
                verify_server_cert_signed_by_trust_anchor(
                    &leaf,
                    &self.roots,
                    intermediates,
                    now,
                    all,
                )
            }
        }
    }

    fn check_directly_signed(
        &self,
        leaf: &X509Certificate,
        intermediates: &[CertificateDer<'_>],
    ) -> Result<(), Error> {
        let is_trusted = |name: &[u8]| self.issuers.iter().any(|(known, _)| known == name);
        let (signed, signature) = (leaf.tbs_certificate.as_ref(), &leaf.signature_value.data[..]);
        let mut keys = self.issuers.iter().filter(|(name, _)| name == leaf.issuer().as_raw());
        if keys.any(|(_, key)| is_signed(key, self.algorithms.all, signed, signature)) {
            return Ok(());
        }
        let mut intermediates = intermediates.iter().filter_map(|one| der::certificate(one));
        Err(if is_trusted(leaf.issuer().as_raw()) {
            CertificateError::BadSignature.into()
        } else if intermediates.any(|one| is_trusted(one.issuer().as_raw())) {
            CertificateError::Other(OtherError(Arc::new(NotDirectlySigned))).into()
        } else {
            CertificateError::UnknownIssuer.into()
        })
    }

    /// Like Java, takes the common name of a certificate that has no DNS name. Not so under the
    /// system's authorities or under name constraints, which do not cover the common name.
    pub(super) fn verify_name(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
    ) -> Result<(), Error> {
        let parsed = parse(leaf)?;
        let alternatives = subject::alternatives(&parsed);
        let has_dns_name = alternatives.iter().any(|one| matches!(one, GeneralName::DNSName(_)));
        let common_name = subject::common_name(&parsed);
        if let (ServerName::DnsName(host), Some(pattern), false) =
            (name, &common_name, has_dns_name)
            && matches_host(pattern, host.as_ref())
            && self.allows_common_name(leaf, intermediates)
        {
            return Ok(());
        }
        if alternatives.is_empty() {
            let presented = common_name.iter().map(|name| format!("CN={name}")).collect();
            let expected = name.to_owned();
            return Err(CertificateError::NotValidForNameContext { expected, presented }.into());
        }
        verify_server_name(&ParsedCertificate::try_from(leaf)?, name)
    }

    fn allows_common_name(&self, leaf: &[u8], intermediates: &[CertificateDer<'_>]) -> bool {
        let sent = intermediates.iter().map(|one| &one[..]).chain([leaf]);
        let sent: Vec<_> = sent.filter_map(der::certificate).collect();
        let mut trusted = self.certificates.iter().filter_map(|one| der::certificate(one));
        let constrains = |root: X509Certificate| {
            is_constrained(&root) && sent.iter().any(|one| subject::is_issuer(&root, one))
        };
        !self.certificates.is_empty()
            && sent.len() == intermediates.len() + 1
            && !sent.iter().any(is_constrained)
            && !trusted.any(constrains)
    }

    /// Verifies a TLS 1.2 handshake's signature. rustls's own function refuses a v1 certificate.
    pub(super) fn verify_tls12(
        &self,
        message: &[u8],
        leaf: &[u8],
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = SubjectPublicKeyInfoDer::from(parse(leaf)?.public_key().raw.to_vec());
        let mut schemes = self.algorithms.mapping.iter().filter(|one| one.0 == signed.scheme);
        match schemes
            .any(|(_, algorithms)| is_signed(&key, algorithms, message, signed.signature()))
        {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    /// The same for TLS 1.3.
    pub(super) fn verify_tls13(
        &self,
        message: &[u8],
        leaf: &[u8],
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = SubjectPublicKeyInfoDer::from(parse(leaf)?.public_key().raw.to_vec());
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
    }
}

fn parse(certificate: &[u8]) -> Result<X509Certificate<'_>, Error> {
    der::certificate(certificate).ok_or(Error::InvalidCertificate(CertificateError::BadEncoding))
}

/// webpki lets any trusted certificate sign others. Then a client whose own certificate is in the
/// truststore could issue itself any name.
fn is_authority(certificate: &[u8]) -> bool {
    der::certificate(certificate).is_some_and(|one| match one.version() {
        X509Version::V3 => {
            let usage = one.key_usage();
            one.is_ca() && usage.is_ok_and(|usage| usage.is_none_or(|u| u.value.key_cert_sign()))
        }
        _ => one.subject().as_raw() == one.issuer().as_raw(),
    })
}

fn is_constrained(certificate: &X509Certificate) -> bool {
    !matches!(certificate.name_constraints(), Ok(None))
}

fn is_signed(
    key: &SubjectPublicKeyInfoDer<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    webpki::RawPublicKeyEntity::try_from(key).is_ok_and(|key| {
        algorithms.iter().any(|one| key.verify_signature(*one, message, signature).is_ok())
    })
}

/// The checks of a certificate that involve no issuer.
fn check_alone(leaf: &X509Certificate, peer: Peer, now: UnixTime) -> Result<(), Error> {
    check_period(leaf, now)?;
    for extension in leaf.extensions() {
        match extension.parsed_extension() {
            ParsedExtension::ExtendedKeyUsage(usage) => {
                let fits = if peer == Peer::Server { usage.server_auth } else { usage.client_auth };
                if !fits && !usage.any {
                    return Err(CertificateError::InvalidPurpose.into());
                }
            }
            ParsedExtension::BasicConstraints(_)
            | ParsedExtension::KeyUsage(_)
            | ParsedExtension::SubjectAlternativeName(_) => {}
            ParsedExtension::NameConstraints(_) => {
                return Err(CertificateError::UnhandledCriticalExtension.into());
            }
            ParsedExtension::ParseError { .. } => return Err(CertificateError::BadEncoding.into()),
            _ if extension.critical => {
                return Err(CertificateError::UnhandledCriticalExtension.into());
            }
            _ => {}
        }
    }
    Ok(())
}

/// Refuses a certificate that has expired or is not valid yet.
pub(super) fn check_period(certificate: &X509Certificate, time: UnixTime) -> Result<(), Error> {
    let validity = certificate.validity();
    let [not_before, not_after] = [validity.not_before, validity.not_after].map(|limit| {
        let seconds = u64::try_from(limit.timestamp()).unwrap_or(0);
        UnixTime::since_unix_epoch(std::time::Duration::from_secs(seconds))
    });
    if time < not_before {
        return Err(CertificateError::NotValidYetContext { time, not_before }.into());
    }
    if time > not_after {
        return Err(CertificateError::ExpiredContext { time, not_after }.into());
    }
    Ok(())
}

/// A wildcard stands for the whole first label.
fn matches_host(pattern: &str, host: &str) -> bool {
    let host = host.trim_end_matches('.');
    match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, rest))) => {
            domain.contains('.') && domain.eq_ignore_ascii_case(rest)
        }
        _ => pattern.eq_ignore_ascii_case(host),
    }
}
