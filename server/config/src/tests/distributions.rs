//! `server.properties` as distributions, images and operators write it.

use std::fs;

use super::super::table;
use super::{loaded, properties, toml, value};

/// Strimzi's key comes from a provider that only Java has, so a file stands in for it.
fn file(name: &str) -> String {
    let text = fs::read_to_string(format!("src/tests/files/{name}.properties")).expect(name);
    text.replace("strimzisecrets:kafka/c-pool-2:c-pool-2.key", "strimzidir:src/tests/files:rack.id")
        .replace("${strimzienv:CERTS_STORE_PASSWORD}", "secret")
}

#[test]
fn each_line_has_an_effect_or_a_notice() {
    for (name, node, advertised, directory) in [
        ("apache", 1, "localhost:9092", "/tmp/kraft-combined-logs"),
        ("apache-image", 1, "localhost:9092 broker:19092", "/tmp/kraft-combined-logs"),
        ("confluent", 1, "broker:29092 localhost:9092", "/var/lib/kafka/data"),
        ("bitnami", 0, "kafka-0.headless:9092 kafka-0.headless:9094", "/bitnami/kafka/data"),
        (
            "strimzi",
            2,
            "c-pool-2.brokers:9091 c-pool-2.brokers:9092",
            "/var/lib/kafka/data-0/kafka-log2",
        ),
    ] {
        let text = file(name);
        let found = properties(&text);
        let told = found.config.listeners.iter().map(|one| one.advertised.to_string());
        assert_eq!(Vec::from_iter(told).join(" "), advertised);
        assert_eq!((found.config.node_id, found.config.data_dirs), (node, vec![directory.into()]));
        let lines = text.lines().filter(|line| line.starts_with(char::is_alphabetic));
        for (key, written) in lines.filter_map(|line| line.split_once('=')) {
            let is_noticed = found.notices.iter().any(|notice| notice.name == key);
            let provides = key == "config.providers" || written.ends_with("ConfigProvider");
            assert!(is_noticed || provides || table::find_key(key).is_some(), "{name}: {key}");
        }
    }
}

#[test]
fn variables_of_providers_are_filled_in_or_refused() {
    for (line, expected) in [
        ("broker.id=-1", "rack zone-a."),
        ("broker.rack=", "rack unset."),
        ("broker.rack=a${strimzienv:ZONE}-${strimzienv:ZONE}c", "rack ab-bc."),
        ("broker.rack=${strimzifile:src/tests/files/bitnami.properties:node.id}", "rack 0."),
        ("broker.rack=${strimzienv:OTHER}", "OTHER is not set; provide it"),
        ("broker.rack=${strimzidir:/nowhere:rack.id}", "No such file"),
        ("broker.rack=${strimzisecrets:a/b:c}", "SecretConfigProvider is not loaded"),
        ("broker.rack=${strimzidir:src:../Cargo.toml}", "is not set"),
        ("broker.rack=${vault:a}", "${vault:a} cannot be filled in: config.providers has no"),
    ] {
        let text = file("strimzi") + line;
        let found = match loaded((Some(("s.properties", &text)), &[("ZONE", "b")], &[])) {
            Ok(all) => {
                format!("rack {}.", value(&all.config, "broker.rack").unwrap_or("unset".into()))
            }
            Err(rejected) => rejected.to_string(),
        };
        assert!(found.contains(expected), "{line}: {found}");
    }
}

#[test]
fn host_names_of_connection_limits_are_looked_up() {
    let (name, text) = ("max.connections.per.ip.overrides", "[::2]:3, localhost:7,10.0.0.1:5");
    let typed = toml(&format!("{name:?} = {text:?}"));
    for config in [properties(&format!("{name}={text}")).config, typed] {
        for (address, most) in [("::2", 3), ("127.0.0.1", 7), ("10.0.0.1", 5)] {
            let address = address.parse().expect("an address");
            assert_eq!(config.connections.overrides.get(&address), Some(&most));
        }
    }
}
