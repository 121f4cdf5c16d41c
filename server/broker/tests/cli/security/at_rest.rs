//! The rights on the files that hold the metadata, and so passwords.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::printed;
use crate::quorum::nodes::{Cluster, stop};

/// A user with a name that the metadata's files have as it is.
const USER: &str = "a-user-of-this-test";

/// The files that name the user, and that other users can reach and read.
fn exposed(path: &Path) -> Vec<PathBuf> {
    let metadata = fs::metadata(path).expect("it exists");
    let others = metadata.permissions().mode() & 0o007;
    if metadata.is_dir() && others != 0 {
        let entries = fs::read_dir(path).expect("readable");
        return entries.flat_map(|entry| exposed(&entry.expect("readable").path())).collect();
    }
    let has_user = || String::from_utf8_lossy(&fs::read(path).expect("readable")).contains(USER);
    Vec::from_iter((others != 0 && has_user()).then(|| path.to_owned()))
}

/// Leaves `path` and all below it as a careless copy does.
fn open_to_all(path: &Path) {
    fs::set_permissions(path, Permissions::from_mode(0o755)).expect("our own");
    for entry in fs::read_dir(path).into_iter().flatten() {
        open_to_all(&entry.expect("readable").path());
    }
}

#[test]
fn a_start_closes_the_metadata_to_other_users() {
    for is_voter in [false, true] {
        let cluster = Cluster::new();
        let voters = if is_voter { cluster.voters(1) } else { String::new() };
        cluster.configure(1, "broker,controller", &voters);
        let [node] = cluster.start([1]);
        printed(node.feed(&["user", "add", USER, "--password-file", "/dev/stdin"], b"sesame"));
        stop([node]);
        let data = cluster.data(1);
        assert_eq!(exposed(&data), [] as [PathBuf; 0]);
        open_to_all(&data);
        assert!(!exposed(&data).is_empty());
        stop(cluster.start([1]));
        assert_eq!(exposed(&data), [] as [PathBuf; 0]);
    }
}
