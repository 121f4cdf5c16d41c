//! Secured `server.properties` files: Kafka's rules, secrets, and dynamic configs.

use std::fs;

use corelog_security::endpoint::EndpointSettings;
use corelog_security::tls::TlsServer;

use super::super::check;
use super::super::config_type::ConfigType;
use super::super::describe::describe_broker;
use super::super::keys;
use super::super::load::Loaded;
use super::super::origin::Source;
use super::super::security::{self, STANDARD_AUTHORIZER, client_properties};
use super::super::table;
use super::{Directory, accepted, loaded, map, properties, refused};

const SECRET: &str = "hunter2";
const SASL: &str = "listeners=SASL_SSL://127.0.0.1:1\nsasl.enabled.mechanisms=PLAIN\n";
const BROKER: &str = "process.roles=broker\nnode.id=4\ncontroller.quorum.voters=1@a:1\n";
const PROVIDER: &str = "config.providers=env,vault\n\
    config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
    config.providers.vault.class=a.Vault\n";

fn report(file: &str, environment: &[(&str, &str)]) -> String {
    check::report(&loaded((Some(("s.properties", file)), environment, &[])))
}

/// The name, the protocol, and the values of these settings.
fn shown(of: &EndpointSettings, names: &[&str]) -> String {
    let values = names.iter().map(|name| of.properties.get(name).unwrap_or("-"));
    format!("{} {} {}", of.listener, of.protocol, Vec::from_iter(values).join(" "))
}

#[test]
fn secured_files_of_distributions_give_each_listener_its_settings() {
    let table: [(&str, &[&str], &[&str]); 4] = [
        (
            "apache",
            &["ssl.client.auth", "ssl.keystore.password", "sasl.mechanism"],
            &[
                "SSL SSL required test1234 -",
                "SASL_SSL SASL_SSL - test1234 -",
                "CONTROLLER SSL required test1234 -",
                "SASL_SSL SASL_SSL - test1234 SCRAM-SHA-512",
                "CONTROLLER SSL required test1234 -",
            ],
        ),
        (
            "strimzi",
            &["ssl.keystore.password", "sasl.enabled.mechanisms"],
            &[
                "REPLICATION-9091 SSL hunter2 ",
                "TLS-9093 SASL_SSL hunter2 SCRAM-SHA-512",
                "REPLICATION-9091 SSL hunter2 ",
                "CONTROLPLANE-9090 SSL hunter2 ",
            ],
        ),
        (
            "bitnami",
            &["ssl.client.auth", "ssl.endpoint.identification.algorithm", "sasl.mechanism"],
            &[
                "CLIENT SASL_SSL none  -",
                "INTERNAL SASL_PLAINTEXT required  -",
                "CONTROLLER SASL_PLAINTEXT required  -",
                "INTERNAL SASL_PLAINTEXT required  PLAIN",
                "CONTROLLER SASL_PLAINTEXT required  PLAIN",
            ],
        ),
        (
            "confluent",
            &["sasl.enabled.mechanisms", "oauthbearer.connections.max.reauth.ms"],
            &[
                "BROKER SASL_SSL GSSAPI -",
                "CLIENTS SASL_SSL OAUTHBEARER 3600000",
                "BROKER SASL_SSL GSSAPI -",
                "CONTROLLER SSL GSSAPI -",
            ],
        ),
    ];
    for (name, settings, expected) in table {
        let path = format!("src/tests/files/{name}-secured.properties");
        let text = fs::read_to_string(&path).expect(name);
        let environment = [("CERTS_STORE_PASSWORD", SECRET)];
        let found = accepted(loaded((Some((&path, &text)), &environment, &[])));
        let all = &found.config.security;
        let endpoints = all.listeners.iter().chain(&all.controller_listeners);
        let endpoints = endpoints.chain([&all.to_brokers, &all.to_controllers]);
        assert_eq!(Vec::from_iter(endpoints.map(|one| shown(one, settings))), expected, "{name}");
        let policy = all.authorizer.as_ref().expect(name);
        assert_eq!(policy.super_users.len(), 2, "{name}");
        let said = Vec::from_iter(found.notices.iter().map(|notice| &notice.why));
        assert!(said.iter().all(|why| !why.contains("not a setting")), "{name}: {said:?}");
    }
}

#[test]
fn every_source_sets_a_listeners_own_settings() {
    let name = "listener.name.sasl_ssl.scram-sha-256.connections.max.reauth.ms";
    let variable = "LISTENER_NAME_SASL__SSL_SCRAM___SHA___256_CONNECTIONS_MAX_REAUTH_MS";
    let (kafka, corelog) = (format!("KAFKA_{variable}"), format!("CORELOG_{variable}"));
    let (line, toml) = (format!("{name}=2s"), format!("{name} = \"2s\""));
    let listeners = "listeners=SASL_SSL://:1";
    for outcome in [
        loaded((Some(("s.properties", &line)), &[], &[listeners])),
        loaded((Some(("c.toml", &toml)), &[], &[listeners])),
        loaded((None, &[(&kafka, "2s")], &[listeners])),
        loaded((None, &[(&corelog, "2s")], &[listeners])),
        loaded((None, &[], &[listeners, &line])),
    ] {
        let own = &accepted(outcome).config.security.listeners[0].properties;
        assert_eq!(own.get("scram-sha-256.connections.max.reauth.ms"), Some("2000"));
    }
    let options = "-Xmx1g -Djava.security.auth.login.config==/j -Djava.security.krb5.conf=file:/k";
    let found = accepted(loaded((None, &[("KAFKA_OPTS", options)], &[listeners])));
    let names = ["java.security.auth.login.config", "java.security.krb5.conf"];
    assert_eq!(shown(&found.config.security.listeners[0], &names), "SASL_SSL SASL_SSL /j /k");
}

#[test]
fn the_jvms_options_for_an_identity_provider_reach_the_listener() {
    for (property, name, value) in [
        ("https.proxyHost", "https.proxy.host", "p"),
        ("http.proxyPort", "http.proxy.port", "3128"),
        ("socksProxyHost", "socks.proxy.host", "s"),
        ("http.nonProxyHosts", "non.proxy.hosts", "*.a|b"),
        ("http.nonProxyHosts", "non.proxy.hosts", ""),
        ("org.apache.kafka.sasl.oauthbearer.allowed.urls", "allowed.urls", "file:/k,http://a/?b=c"),
    ] {
        let option = format!("-D{property}={value}");
        let outcome = loaded((None, &[("KAFKA_OPTS", &option)], &["listeners=SASL_SSL://:1"]));
        let own = &accepted(outcome).config.security.listeners[0].properties;
        assert_eq!(own.get(&format!("sasl.oauthbearer.{name}")), Some(value), "{option}");
    }
}

#[test]
fn the_jvms_truststore_options_set_the_default_truststore() {
    let options = "-Djavax.net.ssl.trustStore=/old '-Djavax.net.ssl.trustStore=/t' \
                   -Djavax.net.ssl.trustStorePassword==hunter2' -Djavax.net.ssl.trustStoreType=jks";
    let outcome = loaded((None, &[("KAFKA_OPTS", options)], &["listeners=SSL://:1"]));
    assert!(!format!("{outcome:?}{}", check::report(&outcome)).contains(SECRET));
    let names = [
        "ssl.default.truststore.location",
        "ssl.default.truststore.password",
        "ssl.default.truststore.type",
    ];
    let found = accepted(outcome);
    assert_eq!(shown(&found.config.security.listeners[0], &names), "SSL SSL /t =hunter2' jks");
}

#[test]
fn a_class_that_is_not_built_in_stops_a_secured_node() {
    let rows = table::broker().map(|row| row.name);
    let classes = rows.filter(|name| name.ends_with(".class") && security::is_static(name));
    let classes = Vec::from_iter(classes);
    assert_eq!(classes.len(), 8, "{classes:?}");
    let prefixes = ["", "listener.name.sasl_ssl.", "listener.name.sasl_ssl.plain."];
    let prefixed = classes.iter().flat_map(|name| prefixes.map(|prefix| format!("{prefix}{name}")));
    let config = properties(SASL).config;
    for name in prefixed.chain(["authorizer.class.name", "security.providers"].map(str::to_owned)) {
        let said =
            refused(loaded((Some(("s.properties", &format!("{SASL}{name}=a.B"))), &[], &[])));
        assert!(
            said.starts_with(&format!("s.properties:3: `{name}` cannot be honoured")),
            "{said}"
        );
        assert!(refused(loaded((None, &[], &[&format!("{name}=a.B")]))).contains("honoured"));
        assert!(!config.accepts_dynamic(&name, "a.B") && !table::is_for_java_brokers(&name));
    }
}

#[test]
fn mistakes_are_errors_or_warnings() {
    let acls = format!("authorizer.class.name={STANDARD_AUTHORIZER}\n");
    let secured_broker = format!("{BROKER}{SASL}security.inter.broker.protocol=SASL_SSL\n");
    let table = [
        (SASL, "super.users=User:a", "warning", "super.users: has no effect"),
        (SASL, "allow.everyone.if.no.acl.found=false", "warning", "set authorizer.class.name"),
        (SASL, "ssl.client.auth=required", "warning", "`listener.name.sasl_ssl.ssl.client.auth`"),
        (SASL, "sasl.jaas.config=x", "warning", "put a listener and a mechanism before it"),
        (SASL, "listener.name.sasl_ssl.sasl.jaas.config=x", "warning", "and a mechanism"),
        (SASL, "listener.name.SASL_SSL.ssl.protocol=x", "warning", "write it in lower case"),
        (
            SASL,
            "listener.name.a.ssl.client.auht=x",
            "warning",
            "`listener.name.a.ssl.client.auth`?",
        ),
        (SASL, "connections.max.reauth.ms=soon", "error", "connections.max.reauth.ms = soon"),
        ("", "node.principals=1=User:a", "error", "it needs an authorizer"),
        (&acls, "node.principals=1=User:a;2=b", "error", "entry 2 is not"),
        (&format!("{acls}{BROKER}"), "node.principals=1-3=User:a", "error", "this node's id 4"),
        (&acls, "super.users=admin", "error", "a principal has no type"),
        (&acls, "super.users=User:a,User:b", "warning", "separate principals with semicolons"),
        (&acls, "", "warning", "nobody may create the first ACL"),
        (&acls, "principal.builder.class=a.B", "error", "cannot be honoured"),
        (&acls, BROKER, "warning", "as User:ANONYMOUS, which is no super user"),
        (&secured_broker, "", "error", "listener SASL_SSL does not offer \"GSSAPI\""),
        (&secured_broker, "", "error", "the controllers' listener CONTROLLER has no security"),
        // No listener reads these.
        ("", "principal.builder.class=a.B", "warning", "cannot be honoured"),
        ("", "connections.max.reauth.ms=soon", "warning", "no secured listener needs it"),
        (PROVIDER, "ssl.key.password=${vault:a:b}", "warning", "a.Vault is not loaded"),
    ];
    for (base, line, kind, words) in table {
        let said = report(&format!("{base}{line}"), &[]);
        let is_it = |found: &str| found.starts_with(kind) && found.contains(words);
        assert!(said.lines().any(is_it), "{line}: {said}");
        assert_eq!(said.ends_with("\nok\n"), kind == "warning", "{line}: {said}");
    }
    let ignored = properties(&format!("{SASL}ssl.client.auth=required\nsasl.jaas.config=x"));
    let names = ["ssl.client.auth", "sasl.jaas.config"];
    assert_eq!(shown(&ignored.config.security.listeners[0], &names), "SASL_SSL SASL_SSL - -");
}

#[test]
fn secrets_are_in_no_report_description_or_debug_text() {
    let secrets = table::broker().filter(|row| row.secret).map(|row| row.name);
    let mut lines = Vec::from_iter(secrets.map(|name| format!("{name}={SECRET}")));
    assert_eq!(lines.len(), 13);
    lines.extend(
        [
            "listener.name.sasl_ssl.plain.sasl.jaas.config=a.B required password=hunter2;",
            "listener.name.other.ssl.key.password='hunter2 #",
            "sasl.jaas.config=a.B required\nuser_hunter2=\"x\"\nhunter2;",
            "ssl.keystore.key=-----BEGIN PRIVATE KEY-----\nMIIhunter2==\n-----END",
            "ssl.key.password-hunter2",
            "ssl.key.password=hunter2\\u12",
            "ssl.key.password=a${hunter2}b${hunter2:c}",
            "num.partitions=3\\\nssl.key.password=hunter2",
            "plugin.password=hunter2",
            "console.connect.clusters=a=http://u:hunter2@a",
            "console.oidc.client.secret=hunter2",
            "num.partitions=${env:SECRET}",
            "ssl.keystore.location=/${env:SECRET}",
            "super.users=User:${env:SECRET}",
        ]
        .map(str::to_owned),
    );
    for line in lines {
        let text = format!("{PROVIDER}{SASL}{line}");
        let outcome = loaded((Some(("s.properties", &text)), &[("SECRET", SECRET)], &[]));
        let mut said = format!("{outcome:?}{}{}", check::report(&outcome), check::json(&outcome));
        if let Ok(mut found) = outcome {
            said += &format!("{:?}", describe_broker(&found.config));
            said += &format!("{:?}", keys::load(&mut found).err());
        }
        assert!(!said.contains(SECRET), "{line}: {said}");
    }
    for flag in ["ssl.key.password:hunter2", "sasl.jaas.config hunter2 password=x"] {
        assert!(!refused(loaded((None, &[], &[flag]))).contains(SECRET), "{flag}");
    }
    let said = client_properties("a=b\npassword=hunter2\\u1").expect_err("malformed");
    assert!(said.starts_with("line 2: ") && !said.contains(SECRET), "{said}");
}

#[test]
fn a_listeners_stores_are_dynamic_for_one_broker_and_nothing_else_is() {
    let own = "listener.name.sasl_ssl.ssl.key.password";
    let config = properties(&format!("{SASL}ssl.key.password=a\n{own}=b")).config;
    let (none, new) = (map(&[]), map(&[(own, SECRET)]));
    let changed = config.with_dynamic(&none, &new).expect("dynamic");
    assert_eq!(changed.security.listeners[0].properties.get("ssl.key.password"), Some(SECRET));
    assert_eq!(changed.restore_dynamic(&none, &none).0.security, config.security);
    let entry = describe_broker(&changed).into_iter().find(|one| one.name == own).expect(own);
    assert_eq!((entry.value, entry.sensitive), (None, true));
    assert_eq!((entry.config_type, entry.source), (ConfigType::Password, Source::DynamicBroker));
    let synonyms = Vec::from_iter(entry.synonyms.iter().map(|one| (&*one.name, one.value.clone())));
    assert_eq!(synonyms, [(own, None), (own, None), ("ssl.key.password", None)]);
    let said = config.with_dynamic(&new, &none).expect_err("per broker")[0].to_string();
    assert!(said.contains("cannot be set for all brokers"), "{said}");
    for (name, words) in [
        ("ssl.key.password", "listener.name.LISTENER.ssl.key.password"),
        ("listener.name.other.ssl.key.password", "no TLS listener of this broker"),
        ("listener.name.sasl_ssl.ssl.client.auth", "cannot be changed while the broker runs"),
        ("listener.name.sasl_ssl.plain.sasl.jaas.config", "cannot be changed while"),
        ("super.users", "cannot be changed while"),
    ] {
        let problems = config.with_dynamic(&none, &map(&[(name, SECRET)])).expect_err(name);
        let said = problems[0].to_string();
        assert!(said.contains(words) && !said.contains(SECRET), "{said}");
    }
}

#[test]
fn cve_2024_31141_config_providers_do_not_apply_to_a_clients_values() {
    let directory = Directory::new("providers");
    let path = directory.write("secrets", &format!("key={SECRET}\n"));
    let package = "org.apache.kafka.common.config.provider";
    let file = format!(
        "{SASL}config.providers=env,file,dir\n\
         config.providers.env.class={package}.EnvVarConfigProvider\n\
         config.providers.file.class={package}.FileConfigProvider\n\
         config.providers.dir.class={package}.DirectoryConfigProvider\n"
    );
    let start = |text: &str| {
        accepted(loaded((Some(("s.properties", text)), &[("KEY", SECRET)], &[]))).config
    };
    let (config, none) = (start(&file), map(&[]));
    let password = "listener.name.sasl_ssl.ssl.key.password";
    let location = "listener.name.sasl_ssl.ssl.keystore.location";
    let of_directory = format!("${{dir:{}:secrets}}", directory.0);
    for variable in ["${env:KEY}".to_owned(), format!("${{file:{path}:key}}"), of_directory] {
        // In the operator's own file the variable is filled in.
        let own = start(&format!("{file}{password}={variable}"));
        let filled = own.security.listeners[0].properties.get("ssl.key.password");
        assert!(filled.is_some_and(|text| text.contains(SECRET)), "{variable}");
        let sent = map(&[(password, variable.as_str())]);
        let altered = config.with_dynamic(&none, &sent).expect("any text is a password");
        for changed in [altered, config.restore_dynamic(&none, &sent).0] {
            let kept = changed.security.listeners[0].properties.get("ssl.key.password");
            assert_eq!(kept, Some(variable.as_str()));
        }
        for name in ["log.retention.ms", "config.providers", "config.providers.own.class"] {
            let sent = map(&[(name, variable.as_str())]);
            let problems = config.with_dynamic(&none, &sent).expect_err(name);
            assert!(!format!("{problems:?}").contains(SECRET), "{name}: {problems:?}");
        }
    }
    // A store is the one kind of file that a client can name, and no error quotes it.
    let changed = config.with_dynamic(&none, &map(&[(location, path.as_str())])).expect("a path");
    let error = TlsServer::new(&changed.security.listeners[0].properties).expect_err("no store");
    assert!(error.fault.contains("is neither PEM") && !error.to_string().contains(SECRET));
}

/// The names of the listeners that open, and the notices; or the errors.
fn opened(mut found: Loaded) -> String {
    match keys::load(&mut found) {
        Ok(node) => {
            assert_eq!(node.listeners.len(), found.config.listeners.len());
            let names = Vec::from_iter(node.listeners.iter().map(|one| one.name.as_str()));
            format!("[{}] {}", names.join(" "), check::report(&Ok(found)))
        }
        Err(problems) => problems[0].to_string(),
    }
}

#[test]
fn keys_are_loaded_and_open_listeners_are_warned_of() {
    let two = "listeners=IN://127.0.0.1:0,PLAINTEXT://127.0.0.1:0\ninter.broker.listener.name=IN\n\
               listener.security.protocol.map=IN:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT\n";
    let scram = "sasl.enabled.mechanisms=SCRAM-SHA-256\n";
    let plain = "listeners=SASL_PLAINTEXT://127.0.0.1:1\nsasl.enabled.mechanisms=PLAIN\n\
                 listener.name.sasl_plaintext.plain.sasl.jaas.config=\
                 org.apache.kafka.common.security.plain.PlainLoginModule required user_a=\"b\";";
    let missing = "listeners=SSL://:1\nssl.keystore.location=/a\n\
                   listener.name.ssl.ssl.keystore.location=/nowhere/b";
    let acls =
        format!("{two}sasl.enabled.mechanisms=X\nauthorizer.class.name={STANDARD_AUTHORIZER}");
    let table: [(&str, &[&str]); 7] = [
        (&format!("{two}{scram}"), &["[IN PLAINTEXT]"]),
        (&format!("{two}sasl.enabled.mechanisms=X"), &["mechanisms: ", "(listener IN); "]),
        (&acls, &["server.properties:4: sasl.enabled.mechanisms: ", "(listener IN); "]),
        (missing, &["server.properties:3: listener.name.ssl.ssl.keystore.location: ", "/nowhere"]),
        ("listeners=:1", &["warning: server.properties:1: listeners: PLAINTEXT on :1 has no auth"]),
        ("http.listener=0.0.0.0:1", &["warning: server.properties:1: http.listener: HTTP on"]),
        (plain, &["SASL_PLAINTEXT receives passwords without encryption"]),
    ];
    for (text, expected) in table {
        let said = opened(properties(text));
        assert!(expected.iter().all(|words| said.contains(words)), "{text}: {said}");
    }
    assert_eq!(opened(properties("")), "[PLAINTEXT] ok\n");
    let class = format!("{two}{scram}sasl.login.class=a.B");
    assert!(refused(loaded((Some(("s.properties", &class)), &[], &[]))).contains("honoured"));
}

#[test]
fn the_file_and_the_variables_share_their_providers() {
    let class = "org.apache.kafka.common.config.provider.EnvVarConfigProvider";
    let declared = [("KAFKA_CONFIG_PROVIDERS", "env"), ("KAFKA_CONFIG_PROVIDERS_ENV_CLASS", class)];
    let used = [("KAFKA_DELEGATION_TOKEN_SECRET_KEY", "${env:KEY}")];
    let cases: [(&str, &[(&str, &str)]); 2] =
        [(PROVIDER, &used), ("delegation.token.secret.key=${env:KEY}", &declared)];
    for (lines, variables) in cases {
        let file = format!("{SASL}{lines}");
        let environment = [variables, &[("KEY", SECRET)][..]].concat();
        let found = accepted(loaded((Some(("s.properties", file.as_str())), &environment, &[])));
        let tokens = found.config.security.tokens.as_ref().expect("a key is set");
        assert_eq!(tokens.secret_key.expose(), SECRET, "{lines}");
    }
}

#[test]
fn a_misspelt_security_setting_in_toml_is_refused_with_its_spelling() {
    let why = refused(loaded((Some(("c.toml", "ssl.keystore.pasword = 'a'")), &[], &[])));
    assert!(why.contains("did you mean `ssl.keystore.password`?"), "{why}");
    let why = refused(loaded((Some(("c.toml", "zookeeper.ssl.protocol = 'a'")), &[], &[])));
    assert!(!why.contains("did you mean"), "{why}");
}

#[test]
fn a_misspelt_controller_listener_in_a_secured_map_is_refused() {
    let file = "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@a:1\n\
        listeners=CONTROLLER://a:1\ncontroller.listener.names=CONTROLLER\n\
        listener.security.protocol.map=CONTROLER:SSL\n";
    let why = refused(loaded((Some(("s.properties", file)), &[], &[])));
    assert!(why.contains("CONTROLLER has no security protocol"), "{why}");
}
