//! Messages for the operator: the cause and remedy of a failed handshake, and warnings.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::{Mutex, PoisonError};

use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};
use x509_parser::time::ASN1Time;

use super::trust::NotDirectlySigned;

const RENEW: &str = "renew it, or correct the clock";
const PROTOCOLS: &str = "compare ssl.enabled.protocols and ssl.cipher.suites on both sides";

/// One line for an operator. Text from the peer is escaped.
#[must_use]
pub fn explain(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(error) => {
            let (fault, remedy) = certificate(error);
            format!("the peer's certificate {fault}; {remedy}")
        }
        Error::NoCertificatesPresented => {
            "the client sent no certificate, but ssl.client.auth is required; give it a keystore \
             with a certificate from a trusted authority"
                .to_owned()
        }
        Error::AlertReceived(alert) => {
            format!("the peer ended the handshake with the alert {alert:?}; {}", remedy(*alert))
        }
        Error::InvalidMessage(
            InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion,
        ) => "the peer does not speak TLS; use the same security protocol on both sides".to_owned(),
        Error::PeerIncompatible(why) => {
            format!("the peer has no TLS version or cipher in common ({why:?}); {PROTOCOLS}")
        }
        other => format!("TLS has failed: {other}; see the peer's log"),
    }
}

fn remedy(alert: AlertDescription) -> &'static str {
    use AlertDescription as Alert;
    match alert {
        Alert::CertificateRequired => "it requires a client certificate: set ssl.keystore.location",
        Alert::UnknownCA => "add the authority of this side's certificate to its truststore",
        Alert::CertificateExpired => "renew this side's certificate, or correct the clock",
        Alert::BadCertificate
        | Alert::CertificateUnknown
        | Alert::UnsupportedCertificate
        | Alert::DecryptError => {
            "it refuses this side's certificate: check its truststore, and the certificate's host \
             names and expiry"
        }
        Alert::ProtocolVersion | Alert::HandshakeFailure | Alert::InsufficientSecurity => PROTOCOLS,
        _ => "see its log",
    }
}

/// The fault continues a sentence that starts with the certificate.
pub(super) fn certificate(error: &CertificateError) -> (String, &'static str) {
    use CertificateError as E;
    match error {
        E::ExpiredContext { not_after, .. } => (format!("expired on {}", date(*not_after)), RENEW),
        E::Expired => ("has expired before its start".to_owned(), RENEW),
        E::NotValidYetContext { not_before, .. } => {
            (format!("is not valid before {}", date(*not_before)), "wait, or correct the clock")
        }
        E::UnknownIssuer => (
            "is not from a trusted authority".to_owned(),
            "add the authority to the truststore, and intermediate certificates to the keystore",
        ),
        E::NotValidForNameContext { expected, presented } => (
            format!(
                "is not for the host {:?}, but for [{:.500}]",
                expected.to_str(),
                presented.join(", ").replace('"', "").escape_debug().to_string()
            ),
            "connect by one of its names, or add the host to its subject alternative names",
        ),
        E::InvalidPurpose | E::InvalidPurposeContext { .. } => (
            "has an extended key usage that excludes this use".to_owned(),
            "issue it with serverAuth for a server, clientAuth for a client, and both for a node",
        ),
        E::BadSignature
        | E::UnsupportedSignatureAlgorithmContext { .. }
        | E::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => (
            "has a signature that is wrong, or uses SHA-1, DSA, P-521 or RSA below 2048 bits"
                .to_owned(),
            "check that the truststore has its authority and not another of the same name, or \
             issue it again with SHA-256",
        ),
        E::Other(other) if other.0.is::<NotDirectlySigned>() => (
            format!("is refused: {}", other.0),
            "add its issuer to the truststore, or issue it as X.509 v3 with CA:FALSE",
        ),
        other => (
            format!("is refused: {other}"),
            "issue it and its intermediate authorities as X.509 v3 without unusual critical \
             extensions",
        ),
    }
}

/// Logs a warning about the settings, once: several listeners and clients load the same files.
pub(super) fn warn(warning: impl Display) {
    const REMEMBERED: usize = 100;
    static LOGGED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut logged = LOGGED.lock().unwrap_or_else(PoisonError::into_inner);
    if logged.len() >= REMEMBERED {
        logged.clear();
    }
    if logged.insert(warning.to_string()) {
        tracing::warn!("{warning}");
    }
}

fn date(time: UnixTime) -> String {
    let seconds = i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    ASN1Time::from_timestamp(seconds).map_or_else(|_| seconds.to_string(), |date| date.to_string())
}
