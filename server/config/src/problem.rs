//! What can be wrong with settings. Every problem says the place, what is wrong, what is allowed,
//! and what to do.

use std::fmt;

use corelog_security::properties::SettingError;

use super::conflict::Conflict;
use super::core_fault::CoreFault;
use super::listener::ListenerFault;
use super::notice::Notice;
use super::origin::Origin;
use super::security_names as names;
use super::setting::Setting;
use super::value::{HIDDEN, Invalid, Raw};

/// Something that stops the broker from starting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Where it was written.
    pub origin: Origin,
    /// What is wrong with it.
    pub wrong: Wrong,
}

/// What is wrong.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Wrong {
    /// The file cannot be read; the system's reason.
    #[error("cannot be read: {0}")]
    Unreadable(String),
    /// The file is not UTF-8; the finding.
    #[error("{0}")]
    Encoding(&'static str),
    /// The file is of neither format; the finding.
    #[error("the file {0}, and the formats that are read are TOML and Kafka's server.properties")]
    Format(&'static str),
    /// A TOML key that is a value and a table at once, since one setting's name extends another's.
    #[error("TOML allows no dotted key that is the start of another, as here with `{0}`")]
    NeedsQuotes(String),
    /// A path that starts with something that only a shell expands.
    #[error("the start of the path `{0}` cannot be expanded")]
    NotExpanded(String),
    /// The file is not of its format; the parser's reason.
    #[error("{0}")]
    Syntax(String),
    /// A variable of a config provider has no value.
    #[error("${{{variable}}} cannot be filled in: {why}")]
    Unresolved {
        /// What is between its braces.
        variable: String,
        /// Why not.
        why: String,
    },
    /// A host name that may resolve later.
    #[error("the host {0:?} in `max.connections.per.ip.overrides` does not resolve")]
    UnknownHost(String),
    /// `--set` without `=`.
    #[error("`{0}` is not of the form KEY=VALUE")]
    NotAPair(String),
    /// No such setting.
    #[error("unknown setting `{name}`")]
    UnknownKey {
        /// As it was written.
        name: String,
        /// What was probably meant.
        nearest: Option<String>,
    },
    /// A topic's setting where the broker's are expected.
    #[error("`{name}` belongs to a topic, not to the broker")]
    TopicKey {
        /// As it was written.
        name: String,
        /// The broker setting that is its default.
        instead: Option<&'static str>,
    },
    /// Kafka's setting that Corelog does not have.
    #[error("`{name}` is a setting of Kafka that Corelog does not have: {why}")]
    KafkaOnly {
        /// As it was written.
        name: String,
        /// Why not.
        why: &'static str,
    },
    /// A name that neither broker has, and whose purpose another has.
    #[error("`{name}` is not a setting of the broker")]
    Replaced {
        /// As it was written.
        name: String,
        /// What to do instead.
        instead: &'static str,
    },
    /// Kafka's setting that cannot be ignored.
    #[error("`{name}` cannot be honoured: {why}")]
    Refused {
        /// As it was written.
        name: String,
        /// Why not.
        why: &'static str,
    },
    /// A variable, a mount or a setting that asks for more than this node would do.
    #[error("{fault}")]
    Unusable {
        /// What is wrong.
        fault: String,
        /// What to do.
        remedy: &'static str,
    },
    /// A Java class whose behaviour is not built in.
    #[error("`{name}` cannot be honoured: it names a Java class, and none is loaded")]
    JavaClass {
        /// As it was written.
        name: String,
        /// The classes that are built in.
        known: &'static [&'static str],
    },
    /// A security setting that cannot be used.
    #[error("{}: {}", .0.setting, .0.fault)]
    Security(SettingError),
    /// A dynamic config that would take too much memory.
    #[error("`{0}` is too large for memory.per.core or the smallest core.N.memory")]
    BeyondMemory(&'static str),
    /// A value that the table does not allow.
    #[error(transparent)]
    BadValue(#[from] Box<BadValue>),
    /// Two values for one setting in the same source.
    #[error("`{name}` is set to something else at {first}")]
    SetTwice {
        /// The setting.
        name: &'static str,
        /// Where it was set first.
        first: Origin,
    },
    /// Over the protocol, for a setting that is read at the start.
    #[error("`{0}` cannot be changed while the broker runs")]
    NotLive(&'static str),
    /// A setting of one broker, given for all.
    #[error("`{0}` cannot be set for all brokers")]
    PerBroker(&'static str),
    /// A setting of all brokers, given for one.
    #[error("`{0}` cannot be set for one broker")]
    ClusterWide(&'static str),
    /// `process.roles` without a role.
    #[error("process.roles is `{0}`")]
    NoRole(String),
    /// Listeners that do not go together.
    #[error(transparent)]
    Listener(#[from] ListenerFault),
    /// A mistake in per-core settings.
    #[error(transparent)]
    Core(#[from] CoreFault),
    /// Settings that do not go together.
    #[error(transparent)]
    Conflict(#[from] Conflict),
}

/// A value that the table does not allow.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{name} = {written}: {invalid}")]
pub struct BadValue {
    /// The setting or alias, as it was written.
    pub name: String,
    /// The value, as it was written.
    pub written: String,
    /// The rule it breaks.
    pub invalid: Invalid,
    /// What is allowed.
    pub allowed: String,
    /// What it is when it is not set.
    pub default: Option<&'static str>,
}

impl BadValue {
    fn remedy(&self) -> String {
        let default = self.default.map_or("unset".to_owned(), |text| format!("`{text}`"));
        match self.invalid.says_what_is_allowed() {
            true => format!("or leave it out, the default is {default}"),
            false => format!("allowed is {}, the default is {default}", self.allowed),
        }
    }
}

impl Wrong {
    /// `invalid`, found in `raw` for `setting` under `name`.
    pub(super) fn bad_value(
        setting: &'static Setting,
        name: &str,
        raw: &Raw,
        invalid: Invalid,
    ) -> Wrong {
        if let Invalid::JavaClass(known) = invalid {
            return Wrong::JavaClass { name: name.to_owned(), known };
        }
        Wrong::BadValue(Box::new(BadValue {
            name: name.to_owned(),
            written: if setting.secret {
                HIDDEN.to_owned()
            } else {
                names::redact(&raw.to_string())
            },
            invalid,
            allowed: setting.allowed(),
            default: setting.default,
        }))
    }

    /// What to do about it.
    #[must_use]
    pub fn remedy(&self) -> String {
        match self {
            Wrong::Unreadable(_) => "check that the file exists and may be read".to_owned(),
            Wrong::Encoding(_) => "save it as UTF-8".to_owned(),
            Wrong::Format(_) => "write one setting a line, as in num.partitions = 3".to_owned(),
            Wrong::NeedsQuotes(key) => format!("put the name in quotes: \"{key}\" = ..."),
            Wrong::NotExpanded(path) => format!(
                "write `./{path}` if a directory of that very name exists, since it may hold the \
                 node's data; otherwise write the full path"
            ),
            Wrong::Unresolved { .. } => "provide it, or write the value itself".to_owned(),
            Wrong::Syntax(_) => "correct the line".to_owned(),
            Wrong::NotAPair(_) => "write it as in --set num.partitions=3".to_owned(),
            Wrong::UnknownKey { nearest: Some(name), .. } => format!("did you mean `{name}`?"),
            Wrong::UnknownKey { nearest: None, .. } => {
                "remove it; `corelog config list` shows every setting".to_owned()
            }
            Wrong::TopicKey { instead: Some(name), .. } => {
                format!("set its default for all topics: `{name}`")
            }
            Wrong::TopicKey { instead: None, .. } => "set it on the topic".to_owned(),
            Wrong::Unusable { remedy, .. } => (*remedy).to_owned(),
            Wrong::Replaced { instead, .. } => (*instead).to_owned(),
            Wrong::KafkaOnly { .. } | Wrong::Refused { .. } => "remove it".to_owned(),
            Wrong::JavaClass { known: [], .. } => "remove it".to_owned(),
            Wrong::JavaClass { known, .. } => {
                format!("replace it with one that is built in: {}", known.join(", "))
            }
            Wrong::Security(error) => error.remedy.clone(),
            Wrong::BadValue(bad) => bad.remedy(),
            Wrong::UnknownHost(_) => "check the name and the name server".to_owned(),
            Wrong::SetTwice { .. } => "keep one of the two".to_owned(),
            Wrong::BeyondMemory(_) => "lower it, or set it in the file and restart".to_owned(),
            Wrong::PerBroker(_) => "name the broker".to_owned(),
            Wrong::ClusterWide(_) => "set it as a default of all brokers".to_owned(),
            Wrong::NoRole(_) => "use `broker`, `controller` or both".to_owned(),
            Wrong::NotLive(_) => "set it in the file and restart the broker".to_owned(),
            Wrong::Listener(fault) => fault.remedy(),
            Wrong::Core(fault) => fault.remedy(),
            Wrong::Conflict(conflict) => conflict.remedy(),
        }
    }
}

impl<W: Into<Wrong>> From<(Origin, W)> for Problem {
    fn from((origin, wrong): (Origin, W)) -> Problem {
        Problem { origin, wrong: wrong.into() }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}; {}", self.origin, self.wrong, self.wrong.remedy())
    }
}

/// Settings with which the broker does not start: all problems, one per line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejected {
    /// At least one.
    pub problems: Vec<Problem>,
    /// What else was noticed.
    pub notices: Vec<Notice>,
}

impl fmt::Display for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, problem) in self.problems.iter().enumerate() {
            let separator = if index == 0 { "" } else { "\n" };
            write!(f, "{separator}{problem}")?;
        }
        Ok(())
    }
}

impl std::error::Error for Rejected {}
