//! Every setting of Kafka, variable of its images and option of its JVM has a verdict.

use super::super::describe::{describe_broker, describe_cluster};
use super::super::image_variables::{self, Verdict};
use super::super::kafka_environment::JVM_VARIABLES;
use super::super::kafka_only::{self, Unsupported};
use super::super::setting::{Effect, Kind};
use super::super::{check, table};
use super::{accepted, loaded, map, refused, toml, value};

/// The name, the update mode and the verdict of each setting.
fn settings() -> impl Iterator<Item = [&'static str; 3]> {
    let lines = include_str!("files/verdicts.txt").lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| Vec::from_iter(line.split(' ')).try_into().expect(line))
}

fn verdict(name: &str) -> &'static str {
    match (table::find_broker(name).map(|row| row.effect), kafka_only::unsupported(name, "x")) {
        (Some(Effect::Full | Effect::Partly(_)), _) => "honoured",
        _ if kafka_only::REFUSED_VALUES.iter().any(|row| row.0 == name) => "guarded",
        (Some(_), _) | (_, Some(Unsupported::Ignored(_))) => "harmless",
        (_, Some(Unsupported::Refused(_))) => "refused",
        _ => "unknown",
    }
}

#[test]
fn every_setting_has_its_recorded_verdict() {
    let wrong = settings().filter(|[name, _, expected]| verdict(name) != *expected);
    let wrong = Vec::from_iter(wrong.map(|[name, ..]| (name, verdict(name))));
    let listed = Vec::from_iter(settings().map(|[name, ..]| name));
    let inert = table::broker().map(|row| row.name).filter(|name| verdict(name) != "honoured");
    let ignored = kafka_only::IGNORED.iter().flat_map(|group| group.names());
    let is_listed = |name: &&str| {
        listed.iter().any(|it| it == name || (name.ends_with('.') && it.starts_with(name)))
    };
    let missing = Vec::from_iter(inert.chain(ignored).filter(|name| !is_listed(name)));
    assert!(wrong.is_empty() && missing.is_empty(), "verdicts.txt: {wrong:?}, lacks {missing:?}");
}

#[test]
fn settings_without_an_effect_are_altered_as_in_kafka() {
    let (config, none) = (toml(""), map(&[]));
    for [name, mode, _] in settings().filter(|it| ["harmless", "guarded"].contains(&it[2])) {
        let mode = if name == "config.providers" { "static" } else { mode };
        let text = match table::find_dynamic(name) {
            Some(row) if row.default.is_some() => row.default_value().unwrap().to_string(),
            Some(row) if row.kind == Kind::Bool => "false".to_owned(),
            _ => "1000000".to_owned(),
        };
        assert_eq!(config.accepts_dynamic(name, &text), mode.contains('-'), "{name}");
        if !mode.contains('-') {
            continue;
        }
        let entry = map(&[(name, &text)]);
        let mut shown = describe_broker(&config.with_dynamic(&none, &entry).expect(name));
        shown.retain(|one| one.name == name);
        assert!(matches!(&shown[..], [one] if !one.read_only && one.source as i8 == 2), "{name}");
        let for_all = config.with_dynamic(&entry, &none).map(|it| describe_cluster(&it).len());
        assert_eq!(for_all.ok(), (mode == "cluster-wide").then_some(1), "{name}");
    }
    for (name, text, accepts) in [
        ("listener.name.a.sasl.kerberos.min.time.before.relogin", "1", true),
        ("listener.name.a.num.network.threads", "2", true),
        ("sasl.kerberos.min.time.before.relogin", "soon", false),
        ("remote.fetch.max.wait.ms", "0", false),
        ("log.cleaner.threads", "0", false),
    ] {
        assert_eq!(config.accepts_dynamic(name, text), accepts, "{name}");
    }
}

#[test]
fn only_the_values_that_would_be_missed_are_refused() {
    for (name, missed, harmless) in [
        ("zookeeper.metadata.migration.enable", "TRUE ", "false"),
        ("confluent.tier.enable", "true", "false"),
        ("confluent.log.placement.constraints", "{}", ""),
        ("enable.fips", "true", "false"),
        ("listener.name.ssl.ssl.provider", "SunPKCS11-HSM", "SunJSSE"),
    ] {
        let variable = format!("KAFKA_{}", name.to_uppercase().replace('.', "_"));
        let with = |text| loaded((None, &[(&variable, text)], &["listeners=SSL://:1"]));
        assert!(refused(with(missed)).contains("cannot be honoured"), "{name}");
        accepted(with(harmless));
    }
}

#[test]
fn every_variable_of_an_image_has_a_verdict() {
    let lines = include_str!("files/image-variables.txt").lines().filter(|it| !it.starts_with('#'));
    for variable in lines.flat_map(str::split_whitespace) {
        let verdict = image_variables::verdict(variable).map(|(verdict, _)| verdict);
        assert!(verdict.is_some() || JVM_VARIABLES.contains(&variable), "{variable}");
        if matches!(verdict, Some(Verdict::Refused | Verdict::Warned)) {
            let outcome = loaded((None, &[("KAFKA_NODE_ID", "1"), (variable, "x")], &[]));
            let said = check::report(&outcome);
            assert_eq!(outcome.is_ok(), verdict == Some(Verdict::Warned), "{said}");
            assert!(said.contains(variable), "{said}");
        }
    }
    accepted(loaded((None, &[("HOSTNAME_COMMAND", "hostname")], &[])));
}

#[test]
fn a_jvm_option_stops_the_nodes_that_would_miss_it() {
    // Whether it stops a node with PLAINTEXT, with TLS, and with Kerberos.
    for (options, expected) in [
        ("-Xmx1G -javaagent:/jmx.jar=1:a -Dzookeeper.sasl.client=false", [false; 3]),
        ("-Djavax.net.debug=all -Djava.security.egd=file:/dev/urandom", [false; 3]),
        ("-Djava.security.manager=allow -Djava.security.krb5.conf=/k", [false; 3]),
        ("-Dorg.apache.kafka.disallowed.login.modules=a.B", [false; 3]),
        ("-Djava.security.krb5.realm=hunter2", [false, false, true]),
        ("'-Djdk.tls.ofTheFuture=hunter2'", [false, true, false]),
        ("-Dorg.apache.kafka.ofTheFuture=hunter2", [false, true, true]),
        ("-Djava.security.manager", [false, true, true]),
        ("@/options", [false, true, true]),
        ("-Djdk.net.hosts.file=hunter2", [false; 3]),
    ] {
        let stops = ["PLAINTEXT://:1", "SSL://:1", "SASL_PLAINTEXT://:1"].map(|listeners| {
            let environment = [("KAFKA_LISTENERS", listeners), ("KAFKA_OPTS", options)];
            let outcome = loaded((None, &environment, &[]));
            assert!(!check::report(&outcome).contains("hunter2"), "{options}");
            outcome.is_err()
        });
        assert_eq!(stops, expected, "{options}");
    }
}

#[test]
fn every_variable_of_the_jvm_is_read() {
    let options = "-Djava.security.auth.login.config=/j -Djava.net.preferIPv4Stack=true";
    for variable in JVM_VARIABLES {
        let config =
            accepted(loaded((Some(("s.properties", "")), &[(variable, options)], &[]))).config;
        assert_eq!(value(&config, "java.security.auth.login.config").as_deref(), Some("/j"));
        assert!(!config.settings().allows_ipv6(), "{variable}");
    }
    let of_others = accepted(loaded((None, &[("JAVA_TOOL_OPTIONS", options)], &[])));
    assert_eq!(of_others.config, toml(""));
}
