//! The options with which Flink reaches the brokers and the registry as this command does.

use base64::prelude::{BASE64_STANDARD, Engine};
use corelog_client::ClientSettings;
use corelog_security::properties::Properties;
use corelog_security::secret::Secret;

/// Where `flink-sql-connector-kafka` has Kafka's classes.
const SHADED: &str = "org.apache.flink.kafka.shaded.org.apache.kafka.";

const USER_INFO: &str = "basic-auth.user-info";

/// The Java client's settings for TLS and SASL, or their beginnings.
const JAVA: [&str; 11] = [
    "ssl.truststore.",
    "ssl.keystore.",
    "ssl.key.password",
    "ssl.endpoint.identification.algorithm",
    "ssl.enabled.protocols",
    "ssl.protocol",
    "ssl.cipher.suites",
    "sasl.jaas.config",
    "sasl.kerberos.service.name",
    "sasl.login.",
    "sasl.oauthbearer.",
];

#[derive(Debug, Default)]
pub(super) struct Options {
    pairs: Vec<(String, String)>,
    /// The options that were left out because they are secret.
    pub(super) omitted: Vec<String>,
}

impl Options {
    pub(super) fn add(&mut self, name: &str, value: &str) {
        self.pairs.push((name.to_owned(), value.to_owned()));
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.pairs.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    fn add_unless_secret(&mut self, name: String, value: &str, with_secrets: bool) {
        let public = ["location", "type", "algorithm", "protocol", "protocols", "suites", "name"];
        match with_secrets || public.iter().any(|end| name.ends_with(end)) {
            true => self.add(&name, value),
            false => self.omitted.push(name),
        }
    }
}

pub(super) fn kafka(
    settings: &ClientSettings,
    bootstrap: &str,
    is_bounded: bool,
    with_secrets: bool,
) -> Result<Options, String> {
    let (mut options, security) = (Options::default(), &settings.security);
    options.add("properties.bootstrap.servers", bootstrap);
    options.add("properties.isolation.level", "read_committed");
    options.add("scan.startup.mode", "earliest-offset");
    match is_bounded {
        true => options.add("scan.bounded.mode", "latest-offset"),
        // Otherwise a partition without records holds back every window.
        false => options.add("scan.watermark.idle-timeout", "30s"),
    }
    if !security.protocol.uses_sasl() && !security.protocol.uses_tls() {
        return Ok(options);
    }
    options.add("properties.security.protocol", security.protocol.name());
    if let Some(sasl) = &security.sasl {
        options.add("properties.sasl.mechanism", sasl.mechanism().name());
    }
    for (name, value) in java_settings(settings.properties())? {
        options.add_unless_secret(format!("properties.{name}"), &value, with_secrets);
    }
    Ok(options)
}

/// The settings for TLS and SASL as the connector's Java client takes them.
fn java_settings(properties: &Properties) -> Result<Vec<(String, String)>, String> {
    let is_java = |name: &&str| JAVA.iter().any(|start| name.starts_with(start));
    let setting = |name: &str| {
        let value = properties.get(name).unwrap_or_default();
        let is_class = name.ends_with(".class") || name == "sasl.jaas.config";
        let class = value.trim_start().strip_prefix("org.apache.kafka.").filter(|_| is_class);
        (name.to_owned(), class.map_or_else(|| value.to_owned(), |rest| format!("{SHADED}{rest}")))
    };
    let mut settings = Vec::from_iter(properties.names().filter(is_java).map(setting));
    let key = properties.text("ssl.key.location");
    let is_inline = properties.text("ssl.key.pem").is_some();
    if key != properties.text("ssl.certificate.location") || is_inline {
        return Err("Flink's Kafka client needs the key and the certificate in one file; join \
                    them, and pass that file as --tls-cert"
            .to_owned());
    }
    for (store, part, value) in [
        ("truststore", "location", properties.text("ssl.ca.location")),
        ("truststore", "certificates", properties.text("ssl.ca.pem")),
        ("keystore", "location", key),
    ] {
        let Some(value) = value else { continue };
        settings.retain(|(name, _)| !name.starts_with(&format!("ssl.{store}.")));
        settings.push((format!("ssl.{store}.type"), "PEM".to_owned()));
        settings.push((format!("ssl.{store}.{part}"), value.to_owned()));
    }
    Ok(settings)
}

/// The options of the format `avro-confluent`. `login` is the `Authorization` header that the
/// registry has accepted.
pub(super) fn registry(url: &str, login: Option<Secret>, properties: &Properties) -> Options {
    let mut options = Options::default();
    let mut add = |name, value: &str| options.add(&format!("value.avro-confluent.{name}"), value);
    add("url", url);
    if let Some((name, value)) = login.as_ref().and_then(credentials) {
        match name {
            USER_INFO => add("basic-auth.credentials-source", "USER_INFO"),
            _ => add("bearer-auth.credentials-source", "STATIC_TOKEN"),
        }
        add(name, &value);
    }
    let tls = java_settings(&properties.with_prefix("schema.registry.")).unwrap_or_default();
    for (name, value) in tls.iter().filter(|_| url.starts_with("https:")) {
        let is_public = name.ends_with(".location") || name.ends_with(".type");
        if name.starts_with("ssl.") && (is_public || login.is_some()) {
            let name = format!("value.avro-confluent.properties.schema.registry.{name}");
            options.add(&name, value);
        }
    }
    options
}

/// The options with which the format `corelog-registry` reaches the registry.
pub(super) fn corelog_registry(
    prefix: &str,
    url: &str,
    login: Option<Secret>,
    properties: &Properties,
    with_secrets: bool,
) -> Result<Options, String> {
    let mut options = Options::default();
    options.add(&format!("{prefix}url"), url);
    if let Some((name, value)) = login.and_then(|login| credentials(&login)) {
        options.add_unless_secret(format!("{prefix}{name}"), &value, with_secrets);
    }
    if url.starts_with("https:") {
        let settings = java_settings(&properties.with_prefix("schema.registry."))?;
        for (name, value) in settings.iter().filter(|(name, _)| name.starts_with("ssl.")) {
            options.add_unless_secret(format!("{prefix}{name}"), value, with_secrets);
        }
    }
    Ok(options)
}

/// An `Authorization` header as an option of either format.
fn credentials(login: &Secret) -> Option<(&'static str, String)> {
    Some(match login.expose().split_once(' ')? {
        ("Basic", encoded) => {
            let info = BASE64_STANDARD.decode(encoded).unwrap_or_default();
            (USER_INFO, String::from_utf8_lossy(&info).into_owned())
        }
        (_, token) => ("bearer-auth.token", token.to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_get_javas_names_and_the_connectors_classes() {
        let properties = Properties::from_iter([
            ("sasl.jaas.config", "org.apache.kafka.M required password=\"org.apache.kafka.\";"),
            ("ssl.ca.location", "ca.pem"),
            ("basic.auth.user.info", "a:b"),
        ]);
        let expected = [
            ("sasl.jaas.config", format!("{SHADED}M required password=\"org.apache.kafka.\";")),
            ("ssl.truststore.type", "PEM".to_owned()),
            ("ssl.truststore.location", "ca.pem".to_owned()),
        ];
        let expected = expected.map(|(name, value)| (name.to_owned(), value));
        assert_eq!(java_settings(&properties), Ok(expected.into()));
        let apart = [("ssl.key.location", "a"), ("ssl.certificate.location", "b")];
        assert!(java_settings(&Properties::from_iter(apart)).is_err());
    }
}
