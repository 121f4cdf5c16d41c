//! Questions to the state.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use corelog_http_listener::ApiError;

use super::{Entry, Place, State, Subject};
use crate::config::{Config, Mode};
use crate::definition::Guid;
use crate::error;
use crate::record::{Key, Raw};
use crate::subject::{self, ANY_CONTEXT, DEFAULT_CONTEXT, GLOBAL};

/// The place before all others.
fn first_place() -> Place {
    (Arc::default(), 0)
}

impl State {
    pub(crate) fn has_no_subject(&self) -> bool {
        self.subjects.is_empty()
    }

    pub(crate) fn subject(&self, name: &str) -> Option<&Subject> {
        self.subjects.get(name)
    }

    pub(crate) fn has_subject(&self, name: &str, with_deleted: bool) -> bool {
        self.subject(name).is_some_and(|subject| with_deleted || subject.live().next().is_some())
    }

    /// Without a number, the latest version that is not deleted.
    pub(crate) fn version(
        &self,
        name: &str,
        number: Option<i32>,
        with_deleted: bool,
    ) -> Option<Entry> {
        let (name, subject) = self.subjects.get_key_value(name)?;
        let version = match number {
            Some(number) => &subject.versions[subject.position(number).ok()?],
            None => subject.live().next()?,
        };
        let is_wanted = with_deleted || !version.is_deleted;
        is_wanted.then(|| Entry { subject: Arc::clone(name), version: version.clone() })
    }

    /// The error for a search that failed: `otherwise` if at least the subject exists.
    pub(crate) fn miss(&self, name: &str, with_deleted: bool, otherwise: ApiError) -> ApiError {
        if self.has_subject(name, with_deleted) { otherwise } else { error::no_subject(name) }
    }

    /// The subjects in the context of `prefix` whose names start with the rest of `prefix`.
    pub(crate) fn subjects_from<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a Subject)> {
        self.subjects_after(prefix, None)
    }

    /// Continues [`State::subjects_from`] after a name that it has given.
    pub(crate) fn subjects_after<'a>(
        &'a self,
        prefix: &'a str,
        last: Option<&'a str>,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a Subject)> {
        let start = if subject::context(prefix) == ANY_CONTEXT { "" } else { prefix };
        let bound = last.map_or(Bound::Included(start), Bound::Excluded);
        let subjects = self.subjects.range::<str, _>((bound, Bound::Unbounded));
        subjects
            .take_while(move |(name, _)| name.starts_with(start))
            .filter(move |(name, _)| subject::has_prefix(name, prefix))
    }

    /// All versions in a scope.
    pub(crate) fn entries_in<'a>(&'a self, scope: &'a str) -> impl Iterator<Item = Entry> {
        let prefix = if scope.is_empty() || scope == GLOBAL { ":*:" } else { scope };
        let subjects = self.subjects_from(prefix);
        subjects.filter(move |(name, _)| subject::covers(scope, name)).flat_map(
            |(name, subject)| {
                let versions = subject.versions.iter().cloned();
                versions.map(move |version| Entry { subject: Arc::clone(name), version })
            },
        )
    }

    fn entry(&self, (name, number): &Place) -> Entry {
        self.version(name, Some(*number), true).expect("an index names only existing versions")
    }

    fn places(&self, context: &str, id: i32) -> impl Iterator<Item = &Place> + use<'_> {
        let uses = self.contexts.get(context).map(|known| known.uses.range((id, first_place())..));
        uses.into_iter().flatten().take_while(move |(other, _)| *other == id).map(|(_, at)| at)
    }

    /// The versions with an id, by subject and number.
    pub(crate) fn uses(&self, context: &str, id: i32) -> impl Iterator<Item = Entry> + use<'_> {
        self.places(context, id).map(|place| self.entry(place))
    }

    /// The versions of one subject with an id, newest first.
    pub(crate) fn uses_in(&self, name: &str, id: i32) -> impl Iterator<Item = Entry> + use<'_> {
        let known =
            self.subjects.get_key_value(name).zip(self.contexts.get(subject::context(name)));
        let uses = known.map(|((name, _), context)| {
            context.uses.range((id, (Arc::clone(name), 0))..=(id, (Arc::clone(name), i32::MAX)))
        });
        uses.into_iter().flatten().rev().map(|(_, place)| self.entry(place))
    }

    pub(crate) fn ids(&self, context: &str, guid: Guid) -> impl Iterator<Item = i32> + use<'_> {
        let range = (guid, i32::MIN)..=(guid, i32::MAX);
        let ids = self.contexts.get(context).map(|context| context.guids.range(range));
        ids.into_iter().flatten().map(|((_, id), _)| *id)
    }

    /// The ids of a GUID in every context.
    pub(crate) fn all_ids(&self, guid: Guid) -> impl Iterator<Item = (&str, i32)> {
        self.contexts().flat_map(move |name| self.ids(name, guid).map(move |id| (name, id)))
    }

    /// The versions that refer to a version.
    pub(crate) fn referrers(&self, entry: &Entry) -> impl Iterator<Item = Entry> + use<'_> {
        let target = (Arc::clone(&entry.subject), entry.version.number);
        let links = self.references.range((target.clone(), first_place())..);
        links.take_while(move |(other, _)| *other == target).map(|(_, place)| self.entry(place))
    }

    /// The default context comes first.
    pub(crate) fn contexts(&self) -> impl Iterator<Item = &str> {
        let others = self.contexts.iter().filter(|(name, context)| {
            *name != DEFAULT_CONTEXT && (context.is_declared || !context.uses.is_empty())
        });
        [DEFAULT_CONTEXT].into_iter().chain(others.map(|(name, _)| name.as_str()))
    }

    /// For a subject of the default context or of `:*:`, those of that name in other contexts.
    pub(crate) fn namesakes(&self, name: &str) -> Vec<String> {
        let (context, rest) = subject::split(name);
        let contexts = self.contexts().filter(|other| {
            context == ANY_CONTEXT || (context == DEFAULT_CONTEXT && *other != context)
        });
        let others = contexts.map(|other| subject::join(other, rest));
        others.filter(|other| self.has_subject(other, true)).collect()
    }

    pub(crate) fn is_declared(&self, context: &str) -> bool {
        self.contexts.get(context).is_some_and(|context| context.is_declared)
    }

    /// The contexts that have ever had a schema.
    pub(crate) fn context_count(&self) -> usize {
        self.contexts.len()
    }

    pub(crate) fn highest_id(&self, context: &str) -> i32 {
        self.contexts.get(context).map_or(0, |context| context.highest_id)
    }

    pub(crate) fn highest_ids(&self) -> BTreeMap<String, i32> {
        self.contexts.iter().map(|(name, context)| (name.clone(), context.highest_id)).collect()
    }

    pub(crate) fn config(&self, scope: &str) -> Option<&Config> {
        self.configs.get(scope)
    }

    /// The config that applies to a scope.
    pub(crate) fn effective_config(&self, scope: &str) -> Config {
        let Some(own) = self.config(scope) else {
            let inherited = inherited(&self.configs, scope);
            return inherited.unwrap_or(&Config::default()).served(self.defaults);
        };
        let mut config = own.served(self.defaults);
        if let Some(global) = self.config("") {
            config.inherit(global);
        }
        config
    }

    /// The subject that a name is an alias of.
    pub(crate) fn alias(&self, name: &str) -> Option<String> {
        let target = self.config(name)?.alias.as_deref().filter(|target| !target.is_empty())?;
        (!subject::is_wide(name)).then(|| subject::within(subject::context(name), target))
    }

    /// Each alias with its subject.
    pub(crate) fn aliases(&self) -> impl Iterator<Item = (&str, String)> {
        self.configs.keys().filter_map(|name| Some((name.as_str(), self.alias(name)?)))
    }

    pub(crate) fn modes(&self) -> &BTreeMap<String, Mode> {
        &self.modes
    }

    /// The mode that applies to a scope.
    pub(crate) fn effective_mode(&self, scope: &str) -> Mode {
        let mut wide = [self.modes.get(""), self.modes.get(GLOBAL)].into_iter().flatten();
        let overriding = wide.find(|mode| **mode == Mode::ReadonlyOverride);
        let mode = overriding.or(self.modes.get(scope)).or_else(|| inherited(&self.modes, scope));
        mode.copied().unwrap_or_default()
    }

    /// A tombstone for each spelling of a key. Ours comes last.
    pub(crate) fn tombstones(&self, key: &Key) -> Vec<Raw> {
        let spellings = self.spellings.range((key.clone(), Vec::new())..);
        let keys = spellings.take_while(|(other, _)| other == key).map(|(_, key)| key.clone());
        keys.chain([key.to_bytes()]).map(|key| Raw { key, value: None }).collect()
    }
}

/// The setting of the scope's context, or else of all contexts.
fn inherited<'a, T>(settings: &'a BTreeMap<String, T>, scope: &str) -> Option<&'a T> {
    settings.get(&subject::join(subject::context(scope), "")).or_else(|| settings.get(GLOBAL))
}
