//! Finds the volumes and files that a compose file mounts for one of Kafka's images.

use std::fs;
use std::path::Path;

use super::controller::QUORUM_DIRECTORY;
use super::entry::Entry;
use super::image_variables::{Environment, value};
use super::notice::Notice;
use super::origin::Origin;
use super::problem::{Problem, Wrong};
use super::settings::{Assigned, Settings};
use super::value::Value;
use super::{form, paths};

/// The setting that marks the file of Corelog's image.
pub(super) const DEFAULTS: &str = "container.defaults";

/// Mount points, and the data directory on each.
pub(super) const VOLUMES: [(&str, &str); 8] = [
    ("/var/lib/kafka/data", "/var/lib/kafka/data"),
    ("/var/lib/kafka", "/var/lib/kafka/data"),
    ("/bitnami/kafka/data", "/bitnami/kafka/data"),
    ("/bitnami/kafka", "/bitnami/kafka/data"),
    ("/bitnami", "/bitnami/kafka/data"),
    ("/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"),
    ("/tmp/kafka-logs", "/tmp/kafka-logs"),
    ("/kafka", "/kafka/kafka-logs"),
];

/// The files from which those images take their settings.
pub(super) const FILES: [&str; 5] = [
    "/mnt/shared/config/server.properties",
    "/bitnami/kafka/config/server.properties",
    "/opt/bitnami/kafka/config/server.properties",
    "/opt/kafka/config/server.properties",
    "/opt/kafka/custom-config/server.config",
];

/// The mounts among `VOLUMES` that are writable or have data. A disk error may leave a volume
/// read-only, and the node must not start empty elsewhere.
#[derive(Default)]
pub(super) struct Volumes(Vec<(&'static str, &'static str)>);

impl Volumes {
    pub(super) fn find() -> Volumes {
        let mounts = fs::read("/proc/self/mounts").unwrap_or_default();
        Volumes::parse(&String::from_utf8_lossy(&mounts), &VOLUMES)
    }

    pub(super) fn parse(mounts: &str, known: &[(&'static str, &'static str)]) -> Volumes {
        let is_mounted = |point: &str, directory: &str| {
            let counts =
                |mode: &str| mode.starts_with("rw") || paths::with_data(directory).is_some();
            let mut lines = mounts.lines().map(|line| Vec::from_iter(line.split(' ')));
            lines.any(|it| it.len() > 3 && it[1] == point && counts(it[3]))
        };
        Volumes(known.iter().copied().filter(|it| is_mounted(it.0, it.1)).collect())
    }

    /// Moves the image's `data.dir` to a volume, unless that directory or the `log.dir` of
    /// `entries` has data. Returns whether the setting moved.
    pub(super) fn adopt(&self, settings: &mut Settings, entries: &[Entry]) -> bool {
        let mut named = entries.iter().filter(|entry| entry.name == "log.dir");
        if named.any(|entry| paths::with_data(&entry.raw.to_string()).is_some()) {
            return false;
        }
        let used = self.0.iter().find(|(_, directory)| paths::with_data(directory).is_some());
        let is_empty = ["meta.properties", "topics", QUORUM_DIRECTORY]
            .iter()
            .all(|name| !Path::new(settings.text("data.dir")).join(name).exists());
        let Some(&(_, directory)) = used.or(self.0.first()).filter(|_| is_empty) else {
            return false;
        };
        let (value, origin) = (Value::Text(directory.to_owned()), settings.origin(DEFAULTS));
        settings.assign("data.dir", Assigned { value, origin });
        true
    }

    /// Warnings of the volumes that get no data.
    pub(super) fn unused(&self, settings: &Settings) -> Vec<Notice> {
        let data = settings.text("data.dir");
        let mut used = form::directories(data).unwrap_or_default();
        used.extend(settings.optional_text("metadata.log.dir").map(Into::into));
        let unused = self.0.iter().filter(|it| used.iter().all(|path| !path.starts_with(it.0)));
        let warning = |(point, _): &(&str, &str)| {
            let why = format!(
                "the volume at {point} is unused, and the data are in {data}; keep that directory \
                 on a volume"
            );
            Notice::warning(settings.origin("data.dir"), "data.dir", why)
        };
        unused.map(warning).collect()
    }
}

/// The problems of mounted files of settings, which may be all that secures the node.
pub(super) fn unread_files(environment: &Environment) -> Vec<Problem> {
    let own = value(environment, "KAFKA_MOUNTED_CONF_DIR");
    let own = own.map(|directory| format!("{directory}/server.properties"));
    let problem = |path: &str| {
        let fault = "this mounted file would not be read".to_owned();
        let remedy = "remove the mount, or name it in CORELOG_CONFIG; a node that has data then \
                      also needs their directory in CORELOG_DATA_DIR, or it may start empty";
        let origin = Origin::File { path: path.into(), line: 0 };
        Problem { origin, wrong: Wrong::Unusable { fault, remedy } }
    };
    let all = own.as_deref().into_iter().chain(FILES);
    all.filter(|path| Path::new(path).is_file()).map(problem).collect()
}
