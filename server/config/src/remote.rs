//! The settings of tiered storage and backups (docs/reference/stores.md).

use std::path::PathBuf;

use super::form;
use super::notice::Notice;
use super::origin::Origin;
use super::roles::is_in_cluster;
use super::settings::{Assigned, Settings};
use super::value::Value;

const URL: &str = "remote.log.storage.url";
const ENABLE: &str = "remote.log.storage.system.enable";
const ENDPOINT: &str = "remote.log.storage.endpoint";
const BACKUP: &str = "remote.log.backup.interval.ms";
const PLUGIN_BUCKET: &str = "rsm.config.storage.s3.bucket.name";
const PLUGIN_ENCRYPTS: &str = "rsm.config.encryption.enabled";

/// The name of a single node's default store in a data directory.
pub const OWN_DIRECTORY: &str = "remote";

/// Tiered storage and backups. A rate of `None` is no limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remote {
    pub store: Option<StoreConfig>,
    /// Set only with a store.
    pub backup_interval_ms: Option<u64>,
    /// Also without backups, for which it is the time that ended backups stay.
    pub backup_keep_ms: u64,
    pub object_bytes: u32,
    pub task_interval_ms: u64,
    pub copy_bytes_per_second: Option<u64>,
    pub fetch_bytes_per_second: Option<u64>,
    pub fetch_wait_ms: u64,
    pub list_offsets_timeout_ms: u64,
    pub follows_from_last_tiered: bool,
}

/// An object store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreConfig {
    pub location: Location,
    pub timeout_ms: u64,
}

/// Where the objects are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// [`OWN_DIRECTORY`].
    Own,
    Directory(PathBuf),
    Bucket(Bucket),
}

/// A prefix in a bucket, and the way there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bucket {
    pub cloud: Cloud,
    pub name: String,
    /// Empty, or with a slash at its end.
    pub prefix: String,
    pub endpoint: Option<String>,
    pub region: Option<String>,
    pub ca_file: Option<String>,
    /// Whether a metadata service may be asked for credentials.
    pub uses_instance: bool,
}

/// The protocol of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cloud {
    S3,
    Google,
    Azure,
}

impl Cloud {
    pub const ALL: [Cloud; 3] = [Cloud::S3, Cloud::Google, Cloud::Azure];

    #[must_use]
    pub const fn scheme(self) -> &'static str {
        match self {
            Cloud::S3 => "s3",
            Cloud::Google => "gs",
            Cloud::Azure => "az",
        }
    }

    /// The prefix of its environment variables.
    #[must_use]
    pub const fn variables(self) -> &'static str {
        match self {
            Cloud::S3 => "AWS_",
            Cloud::Google => "GOOGLE_",
            Cloud::Azure => "AZURE_",
        }
    }
}

/// Why the settings give no store. It repeats no value, since a URL may hold a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{setting} {fault}")]
pub struct StoreFault {
    pub(super) setting: &'static str,
    fault: &'static str,
    pub(super) remedy: &'static str,
}

impl Remote {
    pub(super) fn of(s: &Settings) -> Remote {
        let rate = |name| (s.number(name) < i64::MAX).then(|| s.count(name));
        Remote {
            store: store(s),
            backup_interval_ms: u64::try_from(s.number(BACKUP)).ok(),
            backup_keep_ms: s.count("remote.log.backup.keep.ms"),
            object_bytes: s.count32("remote.log.storage.object.bytes"),
            task_interval_ms: s.count32("remote.log.manager.task.interval.ms").into(),
            copy_bytes_per_second: rate("remote.log.manager.copy.max.bytes.per.second"),
            fetch_bytes_per_second: rate("remote.log.manager.fetch.max.bytes.per.second"),
            fetch_wait_ms: s.count("remote.fetch.max.wait.ms"),
            list_offsets_timeout_ms: s.count("remote.list.offsets.request.timeout.ms"),
            follows_from_last_tiered: s.bool("follower.fetch.last.tiered.offset.enable"),
        }
    }
}

/// A URL turns the store on.
pub(super) fn derive_default(settings: &mut Settings) {
    if text(settings, URL).is_some() {
        settings.assign(ENABLE, Assigned { value: Value::Bool(true), origin: Origin::Default });
    }
}

pub(super) fn store(s: &Settings) -> Option<StoreConfig> {
    Some(StoreConfig {
        location: s.bool(ENABLE).then(|| location(s))?.ok()?,
        timeout_ms: s.count("remote.log.storage.request.timeout.ms"),
    })
}

/// The fault that prevents the start. Kafka's own settings never do: see [`warning`].
pub(super) fn check(s: &Settings) -> Result<(), StoreFault> {
    let has_backups = s.number(BACKUP) >= 0;
    if has_backups && !s.bool(ENABLE) {
        let remedy = "set remote.log.storage.url, and remove \
                      remote.log.storage.system.enable=false if that is set";
        return Err(StoreFault { setting: BACKUP, fault: "needs an object store", remedy });
    }
    if has_backups || text(s, URL).is_some() {
        location(s)?;
    }
    if endpoint(s, ENDPOINT)?.is_some() && !matches!(location(s), Ok(Location::Bucket(_))) {
        let remedy = "set remote.log.storage.url=s3://BUCKET/PREFIX";
        return Err(StoreFault { setting: ENDPOINT, fault: "is set without a bucket", remedy });
    }
    Ok(())
}

/// Says why a node that starts has no store, although a setting asks for one.
pub(super) fn warning(s: &Settings) -> Option<Notice> {
    let why = match s.bool(ENABLE) {
        true => location(s).err().map(|fault| format!("{fault}; {}", fault.remedy))?,
        false => text(s, URL).map(|_| format!("remove this setting to use {URL}"))?,
    };
    Some(Notice::warning(s.origin(ENABLE), ENABLE, format!("tiered storage is off: {why}")))
}

fn text(s: &Settings, name: &str) -> Option<String> {
    Some(s.exposed(name).trim().to_owned()).filter(|text| !text.is_empty())
}

fn location(s: &Settings) -> Result<Location, StoreFault> {
    if let Some(url) = text(s, URL) {
        return parse_url(s, &url);
    }
    if s.exposed(PLUGIN_ENCRYPTS).trim().eq_ignore_ascii_case("true") {
        let remedy = "turn on the bucket's own encryption, and set remote.log.storage.url";
        return Err(StoreFault { setting: PLUGIN_ENCRYPTS, fault: "is not supported", remedy });
    }
    if let Some(name) = text(s, PLUGIN_BUCKET) {
        let path = format!("{name}/{}corelog", s.exposed("rsm.config.key.prefix").trim());
        let mut bucket = bucket(s, Cloud::S3, PLUGIN_BUCKET, &path)?;
        bucket.endpoint = bucket.endpoint.or(endpoint(s, "rsm.config.storage.s3.endpoint.url")?);
        bucket.region = bucket.region.or(text(s, "rsm.config.storage.s3.region"));
        return Ok(Location::Bucket(bucket));
    }
    if is_in_cluster(s) {
        let remedy = "name a store that all brokers share, such as s3://BUCKET/PREFIX";
        return Err(StoreFault { setting: URL, fault: "has no default in a cluster", remedy });
    }
    Ok(Location::Own)
}

fn parse_url(s: &Settings, url: &str) -> Result<Location, StoreFault> {
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    match Cloud::ALL.into_iter().find(|cloud| scheme.eq_ignore_ascii_case(cloud.scheme())) {
        Some(cloud) => bucket(s, cloud, URL, rest).map(Location::Bucket),
        None if scheme.eq_ignore_ascii_case("file") && rest.starts_with('/') => {
            let path = PathBuf::from(rest.replace("%20", " "));
            if s.layout.directories.iter().any(|data| data.starts_with(&path)) {
                let remedy = "give the store a directory of its own";
                return Err(StoreFault { setting: URL, fault: "holds a data directory", remedy });
            }
            Ok(Location::Directory(path))
        }
        None => Err(StoreFault {
            setting: URL,
            fault: "is not the URL of a store",
            remedy: "write s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or \
                     file:///DIR; a server's address belongs in remote.log.storage.endpoint",
        }),
    }
}

/// `path` is `BUCKET/PREFIX`, from `setting`.
fn bucket(
    s: &Settings,
    cloud: Cloud,
    setting: &'static str,
    path: &str,
) -> Result<Bucket, StoreFault> {
    let is_name = |part: &&str| {
        !part.trim_matches('.').is_empty()
            && part.chars().all(|it| it.is_ascii_alphanumeric() || "-_.=".contains(it))
    };
    let parts = Vec::from_iter(path.trim_end_matches('/').split('/'));
    if !parts.iter().all(is_name) {
        let remedy = "use letters, digits and -_.= between single slashes; keys belong in the \
                      environment, and a server's address in remote.log.storage.endpoint";
        return Err(StoreFault { setting, fault: "has an invalid bucket or prefix", remedy });
    }
    Ok(Bucket {
        cloud,
        name: parts[0].to_owned(),
        prefix: parts[1..].iter().flat_map(|part| [*part, "/"]).collect(),
        endpoint: endpoint(s, ENDPOINT)?,
        region: text(s, "remote.log.storage.region"),
        ca_file: text(s, "remote.log.storage.ca.location"),
        uses_instance: s.text("remote.log.storage.credentials") == "instance",
    })
}

fn endpoint(s: &Settings, setting: &'static str) -> Result<Option<String>, StoreFault> {
    let Some(url) = text(s, setting) else { return Ok(None) };
    if form::url(&url).is_none() {
        let remedy = "write http://HOST:PORT or https://HOST:PORT, without keys or a query";
        return Err(StoreFault { setting, fault: "is not the URL of a server", remedy });
    }
    Ok(Some(url.trim_end_matches('/').to_owned()))
}
