//! The routes under `/schemas`.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_http_listener::reserve;
use corelog_schema::framing::SchemaId;
use serde_json::json;

use super::call::Call;
use super::reply::{Reply, View, json};
use crate::access::Page;
use crate::definition::{Guid, parse_guid};
use crate::error::{Code, Result};
use crate::limits::{LISTED_BYTES, SCHEMAS_PAGE};
use crate::registry::subject_of;
use crate::state::{Entry, State, Subject};
use crate::subject;

async fn entry_by_id(call: &Call) -> Result<Entry> {
    let text = call.parameter("{id}").expect("the route has an id");
    let id = text.parse().map_err(|_| Code::NoRoute.error(format!("'{text}' is no schema id.")))?;
    let subject = call.qualify(call.text("subject").unwrap_or_default());
    call.registry.find_id(&call.caller, SchemaId::Id(id), &subject).await
}

pub(super) async fn by_id(call: &Call) -> Reply {
    let entry = entry_by_id(call).await?;
    let mut highest_id = None;
    if call.flag("fetchMaxId")? {
        call.registry.refresh().await?;
        highest_id =
            Some(call.registry.catalog.read().highest_id(subject::context(&entry.subject)));
    }
    Ok(View::of(call, entry).await?.schema(true, highest_id))
}

pub(super) async fn text_by_id(call: &Call) -> Reply {
    Ok(View::of(call, entry_by_id(call).await?).await?.text().into())
}

/// The visible versions with the path's id.
async fn uses(call: &Call) -> Result<Vec<Entry>> {
    let with_deleted = call.flag("deleted")?;
    call.registry.refresh().await?;
    let Entry { subject, version } = entry_by_id(call).await?;
    let uses = {
        let state = call.registry.catalog.read();
        let uses = state.uses(subject::context(&subject), version.id);
        Vec::from_iter(uses.filter(|entry| with_deleted || !entry.version.is_deleted))
    };
    call.access().visible(uses, subject_of, Page::ALL).await
}

pub(super) async fn subjects_of_id(call: &Call) -> Reply {
    let (page, mut uses) = (call.page(usize::MAX)?, uses(call).await?);
    uses.dedup_by(|one, other| one.subject == other.subject);
    json(page.of(uses.iter().map(subject_of)))
}

pub(super) async fn versions_of_id(call: &Call) -> Reply {
    let (page, uses) = (call.page(usize::MAX)?, uses(call).await?);
    let place = |at: &Entry| json!({"subject": &*at.subject, "version": at.version.number});
    json(Vec::from_iter(page.of(&uses).into_iter().map(place)))
}

fn guid(call: &Call) -> Option<Guid> {
    parse_guid(call.parameter("{guid}").expect("the route has a GUID"))
}

pub(super) async fn by_guid(call: &Call) -> Reply {
    let malformed = || Code::NoSchema.error("Schema not found: a GUID has 32 hexadecimal digits.");
    let id = SchemaId::Guid(guid(call).ok_or_else(malformed)?);
    let entry = call.registry.find_id(&call.caller, id, "").await?;
    Ok(View::of(call, entry).await?.schema(false, None))
}

pub(super) async fn ids_of_guid(call: &Call) -> Reply {
    call.registry.refresh().await?;
    let uses = {
        let state = call.registry.catalog.read();
        let ids = guid(call).into_iter().flat_map(|guid| state.all_ids(guid));
        Vec::from_iter(ids.flat_map(|(context, id)| state.uses(context, id)))
    };
    let uses = call.access().visible(uses, subject_of, Page::ALL).await?;
    let mut ids =
        Vec::from_iter(uses.iter().map(|at| (subject::context(&at.subject), at.version.id)));
    ids.dedup();
    json(Vec::from_iter(ids.iter().map(|(context, id)| json!({"context": context, "id": id}))))
}

/// The parameters of `GET /schemas`.
struct Filter<'a> {
    prefix: String,
    with_deleted: bool,
    is_latest_only: bool,
    rule_type: &'a str,
}

impl Filter<'_> {
    /// `aliased` subjects count even without the prefix.
    fn select<'a>(&self, state: &State, aliased: impl Iterator<Item = &'a String>) -> Vec<Entry> {
        let mut entries = Vec::new();
        let mut add = |name: &Arc<str>, subject: &Subject| {
            let versions = subject.versions.iter().rev();
            let versions = versions.filter(|version| self.with_deleted || !version.is_deleted);
            for version in versions.take(if self.is_latest_only { 1 } else { usize::MAX }) {
                let rules = version.definition.contract().rule_set.as_ref();
                if self.rule_type.is_empty() || rules.is_some_and(|it| it.has_type(self.rule_type))
                {
                    entries.push(Entry { subject: Arc::clone(name), version: version.clone() });
                }
            }
        };
        state.subjects_from(&self.prefix).for_each(|(name, subject)| add(name, subject));
        for name in aliased.filter(|name| !subject::has_prefix(name, &self.prefix)) {
            if let Some(subject) = state.subject(name) {
                add(&name.as_str().into(), subject);
            }
        }
        entries
    }
}

pub(super) async fn list(call: &Call) -> Reply {
    let filter = Filter {
        prefix: call.qualify(call.text("subjectPrefix").unwrap_or_default()),
        with_deleted: call.flag("deleted")?,
        is_latest_only: call.flag("latestOnly")?,
        rule_type: call.text("ruleType").unwrap_or_default(),
    };
    if ["resourceType", "associationType", "lifecycle"].iter().any(|it| call.all(it).count() > 0) {
        return Code::NotPermitted.refuse("Corelog does not support filters on associations.");
    }
    let (page, with_aliases) = (call.page(SCHEMAS_PAGE)?, call.flag("aliases")?);
    call.registry.refresh().await?;
    let aliases = if with_aliases { aliases(call, &filter.prefix).await? } else { BTreeMap::new() };
    let mut entries = filter.select(&call.registry.catalog.read(), aliases.keys());
    entries.sort_by(|a, b| (&a.subject, a.version.number).cmp(&(&b.subject, b.version.number)));
    let entries = call.access().visible(entries, subject_of, page.and_next()).await?;
    let entries = call.cut(page, entries);
    let texts: usize = entries.iter().map(|entry| entry.version.definition.text.len() + 256).sum();
    let _share = reserve(LISTED_BYTES.min(texts * 2)).await?;
    let mut body = vec![b'['];
    for (index, entry) in entries.into_iter().enumerate() {
        if body.len() > LISTED_BYTES {
            return Code::TooLarge.refuse(format!(
                "The list has more than {LISTED_BYTES} bytes. Page through it with limit={index}."
            ));
        }
        let names = aliases.get(&*entry.subject);
        body.extend((index > 0).then_some(b','));
        body.extend(View::plain(call, entry).version().optional("aliases", names).end());
    }
    body.push(b']');
    Ok(body)
}

/// The visible aliases with a prefix, by their subject.
async fn aliases(call: &Call, prefix: &str) -> Result<BTreeMap<String, Vec<String>>> {
    let pairs = {
        let state = call.registry.catalog.read();
        let pairs = state.aliases().filter(|(alias, _)| subject::has_prefix(alias, prefix));
        Vec::from_iter(pairs.map(|(alias, target)| (alias.to_owned(), target)))
    };
    let mut aliases = BTreeMap::<_, Vec<_>>::new();
    for (alias, target) in call.access().visible(pairs, |pair| &pair.0, Page::ALL).await? {
        aliases.entry(target).or_default().push(alias);
    }
    Ok(aliases)
}
