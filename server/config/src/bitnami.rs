//! The settings that the start script of Bitnami's image derives from its own variables.

use std::fs;
use std::path::Path;

use corelog_security::sasl::scram::random_salt;
use corelog_security::secret::Secret;

use super::entry::Entry;
use super::image_variables::{self, Environment, Verdict, value};
use super::origin::Origin;
use super::patterns::is_among;
use super::problem::{Problem, Wrong};
use super::roles::{self, ROLES, SERVERS, VOTERS};
use super::security::{BROKER_MECHANISM, CLIENT_AUTH, CONTROLLER_MECHANISM};
use super::security_names as names;
use super::settings::Settings;
use super::value::Raw;
use super::{cluster, listener, paths};

/// The prefix of the variables that spell settings.
pub(super) const PREFIX: &str = "KAFKA_CFG_";

const CONTROLLERS: &str = "KAFKA_INITIAL_CONTROLLERS";
const MECHANISMS: &str = "sasl.enabled.mechanisms";
const JAAS_FILE: &str = "java.security.auth.login.config";
const MODULES: &str = "org.apache.kafka.common.security";

/// Former names of variables, and their settings.
const ALIASES: [(&str, &str); 3] = [
    ("KAFKA_LOGS_DIRS", "log.dirs"),
    ("KAFKA_SEGMENT_BYTES", "log.segment.bytes"),
    ("KAFKA_MAX_MESSAGE_BYTES", "message.max.bytes"),
];

/// A name and a password.
type User = (String, Secret);

/// Whether a value is from a variable of this image.
pub(super) fn is_origin(origin: &Origin) -> bool {
    matches!(origin, Origin::Environment(name) if name.starts_with(PREFIX) || name == CONTROLLERS)
}

/// Whether the node was written for this image, so that the image's defaults apply.
pub(super) fn has_defaults(settings: &Settings) -> bool {
    [ROLES, "listeners"].iter().any(|name| is_origin(&settings.origin(name)))
}

/// Whether any variable has the prefix of this image.
pub(super) fn is_used(environment: &Environment) -> bool {
    environment.iter().any(|(name, _)| name.starts_with(PREFIX))
}

/// The setting of a variable that spells `name`.
pub(super) fn rename(variable: &str, name: String, environment: &Environment) -> String {
    match ALIASES.into_iter().find(|(former, _)| *former == variable) {
        Some((_, name)) if is_used(environment) => name.to_owned(),
        _ if variable.starts_with(PREFIX) => {
            name.replace("sasl.ssl", "sasl_ssl").replace("sasl.plaintext", "sasl_plaintext")
        }
        _ => name,
    }
}

/// Gives each variable `X` of the image the content of the file that `X_FILE` names.
pub(super) fn read_files(environment: &mut Vec<(String, String)>) -> Vec<Problem> {
    const OTHERS: &str = "KAFKA_CLUSTER_ID KAFKA_OPTS KAFKA_HEAP_OPTS JAVA_TOOL_OPTIONS \
        KAFKA_CFG_SASL_ENABLED_MECHANISMS KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS";
    let is_used = is_used(environment);
    let files = environment.extract_if(.., |(name, path)| {
        name.strip_suffix("_FILE").filter(|_| is_used && !path.is_empty()).is_some_and(|name| {
            matches!(image_variables::verdict(name), Some((Verdict::Honoured, _)))
                || is_among(OTHERS, name)
        })
    });
    let mut problems = Vec::new();
    for (variable, path) in Vec::from_iter(files) {
        match fs::read_to_string(path) {
            Ok(text) => {
                let name = variable.strip_suffix("_FILE").expect("it was chosen by its suffix");
                let text = text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
                environment.retain(|(other, _)| other != name);
                environment.push((name.to_owned(), text.to_owned()));
            }
            Err(error) => {
                let wrong = Wrong::Unreadable(error.to_string());
                problems.push(Problem { origin: Origin::Environment(variable), wrong });
            }
        }
    }
    problems
}

/// The derived values of the settings that no source has set.
#[derive(Default)]
pub(super) struct Derived {
    pub(super) entries: Vec<Entry>,
    pub(super) scram_users: Vec<User>,
    pub(super) problems: Vec<Problem>,
}

/// Derives the settings of a node that has a broker's variables.
pub(super) fn derive(settings: &Settings, environment: &Environment) -> Derived {
    let own = listener::specs(settings, "listeners").into_iter().map(|spec| spec.name);
    let mut listeners = Vec::from_iter(own.chain(listener::controller_names(settings)));
    listeners.sort();
    listeners.dedup();
    let protocol = |name: &str| listener::security_protocol(settings, name);
    let mut script = Script { settings, environment, derived: Derived::default() };
    script.membership();
    script.tls(&Vec::from_iter(listeners.iter().filter(|name| protocol(name).uses_tls())));
    script.sasl(&Vec::from_iter(listeners.iter().filter(|name| protocol(name).uses_sasl())));
    script.derived
}

struct Script<'a> {
    settings: &'a Settings,
    environment: &'a Environment,
    derived: Derived,
}

impl<'a> Script<'a> {
    fn value(&self, variable: &str) -> Option<&'a str> {
        value(self.environment, variable)
    }

    fn is_set(&self, name: &str) -> bool {
        self.settings.origin(name) != Origin::Default
            || self.derived.entries.iter().any(|entry| entry.name == name)
    }

    /// The text of a setting, written or derived.
    fn text(&self, name: &str) -> String {
        let derived = self.derived.entries.iter().find(|entry| entry.name == name);
        derived.map_or_else(|| self.settings.exposed(name), |entry| entry.raw.to_string())
    }

    /// Sets a value that follows from the listeners.
    fn imply(&mut self, name: &str, text: &str) {
        if !self.is_set(name) {
            let origin = super::security::first_origin(self.settings, &["listeners", ROLES]);
            let raw = Raw::Plain(text.to_owned());
            self.derived.entries.push(Entry { name: name.to_owned(), raw, origin });
        }
    }

    fn copy(&mut self, variable: &str, name: &str) {
        if let Some(text) = self.value(variable).filter(|_| !self.is_set(name)) {
            self.derived.entries.push(Entry::of_variable(variable, name, text));
        }
    }

    fn refuse(&mut self, variable: &str, fault: &str, remedy: &'static str) {
        let wrong = Wrong::Unusable { fault: fault.to_owned(), remedy };
        self.derived.problems.push(Problem { origin: Origin::Environment(variable.into()), wrong });
    }

    /// The path of a mounted file, and whether the file exists.
    fn mounted(&self, file: &str) -> (String, bool) {
        let directory = self.value("KAFKA_MOUNTED_CONF_DIR").unwrap_or("/bitnami/kafka/config");
        let all = [directory, "/opt/bitnami/kafka/config"].map(|path| format!("{path}/{file}"));
        let found = all.iter().find(|path| Path::new(path).exists());
        (found.unwrap_or(&all[0]).clone(), found.is_some())
    }

    fn membership(&mut self) {
        // As in the image, a formatted directory keeps its id.
        if paths::with_data(self.settings.text("data.dir")).is_none() {
            if is_used(self.environment) {
                self.copy("KAFKA_CLUSTER_ID", "cluster.id");
            }
            self.copy("KAFKA_KRAFT_CLUSTER_ID", "cluster.id");
        }
        if let Some(list) = self.value(CONTROLLERS).filter(|_| !self.is_set(VOTERS)) {
            // Each voter draws its own directory id, so that a wiped disk does not vote again.
            let voters = list.split(',').map(|one| one.rsplit_once(':').map_or(one, |it| it.0));
            let voters = Vec::from_iter(voters).join(",");
            self.derived.entries.push(Entry::of_variable(CONTROLLERS, VOTERS, &voters));
        }
    }

    fn tls(&mut self, listeners: &[&String]) {
        const PASSWORD: &str = "KAFKA_CERTIFICATE_PASSWORD";
        if listeners.is_empty() {
            return;
        }
        self.copy("KAFKA_TLS_CLIENT_AUTH", CLIENT_AUTH);
        for name in listeners {
            let variable = format!("KAFKA_TLS_{name}_CLIENT_AUTH");
            self.copy(&variable, &(names::prefix(name) + CLIENT_AUTH));
        }
        let kind = self.value("KAFKA_TLS_TYPE").unwrap_or("JKS");
        let is_pem = kind.eq_ignore_ascii_case("PEM");
        let extension = if is_pem { "pem" } else { "jks" };
        let (keystore, exists) = self.mounted(&format!("certs/kafka.keystore.{extension}"));
        let has_key = self.is_set("ssl.keystore.location") || self.is_set("ssl.keystore.key");
        if !has_defaults(self.settings) && (has_key || !exists) {
            return self.copy("KAFKA_TLS_TRUSTSTORE_FILE", "ssl.truststore.location");
        }
        self.imply(CLIENT_AUTH, "required");
        self.imply("ssl.keystore.type", kind);
        self.imply("ssl.truststore.type", kind);
        self.copy(PASSWORD, "ssl.key.password");
        if !self.is_set("ssl.truststore.certificates") {
            self.copy("KAFKA_TLS_TRUSTSTORE_FILE", "ssl.truststore.location");
            let (path, _) = self.mounted(&format!("certs/kafka.truststore.{extension}"));
            self.imply("ssl.truststore.location", &path);
        }
        if !is_pem {
            self.copy(PASSWORD, "ssl.keystore.password");
            self.copy(PASSWORD, "ssl.truststore.password");
        }
        match (has_key, is_pem) {
            (true, _) => {}
            (false, false) => self.imply("ssl.keystore.location", &keystore),
            (false, true) => {
                self.inline("ssl.keystore.certificate.chain", &keystore);
                self.inline("ssl.keystore.key", &self.mounted("certs/kafka.keystore.key").0);
            }
        }
    }

    fn inline(&mut self, name: &str, path: &str) {
        match fs::read_to_string(path) {
            Ok(text) => self.imply(name, &text),
            Err(error) => {
                let fault = format!("{path} cannot be read: {error}");
                self.refuse("KAFKA_TLS_TYPE", &fault, "mount the file there");
            }
        }
    }

    fn sasl(&mut self, listeners: &[&String]) {
        let clients = self.clients(!listeners.is_empty());
        let has_own = self.settings.written().any(|(name, _)| name.ends_with("sasl.jaas.config"));
        let has_own = has_own || self.is_set(JAAS_FILE);
        if !has_defaults(self.settings) && (clients.is_empty() || has_own) {
            return;
        }
        let broker = self.node("KAFKA_INTER_BROKER", "user", BROKER_MECHANISM, &clients);
        let controller =
            self.node("KAFKA_CONTROLLER", "controller_user", CONTROLLER_MECHANISM, &[]);
        if !self.is_set(MECHANISMS) || self.text(MECHANISMS).contains("SCRAM") {
            self.derived.scram_users.splice(..0, clients.iter().cloned());
        }
        if listeners.is_empty() {
            return;
        }
        self.imply(MECHANISMS, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512");
        if let (path, true) = self.mounted("kafka_jaas.conf") {
            self.imply(JAAS_FILE, &path);
        }
        for &name in listeners {
            if listener::controller_names(self.settings).contains(name) {
                self.imply(&(names::prefix(name) + MECHANISMS), &self.text(CONTROLLER_MECHANISM));
                self.modules(name, Some((&controller, "KAFKA_CONTROLLER_PASSWORD")), &[]);
            } else if *name == cluster::inter_broker_listener(self.settings) {
                self.modules(name, Some((&broker, "KAFKA_INTER_BROKER_PASSWORD")), &clients);
            } else {
                self.modules(name, None, &clients);
            }
        }
    }

    fn clients(&mut self, are_needed: bool) -> Vec<User> {
        let list = |former: &str, variable: &str| {
            let text = self.value(former).or(self.value(variable)).unwrap_or_default();
            let items = text.split([',', ';']).flat_map(str::split_ascii_whitespace);
            Vec::from_iter(items.map(str::to_owned))
        };
        let users = list("KAFKA_BROKER_USER", "KAFKA_CLIENT_USERS");
        let passwords = list("KAFKA_BROKER_PASSWORD", "KAFKA_CLIENT_PASSWORDS");
        if users.len() == passwords.len() {
            return users.into_iter().zip(passwords.into_iter().map(Secret::from)).collect();
        }
        if are_needed {
            let fault = "the numbers of users and of passwords differ";
            let remedy = "give one password for each of KAFKA_CLIENT_USERS, separated by commas";
            self.refuse("KAFKA_CLIENT_PASSWORDS", fault, remedy);
        }
        Vec::new()
    }

    /// The login of nodes. A lone voter without a password logs in only to itself, so it draws one.
    fn node(
        &mut self,
        prefix: &str,
        default: &str,
        mechanism: &str,
        clients: &[User],
    ) -> Option<User> {
        let name = self.value(&format!("{prefix}_USER")).unwrap_or(default).to_owned();
        let is_scram = self.text(mechanism).starts_with("SCRAM");
        if let Some(password) = self.value(&format!("{prefix}_PASSWORD")) {
            self.derived.scram_users.extend(is_scram.then(|| (name.clone(), password.into())));
            return Some((name, password.into()));
        }
        if let Some(client) = clients.iter().find(|(client, _)| *client == name) {
            return Some(client.clone());
        }
        let is_alone = roles::has(self.settings, "controller")
            && [VOTERS, SERVERS].iter().all(|name| !self.text(name).contains(','));
        let password = String::from_iter(random_salt().iter().map(|byte| format!("{byte:02x}")));
        (is_alone && !is_scram).then(|| (name, password.into()))
    }

    /// A listener's login modules. `node` is the login of nodes there, and its variable.
    fn modules(&mut self, listener: &str, node: Option<(&Option<User>, &str)>, clients: &[User]) {
        let prefix = names::prefix(listener);
        let own = format!("{prefix}{MECHANISMS}");
        let mechanisms = self.text(if self.is_set(&own) { &own } else { MECHANISMS });
        for mechanism in mechanisms.to_ascii_lowercase().split(',').map(str::trim) {
            let name = format!("{prefix}{mechanism}.sasl.jaas.config");
            let class = match mechanism {
                _ if self.is_set(&name) || self.is_set(JAAS_FILE) => continue,
                "plain" => "plain.PlainLoginModule",
                "scram-sha-256" | "scram-sha-512" => "scram.ScramLoginModule",
                _ => continue,
            };
            let mut module = format!("{MODULES}.{class} required");
            match node {
                Some((Some((user, password)), _)) => {
                    module += &(option("username", user) + &option("password", password.expose()));
                }
                Some((None, variable)) => {
                    let fault = format!("nodes have no password for listener {listener}");
                    return self.refuse(variable, &fault, "set it, to one value on all nodes");
                }
                None => {}
            }
            let own = node.and_then(|(user, _)| user.as_ref());
            let users = clients.iter().chain(own).filter(|_| mechanism == "plain");
            module.extend(users.map(|it| option(&format!("user_{}", it.0), it.1.expose())));
            self.imply(&name, &(module + ";"));
        }
    }
}

/// An option of a login module.
fn option(name: &str, value: &str) -> String {
    let [name, value] = [name, value].map(|it| it.replace('\\', "\\\\").replace('"', "\\\""));
    format!(" \"{name}\"=\"{value}\"")
}
