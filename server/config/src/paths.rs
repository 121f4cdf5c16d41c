//! Checks the paths in settings against the file system.

use std::fs;
use std::path::{Path, PathBuf};

use super::entry::Entry;
use super::form;
use super::problem::Wrong;
use super::setting::{Form, Kind, Setting};
use super::value::Raw;

/// The first of these comma-separated directories that Corelog has used.
pub(super) fn with_data(directories: &str) -> Option<PathBuf> {
    form::directories(directories)?.into_iter().find(|directory| {
        let meta = fs::read_to_string(directory.join("meta.properties"));
        meta.is_ok_and(|meta| meta.contains("corelog.format="))
    })
}

/// Replaces a leading `~` with `home` in the paths of `entry`: a shell does not expand it in a
/// file, in quotes or after a comma.
///
/// # Errors
/// A path starts with `~USER` or a variable, or with `~` when there is no `home`. A path with `~`
/// also exists as it is written, so that expanding it could hide data.
pub(super) fn expand(
    setting: &Setting,
    entry: &mut Entry,
    home: Option<&str>,
) -> Result<(), Wrong> {
    let (Kind::Text(Form::Path | Form::File | Form::Directories) | Kind::List(Form::Path)) =
        setting.kind
    else {
        return Ok(());
    };
    let expand_one = |written: &str| {
        let path = written.trim();
        if !path.starts_with(['~', '$']) {
            return Ok(written.to_owned());
        }
        let rest = path.strip_prefix('~').filter(|rest| rest.is_empty() || rest.starts_with('/'));
        let home = home.filter(|_| !Path::new(path).exists());
        let expanded = home.zip(rest).map(|(home, rest)| format!("{home}{rest}"));
        expanded.ok_or_else(|| Wrong::NotExpanded(path.to_owned()))
    };
    let texts = match &mut entry.raw {
        Raw::Plain(text) | Raw::Quoted(text) => std::slice::from_mut(text),
        Raw::List(items) => items.as_mut_slice(),
        _ => &mut [],
    };
    for text in texts {
        *text = text.split(',').map(expand_one).collect::<Result<Vec<_>, _>>()?.join(",");
    }
    Ok(())
}
