//! `corelog config list`: the table, for people and for programs.

use serde::Serialize;

use super::setting::{Effect, Kind, Scope, Setting};
use super::{docs, table};

/// How to print the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListFormat {
    /// A paragraph each.
    Text,
    /// One array of objects.
    Json,
    /// The page of the documentation.
    Markdown,
}

/// Every setting, the broker's first.
#[must_use]
pub fn list(format: ListFormat) -> String {
    let rows = table::broker().chain(table::core()).chain(table::topic()).chain(table::group());
    let rows = rows.map(SettingRow::new);
    match format {
        ListFormat::Text => rows.map(|row| row.text()).collect(),
        ListFormat::Markdown => docs::markdown(),
        // Serializing strings to a string cannot fail; if it did, nothing would be printed.
        ListFormat::Json => {
            serde_json::to_string_pretty(&rows.collect::<Vec<SettingRow>>()).unwrap_or_default()
        }
    }
}

#[derive(Serialize)]
struct SettingRow {
    name: &'static str,
    scope: &'static str,
    #[serde(rename = "type")]
    kind: String,
    unit: Option<&'static str>,
    default: Option<&'static str>,
    allowed: String,
    change: &'static str,
    effect: &'static str,
    aliases: &'static [&'static str],
    inherits_from: Vec<&'static str>,
    documentation: String,
}

impl SettingRow {
    fn new(setting: &'static Setting) -> SettingRow {
        SettingRow {
            name: setting.name,
            scope: scope_name(setting.scope),
            kind: format!("{:?}", setting.config_type()).to_ascii_lowercase(),
            unit: unit_name(setting.kind),
            default: setting.default,
            allowed: setting.allowed(),
            change: setting.change.name(),
            effect: effect_name(setting.effect),
            aliases: setting.aliases,
            inherits_from: setting.scope.inherits_from(),
            documentation: setting.documentation(),
        }
    }

    fn text(&self) -> String {
        let SettingRow { name, scope, kind, allowed, change, documentation, .. } = self;
        let default = self.default.unwrap_or("(unset)");
        let unit = self.unit.map(|unit| format!(" of {unit}")).unwrap_or_default();
        let mut text = format!("{name}  [{scope}, {kind}{unit}, {change}]\n    {documentation}\n");
        text.push_str(&format!("    default {default}; allowed: {allowed}\n"));
        if !self.aliases.is_empty() {
            text.push_str(&format!("    also called {}\n", self.aliases.join(", ")));
        }
        if !self.inherits_from.is_empty() {
            text.push_str(&format!("    inherits from {}\n", self.inherits_from.join(", ")));
        }
        text.push('\n');
        text
    }
}

fn unit_name(kind: Kind) -> Option<&'static str> {
    match kind {
        Kind::Number(number) => number.unit.name(),
        Kind::Bool | Kind::Double(..) | Kind::Choice(_) | Kind::Text(_) | Kind::List(_) => None,
    }
}

fn scope_name(scope: Scope) -> &'static str {
    match scope {
        Scope::Broker | Scope::TopicDefault(_) => "broker",
        Scope::Topic(_) => "topic",
        Scope::Group(_) => "group",
        Scope::Core(_) => "core",
    }
}

fn effect_name(effect: Effect) -> &'static str {
    match effect {
        Effect::Full => "full",
        Effect::Partly(_) => "partly",
        Effect::Later(_) => "later",
        Effect::Never(_) => "never",
    }
}
