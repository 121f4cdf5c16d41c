//! Fills in `${provider:path:key}` in a `server.properties`, as the three config providers that
//! come with Kafka do (KIP-297).

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::entry::Entry;
use super::origin::Origin;
use super::problem::{Problem, Wrong};
use super::security_names as names;
use super::value::Raw;
use super::{properties, table};

/// Marks a value that the operator has yet to fill in. It is refused even as a password.
pub const BLANK: &str = "${FILL:IN}";

const LIST: &str = "config.providers";
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

/// The outcome of [`resolve`].
#[derive(Default)]
pub(super) struct Resolved {
    /// The places of the entries that had variables.
    pub(super) filled: Vec<Origin>,
    /// The entries whose variables have no value, by name.
    pub(super) problems: Vec<(String, Problem)>,
}

/// The entries that name providers, by name.
pub(super) type Declarations = BTreeMap<String, String>;

pub(super) fn declarations(entries: &[Entry]) -> Declarations {
    let declaring = entries.iter().filter(|entry| entry.name.starts_with(LIST));
    declaring.map(|entry| (entry.name.clone(), entry.raw.to_string().trim().to_owned())).collect()
}

/// Fills in the values of the broker's settings, and takes out the entries that name providers.
/// Values that are ignored stay as they are: most are secrets, of providers that only Java has.
/// The providers that `others` declares apply too.
pub(super) fn resolve(
    entries: &mut Vec<Entry>,
    others: &Declarations,
    environment: &[(String, String)],
) -> Resolved {
    let blanks = entries.extract_if(.., |entry| entry.raw.to_string().trim() == BLANK);
    let problems = Vec::from_iter(blanks.map(|Entry { name, origin, .. }| {
        let (variable, why) = ("FILL:IN".to_owned(), "it marks a blank".to_owned());
        (name, Problem { origin, wrong: Wrong::Unresolved { variable, why } })
    }));
    let mut take = |name: &str| {
        let last = entries.extract_if(.., |entry| entry.name == name).last();
        let own = last.map(|entry| entry.raw.to_string().trim().to_owned());
        own.or_else(|| others.get(name).cloned())
    };
    let list = Vec::from_iter(take(LIST).into_iter().chain(others.get(LIST).cloned())).join(",");
    let class = |name| Some((name, take(&format!("{LIST}.{name}.class"))?));
    let listed: Vec<&str> = list.split(',').map(str::trim).collect();
    let classes = listed.iter().copied().filter_map(class).collect();
    let (providers, mut resolved) =
        (Providers { listed, classes, environment }, Resolved { filled: Vec::new(), problems });
    entries.retain_mut(|Entry { name, raw, origin }| {
        if table::find_key(name).is_none() {
            return true;
        }
        let written = raw.to_string();
        match providers.fill(&written, names::find(name).is_some()) {
            Ok(text) => {
                resolved.filled.extend((text != written).then(|| origin.clone()));
                *raw = Raw::Plain(text);
                true
            }
            Err(wrong) => {
                resolved.problems.push((name.clone(), Problem { origin: origin.clone(), wrong }));
                false
            }
        }
    });
    resolved
}

struct Providers<'a> {
    /// The names in `config.providers`.
    listed: Vec<&'a str>,
    /// By name.
    classes: BTreeMap<&'a str, String>,
    environment: &'a [(String, String)],
}

impl Providers<'_> {
    /// With `keeps_others`, `${...}` that names no provider is text: a password may contain it.
    fn fill(&self, mut rest: &str, keeps_others: bool) -> Result<String, Wrong> {
        let mut filled = String::new();
        while let Some((before, behind)) = rest.split_once("${")
            && let Some((variable, behind)) = behind.split_once('}')
        {
            let unresolved = |why| Wrong::Unresolved { variable: variable.to_owned(), why };
            let provider = variable.split_once(':').map(|(name, _)| name);
            match keeps_others && !provider.is_some_and(|name| self.listed.contains(&name)) {
                true => filled.extend([before, "${", variable, "}"]),
                false => filled.extend([before, &self.value(variable).map_err(unresolved)?]),
            }
            rest = behind;
        }
        Ok(filled + rest)
    }

    fn value(&self, variable: &str) -> Result<String, String> {
        let (name, place) = variable.split_once(':').unwrap_or_default();
        let class = self.classes.get(name).ok_or("config.providers has no such provider")?;
        let (path, key) = place.split_once(':').unwrap_or(("", place));
        let read = |path: &Path| fs::read_to_string(path).map_err(|error| error.to_string());
        let found = match class.strip_prefix(PACKAGE) {
            Some("EnvVarConfigProvider") => {
                self.environment.iter().find(|(name, _)| name == key).map(|(_, text)| text.clone())
            }
            Some("FileConfigProvider") => {
                let text = read(Path::new(path))?;
                let (entries, _) =
                    properties::parse(&path.into(), text.trim_start_matches('\u{feff}'));
                entries.iter().rfind(|entry| entry.name == key).map(|entry| entry.raw.to_string())
            }
            Some("DirectoryConfigProvider") if key.contains('/') => None,
            Some("DirectoryConfigProvider") => Some(read(&Path::new(path).join(key))?),
            _ => return Err(format!("the Java class {class} is not loaded")),
        };
        found.ok_or_else(|| format!("{key} is not set"))
    }
}
