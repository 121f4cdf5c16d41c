//! The options of Kafka's JVM: those that are settings, and the verdicts of all others.

use corelog_security::endpoint::EndpointSettings;
use corelog_security::protocol::SecurityProtocol;

use super::entry::Entry;
use super::image_variables::{Environment, value};
use super::kafka_environment::{JVM_VARIABLES, java_properties};
use super::notice::Notice;
use super::origin::Origin;
use super::patterns::is_among;
use super::problem::{Problem, Wrong};
use super::security::review;
use super::settings::Settings;

/// The nodes that do not start with an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stops {
    None,
    Kerberos,
    Tls,
    Secured,
    /// None, but every node warns of it.
    NoneButWarns,
}

/// Options that are no settings, with the reason. The first match counts, so that an unknown
/// property of a security package is refused. Options of other packages are ignored.
pub(super) const OPTIONS: &[(Stops, &str, &str)] = &[
    (
        Stops::None,
        "it changes only Java's logs, caches or source of random numbers",
        "*.debug java.security.egd javax.net.ssl.sessionCacheSize \
         jdk.tls.*.enableSessionTicketExtension sun.security.jgss.native sun.security.jgss.lib \
         javax.security.auth.useSubjectCredsOnly",
    ),
    (
        Stops::None,
        "Kafka's listeners do not read it either",
        "javax.net.ssl.keyStore* jdk.tls.client.protocols jdk.tls.server.protocols",
    ),
    (
        Stops::None,
        "there is no renegotiation and no finite-field key exchange",
        "jdk.tls.rejectClientInitiatedRenegotiation jdk.tls.ephemeralDHKeySize \
         sun.security.ssl.allow* jdk.tls.acknowledgeCloseNotify",
    ),
    (
        Stops::None,
        "no request can name a login module, a provider or a token file",
        "org.apache.kafka.*.login.modules org.apache.kafka.automatic.config.providers \
         org.apache.kafka.sasl.oauthbearer.allowed.files",
    ),
    (
        Stops::None,
        "this value restricts nothing",
        "java.security.manager=allow java.security.manager=disallow com.redhat.fips=false \
         com.sun.security.*=false",
    ),
    (
        Stops::None,
        "it counts only with `com.sun.net.ssl.checkRevocation`, which needs `ssl.crl.location`",
        "com.sun.security.enableCRLDP com.sun.security.crl.* com.sun.security.ocsp.* ocsp.*",
    ),
    (Stops::NoneButWarns, "host names are resolved by the system", "jdk.net.hosts.file"),
    (
        Stops::Kerberos,
        "Kerberos reads only the file of `java.security.krb5.conf`",
        "java.security.krb5.* sun.security.krb5.* sun.security.jgss.* jdk.security.krb5.*",
    ),
    (
        Stops::Tls,
        "TLS follows only the `ssl.*` settings",
        "javax.net.ssl.* jdk.tls.* jdk.certpath.* com.sun.net.ssl.* com.sun.security.* \
         sun.security.ssl.*",
    ),
    (
        Stops::Secured,
        "Java's security providers and policies are not loaded",
        "java.security.* javax.security.* jdk.security.* jdk.sasl.* sun.security.* \
         com.redhat.fips org.bouncycastle.* org.apache.kafka.*",
    ),
    (Stops::Secured, "files of JVM options are not read", "@* -XX:VMOptionsFile"),
];

/// The variables with options, weakest first. Those that every Java program reads count only on a
/// node that is configured as Kafka is.
fn variables(environment: &Environment, is_kafkas: bool) -> Vec<(&'static str, &str)> {
    let read = JVM_VARIABLES.into_iter().filter(|name| is_kafkas || name.starts_with("KAFKA_"));
    read.filter_map(|name| Some((name, value(environment, name)?))).collect()
}

fn options(text: &str) -> impl Iterator<Item = &str> {
    text.split_whitespace().map(|option| option.trim_matches(['"', '\'']))
}

/// The options that are settings.
pub(super) fn entries(environment: &Environment, is_kafkas: bool) -> Vec<Entry> {
    let mut entries = Vec::new();
    for (variable, text) in variables(environment, is_kafkas) {
        let entry = |(name, text): (&str, &str)| Entry::of_variable(variable, name, text);
        entries.extend(java_properties(text).map(entry));
        let stacks = options(text).filter_map(|it| it.strip_prefix("-Djava.net.preferIPv4Stack="));
        let has_ipv6 = stacks.map(|only_ipv4| !only_ipv4.eq_ignore_ascii_case("true"));
        entries.extend(has_ipv6.map(|has| entry(("socket.ipv6.enable", &has.to_string()))));
    }
    entries
}

/// The options that this node would miss. Their values are not shown.
pub(super) fn missed(
    s: &Settings,
    environment: &Environment,
    is_kafkas: bool,
) -> (Vec<Problem>, Vec<Notice>) {
    let endpoints = review::in_use(s);
    let (mut problems, mut warnings) = (Vec::new(), Vec::new());
    for (variable, text) in variables(environment, is_kafkas) {
        for option in options(text).filter(|option| java_properties(option).next().is_none()) {
            let pair = option.strip_prefix("-D").unwrap_or(option);
            let name = pair.split_once('=').map_or(pair, |(name, _)| name);
            let matches = |it: &str| is_among(it, if it.contains('=') { pair } else { name });
            let row = OPTIONS.iter().find(|row| row.2.split_ascii_whitespace().any(matches));
            let Some(&(stops, why, _)) = row else { continue };
            let origin = Origin::Environment(variable.to_owned());
            if stops == Stops::NoneButWarns {
                warnings.push(Notice::warning(origin, name, format!("ignored: {why}")));
            } else if endpoints.iter().any(|endpoint| stops.applies_to(endpoint)) {
                let wrong = Wrong::Refused { name: name.to_owned(), why };
                problems.push(Problem { origin, wrong });
            }
        }
    }
    (problems, warnings)
}

impl Stops {
    fn applies_to(self, endpoint: &EndpointSettings) -> bool {
        let offers = |mechanism: &str| {
            let all = review::mechanisms(endpoint);
            endpoint.protocol.uses_sasl() && all.iter().any(|it| it.eq_ignore_ascii_case(mechanism))
        };
        match self {
            Stops::None | Stops::NoneButWarns => false,
            Stops::Kerberos => offers("GSSAPI"),
            Stops::Tls => endpoint.protocol.uses_tls() || offers("OAUTHBEARER"),
            Stops::Secured => endpoint.protocol != SecurityProtocol::Plaintext,
        }
    }

    /// For the documentation.
    pub(super) fn name(self) -> &'static str {
        match self {
            Stops::None => "ignored",
            Stops::Kerberos => "refused with Kerberos",
            Stops::Tls => "refused with TLS or OAuth",
            Stops::Secured => "refused with TLS or SASL",
            Stops::NoneButWarns => "ignored with a warning",
        }
    }
}
