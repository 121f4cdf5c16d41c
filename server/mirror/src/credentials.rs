//! A mirror's login at the source, as one text that names no file.

use std::path::Path;

use corelog_security::secret::Secret;

/// Reads a `client.properties` and the files that it names. The result works only for `bootstrap`.
pub fn inline(_file: &Path, _bootstrap: &str) -> Result<Secret, String> {
    Err(String::new())
}
