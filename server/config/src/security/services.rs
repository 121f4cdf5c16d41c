//! The TLS and the users of the services' listeners. By default they are those of the most secure
//! Kafka listener. A service is more open than the Kafka listeners only by a setting of its own.

use std::net::IpAddr;

use corelog_metadata::metadata::image::Address;
use corelog_security::endpoint::EndpointSettings;
use corelog_security::protocol::SecurityProtocol::{self, Plaintext, SaslSsl, Ssl};

use super::{CLIENT_AUTH, JAAS, endpoint, names, resolve};
use crate::services::{SERVICES, Service};
use crate::settings::Settings;
use crate::{cluster, listener, roles};

const MECHANISMS: &str = "sasl.enabled.mechanisms";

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
    of.protocol.uses_sasl() && of.properties.list(MECHANISMS).iter().any(|name| *name != "GSSAPI")
}

fn of_service(s: &Settings, service: Service, address: Address) -> ServiceListener {
    let (all, prefix) = (models(s, &address), names::prefix(service.listener));
    let own = Vec::from_iter(s.written().filter_map(|(name, _)| name.strip_prefix(&prefix)));
    let secured = || all.iter().map(|one| &one.endpoint).filter(|one| one.protocol != Plaintext);
    let chosen = SecurityProtocol::parse(s.text(service.protocol_setting));
    let protocol = chosen.or(secured().next().map(|best| best.protocol)).unwrap_or_default();
    let mut endpoint = resolve(s, service.listener, protocol, protocol == Ssl);
    let sasl_model = secured().find(|one| one.protocol.uses_sasl());
    let tls_model = match chosen {
        None => secured().next(),
        Some(Ssl) => certificate_model(&all),
        Some(_) => sasl_model,
    };
    let tls_model = tls_model.filter(|one| protocol.uses_tls() && one.protocol.uses_tls());
    match (tls_model, chosen) {
        (Some(model), None) => inherit(&mut endpoint, model, &own, is_of_tls),
        (Some(model), Some(_)) => inherit_trust(&mut endpoint, model, &own),
        (None, _) => {}
    }
    let needs_login = secured().any(authenticates) && !all.iter().any(|one| one.admits_anybody);
    if chosen.is_some() && needs_login && !own.contains(&CLIENT_AUTH) {
        demand_login(&mut endpoint, tls_model);
    }
    let sasl_model = sasl_model.filter(|_| endpoint.protocol.uses_sasl());
    if let Some(model) = sasl_model {
        inherit_users(&mut endpoint, model, &own);
    }
    let tls_model = tls_model.filter(|_| chosen.is_none() && !own.iter().any(|it| is_of_tls(it)));
    let sasl_model = sasl_model.filter(|_| own.iter().all(|name| is_of_tls(name)));
    let [tls_of, sasl_of] = [tls_model, sasl_model].map(|model| Some(model?.listener.clone()));
    ServiceListener { service, address, endpoint, tls_of, sasl_of }
}

/// Copies the wanted settings that are not among the service's `own`, with or without a mechanism.
fn inherit(
    endpoint: &mut EndpointSettings,
    model: &EndpointSettings,
    own: &[&str],
    is_wanted: impl Fn(&str) -> bool,
) {
    for name in model.properties.names() {
        if is_wanted(name) && !own.iter().any(|written| name.ends_with(written)) {
            endpoint.properties.set(name, model.properties.get(name).unwrap_or_default());
        }
    }
}

/// A service that names its protocol keeps the key that it has without a model.
fn inherit_trust(endpoint: &mut EndpointSettings, model: &EndpointSettings, own: &[&str]) {
    let keys = ["ssl.keystore.location", "ssl.keystore.key"];
    let has_key = keys.iter().any(|name| endpoint.properties.text(name).is_some());
    let stores = ["ssl.truststore.location", "ssl.truststore.certificates"];
    let has_trust = stores.iter().any(|name| own.contains(name));
    // Versions and suites must fit each other.
    let handshake = ["ssl.protocol", "ssl.enabled.protocols", "ssl.cipher.suites"];
    let has_handshake = handshake.iter().any(|name| own.contains(name));
    inherit(endpoint, model, own, |name| match name {
        // The model's rules would give another authority's clients the names of the model's users.
        "ssl.principal.mapping.rules" => !has_trust,
        _ if handshake.contains(&name) => !has_handshake,
        _ if name.starts_with("ssl.key") => !has_key,
        _ if name.starts_with("ssl.truststore.") || name.starts_with("ssl.crl.") => !has_trust,
        _ => is_of_tls(name) && name != CLIENT_AUTH,
    });
}

/// One SASL setting of a service must not drop the others, such as the validation of tokens.
fn inherit_users(endpoint: &mut EndpointSettings, model: &EndpointSettings, own: &[&str]) {
    let has = |end: &str| own.iter().any(|name| name.ends_with(end));
    let has_mechanisms = has(JAAS) && endpoint.properties.text(MECHANISMS).is_some();
    inherit(endpoint, model, own, |name| match name {
        MECHANISMS => !has_mechanisms,
        _ if name.contains("sasl.oauthbearer.") => !has("jwks.endpoint.url"),
        _ => !is_of_tls(name),
    });
}

/// `SSL` asks for encryption, and does not say that anybody may come in.
fn demand_login(endpoint: &mut EndpointSettings, tls_model: Option<&EndpointSettings>) {
    let is_anonymous = endpoint.protocol == Ssl && !authenticates(endpoint);
    if tls_model.is_some_and(|model| has_client_auth(model, "required"))
        || (is_anonymous && has_client_auth(endpoint, "requested"))
    {
        endpoint.properties.set(CLIENT_AUTH, "required");
    } else if is_anonymous {
        endpoint.protocol = SaslSsl;
    }
}

fn is_of_tls(name: &str) -> bool {
    name.starts_with("ssl.")
}

fn has_client_auth(of: &EndpointSettings, value: &str) -> bool {
    let written = of.properties.get(CLIENT_AUTH).unwrap_or_default();
    of.protocol.uses_tls() && written.eq_ignore_ascii_case(value)
}

fn authenticates(of: &EndpointSettings) -> bool {
    of.protocol.uses_sasl() || has_client_auth(of, "required")
}

/// A Kafka listener of the broker, as a model for one service.
struct Model {
    endpoint: EndpointSettings,
    /// Whether it is the inter-broker listener, and clients have another.
    is_internal: bool,
    /// Whether every client that reaches the service gets in here without a login.
    admits_anybody: bool,
}

/// The listener whose client certificates a service with `SSL` accepts. The brokers' authority is
/// the last resort.
fn certificate_model(all: &[Model]) -> Option<&EndpointSettings> {
    let has_users = all.iter().any(|one| !one.is_internal && authenticates(&one.endpoint));
    let is_last_resort = !has_users && !all.iter().any(|one| one.admits_anybody);
    let usable = all.iter().filter(|one| !one.is_internal || is_last_resort);
    let with_tls = usable.map(|one| &one.endpoint).filter(|one| one.protocol.uses_tls());
    with_tls.min_by_key(|one| !has_client_auth(one, "required"))
}

/// The broker's listeners, the best model for a service on `address` first.
fn models(s: &Settings, address: &Address) -> Vec<Model> {
    let controllers = listener::controller_names(s);
    let mut specs = listener::specs(s, "listeners");
    specs.retain(|it| !controllers.contains(&it.name));
    let between_brokers = roles::is_in_cluster(s).then(|| cluster::inter_broker_listener(s));
    let mut ranked = Vec::from_iter(specs.iter().map(|spec| {
        let endpoint = endpoint(s, &spec.name);
        let (is_open, has_tls) = (!authenticates(&endpoint), endpoint.protocol.uses_tls());
        let is_unusable = endpoint.protocol.uses_sasl() && !has_http_login(&endpoint);
        let is_internal = specs.len() > 1 && Some(&spec.name) == between_brokers.as_ref();
        let is_narrower = !is_loopback(address) && is_loopback(&spec.address);
        let reaches_as_far = is_loopback(address)
            || ["", "0.0.0.0", "::", &*address.host].contains(&&*spec.address.host);
        let admits_anybody = is_open && reaches_as_far && !is_internal;
        let rank = (is_open, is_unusable, is_narrower, is_internal, !has_tls);
        (rank, Model { endpoint, is_internal, admits_anybody })
    }));
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, model)| model).collect()
}

fn is_loopback(Address { host, .. }: &Address) -> bool {
    &**host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}
