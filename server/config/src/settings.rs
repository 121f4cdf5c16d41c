//! The values of all broker settings, by layer.
//!
//! A value is read from the strongest layer that has one. The weaker ones are kept because
//! DescribeConfigs shows them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_security::secret::Secret;

use super::core_layout::CoreLayout;
use super::origin::{Origin, Source};
use super::value::Value;
use super::{security_names, table};

/// A value and where it was written.
#[derive(Clone, Debug, PartialEq)]
pub struct Assigned {
    /// The value.
    pub value: Value,
    /// Where it was written.
    pub origin: Origin,
}

/// Every value of every broker setting.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Settings {
    assigned: BTreeMap<Cow<'static, str>, BTreeMap<Source, Assigned>>,
    /// Empty until all static sources are read.
    pub(super) layout: Arc<CoreLayout>,
    /// From the variables of Kafka's images.
    pub initial: Initial,
}

/// The users and topics with which a node begins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Initial {
    /// Names and passwords, for new metadata. The last password of a name counts.
    pub scram_users: Vec<(String, Secret)>,
    /// Created at each start, unless they exist.
    pub topics: Vec<InitialTopic>,
}

/// An item of `KAFKA_CREATE_TOPICS`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialTopic {
    pub name: String,
    pub partitions: i32,
    pub replicas: i16,
    pub cleanup_policy: Option<String>,
}

impl Settings {
    /// The table's defaults.
    #[must_use]
    pub fn defaults() -> Settings {
        let mut settings = Settings::default();
        for row in table::broker() {
            if let Some(value) = row.default_value() {
                settings.assign(row.name, Assigned { value, origin: Origin::Default });
            }
        }
        settings
    }

    /// These settings without those set over the protocol.
    #[must_use]
    pub(super) fn without_dynamic(&self) -> Settings {
        let mut settings = self.clone();
        for layers in settings.assigned.values_mut() {
            layers.retain(|source, _| *source >= Source::Static);
        }
        settings
    }

    /// A default that follows from the machine.
    pub(super) fn assign_default(&mut self, name: &'static str, number: u64) {
        let value = Value::Number(i64::try_from(number).unwrap_or(i64::MAX));
        self.assign(name, Assigned { value, origin: Origin::Default });
    }

    pub(super) fn assign(&mut self, name: impl Into<Cow<'static, str>>, assigned: Assigned) {
        self.assigned.entry(name.into()).or_default().insert(assigned.origin.source(), assigned);
    }

    /// Removes the value that a file, a variable or a flag has given `name`.
    pub(super) fn unassign(&mut self, name: &str) -> Option<Assigned> {
        self.assigned.get_mut(name)?.remove(&Source::Static)
    }

    /// The effective value of `name`.
    #[must_use]
    pub(crate) fn effective(&self, name: &str) -> Option<&Assigned> {
        self.assigned.get(name)?.values().next()
    }

    /// The effective values that are no defaults, also those with the prefix of a listener.
    pub fn written(&self) -> impl Iterator<Item = (&str, &Assigned)> {
        let all = self.assigned.iter();
        let all = all.filter_map(|(name, layers)| Some((&**name, layers.values().next()?)));
        all.filter(|(_, assigned)| assigned.origin != Origin::Default)
    }

    /// The text of a value, also of a secret; empty if it is not set.
    pub(super) fn exposed(&self, name: &str) -> String {
        self.value(name).map(Value::expose).unwrap_or_default()
    }

    /// The value of `name` in one layer.
    #[must_use]
    pub fn at(&self, name: &str, source: Source) -> Option<&Assigned> {
        self.assigned.get(name)?.get(&source)
    }

    /// Where the effective value of `name` was written.
    #[must_use]
    pub fn origin(&self, name: &str) -> Origin {
        self.effective(name).map_or(Origin::Default, |assigned| assigned.origin.clone())
    }

    /// A listener's own `max.connections`, and its `max.connection.creation.rate`.
    #[must_use]
    pub fn listener_limits(&self, listener: &str) -> [Option<u32>; 2] {
        ["max.connections", "max.connection.creation.rate"].map(|name| {
            match self.value(&(security_names::prefix(listener) + name))? {
                Value::Number(limit) => u32::try_from(*limit).ok(),
                other => unreachable!("{name} is a number, not {other:?}"),
            }
        })
    }

    /// `socket.ipv6.enable`
    #[must_use]
    pub fn allows_ipv6(&self) -> bool {
        self.bool("socket.ipv6.enable")
    }

    fn value(&self, name: &str) -> Option<&Value> {
        self.effective(name).map(|assigned| &assigned.value)
    }

    pub(super) fn optional_text(&self, name: &str) -> Option<String> {
        self.value(name).map(Value::to_string)
    }

    // The accessors below are for settings of one type that have a default. They are all called
    // whenever a `Config` is made, with literal names, so that a name or type that is not in the
    // table fails the first test that makes one.

    pub(super) fn bool(&self, name: &'static str) -> bool {
        match self.value(name) {
            Some(Value::Bool(value)) => *value,
            other => unreachable!("{name} is a bool with a default, not {other:?}"),
        }
    }

    pub(super) fn number(&self, name: &'static str) -> i64 {
        match self.value(name) {
            Some(Value::Number(value)) => *value,
            other => unreachable!("{name} is a number with a default, not {other:?}"),
        }
    }

    /// A number whose bounds exclude negative ones.
    pub(super) fn count(&self, name: &'static str) -> u64 {
        self.number(name).unsigned_abs()
    }

    /// A number whose bounds are within 0 and Kafka's largest INT.
    pub(super) fn count32(&self, name: &'static str) -> u32 {
        u32::try_from(self.number(name)).unwrap_or(u32::MAX)
    }

    pub(super) fn double(&self, name: &'static str) -> f64 {
        match self.value(name) {
            Some(Value::Double(value)) => *value,
            other => unreachable!("{name} is a double with a default, not {other:?}"),
        }
    }

    /// The value of a text or a choice that has a default.
    #[must_use]
    pub fn text(&self, name: &'static str) -> &str {
        match self.value(name) {
            Some(Value::Text(value)) => value,
            other => unreachable!("{name} is text with a default, not {other:?}"),
        }
    }

    /// The items of a list; none when it is not set.
    pub(super) fn list(&self, name: &'static str) -> &[String] {
        match self.value(name) {
            Some(Value::List(items)) => items,
            None => &[],
            other => unreachable!("{name} is a list, not {other:?}"),
        }
    }
}
