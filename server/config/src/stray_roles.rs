//! Recognises a TLS node that has kept `KAFKA_CFG_PROCESS_ROLES` from Bitnami's image. Release
//! 0.2.0 ignored the variable, which now brings defaults that need the image's truststore.

use std::path::Path;

use super::bitnami;
use super::broker::Config;
use super::listener::optional_listener;
use super::origin::Origin;
use super::problem::{Problem, Wrong};
use super::roles::ROLES;
use super::security::{CLIENT_AUTH, first_origin};
use super::settings::Settings;

/// The name of the waiver.
pub(super) const NAME: &str = "bitnami.tls.defaults";

/// The problem whose waiver turns the defaults off.
pub(super) fn problem() -> Problem {
    let fault = "no truststore is mounted, so clients need no certificate".to_owned();
    let remedy = "remove this variable, or set ssl.truststore.location to require certificates";
    let origin = Origin::Environment("KAFKA_CFG_PROCESS_ROLES".to_owned());
    Problem { origin, wrong: Wrong::Unusable { fault, remedy } }
}

/// Whether the node has its own listeners and key, and only the defaults ask for client
/// certificates and for a truststore, which is missing.
pub(super) fn lacks_only_truststore(settings: &Settings) -> bool {
    let implied = first_origin(settings, &["listeners", ROLES]);
    let own = || settings.written().filter(|(_, assigned)| assigned.origin != implied);
    let has_key = own().any(|(name, assigned)| {
        (name.ends_with("ssl.keystore.location") || name.ends_with("ssl.keystore.key"))
            && !bitnami::is_origin(&assigned.origin)
    });
    let verifies_clients = own().any(|(name, assigned)| {
        name.contains("ssl.truststore.")
            || (name.ends_with(CLIENT_AUTH)
                && !assigned.value.expose().eq_ignore_ascii_case("none"))
    });
    let truststore = settings.exposed("ssl.truststore.location");
    bitnami::is_origin(&settings.origin(ROLES))
        && !bitnami::is_origin(&implied)
        && has_key
        && !verifies_clients
        && truststore.ends_with("kafka.truststore.jks")
        && matches!(Path::new(&truststore).try_exists(), Ok(false))
}

/// Whether the start fails without a truststore. Any other node may have run with the defaults.
pub(super) fn needs_truststore(config: &Config) -> bool {
    let (security, optional) = (&config.security, optional_listener(config.settings()));
    let serves_tls = security
        .listeners
        .iter()
        .any(|one| one.protocol.uses_tls() && optional.as_ref() != Some(&one.listener));
    serves_tls
        || security.to_brokers.protocol.uses_tls()
        || security.to_controllers.protocol.uses_tls()
}
