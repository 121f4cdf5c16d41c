//! The server's side of TLS.

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoClientAuth, NoServerSessionStorage};
use rustls::sign::SingleCertAndKey;
use rustls::{DistinguishedName, Error, ServerConfig};

use super::certificate::{Fields, Peer};
use super::explain::warn;
use super::identity::Identity;
use super::mapping::Mapping;
use super::protocols::Protocols;
use super::reload::{Commit, Expiry, Loaded, Reload, Reloadable, Slot, refusal};
use super::source::Sources;
use super::stores::Stores;
use super::trust::Trust;
use super::watch::RevocationWatch;
use super::{signature, store, subject};
use crate::principal::Principal;
use crate::properties::{Properties, SettingError};

const CLIENT_AUTH: &str = "ssl.client.auth";

/// A listener's key, trust and rules for principals.
#[derive(Debug)]
pub struct TlsServer(Slot<Configs>);

/// `ssl.client.auth`
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    /// Clients are not asked for a certificate.
    None,
    /// A client may send none, and is anonymous then.
    Requested,
    /// Every client must send one.
    Required,
}

struct Configs {
    strict: Arc<ServerConfig>,
    lenient: Arc<ServerConfig>,
    client_auth: ClientAuth,
    mapping: Mapping,
}

impl TlsServer {
    /// Reads the keystore, and the truststore if clients are asked for certificates.
    ///
    /// # Errors
    /// The first setting that cannot be used.
    pub fn new(properties: &Properties) -> Result<TlsServer, SettingError> {
        Slot::new(properties, load).map(TlsServer)
    }

    /// The same from the stores of another process.
    ///
    /// # Errors
    /// The first setting that cannot be used.
    pub fn of_stores(stores: &Stores) -> Result<TlsServer, SettingError> {
        Slot::of_sources(&Sources::of_stores(stores)?, load).map(TlsServer)
    }

    pub(crate) fn check(properties: &Properties) -> Result<(), SettingError> {
        store::check_type("ssl.keystore.type", properties)?;
        store::check_type("ssl.truststore.type", properties)?;
        Protocols::of_server(properties)?;
        Mapping::new(properties).map(drop)
    }

    /// The configuration for a new connection.
    #[must_use]
    pub fn config(&self) -> Arc<ServerConfig> {
        self.0.get().config.strict.clone()
    }

    /// The same, but a client without a certificate always completes the handshake. The caller
    /// enforces [`TlsServer::client_auth`].
    #[must_use]
    pub fn config_allowing_anonymous(&self) -> Arc<ServerConfig> {
        self.0.get().config.lenient.clone()
    }

    /// Whether clients are asked for certificates.
    #[must_use]
    pub fn client_auth(&self) -> ClientAuth {
        self.0.get().config.client_auth
    }

    /// The principal of a client that has completed a handshake with these certificates.
    ///
    /// # Errors
    /// No rule of `ssl.principal.mapping.rules` matches the subject.
    pub fn principal(&self, peer: Option<&[CertificateDer<'_>]>) -> Result<Principal, String> {
        let Some(leaf) = peer.and_then(<[_]>::first) else { return Ok(Principal::anonymous()) };
        let subject = Fields::parse(leaf).and_then(|fields| subject::print(fields.subject));
        let subject = subject.ok_or("the certificate is damaged")?;
        let name = self.0.get().config.mapping.apply(&subject).ok_or_else(|| {
            format!("no rule of ssl.principal.mapping.rules matches {subject:?}; add one")
        })?;
        Ok(Principal::user(&name))
    }

    /// For a connection whose client has presented these certificates.
    #[must_use]
    pub fn watch(&self, peer: Option<&[CertificateDer<'_>]>) -> RevocationWatch {
        self.0.trust.watch(Peer::Client, peer)
    }

    /// Reads everything again, and returns whether it has changed.
    ///
    /// # Errors
    /// As for [`Reloadable::prepare`]. The old configuration stays.
    pub fn reload(&self, properties: &Properties) -> Result<bool, SettingError> {
        Ok(self.prepare(properties, Reload::Change)?.map(|commit| commit()).is_some())
    }
}

impl Reloadable for TlsServer {
    fn prepare(
        &self,
        properties: &Properties,
        reload: Reload,
    ) -> Result<Option<Commit<'_>>, SettingError> {
        self.0.prepare(properties, reload, |old, new| {
            let [old, new] = [old, new].map(|one| one.identity.as_ref().expect("a server's key"));
            match [old, new].map(|own| own.leaf().check_usage(Peer::Server)) {
                [Ok(()), Err(error)] => Err(refusal(new, new.leaf(), &error)),
                _ => Ok(()),
            }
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

fn load(sources: &Sources) -> Result<Loaded<Configs>, SettingError> {
    let properties = sources.properties;
    let client_auth = client_auth(properties)?;
    let (mapping, protocols) = (Mapping::new(properties)?, Protocols::of_server(properties)?);
    let identity = Identity::load(sources, Peer::Server)?.ok_or_else(|| {
        let remedy = "set it, or ssl.keystore.key and ssl.keystore.certificate.chain";
        SettingError::new("ssl.keystore.location", "a listener with TLS needs a key", remedy)
    })?;
    let trust = (client_auth != ClientAuth::None).then(|| Trust::load(sources)).transpose()?;
    if let Some(authorities) = sources.implied_trust().filter(|_| trust.is_some()) {
        warn(format_args!(
            "{CLIENT_AUTH} is on without a truststore, so a certificate from {authorities} is \
             accepted; set ssl.truststore.location"
        ));
    }
    let trust = trust.map(Arc::new);
    let config = |is_required| {
        let verifier: Arc<dyn ClientCertVerifier> = match trust.clone() {
            Some(trust) => Arc::new(Verifier { trust, is_required }),
            None => Arc::new(NoClientAuth),
        };
        let mut config = ServerConfig::builder_with_provider(protocols.provider.clone())
            .with_protocol_versions(&protocols.versions)
            .expect("each version has a suite")
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(identity.key.clone())));
        // A resumed session would outlive the expiry or revocation of the client's certificate.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        config.ignore_client_order = !properties.list("ssl.cipher.suites").is_empty();
        Arc::new(config)
    };
    let (strict, lenient) = (config(client_auth == ClientAuth::Required), config(false));
    let config = Configs { strict, lenient, client_auth, mapping };
    Ok(Loaded { config, identity: Some(identity), trust })
}

pub(super) fn client_auth(properties: &Properties) -> Result<ClientAuth, SettingError> {
    match properties.get(CLIENT_AUTH).unwrap_or("none").to_ascii_lowercase().as_str() {
        "none" => Ok(ClientAuth::None),
        "requested" => Ok(ClientAuth::Requested),
        "required" => Ok(ClientAuth::Required),
        other => {
            let fault = format!("{other:?} is not valid");
            Err(SettingError::new(CLIENT_AUTH, fault, "use none, requested or required"))
        }
    }
}

#[derive(Debug)]
struct Verifier {
    trust: Arc<Trust>,
    is_required: bool,
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.trust.hints
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust.verify(Peer::Client, leaf, intermediates)?;
        Ok(ClientCertVerified::assertion())
    }

    signature::verifier_methods!();
}
