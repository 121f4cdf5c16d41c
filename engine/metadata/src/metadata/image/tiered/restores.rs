//! The topics that `corelog topic restore` has made, and what each is a copy of.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound::{Included, Unbounded};
use std::sync::Arc;

use crate::id::{Timestamp, TopicId};
use crate::metadata::image::{Image, Topic};
use crate::metadata::record::MAX_STRING;

/// With the id of a restored topic, the reserved cluster config that holds its [`Restore`].
const PREFIX: &str = "remote.log.storage.owner.restore.";

/// The topic config that keeps other writers out, and its value until the topic is complete.
pub const WRITER: (&str, &str) = ("mirror.name", "corelog.restore");

/// The last line of the losses if those do not all fit.
const MORE: &str = "further records, which did not fit into the saved report";

/// The origin of a restored topic. It has all that a later command needs to resume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restore {
    /// The topic whose records are copied.
    pub source: TopicId,
    /// Its name.
    pub source_name: String,
    /// The time of its state; `None` for the last state of a deleted topic.
    pub time: Option<Timestamp>,
    /// When the restore was first planned. It is also the `time` of a live topic's present state.
    pub planned: Timestamp,
    /// A hash of the objects. A load is continued only from the same ones.
    pub fingerprint: u64,
    /// The order that has worked on it last.
    pub order: u64,
    /// That order's `--groups`.
    pub has_groups: bool,
    /// That order's `--skip-damaged`.
    pub skips_damage: bool,
    /// What has been given up, until the restore is complete.
    pub lost: Vec<String>,
}

impl Restore {
    /// That of a restored topic, complete or not.
    #[must_use]
    pub fn of(image: &Image, topic: TopicId) -> Option<Restore> {
        Restore::parse(image.tiering_configs().get(&key(topic))?)
    }

    fn parse(value: &str) -> Option<Restore> {
        let mut lines = value.lines();
        let mut words = lines.next()?.split(' ');
        Some(Restore {
            source: TopicId::parse(words.next()?)?,
            source_name: words.next()?.to_owned(),
            time: words.next()?.parse().ok().map(Timestamp),
            planned: Timestamp(words.next()?.parse().ok()?),
            fingerprint: words.next()?.parse().ok()?,
            order: words.next()?.parse().ok()?,
            has_groups: words.next()?.parse().ok()?,
            skips_damage: words.next()?.parse().ok()?,
            lost: lines.map(str::to_owned).collect(),
        })
    }

    /// The command that resumes it, for a topic of this name.
    #[must_use]
    pub fn command(&self, name: &str) -> String {
        let Restore { source, source_name, .. } = self;
        let time = self.time.map(|time| format!(" --as-of @{}", time.0)).unwrap_or_default();
        let groups = if self.has_groups { " --groups" } else { "" };
        let skip = if self.skips_damage { " --skip-damaged" } else { "" };
        format!("corelog topic restore {source_name} --id={source}{time} --as {name}{groups}{skip}")
    }
}

impl fmt::Display for Restore {
    /// The value of its config.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Restore { source, source_name, planned, fingerprint, order, .. } = self;
        let time = self.time.map_or_else(|| "last".to_owned(), |time| time.0.to_string());
        write!(f, "{source} {source_name} {time} {} {fingerprint} {order}", planned.0)?;
        write!(f, " {} {}", self.has_groups, self.skips_damage)?;
        let mut bytes = 0;
        for line in &self.lost {
            bytes += line.len() + 1;
            if bytes > MAX_STRING - 1_000 {
                return write!(f, "\n{MORE}");
            }
            write!(f, "\n{line}")?;
        }
        Ok(())
    }
}

/// The name of the config with a topic's [`Restore`].
#[must_use]
pub fn key(topic: TopicId) -> String {
    format!("{PREFIX}{topic}")
}

/// Whether a topic with these configs is still being loaded.
#[must_use]
pub fn is_unfinished(configs: &BTreeMap<String, String>) -> bool {
    configs.get(WRITER.0).is_some_and(|name| name == WRITER.1)
}

/// The names and values of the configs of all restored topics.
fn all(image: &Image) -> impl Iterator<Item = (&String, &String)> {
    let from_prefix = image.tiering_configs().range::<str, _>((Included(PREFIX), Unbounded));
    from_prefix.take_while(|(name, _)| name.starts_with(PREFIX))
}

fn topic_of<'a>(image: &'a Image, key: &str) -> Option<&'a Arc<Topic>> {
    image.topic_by_id(TopicId::parse(key.strip_prefix(PREFIX)?)?)
}

/// Whether an unfinished restore reads the objects of this topic, which then do not expire.
#[must_use]
pub fn is_source(image: &Image, topic: TopicId) -> bool {
    let id = LazyCell::new(|| topic.to_string());
    let mut copies = all(image).filter(|(_, value)| value.starts_with(id.as_str()));
    copies.any(|(key, _)| topic_of(image, key).is_some_and(|copy| is_unfinished(&copy.configs)))
}

/// The names of the configs whose topics are deleted.
pub fn stale(image: &Image) -> impl Iterator<Item = String> {
    all(image).filter(|(key, _)| topic_of(image, key).is_none()).map(|(key, _)| key.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_fits_into_a_config_with_as_many_losses_as_there_is_room_for() {
        for (time, count) in [(None, 0), (Some(Timestamp(5)), 2), (None, 1_000)] {
            let (source_name, lost) = ("n".repeat(249), vec!["x y".repeat(30); count]);
            let restore = Restore { source_name, time, lost, ..Restore::default() };
            let value = restore.to_string();
            let found = Restore::parse(&value).unwrap();
            assert!(value.len() <= MAX_STRING);
            assert_eq!(found == restore, count < 1_000);
            assert_eq!(found.lost.last().is_some_and(|line| line == MORE), count == 1_000);
        }
    }
}
