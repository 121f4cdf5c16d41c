//! Messages for the operator: the cause and remedy of a failed handshake, and warnings.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::{Arc, Mutex, PoisonError};

use openssl::asn1::Asn1Time;
use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, OtherError};

const RENEW: &str = "renew it, or correct the clock";
const PROTOCOLS: &str = "compare ssl.enabled.protocols and ssl.cipher.suites on both sides";

#[derive(Debug, thiserror::Error)]
#[error("the certificate {fault}; {remedy}")]
struct Refused {
    fault: String,
    remedy: &'static str,
}

/// An error for which rustls has no name. `fault` continues a sentence about the certificate.
pub(super) fn refused(fault: impl Into<String>, remedy: &'static str) -> CertificateError {
    CertificateError::Other(OtherError(Arc::new(Refused { fault: fault.into(), remedy })))
}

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
        Alert::UnknownCA => {
            "add the authority of this side's certificate to its truststore, and a current list \
             to its revocation lists if it has any"
        }
        Alert::CertificateRevoked => "this side's certificate is revoked: replace it",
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
    if let E::Other(other) = error
        && let Some(Refused { fault, remedy }) = other.0.downcast_ref()
    {
        return (fault.clone(), remedy);
    }
    match error {
        E::ExpiredContext { not_after, .. } => (format!("expired on {}", date(*not_after)), RENEW),
        E::Expired => ("has expired".to_owned(), RENEW),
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
            "has an extended key usage or a Netscape type that excludes this use".to_owned(),
            "issue it with serverAuth for a server, clientAuth for a client, and both for a node",
        ),
        E::BadSignature => (
            "has a signature that is wrong, or a key of an unsupported type or size".to_owned(),
            "check that the truststore has its authority and not another of the same name",
        ),
        E::Revoked => ("or an issuer is revoked".to_owned(), "issue a new one, for a new key"),
        E::UnknownRevocationStatus => (
            "or an issuer is covered by no revocation list".to_owned(),
            "add a list of each authority in its chain to the file of ssl.crl.location",
        ),
        E::ExpiredRevocationList => (
            "or an issuer is covered only by an expired revocation list".to_owned(),
            "update the file of ssl.crl.location, or set ssl.crl.allow.expired=true",
        ),
        other => (format!("is refused: {other}"), "issue it again"),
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
    Asn1Time::from_unix(seconds).map_or_else(|_| seconds.to_string(), |date| date.to_string())
}
