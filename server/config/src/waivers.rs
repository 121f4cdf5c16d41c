//! The refusals that an earlier release did not make. A node that such a release has started must
//! start again, so these become warnings, unless that would let someone in or lose data.
//! A setting that is added after the upgrade is refused, as on a new node.

use super::container;
use super::image_variables::Environment;
use super::notice::Notice;
use super::origin::Origin;
use super::patterns::is_among;
use super::problem::{Problem, Wrong};
use super::waiver_record::WaiverRecord;
use super::{bitnami, security_names, stray_roles};

/// Requests that do not concern data, membership or security: every node starts without them.
pub(super) const HARMLESS: &str = "HOSTNAME_COMMAND PORT_COMMAND KAFKA_CREATE_TOPICS \
    KAFKA_ADVERTISED_PROTOCOL_NAME jdk.net.hosts.file";

/// Requests that a new node refuses, and that an earlier release has ignored.
pub(super) const OF_NEW_NODES: &str = "mirror.* \
    zookeeper.metadata.migration.enable confluent.tier.enable \
    confluent.log.placement.constraints confluent.security.event.router.config enable.fips \
    *ssl.provider *_COMMAND CUSTOM_INIT_SCRIPT com.redhat.fips org.bouncycastle.* \
    java.security.krb5.* sun.security.krb5.* sun.security.jgss.* jdk.security.krb5.* \
    javax.net.ssl.* jdk.tls.namedGroups jdk.tls.max* jdk.tls.client.* jdk.tls.server.*";

/// The settings that a release ignored in a `server.properties`, and whose defaults are safe.
pub(super) const ONCE_IGNORED: &str = "group.share.* group.streams.* share.coordinator.* \
    errors.deadletterqueue.* listener.name.*.max.connections *max.connection.creation.rate \
    *num.network.threads max.decompressed.message.bytes log.remote.copy.* log.write.delay.ms \
    remote.* follower.fetch.last.tiered.offset.enable rsm.config.storage.* rsm.config.key.prefix \
    controller.quorum.auto.join.enable log.cleaner.backoff.ms log.cleaner.dedupe.buffer.size \
    log.cleaner.io.* num.io.threads num.replica.fetchers num.recovery.threads.per.data.dir \
    background.threads *.replication.throttled.rate replica.alter.log.dirs.* metadata.max.* \
    metadata.log.max.* metadata.log.segment.* max.request.partition.size.limit telemetry.max.bytes \
    transaction.state.log.segment.bytes transaction.remove.* group.coordinator.rebalance.protocols";

/// Parts of the names of settings whose defaults could lose data or let someone in.
const GUARDED: &str = "retention expiration clean flush insync isr replication.factor .dir .id \
    rack class listener controller roles per.ip ipv6 security console. services. zookeeper \
    delete timestamp auto.create caching";

/// The facts of a rejected load that decide about its problems.
pub(super) struct Circumstances {
    /// The only names that may be waived. `None` at the first start after an upgrade.
    pub(super) record: Option<WaiverRecord>,
    /// The entries of a `server.properties` and of `KAFKA_*` variables.
    pub(super) kafka_entries: Vec<(Origin, String)>,
}

/// The waived problems, each with the name of the setting, variable or option that is ignored.
#[derive(Clone, Default)]
pub(super) struct Waivers(Vec<(Problem, String)>);

impl Waivers {
    /// Waives the problems that allow it. Returns whether any of those is new.
    pub(super) fn add(
        &mut self,
        problems: &[Problem],
        node: &Circumstances,
        environment: &Environment,
    ) -> bool {
        let before = self.0.len();
        for problem in problems {
            let name = node.subject(problem);
            if !self.covers(problem) && node.may_ignore(problem, name, environment) {
                self.0.push((problem.clone(), name.to_owned()));
            }
        }
        self.0.len() > before
    }

    pub(super) fn covers(&self, problem: &Problem) -> bool {
        self.0.iter().any(|(waived, _)| waived == problem)
    }

    /// Whether an entry is the cause of a waived problem.
    pub(super) fn ignores(&self, origin: &Origin, name: &str) -> bool {
        self.0.iter().any(|(problem, ignored)| problem.origin == *origin && ignored == name)
    }

    pub(super) fn record(&self) -> WaiverRecord {
        let names = self.0.iter().map(|(_, name)| name.as_str());
        WaiverRecord::of(names.filter(|name| !is_among(HARMLESS, name)))
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = Notice> {
        self.0.iter().map(|(Problem { origin, wrong }, name)| {
            let why = format!("ignored, as by earlier releases: {wrong}; {}", wrong.remedy());
            Notice::warning(origin.clone(), name, why)
        })
    }
}

impl Circumstances {
    fn entry_at(&self, origin: &Origin) -> Option<&str> {
        self.kafka_entries.iter().find(|(place, _)| place == origin).map(|(_, name)| &**name)
    }

    /// The name of the setting, variable, option or file that a problem is about; empty if unknown.
    fn subject<'a>(&'a self, problem: &'a Problem) -> &'a str {
        let Problem { origin, wrong } = problem;
        match (wrong, origin) {
            _ if *problem == stray_roles::problem() => stray_roles::NAME,
            (Wrong::Refused { name, .. }, _) => name,
            (Wrong::BadValue(bad), _) => &bad.name,
            (Wrong::SetTwice { name, .. }, _) => name,
            (Wrong::Unusable { .. }, Origin::Environment(variable)) => variable,
            (Wrong::Unusable { .. }, Origin::File { line: 0, .. }) => "the file",
            _ => self.entry_at(origin).unwrap_or_default(),
        }
    }

    fn may_ignore(&self, problem: &Problem, name: &str, environment: &Environment) -> bool {
        match (&problem.wrong, &problem.origin) {
            (Wrong::Refused { .. } | Wrong::Unusable { .. }, _) if is_among(HARMLESS, name) => true,
            _ if self.record.as_ref().is_some_and(|record| !record.contains(name)) => false,
            (Wrong::Unusable { .. }, _) if name == stray_roles::NAME => true,
            (Wrong::Refused { .. }, _) if name == "KAFKA_PROTOCOL_NAME" => {
                !mentions_security(environment, "KAFKA_")
            }
            (Wrong::Refused { .. }, _) => is_among(OF_NEW_NODES, name),
            (Wrong::Unusable { .. }, Origin::File { path, line: 0 }) => !container::protects(path),
            _ if security_names::find(name).is_some() => false,
            // `KAFKA_X` stays in effect beside a `KAFKA_CFG_X` that differs.
            (Wrong::SetTwice { .. }, origin) => {
                bitnami::is_origin(origin)
                    && self.entry_at(origin).is_none()
                    && !mentions_security(environment, bitnami::PREFIX)
            }
            (Wrong::Listener(_), origin) if name == "advertised.listeners" => {
                bitnami::is_origin(origin) && !mentions_security(environment, bitnami::PREFIX)
            }
            (Wrong::BadValue(_) | Wrong::Conflict(_) | Wrong::Unresolved { .. }, origin) => {
                // Release 0.1.0 read no `KAFKA_*` variable, and 0.2.0 none of Bitnami's.
                let is_safe_variable = matches!(origin, Origin::Environment(_))
                    && !GUARDED.split(' ').any(|part| name.contains(part));
                self.entry_at(origin).is_some()
                    && (is_safe_variable || is_among(ONCE_IGNORED, name))
            }
            _ => false,
        }
    }
}

fn mentions_security(environment: &Environment, prefix: &str) -> bool {
    let mut variables = environment.iter().filter(|(name, _)| name.starts_with(prefix));
    variables.any(|(name, text)| container::names_security(name) || container::names_security(text))
}
