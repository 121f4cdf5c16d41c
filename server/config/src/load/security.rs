//! The loader's rules for security settings: secrets stay hidden, and a fault in a setting that
//! no secured listener reads is a warning, since Kafka does not read such a setting either.

use corelog_security::endpoint::EndpointSettings;
use corelog_security::protocol::SecurityProtocol;

use super::{Loader, Names, unknown};
use crate::entry::Entry;
use crate::notice::Notice;
use crate::origin::Origin;
use crate::problem::{Problem, Wrong};
use crate::security::review;
use crate::security_names as names;
use crate::setting::{Form, Kind, Setting};
use crate::value::{HIDDEN, Invalid, Value};
use crate::{
    core_names, images, kafka_environment, kafka_only, properties, providers, roles, table,
};

/// These turn security on, so their faults always prevent a start.
const SWITCHES: [&str; 2] = ["authorizer.class.name", "http.security.protocol"];
/// Replaces a name that may be a part of a secret.
const STRAY: &str = "(hidden: the secret above may lack a backslash)";

impl Loader {
    /// Fills in the variables of config providers. Kafka's image makes one file of its file and
    /// the `KAFKA_*` variables, so each uses the providers of the other.
    pub(super) fn provide(&mut self, entries: &mut Vec<Entry>, environment: &[(String, String)]) {
        let mut others = providers::declarations(&kafka_environment::read(environment).0);
        others.extend(std::mem::replace(&mut self.providers, providers::declarations(entries)));
        let resolved = providers::resolve(entries, &others, environment);
        self.provided.extend(resolved.filled);
        for (name, problem) in resolved.problems {
            self.reject(name, problem, Names::Kafkas);
        }
    }

    /// Adds the stores that the variables of Kafka's images name.
    pub(super) fn image_variables(
        &mut self,
        entries: &mut Vec<Entry>,
        environment: &[(String, String)],
    ) {
        let (notices, faults) = images::add_stores(entries, environment, images::SECRETS);
        self.notices.extend(notices);
        let faults = faults.into_iter();
        self.security_problems.extend(faults.map(|(name, problem)| (name.to_owned(), problem)));
    }

    /// Records the fault of the setting `name`.
    pub(super) fn reject(&mut self, name: String, problem: Problem, source: Names) {
        let may_be_unused = names::find(&name).is_some() && !SWITCHES.contains(&name.as_str());
        match source.is_for_kafka() && may_be_unused {
            true => self.security_problems.push((name, problem)),
            false => self.problems.push(problem),
        }
    }

    /// Hides a value that a config provider has supplied, in an error and in a security setting.
    pub(super) fn hide_provided(
        &self,
        setting: &Setting,
        origin: &Origin,
        parsed: Result<Value, Wrong>,
    ) -> Result<Value, Wrong> {
        match parsed {
            _ if !self.provided.contains(origin) => parsed,
            Ok(Value::Text(text))
                if matches!(setting.kind, Kind::Text(Form::Free | Form::File)) =>
            {
                Ok(Value::Secret(text.into()))
            }
            Err(Wrong::BadValue(mut bad)) => {
                HIDDEN.clone_into(&mut bad.written);
                if let Invalid::Duplicate(item) = &mut bad.invalid {
                    HIDDEN.clone_into(item);
                }
                Err(Wrong::BadValue(bad))
            }
            Err(Wrong::NotExpanded(_)) => Err(Wrong::NotExpanded(HIDDEN.to_owned())),
            Err(Wrong::UnknownHost(_)) => Err(Wrong::UnknownHost(HIDDEN.to_owned())),
            other => other,
        }
    }

    /// Adds the notices of security settings, and turns each postponed fault into a problem or a
    /// warning.
    pub(super) fn settle_security(&mut self) {
        self.notices.extend(review::notices(&self.settings));
        let required = review::in_use(&self.settings);
        let is_secured = roles::has_authorizer(&self.settings)
            || required.iter().any(|one| one.protocol != SecurityProtocol::Plaintext);
        for (name, problem) in std::mem::take(&mut self.security_problems) {
            let applies = |listener: &str| {
                names::prefixed(&name).is_none() || name.starts_with(&names::prefix(listener))
            };
            if is_secured && required.iter().any(|one: &EndpointSettings| applies(&one.listener)) {
                self.problems.push(problem);
                continue;
            }
            let why = format!("ignored, since no secured listener needs it: {}", problem.wrong);
            self.notices.push(Notice::warning(problem.origin, &name, why));
        }
    }
}

/// Hides unknown names that may be parts of secrets: those after a secret in a properties file,
/// where a missing backslash makes each further line of a key or a login module a name.
pub(super) fn hide_strays(entries: &mut [Entry]) {
    let mut follows_secret = false;
    for entry in entries {
        let name = &entry.name;
        let is_known = table::find_key(name).is_some()
            || core_names::parse_name(name).is_some()
            || kafka_only::unsupported(name, "").is_some()
            || (follows_secret
                && !matches!(
                    unknown(name.clone(), Names::Kafkas),
                    Wrong::UnknownKey { nearest: None, .. }
                ));
        match follows_secret && !is_known {
            true => STRAY.clone_into(&mut entry.name),
            false => follows_secret = names::is_secret(name),
        }
    }
}

/// Warnings of the secrets in a properties file that Java may read differently.
pub(super) fn not_ascii(entries: &[Entry], text: &str) -> Vec<Notice> {
    let why = "is not ASCII, and Java reads a UTF-8 file as Latin-1. PLAIN accepts both readings \
               of a user's password; in other secrets that Java shares, write \\uXXXX on both \
               sides";
    let is_written = |c: char| !c.is_ascii() && text.contains(c);
    let secrets = entries.iter().filter(|entry| names::is_secret(&entry.name));
    let found = secrets.filter(|entry| entry.raw.to_string().contains(is_written));
    found.map(|entry| Notice::warning(entry.origin.clone(), &entry.name, why.to_owned())).collect()
}

/// The first line of a properties file whose name may be a part of a secret, or of a PEM file.
#[must_use]
pub fn stray_line(text: &str) -> Option<usize> {
    let (mut entries, _) = properties::parse(&"".into(), text);
    hide_strays(&mut entries);
    let is_stray = |entry: &&Entry| entry.name == STRAY || entry.name.starts_with("-----");
    match entries.iter().find(is_stray)?.origin {
        Origin::File { line, .. } => Some(line),
        _ => unreachable!("the entries are those of a file"),
    }
}

/// The warning for a name that resembles a security setting: a typing error may open a listener.
pub(super) fn misspelt(origin: &Origin, name: &str) -> Option<Notice> {
    let meant = meant(name)?;
    let why = format!("not a setting of brokers, and ignored as by Kafka; did you mean `{meant}`?");
    Some(Notice::warning(origin.clone(), name, why))
}

/// The security setting of which `name` seems to be a misspelling.
pub(super) fn meant(name: &str) -> Option<String> {
    is_alike(name).then(|| nearest(name)).flatten().filter(|meant| meant != name)
}

/// Whether an unknown name looks like that of a security setting.
fn is_alike(name: &str) -> bool {
    let has = |part: &str| name.starts_with(&part[1..]) || name.contains(part);
    has(".ssl.") || has(".sasl.")
}

/// The security setting that an unknown name was probably meant to be.
fn nearest(name: &str) -> Option<String> {
    let starts = std::iter::once(0).chain(name.match_indices('.').map(|(at, _)| at + 1));
    let near = |at: usize| {
        let found = table::nearest(&name[at..], names::rows().map(|row| row.name))?;
        Some(format!("{}{found}", &name[..at]))
    };
    starts.filter(|at| ["ssl", "sasl"].iter().any(|it| name[*at..].starts_with(it))).find_map(near)
}
