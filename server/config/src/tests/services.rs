//! The listeners of the registry, the proxy and the console.

use super::super::load::{Mode, Sources, load};
use super::super::security::{ServiceListener, check_arguments};
use super::super::services::{ConsoleSettings, SERVICES};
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
    const SSO: &str = "console.listener=:1\nconsole.oidc.client.id=c\n\
                       console.oidc.client.secret=pepper\nconsole.oidc.issuer=";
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
        ("console.oidc.issuer=idp.example", "a URL"),
        ("console.listener=:1\nconsole.oidc.client.id=c", "set console.oidc.issuer"),
        ("console.listener=:1\nconsole.oidc.issuer=https://a", "console.oidc.client.id"),
        (&format!("{SSO}https://a"), "PLAINTEXT has no login"),
        (&format!("console.security.protocol=SASL_PLAINTEXT\n{SSO}http://a"), "use https:"),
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

/// The protocol of `USERS`, that of the service, further settings, and what the service gets.
/// `U.` and `S.` are the prefixes of `USERS` and of the service.
const INHERITED: &str = "\
SSL|SSL|U.AUTH=required|SSL AUTH=required
SSL|SSL|U.AUTH=required AUTH=none|SSL AUTH=required
SSL|SSL|U.AUTH=none AUTH=required|SSL AUTH=required
SSL|SSL|U.AUTH=required S.AUTH=none|SSL AUTH=none
SSL|SSL||SSL AUTH=
SSL|PLAINTEXT|U.AUTH=required|PLAINTEXT AUTH=
SSL|SSL|U.AUTH=required listeners=USERS://a:1,OPEN://a:2|SSL AUTH=
SSL|SSL|U.AUTH=required listeners=USERS://a:1,OPEN://localhost:2|SSL AUTH=required
SSL|SSL|TRUST=/wide U.TRUST=/u U.ssl.crl.location=/c|SSL TRUST=/u ssl.crl.location=/c
SSL|SSL|U.TRUST=/u U.ssl.crl.location=/c S.TRUST=/s|SSL TRUST=/s ssl.crl.location=
SSL|SSL|U.ssl.principal.mapping.rules=RULE:a/b/|SSL ssl.principal.mapping.rules=RULE:a/b/
SSL|SSL|U.ssl.enabled.protocols=TLSv1.3|SSL ssl.enabled.protocols=TLSv1.3
SSL|SSL|U.ssl.principal.mapping.rules=RULE:a/b/ S.TRUST=/s|SSL ssl.principal.mapping.rules=
SSL|SSL|U.ssl.cipher.suites=SUITE S.ssl.enabled.protocols=TLSv1.3|SSL ssl.cipher.suites=
SSL|SSL|U.ssl.enabled.protocols=TLSv1.3 S.ssl.cipher.suites=SUITE|SSL ssl.enabled.protocols=
SSL|SSL|KEY=/k U.KEY=/u|SSL KEY=/k
SSL|SSL|U.KEY=/u|SSL KEY=/u
SSL|auto|U.AUTH=required U.TRUST=/u S.KEY=/s|SSL AUTH=required TRUST=/u KEY=/s
SASL_SSL|SASL_SSL|U.AUTH=required U.TRUST=/u|SASL_SSL AUTH=required TRUST=/u
SASL_SSL|SSL||SASL_SSL
SASL_PLAINTEXT|SSL|U.MECHS=SCRAM-SHA-512|SASL_SSL MECHS=SCRAM-SHA-512
SASL_SSL|SSL|AUTH=requested|SSL AUTH=required
SASL_SSL|SSL|S.AUTH=none|SSL AUTH=none
SASL_SSL|auto|U.AUDIENCE=u S.MECHS=OAUTHBEARER|SASL_SSL AUDIENCE=u MECHS=OAUTHBEARER
SASL_SSL|auto|U.MECHS=OAUTHBEARER U.AUDIENCE=u S.AUDIENCE=s|SASL_SSL AUDIENCE=s MECHS=OAUTHBEARER";

#[test]
fn only_its_own_setting_makes_a_service_more_open_than_the_listeners() {
    for service in SERVICES {
        let own = format!("listener.name.{}.", service.name);
        let short = [
            ("U.", "listener.name.users."),
            ("S.", own.as_str()),
            ("AUTH=", "ssl.client.auth="),
            ("TRUST=", "ssl.truststore.location="),
            ("SUITE", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"),
            ("KEY=", "ssl.keystore.location="),
            ("MECHS=", "sasl.enabled.mechanisms="),
            ("AUDIENCE=", "sasl.oauthbearer.expected.audience="),
        ];
        let table = short.iter().fold(INHERITED.to_owned(), |all, (a, b)| all.replace(a, b));
        for row in table.lines() {
            let cells = Vec::from_iter(row.split('|'));
            let [users, chosen, more, expected] = cells[..] else { panic!("{row}") };
            let (address, protocol) = (service.address_setting, service.protocol_setting);
            let file = format!(
                "listeners=USERS://a:1 listener.security.protocol.map=USERS:{users},OPEN:PLAINTEXT \
                 sasl.enabled.mechanisms=PLAIN {address}=a:9 {protocol}={chosen} {more}"
            );
            let config = properties(&file.replace(' ', "\n")).config;
            let (got, mut expected) = (&config.security.services[0].endpoint, expected.split(' '));
            assert_eq!(Some(got.protocol.name()), expected.next(), "{row}");
            for (name, value) in expected.map(|pair| pair.split_once('=').expect(row)) {
                assert_eq!(got.properties.get(name).unwrap_or_default(), value, "{row}");
            }
        }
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
