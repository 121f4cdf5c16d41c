//! The topics that are pinned to cores, indexed so that routing a request parses no config.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::id::TopicId;

/// The topic config that lists the cores.
pub const PINNED_CORES: &str = "pinned.cores";

/// Core numbers are below this.
const CORES: u16 = 1024;

/// A set of CPU numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CoreSet([u64; CORES as usize / 64]);

impl CoreSet {
    /// Parses a list such as `2,4-5`. Returns `None` if it is malformed or has a core above 1023.
    #[must_use]
    pub fn parse(text: &str) -> Option<CoreSet> {
        let mut set = CoreSet::default();
        for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
            let (first, last) = item.split_once('-').unwrap_or((item, item));
            let (first, last): (u16, u16) = (first.trim().parse().ok()?, last.trim().parse().ok()?);
            if first > last || last >= CORES {
                return None;
            }
            (first..=last).for_each(|core| set.0[usize::from(core / 64)] |= 1 << (core % 64));
        }
        Some(set)
    }

    /// Whether the set has this core.
    #[must_use]
    pub fn contains(&self, core: u16) -> bool {
        self.0.get(usize::from(core / 64)).is_some_and(|word| (word >> (core % 64)) & 1 == 1)
    }

    /// Whether the two sets have a core in common.
    #[must_use]
    pub fn meets(&self, other: &CoreSet) -> bool {
        self.0.iter().zip(other.0).any(|(ours, theirs)| ours & theirs != 0)
    }

    /// The cores, ascending.
    pub fn iter(&self) -> impl Iterator<Item = u16> {
        (0..CORES).filter(|core| self.contains(*core))
    }
}

/// Leaves out the cores that no pin can name.
impl FromIterator<u16> for CoreSet {
    fn from_iter<I: IntoIterator<Item = u16>>(cores: I) -> CoreSet {
        let mut set = CoreSet::default();
        for core in cores.into_iter().filter(|core| *core < CORES) {
            set.0[usize::from(core / 64)] |= 1 << (core % 64);
        }
        set
    }
}

/// The pinned topics of an image. Cheap to clone, and to compare with a clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pins(Arc<Index>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Index {
    topics: BTreeMap<TopicId, Arc<CoreSet>>,
    /// The number of topics that are pinned to each core of `reserved`.
    counts: BTreeMap<u16, u32>,
    reserved: CoreSet,
}

impl Pins {
    /// Whether no topic is pinned.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.topics.is_empty()
    }

    /// The cores of a topic; `None` if it is not pinned.
    #[must_use]
    pub fn of(&self, topic: TopicId) -> Option<&CoreSet> {
        self.0.topics.get(&topic).map(Arc::as_ref)
    }

    /// The cores to which any topic is pinned.
    #[must_use]
    pub fn reserved(&self) -> &CoreSet {
        &self.0.reserved
    }

    /// The pinned topics with their cores.
    pub fn topics(&self) -> impl Iterator<Item = (TopicId, &CoreSet)> {
        self.0.topics.iter().map(|(topic, cores)| (*topic, cores.as_ref()))
    }

    /// Sets a topic's config. A malformed value pins nothing.
    pub(super) fn set(&mut self, topic: TopicId, value: Option<&str>) {
        let new = value.and_then(CoreSet::parse).filter(|cores| *cores != CoreSet::default());
        if self.of(topic) == new.as_ref() {
            return;
        }
        let Index { topics, counts, reserved } = Arc::make_mut(&mut self.0);
        if let Some(old) = topics.remove(&topic) {
            old.iter().for_each(|core| *counts.entry(core).or_default() -= 1);
        }
        if let Some(new) = new {
            new.iter().for_each(|core| *counts.entry(core).or_default() += 1);
            topics.insert(topic, Arc::new(new));
        }
        counts.retain(|_, count| *count > 0);
        *reserved = CoreSet::default();
        counts.keys().for_each(|core| reserved.0[usize::from(core / 64)] |= 1 << (core % 64));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_of_cores_is_parsed() {
        let rows: [(&str, Option<&[u16]>); 9] = [
            ("", Some(&[])),
            ("2", Some(&[2])),
            (" 63 - 65, 2,64", Some(&[2, 63, 64, 65])),
            ("1023", Some(&[1023])),
            ("1024", None),
            ("5-4", None),
            ("-1", None),
            ("1-2-3", None),
            ("all", None),
        ];
        for (text, expected) in rows {
            let cores = CoreSet::parse(text).map(|set| set.iter().collect::<Vec<_>>());
            assert_eq!(cores.as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn a_core_is_reserved_while_any_topic_is_pinned_to_it() {
        let mut pins = Pins::default();
        let rows: [(u8, Option<&str>, &[u16]); 5] = [
            (1, Some("1-2"), &[1, 2]),
            (2, Some("2,3"), &[1, 2, 3]),
            (1, Some("4"), &[2, 3, 4]),
            (2, Some("malformed"), &[4]),
            (1, None, &[]),
        ];
        for (topic, value, expected) in rows {
            pins.set(TopicId([topic; 16]), value);
            assert_eq!(pins.reserved().iter().collect::<Vec<_>>(), expected, "{topic} {value:?}");
        }
        assert_eq!(pins, Pins::default());
    }
}
