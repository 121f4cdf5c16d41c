//! The topic configs that say which mirror writes a topic, or has sealed it.

use std::collections::BTreeMap;

use corelog_config::mirror::{FAILOVERS, SEALED_LOSSES};
use corelog_core::mirror::{ADOPTED, NAME, SEALED, SEALED_ENDS, SOURCE, Seal};
use corelog_core::schedule::{PAUSED, TARGET};
use corelog_security::clock::now_ms;

use super::stored::Stored;
use crate::client::{Cluster, Connection, Topic, topics_at};
use crate::cluster::configs::{self, Configs, Kind, Operation};
use crate::failure::Failure;

const KEYS: [&str; 9] =
    [NAME, SOURCE, SEALED, SEALED_ENDS, FAILOVERS, ADOPTED, SEALED_LOSSES, TARGET, PAUSED];
/// Kafka's limit for a config's value.
pub(super) const MAX_VALUE_BYTES: usize = i16::MAX as usize;

/// A topic's values of [`KEYS`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Marks {
    pub(super) mirror: Option<String>,
    pub(super) source: Option<String>,
    pub(super) sealed: Option<String>,
    pub(super) ends: Option<String>,
    /// `None` leaves the count as it is.
    pub(super) failovers: Option<i32>,
    /// `None` leaves the time as it is.
    pub(super) adopted: Option<String>,
    /// `None` leaves the report as it is, unless the topic is adopted.
    pub(super) losses: Option<String>,
    /// That of a holding topic. It is only read, like `is_paused`.
    pub(super) target: Option<String>,
    pub(super) is_paused: bool,
    /// `None` leaves the pause as it is.
    pub(super) pauses: Option<bool>,
}

/// By the topic's name.
pub(super) type Marked = BTreeMap<String, Marks>;

impl Marks {
    fn new(configs: &Configs) -> Marks {
        let [mirror, source, sealed, ends, count, adopted, losses, target, paused] =
            KEYS.map(|key| configs.get(key).filter(|value| !value.is_empty()).map(str::to_owned));
        Marks {
            mirror,
            source,
            sealed,
            ends,
            failovers: count.and_then(|it| it.parse().ok()),
            adopted,
            losses,
            target: target.map(|name| name.trim().to_owned()),
            is_paused: paused.is_some_and(|value| value.trim().eq_ignore_ascii_case("true")),
            pauses: None,
        }
    }

    pub(super) fn is_written_by(&self, mirror: &str) -> bool {
        self.mirror.as_deref() == Some(mirror)
    }

    pub(super) fn is_sealed_by(&self, mirror: &str) -> bool {
        let seal = self.sealed.as_deref().and_then(Seal::parse);
        self.mirror.is_none() && seal.is_some_and(|(name, _)| name == mirror)
    }

    /// The ends that a promotion has recorded.
    pub(super) fn recorded_ends(&self) -> Option<Vec<i64>> {
        self.ends.as_ref()?.split(',').map(|end| end.trim().parse().ok()).collect()
    }

    /// The marks after a promotion at these ends, or else after a failover.
    pub(super) fn after_seal(&self, mirror: &str, ends: Option<&Vec<i64>>) -> Marks {
        let seal = if ends.is_some() { Seal::Promoted } else { Seal::FailedOver };
        let ends = ends.map(|ends| Vec::from_iter(ends.iter().map(i64::to_string)).join(","));
        Marks {
            mirror: None,
            source: self.source.clone(),
            sealed: Some(seal.value(mirror)),
            adopted: None,
            losses: None,
            target: self.target.clone(),
            is_paused: self.is_paused,
            pauses: None,
            ends: ends.filter(|ends| ends.len() <= MAX_VALUE_BYTES),
            failovers: match seal {
                Seal::Promoted => self.failovers,
                Seal::FailedOver => Some(self.failovers.unwrap_or(0).saturating_add(1)),
            },
        }
    }

    /// A value of `mirror.adopted` that the topic has not had.
    pub(super) fn next_adoption(&self) -> Option<String> {
        let now = u128::from(now_ms().unsigned_abs());
        let last = self.adopted.as_ref().and_then(|time| time.trim().parse::<u128>().ok());
        Some(last.map_or(now, |last| now.max(last + 1)).to_string())
    }

    fn changes(&self) -> Vec<configs::Change> {
        let values = [&self.mirror, &self.source, &self.sealed, &self.ends];
        let changes = KEYS.into_iter().zip(values).map(|(key, value)| match value {
            Some(value) => (key, Operation::Set, value.clone()),
            None => (key, Operation::Delete, String::new()),
        });
        let count = self.failovers.map(|count| (FAILOVERS, Operation::Set, count.to_string()));
        let adopted = self.adopted.clone().map(|time| (ADOPTED, Operation::Set, time));
        let losses = match &self.losses {
            Some(report) => Some((SEALED_LOSSES, Operation::Set, report.clone())),
            None => self.mirror.as_ref().map(|_| (SEALED_LOSSES, Operation::Delete, String::new())),
        };
        let pause = self.pauses.map(|pauses| match pauses {
            true => (PAUSED, Operation::Set, "true".to_owned()),
            false => (PAUSED, Operation::Delete, String::new()),
        });
        changes.chain(count).chain(adopted).chain(losses).chain(pause).collect()
    }
}

/// The marks of those of these topics whose configs the user may see, as one broker knows them.
pub(super) fn marks_at(broker: &mut Connection, topics: &[Topic]) -> Result<Marked, Failure> {
    let names = Vec::from_iter(topics.iter().filter(|one| !one.internal).map(|one| &*one.name));
    let found = configs::describe_allowed(broker, Kind::Topic, &names, &KEYS)?.found;
    Ok(found.into_iter().map(|(name, configs)| (name, Marks::new(&configs))).collect())
}

/// The marks of all topics. It fails if the user may not see one that is `needed`.
pub(super) fn read(cluster: &mut Cluster, needed: &[&str]) -> Result<Marked, Failure> {
    cluster.retrying(|cluster| {
        let broker = cluster.any()?;
        let topics = topics_at(broker, None)?;
        let mut marked = marks_at(broker, &topics)?;
        let rest = Vec::from_iter(needed.iter().copied().filter(|one| !marked.contains_key(*one)));
        let found = configs::describe(broker, Kind::Topic, &rest, &KEYS)?;
        marked.extend(found.into_iter().map(|(name, configs)| (name, Marks::new(&configs))));
        // The right to a topic's configs does not include Describe, which its offsets need.
        for name in rest {
            cluster.find_topic(name)?;
        }
        Ok(marked)
    })
}

/// Replaces the marks of each topic in one step.
pub(super) fn write(cluster: &mut Cluster, marked: &Marked, dry_run: bool) -> Result<(), Failure> {
    let all = Vec::from_iter(marked.iter().map(|(name, marks)| (name.as_str(), marks.changes())));
    all.chunks(configs::RESOURCES_PER_REQUEST).try_for_each(|some| {
        cluster.retrying(|cluster| configs::submit(cluster.any()?, Kind::Topic, some, dry_run))
    })
}

/// The mirror of each mirrored topic, as far as the user may see that. Without mirrors, this takes
/// one request.
pub(crate) fn mirrors_of(cluster: &mut Cluster, topics: &[Topic]) -> BTreeMap<String, String> {
    if !Stored::read(cluster).is_ok_and(|stored| !stored.0.is_empty()) {
        return BTreeMap::new();
    }
    let marked = cluster.any().ok().and_then(|broker| marks_at(broker, topics).ok());
    marked.into_iter().flatten().filter_map(|(name, marks)| Some((name, marks.mirror?))).collect()
}

/// The mirror that writes a topic, if the user may see that.
pub(crate) fn mirror_of(cluster: &mut Cluster, topic: &Topic) -> Option<String> {
    marks_at(cluster.any().ok()?, std::slice::from_ref(topic)).ok()?.remove(&topic.name)?.mirror
}
