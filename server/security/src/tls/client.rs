//! The client's side of TLS.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, ClientConfig, Error, SignatureScheme};

use super::certificate::Peer;
use super::explain::warn;
use super::identity::Identity;
use super::protocols::Protocols;
use super::reload::{Commit, Expiry, Loaded, Reload, Reloadable, Slot};
use super::server::{ClientAuth, client_auth};
use super::source::Sources;
use super::stores::Stores;
use super::trust::Trust;
use super::watch::RevocationWatch;
use super::{hosts, signature};
use crate::properties::{Properties, SettingError};

const CHANGE_IN_STEPS: &str = "add the new authority to the truststores of all nodes, then replace \
                               the keystores, then remove the old authority";
const IDENTIFICATION: &str = "ssl.endpoint.identification.algorithm";

/// A client's trust, and its key if it has one.
#[derive(Debug)]
pub struct TlsClient(Slot<Configs>);

struct Configs {
    client: Arc<ClientConfig>,
    resolver: Arc<Resolver>,
}

impl TlsClient {
    /// Reads the stores. Without a truststore it trusts the system's authorities.
    ///
    /// # Errors
    /// The first setting that cannot be used.
    pub fn new(properties: &Properties) -> Result<TlsClient, SettingError> {
        Slot::new(properties, load).map(TlsClient)
    }

    /// The same from the stores of another process.
    ///
    /// # Errors
    /// The first setting that cannot be used.
    pub fn of_stores(stores: &Stores) -> Result<TlsClient, SettingError> {
        Slot::of_sources(&Sources::of_stores(stores)?, load).map(TlsClient)
    }

    /// The configuration for a new connection.
    #[must_use]
    pub fn config(&self) -> Arc<ClientConfig> {
        self.0.get().config.client.clone()
    }

    /// For a connection whose server has presented these certificates.
    #[must_use]
    pub fn watch(&self, peer: Option<&[CertificateDer<'_>]>) -> RevocationWatch {
        self.0.trust.watch(Peer::Server, peer)
    }

    /// Reads everything again, and returns whether it has changed.
    ///
    /// # Errors
    /// As for [`Reloadable::prepare`]. The old configuration stays.
    pub fn reload(&self, properties: &Properties) -> Result<bool, SettingError> {
        Ok(self.prepare(properties, Reload::Change)?.map(|commit| commit()).is_some())
    }

    /// For a node: checks that other nodes can verify a certificate of this form.
    ///
    /// # Errors
    /// The own certificate is from a trusted authority, and is refused nevertheless.
    pub fn check_own_certificate(&self) -> Result<(), SettingError> {
        use CertificateError as E;
        let own = self.0.get();
        match own.verify_by(&own, Peer::Server) {
            // Peers may have another truststore, and newer lists.
            Ok(()) | Err((E::UnknownIssuer | E::ExpiredRevocationList, _)) => Ok(()),
            Err((E::ExpiredContext { .. } | E::NotValidYetContext { .. }, _)) => Ok(()),
            Err((_, error)) => Err(*error),
        }
    }
}

impl Reloadable for TlsClient {
    /// Nodes share a truststore. One that no longer accepts itself would leave its cluster, and so
    /// would one that changes alone to stores that do not fit the old ones, which the others keep.
    fn prepare(
        &self,
        properties: &Properties,
        reload: Reload,
    ) -> Result<Option<Commit<'_>>, SettingError> {
        self.0.prepare(properties, reload, |old, new| {
            // A broker's settings need not say that the controllers ask for certificates.
            let was_asked = old.config.resolver.was_asked.load(Ordering::Relaxed);
            new.config.resolver.was_asked.store(was_asked, Ordering::Relaxed);
            let is_asked = was_asked || client_auth(properties) != Ok(ClientAuth::None);
            for peer in [Peer::Server].into_iter().chain(is_asked.then_some(Peer::Client)) {
                if old.verify_by(old, peer).is_err() {
                    continue;
                }
                let [before, after] =
                    [old, new].map(|one| Some(&one.identity.as_ref()?.chain_as(peer)[0].der));
                match new.verify_by(new, peer) {
                    // A refusal would keep the list's other entries from taking effect.
                    Err((CertificateError::Revoked, error)) if before == after => {
                        warn(error);
                        continue;
                    }
                    verdict => verdict.map_err(|(_, error)| *error)?,
                }
                if reload == Reload::Request {
                    let both = new.verify_by(old, peer).and_then(|()| old.verify_by(new, peer));
                    both.map_err(|(_, error)| SettingError {
                        fault: format!(
                            "nodes with the old stores would be cut off: {}",
                            error.fault
                        ),
                        remedy: CHANGE_IN_STEPS.into(),
                        ..*error
                    })?;
                }
            }
            Ok(())
        })
    }

    fn expiries(&self) -> Vec<Expiry> {
        self.0.get().expiries()
    }

    fn stores(&self) -> Arc<Stores> {
        self.0.stores()
    }

    fn adopt(&self, stores: &Stores) -> Result<(), SettingError> {
        self.0.adopt(stores)
    }
}

/// The name that a server's certificate must have. An IPv6 address may be in brackets.
///
/// # Errors
/// `host` is neither a DNS name nor an address.
pub fn server_name(host: &str) -> Result<ServerName<'static>, String> {
    let bare = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host);
    let bare = bare.split_once('%').map_or(bare, |(address, _zone)| address);
    ServerName::try_from(bare.to_owned())
        .map_err(|_| format!("{host:?} is neither a DNS name nor an IP address"))
}

fn load(sources: &Sources) -> Result<Loaded<Configs>, SettingError> {
    let algorithm = sources.properties.get(IDENTIFICATION).unwrap_or("https");
    let checks_name = match algorithm.to_ascii_lowercase().as_str() {
        "https" | "ldaps" => true,
        "" | "none" => false,
        _ => {
            let remedy = "use https, or an empty value to accept any host name";
            let fault = format!("{algorithm:?} is not valid");
            return Err(SettingError::new(IDENTIFICATION, fault, remedy));
        }
    };
    let protocols = Protocols::of_client(sources.properties)?;
    let (identity, trust) =
        (Identity::load(sources, Peer::Client)?, Arc::new(Trust::load(sources)?));
    let builder = ClientConfig::builder_with_provider(protocols.provider)
        .with_protocol_versions(&protocols.versions)
        .expect("each version has a suite")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Verifier { trust: trust.clone(), checks_name }));
    let key = identity.as_ref().map(|own| own.key.clone());
    let resolver = Arc::new(Resolver { key, was_asked: AtomicBool::new(false) });
    let mut config = builder.with_client_cert_resolver(resolver.clone());
    config.resumption = Resumption::disabled();
    let config = Configs { client: Arc::new(config), resolver };
    Ok(Loaded { config, identity, trust: Some(trust) })
}

#[derive(Debug)]
struct Resolver {
    key: Option<Arc<CertifiedKey>>,
    /// Whether any server has asked for a certificate.
    was_asked: AtomicBool,
}

impl ResolvesClientCert for Resolver {
    fn resolve(&self, _hints: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.was_asked.store(true, Ordering::Relaxed);
        self.key.clone()
    }

    fn has_certs(&self) -> bool {
        self.key.is_some()
    }
}

#[derive(Debug)]
struct Verifier {
    trust: Arc<Trust>,
    checks_name: bool,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let path = self.trust.verify(Peer::Server, leaf, intermediates)?;
        if self.checks_name {
            hosts::verify(&path, name, self.trust.is_public())?;
        }
        Ok(ServerCertVerified::assertion())
    }

    signature::verifier_methods!();
}
