//! Makes the settings of `corelog-drive` from those of the broker: resolves host names, finds the
//! cores, and sets the defaults of topics.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use corelog_config::origin::Origin;
use corelog_core::autopilot::settings::Mode;
use corelog_core::id::TopicId;
use corelog_core::io::dynamic::{LEAST_BACKOFF_MS, rate_limit};
use corelog_core::io::setup::{CleanerLimits, ShardLimits};
use corelog_core::limits::{COPY_SLAB_BYTES, DirectLimits, ManifestLimits, RouteLimits};
use corelog_core::log::{Compaction, LogConfig, ProducerMemory, Retention};
use corelog_core::metadata::image::{
    Address, GROUP_VERSION, GROUP_VERSIONS, SHARE_VERSION, SHARE_VERSIONS, STREAMS_VERSION,
    STREAMS_VERSIONS, TRANSACTION_VERSION, TRANSACTION_VERSIONS,
};
use corelog_core::metadata::registration::{Endpoint, Registration};
use corelog_core::settings::cluster::ClusterSettings;
use corelog_drive::{Backend, DirectIo, LoginLimits, Roles, Settings};
use corelog_host::Host;
use corelog_security::protocol::SecurityProtocol;

use super::cores;
use super::refusal::Refusal;
use corelog_config::broker::{Cleaner, Config};
use corelog_config::listener::Listener;
use corelog_config::origin::Source;
use corelog_config::topic::{Cleanup, TopicConfig};

/// Journal writes of a core that can be in flight together. The next commit gathers meanwhile.
const COMMITS_IN_FLIGHT: usize = 3;

/// The settings for this machine.
///
/// # Errors
/// Everything that is wrong with them on this machine.
pub(super) fn of(config: &Config) -> Result<Settings, Vec<Refusal>> {
    let allowed = cores::allowed_cores().map_err(|error| {
        vec![Refusal::new(
            format!("the cores of this process cannot be listed: {error}"),
            "allow sched_getaffinity in the seccomp profile of the container or the systemd unit",
        )]
    })?;
    let settings = assemble(config, &allowed, any_address(config), &Host::at(Path::new("/")))?;
    // Only empty metadata begin with these, so an existing node keeps its mode.
    let bootstrap = [crate::bootstrap::read(config)?, vec![Mode::On.record()]].concat();
    Ok(Settings { bootstrap, ..settings })
}

/// The address that stands for all others. A kernel or a sandbox may lack IPv6.
pub(super) fn any_address(config: &Config) -> IpAddr {
    match config.settings().allows_ipv6() && UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok() {
        true => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        false => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
    }
}

/// The addresses that these listeners bind.
pub(super) fn bound(
    config: &Config,
    listeners: &[Listener],
) -> Result<Vec<SocketAddr>, Vec<Refusal>> {
    let (addresses, refusals) = addresses(config, listeners, any_address(config));
    if refusals.is_empty() { Ok(addresses) } else { Err(refusals) }
}

pub(super) fn assemble(
    config: &Config,
    allowed: &[usize],
    any: IpAddr,
    host: &Host,
) -> Result<Settings, Vec<Refusal>> {
    let (listen, mut refusals) = addresses(config, &config.listeners, any);
    refusals.extend(cores::check(config.layout(), allowed));
    if !refusals.is_empty() {
        return Err(refusals);
    }
    Ok(Settings {
        per_core: cores::per_core(config, allowed, host),
        disk_nodes: cores::disk_nodes(config, host),
        ..with(config, cores::of_shards(config.layout()), listen)
    })
}

/// Settings that suffice to open the data directories.
pub(super) fn for_storage(config: &Config) -> Settings {
    with(config, vec![0], Vec::new())
}

fn with(config: &Config, cores: Vec<usize>, listen: Vec<SocketAddr>) -> Settings {
    let limits = limits(config);
    let memory = cores::shard_memory(config, config.memory);
    Settings {
        data_dirs: config.data_dirs.clone(),
        dedicated_metadata_dir: config.layout().dedicated_metadata_dir.clone(),
        unscaled_journal_bytes: config.journal.unscaled_file_bytes,
        recycles_segments: config.recycles_segments,
        prewritten_bytes: config.prewritten_bytes,
        balance_interval_ms: config.balance_interval_ms,
        backend: backend(config),
        direct_io: direct_io(config),
        lost_dirs: config.lost_dirs.clone(),
        cordoned_dirs: config.cordoned_dirs.clone(),
        cores,
        per_core: BTreeMap::new(),
        disk_nodes: BTreeMap::new(),
        listen,
        cluster_id: config.cluster_id.clone().filter(|id| config.cluster.is_some() || is_uuid(id)),
        roles: Some(match (&config.cluster, &config.controller) {
            (None, _) => Roles::SingleNode,
            (_, Some(own)) if !own.has_broker => Roles::Controller,
            _ => Roles::Broker,
        }),
        directory_id: None,
        node_id: config.node_id,
        registration: registration(config),
        limits,
        request_bytes: memory.request_bytes,
        work_bytes: memory.work_bytes,
        answer_bytes: memory.answer_bytes,
        max_frame_bytes: config.connections.request_max_bytes,
        max_skipped_bytes: config.connections.skipped_max_bytes,
        logins: logins(config),
        // As many as there are descriptors for: `max.connections` is live, and held by the front.
        max_connections: usize::MAX,
        idle_connection_ms: config.connections.idle_ms.unwrap_or(u64::MAX),
        defaults: Arc::new(log_defaults(config)),
        has_retention_time: ["log.retention.ms", "log.retention.minutes", "log.retention.hours"]
            .iter()
            .any(|name| config.settings().at(name, Source::Static).is_some()),
        features: vec![
            (GROUP_VERSION, *GROUP_VERSIONS.end()),
            (SHARE_VERSION, *SHARE_VERSIONS.end()),
            (STREAMS_VERSION, *STREAMS_VERSIONS.end()),
            (TRANSACTION_VERSION, *TRANSACTION_VERSIONS.end()),
        ],
        has_authorizer: config.security.authorizer.is_some(),
        bootstrap: Vec::new(),
        record: None,
        metadata_source: None,
        store: None,
    }
}

/// `None` for `auto`.
pub(super) fn backend(config: &Config) -> Option<Backend> {
    Backend::ALL.into_iter().find(|backend| backend.name() == config.settings().text("io.backend"))
}

pub(super) fn direct_io(config: &Config) -> DirectIo {
    match config.settings().text("io.direct") {
        "required" => DirectIo::Required,
        "preferred" => DirectIo::Preferred,
        "never" => DirectIo::Never,
        other => unreachable!("the table of settings has no io.direct={other}"),
    }
}

fn logins(config: &Config) -> Option<LoginLimits> {
    let security = &config.security;
    let is_secured = |at: &usize| security.listeners[*at].protocol != SecurityProtocol::Plaintext;
    let listeners = Vec::from_iter((0..security.listeners.len()).filter(is_secured));
    (!listeners.is_empty()).then_some(LoginLimits {
        listeners,
        timeout_ms: security.authentication_timeout_ms,
        max_frame_bytes: security.max_unauthenticated_bytes,
    })
}

fn registration(config: &Config) -> Registration {
    let endpoints = config.listeners.iter().cloned().map(|listener| {
        let Address { host, port } = listener.advertised;
        Endpoint { name: listener.name, host: host.to_string(), port }
    });
    Registration { endpoints: endpoints.collect(), rack: config.rack.clone() }
}

/// A single node keeps only an id in the form of topic ids; Kafka takes any text.
fn is_uuid(text: &str) -> bool {
    let id = TopicId::parse(text);
    if id.is_none() {
        tracing::warn!(
            "`cluster.id` {text} has no effect, and clients see the id of the data directory: give \
             one as `kafka-storage random-uuid` prints it"
        );
    }
    id.is_some()
}

fn addresses(
    config: &Config,
    listeners: &[Listener],
    any: IpAddr,
) -> (Vec<SocketAddr>, Vec<Refusal>) {
    let mut refusals = Vec::new();
    let mut addresses = Vec::new();
    for listener in listeners {
        let all = config.controller.iter().flat_map(|own| &own.listeners).chain(&config.listeners);
        let port = listener.bind.port;
        // An IPv6 listener may have the same port.
        let is_shared = port != 0 && all.filter(|other| other.bind.port == port).count() > 1;
        match address(&listener.bind, if is_shared { Ipv4Addr::UNSPECIFIED.into() } else { any }) {
            Ok(address) => addresses.push(address),
            Err(error) => refusals.push(Refusal::new(
                format!("listener {} cannot be opened: {}: {error}", listener.name, listener.bind),
                "write an address of this machine in `listeners`, or a name that it can look up",
            )),
        }
    }
    (addresses, refusals)
}

/// The first address of a name, IPv4 before IPv6, as Java looks it up.
pub(super) fn address(bind: &Address, any: IpAddr) -> io::Result<SocketAddr> {
    if matches!(&*bind.host, "" | "0.0.0.0") {
        return Ok(SocketAddr::new(any, bind.port));
    }
    let found: Vec<SocketAddr> = (&*bind.host, bind.port).to_socket_addrs()?.collect();
    let first = found.iter().find(|address| address.is_ipv4()).or(found.first());
    first.copied().ok_or_else(|| io::ErrorKind::NotFound.into())
}

fn limits(config: &Config) -> ShardLimits {
    ShardLimits {
        journal_file_bytes: config.journal.file_bytes,
        // At most 64, says the table of settings.
        journal_files: u16::try_from(config.journal.files).unwrap_or(u16::MAX),
        commits_in_flight: COMMITS_IN_FLIGHT,
        direct: DirectLimits {
            least: config.journal.direct_bytes,
            choice: config.journal.chooses_route.then(RouteLimits::default),
            ..DirectLimits::default()
        },
        copy_slab_bytes: COPY_SLAB_BYTES,
        dirty_bytes: config.memory.dirty,
        directory_dirty_bytes: None,
        tail_bytes: config.memory.tail,
        index_bytes: config.memory.indexes,
        manifest: ManifestLimits::default(),
        metadata: config.metadata_log,
        retention_check_ms: config.topics.retention_check_ms,
        erase_interval_ms: config.topics.erase_interval_ms,
        cleaner: cleaner(config.topics.cleaner, config.memory.total),
        move_bytes_per_second: rate_limit(config.move_bytes_per_second),
        disk_reserve: config.disk_reserve_bytes,
        groups: config.groups.coordinator.clone(),
        transactions: config.transactions.coordinator.clone(),
        cluster: cluster(config),
        remote: crate::store::limits(config),
    }
}

/// A voter must outwait its quorum, which may need it for a majority. Its own controller knows the
/// leader even if the listed ones have all been replaced.
fn cluster(config: &Config) -> Option<Arc<ClusterSettings>> {
    let Some(own) = &config.controller else { return config.cluster.clone() };
    let mut cluster = ClusterSettings::clone(config.cluster.as_ref()?);
    let address = &own.listeners[0].advertised;
    cluster.controllers.retain(|listed| listed != address);
    cluster.controllers.insert(0, address.clone());
    Some(Arc::new(ClusterSettings { registration_timeout_ms: u64::MAX, ..cluster }))
}

/// The bounds of compaction.
fn cleaner(all: Cleaner, memory_bytes: u64) -> CleanerLimits {
    CleanerLimits {
        is_enabled: all.is_enabled,
        backoff_ms: all.backoff_ms.max(LEAST_BACKOFF_MS),
        map_bytes: all.key_bytes,
        piece_bytes: all.piece_bytes,
        memory_bytes,
        bytes_per_second: rate_limit(all.bytes_per_second),
        backlog_bytes: corelog_core::limits::COMPACTION_BACKLOG_BYTES,
    }
}

/// The configs of a topic without settings of its own.
fn log_defaults(config: &Config) -> LogConfig {
    let (topic, _) = TopicConfig::restore(config, &BTreeMap::new());
    LogConfig {
        segment_bytes: u64::from(topic.segment.bytes),
        segment_ms: topic.segment.ms,
        segment_jitter_ms: topic.segment.jitter_ms,
        retention: Retention {
            deletes: matches!(topic.cleanup, Cleanup::Delete | Cleanup::CompactAndDelete),
            ms: topic.retention.ms,
            bytes: topic.retention.bytes,
        },
        compaction: Compaction {
            compacts: matches!(topic.cleanup, Cleanup::Compact | Cleanup::CompactAndDelete),
            min_lag_ms: topic.compaction.min_lag_ms,
            max_lag_ms: topic.compaction.max_lag_ms,
            min_dirty: Compaction::of_million(topic.compaction.min_dirty_ratio),
            delete_retention_ms: topic.compaction.delete_retention_ms,
        },
        file_delete_delay_ms: topic.file_delete_delay_ms,
        min_isr: (config.settings().origin("min.insync.replicas") != Origin::Default)
            .then_some(topic.min_insync_replicas),
        producers: ProducerMemory {
            most: config.producers.per_partition_max as usize,
            expiration_ms: i64::try_from(config.producers.expiration_ms).unwrap_or(i64::MAX),
        },
        caching: topic.caching,
        tiering: topic.tiering,
        ..LogConfig::default()
    }
}

/// The absolute path of the directory, if it exists.
pub(super) fn resolved(directory: &Path) -> PathBuf {
    fs::canonicalize(directory).unwrap_or(directory.to_path_buf())
}

#[cfg(test)]
mod tests {
    use corelog_core::io::dynamic::DynamicConfigs;

    use super::*;
    use corelog_config::load::{ConfigFile, Flags, Mode, Sources, UnknownNames, load};
    use corelog_config::machine::Machine;
    use corelog_config::setting::{Effect, Kind, UpdateMode};
    use corelog_config::table;

    const STORE: &str = "remote.log.storage.url=file:///store";
    const ANY: IpAddr = IpAddr::V6(Ipv6Addr::UNSPECIFIED);

    fn no_host() -> Host {
        Host::at(Path::new("/nonexistent"))
    }

    fn config(properties: &str) -> Config {
        let file = ConfigFile::new("server.properties", properties.to_owned());
        let sources = Sources {
            mode: Mode::Production,
            file: Some(file),
            environment: Vec::new(),
            flags: Flags::default(),
            host_name: "host".to_owned(),
            machine: Machine { cores: vec![2, 5], ..Machine::default() },
            unknown: UnknownNames::Ignored,
        };
        load(&sources).expect("a valid configuration").config
    }

    #[test]
    fn every_number_arrives_where_it_belongs() {
        let properties = "\
            listeners=PLAINTEXT://127.0.0.1:0,OTHER://:9093\n\
            listener.security.protocol.map=PLAINTEXT:PLAINTEXT,OTHER:PLAINTEXT\n\
            cluster.id=AQEBAQEBAQEBAQEBAQEBAQ\nnode.id=7\ncores=1\ndata.dir=/d,/e\n\
            lost.log.dirs=CQkJCQkJCQkJCQkJCQkJCQ\n\
            replica.alter.log.dirs.io.max.bytes.per.second=2MiB\n\
            memory.per.core=1GiB\nmemory.share.requests=10\nmemory.share.dirty=1\n\
            memory.share.tail=30\njournal.file.bytes=8MiB\njournal.files=5\n\
            disk.reserve.bytes=3\nconnections.max.idle.ms=-1\n\
            socket.request.max.bytes=5MiB\nlog.segment.bytes=2MiB\nlog.roll.hours=1\n";
        let settings = assemble(&config(properties), &[0, 1], ANY, &no_host()).expect("usable");
        let limits = &settings.limits;
        let percent = (1u64 << 30) / 100;
        assert_eq!(settings.data_dirs, ["/d", "/e"].map(Path::new));
        assert_eq!(settings.lost_dirs, [[9; 16]]);
        assert_eq!(limits.move_bytes_per_second, 2 << 20);
        assert_eq!(settings.cores, [1]);
        let listen: Vec<String> = settings.listen.iter().map(SocketAddr::to_string).collect();
        assert_eq!(listen, ["127.0.0.1:0", "[::]:9093"]);
        assert_eq!(settings.cluster_id.as_deref(), Some("AQEBAQEBAQEBAQEBAQEBAQ"));
        assert_eq!(settings.node_id, 7);
        assert_eq!((limits.journal_file_bytes, limits.journal_files), (8 << 20, 5));
        assert_eq!(limits.commits_in_flight, 3);
        assert_eq!((limits.dirty_bytes, limits.tail_bytes), (percent, 30 * percent));
        assert_eq!(limits.disk_reserve, 3);
        assert_eq!([settings.request_bytes, settings.work_bytes], [5 * percent; 2]);
        assert_eq!(settings.max_frame_bytes, 5 << 20);
        assert_eq!(settings.idle_connection_ms, u64::MAX);
        assert_eq!(settings.defaults.segment_bytes, 2 << 20);
        assert_eq!(settings.defaults.segment_ms, 3_600_000);
        assert!(!settings.defaults.caching.is_on());
    }

    #[test]
    fn every_address_includes_ipv6_where_that_is_possible() {
        let ipv4 = any_address(&config("socket.ipv6.enable=false"));
        for (listeners, any, expected) in [
            ("PLAINTEXT://0.0.0.0:1,SSL://:2", ANY, "[[::]:1, [::]:2]"),
            ("PLAINTEXT://0.0.0.0:1,SSL://:2", ipv4, "[0.0.0.0:1, 0.0.0.0:2]"),
            ("PLAINTEXT://0.0.0.0:1,SSL://[::1]:1", ANY, "[0.0.0.0:1, [::1]:1]"),
        ] {
            let config = config(&format!("listeners={listeners}"));
            assert_eq!(format!("{:?}", addresses(&config, &config.listeners, any).0), expected);
        }
    }

    /// The engine reads dynamic configs from the metadata itself, and has to agree with the table.
    #[test]
    fn every_live_setting_has_the_effect_that_it_has_at_a_start() {
        let of_engine = |mut limits: ShardLimits, logs: LogConfig| {
            // Only the fallbacks: dead letters look up the dynamic values in the metadata.
            limits.groups.share.topic_defaults = Default::default();
            format!("{limits:?} {logs:?}")
        };
        let started = |config: &Config| of_engine(limits(config), log_defaults(config));
        let of_front = |config: &Config| {
            (
                TopicConfig::restore(config, &BTreeMap::new()).0,
                config.connections.clone(),
                config.cordoned_dirs.clone(),
            )
        };
        for setting in table::broker().filter(|setting| setting.change == UpdateMode::Live) {
            let (file, value) = match (setting.name, setting.kind) {
                ("compression.gzip.level", _) => ("compression.type=gzip", "5"),
                ("compression.zstd.level", _) => ("compression.type=zstd", "5"),
                ("compression.lz4.level", _) => ("compression.type=lz4", "5"),
                ("max.connections.per.ip.overrides", _) => ("", "10.0.0.1:5"),
                ("cordoned.log.dirs", _) => ("", "*"),
                ("follower.fetch.last.tiered.offset.enable", _) => (STORE, "true"),
                (name, _) if name.starts_with("remote.") => (STORE, "2000000"),
                ("log.write.delay.ms", _) => ("", "10"),
                // Coordinators look it up when they need it; their tests show that.
                (name, _) if name.ends_with(".assignment.interval.ms") => continue,
                (name, _) if name.starts_with("errors.deadletterqueue.") => continue,
                // Only 0 has an effect, and only at a start.
                ("log.cleaner.threads", _) => continue,
                // Only controllers and the command line read them.
                ("drained.nodes" | "replication.throttle.temporary", _) => continue,
                // The autopilot's machines read them from the metadata.
                (name, _) if name.starts_with("autopilot") => continue,
                // So does the list of changes.
                (name, _) if name.starts_with("changes.retention.") => continue,
                // Leaders and lanes do the same.
                (name, _) if name.ends_with(".replication.throttled.rate") => continue,
                (_, Kind::Bool) => ("", "true"),
                (_, Kind::Choice(words)) => ("", words[1]),
                (_, Kind::List(_)) => ("", "compact"),
                (_, Kind::Double(..)) => ("", "0.25"),
                _ => ("", "2000000"),
            };
            let (name, before) = (setting.name, config(file));
            let own = Arc::new([(name.to_owned(), value.to_owned())].into());
            let dynamic = DynamicConfigs { own, ..DynamicConfigs::default() };
            let after = before.with_dynamic(&dynamic.cluster, &dynamic.own).expect(name);
            let logs = dynamic.log_defaults(&log_defaults(&before));
            let live = of_engine(dynamic.limits(&limits(&before)), logs);
            assert_eq!(live, started(&after), "{name}");
            let differs = live != started(&before) || of_front(&after) != of_front(&before);
            assert!(
                differs || matches!(setting.effect, Effect::Later(_) | Effect::Never(_)),
                "{name}"
            );
        }
    }

    #[test]
    fn a_stored_buffer_size_beyond_the_memory_is_left_out() {
        for name in ["log.cleaner.dedupe.buffer.size", "log.cleaner.io.buffer.size"] {
            let stored = |value: &str| Arc::new([(name.to_owned(), value.to_owned())].into());
            let dynamic = DynamicConfigs { own: stored("2000000000"), cluster: stored("3000000") };
            let before = config("memory.per.core=512MiB");
            let (after, problems) = before.restore_dynamic(&dynamic.cluster, &dynamic.own);
            assert_eq!(problems.len(), 1, "{name}");
            let live = dynamic.limits(&limits(&before));
            assert_eq!(format!("{live:?}"), format!("{:?}", limits(&after)), "{name}");
        }
    }

    #[test]
    fn all_cores_are_those_that_are_allowed() {
        let settings = assemble(&config(""), &[2, 5], ANY, &no_host()).expect("usable");
        assert_eq!(settings.cores, [2, 5]);
        assert_eq!(settings.cluster_id, None);
    }

    #[test]
    fn everything_this_machine_lacks_is_said_at_once() {
        let properties = "cores=0,3\nlisteners=PLAINTEXT://no-such-name.invalid:9092\n";
        let refusals =
            assemble(&config(properties), &[0, 1], ANY, &no_host()).expect_err("unusable");
        let told: Vec<String> = refusals.iter().map(Refusal::to_string).collect();
        assert!(told[0].contains("PLAINTEXT cannot be opened: no-such-name.invalid:9092:"));
        assert_eq!(
            told[1],
            "core 3 of `cores` is not one that this process may use; it may use 0,1; or set \
             `cores` to `all`"
        );
    }
}
