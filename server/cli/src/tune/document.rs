//! The text of a tuned file: the operator's own text, unchanged, between two generated blocks.

use std::io::{self, Write};
use std::path::Path;

use corelog_config::load::ConfigFile;
use corelog_host::core_list;
use toml::Value;

use crate::escape::Escaped;
use crate::failure::Failure;

const BEGIN: &str = "# BEGIN corelog tune. Its next run replaces this block.";
const END: &str = "# END corelog tune";
const COMMENT_COLUMNS: usize = 98;

/// Settings with the reasons for them. Either may be missing.
#[derive(Debug, Default)]
pub(super) struct Section {
    /// A paragraph each.
    pub(super) reasons: Vec<String>,
    /// The cores that the settings are for; empty for the whole broker.
    pub(super) cores: Vec<u16>,
    pub(super) settings: Vec<(String, Value)>,
}

impl Section {
    pub(super) fn comment(reason: impl Into<String>) -> Section {
        Section { reasons: vec![reason.into()], ..Section::default() }
    }

    pub(super) fn set(&mut self, name: &str, value: impl Into<Value>) {
        self.settings.push((name.to_owned(), value.into()));
    }
}

/// The operator's own text.
pub(super) struct Document {
    name: String,
    is_toml: bool,
    /// Settings from flags. They are outside the blocks, so that the next run keeps them.
    prefix: String,
    /// The lines of earlier blocks are `None`, so that errors name the file's line numbers.
    lines: Vec<Option<String>>,
}

impl Document {
    pub(super) fn empty() -> Document {
        let name = "the flags".to_owned();
        Document { name, is_toml: true, prefix: String::new(), lines: Vec::new() }
    }

    pub(super) fn of(path: &Path, file: &ConfigFile, is_toml: bool) -> Result<Document, Failure> {
        let (name, mut open, mut lines) = (path.display().to_string(), None, Vec::new());
        for (number, line) in (1..).zip(file.text().lines()) {
            match (line.trim(), open) {
                (BEGIN, Some(_)) => break,
                (BEGIN, None) => open = Some(number),
                _ => {}
            }
            lines.push(open.is_none().then(|| line.to_owned()));
            open = open.filter(|_| line.trim() != END);
        }
        if let Some(number) = open {
            let why = format!("{name}:{number}: this block has no `{END}` line; add it");
            return Err(Failure::Declined(why));
        }
        Ok(Document { name, is_toml, prefix: String::new(), lines })
    }

    pub(super) fn is_toml(&self) -> bool {
        self.is_toml
    }

    /// The number of the first line with a setting that the flags of `other` do not set.
    pub(super) fn first_setting_outside(&self, other: &Document) -> Option<usize> {
        let is_lost = |line: &str| {
            !line.trim().is_empty()
                && !line.trim().starts_with(['#', '!'])
                && !other.prefix.lines().any(|flag| key(flag) == key(line))
        };
        self.lines.iter().position(|line| line.as_deref().is_some_and(is_lost)).map(|at| at + 1)
    }

    pub(super) fn prepend(&mut self, name: &str, value: &str) {
        self.prefix.insert_str(0, &self.line(name, &value.into()));
    }

    /// The operator's settings, for the loader.
    pub(super) fn file(&self) -> ConfigFile {
        let lines = self.lines.iter().map(|line| line.as_deref().unwrap_or_default());
        self.file_of(format!("{}{}", self.prefix, Vec::from_iter(lines).join("\n")))
    }

    /// Another text in this document's format.
    pub(super) fn file_of(&self, text: String) -> ConfigFile {
        ConfigFile::in_format(&self.name, text, self.is_toml)
    }

    /// The tuned text. In TOML, plain keys must precede the operator's tables, and new tables must
    /// follow the operator's keys.
    pub(super) fn with(&self, sections: &[Section]) -> String {
        let block = |of_cores: bool| {
            let sections = sections.iter().filter(|section| section.cores.is_empty() != of_cores);
            let texts: Vec<String> = sections.map(|section| self.section(section)).collect();
            (!texts.is_empty()).then(|| format!("{BEGIN}\n\n{}\n{END}", texts.join("\n")))
        };
        let lines: Vec<&str> = self.lines.iter().flatten().map(String::as_str).collect();
        let own = format!("{}{}", self.prefix, lines.join("\n").trim_matches('\n'));
        let own = Some(own.trim_end_matches('\n').to_owned()).filter(|own| !own.is_empty());
        let parts: Vec<String> = [block(false), own, block(true)].into_iter().flatten().collect();
        parts.join("\n\n") + "\n"
    }

    fn section(&self, section: &Section) -> String {
        let mut text: String = section.reasons.iter().map(|reason| comment(reason)).collect();
        let cores = core_list::format(&section.cores);
        let mut prefix = String::new();
        match (self.is_toml, cores.as_str()) {
            (_, "") => {}
            (true, list) if list.contains(',') => text += &format!("[core.\"{list}\"]\n"),
            (true, range) => text += &format!("[core.{range}]\n"),
            (false, _) => prefix = format!("core.{cores}."),
        }
        for (name, value) in &section.settings {
            text += &self.line(&format!("{prefix}{name}"), value);
        }
        text
    }

    fn line(&self, name: &str, value: &Value) -> String {
        match (self.is_toml, value) {
            // A quoted key cannot collide with one of the operator's tables.
            (true, _) if name.contains('.') => format!("\"{name}\" = {value}\n"),
            (true, _) => format!("{name} = {value}\n"),
            (false, Value::String(text)) => {
                let text = text.replace('\\', "\\\\").replace('\n', "\\n").replace('\r', "\\r");
                format!("{name}={text}\n")
            }
            (false, _) => format!("{name}={value}\n"),
        }
    }
}

fn key(line: &str) -> &str {
    line.split_once('=').map_or(line, |(key, _)| key).trim().trim_matches('"')
}

/// A paragraph as wrapped comment lines.
fn comment(paragraph: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in Escaped(paragraph).to_string().split(' ') {
        match lines.last_mut().filter(|line| line.len() + word.len() < COMMENT_COLUMNS) {
            Some(line) => line.extend([" ", word]),
            None => lines.push(format!("# {word}")),
        }
    }
    lines.join("\n") + "\n"
}

pub(super) fn print(text: &str) -> Result<(), Failure> {
    crate::progress::stop();
    Ok(io::stdout().lock().write_all(text.as_bytes())?)
}
