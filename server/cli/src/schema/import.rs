//! `corelog schema import`

use std::fmt;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::arguments::RegistryArguments;
use super::file::{bad_file, read_text};
use super::plan::{IMPORT, Plan, plan};
use super::snapshot::{FORMAT, GLOBAL, Snapshot};
use crate::failure::Failure;
use crate::output::{counted, print};
use crate::progress;
use crate::registry::{Registry, Version, encoded, found, setting_path};

const EXPORT_BYTES: u64 = 1 << 30;

#[derive(Debug, Args)]
pub(crate) struct ImportArguments {
    /// What `corelog schema export` wrote, or - for standard input
    file: PathBuf,
    /// Leave the config and the mode of the registry as a whole unchanged
    #[arg(long)]
    keep_global: bool,
    /// Look for conflicts and count the changes, but make none
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    registry: RegistryArguments,
}

#[derive(Serialize)]
struct Imported {
    dry_run: bool,
    imported: usize,
    /// The versions that the registry had already.
    present: usize,
    soft_deleted: usize,
    configs: usize,
    modes: usize,
    /// The contexts whose ids continue above a permanently deleted schema's.
    highest_ids: usize,
}

pub(super) fn run(arguments: &ImportArguments) -> Result<(), Failure> {
    let mut wanted = read(&arguments.file)?;
    for scope in ["", GLOBAL].into_iter().filter(|_| arguments.keep_global) {
        wanted.configs.remove(scope);
        wanted.modes.remove(scope);
    }
    let mut registry = arguments.registry.open()?;
    let known = Snapshot::read(&mut registry, wanted.scopes())?;
    let plan = plan(&wanted, &known)
        .map_err(|why| Failure::Declined(format!("nothing was imported: {why}")))?;
    if !arguments.dry_run {
        apply(&mut registry, &plan, "import")?;
    }
    let modes = wanted.modes.iter().filter(|(scope, mode)| known.modes.get(*scope) != Some(mode));
    let imported = Imported {
        dry_run: arguments.dry_run,
        imported: plan.imports.len(),
        present: wanted.versions.len() - plan.imports.len(),
        soft_deleted: plan.deletes.len(),
        configs: plan.configs.len(),
        modes: modes.count(),
        highest_ids: plan.placeholders.len(),
    };
    print(arguments.registry.output, &imported)
}

fn read(path: &Path) -> Result<Snapshot, Failure> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Head {
        corelog_schema_export: u32,
    }
    let text = read_text(path, EXPORT_BYTES)?;
    let foreign = |error| bad_file(path, format_args!("is no whole export of schemas: {error}"));
    let format = serde_json::from_str::<Head>(&text).map_err(foreign)?.corelog_schema_export;
    if !(1..=FORMAT).contains(&format) {
        return Err(bad_file(path, format_args!("has format {format}; use a later Corelog")));
    }
    serde_json::from_str(&text).map_err(foreign)
}

/// `what` is to be repeated after a failure.
pub(super) fn apply(registry: &mut Registry, plan: &Plan<'_>, what: &str) -> Result<(), Failure> {
    let mut opened = 0;
    let Err(failure) = change(registry, plan, &mut opened) else { return Ok(()) };
    let mut before = plan.opened.iter().take(opened);
    let state = match before.try_for_each(|(subject, mode)| set_mode(registry, subject, *mode)) {
        Ok(()) => "",
        Err(_) => " and to end the IMPORT mode of its subjects",
    };
    Err(Failure::Declined(format!("{failure}; repeat the {what} to finish it{state}")))
}

/// `opened` counts the subjects that have entered IMPORT mode.
fn change(registry: &mut Registry, plan: &Plan<'_>, opened: &mut usize) -> Result<(), Failure> {
    let about = |what: &dyn fmt::Display| {
        progress::set(what);
        let what = what.to_string();
        move |failure| Failure::Declined(format!("{what}: {failure}"))
    };
    for subject in &plan.leftovers {
        let failed = about(&format_args!("deleting `{subject}`"));
        purge(registry, subject).map_err(failed)?;
    }
    for version in &plan.placeholders {
        let failed = about(&format_args!("reserving the ids up to {}", version.id));
        set_mode(registry, &version.subject, Some(IMPORT))
            .and_then(|()| import(registry, version))
            .and_then(|()| purge(registry, &version.subject))
            .map_err(failed)?;
    }
    for subject in plan.opened.keys() {
        let failed = about(&format_args!("setting the mode of `{subject}`"));
        set_mode(registry, subject, Some(IMPORT)).map_err(failed)?;
        *opened += 1;
    }
    for version in &plan.imports {
        let failed = about(&format_args!("importing {version}"));
        import(registry, version).map_err(failed)?;
    }
    for version in &plan.deletes {
        let failed = about(&format_args!("soft-deleting {version}"));
        let path = format!("/subjects/{}/versions/{}", encoded(&version.subject), version.version);
        found(registry.delete::<Value>(&path)).map_err(failed)?;
    }
    for (scope, config) in &plan.configs {
        let (path, mut config) = (setting_path("config", scope), (*config).clone());
        if let Some(level) = config.remove("compatibilityLevel") {
            config.insert("compatibility".to_owned(), level);
        }
        let failed = about(&format_args!("setting {path}"));
        registry.put(&path, &Value::Object(config)).map_err(failed)?;
    }
    for (scope, mode) in &plan.modes {
        let failed = about(&format_args!("setting {}", setting_path("mode", scope)));
        set_mode(registry, scope, *mode).map_err(failed)?;
    }
    Ok(())
}

fn import(registry: &mut Registry, version: &Version) -> Result<(), Failure> {
    let mut body = version.request();
    (body["id"], body["version"]) = (version.id.into(), version.version.into());
    let path = format!("/subjects/{}/versions", encoded(&version.subject));
    let response: Value = registry.post(&path, &body)?;
    match response["id"] == version.id {
        true => Ok(()),
        false => Err(Failure::Declined(format!(
            "the registry has assigned id {} in place of {}",
            response["id"], version.id
        ))),
    }
}

/// Deletes a subject permanently, and with that its mode.
fn purge(registry: &mut Registry, subject: &str) -> Result<(), Failure> {
    let path = format!("/subjects/{}", encoded(subject));
    found(registry.delete::<Value>(&path))?;
    found(registry.delete::<Value>(&format!("{path}?permanent=true"))).map(drop)
}

/// Without `force`, IMPORT refuses live versions and removes the soft-deleted ones.
fn set_mode(registry: &mut Registry, scope: &str, mode: Option<&str>) -> Result<(), Failure> {
    let path = setting_path("mode", scope);
    match mode {
        Some(mode) => registry.put(&format!("{path}?force=true"), &json!({"mode": mode})),
        None => found(registry.delete::<Value>(&path)).map(drop),
    }
}

impl fmt::Display for Imported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {} ({} present already), {}, {} and {}",
            if self.dry_run { "would import" } else { "imported" },
            counted(self.imported, "version"),
            self.present,
            counted(self.soft_deleted, "soft delete"),
            counted(self.configs, "config"),
            counted(self.modes, "mode"),
        )?;
        match self.highest_ids {
            0 => Ok(()),
            count => write!(f, ", and the highest id of {}", counted(count, "context")),
        }
    }
}
