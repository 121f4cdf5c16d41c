//! `corelog config check`: the effective settings, or all errors.

use serde::Serialize;
use serde_json::{Value, json};

use super::load::Loaded;
use super::notice::{Detail, Notice};
use super::origin::Source;
use super::problem::Rejected;
use super::setting::Setting;
use super::table;

/// The outcome of `load::load`, for people: effective values that are not the default, with where
/// they come from; what to know; what is wrong.
#[must_use]
pub fn report(outcome: &Result<Loaded, Rejected>) -> String {
    match outcome {
        Ok(loaded) => {
            let values: String = values(loaded).iter().map(Effective::line).collect();
            format!("{values}{}ok\n", notices(&loaded.notices))
        }
        Err(rejected) => {
            let problems: String =
                rejected.problems.iter().map(|problem| format!("error: {problem}\n")).collect();
            format!("{}{problems}", notices(&rejected.notices))
        }
    }
}

/// The same for programs.
#[must_use]
pub fn json(outcome: &Result<Loaded, Rejected>) -> Value {
    let (settings, notices, problems) = match outcome {
        Ok(loaded) => (values(loaded), &loaded.notices, &[][..]),
        Err(rejected) => (Vec::new(), &rejected.notices, &rejected.problems[..]),
    };
    let notes: Vec<String> = notices.iter().map(ToString::to_string).collect();
    let errors: Vec<String> = problems.iter().map(ToString::to_string).collect();
    json!({"ok": outcome.is_ok(), "settings": settings, "notes": notes, "errors": errors})
}

#[derive(Serialize)]
struct Effective {
    name: String,
    /// Null when it is secret.
    value: Option<String>,
    source: String,
}

impl Effective {
    fn line(&self) -> String {
        let value = self.value.as_deref().unwrap_or("(hidden)");
        format!("{} = {value}  ({})\n", self.name, self.source)
    }
}

fn values(loaded: &Loaded) -> Vec<Effective> {
    let of_cores = loaded.config.layout().entries.iter().map(|entry| Effective {
        name: entry.name(),
        value: Some(entry.value.to_string()),
        source: entry.origin.to_string(),
    });
    let of_listeners = loaded.config.settings().written().filter_map(|(name, assigned)| {
        let value = table::find_prefixed(name)?.shown(&assigned.value);
        Some(Effective { name: name.to_owned(), value, source: assigned.origin.to_string() })
    });
    table::broker()
        .filter_map(|row| value(loaded, row))
        .chain(of_listeners)
        .chain(of_cores)
        .collect()
}

fn value(loaded: &Loaded, setting: &Setting) -> Option<Effective> {
    let assigned = loaded.config.settings().effective(setting.name)?;
    if assigned.origin.source() == Source::Default {
        return None;
    }
    let value = setting.shown(&assigned.value);
    Some(Effective { name: setting.name.to_owned(), value, source: assigned.origin.to_string() })
}

fn notices(notices: &[Notice]) -> String {
    let line = |notice: &Notice| match notice.detail {
        Detail::Warning => format!("warning: {notice}\n"),
        Detail::Whole | Detail::Name => format!("note: {notice}\n"),
    };
    notices.iter().map(line).collect()
}
