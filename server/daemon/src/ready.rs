//! The one line on standard output. Scripts read it: its form does not change.

use std::fmt;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use corelog_config::listener::Listener;
use corelog_drive::Ready;

use super::cores::comma_separated;
use super::run_settings::resolved;
use super::systemd::Systemd;

/// The bound addresses for the line. `0.0.0.0` stays as configured, though its socket is on `[::]`.
pub(super) fn shown_addresses(listeners: &[Listener], bound: &[SocketAddr]) -> Vec<SocketAddr> {
    assert_eq!(listeners.len(), bound.len(), "each listener has one address");
    let shown = |(listener, address): (&Listener, &SocketAddr)| match &*listener.bind.host {
        "0.0.0.0" => (Ipv4Addr::UNSPECIFIED, address.port()).into(),
        _ => *address,
    };
    listeners.iter().zip(bound).map(shown).collect()
}

/// `corelog ready on ADDRESS[,ADDRESS...], data in DIR[,DIR...], cores N[,N...], cluster ID`,
/// with the directories that are in use.
pub(super) struct ReadyLine<'a> {
    pub(super) addresses: &'a [SocketAddr],
    pub(super) directories: Vec<&'a Path>,
    pub(super) cores: &'a [usize],
    pub(super) cluster_id: &'a str,
}

impl<'a> ReadyLine<'a> {
    pub(super) fn of_broker(ready: &'a Ready, cores: &'a [usize]) -> ReadyLine<'a> {
        let Ready { addresses, identity, .. } = ready;
        let directories = identity.directories.iter().map(|one| &*one.path).collect();
        ReadyLine { addresses, directories, cores, cluster_id: &identity.cluster_id }
    }

    /// Tells systemd, and prints the line. The node runs whether or not anybody reads it.
    pub(super) fn announce(&self, systemd: &Systemd) {
        systemd.ready(format!("serving on {}", self.joined_addresses()));
        let mut out = io::stdout().lock();
        let _ = writeln!(out, "{self}").and_then(|()| out.flush());
    }

    fn joined_addresses(&self) -> String {
        Vec::from_iter(self.addresses.iter().map(ToString::to_string)).join(",")
    }
}

impl fmt::Display for ReadyLine<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let paths: Vec<_> =
            self.directories.iter().map(|path| resolved(path).display().to_string()).collect();
        write!(
            f,
            "corelog ready on {}, data in {}, cores {}, cluster {}",
            self.joined_addresses(),
            paths.join(","),
            comma_separated(self.cores),
            self.cluster_id
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    use corelog_core::boot::BootReport;
    use corelog_drive::{Backend, Identity, IoChoice, LogDirectory};

    #[test]
    fn the_line_names_addresses_directories_cores_and_cluster() {
        let directory =
            |path: &str, id| LogDirectory { path: path.into(), id: [id; 16], is_buffered: false };
        let identity = Identity {
            cluster_id: "AQEBAQEBAQEBAQEBAQEBAQ".to_owned(),
            node_id: 1,
            start: 3,
            directory_id: [2; 16],
            directories: vec![directory("/disk/a", 2), directory("/disk/b", 3)],
            unusable: vec![("/disk/c".into(), "why".into())],
            shards: [].into(),
        };
        let addresses = ["127.0.0.1:9092", "[::1]:9092"];
        let ready = Ready {
            identity,
            addresses: addresses.iter().map(|text| text.parse().expect("an address")).collect(),
            report: BootReport::default(),
            took: Duration::ZERO,
            io: IoChoice { backend: Backend::Epoll, obstacles: [].into() },
        };
        let line = ReadyLine::of_broker(&ready, &[0, 2]);
        assert_eq!(
            line.to_string(),
            "corelog ready on 127.0.0.1:9092,[::1]:9092, data in /disk/a,/disk/b, cores 0,2, \
             cluster AQEBAQEBAQEBAQEBAQEBAQ"
        );
    }
}
