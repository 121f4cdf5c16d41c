//! `corelog schema diff`

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use similar::TextDiff;

use super::arguments::RegistryArguments;
use super::file::FileFlags;
use super::layout;
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::print;
use crate::registry::{Name, Registry, Version};

/// After this time the diff is still right, but may not be the shortest.
const SEARCH_TIME: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(crate) struct DiffArguments {
    /// The old side. Alone, it is the new side, and the version before it is the old
    #[arg(value_name = "SUBJECT[@VERSION]")]
    old: Name,
    /// The new side, as a version
    #[arg(value_name = "SUBJECT[@VERSION]", conflicts_with_all = ["file", "format", "references"])]
    new: Option<Name>,
    /// The new side, as a file or - for standard input. It has the old side's metadata and rules,
    /// and without --reference the old side's references
    #[arg(long)]
    file: Option<PathBuf>,
    #[command(flatten)]
    flags: FileFlags,
    /// Compare the normalized schemas
    #[arg(long)]
    normalize: bool,
    #[command(flatten)]
    registry: RegistryArguments,
}

#[derive(Serialize)]
struct Difference {
    old: String,
    new: String,
    is_same: bool,
    /// The hunks of a unified diff.
    diff: String,
}

pub(super) fn run(arguments: &DiffArguments) -> Result<(), Failure> {
    let mut registry = arguments.registry.open()?;
    let first = registry.version(&arguments.old.subject, arguments.old.version)?;
    let (old, new) = match (&arguments.new, &arguments.file) {
        (Some(name), _) => (first, registry.version(&name.subject, name.version)?),
        (None, Some(path)) => {
            let mut new = arguments.flags.read(path, &first.subject, &mut registry)?;
            if new.references.is_empty() && new.schema_type == first.schema_type {
                new.references.clone_from(&first.references);
            }
            (new.metadata, new.rule_set) = (first.metadata.clone(), first.rule_set.clone());
            (first, new)
        }
        (None, None) => (predecessor(&mut registry, &first)?, first),
    };
    let mut text = |version: &Version| {
        let schema = match registry.parse(version) {
            Ok(parsed) if arguments.normalize => parsed.normalized(),
            Ok(parsed) => parsed.canonical(),
            // Another registry may hold a schema that Corelog cannot parse.
            Err(Failure::BadSchema(_)) if version.version > 0 && !arguments.normalize => {
                version.schema.clone()
            }
            Err(failure) => return Err(failure),
        };
        let (format, attachments) = (&version.schema_type, layout::attachments(version));
        Ok(format!("format: {format}\n{attachments}{}\n", layout::schema(&schema)))
    };
    let (old_text, new_text) = (text(&old)?, text(&new)?);
    let lines = TextDiff::configure().timeout(SEARCH_TIME).diff_lines(&old_text, &new_text);
    let name = |version: &Version| format!("{}@{}", version.subject, version.version);
    let difference = Difference {
        old: name(&old),
        new: arguments.file.as_ref().map_or_else(|| name(&new), |path| path.display().to_string()),
        is_same: old_text == new_text,
        diff: lines.unified_diff().to_string(),
    };
    print(arguments.registry.output, &difference)
}

fn predecessor(registry: &mut Registry, version: &Version) -> Result<Version, Failure> {
    let numbers = registry.numbers(&version.subject, version.deleted)?;
    let number = numbers.range(..version.version).next_back().ok_or_else(|| {
        Failure::Declined(format!("{version} is the first; name a second version, or --file"))
    })?;
    registry.version(&version.subject, Some(*number))
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (old, new) = (Escaped(&self.old), Escaped(&self.new));
        match self.is_same {
            true => write!(f, "{old} and {new} have the same schema"),
            false => write!(f, "--- {old}\n+++ {new}\n{}", self.diff.trim_end_matches('\n')),
        }
    }
}
