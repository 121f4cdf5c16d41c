//! A parsed certificate, and the checks that involve no issuer.

use std::time::Duration;

use openssl::asn1::{Asn1Time, Asn1TimeRef};
use openssl::x509::{X509, X509ExtendedKeyUsage as Purposes, X509KeyUsage, X509NameRef, X509Ref};
use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, UnixTime};

use super::der::{BOOLEAN, EXPLICIT, Element};
use super::explain::refused;
use super::subject;

const BASIC_CONSTRAINTS: &str = "2.5.29.19";
const POLICIES: &str = "2.5.29.32";
const NETSCAPE_TYPE: &str = "2.16.840.1.113730.1.1";

/// The role in which a certificate is presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Peer {
    Server,
    Client,
}

/// The fields that are read without OpenSSL, whose parser is too slow for a shard.
pub(super) struct Fields<'a> {
    pub(super) serial: &'a [u8],
    pub(super) subject: Element<'a>,
    pub(super) public_key: &'a [u8],
    extensions: Vec<Element<'a>>,
}

impl Fields<'_> {
    pub(super) fn parse(certificate: &[u8]) -> Option<Fields<'_>> {
        let all = Element::parse(certificate)?.at(&[0])?.fields()?;
        let has_version = all.first()?.tag == EXPLICIT;
        let [serial, _, _, _, subject, key, rest @ ..] = &all[usize::from(has_version)..] else {
            return None;
        };
        let extensions = match rest.iter().find(|field| field.tag == EXPLICIT + 3) {
            Some(field) => field.at(&[0])?.fields()?,
            None => Vec::new(),
        };
        let (serial, subject, public_key) = (serial.content, *subject, key.whole);
        let is_whole = extensions.iter().all(|one| one.at(&[1]).is_some());
        is_whole.then_some(Fields { serial, subject, public_key, extensions })
    }
}

#[derive(Clone, Debug)]
pub(super) struct Certificate {
    pub(super) der: CertificateDer<'static>,
    pub(super) x509: X509,
    /// As Java prints it.
    pub(super) subject: String,
}

impl Certificate {
    /// `None` unless the bytes are exactly one certificate.
    pub(super) fn parse(der: &[u8]) -> Option<Certificate> {
        let subject = subject::print(Fields::parse(der)?.subject)?;
        Some(Certificate { x509: X509::from_der(der).ok()?, der: der.to_vec().into(), subject })
    }

    pub(super) fn fields(&self) -> Fields<'_> {
        Fields::parse(&self.der).expect("the certificate was parsed before")
    }

    /// The octet string around an extension's value.
    pub(super) fn extension(&self, oid: &str) -> Option<Element<'_>> {
        self.fields().extensions.iter().find(|one| one.has_type(oid))?.fields()?.pop()
    }

    pub(super) fn has_name(&self, name: &X509NameRef) -> bool {
        self.x509.subject_name().try_cmp(name).is_ok_and(|order| order.is_eq())
    }

    /// Whether `child` names this certificate as its issuer. No signature is checked.
    pub(super) fn is_issuer_of(&self, child: &Certificate) -> bool {
        self.has_name(child.x509.issuer_name())
    }

    /// Whether this certificate may sign others if it is in the truststore. Otherwise a client
    /// whose own certificate is there could issue itself any name.
    pub(super) fn is_authority(&self) -> bool {
        if self.x509.version() < 2 {
            return self.is_issuer_of(self);
        }
        let flag = self.extension(BASIC_CONSTRAINTS).and_then(|value| value.at(&[0, 0]));
        flag.is_some_and(is_true) && self.allows(X509KeyUsage::KEY_CERT_SIGN)
    }

    fn allows(&self, usage: X509KeyUsage) -> bool {
        self.x509.key_usage().is_none_or(|all| all.contains(usage))
    }

    pub(super) fn has_purpose(&self, peer: Peer) -> bool {
        let fitting = match peer {
            Peer::Server => Purposes::SSL_SERVER | Purposes::SGC,
            Peer::Client => Purposes::SSL_CLIENT,
        };
        self.x509.extended_key_usage().is_none_or(|all| all.intersects(fitting | Purposes::ANYEKU))
    }

    /// Java's rules for a leaf. OpenSSL's purposes take keyAgreement for digitalSignature, and
    /// refuse anyExtendedKeyUsage.
    pub(super) fn check_usage(&self, peer: Peer) -> Result<(), CertificateError> {
        if !self.allows(X509KeyUsage::DIGITAL_SIGNATURE) {
            let fault = "has a key usage without digitalSignature";
            return Err(refused(fault, "issue it with that usage"));
        }
        let bit = if peer == Peer::Server { 0x40 } else { 0x80 };
        let has_type = self.extension(NETSCAPE_TYPE).is_none_or(|value| {
            value.at(&[0]).and_then(|bits| bits.content.get(1)).is_none_or(|bits| bits & bit != 0)
        });
        (has_type && self.has_purpose(peer)).then_some(()).ok_or(CertificateError::InvalidPurpose)
    }

    /// Java refuses such a certificate: a critical notice must be shown to somebody.
    pub(super) fn has_critical_policy_qualifier(&self) -> bool {
        let extension = self.fields().extensions.into_iter().find(|one| one.has_type(POLICIES));
        let critical = extension.filter(|one| one.at(&[1]).is_some_and(is_true));
        let policies = critical.and_then(|one| one.at(&[2, 0])?.fields());
        policies.is_some_and(|all| all.iter().any(|policy| policy.at(&[1]).is_some()))
    }
}

fn is_true(element: Element) -> bool {
    element.tag == BOOLEAN && matches!(element.content, [1..=255])
}

/// Refuses a certificate that has expired or is not valid yet.
pub(super) fn check_period(certificate: &X509Ref) -> Result<(), CertificateError> {
    let [not_before, not_after] = [certificate.not_before(), certificate.not_after()]
        .map(|limit| Duration::from_secs(seconds(limit).try_into().unwrap_or(0)))
        .map(UnixTime::since_unix_epoch);
    match UnixTime::now() {
        time if time > not_after => Err(CertificateError::ExpiredContext { time, not_after }),
        time if time < not_before => Err(CertificateError::NotValidYetContext { time, not_before }),
        _ => Ok(()),
    }
}

/// Since 1970; 0 for a damaged time.
pub(super) fn seconds(time: &Asn1TimeRef) -> i64 {
    let since = Asn1Time::from_unix(0).and_then(|epoch| epoch.diff(time));
    since.map_or(0, |since| i64::from(since.days) * 24 * 3600 + i64::from(since.secs))
}
