//! Runs a broker's [`Catalog`] on the store's threads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use corelog_config::remote::Remote;
use corelog_core::finding::{Finding, Findings};
use corelog_core::id::{Instant, Now, Timestamp};
use corelog_core::io::request::{MetadataError, Reply, Request};
use corelog_core::log::LogConfig;
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::tiering::TieringCommand;
use corelog_core::metadata::{Command, Outcome};
use corelog_core::remote::catalog::{Catalog, Input, Output, Problem, Settings, encode_snapshot};
use corelog_drive::{ObjectStore, random_id};
use corelog_metrics::monitor::Monitor;
use corelog_metrics::store::{UNSAVED_METADATA_MS, set_costs};
use corelog_security::clock::now_ms;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{self, sleep, sleep_until, timeout};

use crate::gate::{Gate, GatedStore};
use crate::store::Store;

/// The kind of the catalog's findings.
const FINDING: &str = "remote_store";

/// Between two looks at the metadata while the shards wait for a verdict.
const EAGER_PAUSE: Duration = Duration::from_millis(50);

const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(15);

/// Runs the catalog once the broker has started. Returns the store for the shards.
pub fn host_catalog(
    store: &Store,
    config: &Remote,
    defaults: &LogConfig,
    monitor: Arc<Monitor>,
) -> Arc<dyn ObjectStore> {
    let (gate, verdict) = watch::channel(Gate::Verifying);
    let (findings, reported) = watch::channel(Vec::<Finding>::new());
    monitor.add_findings(Arc::new(move |all: &mut Findings| {
        reported.borrow().iter().for_each(|finding| all.add(finding.clone()));
    }));
    let host = Host {
        store: store.clone(),
        monitor,
        gate,
        findings,
        started: time::Instant::now(),
        answers: JoinSet::new(),
    };
    store.runtime().spawn(host.run(config.clone(), deleting_configs(defaults)));
    Arc::new(GatedStore { store: store.clone(), gate: verdict })
}

/// The topic configs that delete records.
fn deleting_configs(log: &LogConfig) -> BTreeMap<String, String> {
    let limit = |limit: Option<u64>| limit.map_or(-1, u64::cast_signed).to_string();
    let words = [("compact", log.compaction.compacts), ("delete", log.retention.deletes)];
    let policy = Vec::from_iter(words.into_iter().filter(|word| word.1).map(|word| word.0));
    BTreeMap::from([
        ("cleanup.policy".to_owned(), policy.join(",")),
        ("retention.ms".to_owned(), limit(log.retention.ms)),
        ("retention.bytes".to_owned(), limit(log.retention.bytes)),
    ])
}

struct Host {
    store: Store,
    monitor: Arc<Monitor>,
    gate: watch::Sender<Gate>,
    findings: watch::Sender<Vec<Finding>>,
    started: time::Instant,
    answers: JoinSet<Input>,
}

impl Host {
    async fn run(mut self, config: Remote, defaults: BTreeMap<String, String>) {
        let settings = loop {
            match self.monitor.identity() {
                Some(own) => break Settings::new(BrokerId(own.node_id), own.cluster_id.clone()),
                None => sleep(EAGER_PAUSE).await,
            }
        };
        self.store.create_own_directory();
        let (backup_interval_ms, keep_ms) = (config.backup_interval_ms, config.backup_keep_ms);
        let settings = Settings { backup_interval_ms, keep_ms, defaults, ..settings };
        let mut catalog = Catalog::new(settings, u128::from_be_bytes(random_id()));
        let mut due = self.started;
        loop {
            let answer = tokio::select! {
                biased;
                () = sleep_until(due) => None,
                Some(answer) = self.answers.join_next() => Some(answer.expect("no task panics")),
            };
            let is_tick = answer.is_none();
            let input = match answer {
                Some(input) => input,
                None => self.tick().await,
            };
            catalog.handle(self.now(), input).into_iter().for_each(|output| self.perform(output));
            self.report(&catalog);
            if is_tick {
                due = match *self.gate.borrow() {
                    Gate::Verifying => time::Instant::now() + EAGER_PAUSE,
                    _ => self.started + Duration::from_micros(catalog.deadline().0),
                };
            }
        }
    }

    fn now(&self) -> Now {
        let wall = now_ms();
        Now { instant: Instant(self.started.elapsed().as_micros() as u64), wall: Timestamp(wall) }
    }

    async fn tick(&mut self) -> Input {
        self.monitor.image().await.map_or(Input::Tick, Input::Image)
    }

    fn perform(&mut self, output: Output) {
        let (store, monitor, wall) = (self.store.clone(), self.monitor.clone(), self.now().wall);
        let answers = &mut self.answers;
        match output {
            Output::Store(id, operation) => {
                answers.spawn(async move { Input::Stored(id, store.perform(operation).await) })
            }
            Output::Configure(id, configs) => answers
                .spawn(async move { Input::Configured(id, configure(&monitor, configs).await) }),
            Output::Encode(id, image) => {
                answers.spawn_blocking(move || Input::Encoded(id, encode_snapshot(&image, wall)))
            }
        };
    }

    /// Publishes the gate and the findings, and logs their changes.
    fn report(&self, catalog: &Catalog) {
        UNSAVED_METADATA_MS.store(catalog.unsaved_ms(self.now()), Ordering::Relaxed);
        set_costs(catalog.costs());
        let mut problems = catalog.problems();
        if catalog.is_open() && self.store.is_versioned() {
            problems.push(Problem::Versioned);
        }
        let findings = Vec::from_iter(problems.iter().map(|one| self.finding(one)));
        let gate = match findings.first() {
            _ if catalog.is_open() => Gate::Open,
            Some(first) => Gate::Closed(first.problem.as_str().into()),
            None => Gate::Verifying,
        };
        let was_open = self.gate.send_replace(gate) == Gate::Open;
        let before = self.findings.send_replace(findings.clone());
        // The text of one outage may differ from request to request.
        for new in findings.iter().filter(|new| before.iter().all(|old| old.remedy != new.remedy)) {
            tracing::warn!("{}; {}", new.problem, new.remedy);
        }
        let is_sound = |all: &[Finding]| !all.iter().any(|one| one.is_fault);
        if catalog.is_open() && (!was_open || (is_sound(&findings) && !is_sound(&before))) {
            tracing::info!("the remote store {} is ready", self.store.url());
        }
    }

    fn finding(&self, problem: &Problem) -> Finding {
        let text = format!("{}: {}", self.store.url(), as_clause(problem.summary()));
        let finding = Finding::note(FINDING, text, as_clause(problem.remedy()));
        Finding { is_fault: problem.is_fault(), ..finding }
    }
}

fn as_clause(mut sentence: String) -> String {
    sentence.get_mut(..1).into_iter().for_each(str::make_ascii_lowercase);
    sentence
}

async fn configure(
    monitor: &Monitor,
    configs: Vec<(String, Option<String>)>,
) -> Result<(), String> {
    let request = Request::Metadata(Command::Tiering(TieringCommand::SetConfigs(configs)));
    match timeout(CONTROLLER_TIMEOUT, monitor.request(0, request)).await.ok().flatten() {
        Some(Reply::Metadata(Ok(Outcome::Tiering(result)))) => result,
        Some(Reply::Metadata(Err(MetadataError::Refused(refusal)))) => Err(refusal.to_string()),
        Some(Reply::Metadata(Err(_))) | None => Err("no controller has stored the change".into()),
        Some(other) => unreachable!("a change of configs has the reply {other:?}"),
    }
}
