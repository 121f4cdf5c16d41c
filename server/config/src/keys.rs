//! Loads the keys and login modules that a node's settings name, and words the errors.

use std::net::ToSocketAddrs;

use corelog_metadata::metadata::image::Address;
use corelog_security::endpoint::{
    ClientSecurity, EndpointSettings, ListenerSecurity, NodeSecurity,
};
use corelog_security::properties::SettingError;
use corelog_security::sasl::SaslServer;
use corelog_security::tls::TlsServer;

use crate::broker::Config;
use crate::load::Loaded;
use crate::notice::Notice;
use crate::problem::{Problem, Wrong};
use crate::security::{
    BROKER_MECHANISM, CLIENT_AUTH, CONTROLLER_MECHANISM, HTTP, ServiceListener, first_origin,
    review, services,
};
use crate::security_names as names;
use crate::services::Service;
use crate::value::{HIDDEN, Value};

/// Reads the files of all listeners and of the connections to other nodes. It adds warnings to
/// `loaded`.
///
/// # Errors
/// The first fault of each listener.
pub fn load(loaded: &mut Loaded) -> Result<NodeSecurity, Vec<Problem>> {
    let Loaded { config, notices, .. } = loaded;
    let (settings, mut problems) = (&config.security, Vec::new());
    let mut listener =
        |of: &EndpointSettings| or_problem(config, of, ListenerSecurity::load(of), &mut problems);
    let listeners: Vec<_> = settings.listeners.iter().map(&mut listener).collect();
    let controller_listeners = settings.controller_listeners.iter().map(&mut listener).collect();
    let http = match config.http_listener {
        Some(_) => listener(&settings.http),
        None => ListenerSecurity::default(),
    };
    let [to_brokers, to_controllers] = [&settings.to_brokers, &settings.to_controllers]
        .map(|of| or_problem(config, of, client(of), &mut problems));
    let services = settings.services.iter();
    let services = services
        .map(|of| or_problem(config, &of.endpoint, service(of, &listeners), &mut problems))
        .collect();
    notices.extend(exposures(config));
    notices.extend(settings.services.iter().filter_map(|of| without_login(config, of)));
    notices.extend(settings.services.iter().filter_map(|of| added_login(config, of)));
    match problems.is_empty() {
        true => Ok(NodeSecurity {
            listeners,
            controller_listeners,
            http,
            services,
            to_brokers,
            to_controllers,
        }),
        false => Err(problems),
    }
}

/// Loads what a service does not share with one of the broker's listeners.
fn service(
    of: &ServiceListener,
    listeners: &[ListenerSecurity],
) -> Result<ListenerSecurity, SettingError> {
    let EndpointSettings { listener: name, protocol, properties } = &of.endpoint;
    let shared = |name: &String| listeners.iter().find(|one| one.name == *name);
    let tls = match &of.tls_of {
        Some(name) => shared(name).and_then(|one| one.tls.clone()),
        None if protocol.uses_tls() => Some(TlsServer::new(properties)?.into()),
        None => None,
    };
    let sasl = match &of.sasl_of {
        Some(name) => shared(name).and_then(|one| one.sasl.clone()),
        None if protocol.uses_sasl() => Some(SaslServer::new(&of.endpoint)?.into()),
        None => None,
    };
    Ok(ListenerSecurity { name: name.clone(), protocol: *protocol, tls, sasl })
}

/// The warning for a service that refuses every request, since HTTP has no Kerberos here.
fn without_login(config: &Config, of: &ServiceListener) -> Option<Notice> {
    let (Service { title, address_setting: setting, .. }, endpoint) = (of.service, &of.endpoint);
    let is_closed = endpoint.protocol.uses_sasl() && !services::has_http_login(endpoint);
    let why = format!(
        "nobody can log in to the {title} with GSSAPI; add PLAIN, SCRAM or OAUTHBEARER to \
         {}sasl.enabled.mechanisms",
        names::prefix(&endpoint.listener)
    );
    is_closed.then(|| Notice::warning(config.settings().origin(setting), setting, why))
}

/// The warning for a service with `SSL` that asks for passwords, as the Kafka listeners do.
fn added_login(config: &Config, of: &ServiceListener) -> Option<Notice> {
    let Service { title, protocol_setting: setting, listener, .. } = of.service;
    let is_ssl = config.settings().text(setting).eq_ignore_ascii_case("SSL");
    let why = format!(
        "the {title} demands a login, as the Kafka listeners do; write SASL_SSL, or set \
         {}{CLIENT_AUTH} to `required` for certificates, or to `none` to let anybody in",
        names::prefix(listener)
    );
    (is_ssl && of.endpoint.protocol.uses_sasl())
        .then(|| Notice::warning(config.settings().origin(setting), setting, why))
}

/// Other nodes must be able to verify this node's certificate.
fn client(of: &EndpointSettings) -> Result<ClientSecurity, SettingError> {
    let client = ClientSecurity::load(of)?;
    client.tls.iter().try_for_each(|tls| tls.check_own_certificate())?;
    Ok(client)
}

fn or_problem<T: Default>(
    config: &Config,
    of: &EndpointSettings,
    loaded: Result<T, SettingError>,
    problems: &mut Vec<Problem>,
) -> T {
    loaded.unwrap_or_else(|error| {
        let problem = config.security_problem(of, error);
        if !problems.contains(&problem) {
            problems.push(problem);
        }
        T::default()
    })
}

/// Warnings of listeners that let anybody in, or that receive passwords without encryption.
fn exposures(config: &Config) -> Vec<Notice> {
    let security = &config.security;
    let controllers = config.controller.iter().flat_map(|own| &own.listeners);
    let binds = config.listeners.iter().chain(controllers).map(|one| one.bind.clone());
    let http = config.http_listener.map(|address| {
        let bind = Address { host: address.ip().to_string().into(), port: address.port() };
        ((&security.http, bind), "http.listener")
    });
    let all = security.listeners.iter().chain(&security.controller_listeners).zip(binds);
    let services = security.services.iter().filter(|of| !of.service.is_implied(config.settings()));
    let services =
        services.map(|of| ((&of.endpoint, of.address.clone()), of.service.address_setting));
    let warning = |((of, bind), setting): ((&EndpointSettings, Address), &str)| {
        let is_http = setting != "listeners";
        let (name, protocol) = (&of.listener, of.protocol);
        let client_auth = of.properties.get(CLIENT_AUTH).unwrap_or_default();
        let why = if protocol.uses_sasl() {
            let has_passwords = is_http || review::mechanisms(of).contains(&"PLAIN");
            (has_passwords && !protocol.uses_tls())
                .then(|| format!("{name} receives passwords without encryption; use SASL_SSL"))?
        } else if client_auth.eq_ignore_ascii_case("required") || is_loopback(&bind) {
            return None;
        } else {
            format!(
                "{name} on {bind} has no authentication, and other machines can connect; use \
                 SASL_SSL or require client certificates (docs/security.md)"
            )
        };
        Some(Notice::warning(config.settings().origin(setting), setting, why))
    };
    all.map(|one| (one, "listeners")).chain(http).chain(services).filter_map(warning).collect()
}

fn is_loopback(bind: &Address) -> bool {
    let found = (&*bind.host, bind.port).to_socket_addrs();
    found.is_ok_and(|mut all| all.all(|address| address.ip().to_canonical().is_loopback()))
}

impl Config {
    /// An error in the settings of `endpoint`, with the name and the place that the operator used.
    #[must_use]
    pub fn security_problem(&self, endpoint: &EndpointSettings, error: SettingError) -> Problem {
        let (settings, prefix) = (self.settings(), names::prefix(&endpoint.listener));
        let own = format!("{prefix}{}", error.setting);
        let is_of_mechanism = |name: &&str| {
            name.starts_with(&prefix) && name.ends_with(&format!(".{}", error.setting))
        };
        let written = || settings.written().map(|(name, _)| name);
        let of_mechanisms: Vec<&str> = written().filter(is_of_mechanism).collect();
        let name: &str = match of_mechanisms[..] {
            _ if written().any(|name| name == own) => &own,
            [only] => only,
            _ if names::row(&error.setting).is_some() => &error.setting,
            _ if error.setting != "sasl.mechanism" => &own,
            _ if *endpoint == self.security.to_brokers => BROKER_MECHANISM,
            _ => CONTROLLER_MECHANISM,
        };
        let mut fault = format!("{} (listener {})", error.fault, endpoint.listener);
        let mut remedy = error.remedy.clone();
        // A path or a URL from a config provider.
        if let Some(Value::Secret(value)) = settings.effective(name).map(|it| &it.value)
            && !names::is_secret(name)
            && !value.expose().is_empty()
        {
            [fault, remedy] = [fault, remedy].map(|text| text.replace(value.expose(), HIDDEN));
        }
        let protocol = match self.security.services.iter().find(|of| of.endpoint == *endpoint) {
            Some(of) => of.service.protocol_setting,
            None if endpoint.listener == HTTP => "http.security.protocol",
            None => "listeners",
        };
        let origin = first_origin(settings, &[name, protocol]);
        Problem { origin, wrong: Wrong::Security(SettingError::new(name, fault, remedy)) }
    }
}
