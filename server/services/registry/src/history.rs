//! Subjects as a backup of `_schemas` has them, for their restore.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::config::{Config, Mode};
use crate::record::Key;
use crate::state::{Entry, State};
use crate::subject;

/// Replays a copy of `_schemas`.
#[derive(Debug, Default)]
pub struct History {
    state: State,
    /// The subjects whose deletion is noted, each with its state before the last one.
    watched: BTreeMap<String, Option<Subjects>>,
}

/// Versions with all that they refer to, and their subjects' configs.
#[derive(Clone, Debug, Default)]
pub struct Subjects {
    versions: BTreeMap<(String, i32), Entry>,
    configs: BTreeMap<String, Config>,
    highest_ids: BTreeMap<String, i32>,
}

impl History {
    /// Notes the deletions of these subjects.
    #[must_use]
    pub fn watching(subjects: &[String]) -> History {
        let watched = subjects.iter().map(|name| (subject::normalize(name), None)).collect();
        History { state: State::default(), watched }
    }

    /// Applies the next record. A record that the registry skips changes nothing.
    pub fn apply(&mut self, offset: i64, key: Option<&[u8]>, value: Option<&[u8]>) {
        let ending = match key.and_then(|key| Key::parse(key).ok().flatten()) {
            Some((Key::DeleteSubject(name), _)) => Some(name),
            // Only a subject's last live version can end it.
            Some((Key::Schema(name, _), _)) => Some(name).filter(|name| {
                self.state.subject(name).is_some_and(|known| known.live().nth(1).is_none())
            }),
            _ => None,
        };
        let ending = ending.filter(|name| self.watched.contains_key(name));
        let before = ending.and_then(|name| Some((self.live(&name)?, name)));
        self.state.apply(offset, 0, "", key, value).ok();
        if let Some((before, name)) = before.filter(|it| !self.state.has_subject(&it.1, false)) {
            self.watched.insert(name, Some(before));
        }
    }

    /// About its memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.state.ledger.total()
    }

    /// A subject, if it has a version that is not deleted.
    #[must_use]
    pub fn live(&self, name: &str) -> Option<Subjects> {
        let name = subject::normalize(name);
        let entries = || self.closure(Vec::from_iter(self.state.entries_in(&name)));
        self.state.has_subject(&name, false).then(entries)
    }

    /// A watched subject as it is, or else before its last deletion. In the mode IMPORT it counts
    /// as deleted, since an interrupted restore leaves it so, with some of its versions.
    #[must_use]
    pub fn last(&self, name: &str) -> Option<Subjects> {
        let name = subject::normalize(name);
        let is_whole = self.state.modes().get(&name) != Some(&Mode::Import);
        if let Some(live) = self.live(&name).filter(|_| is_whole) {
            return Some(live);
        }
        let mut found = self.watched.get(&name)?.clone()?;
        found.highest_ids = self.state.highest_ids();
        Some(found)
    }

    /// All subjects, also the soft-deleted ones.
    #[must_use]
    pub fn all(&self) -> Subjects {
        self.closure(Vec::from_iter(self.state.entries_in("")))
    }

    fn closure(&self, mut open: Vec<Entry>) -> Subjects {
        let mut found = Subjects { highest_ids: self.state.highest_ids(), ..Subjects::default() };
        while let Some(entry) = open.pop() {
            let place = (entry.subject.to_string(), entry.version.number);
            if found.versions.contains_key(&place) {
                continue;
            }
            for reference in &entry.version.definition.references {
                let name = subject::within(subject::context(&place.0), &reference.subject);
                open.extend(self.state.version(&name, Some(reference.version), true));
            }
            if let Some(config) = self.state.config(&place.0) {
                found.configs.entry(place.0.clone()).or_insert_with(|| config.clone());
            }
            found.versions.insert(place, entry);
        }
        found
    }
}

impl Subjects {
    /// Adds subjects of another time. Fails if a version is another schema there.
    pub fn join(&mut self, other: Subjects) -> Result<(), String> {
        for (place, entry) in other.versions {
            let (name, number) = place.clone();
            let known = &mut self.versions.entry(place).or_insert_with(|| entry.clone()).version;
            if known.id != entry.version.id || !known.definition.is_same(&entry.version.definition)
            {
                return Err(format!("version {number} of `{name}` has been two different schemas"));
            }
            known.is_deleted &= entry.version.is_deleted;
        }
        for (name, config) in other.configs {
            self.configs.entry(name).or_insert(config);
        }
        for (context, id) in other.highest_ids {
            self.highest_ids.entry(context).and_modify(|it| *it = id.max(*it)).or_insert(id);
        }
        Ok(())
    }

    /// The bytes of its schemas.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.versions.values().map(|entry| entry.version.definition.text_bytes).sum()
    }

    /// In the format of `corelog schema export`.
    #[must_use]
    pub fn export(&self) -> Value {
        let versions = self.versions.values().map(|Entry { subject, version }| {
            let (definition, contract) = (&version.definition, version.definition.contract());
            json!({
                "subject": &**subject,
                "version": version.number,
                "id": version.id,
                "schemaType": definition.format.name(),
                "references": &*definition.references,
                "metadata": contract.metadata,
                "ruleSet": contract.rule_set,
                "schema": &*definition.text,
                "deleted": version.is_deleted,
            })
        });
        let configs = self.configs.iter().map(|(name, config)| {
            let mut config = config.clone();
            config.unknown.clear();
            (name, config)
        });
        let used = BTreeSet::from_iter(self.versions.keys().map(|it| subject::context(&it.0)));
        let ids = self.highest_ids.iter().filter(|(context, _)| used.contains(context.as_str()));
        let ids = ids.map(|(context, id)| (subject::join(context, ""), *id));
        json!({
            "corelogSchemaExport": 2,
            "configs": BTreeMap::from_iter(configs),
            "modes": {},
            "highestIds": BTreeMap::from_iter(ids),
            "versions": Vec::from_iter(versions),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Words like `a1=7` for a version with an id, `a1=7>b` with a reference, `a1=7!` if it is
    /// soft-deleted, `a1-` for its tombstone, `a9x` for the subject's soft delete, and `a0c` and
    /// `a0u` for its config and that config's tombstone. `a0i` sets the mode IMPORT.
    fn replayed(words: &str) -> History {
        let mut history = History::watching(&["a".to_owned()]);
        for (offset, word) in (0..).zip(words.split_whitespace()) {
            let (name, number) = (word[..1].to_owned(), word[1..2].parse().expect(word));
            let (key, value) = match &word[2..3] {
                "=" => {
                    let references = word.split_once('>').map(
                        |(_, subject)| json!([{"name": "r", "subject": subject, "version": 1}]),
                    );
                    let (id, deleted) = (word[3..4].parse::<i32>().ok(), word.ends_with('!'));
                    let mut value = json!({"id": id, "schema": "x", "deleted": deleted});
                    value["references"] = json!(references);
                    (Key::Schema(name, number), Some(value))
                }
                "-" => (Key::Schema(name, number), None),
                "x" => (Key::DeleteSubject(name), Some(json!({"version": number}))),
                "c" => (Key::Config(name), Some(json!({"compatibilityLevel": "FULL"}))),
                "i" => (Key::Mode(name), Some(json!({"mode": "IMPORT"}))),
                _ => (Key::Config(name), None),
            };
            let value = value.map(|value| value.to_string().into_bytes());
            history.apply(offset, Some(&key.to_bytes()), value.as_deref());
        }
        history
    }

    fn outline(subjects: &Subjects) -> String {
        let versions = subjects.versions.iter().map(|((name, number), entry)| {
            let mark = if entry.version.is_deleted { "!" } else { "" };
            format!("{name}{number}={}{mark}", entry.version.id)
        });
        let configs = subjects.configs.keys().map(|name| format!("{name}0c"));
        Vec::from_iter(versions.chain(configs)).join(" ")
    }

    #[test]
    fn a_subject_is_kept_as_it_was_before_its_last_deletion() {
        for (words, expected) in [
            ("a1=1 a2=2", Some("a1=1 a2=2")),
            ("a1=1 a2=2 a2x a2- a1- a0i a1=1", Some("a1=1 a2=2")),
            ("a1=1 a2=2 a0c a2x a0u a2- a1-", Some("a1=1 a2=2 a0c")),
            ("a1=1 a2=2 a1=1! a2=2!", Some("a1=1! a2=2")),
            ("b1=1 b2=3 c1=4 a1=2>b a1x a1- b2x b1- b2-", Some("a1=2 b1=1")),
            ("a1=1 a1x a1- a1=5 a1x", Some("a1=5")),
            // Compaction has left only the end.
            ("a2x a1- a2-", None),
        ] {
            let found = replayed(words).last("a");
            assert_eq!(found.as_ref().map(outline).as_deref(), expected, "{words}");
        }
    }

    #[test]
    fn subjects_of_different_times_must_agree() {
        let subjects = |words| replayed(words).all();
        let mut both = subjects("b1=1! a1=2");
        assert_eq!(both.join(subjects("b1=1 c1=3")), Ok(()));
        assert_eq!(outline(&both), "a1=2 b1=1 c1=3");
        assert_eq!(both.export()["highestIds"], json!({"": 3}));
        assert!(both.join(subjects("b1=4")).is_err_and(|why| why.contains("version 1 of `b`")));
    }
}
