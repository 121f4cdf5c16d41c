//! Fills in `${provider:path:key}` in a `server.properties`, as the three config providers that
//! come with Kafka do (KIP-297).

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::entry::Entry;
use super::problem::{Problem, Wrong};
use super::value::Raw;
use super::{properties, table};

const LIST: &str = "config.providers";
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

/// Fills in the values of the broker's settings, and takes out the entries that name providers.
/// Values that are ignored stay as they are: most are secrets, of providers that only Java has.
pub(super) fn resolve(entries: &mut Vec<Entry>, environment: &[(String, String)]) -> Vec<Problem> {
    let mut take = |name: &str| {
        let last = entries.extract_if(.., |entry| entry.name == name).last();
        last.map(|entry| entry.raw.to_string().trim().to_owned())
    };
    let names = take(LIST).unwrap_or_default();
    let class = |name| Some((name, take(&format!("{LIST}.{name}.class"))?));
    let classes = names.split(',').map(str::trim).filter_map(class).collect();
    let (providers, mut problems) = (Providers { classes, environment }, Vec::new());
    entries.retain_mut(|entry| {
        if table::find_broker(&entry.name).is_none() {
            return true;
        }
        let filled =
            providers.fill(&entry.raw.to_string()).map(|text| entry.raw = Raw::Plain(text));
        filled
            .map_err(|wrong| problems.push(Problem { origin: entry.origin.clone(), wrong }))
            .is_ok()
    });
    problems
}

struct Providers<'a> {
    /// By name.
    classes: BTreeMap<&'a str, String>,
    environment: &'a [(String, String)],
}

impl Providers<'_> {
    fn fill(&self, mut rest: &str) -> Result<String, Wrong> {
        let mut filled = String::new();
        while let Some((before, behind)) = rest.split_once("${")
            && let Some((variable, behind)) = behind.split_once('}')
        {
            let unresolved = |why| Wrong::Unresolved { variable: variable.to_owned(), why };
            filled.extend([before, &self.value(variable).map_err(unresolved)?]);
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
                let (entries, _) = properties::parse(&path.into(), &read(Path::new(path))?);
                entries.iter().rfind(|entry| entry.name == key).map(|entry| entry.raw.to_string())
            }
            Some("DirectoryConfigProvider") if key.contains('/') => None,
            Some("DirectoryConfigProvider") => Some(read(&Path::new(path).join(key))?),
            _ => return Err(format!("the Java class {class} is not loaded")),
        };
        found.ok_or_else(|| format!("{key} is not set"))
    }
}
