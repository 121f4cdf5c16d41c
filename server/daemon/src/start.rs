//! Runs a node with checked settings, and returns the exit code.

use std::io;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use corelog_config::services::CONSOLE;
use corelog_drive::{Ready, RunError, Settings, Stop};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::controller::Controller;
use super::dev_security::{DevSecurity, announce_console};
use super::node_report::{self, Doctor};
use super::ownership::{self, Home};
use super::probe::retry_pause;
use super::ready::{ReadyLine, shown_addresses};
use super::refusal::{FAILED, MISCONFIGURED, Refusal, refuse};
use super::services::Services;
use super::systemd::Systemd;
use super::{
    control, cores, directories, former_cluster, grow, initial_topics, join, logging, panic_hook,
    reload, remedy, run_settings, salvage, signals,
};
use corelog_config::Alone;
use corelog_config::broker::Config;
use corelog_config::controller::ControllerConfig;
use corelog_config::load::Loaded;
use corelog_config::notice::Notice;
use corelog_config::origin::Origin;
use corelog_config::table;
use corelog_kafka::RestoreCertificates;
use corelog_metrics::monitor::Monitor;
use corelog_metrics::version;
use corelog_security::endpoint::NodeSecurity;

/// Runs the node until it is stopped.
pub fn start(mut loaded: Loaded, dev: Option<DevSecurity>, doctor: Doctor) -> ExitCode {
    // Dropped last, so that every line is written before the process ends.
    let flush = logging::start(&loaded.config);
    panic_hook::install(flush.lines());
    let security = corelog_config::keys::load(&mut loaded);
    let Loaded { config, notices, alone } = loaded;
    for line in Notice::lines(&notices) {
        tracing::warn!("{line}");
    }
    let security = match security {
        Ok(security) => Arc::new(security),
        Err(problems) => {
            return refuse(&Vec::from_iter(problems.iter().map(Refusal::from)), MISCONFIGURED);
        }
    };
    log_variables(&config);
    log_listeners(&config);
    cores::log_limit(config.layout());
    let mut settings = match run_settings::of(&config) {
        Ok(settings) => settings,
        Err(refusals) => return refuse(&refusals, MISCONFIGURED),
    };
    settings.roles.take_if(|_| alone == Some(Alone::Kept));
    let stop = Stop::new();
    let (config, monitor) = (Arc::new(config), Monitor::new(stop.clone()));
    let (reload, restore) = match reload::start(&config, &security, &monitor) {
        Ok(started) => started.unzip(),
        Err(refusal) => return refuse(&[refusal], FAILED),
    };
    let received = match signals::watch(stop.clone(), reload) {
        Ok(received) => received,
        Err(refusal) => return refuse(&[refusal], FAILED),
    };
    if let Some(Alone::Listed(binds)) = &alone {
        match former_cluster::check(&config, &settings, binds, &stop) {
            Err(refusal) => return refuse(&[refusal], MISCONFIGURED),
            Ok(()) if stop.is_requested() => return ExitCode::SUCCESS,
            Ok(()) => {}
        }
    }
    node_report::start(&config, &monitor, &security, doctor);
    let systemd = Systemd::start(monitor.clone(), stop.clone());
    let node = Node { config, security, restore, dev, monitor, stop, systemd };
    match node.run(settings, &received) {
        Err(refusals) => refuse(&refusals, FAILED),
        Ok(()) if received.at_once() => ExitCode::from(signals::NOT_GRACEFUL),
        Ok(()) => {
            tracing::info!("stopped");
            ExitCode::SUCCESS
        }
    }
}

struct Node {
    config: Arc<Config>,
    security: Arc<NodeSecurity>,
    /// Present if the node uses TLS.
    restore: Option<RestoreCertificates>,
    /// Present under `--dev --secure`.
    dev: Option<DevSecurity>,
    monitor: Arc<Monitor>,
    stop: Stop,
    systemd: Systemd,
}

impl Node {
    fn run(&self, mut settings: Settings, signals: &signals::Received) -> Result<(), Vec<Refusal>> {
        let Node { config, monitor, stop, systemd, .. } = self;
        if config.controller.as_ref().is_some_and(|own| !own.has_broker) {
            monitor.set_controller_only();
        }
        if config.cluster.is_some() || config.controller.is_some() {
            let clients = [&self.security.to_brokers, &self.security.to_controllers];
            clients.iter().flat_map(|client| &client.sasl).for_each(|sasl| sasl.prepare());
        }
        control::start(config, monitor.clone(), &self.security)?;
        let services = &Services::start(config, &self.security, monitor, stop)?;
        signals.before_stop(services.finisher());
        corelog_drive::replace_metadata_directory(&settings)
            .map_err(|error| remedy::of_run(&error, true))?;
        if let Some(own) = &config.controller {
            return self.run_voter(own, settings, services);
        }
        if config.cluster.is_some() {
            systemd.starting("waiting for a controller");
        }
        join::prepare(&mut settings, stop, &self.security.to_controllers)?;
        if config.cluster.is_some() && stop.is_requested() {
            return Ok(());
        }
        self.run_broker(settings, services)
    }

    /// The controller starts first and stops last: the broker needs the quorum for both.
    fn run_voter(
        &self,
        own: &ControllerConfig,
        mut settings: Settings,
        services: &Services,
    ) -> Result<(), Vec<Refusal>> {
        if let Some(single) = ownership::single_node(&settings).filter(|_| own.has_broker) {
            let grown = grow::found(&self.config, &settings, &single)?;
            tracing::info!(
                topics = grown.topics,
                voters = ?grown.voters,
                "the single node has become the founder of cluster {}; each topic has one replica \
                 until `corelog topic alter TOPIC --replication-factor 3`",
                grown.cluster_id
            );
        }
        let home = Home::find(&settings)?;
        let most = getrlimit(Resource::Nofile).maximum;
        // If this fails, the current limit bounds the controller's connections.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: most, maximum: most });
        self.systemd.starting("loading the metadata log");
        let controller = Controller::start(
            &self.config,
            own,
            home,
            &self.monitor,
            &self.security,
            self.stop.clone(),
        )?;
        self.systemd.starting("waiting for a leader of the quorum");
        let ended = match controller.identify(&mut settings, &self.stop) {
            Ok(true) if own.has_broker => self.run_broker(settings, services),
            Ok(true) => self.run_controller(own, &controller, &settings),
            Ok(false) => Ok(()),
            Err(refusal) => Err(refusal.into()),
        };
        controller.stop()?;
        ended
    }

    fn run_broker(&self, mut settings: Settings, services: &Services) -> Result<(), Vec<Refusal>> {
        let Node { config, monitor, stop, systemd, .. } = self;
        systemd.starting(match config.cluster {
            Some(_) => "recovering the data, then registering with the controllers",
            None => "recovering the data",
        });
        salvage::enable(&mut settings, &self.security.to_controllers, stop);
        super::scrub::start(config.topics.scrub_period_ms, monitor.clone())?;
        super::truncated::start(&settings, monitor.clone())?;
        super::recorder::start(config, monitor, &self.security)?;
        let store = super::store::start(config, monitor, &mut settings)?;
        if let Some(parts) = store.zip(services.local()) {
            super::restore::enable(config, monitor, &self.security, parts);
        }
        let service = corelog_kafka::service(
            config.clone(),
            monitor.clone(),
            super::notice::log,
            super::schema_index::start(config, monitor, &self.security.to_brokers)?,
            self.security.clone(),
            self.restore.clone(),
        );
        let ended = run(self, settings, (services.attach(service), services));
        match ended {
            Ok(()) | Err(RunError::Stopped) => {
                monitor.usage.close();
                Ok(())
            }
            Err(error) => Err(remedy::of_run(&error, config.cluster.is_some())),
        }
    }

    fn run_controller(
        &self,
        own: &ControllerConfig,
        controller: &Controller,
        settings: &Settings,
    ) -> Result<(), Vec<Refusal>> {
        let home = controller.home();
        if home.meta.is_none() {
            corelog_drive::format(settings).map_err(|error| remedy::of_run(&error, true))?;
        }
        if wait_for_vote(&self.monitor, &self.stop, &self.systemd)
            && controller.wait_for_leader(&self.stop)?
        {
            let (commit, node) = (version::commit(), settings.node_id);
            tracing::info!(version = version::VERSION, commit, node, "ready");
            let bound = run_settings::bound(&self.config, &own.listeners)?;
            let line = ReadyLine {
                addresses: &shown_addresses(&own.listeners, &bound),
                directories: vec![&home.directory],
                cores: &cores::allowed_cores().unwrap_or_default(),
                cluster_id: settings.cluster_id.as_deref().expect("the node is identified"),
            };
            line.announce(&self.systemd);
        }
        Ok(controller.wait_for_stop(&self.stop)?)
    }
}

fn run(
    Node { config, dev, monitor, stop, systemd, .. }: &Node,
    settings: Settings,
    (service, services): (corelog_kafka::ServiceFactory, &Services),
) -> Result<(), RunError> {
    let (seen, stopping) = (settings.clone(), stop.clone());
    let ready = |ready: &Ready| {
        monitor.usage.open(&ready.identity);
        monitor.set_ready(ready);
        match remedy::of_fallback(&ready.io) {
            Some(fallback) => tracing::warn!("{fallback}"),
            None => tracing::info!("the I/O backend is {}", ready.io.backend.name()),
        }
        log_recovery(ready);
        directories::log(ready, &seen);
        if !wait_for_vote(monitor, &stopping, systemd) {
            return;
        }
        let cores: Vec<usize> = seen.per_core.keys().copied().collect();
        let dev = dev.as_ref().map(|dev| (dev, [dev.address(ready.addresses[0].port())]));
        if let Some((dev, addresses)) = &dev {
            dev.add_admin(&ready.identity.cluster_id, addresses, &stopping);
        }
        initial_topics::create(config, &ready.addresses, &stopping);
        services.set_ready();
        let addresses = &shown_addresses(&config.listeners, &ready.addresses);
        ReadyLine { addresses, ..ReadyLine::of_broker(ready, &cores) }.announce(systemd);
        if let Some((dev, [address])) = &dev {
            // The node runs whether or not anybody reads this.
            let _ = dev.announce(address, &mut io::stdout().lock());
        }
        let is_for_a_person = dev.is_some() || CONSOLE.is_implied(config.settings());
        if let Some(url) = services.console_url().filter(|_| is_for_a_person) {
            _ = announce_console(url, dev.map(|(dev, _)| dev), &mut io::stdout().lock());
        }
    };
    corelog_kafka::run(settings, stop.clone(), &ready, service)
}

/// Whoever waits for a node to be ready may stop the next voter then. Returns `false` if a stop is
/// requested first.
fn wait_for_vote(monitor: &Monitor, stop: &Stop, systemd: &Systemd) -> bool {
    let started = Instant::now();
    if monitor.awaits_vote() {
        systemd.starting("waiting to become a voter of the quorum");
    }
    while monitor.awaits_vote() && !stop.is_requested() {
        std::thread::park_timeout(retry_pause(started.elapsed()));
    }
    !monitor.awaits_vote()
}

fn log_listeners(config: &Config) {
    let (security, controllers) = (&config.security, config.controller.iter());
    let listeners = config.listeners.iter().chain(controllers.flat_map(|own| &own.listeners));
    let all = listeners.zip(security.listeners.iter().chain(&security.controller_listeners));
    let all = all.map(|(one, of)| format!("{}://{} ({})", one.name, one.bind, of.protocol));
    let acls = if security.authorizer.is_some() { "on" } else { "off" };
    tracing::info!("listeners: {}; ACLs are {acls}", Vec::from_iter(all).join(", "));
}

/// Variables are inherited unseen, so the log names those that are in effect.
fn log_variables(config: &Config) {
    let from_variable = |name| match config.settings().origin(name) {
        Origin::Environment(variable) => Some(format!("{name} ({variable})")),
        _ => None,
    };
    let of_listeners = config.settings().written().map(|(name, _)| name);
    let of_listeners = of_listeners.filter(|name| table::find_broker(name).is_none());
    let names = table::broker().map(|row| -> &str { row.name }).chain(of_listeners);
    let settings: Vec<String> = names.filter_map(from_variable).collect();
    if !settings.is_empty() {
        tracing::info!("settings from the environment: {}", settings.join(", "));
    }
}

fn log_recovery(ready: &Ready) {
    let report = &ready.report;
    tracing::info!(
        version = version::VERSION,
        commit = version::commit(),
        start = ready.identity.start,
        node = ready.identity.node_id,
        partitions = report.partitions,
        replayed_entries = report.replayed_entries,
        written_bytes = report.written_bytes,
        milliseconds = u64::try_from(ready.took.as_millis()).unwrap_or(u64::MAX),
        "ready"
    );
    if report.rescanned > 0 && !report.is_salvaged {
        tracing::warn!(
            partitions = report.rescanned,
            "a manifest was lost, and partitions were made anew from their segments"
        );
    }
    if report.removed_segments > 0 {
        tracing::info!(
            segments = report.removed_segments,
            "removed files of segments that others have replaced"
        );
    }
    if report.orphaned_segments > 0 {
        tracing::warn!(
            segments = report.orphaned_segments,
            "moved files to orphans/ that no manifest names; another file of the same segment \
             counts, or the log has none there. Files with only preallocated zeros were removed"
        );
    }
    if report.unknown_entries > 0 {
        tracing::warn!(
            entries = report.unknown_entries,
            "the journal has entries of topics that do not exist any more"
        );
    }
    for (snapshot, why) in &report.damaged_snapshots {
        let remedy = "nothing is lost, and a new one takes its place; see `dmesg` for the disk";
        tracing::warn!("{}", Refusal::new(format!("{snapshot} is damaged: {why}"), remedy));
    }
    for (partition, why) in &report.offline {
        let refusal = Refusal::new(
            format!("partition {}-{} is offline: {why}", partition.topic, partition.index.0),
            "see `dmesg` for the disk; the other partitions are served",
        );
        tracing::error!("{refusal}");
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::path::Path;
    use std::process::Command;
    use std::{env, fs};

    use corelog_core::id::TopicPartition;
    use corelog_core::io::request::{Append, Request};
    use corelog_core::record::{BatchBuilder, BatchHeader, Codec, NewRecord};
    use corelog_drive::ShardHandle;

    use super::*;
    use corelog_config::load::{Flags, Mode, Sources, UnknownNames, load};

    /// Has this test be a broker with this data directory.
    const DIRECTORY: &str = "DIRECTORY_OF_A_BROKEN_BROKER";
    const SIGABRT: i32 = 6;

    /// In a process of its own: a broker whose front has checked nothing, and asks for an append
    /// that ends before it starts.
    #[test]
    fn a_broken_invariant_is_logged_with_its_partition_and_ends_the_process() {
        if let Some(directory) = env::var_os(DIRECTORY) {
            return run_broken(Path::new(&directory));
        }
        let binary = env::current_exe().expect("a test binary has a path");
        let directory = binary.with_file_name(format!("broken-{}", std::process::id()));
        let test = "a_broken_invariant_is_logged_with_its_partition_and_ends_the_process";
        let mut broker = Command::new(&binary);
        broker.args(["--exact", &format!("{}::{test}", module()), "--nocapture"]);
        let output = broker.env(DIRECTORY, &directory).output().expect("it runs");
        let _ = fs::remove_dir_all(&directory);
        let log = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.signal(), Some(SIGABRT), "{log}");
        let line = log.lines().find(|line| line.contains(" ERROR ")).expect("an error");
        for told in [
            "thread corelog-0",
            "an invariant of partition AAAAAAAAAAAAAAAAAAAAAQ-0 is broken: \
             a batch's last offset is its first and -1",
            "start it again",
        ] {
            assert!(line.contains(told), "{told}: {line}");
        }
    }

    /// This module, as the test binary names it.
    fn module() -> &'static str {
        module_path!().split_once("::").expect("it is in a crate").1
    }

    fn run_broken(directory: &Path) {
        let set = ["memory.per.core=128MiB", "journal.file.bytes=8MiB", "journal.files=2"];
        let flags = Flags {
            set: set.map(str::to_owned).into(),
            data_dir: Some(directory.display().to_string()),
            listen: Some("127.0.0.1:0".to_owned()),
            ..Flags::default()
        };
        let loaded = load(&Sources {
            mode: Mode::Dev,
            file: None,
            environment: Vec::new(),
            flags,
            host_name: "machine".to_owned(),
            machine: cores::machine(),
            unknown: UnknownNames::Refused,
        });
        let Loaded { config, .. } = loaded.expect("a configuration");
        panic_hook::install(logging::start(&config).lines());
        let settings = run_settings::of(&config).expect("a machine for it");
        let monitor = Monitor::new(Stop::new());
        let listeners = vec![Default::default(); config.listeners.len()];
        let security = Arc::new(NodeSecurity { listeners, ..NodeSecurity::default() });
        let config = Arc::new(config);
        let schemas = crate::schema_index::start(&config, &monitor, &security.to_brokers);
        let service = corelog_kafka::service(
            config.clone(),
            monitor.clone(),
            crate::notice::log,
            schemas.expect("a thread"),
            security.clone(),
            None,
        );
        let broken = move |shard: ShardHandle| {
            drop(shard.submit(Request::Produce(vec![backwards()])));
            service(shard)
        };
        let systemd = Systemd::start(monitor.clone(), Stop::new());
        let service = (Arc::new(broken) as _, &Services::default());
        let stop = Stop::new();
        let node = Node { config, security, restore: None, dev: None, monitor, stop, systemd };
        run(&node, settings, service).expect("it goes on");
    }

    fn backwards() -> Append {
        let mut batch = BatchBuilder::new(Codec::None);
        batch.append(NewRecord::default());
        let batch = batch.build().expect("a batch");
        let header = BatchHeader::parse(&batch).expect("a header");
        let header = BatchHeader { last_offset_delta: -1, ..header };
        Append::new(TopicPartition::METADATA, header, batch)
    }
}
