//! All that a registry's API shows, which is also the content of an export.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::failure::Failure;
use crate::progress;
use crate::registry::{Registry, Version, context, encoded, found, setting_path};

/// The version of the export's format. Version 1 has no highest ids.
pub(super) const FORMAT: u32 = 2;

/// The scope whose settings all contexts inherit.
pub(super) const GLOBAL: &str = ":.__GLOBAL:";

pub(super) type Config = Map<String, Value>;

/// A scope is a subject, a context, or, with the empty name, the registry.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Snapshot {
    pub(super) corelog_schema_export: u32,
    /// By scope.
    pub(super) configs: BTreeMap<String, Config>,
    /// By scope.
    pub(super) modes: BTreeMap<String, String>,
    /// By context. The id may be that of a permanently deleted schema, which records still name.
    #[serde(default)]
    pub(super) highest_ids: BTreeMap<String, i32>,
    pub(super) versions: Vec<Version>,
}

#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct Aliased {
    subject: String,
    aliases: Option<Vec<String>>,
}

impl Snapshot {
    /// The API lists no settings, so a subject without schemas counts only if it is an alias, or
    /// one of `scopes`.
    pub(super) fn read(
        registry: &mut Registry,
        scopes: BTreeSet<String>,
    ) -> Result<Snapshot, Failure> {
        let mut snapshot = Snapshot::read_with(registry, scopes, own_versions)?;
        snapshot.highest_ids = highest_ids(registry, &snapshot.versions)?;
        snapshot.highest_ids.retain(|_, id| *id > 0);
        Ok(snapshot)
    }

    /// As [`Snapshot::read`] without the highest ids. `versions` reads a subject's versions.
    pub(super) fn read_with(
        registry: &mut Registry,
        mut scopes: BTreeSet<String>,
        versions: impl Fn(&mut Registry, &str) -> Result<Vec<Version>, Failure>,
    ) -> Result<Snapshot, Failure> {
        let mut snapshot = Snapshot { corelog_schema_export: FORMAT, ..Snapshot::default() };
        let subjects: BTreeSet<String> = registry.list("/subjects?deleted=true")?;
        for (index, subject) in subjects.iter().enumerate() {
            progress::set(format_args!("reading subject {} of {}", index + 1, subjects.len()));
            snapshot.versions.extend(versions(registry, subject)?);
            scopes.extend([subject.clone(), context(subject).to_owned()]);
        }
        let contexts: Vec<String> = found(registry.get("/contexts"))?.unwrap_or_default();
        scopes.extend(contexts.iter().filter(|name| *name != ".").map(|name| format!(":{name}:")));
        scopes.extend([String::new(), GLOBAL.to_owned()]);
        scopes.extend(aliases(registry)?);
        for (index, scope) in scopes.iter().enumerate() {
            progress::set(format_args!("reading settings {} of {}", index + 1, scopes.len()));
            snapshot.read_settings(registry, scope)?;
        }
        Ok(snapshot)
    }

    fn read_settings(&mut self, registry: &mut Registry, scope: &str) -> Result<(), Failure> {
        // For these two scopes, the API does not tell a default from a setting.
        let query = if scope.is_empty() { "?defaultToGlobal=true" } else { "" };
        let is_global = scope == GLOBAL;
        let mut get = |setting| {
            let read = registry.get::<Config>(&format!("{}{query}", setting_path(setting, scope)));
            match read {
                // Older registries refuse the name.
                Err(Failure::RegistryRefused(it)) if is_global && it.status == 422 => Ok(None),
                other => found(other),
            }
        };
        let (config, mode) = (get("config")?, get("mode")?);
        let default = json!({"compatibilityLevel": "BACKWARD"});
        if let Some(config) = config.filter(|it| !is_global || Some(it) != default.as_object()) {
            self.configs.insert(scope.to_owned(), config);
        }
        let mode = mode.as_ref().and_then(|mode| mode.get("mode")?.as_str());
        if let Some(mode) = mode.filter(|mode| !is_global || *mode != "READWRITE") {
            self.modes.insert(scope.to_owned(), mode.to_owned());
        }
        Ok(())
    }

    /// The subjects that have versions.
    pub(super) fn subjects(&self) -> BTreeSet<&str> {
        self.versions.iter().map(|version| version.subject.as_str()).collect()
    }

    /// The subjects, and all else that has a setting.
    pub(super) fn scopes(&self) -> BTreeSet<String> {
        let subjects = self.versions.iter().map(|version| &version.subject);
        subjects.chain(self.configs.keys()).chain(self.modes.keys()).cloned().collect()
    }
}

/// Only Corelog has a route for these. Other registries tell a context's highest id along with one
/// of its schemas.
fn highest_ids(
    registry: &mut Registry,
    versions: &[Version],
) -> Result<BTreeMap<String, i32>, Failure> {
    if let Ok(all) = registry.get::<BTreeMap<String, i32>>("/v1/metadata/highest-ids") {
        let scope = |name: String| if name == "." { String::new() } else { format!(":{name}:") };
        return Ok(all.into_iter().map(|(name, id)| (scope(name), id)).collect());
    }
    let mut ids = BTreeMap::new();
    for (scope, one) in BTreeMap::from_iter(versions.iter().map(|it| (context(&it.subject), it))) {
        let (id, subject) = (one.id, encoded(&one.subject));
        let path = format!("/schemas/ids/{id}?fetchMaxId=true&subject={subject}");
        let schema = found(registry.get::<Value>(&path))?.unwrap_or_default();
        let highest = schema["maxId"].as_i64().and_then(|id| i32::try_from(id).ok());
        ids.extend(highest.map(|id| (scope.to_owned(), id)));
    }
    Ok(ids)
}

/// Refuses an alias, through which an import would change another subject.
fn own_versions(registry: &mut Registry, subject: &str) -> Result<Vec<Version>, Failure> {
    let versions = found(registry.versions(subject, true))?.ok_or_else(|| {
        Failure::Declined(format!("`{subject}` was deleted meanwhile; try again"))
    })?;
    if let Some(other) = versions.iter().find(|version| version.subject != subject) {
        return Err(Failure::Declined(format!(
            "the schemas of `{subject}` cannot be read while it is an alias of `{}`; \
             remove the alias from its config",
            other.subject
        )));
    }
    Ok(versions)
}

/// Also reads the versions that an alias hides, which consumers still get by their ids.
pub(super) fn all_versions(
    registry: &mut Registry,
    subject: &str,
) -> Result<Vec<Version>, Failure> {
    let shown = found(registry.versions(subject, true))?;
    if let Some(own) = shown.filter(|all| all.iter().all(|one| one.subject == subject)) {
        return Ok(own);
    }
    let (live, mut all) = (listed(registry, subject, false)?, listed(registry, subject, true)?);
    for one in &mut all {
        one.deleted = !live.iter().any(|other| other.version == one.version);
    }
    Ok(all)
}

/// A subject's versions in `GET /schemas`, which follows no alias.
fn listed(
    registry: &mut Registry,
    subject: &str,
    with_deleted: bool,
) -> Result<Vec<Version>, Failure> {
    let path = format!("/schemas?subjectPrefix={}&deleted={with_deleted}", encoded(subject));
    let mut all = BTreeMap::<(String, i32), Version>::new();
    loop {
        let offset = all.len();
        let page: Vec<Version> = registry.get(&format!("{path}&offset={offset}&limit=100"))?;
        all.extend(page.into_iter().map(|one| ((one.subject.clone(), one.version), one)));
        if all.len() == offset {
            return Ok(all.into_values().filter(|one| one.subject == subject).collect());
        }
    }
}

/// Pages are short, because they also have the schemas.
fn aliases(registry: &mut Registry) -> Result<Vec<String>, Failure> {
    let path = "/schemas?subjectPrefix=%3A%2A%3A&aliases=true&latestOnly=true&deleted=true";
    let all = found(registry.list_by::<Aliased>(path, 500))?.unwrap_or_default();
    Ok(all.into_iter().filter_map(|one| one.aliases).flatten().collect())
}
