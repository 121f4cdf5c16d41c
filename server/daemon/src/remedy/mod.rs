//! Error messages, with remedies, for everything that can fail in `corelog-drive` and the engine:
//! one function for each group of errors.

mod cluster;
mod host;
mod recovery;
mod system;
#[cfg(test)]
mod tests;

use corelog_config::security::STANDARD_AUTHORIZER;
use corelog_drive::RunError;

use super::refusal::Refusal;
pub use corelog_config::shell::word as shell_word;
pub(super) use host::{of_buffering, of_fallback};
pub(super) use system::listen_remedy;

/// Why the broker did not start or could not go on; one refusal for each cause, at least one.
#[must_use]
pub(super) fn of_run(error: &RunError, is_in_cluster: bool) -> Vec<Refusal> {
    match error {
        RunError::Preflight(obstacles) => obstacles.iter().map(host::of_obstacle).collect(),
        RunError::Refused(refusal) => vec![recovery::of_refusal(refusal, is_in_cluster)],
        RunError::Cluster(failure) => vec![cluster::of_failure(failure)],
        RunError::Bind { address, error } => vec![system::of_bind(*address, error)],
        RunError::Io { path, doing, error } => vec![system::of_file(path, doing, error)],
        RunError::NotOurs { .. } if is_in_cluster => vec![Refusal::new(
            directory_fact(error),
            "nothing was changed: give this broker an empty directory, which needs no \
             `kafka-storage format`. With a Java broker's node.id it fetches that broker's \
             replicas, so each needs another one in sync. If Corelog made the directory, restore \
             the file",
        )],
        RunError::UnenforcedAcls(_) => vec![Refusal::new(
            error.to_string(),
            format!(
                "set authorizer.class.name={STANDARD_AUTHORIZER} and super.users, or with --dev \
                 add --secure. To open the node to everybody, start it once with the authorizer, \
                 and run `corelog acl remove` as a super user"
            ),
        )],
        other => vec![of_directory(other)],
    }
}

/// Errors of the data directory, and those that are in no other group.
fn of_directory(error: &RunError) -> Refusal {
    let remedy = match error {
        RunError::DirectoryInUse { pid: Some(pid), .. } => format!(
            "stop that process (`kill {pid}`), or give this broker a directory of its own with \
             --data-dir"
        ),
        RunError::DirectoryInUse { pid: None, .. } => {
            "stop that process, which may be in another container, or give this broker a \
             directory of its own with --data-dir"
                .to_owned()
        }
        RunError::StillWriting { .. } => {
            "start again in a few seconds; if it stays so the disk does not answer, see `dmesg`"
                .to_owned()
        }
        RunError::ForeignCluster { found, .. } => format!(
            "set `cluster.id` to {found} or remove it, or choose another directory with --data-dir"
        ),
        RunError::ForeignNode { found, .. } => {
            format!("set `node.id` to {found}, or choose another directory with --data-dir")
        }
        RunError::NewerFormat { .. } => {
            "start the newer Corelog again; an older one cannot read what it wrote".to_owned()
        }
        RunError::DirectoryMissing { .. } => {
            "nothing was changed: mount the volume it is on, or restore the whole data directory \
             as it was at one moment; to begin anew, choose an empty directory with --data-dir"
                .to_owned()
        }
        RunError::NotOurs { .. } => {
            "choose an empty directory with --data-dir, or restore the file if Corelog made the \
             directory; a Kafka broker's topics can be mirrored, not taken over"
                .to_owned()
        }
        RunError::NoMetadataDirectory { wanted, .. } => format!(
            "mount or repair the directory whose meta.properties has directory.id={wanted}, and \
             name it in `log.dirs` or `metadata.log.dir`. If it is lost, a cluster's broker \
             starts with `lost.log.dirs={wanted}`, which loses the partitions in it that \
             have no other replica"
        ),
        RunError::SameDirectory { .. } => {
            "name only one of the two in `log.dirs`; a new directory must be empty".to_owned()
        }
        RunError::OlderMetadata { .. } => {
            "restore all directories as they were at one moment; or, to go on and find what is \
             newer in orphans/, give `start` in each meta.properties the highest of their values"
                .to_owned()
        }
        RunError::UnrelatedDirectory { .. } => {
            "see that the right disks are mounted, and name only the directories of one broker in \
             `log.dirs`"
                .to_owned()
        }
        _ => "set `cores` to `all`, or to cores that this process may use".to_owned(),
    };
    Refusal { what: directory_fact(error), remedy }
}

fn directory_fact(error: &RunError) -> String {
    match error {
        RunError::NotOurs { path, why } => {
            format!("{} does not say that this is a directory of Corelog: {why}", path.display())
        }
        RunError::ForeignCluster { path, configured, found } => format!(
            "{} belongs to cluster {found}, and `cluster.id` is {configured}",
            path.display()
        ),
        RunError::ForeignNode { path, configured, found } => {
            format!("{} belongs to node {found}, and `node.id` is {configured}", path.display())
        }
        RunError::NewerFormat { path, found, known } => format!(
            "{} was written by a newer Corelog, in format {found}; this one knows {known}",
            path.display()
        ),
        other => other.to_string(),
    }
}
