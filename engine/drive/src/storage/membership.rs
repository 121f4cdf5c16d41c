//! The facts about the host and the data directories with which a broker returns to its cluster.

use std::fs;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{self, Path, PathBuf};
use std::time::UNIX_EPOCH;

use corelog_core::boot::{DirectoryFacts, MembershipPlan};
use corelog_core::metadata::registration::{Registration, RunState, StoredRegistration};
use corelog_core::placement::Anchors;
use corelog_core::settings::cluster::ClusterSettings;

use crate::error::{IoContext, RunError};
use crate::settings::Settings;
use crate::storage::directories::DataDirectories;
use crate::storage::directory::DataDirectory;
use crate::storage::file_system::boot_id;
use crate::storage::layout::{Layout, temporary};
use crate::storage::quarantine::quarantined;
use crate::storage::replace::{publish_draft, write_draft};

/// `bound` has the addresses of the listeners, in their order.
pub(crate) fn plan(
    settings: &Settings,
    cluster: &ClusterSettings,
    directories: &DataDirectories,
    bound: &[SocketAddr],
) -> Result<MembershipPlan, RunError> {
    let first = &directories.usable[0];
    let facts = |directory: &DataDirectory| {
        let path = path::absolute(directory.path()).context("resolving", directory.path())?;
        let journals = directory.layout.journals();
        Ok(DirectoryFacts {
            fingerprint: fingerprint(&journals).context("reading", journals)?,
            is_cordoned: settings.cordoned_dirs.contains(&path),
            path: path.display().to_string(),
        })
    };
    Ok(MembershipPlan {
        registration: advertised(&settings.registration, &cluster.controller_listener, bound),
        stored: read(&first.layout).ok().flatten(),
        host: host(&first.layout.lock()),
        directories: directories.usable.iter().map(facts).collect::<Result<_, RunError>>()?,
        has_unusable_directories: directories.usable.len() < settings.data_dirs.len(),
        quarantined: directories.usable.iter().flat_map(|one| quarantined(&one.layout)).collect(),
    })
}

/// The anchors of the registration file. They hold in a copy of the directories too.
pub(crate) fn anchors(layout: &Layout) -> Anchors {
    let text = fs::read_to_string(file(layout)).unwrap_or_default();
    let stored = text.rsplit_once("inode=").map(|(text, _)| text.as_bytes());
    stored.and_then(StoredRegistration::decode).map(|stored| stored.anchors).unwrap_or_default()
}

/// Notes that every shard has written all its records. The shards must have ended.
pub(crate) fn note_stopped(first: &DataDirectory) -> Result<(), RunError> {
    let (layout, path) = (&first.layout, file(&first.layout));
    match read(layout).context("reading", &path)?.as_deref().and_then(StoredRegistration::decode) {
        Some(stored) if stored.start == first.meta.start && stored.state == RunState::Running => {
            let stored = StoredRegistration { state: RunState::Stopped, ..stored };
            write(layout, stored.encode().as_bytes()).context("writing", path)
        }
        _ => Ok(()),
    }
}

fn file(layout: &Layout) -> PathBuf {
    layout.root().join(StoredRegistration::FILE)
}

/// Replaces the registration file durably. Its last line names the file's own inode, so that a
/// backup that is restored into the same directory does not pass for the current state.
pub(crate) fn write(layout: &Layout, bytes: &[u8]) -> io::Result<()> {
    let path = file(layout);
    write_draft(&path, 0, bytes)?;
    let line = inode_line(&temporary(&path))?;
    publish_draft(&path, &write_draft(&path, bytes.len() as u64, line.as_bytes())?)
}

/// `None` if the file is missing, or is a copy.
fn read(layout: &Layout) -> io::Result<Option<Vec<u8>>> {
    let path = file(layout);
    match fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        bytes => Ok(bytes?.strip_suffix(inode_line(&path)?.as_bytes()).map(<[u8]>::to_vec)),
    }
}

fn inode_line(path: &Path) -> io::Result<String> {
    Ok(format!("inode={:x}\n", fingerprint(path)?))
}

fn advertised(all: &Registration, controller_listener: &str, bound: &[SocketAddr]) -> Registration {
    let mut registration = all.clone();
    for (endpoint, address) in registration.endpoints.iter_mut().zip(bound) {
        if endpoint.port == 0 {
            endpoint.port = address.port();
        }
    }
    registration.endpoints.retain(|endpoint| endpoint.name != controller_listener);
    registration
}

/// The inode and its creation time, where the file system has one. A reboot or a rename keeps
/// both; a copy of the files, also one that is restored to the same path, has others.
fn fingerprint(path: &Path) -> io::Result<u128> {
    let metadata = fs::metadata(path)?;
    let created = metadata.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    Ok(u128::from(metadata.ino()) << 64 ^ created.unwrap_or_default().as_nanos())
}

/// A copy of the block device has another device number, or is mounted by another kernel.
fn host(lock: &Path) -> Option<u128> {
    let lock = fs::metadata(lock).ok()?;
    let file = u128::from(lock.dev()) << 64 | u128::from(lock.ino());
    Some(boot_id()? ^ file)
}

#[cfg(test)]
mod tests {
    use corelog_core::metadata::registration::Endpoint;

    use super::*;

    #[test]
    fn bound_ports_are_advertised_and_the_controller_listener_is_not() {
        let all = [("A", 0), ("CONTROLLER", 0), ("B", 19092)];
        let endpoints =
            all.map(|(name, port)| Endpoint { name: name.into(), host: "h".into(), port });
        let bound = [4001, 4002, 4003].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let all = Registration { endpoints: endpoints.into(), rack: None };
        let found = advertised(&all, "CONTROLLER", &bound).endpoints;
        let found: Vec<_> = found.iter().map(|one| (one.name.as_str(), one.port)).collect();
        assert_eq!(found, [("A", 4001), ("B", 19092)]);
    }

    #[test]
    fn a_restored_registration_file_counts_as_missing() {
        let directory = crate::testdir::TestDir::new();
        let (layout, backup) = (Layout::new(directory.path()), directory.path().join("backup"));
        assert_eq!(read(&layout).expect("no file"), None);
        for text in ["first\n", "second\n"] {
            write(&layout, text.as_bytes()).expect("a write");
            assert_eq!(read(&layout).expect("a file"), Some(text.into()));
        }
        fs::copy(file(&layout), &backup).expect("a backup");
        fs::rename(&backup, file(&layout)).expect("a restore");
        assert_eq!(read(&layout).expect("a file"), None);
    }

    #[test]
    fn a_reserved_port_refuses_connections_and_other_brokers_until_it_is_opened() {
        use corelog_os::net;
        let socket = net::reserve(([127, 0, 0, 1], 0).into()).expect("a port");
        let address = net::local_address(&socket).expect("its address");
        let connect = || std::net::TcpStream::connect(address).map(drop).map_err(|e| e.kind());
        assert_eq!(connect(), Err(ErrorKind::ConnectionRefused));
        assert_eq!(net::bind_unshared(address).expect_err("taken").kind(), ErrorKind::AddrInUse);
        let _of_another_shard = net::reserve(address).expect("the same port");
        net::open_reserved(&socket, 1).expect("a listener");
        assert_eq!(connect(), Ok(()));
    }

    #[test]
    fn a_copy_has_other_fingerprints_and_a_renamed_file_the_same() {
        let directory = crate::testdir::TestDir::new();
        let [first, copy, renamed] = ["a", "b", "c"].map(|name| directory.path().join(name));
        fs::write(&first, "lock").and_then(|()| fs::copy(&first, &copy)).expect("two files");
        let of = |path: &Path| (fingerprint(path).expect("a file"), host(path).expect("a boot id"));
        let (before, copied) = (of(&first), of(&copy));
        assert!(before.0 != copied.0 && before.1 != copied.1);
        fs::rename(&first, &renamed).expect("a rename");
        assert_eq!(of(&renamed), before);
    }
}
