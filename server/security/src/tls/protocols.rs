//! The versions and cipher suites that the settings allow.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{ALL_CIPHER_SUITES, default_provider};
use rustls::version::{TLS12, TLS13};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};

use super::explain::warn;
use crate::properties::{Properties, SettingError};

const PROTOCOL: &str = "ssl.protocol";
const VERSIONS: &str = "ssl.enabled.protocols";
const SUITES: &str = "ssl.cipher.suites";

/// Each version has at least one suite.
pub(super) struct Protocols {
    pub(super) provider: Arc<CryptoProvider>,
    pub(super) versions: Vec<&'static SupportedProtocolVersion>,
}

impl Protocols {
    pub(super) fn of_server(properties: &Properties) -> Result<Protocols, SettingError> {
        Protocols::new(properties, true)
    }

    /// As in Java, `ssl.protocol` limits only a client's version.
    pub(super) fn of_client(properties: &Properties) -> Result<Protocols, SettingError> {
        match properties.text(PROTOCOL).unwrap_or("TLS").to_ascii_uppercase().as_str() {
            "TLS" | "SSL" | "DEFAULT" | "TLSV1.3" => Protocols::new(properties, true),
            "TLSV1.2" => Protocols::new(properties, false),
            other => {
                let fault = format!("{other:?} is not supported");
                Err(SettingError::new(PROTOCOL, fault, "use TLSv1.3 or TLSv1.2"))
            }
        }
    }

    fn new(properties: &Properties, allows_tls13: bool) -> Result<Protocols, SettingError> {
        let known = vec![("TLSv1.3".to_owned(), &TLS13), ("TLSv1.2".to_owned(), &TLS12)];
        let mut versions = select(properties, VERSIONS, &known)?;
        versions.retain(|version| allows_tls13 || **version != TLS13);
        if versions.is_empty() {
            let fault = format!("TLSv1.2 is not in {VERSIONS}");
            return Err(SettingError::new(PROTOCOL, fault, "remove this setting"));
        }
        let known: Vec<_> = ALL_CIPHER_SUITES.iter().map(|one| (java_name(one), *one)).collect();
        let cipher_suites = select(properties, SUITES, &known)?;
        versions.retain(|version| cipher_suites.iter().any(|suite| suite.version() == *version));
        if versions.is_empty() {
            let remedy = format!("add a suite for a version in {VERSIONS}");
            return Err(SettingError::new(SUITES, "no suite fits the enabled versions", remedy));
        }
        let provider = Arc::new(CryptoProvider { cipher_suites, ..default_provider() });
        Ok(Protocols { provider, versions })
    }
}

fn java_name(suite: &SupportedCipherSuite) -> String {
    format!("{:?}", suite.suite()).replace("TLS13_", "TLS_")
}

/// The known items of a list, in its order; all of them if it is empty.
fn select<T: Copy>(
    properties: &Properties,
    setting: &str,
    known: &[(String, T)],
) -> Result<Vec<T>, SettingError> {
    let listed = properties.list(setting);
    if listed.is_empty() {
        return Ok(known.iter().map(|(_, item)| *item).collect());
    }
    let find = |name: &&str| known.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
    let selected: Vec<T> = listed.iter().filter_map(find).map(|(_, item)| *item).collect();
    let unknown: Vec<_> = listed.iter().filter(|name| find(name).is_none()).collect();
    let names: Vec<&str> = known.iter().map(|(name, _)| name.as_str()).collect();
    let remedy = format!("choose from {}", names.join(", "));
    if selected.is_empty() {
        return Err(SettingError::new(
            setting,
            format!("none of {unknown:?} is supported"),
            remedy,
        ));
    }
    if !unknown.is_empty() {
        warn(format_args!("{setting}: {unknown:?} are not supported and stay off; {remedy}"));
    }
    Ok(selected)
}
