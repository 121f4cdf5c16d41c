//! Finds .proto and .avsc files in the directories of an include path.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use corelog_schema::Format;
use corelog_schema::outline::{Outline, is_built_in};
use walkdir::{DirEntry, WalkDir};

use crate::failure::Failure;
use crate::schema::file::{SCHEMA_FILE_BYTES, bad_file, read_text};

/// A schema's file.
#[derive(Clone)]
pub(super) struct Source {
    pub(super) path: PathBuf,
    /// The name in a reference: the Avro full name, or else the import path.
    pub(super) name: String,
    pub(super) format: Format,
    pub(super) text: Rc<str>,
    pub(super) outline: Rc<Outline>,
}

impl Source {
    pub(super) fn new(
        path: &Path,
        import_path: String,
        format: Format,
        text: String,
    ) -> Result<Source, Failure> {
        let invalid = |why| bad_file(path, format_args!("is no schema: {why}"));
        let outline = Rc::new(Outline::of(format, &text).map_err(invalid)?);
        let name = outline.name.clone().unwrap_or(import_path);
        Ok(Source { path: path.to_owned(), name, format, text: text.into(), outline })
    }

    fn read(path: &Path, import_path: String, format: Format) -> Result<Source, Failure> {
        Source::new(path, import_path, format, read_text(path, SCHEMA_FILE_BYTES)?)
    }
}

pub(super) struct Files {
    /// Each directory as it was given, and without links.
    include: Vec<(PathBuf, PathBuf)>,
    /// All .avsc files, from the first search for a type on.
    avro: Option<Vec<Source>>,
}

fn real(directory: &Path) -> Result<PathBuf, Failure> {
    let real = directory.canonicalize().map_err(Failure::reading(directory))?;
    if real.is_dir() { Ok(real) } else { Err(bad_file(directory, "is no directory")) }
}

impl Files {
    /// `directory` ends the include path, unless that path covers the directory.
    pub(super) fn new(given: &[PathBuf], directory: Option<&Path>) -> Result<Files, Failure> {
        let mut include = Vec::new();
        for path in given {
            include.push((path.clone(), real(path)?));
        }
        if let Some(path) = directory {
            let own = real(path)?;
            if !include.iter().any(|(_, outer)| own.starts_with(outer)) {
                include.push((path.to_owned(), own));
            }
        }
        Ok(Files { include, avro: None })
    }

    /// The schemas in a directory of the include path, without copies of built-in files.
    pub(super) fn below(&self, directory: &Path) -> Result<Vec<Source>, Failure> {
        self.read_all(directory, &[Format::Avro, Format::Protobuf])
    }

    fn read_all(&self, directory: &Path, formats: &[Format]) -> Result<Vec<Source>, Failure> {
        let (base, mut sources) = (real(directory)?, Vec::new());
        for (path, format) in walk(directory)?.into_iter().filter(|it| formats.contains(&it.1)) {
            let whole = base.join(path.strip_prefix(directory).expect("the walk began there"));
            let name = self.include.iter().find_map(|(_, outer)| whole.strip_prefix(outer).ok());
            let name = name.and_then(Path::to_str);
            let name = name.ok_or_else(|| bad_file(&path, "has a name that is not UTF-8"))?;
            if !is_built_in(format, name) {
                sources.push(Source::read(&path, name.to_owned(), format)?);
            }
        }
        Ok(sources)
    }

    /// The file of an import or of a named type.
    pub(super) fn find(&mut self, format: Format, name: &str) -> Result<Option<Source>, Failure> {
        if format == Format::Avro {
            return self.find_type(name);
        }
        // As in protoc, an import cannot leave the include path.
        if name.split('/').any(|part| matches!(part, "" | "." | "..")) {
            return Ok(None);
        }
        for (directory, _) in &self.include {
            let path = directory.join(name);
            match path.metadata().map_err(|error| error.kind()) {
                Err(ErrorKind::NotFound | ErrorKind::NotADirectory) => {}
                _ => return Source::read(&path, name.to_owned(), format).map(Some),
            }
        }
        Ok(None)
    }

    /// A type's own file wins over files that define the type within another.
    fn find_type(&mut self, name: &str) -> Result<Option<Source>, Failure> {
        if self.avro.is_none() {
            let all = self.include.iter().map(|(path, _)| self.read_all(path, &[Format::Avro]));
            self.avro = Some(all.collect::<Result<Vec<_>, _>>()?.concat());
        }
        // A name without a namespace may also mean a type without one.
        let simple = name.rsplit('.').next().unwrap_or(name);
        for (name, is_own) in [(name, true), (name, false), (simple, true), (simple, false)] {
            let has =
                |it: &&Source| it.outline.defined.contains(name) && (it.name == name) == is_own;
            let mut all = self.avro.iter().flatten().filter(has);
            let Some(first) = all.next() else { continue };
            if let Some(other) = all.find(|other| other.text != first.text) {
                let other = other.path.display();
                let why = format!("and {other} both define `{name}`; give that type one own file");
                return Err(bad_file(&first.path, why));
            }
            return Ok(Some(first.clone()));
        }
        Ok(None)
    }
}

fn format_of(path: &Path) -> Option<Format> {
    match path.extension()?.to_str()?.to_ascii_lowercase().as_str() {
        "avsc" => Some(Format::Avro),
        "proto" => Some(Format::Protobuf),
        _ => None,
    }
}

fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}

/// Follows links, and skips hidden files and directories.
fn walk(directory: &Path) -> Result<Vec<(PathBuf, Format)>, Failure> {
    let is_shown = |entry: &DirEntry| entry.depth() == 0 || !is_hidden(entry.path());
    let all = WalkDir::new(directory).follow_links(true).sort_by_file_name().into_iter();
    let mut found = Vec::new();
    for entry in all.filter_entry(is_shown) {
        match entry {
            Ok(entry) => {
                let format = format_of(entry.path()).filter(|_| entry.file_type().is_file());
                found.extend(format.map(|format| (entry.into_path(), format)));
            }
            Err(error) => {
                let path = error.path().unwrap_or(directory).to_owned();
                // Neither a link to an outer directory nor a stray broken link hides a schema.
                let is_stray = is_hidden(&path) || format_of(&path).is_none();
                if let Some(error) = error.into_io_error()
                    && !(is_stray && error.kind() == ErrorKind::NotFound)
                {
                    return Err(Failure::Read { path, error });
                }
            }
        }
    }
    Ok(found)
}
