//! Finds security settings that contradict each other or have no effect.

use corelog_security::endpoint::EndpointSettings;
use corelog_security::nodes::NodePrincipals;
use corelog_security::principal::Principal;
use corelog_security::properties::SettingError;
use corelog_security::protocol::SecurityProtocol;
use corelog_security::sasl::OpenIdProvider;

use super::{BROKER_MECHANISM, CLIENT_AUTH, CONTROLLER_MECHANISM, HTTP, JAAS, first_origin, names};
use crate::notice::{Detail, Notice};
use crate::origin::Origin;
use crate::problem::{Problem, Wrong};
use crate::rows::security_settings::ACCESS;
use crate::services::{self, CONSOLE, OidcSettings, SERVICES};
use crate::setting::Effect;
use crate::settings::Settings;
use crate::{listener, roles};

const SUPER_USERS: &str = "super.users";
const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";
const OIDC_ISSUER: &str = "console.oidc.issuer";
const MAP: &str = "listener.security.protocol.map";

/// The listeners that this node opens or connects to.
pub(crate) fn in_use(s: &Settings) -> Vec<EndpointSettings> {
    let controllers = listener::controller_names(s);
    let own = listener::specs(s, "listeners").into_iter().map(|spec| spec.name);
    let own = own.filter(|name| roles::has(s, "broker") && !controllers.contains(name));
    let used = match roles::is_controller(s) {
        true => controllers.len(),
        false => usize::from(roles::is_in_cluster(s)),
    };
    let all = own.chain(controllers.iter().take(used).cloned());
    let services = super::services::listeners(s).into_iter().filter(|one| one.loads_settings());
    let others = [super::http(s)].into_iter().chain(services.map(|one| one.endpoint));
    all.map(|name| super::endpoint(s, &name)).chain(others).collect()
}

/// The names of the listeners that speak HTTP.
fn http_listeners<'a>() -> impl Iterator<Item = &'a str> {
    SERVICES.map(|service| -> &'a str { service.listener }).into_iter().chain([HTTP])
}

/// The mechanisms that a listener offers.
pub(crate) fn mechanisms(of: &EndpointSettings) -> Vec<&str> {
    match of.properties.get("sasl.enabled.mechanisms") {
        Some(_) => of.properties.list("sasl.enabled.mechanisms"),
        None => vec!["GSSAPI"],
    }
}

/// The mechanism of a client, if this node's listener of the same name does not offer it.
fn disabled_mechanism(client: &EndpointSettings) -> Option<&str> {
    client.properties.get("sasl.mechanism").filter(|it| !mechanisms(client).contains(it))
}

/// The faults that prevent a start.
pub(crate) fn faults(s: &Settings) -> Vec<Problem> {
    let mut faults = services::faults(s);
    let mut add = |blamed: &[&str], fault: String, remedy: String| {
        let wrong = Wrong::Security(SettingError::new(blamed[0], fault, remedy));
        faults.push(Problem { origin: first_origin(s, blamed), wrong });
    };
    let to_brokers = super::to_brokers(s);
    if let Some(mechanism) = disabled_mechanism(&to_brokers) {
        let fault = format!("listener {} does not offer {mechanism:?}", to_brokers.listener);
        let remedy = "name one of its sasl.enabled.mechanisms".to_owned();
        add(&[BROKER_MECHANISM, "sasl.enabled.mechanisms", "listeners"], fault, remedy);
    }
    let users = super::policy(s).map(|policy| policy.super_users).unwrap_or_default();
    if users.iter().any(|user| Principal::parse(user).is_none()) {
        let remedy = "write it as in User:admin;User:CN=broker1".to_owned();
        add(&[SUPER_USERS], "a principal has no type".to_owned(), remedy);
    }
    if let Some((fault, remedy)) = node_principals_fault(s) {
        add(&[super::NODE_PRINCIPALS], fault, remedy.to_owned());
    }
    if let Err(SettingError { setting, fault, remedy }) = check_oidc(s) {
        add(&[&setting, OIDC_ISSUER], fault, remedy);
    }
    let all = in_use(s);
    let map = s.text(MAP).to_ascii_uppercase();
    let maps_secured =
        s.origin(MAP) != Origin::Default && (map.contains(":SSL") || map.contains(":SASL"));
    let specs = listener::specs(s, "listeners");
    let is_kafkas = |one: &EndpointSettings| {
        http_listeners().all(|name| name != one.listener)
            || specs.iter().any(|spec| spec.name == one.listener)
    };
    let is_secured = maps_secured || all.iter().any(|one| is_kafkas(one) && !is_plain(one));
    let controllers = listener::controller_names(s);
    for name in all.iter().map(|one| &one.listener).filter(|name| controllers.contains(name)) {
        // The default of PLAINTEXT is only for nodes on which nothing is secured.
        let is_valid = listener::protocol(s, name)
            .map_or(!is_secured, |protocol| SecurityProtocol::parse(&protocol).is_some());
        if !is_valid {
            let fault = format!("the controllers' listener {name} has no security protocol");
            let remedy = format!("map {name} to PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL");
            add(&[MAP, "controller.listener.names", "listeners"], fault, remedy);
        }
    }
    faults
}

/// A node without a console ignores these settings, so that all nodes can share a file.
fn check_oidc(s: &Settings) -> Result<(), SettingError> {
    const CLIENT_ID: &str = "console.oidc.client.id";
    let console = super::services::listeners(s).into_iter().find(|one| one.service == CONSOLE);
    let Some(EndpointSettings { protocol, properties, .. }) = console.map(|it| it.endpoint) else {
        return Ok(());
    };
    match OidcSettings::of(s) {
        None if s.origin(CLIENT_ID) == Origin::Default => Ok(()),
        None => {
            Err(SettingError::new(CLIENT_ID, "there is no provider", "set console.oidc.issuer"))
        }
        Some(oidc) if oidc.client_id.is_empty() => {
            let remedy = "register the console at the provider, and set it to that client's id";
            Err(SettingError::new(CLIENT_ID, "console.oidc.issuer requires it", remedy))
        }
        Some(_) if !protocol.uses_sasl() => {
            let fault = format!("a console with the protocol {} has no login", protocol.name());
            let remedy = "set console.security.protocol to SASL_SSL, or to SASL_PLAINTEXT behind a \
                          proxy with TLS";
            Err(SettingError::new(OIDC_ISSUER, fault, remedy))
        }
        Some(oidc) => OpenIdProvider::check(&oidc.issuer, &properties.with_prefix("oauthbearer.")),
    }
}

fn node_principals_fault(s: &Settings) -> Option<(String, &'static str)> {
    let nodes = match NodePrincipals::parse(&s.exposed(super::NODE_PRINCIPALS)) {
        Ok(nodes) if nodes == NodePrincipals::default() => return None,
        Ok(nodes) => nodes,
        Err(position) => {
            let remedy = "write it as in 1=User:CN=a;2-4=User:b;*=User:CN=n{id}";
            return Some((format!("entry {position} is not IDS=User:NAME"), remedy));
        }
    };
    if !roles::has_authorizer(s) {
        return Some(("it needs an authorizer".to_owned(), "set authorizer.class.name"));
    }
    let own = i32::try_from(s.number("node.id")).ok().filter(|_| roles::is_in_cluster(s))?;
    let remedy = "list every broker and controller, on all nodes";
    (!nodes.admits(own)).then(|| (format!("it lacks this node's id {own}"), remedy))
}

fn is_plain(endpoint: &EndpointSettings) -> bool {
    endpoint.protocol == SecurityProtocol::Plaintext
}

/// Notices of settings without an effect, and of probable mistakes.
pub(crate) fn notices(s: &Settings) -> Vec<Notice> {
    let all = in_use(s);
    let of_setting = |(name, _)| without_effect(s, &all, name);
    let mut notices: Vec<Notice> = s.written().filter_map(of_setting).collect();
    let mut warn = |blamed: &[&str], why: &str| {
        notices.push(Notice::warning(first_origin(s, blamed), blamed[0], why.to_owned()));
    };
    if !["", "none"].contains(&s.exposed(CLIENT_AUTH).to_ascii_lowercase().as_str()) {
        let is_exempt = |one: &&EndpointSettings| {
            one.protocol == SecurityProtocol::SaslSsl && one.properties.get(CLIENT_AUTH).is_none()
        };
        for EndpointSettings { listener, .. } in all.iter().filter(is_exempt) {
            let own = names::prefix(listener) + CLIENT_AUTH;
            let why = format!("does not apply to the SASL_SSL listener {listener}; set `{own}`");
            warn(&[CLIENT_AUTH], &why);
        }
    }
    let to_controllers = super::to_controllers(s);
    if roles::is_controller(s) && disabled_mechanism(&to_controllers).is_some() {
        let why = "this controller does not offer it; name one of its sasl.enabled.mechanisms";
        warn(&[CONTROLLER_MECHANISM, "listeners"], why);
    }
    let Some(policy) = super::policy(s) else {
        let why = "has no effect, and every client may do everything; set authorizer.class.name";
        if !s.exposed(SUPER_USERS).is_empty() {
            warn(&[SUPER_USERS], why);
        }
        if s.origin(ALLOW_EVERYONE) != Origin::Default {
            warn(&[ALLOW_EVERYONE], why);
        }
        return notices;
    };
    let blamed = [SUPER_USERS, super::AUTHORIZER];
    if policy.super_users.iter().any(|user| user.replace(' ', "").contains(",User:")) {
        warn(&blamed, "a comma is part of a name; separate principals with semicolons");
    }
    let is_anonymous = is_plain(&to_controllers) && !policy.super_users.contains("User:ANONYMOUS");
    if policy.allows_without_acl {
        return notices;
    }
    if roles::is_in_cluster(s) && is_anonymous {
        let why = "nodes reach the controllers as User:ANONYMOUS, which is no super user; secure \
                   the controllers' listener and add the nodes' principals";
        warn(&blamed, why);
    } else if policy.super_users.is_empty() {
        let why = "is empty, so nobody may create the first ACL; add an administrator, and in a \
                   cluster the nodes' principals";
        warn(&blamed, why);
    }
    notices
}

/// The notice for a written setting of TLS or SASL that no listener reads.
fn without_effect(s: &Settings, all: &[EndpointSettings], name: &str) -> Option<Notice> {
    let row = names::find(name).filter(|row| ACCESS.iter().all(|it| it.name != row.name))?;
    let origin = s.origin(name);
    let is_of = |listener: &str| name.starts_with(&names::prefix(listener));
    let mut readers = all.iter().filter(|one| name == row.name || is_of(&one.listener));
    if readers.clone().any(|one| one.protocol.uses_sasl()) && row.name == JAAS {
        let is_bare = |one: &EndpointSettings| name == names::prefix(&one.listener) + JAAS;
        let why = "ignored, as by Kafka; put a listener and a mechanism before it, as in \
                   `listener.name.internal.plain.sasl.jaas.config`";
        let is_ignored = name == JAAS || readers.any(is_bare);
        return is_ignored.then(|| Notice::warning(origin, name, why.to_owned()));
    }
    if !readers.all(is_plain) || (name == row.name && row.effect != Effect::Full) {
        return None;
    }
    let mapped = s.text(MAP).split(',').filter_map(|pair| Some(pair.split_once(':')?.0.trim()));
    let controllers = listener::controller_names(s);
    let mut known = mapped.chain(controllers.iter().map(String::as_str)).chain(http_listeners());
    if name != row.name && !known.any(is_of) {
        let why = "ignored: no listener has this name; write it in lower case, and in a variable \
                   `_` as `__` and `-` as `___`";
        return Some(Notice::warning(origin, name, why.to_owned()));
    }
    let detail = match origin {
        Origin::File { .. } | Origin::Environment(_) => Detail::Name,
        _ => Detail::Whole,
    };
    let why = "ignored: it applies to no listener that uses TLS or SASL here".to_owned();
    Some(Notice { origin, name: name.to_owned(), why, detail })
}
