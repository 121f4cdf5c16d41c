//! Compares the settings that apply, since a registry's defaults are not in its topic.

use std::collections::BTreeMap;

use corelog_client::shell;
use serde_json::{Value, json};

use super::report::Difference;
use super::{Side, ask};
use crate::failure::Failure;
use crate::progress;
use crate::registry::{context, found, setting_path};
use crate::schema::settings::effective;
use crate::schema::snapshot::GLOBAL;

const LEVEL: &str = "compatibilityLevel";
const MODE: &str = "mode";

type Settings = BTreeMap<String, Value>;

/// The config and the mode of a scope. Registries differ in which defaults they spell out. The old
/// one may not show the checks in its properties, so those of the config `assumed` stand in.
fn read(side: &mut Side, scope: &str, assumed: &Value) -> Result<Settings, Failure> {
    let config = ask(&mut side.registry, |it| effective(it, "config", scope))?;
    let mode = ask(&mut side.registry, |it| found(effective(it, MODE, scope)))?;
    let fields = assumed["validateFields"].as_bool().unwrap_or(false);
    let schemas = assumed["validateNewSchemas"].as_bool().unwrap_or(true);
    let defaults = json!({
        LEVEL: "BACKWARD", MODE: "READWRITE", "normalize": false, "validateFields": fields,
        "validateNewSchemas": schemas, "alias": null, "compatibilityGroup": null,
        "defaultMetadata": null, "overrideMetadata": null, "defaultRuleSet": null,
        "overrideRuleSet": null,
    });
    let mode = mode.unwrap_or_default();
    let settings = defaults.as_object().into_iter().flatten().map(|(name, default)| {
        let own = if name == MODE { &mode[name] } else { &config[name] };
        (name.clone(), if own.is_null() { default } else { own }.clone())
    });
    Ok(settings.collect())
}

fn has_own(side: &Side, scope: &str, name: &str) -> bool {
    match name {
        MODE => side.snapshot.modes.contains_key(scope),
        _ => side.snapshot.configs.get(scope).is_some_and(|config| config.contains_key(name)),
    }
}

pub(super) fn compare(old: &mut Side, new: &mut Side) -> Result<Vec<Difference>, Failure> {
    let mut scopes = &(&old.snapshot.scopes() | &new.snapshot.scopes()) | &old.contexts;
    scopes.insert(String::new());
    // Older registries lack this scope, and its settings show in the others.
    scopes.remove(GLOBAL);
    let (mut differences, mut outer) = (Vec::new(), BTreeMap::<&str, [Settings; 2]>::new());
    let assumed = ask(&mut new.registry, |it| effective(it, "config", ""))?;
    // A context is a prefix of its subjects, and so comes before them.
    for (index, scope) in scopes.iter().enumerate() {
        progress::set(format_args!("comparing settings {} of {}", index + 1, scopes.len()));
        let (there, here) = (read(old, scope, &assumed)?, read(new, scope, &assumed)?);
        for (name, value) in there.iter().filter(|(name, value)| here[*name] != **value) {
            let is_reported = !has_own(old, scope, name)
                && !has_own(new, scope, name)
                && outer
                    .get(context(scope))
                    .is_some_and(|[old, new]| old[name] == *value && new[name] == here[name]);
            if !is_reported {
                differences.push(difference(scope, name, value, &here[name], &new.registry.url()));
            }
        }
        if context(scope) == scope {
            outer.insert(scope, [there, here]);
        }
    }
    Ok(differences)
}

fn difference(scope: &str, name: &str, old: &Value, new: &Value, url: &str) -> Difference {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let (kind, noun) = match name {
        LEVEL => ("level", "level"),
        MODE => (MODE, MODE),
        _ => ("config", name),
    };
    let (there, here) = (text(old), text(new));
    let flags = format!("{} {}", shell::flag("set", &there), shell::flag("registry", url));
    let (setting, command) = match scope {
        "" => (format!("the default {noun}"), format!("corelog schema {kind} {flags}")),
        _ => {
            let command = shell::command(&format!("schema {kind}"), scope, &flags);
            (format!("the {noun} of `{scope}`"), command)
        }
    };
    let remedy = match name {
        LEVEL if context(scope) == scope => format!(
            "if the old registry has that level from its properties, set \
             schema.compatibility.level={there} on every node and restart the nodes; or else run \
             `{command}`"
        ),
        LEVEL => format!("run `{command}`"),
        MODE => format!("unless the mode was changed only for the switch, run `{command}`"),
        _ => format!(
            "send {} with PUT {} to the registry that accepts changes",
            json!({name: old}),
            setting_path("config", scope)
        ),
    };
    let problem = format!("{setting} is {there} in the old registry, and {here} in the new one");
    Difference::new(kind, scope, problem, &remedy)
}
