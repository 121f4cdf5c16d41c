//! The TLS and the users of the services' listeners. By default they are those of the most secure
//! Kafka listener, so a service is never more open than the broker's other listeners.

use std::net::IpAddr;

use corelog_core::metadata::image::Address;
use corelog_security::endpoint::EndpointSettings;
use corelog_security::protocol::SecurityProtocol;

use super::{CLIENT_AUTH, endpoint, names, resolve};
use crate::services::{SERVICES, Service};
use crate::settings::Settings;
use crate::{cluster, listener, roles};

/// The listener of a service that is on.
#[derive(Clone, Debug, PartialEq)]
pub struct ServiceListener {
    /// The service.
    pub service: Service,
    /// Where it listens.
    pub address: Address,
    /// Its protocol and settings, with those that it shares.
    pub endpoint: EndpointSettings,
    /// The Kafka listener whose loaded keys it shares.
    pub tls_of: Option<String>,
    /// The Kafka listener whose loaded users it shares.
    pub sasl_of: Option<String>,
}

impl ServiceListener {
    /// Whether the listener reads any setting of TLS or SASL itself.
    pub(crate) fn loads_settings(&self) -> bool {
        let protocol = self.endpoint.protocol;
        (protocol.uses_tls() && self.tls_of.is_none())
            || (protocol.uses_sasl() && self.sasl_of.is_none())
    }
}

/// The listeners of the services that are on.
pub(crate) fn listeners(s: &Settings) -> Vec<ServiceListener> {
    let on = SERVICES.into_iter().filter_map(|service| Some((service, service.address(s)?)));
    on.map(|(service, address)| of_service(s, service, address)).collect()
}

/// Whether HTTP's `Authorization` header can carry a login of one of the listener's mechanisms.
pub(crate) fn has_http_login(of: &EndpointSettings) -> bool {
    of.protocol.uses_sasl()
        && of.properties.list("sasl.enabled.mechanisms").iter().any(|name| *name != "GSSAPI")
}

fn of_service(s: &Settings, service: Service, address: Address) -> ServiceListener {
    let (secured, prefix) = (secured_listeners(s, &address), names::prefix(service.listener));
    let chosen = SecurityProtocol::parse(s.text(service.protocol_setting));
    let protocol = chosen.or(secured.first().map(|best| best.protocol)).unwrap_or_default();
    let own = || s.written().filter_map(|(name, value)| Some((name.strip_prefix(&prefix)?, value)));
    let is_of_tls = |name: &str| name.starts_with("ssl.");
    let tls_model = secured.first().filter(|_| protocol.uses_tls() && chosen.is_none());
    let sasl_model = secured.iter().find(|one| one.protocol.uses_sasl());
    let sasl_model =
        sasl_model.filter(|_| protocol.uses_sasl() && own().all(|(name, _)| is_of_tls(name)));
    let mut endpoint = resolve(s, service.listener, protocol, protocol == SecurityProtocol::Ssl);
    for (model, is_tls) in [(tls_model, true), (sasl_model, false)] {
        let Some(EndpointSettings { properties, .. }) = model else { continue };
        let is_inherited =
            |name: &&str| is_of_tls(name) == is_tls && own().all(|(written, _)| written != *name);
        for name in properties.names().filter(is_inherited) {
            endpoint.properties.set(name, properties.get(name).unwrap_or_default());
        }
    }
    let tls_model = tls_model.filter(|_| !own().any(|(name, _)| is_of_tls(name)));
    let [tls_of, sasl_of] = [tls_model, sasl_model].map(|model| Some(model?.listener.clone()));
    ServiceListener { service, address, endpoint, tls_of, sasl_of }
}

/// The broker's listeners with TLS or SASL, the best model for a service on `address` first.
fn secured_listeners(s: &Settings, address: &Address) -> Vec<EndpointSettings> {
    let (controllers, optional) = (listener::controller_names(s), listener::optional_listener(s));
    let specs = listener::specs(s, "listeners");
    let all = specs.iter().map(|spec| spec.name.clone());
    let own = all.filter(|name| !controllers.contains(name) && Some(name) != optional.as_ref());
    let mut secured = Vec::from_iter(own.map(|name| endpoint(s, &name)));
    secured.retain(|one| one.protocol != SecurityProtocol::Plaintext);
    let between_brokers = roles::is_in_cluster(s).then(|| cluster::inter_broker_listener(s));
    secured.sort_by_key(|one| {
        let client_auth = one.properties.get(CLIENT_AUTH).unwrap_or_default();
        let authenticates =
            one.protocol.uses_sasl() || client_auth.eq_ignore_ascii_case("required");
        let is_unusable = one.protocol.uses_sasl() && !has_http_login(one);
        let is_internal = Some(&one.listener) == between_brokers.as_ref();
        let is_narrower = !is_loopback(address)
            && specs.iter().any(|spec| spec.name == one.listener && is_loopback(&spec.address));
        (!authenticates, is_unusable, is_narrower, is_internal, !one.protocol.uses_tls())
    });
    secured
}

fn is_loopback(Address { host, .. }: &Address) -> bool {
    &**host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}
