//! The brokers that a client's file names.

use clap::Command;
use corelog_security::properties::Properties;

/// Kafka's name, and librdkafka's other one.
const NAMES: [&str; 2] = ["bootstrap.servers", "metadata.broker.list"];

/// The list as `--bootstrap` takes it. Java allows a protocol before an address, and librdkafka a
/// host without a port.
pub(crate) fn servers(properties: &Properties) -> Option<String> {
    let list = NAMES.iter().find_map(|name| properties.text(name))?;
    let entries = list.split(',').flat_map(str::split_whitespace).map(|entry| {
        let address = entry.split_once("://").map_or(entry, |(_, address)| address);
        let has_port = address.contains(':') && !address.ends_with(']');
        if has_port { address.to_owned() } else { format!("{address}:9092") }
    });
    Some(Vec::from_iter(entries).join(",")).filter(|servers| !servers.is_empty())
}

/// Replaces the default of `--bootstrap` in all subcommands.
#[must_use]
pub fn with_bootstrap(command: Command, servers: &'static str) -> Command {
    let command = command.mut_args(|flag| {
        let has_default = flag.get_id() == "bootstrap" && !flag.get_default_values().is_empty();
        if has_default { flag.default_value(servers) } else { flag }
    });
    command.mut_subcommands(|inner| with_bootstrap(inner, servers))
}

#[cfg(test)]
mod tests {
    use corelog_config::security::client_properties;

    use super::*;

    #[test]
    fn the_lists_of_java_and_librdkafka_are_understood() {
        for (file, expected) in [
            ("acks=1", None),
            ("bootstrap.servers= ", None),
            ("bootstrap.servers = a:1, \\\r\n b:2, \r\n", Some("a:1,b:2")),
            ("bootstrap.servers=SASL_SSL://a:1,[::1]:2", Some("a:1,[::1]:2")),
            ("metadata.broker.list=a [::1]", Some("a:9092,[::1]:9092")),
        ] {
            assert_eq!(servers(&client_properties(file).expect(file)).as_deref(), expected);
        }
    }
}
