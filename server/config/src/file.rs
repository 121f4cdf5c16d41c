//! Reads a file of settings, and detects its encoding and its format.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use super::origin::Origin;
use super::problem::{Problem, Rejected, Wrong};
use super::security_names as names;
use super::{core_names, kafka_only, properties, table, toml_file};

/// A file's text and format.
#[derive(Clone, PartialEq, Eq)]
pub struct ConfigFile {
    pub(super) path: Arc<str>,
    pub(super) format: FileFormat,
    pub(super) text: String,
}

/// Without the text, which may have secrets.
impl fmt::Debug for ConfigFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConfigFile").field("path", &self.path).finish_non_exhaustive()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileFormat {
    Toml,
    Properties,
    /// Neither; the text completes "the file ...".
    Other(&'static str),
}

impl ConfigFile {
    /// A file of this text; its format follows from the path's extension, else from the text.
    #[must_use]
    pub fn new(path: &str, text: String) -> ConfigFile {
        let path = Arc::from(path);
        ConfigFile { format: format(&path, &text), path, text }
    }

    /// A file of this text in TOML, or else as properties.
    #[must_use]
    pub fn in_format(path: &str, text: String, is_toml: bool) -> ConfigFile {
        let format = if is_toml { FileFormat::Toml } else { FileFormat::Properties };
        ConfigFile { path: Arc::from(path), format, text }
    }

    /// The decoded text.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether it is TOML; `None` if it is not properties either.
    #[must_use]
    pub fn is_toml(&self) -> Option<bool> {
        match self.format {
            FileFormat::Toml => Some(true),
            FileFormat::Properties => Some(false),
            FileFormat::Other(_) => None,
        }
    }

    /// Reads the file at `path`.
    ///
    /// # Errors
    /// When the system does not let it be read, or it is not text.
    pub fn read(path: &Path) -> Result<ConfigFile, Rejected> {
        let name = path.display().to_string();
        let bytes = std::fs::read(path).map_err(|error| (0, Wrong::Unreadable(error.to_string())));
        match bytes.and_then(|bytes| decode(&bytes, extension(&name) == "properties")) {
            Ok(text) => Ok(ConfigFile::new(&name, text)),
            Err((line, wrong)) => {
                let origin = Origin::File { path: Arc::from(name), line };
                Err(Rejected { problems: vec![Problem { origin, wrong }], notices: Vec::new() })
            }
        }
    }
}

fn extension(path: &str) -> &str {
    Path::new(path).extension().and_then(|extension| extension.to_str()).unwrap_or_default()
}

/// The text without a byte order mark. An error has its line, or 0 for the whole file.
fn decode(bytes: &[u8], is_properties: bool) -> Result<String, (usize, Wrong)> {
    match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            return Err((0, Wrong::Encoding("the file is UTF-32")));
        }
        [0xff, 0xfe, ..]
        | [0xfe, 0xff, ..]
        | [1..=0xff, 0, 1..=0xff, 0, ..]
        | [0, 1..=0xff, 0, 1..=0xff, ..] => {
            return Err((0, Wrong::Encoding("the file is UTF-16")));
        }
        _ => {}
    }
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    let line = |offset: usize| bytes[..offset].split(|byte| *byte == b'\n').count();
    if let Some(offset) = bytes.iter().position(|byte| *byte == 0) {
        let why = "the line has a NUL byte, as UTF-16 and binary files do";
        return Err((line(offset), Wrong::Encoding(why)));
    }
    match str::from_utf8(bytes) {
        // Files that were concatenated have a mark each.
        Ok(text) => Ok(text.replace("\n\u{feff}", "\n")),
        // Java reads these as Latin-1, in which a byte is a character.
        Err(_) if is_properties => Ok(bytes.iter().copied().map(char::from).collect()),
        Err(error) => Err((line(error.valid_up_to()), Wrong::Encoding("the line is not UTF-8"))),
    }
}

/// Any text parses as properties, so the signs of other formats are looked for first. Flat YAML
/// without quotes means the same as properties, and is read so.
fn format(path: &Arc<str>, text: &str) -> FileFormat {
    let extension = extension(path);
    if extension == "toml" || (extension != "properties" && toml_file::is_toml(text)) {
        return FileFormat::Toml;
    }
    let is_content = |line: &&str| !line.trim().is_empty() && !line.trim().starts_with(['#', '!']);
    let lines: Vec<&str> = text.split(['\n', '\r']).filter(is_content).collect();
    match lines.first().and_then(|line| line.trim_start().chars().next()) {
        Some('{') => return FileFormat::Other("is JSON"),
        Some('[') if extension == "json" => return FileFormat::Other("is JSON"),
        Some('<') => return FileFormat::Other("is XML"),
        _ if lines.windows(2).any(|pair| is_nested_yaml(pair[0], pair[1])) => {
            return FileFormat::Other("is YAML");
        }
        _ if extension == "properties" => return FileFormat::Properties,
        _ => {}
    }
    let (entries, _) = properties::parse(path, text);
    let ours = || entries.iter().filter(|entry| table::find_broker(&entry.name).is_some());
    let quoted = || ours().filter(|entry| is_quoted_or_array(&entry.raw.to_string()));
    // A rack is any text, so Kafka accepts it with quotes too.
    // So are most security settings.
    let is_text = |name: &str| name == "broker.rack" || names::row(name).is_some();
    let has_toml_value = quoted().any(|entry| !is_text(&entry.name));
    let has_table = lines.iter().any(|line| line.trim_start().starts_with('['));
    let has_setting = ours().next().is_some()
        || entries.iter().any(|entry| core_names::parse_name(&entry.name).is_some())
        || entries.iter().any(|entry| kafka_only::unsupported(&entry.name, "").is_some());
    match extension {
        "yaml" | "yml" if quoted().next().is_some() || !has_setting => FileFormat::Other("is YAML"),
        _ if has_toml_value || has_table => FileFormat::Toml,
        _ if has_setting || entries.is_empty() => FileFormat::Properties,
        _ => FileFormat::Other("has no setting of a broker"),
    }
}

/// Whether `parent` opens a YAML mapping or list, and `child` is its first item.
fn is_nested_yaml(parent: &str, child: &str) -> bool {
    let indent = |line: &str| line.len() - line.trim_start().len();
    let opens = parent.split(" #").next().is_some_and(|key| key.trim_end().ends_with(':'));
    let is_item = child.trim_start().starts_with("- ")
        || (indent(child) > indent(parent) && child.contains(':'));
    opens && !parent.contains('=') && is_item
}

/// Whether a value is written as a string or an array of TOML. `[::1]:9092` is neither.
fn is_quoted_or_array(value: &str) -> bool {
    let value = value.split('#').next().unwrap_or_default().trim();
    value.starts_with(['"', '\'', '“', '‘'])
        || value == "["
        || (value.starts_with('[') && value.ends_with(']'))
}
