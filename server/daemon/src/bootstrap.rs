//! `bootstrap.checkpoint`: the SCRAM credentials with which new metadata begin, as a snapshot in a
//! data directory. It has no effect once a single node has started, or a quorum has formed.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;

use corelog_config::broker::Config;
use corelog_core::file::SnapshotId;
use corelog_core::id::{LeaderEpoch, Offset, Timestamp};
use corelog_core::metadata::image::StoredCredential;
use corelog_core::metadata::security::check_credential;
use corelog_core::metadata::snapshot::{self, Snapshot};
use corelog_core::metadata::{Image, Record};
use corelog_drive::Formatted;
use corelog_drive::{sync_directory, sync_new_directory};
use corelog_security::sasl::scram::{self, ScramCredential, ScramMechanism};

use crate::refusal::Refusal;

const FILE: &str = "bootstrap.checkpoint";

/// A credential in the form of the metadata.
pub(crate) fn stored(
    user: &str,
    mechanism: ScramMechanism,
    of: ScramCredential,
) -> StoredCredential {
    let ScramCredential { salt, stored_key, server_key, iterations } = of;
    let (user, mechanism, iterations) =
        (user.to_owned(), mechanism as i8, iterations.cast_signed());
    StoredCredential { user, mechanism, salt, stored_key, server_key, iterations }
}

/// Durably replaces the file, or removes it if there is no credential.
pub(crate) fn write(config: &Config, credentials: &[StoredCredential]) -> Result<(), Refusal> {
    let directory = &config.data_dirs[0];
    let path = directory.join(FILE);
    let result = match credentials {
        [] if !path.exists() => Ok(()),
        [] => fs::remove_file(&path).and_then(|()| sync_directory(directory)),
        _ => encode(credentials).and_then(|bytes| replace(directory, &bytes)),
    };
    result.map_err(|error| {
        let fact = format!("{} cannot be written: {error}", path.display());
        Refusal::new(fact, "check the directory's owner, permissions and free space")
    })
}

fn encode(credentials: &[StoredCredential]) -> io::Result<Vec<u8>> {
    let mut image = Image::default();
    credentials.iter().try_for_each(|one| image.replay(&one.record())).map_err(io::Error::other)?;
    let id = SnapshotId { end: Offset(image.version().cast_signed()), epoch: LeaderEpoch(0) };
    let snapshot = Snapshot { id, image: Arc::new(image), timestamp: Timestamp(0) };
    snapshot.encode().map(Vec::from).map_err(io::Error::other)
}

fn replace(directory: &Path, bytes: &[u8]) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    let part = directory.join(format!("{FILE}.part"));
    let mut options = OpenOptions::new();
    let mut file = options.write(true).create(true).truncate(true).mode(0o600).open(&part)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(part, directory.join(FILE))?;
    sync_new_directory(directory)
}

/// The records of the credentials: those of an image's variables, then those of the file.
pub(crate) fn read(config: &Config) -> Result<Vec<Record>, Refusal> {
    let mut records = Vec::new();
    for (user, password) in &config.settings().initial.scram_users {
        for hash in [ScramMechanism::Sha256, ScramMechanism::Sha512] {
            let (salt, iterations) = (scram::random_salt(), scram::MIN_ITERATIONS);
            let keys = ScramCredential::from_password(hash, password.expose(), &salt, iterations);
            let credential = stored(user, hash, keys);
            check_credential(&credential).map_err(|why| {
                Refusal::new(format!("the user {user:?}: {why}"), "correct its KAFKA_* variable")
            })?;
            records.push(credential.record());
        }
    }
    records.extend(read_file(config)?);
    Ok(records)
}

/// From the first data directory that has the file.
fn read_file(config: &Config) -> Result<Vec<Record>, Refusal> {
    // A directory that cannot be read at all is reported, or tolerated, when it is opened.
    let mut paths = config.data_dirs.iter().map(|directory| directory.join(FILE));
    let Some(path) = paths.find(|path| path.exists()) else { return Ok(Vec::new()) };
    let file = fs::read(&path).map_err(|error| error.to_string());
    let image = file.and_then(|file| snapshot::decode(None, &file)).map_err(|why| {
        let remedy = "if the node has run before, remove the file; else empty the directory and \
                      repeat `corelog format`";
        Refusal::new(format!("{} cannot be read: {why}", path.display()), remedy)
    });
    let mut directories = config.data_dirs.iter().filter_map(|path| Formatted::read(path));
    let image = match image {
        // The cluster's metadata have had these users since the first start.
        Err(damage) if directories.any(|one| one.is_in_cluster && one.has_started) => {
            tracing::warn!("{damage}");
            return Ok(Vec::new());
        }
        image => image?,
    };
    let users = image.scram_credentials();
    let credentials = users.filter_map(|(user, id, _)| image.scram_credential(&user, id));
    Ok(credentials.map(|credential| credential.record()).collect())
}
