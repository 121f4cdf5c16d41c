//! Which data directories take no new partitions (KIP-1066).

use std::path::{self, PathBuf};

use super::form;
use super::settings::Settings;

pub(super) const NAME: &str = "cordoned.log.dirs";

/// The data directories that these items of the setting name, or the first item that names none.
pub(super) fn directories(settings: &Settings, items: &[String]) -> Result<Vec<PathBuf>, String> {
    let all = form::directories(settings.text("data.dir")).unwrap_or_default();
    if items == ["*"] {
        return Ok(all);
    }
    let known = |item: &String| {
        let path = path::absolute(item).ok().filter(|path| all.contains(path));
        path.ok_or_else(|| item.clone())
    };
    items.iter().map(known).collect()
}

/// Those of the settings, and a directory that is only for the metadata.
pub(super) fn of(settings: &Settings) -> Result<Vec<PathBuf>, String> {
    let mut all = directories(settings, settings.list(NAME))?;
    all.extend(settings.layout.dedicated_metadata_dir.clone());
    Ok(all)
}
