//! Loads a `Config` from the file, the environment and the flags. The strongest source wins, and
//! all errors are reported together.

mod core_entries;
mod core_plan;
mod environment;
pub(crate) mod security;

use std::collections::BTreeMap;

use super::broker::Config;
use super::core_fault::CoreFault;
use super::entry::Entry;
pub use super::file::ConfigFile;
use super::file::FileFormat;
use super::kafka_environment::{self, is_service_link};
use super::kafka_only::{self, Unsupported};
use super::machine::Machine;
use super::mode::{self, Intent};
use super::notice::{Detail, Notice};
use super::origin::Origin;
use super::origin::Source;
use super::problem::{Problem, Rejected, Wrong};
use super::roles::{ROLES, is_controller, is_in_cluster};
use super::rows::core_settings::CoreEntry;
use super::security_names::redact;
use super::setting::{Effect, Kind, Setting};
use super::settings::{Assigned, Settings};
use super::value::{Dialect, Raw, Value};
use super::{cleaner_threads, core_names, host_names, paths, properties, table, toml_file};

/// The prefix of names in the environment.
const ENVIRONMENT_PREFIX: &str = "CORELOG_";
/// The variable that names the file; it is for whoever reads the command line.
pub const CONFIG_FILE_VARIABLE: &str = "CORELOG_CONFIG";

/// Everything that settings are read from. It has no `Debug`, since it holds secrets.
#[derive(Clone)]
pub struct Sources {
    /// What the broker is started for.
    pub mode: Mode,
    /// The file, if there is one.
    pub file: Option<ConfigFile>,
    /// The environment; `CORELOG_*`, `KAFKA_*`, `CLUSTER_ID` and `HOME` matter.
    pub environment: Vec<(String, String)>,
    /// The command line.
    pub flags: Flags,
    /// What happens with unknown names in a `server.properties`.
    pub unknown: UnknownNames,
    /// The machine's name, which is advertised for listeners on every address.
    pub host_name: String,
    /// The cores and the memory from which defaults follow.
    pub machine: Machine,
}

/// What the broker is started for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Normal operation.
    Production,
    /// Trying things out on one machine (`--dev`): advertises `localhost`, clamps replication.
    Dev,
}

/// What happens with names in a `server.properties` that neither Kafka nor Corelog has. In other
/// sources they always prevent the start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnknownNames {
    /// They are ignored with a warning, as in Kafka, whose plug-ins have settings of their own.
    Ignored,
    /// They prevent the start (`--strict`).
    Refused,
}

/// The flags that are settings, as they were given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    /// `--set KEY=VALUE`, any number of times.
    pub set: Vec<String>,
    /// `--data-dir`
    pub data_dir: Option<String>,
    /// `--listen`
    pub listen: Option<String>,
    /// `--advertise`
    pub advertise: Option<String>,
    /// `--cores`
    pub cores: Option<String>,
}

/// A configuration with which the broker starts.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// The parsed settings.
    pub config: Config,
    /// Notices about them.
    pub notices: Vec<Notice>,
    /// Why this is a single node, if the settings may be a cluster's.
    pub alone: Option<mode::Alone>,
}

/// Reads all sources.
///
/// # Errors
/// All invalid entries, or if there are none, all conflicts between settings.
pub fn load(sources: &Sources) -> Result<Loaded, Rejected> {
    load_for(sources, Intent::Start)
}

/// As [`load`], but a node with the controller role that lists a controller is a cluster's voter,
/// whatever its directories hold.
///
/// # Errors
/// As for [`load`].
pub fn load_voter(sources: &Sources) -> Result<Loaded, Rejected> {
    load_for(sources, Intent::Voter)
}

/// As [`load`], for `corelog format`: a node that lists itself as the only voter founds a cluster.
///
/// # Errors
/// As for [`load`].
pub fn load_to_format(sources: &Sources) -> Result<Loaded, Rejected> {
    load_for(sources, Intent::Format)
}

fn load_for(sources: &Sources, intent: Intent) -> Result<Loaded, Rejected> {
    let home = sources.environment.iter().find(|(name, _)| name == "HOME");
    // A comma would split the path into two directories.
    let is_usable = |path: &String| path.starts_with('/') && !path.contains(',');
    let home = home.map(|(_, path)| path.clone()).filter(is_usable);
    let mut loader = Loader { settings: Settings::defaults(), home, ..Loader::default() };
    if sources.mode == Mode::Dev {
        loader.level(dev_entries(), Names::Ours);
    }
    if let Some(file) = &sources.file {
        loader.file(file, sources);
    }
    loader.kafka_environment(&sources.environment);
    let entries = loader.environment(&sources.environment);
    loader.level(entries, Names::Ours);
    let entries = loader.flags(&sources.flags);
    loader.level(entries, Names::Ours);
    loader.derive_as_images();
    crate::remote::derive_default(&mut loader.settings);
    let listeners = loader.settings.origin("listeners");
    loader.notices.extend(kafka_environment::opened_everywhere(listeners));
    loader.resolve_cores(&sources.machine);
    if let Some(total) = sources.machine.memory_bytes {
        let whole_mib = ((total / 8) >> 20).max(1) << 20;
        loader.settings.assign_default("transactional.id.memory.bytes", whole_mib);
    }
    loader.finish(sources, intent)
}

fn dev_entries() -> Vec<Entry> {
    let entry = |name: &str, raw| Entry { name: name.to_owned(), raw, origin: Origin::Dev };
    let services = super::services::SERVICES.map(|one| (one.address_setting, one.dev_address));
    let texts =
        [("io.direct", "preferred"), super::services::DEV_CONNECT].into_iter().chain(services);
    let texts = texts.map(|(name, text)| entry(name, Raw::Plain(text.to_owned())));
    [entry("clamp.replication.factor", Raw::Bool(true))].into_iter().chain(texts).collect()
}

/// Which names a source may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Names {
    /// Those of Corelog.
    Ours,
    /// Those of Kafka, too, with a notice for those that only Kafka has.
    Kafkas,
    /// Any, with a notice for unknown ones, too.
    Any,
}

impl Names {
    fn is_for_kafka(self) -> bool {
        self != Names::Ours
    }
}

#[derive(Default)]
struct Loader {
    settings: Settings,
    /// The per-core entries, each with the cores that no stronger source has taken from it.
    per_core: Vec<CoreEntry>,
    /// The directory that `~` stands for.
    home: Option<String>,
    notices: Vec<Notice>,
    problems: Vec<Problem>,
    /// Policy classes, which do not stop a node that is only a broker, by setting.
    policies: Vec<(String, Problem)>,
    /// Faults of security settings in Kafka's sources, by name. They count if one is in use.
    security_problems: Vec<(String, Problem)>,
    /// The places of values that config providers have supplied.
    provided: Vec<Origin>,
    /// The config providers of the file.
    providers: crate::providers::Declarations,
    context: environment::Context,
}

impl Loader {
    fn file(&mut self, file: &ConfigFile, sources: &Sources) {
        let ((entries, problems), names) = match file.format {
            FileFormat::Toml => (toml_file::parse(&file.path, &file.text), Names::Ours),
            FileFormat::Properties => {
                let names = match sources.unknown {
                    UnknownNames::Ignored => Names::Any,
                    UnknownNames::Refused => Names::Kafkas,
                };
                let (mut entries, problems) = properties::parse(&file.path, &file.text);
                security::hide_strays(&mut entries);
                self.context.is_kafkas = true;
                self.notices.extend(security::not_ascii(&entries, &file.text));
                self.provide(&mut entries, &sources.environment);
                ((entries, problems), names)
            }
            FileFormat::Other(found) => {
                let origin = Origin::File { path: file.path.clone(), line: 0 };
                return self.problems.push(Problem { origin, wrong: Wrong::Format(found) });
            }
        };
        self.problems.extend(problems);
        self.level(entries, names);
    }

    /// Takes over the entries of one source, which is stronger than those before it.
    fn level(&mut self, mut entries: Vec<Entry>, names: Names) {
        if names.is_for_kafka() && entries.iter().any(|entry| entry.name == "log.dirs") {
            entries.retain(|entry| !self.is_outranked(entry));
        }
        self.core_level(&mut entries, names);
        let mut level: BTreeMap<_, (String, Assigned)> = BTreeMap::new();
        for mut entry in entries {
            let Some((key, setting)) = table::find_key(&entry.name) else {
                self.no_setting(entry, names);
                continue;
            };
            if names.is_for_kafka() && means_unset(setting, &entry) {
                level.retain(|_, (spelling, _)| *spelling != entry.name);
                self.notice(&entry.origin, &entry.name, "counts as not set".to_owned());
                continue;
            }
            let parsed =
                host_names::resolve(&mut entry).and_then(|()| self.value(setting, &mut entry));
            let value = match self.hide_provided(setting, &entry.origin, parsed) {
                Ok(value) => value,
                Err(wrong) => {
                    let problem = Problem { origin: entry.origin, wrong };
                    self.reject(entry.name, problem, names);
                    continue;
                }
            };
            if let Some((spelling, earlier)) = level.get(&key)
                && earlier.value != value
            {
                // The same name twice is legal in a .properties file, and the later one counts.
                if names.is_for_kafka() && *spelling == entry.name {
                    let why = format!("replaces the value at {}", earlier.origin);
                    self.notice(&entry.origin, &entry.name, why);
                } else {
                    let wrong =
                        Wrong::SetTwice { name: setting.name, first: earlier.origin.clone() };
                    self.problems.push(Problem { origin: entry.origin, wrong });
                    continue;
                }
            }
            level.insert(key, (entry.name, Assigned { value, origin: entry.origin }));
        }
        for (name, (_, assigned)) in level {
            self.settings.assign(name, assigned);
        }
    }

    fn value(&mut self, setting: &'static Setting, entry: &mut Entry) -> Result<Value, Wrong> {
        paths::expand(setting, entry, self.home.as_deref())?;
        let Entry { name, raw, origin } = entry;
        let value = setting.parse(raw, Dialect::Suffixes);
        let value = value.map_err(|invalid| Wrong::bad_value(setting, name, raw, invalid))?;
        if let Some(why) = kafka_only::refusal(setting.name, &raw.to_string()) {
            return Err(Wrong::Refused { name: name.clone(), why });
        }
        let is_role = |role: &String| role == "broker" || role == "controller";
        if name == ROLES && matches!(&value, Value::List(all) if !all.iter().any(is_role)) {
            return Err(Wrong::NoRole(value.to_string()));
        }
        if let (Raw::Plain(text), false) = (raw, setting.secret)
            && let Some(why) = taken_literally(text.trim())
        {
            self.notices.push(Notice::warning(origin.clone(), name, why.to_owned()));
        }
        Ok(value)
    }

    /// As in Kafka, `log.dir` is read only where there is no `log.dirs`.
    fn is_outranked(&mut self, entry: &Entry) -> bool {
        let outranked = entry.name == "log.dir";
        if outranked {
            self.notice(&entry.origin, &entry.name, "ignored: `log.dirs` is set".to_owned());
        }
        outranked
    }

    fn notice(&mut self, origin: &Origin, name: &str, why: String) {
        self.notices.push(Notice::new(origin.clone(), name, why));
    }

    /// An entry that names no broker setting of ours.
    fn no_setting(&mut self, entry: Entry, names: Names) {
        let Entry { name, raw, origin } = entry;
        let name = redact(&name);
        if name == mode::ZOOKEEPER && !raw.to_string().trim().is_empty() {
            self.context.zookeeper = Some(origin.clone());
        }
        let wrong = match kafka_only::unsupported(&name, &raw.to_string()) {
            Some(Unsupported::Ignored(why)) if names.is_for_kafka() => {
                let (misspelt, why) =
                    (security::misspelt(&origin, &name), format!("ignored: {why}"));
                let notice = Notice { origin, name, why, detail: Detail::Name };
                return self.notices.push(misspelt.unwrap_or(notice));
            }
            Some(Unsupported::Ignored(why)) => match security::meant(&name) {
                None => Wrong::KafkaOnly { name: name.clone(), why },
                nearest => Wrong::UnknownKey { name: name.clone(), nearest },
            },
            Some(Unsupported::Refused(why)) if kafka_only::is_policy(&name) => {
                let wrong = Wrong::Refused { name: name.clone(), why };
                return self.policies.push((name, Problem { origin, wrong }));
            }
            Some(Unsupported::Refused(why)) => Wrong::Refused { name: name.clone(), why },
            Some(Unsupported::Replaced(instead)) => Wrong::Replaced { name: name.clone(), instead },
            None if crate::mirror::split_key(&name).is_some() => {
                let why = "mirrors are configs of the cluster, which `corelog mirror` sets";
                Wrong::Refused { name: name.clone(), why }
            }
            None => unknown(name.clone(), names),
        };
        if names == Names::Any && !matches!(wrong, Wrong::Refused { .. }) {
            let why =
                format!("not a setting of brokers, and ignored as by Kafka; {}", wrong.remedy());
            return self.notices.push(Notice::warning(origin, &name, why));
        }
        self.problems.push(Problem { origin, wrong });
    }

    fn environment(&mut self, environment: &[(String, String)]) -> Vec<Entry> {
        let mut entries = Vec::new();
        for (variable, text) in environment {
            let Some(rest) = variable.strip_prefix(ENVIRONMENT_PREFIX) else { continue };
            if variable == CONFIG_FILE_VARIABLE || is_service_link(rest) {
                continue;
            }
            let origin = Origin::Environment(variable.clone());
            let known = known_names(Names::Ours).find(|name| environment_name(name) == *variable);
            let known = known.map(str::to_owned).or_else(|| kafka_environment::prefixed(rest));
            match known.or_else(|| core_names::name_of_variable(rest)) {
                Some(name) => entries.push(Entry { name, raw: Raw::Plain(text.clone()), origin }),
                None => {
                    let names: Vec<String> =
                        known_names(Names::Ours).map(environment_name).collect();
                    let nearest = table::nearest(variable, names.iter().map(String::as_str));
                    let nearest = nearest.map(str::to_owned);
                    let wrong = Wrong::UnknownKey { name: variable.clone(), nearest };
                    self.problems.push(Problem { origin, wrong });
                }
            }
        }
        entries
    }

    fn flags(&mut self, flags: &Flags) -> Vec<Entry> {
        let named = [
            ("--data-dir", "data.dir", &flags.data_dir),
            ("--listen", "listeners", &flags.listen),
            ("--advertise", "advertised.listeners", &flags.advertise),
            ("--cores", "cores", &flags.cores),
        ];
        let entry = |flag: &str, name: &str, text: &str| Entry {
            name: name.to_owned(),
            raw: Raw::Plain(text.to_owned()),
            origin: Origin::Flag(flag.to_owned()),
        };
        let mut entries = Vec::new();
        for (flag, name, text) in named {
            entries.extend(text.as_deref().map(|text| entry(flag, name, text)));
        }
        for pair in &flags.set {
            match pair.split_once('=') {
                Some((name, text)) => {
                    let name = name.trim();
                    entries.push(entry(&format!("--set {}", redact(name)), name, text));
                }
                None => {
                    let origin = Origin::Flag("--set".to_owned());
                    self.problems.push(Problem { origin, wrong: Wrong::NotAPair(redact(pair)) });
                }
            }
        }
        entries
    }

    fn finish(mut self, sources: &Sources, intent: Intent) -> Result<Loaded, Rejected> {
        let alone = self.choose_mode(intent);
        for (name, problem) in std::mem::take(&mut self.policies) {
            let why = "ignored: a policy applies only where the controllers' files name it";
            match is_in_cluster(&self.settings) && !is_controller(&self.settings) {
                true => self.notices.push(Notice::warning(problem.origin, &name, why.to_owned())),
                false => self.problems.push(problem),
            }
        }
        self.notice_what_has_no_effect();
        self.notices.extend(cleaner_threads::warning(&self.settings));
        self.settle_security();
        let host_name = match sources.mode {
            Mode::Production => &sources.host_name,
            Mode::Dev => "localhost",
        };
        let built = match self.problems.is_empty() {
            true => Config::build(self.settings, host_name),
            false => Err(self.problems),
        };
        match built.and_then(|built| core_plan::check_listeners(&built.0).map(|()| built)) {
            Ok((config, notices)) => {
                self.notices.extend(notices);
                Ok(Loaded { config, notices: self.notices, alone })
            }
            Err(problems) => Err(Rejected { problems, notices: self.notices }),
        }
    }

    /// A notice for a setting without an effect that is not set to its default.
    fn notice_what_has_no_effect(&mut self) {
        for setting in table::broker() {
            let (Effect::Later(why) | Effect::Never(why)) = setting.effect else { continue };
            let Some(assigned) = self.settings.at(setting.name, Source::Static) else { continue };
            let default: Option<Value> = setting.default_value();
            if default.as_ref() != Some(&assigned.value) {
                let origin = assigned.origin.clone();
                self.notice(&origin, setting.name, format!("has no effect: {why}"));
            }
        }
    }
}

/// The warning for syntax of other formats that plain text does not have.
fn taken_literally(text: &str) -> Option<&'static str> {
    if text.starts_with(['"', '\'', '“', '‘']) {
        Some("the quotes are part of the value, as in Kafka; remove them")
    } else if text.contains(" #") || text.contains("\t#") {
        Some("the text after `#` is part of the value, as in Kafka; put a comment on its own line")
    } else {
        None
    }
}

/// What templates write where they were given nothing.
fn means_unset(setting: &Setting, entry: &Entry) -> bool {
    match entry.raw.to_string().trim() {
        "" if matches!(setting.kind, Kind::Text(form) if form.is_optional()) => false,
        "" => setting.default.is_none(),
        text => (entry.name.as_str(), text) == ("broker.id", "-1"),
    }
}

/// What is wrong with a name that no broker has.
fn unknown(name: String, names: Names) -> Wrong {
    match table::find_topic(&name) {
        Some(setting) => Wrong::TopicKey { name, instead: broker_default(setting) },
        None if name.starts_with("core.") || name.starts_with("cores.") => {
            Wrong::Core(CoreFault::BadName(name))
        }
        None => {
            // `KAFKA_NUM_PARTITIONS` and `num-partitions` are near to `num.partitions`.
            let dotted = name.to_lowercase().replace(['_', '-'], ".");
            let bare = ["kafka.", "corelog."].iter().find_map(|prefix| dotted.strip_prefix(prefix));
            let nearest = |name| table::nearest(name, known_names(names));
            let nearest = nearest(&dotted).or_else(|| nearest(bare?)).map(str::to_owned);
            Wrong::UnknownKey { name, nearest }
        }
    }
}

fn broker_default(setting: &Setting) -> Option<&'static str> {
    setting.scope.synonyms().first().map(|synonym| synonym.name)
}

fn known_names(names: Names) -> impl Iterator<Item = &'static str> {
    let ours = table::broker()
        .flat_map(|row| std::iter::once(row.name).chain(row.aliases.iter().copied()));
    let kafkas = kafka_only::names().filter(move |_| names.is_for_kafka());
    ours.chain(kafkas)
}

/// `num.partitions` is `CORELOG_NUM_PARTITIONS`.
fn environment_name(name: &str) -> String {
    format!("{ENVIRONMENT_PREFIX}{}", name.to_ascii_uppercase().replace('.', "_"))
}
