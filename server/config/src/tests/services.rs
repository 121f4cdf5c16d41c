//! The listeners of the registry, the proxy and the console.

use super::super::load::{Mode, Sources, load};
use super::super::security::{ServiceListener, check_arguments};
use super::super::services::ConsoleSettings;
use super::super::{check, keys};
use super::{accepted, loaded, properties, refused, sources};

const CONTROLLER: &str = "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@a:1\n\
                          listeners=CONTROLLER://a:1\ncontroller.listener.names=CONTROLLER\n";

#[test]
fn services_are_off_unless_they_are_set_or_implied() {
    for (mode, file, expected) in [
        (Mode::Production, "", ""),
        (Mode::Production, "rest.listener=:0", "rest :0"),
        (Mode::Production, "schema.registry.listener=[::1]:1", "registry [::1]:1"),
        (Mode::Dev, "", "registry 127.0.0.1:8081?,rest 127.0.0.1:8082?,console 127.0.0.1:8080?"),
        (
            Mode::Dev,
            "schema.registry.listener=off\nrest.listener=a.b:8082",
            "rest a.b:8082,console 127.0.0.1:8080?",
        ),
        (Mode::Production, "console.listener=a:1", "console a:1"),
        (Mode::Production, "rest.listener=a:1\nservices.ports.optional=true", "rest a:1?"),
        (Mode::Dev, CONTROLLER, ""),
    ] {
        let written = sources((Some(("s.properties", file)), &[], &[]));
        let config = accepted(load(&Sources { mode, ..written })).config;
        let shown = |ServiceListener { service, address, .. }: &ServiceListener| {
            let mark = if service.is_optional(config.settings()) { "?" } else { "" };
            format!("{} {address}{mark}", service.name)
        };
        assert_eq!(Vec::from_iter(config.security.services.iter().map(shown)).join(","), expected);
    }
}

#[test]
fn unusable_settings_are_refused() {
    for (file, expected) in [
        ("rest.listener=8082", "HOST:PORT"),
        ("rest.listener=http://a:8082", "HOST:PORT"),
        ("schema.registry.listener=a:65536", "HOST:PORT"),
        ("rest.security.protocol=TLS", "SASL_SSL"),
        ("rest.advertised.url=a:8082", "a URL"),
        ("rest.advertised.url=http://a/?b", "a URL"),
        ("services.allowed.origins=https://a/", "without a path"),
        ("services.allowed.hosts=a:8081", "without a port"),
        ("console.session.idle.ms=0", "1s"),
        ("console.connect.clusters=http://u:pepper@a", "NAME=URL"),
        ("console.connect.clusters=a=u:pepper@a:8083", "NAME=URL"),
        ("console.connect.clusters=a=http://u:pepper/@a", "NAME=URL"),
        ("console.connect.clusters=a=http://a,a=http://b", "each name once"),
        ("services.memory.bytes=1MiB", "256"),
        (&format!("{CONTROLLER}rest.listener=:1"), "the REST proxy needs a broker"),
    ] {
        let why = refused(loaded((Some(("s.properties", file)), &[], &[])));
        assert!(why.contains(expected) && !why.contains("pepper"), "{file}: {why}");
    }
}

#[test]
fn connect_clusters_are_parsed_and_their_passwords_are_secret() {
    for (text, expected, may_be_an_argument) in [
        ("", "", true),
        ("a=http://a:1", "a http://a:1", true),
        (
            "a=http://a|https://u:p%2C=@b/c, b = http://c",
            "a http://a,https://u:p%2C=@b/c;b http://c",
            false,
        ),
    ] {
        let pair = format!("console.connect.clusters={text}");
        let settings = ConsoleSettings::of(properties(&pair).config.settings());
        let each = settings
            .connect_clusters
            .iter()
            .map(|(name, urls)| format!("{name} {}", urls.expose()));
        assert_eq!(Vec::from_iter(each).join(";"), expected);
        assert_eq!(check_arguments(&[pair]).is_ok(), may_be_an_argument, "{text}");
    }
}

#[test]
fn a_service_is_as_secure_as_the_most_secure_listener() {
    let listeners = |protocols: &str| {
        let each = protocols.split(' ').zip(1..).map(|(one, port)| format!("{one}://a:{port}"));
        let all = Vec::from_iter(each).join(",");
        format!("rest.listener=a:9\nlisteners={all}\nsasl.enabled.mechanisms=PLAIN\n")
    };
    let required = "ssl.client.auth=required";
    let kerberos = "listener.name.sasl_ssl.sasl.enabled.mechanisms=GSSAPI";
    let local = "listeners=SASL_SSL://localhost:1,SASL_PLAINTEXT://a:2";
    let own_key = "listener.name.ssl.ssl.client.auth=required\n\
                   listener.name.rest.ssl.keystore.location=/k";
    // The protocol, the listeners whose keys and users are shared, and `ssl.client.auth`.
    for (protocols, more, expected) in [
        ("PLAINTEXT", "", "PLAINTEXT - - -"),
        ("PLAINTEXT SASL_PLAINTEXT", "", "SASL_PLAINTEXT - SASL_PLAINTEXT -"),
        ("SSL SASL_PLAINTEXT", "", "SASL_PLAINTEXT - SASL_PLAINTEXT -"),
        ("SASL_PLAINTEXT SSL", required, "SSL SSL - required"),
        ("SASL_PLAINTEXT SASL_SSL", "", "SASL_SSL SASL_SSL SASL_SSL -"),
        ("SASL_SSL SASL_PLAINTEXT", kerberos, "SASL_PLAINTEXT - SASL_PLAINTEXT -"),
        ("SSL", local, "SASL_PLAINTEXT - SASL_PLAINTEXT -"),
        ("SSL", own_key, "SSL - - required"),
        ("SASL_SSL", "rest.security.protocol=PLAINTEXT", "PLAINTEXT - - -"),
        ("SASL_PLAINTEXT", "rest.security.protocol=SASL_SSL", "SASL_SSL - SASL_PLAINTEXT -"),
        ("SASL_SSL", "listener.name.rest.sasl.enabled.mechanisms=PLAIN", "SASL_SSL SASL_SSL - -"),
    ] {
        let config = properties(&(listeners(protocols) + more)).config;
        let ServiceListener { endpoint, tls_of, sasl_of, .. } = &config.security.services[0];
        let client_auth = endpoint.properties.get("ssl.client.auth");
        let parts =
            [tls_of.as_deref(), sasl_of.as_deref(), client_auth].map(|it| it.unwrap_or("-"));
        assert_eq!(format!("{} {}", endpoint.protocol, parts.join(" ")), expected, "{protocols}");
    }
}

#[test]
fn the_variable_of_confluents_proxy_opens_nothing() {
    let file = "listeners=SASL_PLAINTEXT://a:1\nsasl.enabled.mechanisms=PLAIN\nrest.listener=a:2";
    let variables = [("KAFKA_REST_SECURITY_PROTOCOL", "PLAINTEXT")];
    let config = accepted(loaded((Some(("s.properties", file)), &variables, &[]))).config;
    assert!(config.security.services[0].endpoint.protocol.uses_sasl());
}

#[test]
fn open_and_misconfigured_listeners_are_reported() {
    for (file, expected) in [
        ("rest.listener=0.0.0.0:1", "rest.listener: REST on 0.0.0.0:1 has no authentication"),
        ("rest.listener=:1\nrest.security.protocol=SSL", "needs a key (listener REST)"),
        ("rest.listener=:1\nlistener.name.rest.ssl.client.auth=required", "applies to no listener"),
    ] {
        let mut loaded = properties(file);
        let said = match keys::load(&mut loaded) {
            Ok(_) => check::report(&Ok(loaded)),
            Err(problems) => problems[0].to_string(),
        };
        assert!(said.contains(expected), "{file}: {said}");
    }
}
