//! Reads the per-core entries of one source.

use super::{Loader, Names, core_plan};
use crate::core_fault::CoreFault;
use crate::core_names;
use crate::entry::Entry;
use crate::form;
use crate::machine::Machine;
use crate::notice::Notice;
use crate::problem::{Problem, Wrong};
use crate::rows::core_settings::{CoreEntry, CoreKey};

impl Loader {
    /// Takes the per-core entries out of `entries`. They override those of earlier sources, core by
    /// core and key by key.
    pub(super) fn core_level(&mut self, entries: &mut Vec<Entry>, names: Names) {
        let mut level: Vec<CoreEntry> = Vec::new();
        for entry in entries.extract_if(.., |entry| core_names::split(&entry.name).is_some()) {
            let Some(entry) = self.core_entry(entry, names) else { continue };
            let is_same = |other: &CoreEntry| other.key == entry.key && other.cores == entry.cores;
            // The same name twice is legal in a .properties file, and the later one counts.
            if let Some(at) = level.iter().position(is_same).filter(|_| names.is_for_kafka()) {
                let why = format!("replaces the value at {}", level.remove(at).origin);
                self.notice(&entry.origin, &entry.name(), why);
            }
            match level.iter().find(|other| contradict(other, &entry)) {
                Some(other) => {
                    let (name, first) = (entry.name(), other.origin.clone());
                    let fault = CoreFault::Overlap { name, other: other.name(), first };
                    self.problems.push((entry.origin, fault).into());
                }
                None => level.push(entry),
            }
        }
        for entry in level {
            for weaker in self.per_core.iter_mut().filter(|weaker| weaker.key == entry.key) {
                weaker.cores.retain(|core| entry.cores.binary_search(core).is_err());
            }
            self.per_core.retain(|weaker| !weaker.cores.is_empty());
            self.per_core.push(entry);
        }
    }

    /// Resolves the layout after the last source. After an invalid entry it would only report the
    /// consequences of that.
    pub(super) fn resolve_cores(&mut self, machine: &Machine) {
        if !self.problems.is_empty() {
            return;
        }
        match core_plan::resolve(&mut self.settings, std::mem::take(&mut self.per_core), machine) {
            Ok(notice) => self.notices.extend(notice),
            Err(problems) => self.problems = problems,
        }
    }

    /// The parsed entry, or `None` after its problem has been recorded.
    fn core_entry(&mut self, mut entry: Entry, names: Names) -> Option<CoreEntry> {
        let (range, key) = core_names::split(&entry.name).expect("a per-core entry");
        let fault = match (form::cores(range), CoreKey::named(key)) {
            (Some(cores), Some(key)) => match self.value(key.row(), &mut entry) {
                Ok(value) => return Some(CoreEntry { key, cores, value, origin: entry.origin }),
                Err(wrong) => {
                    self.problems.push(Problem { origin: entry.origin, wrong });
                    return None;
                }
            },
            (None, _) => CoreFault::BadRange(range.to_owned()),
            // As in `core.0..3.memory`.
            _ if key.starts_with(|first: char| first == '.' || first.is_ascii_digit()) => {
                CoreFault::BadName(entry.name.clone())
            }
            (_, None) => CoreFault::UnknownKey(entry.name.clone()),
        };
        if names == Names::Any {
            let why = format!("ignored as by Kafka: {fault}; {}", fault.remedy());
            self.notices.push(Notice::warning(entry.origin, &entry.name, why));
        } else {
            self.problems.push(Problem { origin: entry.origin, wrong: Wrong::Core(fault) });
        }
        None
    }
}

/// Whether the two give some core different values of one key.
fn contradict(one: &CoreEntry, other: &CoreEntry) -> bool {
    one.key == other.key
        && one.value != other.value
        && one.cores.iter().any(|core| other.cores.binary_search(core).is_ok())
}
