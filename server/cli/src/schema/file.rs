//! Reads a schema or an export from a file, as editors and shells save them.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use clap::{Args, ValueEnum};
use corelog_console::log_refusal;
use corelog_schema::Format;
use corelog_schema::json::Json;
use corelog_schema::limits::{REFERENCES, SCHEMA_BYTES};
use corelog_schema::outline::{Outline, is_built_in};

use super::keywords::is_data;
use crate::embedded::{current, is_stdin_terminal, stdin};
use crate::failure::Failure;
use crate::progress;
use crate::registry::{Name, Reference, Registry, Version, found, within};

/// Above what registries take, so that the registry's own limit decides.
pub(super) const SCHEMA_FILE_BYTES: u64 = 16 << 20;

#[derive(Clone, Copy, Debug, ValueEnum)]
enum FormatName {
    Avro,
    #[value(alias = "proto")]
    Protobuf,
    #[value(alias = "json-schema")]
    Json,
}

/// What a file does not say of its schema.
#[derive(Debug, Args)]
pub(super) struct FileFlags {
    /// The file's language [default: by the extension .avsc, .proto or .json]
    #[arg(long, alias = "type", value_enum, ignore_case = true)]
    format: Option<FormatName>,
    /// A registered schema that the file refers to by NAME: an Avro full name, the path of an
    /// import, or a $ref; may be repeated
    #[arg(long = "reference", value_name = "NAME=SUBJECT[@VERSION]", value_parser = reference)]
    references: Vec<(String, Name)>,
}

fn reference(text: &str) -> Result<(String, Name), &'static str> {
    let parts = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, target) = parts.ok_or("write NAME=SUBJECT or NAME=SUBJECT@VERSION")?;
    Ok((name.to_owned(), target.parse()?))
}

impl FileFlags {
    /// The file's schema as a version of `subject` that has no number yet.
    pub(super) fn read(
        &self,
        path: &Path,
        subject: &str,
        registry: &mut Registry,
    ) -> Result<Version, Failure> {
        let (format, schema) = self.text(path)?;
        let references = self.stated(subject, registry)?;
        let (subject, schema_type) = (subject.to_owned(), format.name().to_owned());
        let mut draft = Version { subject, schema_type, references, schema, ..Version::default() };
        refer_to_subjects(registry, format, &mut draft)?;
        Ok(draft)
    }

    pub(super) fn text(&self, path: &Path) -> Result<(Format, String), Failure> {
        if !is_standard(path) && path.is_dir() {
            return Err(bad_file(path, "is a directory; `register` and `check` take one as --dir"));
        }
        let schema = read_text(path, SCHEMA_FILE_BYTES)?;
        check_size(schema.len(), current().is_some()).map_err(|why| bad_file(path, why))?;
        let format = format_of(self.format, path, &schema).map_err(|why| bad_file(path, why))?;
        Ok((format, schema))
    }

    /// The references of the flags, for a schema of `subject`.
    pub(super) fn stated(
        &self,
        subject: &str,
        registry: &mut Registry,
    ) -> Result<Vec<Reference>, Failure> {
        let mut references = Vec::new();
        for (name, target) in &self.references {
            let version = registry.version(&within(subject, &target.subject), target.version)?;
            let (name, subject) = (name.clone(), target.subject.clone());
            references.push(Reference { name, subject, version: version.version });
        }
        Ok(references)
    }
}

/// A reference from a schema of `subject` to the subject `name`, if that exists.
pub(super) fn latest_reference(
    registry: &mut Registry,
    subject: &str,
    name: &str,
) -> Result<Option<Reference>, Failure> {
    let live = found(registry.numbers(&within(subject, name), false))?.unwrap_or_default();
    let (name, subject) = (name.to_owned(), name.to_owned());
    Ok(live.last().map(|&version| Reference { name, subject, version }))
}

/// Takes the imports without a reference from the subjects of their names. A draft that is valid
/// without them stays as it is, and so keeps its id.
fn refer_to_subjects(
    registry: &mut Registry,
    format: Format,
    draft: &mut Version,
) -> Result<(), Failure> {
    let mut names = Outline::of(format, &draft.schema).unwrap_or_default().imports;
    names.truncate(REFERENCES);
    names.retain(|name| {
        !is_built_in(format, name) && draft.references.iter().all(|it| it.name != *name)
    });
    if names.is_empty() || !matches!(registry.parse(draft), Err(Failure::BadSchema(_))) {
        return Ok(());
    }
    let mut missing = Vec::new();
    for name in names {
        match latest_reference(registry, &draft.subject, &name) {
            Ok(Some(reference)) => {
                let number = reference.version;
                progress::note(format_args!("`{name}` is version {number} of that subject"));
                draft.references.push(reference);
            }
            Ok(None) | Err(Failure::RegistryRefused(_)) => missing.push(name),
            Err(failure) => return Err(failure),
        }
    }
    if !missing.is_empty() && current().is_none() {
        progress::note(format_args!(
            "no subject was found for {}; with --include DIRECTORY, `register` and `check` take \
             imports from files",
            missing.join(", ")
        ));
    }
    Ok(())
}

/// The tree of a JSON text takes many times its size, and the console's commands share memory.
fn check_size(bytes: usize, is_in_console: bool) -> Result<(), String> {
    if !is_in_console || bytes <= SCHEMA_BYTES {
        return Ok(());
    }
    let why = format!("is larger than {} MiB, the limit of a schema", SCHEMA_BYTES >> 20);
    log_refusal(&format!("the input {why}"));
    Err(why)
}

pub(super) fn is_standard(path: &Path) -> bool {
    path == Path::new("-")
}

pub(super) fn bad_file(path: &Path, why: impl std::fmt::Display) -> Failure {
    match is_standard(path) {
        true => Failure::BadSchema(format!("standard input {why}")),
        false => Failure::BadSchema(format!("{} {why}", path.display())),
    }
}

/// The text of a file, or of standard input for `-`.
pub(crate) fn read_text(path: &Path, limit: u64) -> Result<String, Failure> {
    let mut bytes = Vec::new();
    if is_standard(path) {
        if is_stdin_terminal() {
            progress::stop();
        }
        stdin().take(limit + 1).read_to_end(&mut bytes).map_err(Failure::Input)?;
    } else {
        let read = File::open(path).and_then(|file| file.take(limit + 1).read_to_end(&mut bytes));
        read.map_err(Failure::reading(path))?;
    }
    if bytes.len() as u64 > limit {
        return Err(bad_file(path, format_args!("is larger than {} MiB", limit >> 20)));
    }
    decode(bytes).map_err(|why| bad_file(path, why))
}

/// Lines end in LF: a `//` comment would not end at a CR.
fn decode(bytes: Vec<u8>) -> Result<String, String> {
    let wide = |unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks();
        let text = String::from_utf16(&Vec::from_iter(pairs.iter().copied().map(unit))).ok();
        text.filter(|_| rest.is_empty()).ok_or("is damaged UTF-16; save it as UTF-8")
    };
    let text = match bytes[..] {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => wide(u16::from_le_bytes)?,
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => wide(u16::from_be_bytes)?,
        _ => String::from_utf8(bytes).map_err(|error| {
            let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            let line = valid.split(|byte| *byte == b'\n').count();
            format!("is not UTF-8 in line {line}; save it as UTF-8")
        })?,
    };
    let text = text.trim_start_matches('\u{feff}');
    if text.contains('\0') {
        return Err("is UTF-32 or binary; save it as UTF-8 text".to_owned());
    }
    if text.trim().is_empty() {
        return Err("is empty".to_owned());
    }
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

fn format_of(flag: Option<FormatName>, path: &Path, text: &str) -> Result<Format, &'static str> {
    let extension = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    let json = Json::parse(text).unwrap_or(Json::Null);
    let text_of = |name| json.get(name).and_then(Json::as_str);
    // As a JSON Schema, such a file would register, and accept every record.
    if text_of("schema").is_some() && json.get("type").or(json.get("$schema")).is_none() {
        return Err("is a request or a response of the API; give the text of its field `schema`");
    }
    let is_avro = matches!(text_of("type"), Some("record" | "enum" | "fixed"));
    match (flag, extension.as_str()) {
        (Some(FormatName::Avro), _) | (None, "avsc" | "avro") => Ok(Format::Avro),
        (Some(FormatName::Protobuf), _) | (None, "proto") => Ok(Format::Protobuf),
        // No JSON Schema has these types.
        (None, _) if is_avro => Ok(Format::Avro),
        (None, _) if json.get("corelogSchemaExport").is_some() => {
            Err("is an export, not a schema; load it with `corelog schema import`")
        }
        (None, "json") if is_data(&json) => {
            Err("looks like a record: no keyword such as `type` or `properties` makes it a JSON \
             Schema, so it would accept everything; give a schema, or add --format json")
        }
        (Some(FormatName::Json), _) | (None, "json") => Ok(Format::Json),
        (None, _) if json.get("$schema").is_some() => Ok(Format::Json),
        (None, _) => Err("has no known extension; add --format avro, protobuf or json"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_read_in_any_unicode_form_or_refused_by_its_cause() {
        for (bytes, expected) in [
            (&b"\xef\xbb\xbfa\r\nb\rc"[..], Ok("a\nb\nc")),
            (b"\xff\xfea\0\xe9\0", Ok("a\u{e9}")),
            (b"\xfe\xff\0a", Ok("a")),
            (b"a\0b\0", Ok("ab")),
            (b"\0a\0b", Ok("ab")),
            (b"\xff\xfea", Err("is damaged UTF-16")),
            (b"\xff\xfe\0\0a\0\0\0", Err("is UTF-32")),
            (b"a\n\xe9", Err("is not UTF-8 in line 2")),
            (b"\xef\xbb\xbf \n", Err("is empty")),
        ] {
            match (decode(bytes.to_vec()), expected) {
                (Err(why), Err(start)) => assert!(why.starts_with(start), "{why}"),
                (text, _) => assert_eq!(text.as_deref().ok(), expected.ok(), "{bytes:?}"),
            }
        }
    }

    #[test]
    fn only_the_console_refuses_a_large_schema_itself() {
        for (excess, is_in_console, is_ok) in [(0, true, true), (1, true, false), (1, false, true)]
        {
            assert_eq!(check_size(SCHEMA_BYTES + excess, is_in_console).is_ok(), is_ok);
        }
    }

    #[test]
    fn the_format_is_never_guessed_between_two() {
        for (flag, path, text, expected) in [
            (None, "a.AVSC", r#""string""#, Some(Format::Avro)),
            (None, "a.proto", "message A {}", Some(Format::Protobuf)),
            (None, "a.json", r#"{"type":"object"}"#, Some(Format::Json)),
            (None, "a.json", r#"{"type":"record"}"#, Some(Format::Avro)),
            (None, "-", r#"{"$schema":"x"}"#, Some(Format::Json)),
            (None, "-", r#"{"type":"string"}"#, None),
            (Some(FormatName::Avro), "a.json", r#"{"type":"string"}"#, Some(Format::Avro)),
            (None, "a.json", r#"{"schema":"\"int\""}"#, None),
        ] {
            assert_eq!(format_of(flag, Path::new(path), text).ok(), expected, "{path} {text}");
        }
    }
}
