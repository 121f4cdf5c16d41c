//! The routes under `/subjects` and `/compatibility`.

use std::sync::Arc;

use corelog_metadata::acl::Operation;
use serde_json::json;

use super::call::Call;
use super::reply::{Reply, View, json};
use crate::access::Page;
use crate::catalog::Catalog;
use crate::changes;
use crate::decide::{compatibility, delete};
use crate::error::{self, Code, Result};
use crate::limits::SCHEMAS_PAGE;
use crate::registry::{Opened, subject_of};
use crate::state::{Entry, Version};
use crate::subject;

async fn open(call: &Call, operation: Operation) -> Result<Opened> {
    call.registry.open(&call.caller, operation, &call.subject()).await
}

/// Whether `deleted` and `deletedOnly` admit an entry that is deleted or not.
fn admits(call: &Call) -> Result<impl Fn(bool) -> bool + use<>> {
    let (with_deleted, is_deleted_only) = (call.flag("deleted")?, call.flag("deletedOnly")?);
    Ok(
        move |is_deleted: bool| {
            if is_deleted_only { is_deleted } else { with_deleted || !is_deleted }
        },
    )
}

pub(super) async fn list(call: &Call) -> Reply {
    let everywhere = if call.path.context.is_some() { "" } else { ":*:" };
    let prefix = call.qualify(call.text("subjectPrefix").unwrap_or(everywhere));
    let (admits, page) = (admits(call)?, call.page(usize::MAX)?);
    call.registry.refresh().await?;
    let names = {
        let state = call.registry.catalog.read();
        let subjects = state.subjects_from(&prefix);
        let subjects = subjects.filter(|(_, subject)| admits(subject.live().next().is_none()));
        Vec::from_iter(subjects.map(|(name, _)| Arc::clone(name)))
    };
    let names = call.access().visible(names, |name| name, page).await?;
    json(Vec::from_iter(names.iter().map(|name| &**name)))
}

pub(super) async fn versions(call: &Call) -> Reply {
    let opened = open(call, Operation::Describe).await?;
    let (admits, is_signed) = (admits(call)?, call.flag("deletedAsNegative")?);
    let state = call.registry.catalog.read();
    let subject = state.subject(&opened.subject);
    let subject = subject.filter(|_| state.has_subject(&opened.subject, admits(true)));
    let subject = subject.ok_or_else(|| opened.doubt(error::no_subject(&opened.subject)))?;
    let versions = subject.versions.iter().filter(|it| is_signed || admits(it.is_deleted));
    let numbers =
        versions.map(|it| if is_signed && it.is_deleted { -it.number } else { it.number });
    json(call.page(usize::MAX)?.of(numbers))
}

async fn entry(call: &Call, with_deleted: bool) -> Result<Entry> {
    call.registry.find_version(&call.caller, &call.subject(), call.version()?, with_deleted).await
}

pub(super) async fn version(call: &Call) -> Reply {
    Ok(View::of(call, entry(call, call.flag("deleted")?).await?).await?.version().end())
}

pub(super) async fn text(call: &Call) -> Reply {
    Ok(View::of(call, entry(call, call.flag("deleted")?).await?).await?.text().into())
}

pub(super) async fn referenced_by(call: &Call) -> Reply {
    let (with_deleted, page) = (call.flag("deleted")?, call.page(SCHEMAS_PAGE)?);
    let entry = entry(call, true).await?;
    let mut referrers = Vec::from_iter(call.registry.catalog.read().referrers(&entry));
    referrers.retain(|other| with_deleted || !other.version.is_deleted);
    let referrers = call.access().visible(referrers, subject_of, Page::ALL).await?;
    let ids = referrers.iter().map(|other| (subject::context(&other.subject), other.version.id));
    let mut ids = Vec::from_iter(ids);
    ids.sort_unstable();
    ids.dedup();
    json(call.cut(page, page.and_next().of(ids.into_iter().map(|(_, id)| id))))
}

pub(super) async fn by_metadata(call: &Call) -> Reply {
    let (opened, with_deleted) = (open(call, Operation::Describe).await?, call.flag("deleted")?);
    let entry = {
        let (state, name) = (call.registry.catalog.read(), opened.subject.as_str());
        let is_wanted = |version: &&Version| {
            let contract = version.definition.contract();
            let mut pairs = call.all("key").zip(call.all("value"));
            (with_deleted || !version.is_deleted)
                && contract.metadata.is_some()
                && pairs.all(|(key, value)| contract.property(key) == Some(value))
        };
        let found = state.subject(name).and_then(|all| all.versions.iter().rev().find(is_wanted));
        let missing = || opened.doubt(state.miss(name, with_deleted, error::no_match()));
        Entry { subject: name.into(), version: found.ok_or_else(missing)?.clone() }
    };
    Ok(View::of(call, entry).await?.version().end())
}

pub(super) async fn look_up(call: &Call) -> Reply {
    let (subject, with_deleted) = (call.subject(), call.flag("deleted")?);
    let entry =
        call.registry.find_schema(&call.caller, &subject, call.draft()?, with_deleted).await?;
    Ok(View::of(call, entry).await?.version().end())
}

pub(super) async fn register(call: &Call) -> Reply {
    View::check(call)?;
    let entry = call.registry.add(&call.caller, &call.subject(), call.draft()?).await?;
    Ok(View::of(call, entry).await?.registered())
}

pub(super) async fn test(call: &Call) -> Reply {
    let opened = open(call, Operation::Describe).await?;
    let (subject, is_verbose) = (opened.subject.clone(), call.flag("verbose")?);
    let mut only = None;
    if call.parameter("{version}").is_some() {
        let number = call.version()?;
        only = call.registry.catalog.read().version(&subject, number, false);
        if only.is_none() && number.is_some() {
            return Err(opened.doubt(error::no_version(number)));
        }
    }
    let draft = call.draft()?;
    call.registry.check_references(&call.caller, &subject, &draft).await?;
    let job = call.registry.compute(move |catalog| {
        compatibility::test(catalog, &subject, &draft, only.as_ref().map(|only| &only.version))
    });
    let messages = match job.await {
        Err(error) if is_verbose && Code::InvalidSchema.is(&error) => vec![error.message],
        verdict => verdict?.faults,
    };
    let is_compatible = messages.is_empty();
    match is_verbose {
        true => json(json!({"is_compatible": is_compatible, "messages": messages})),
        false => json(json!({"is_compatible": is_compatible})),
    }
}

pub(super) async fn delete_subject(call: &Call) -> Reply {
    let subject = open(call, Operation::Delete).await?.subject;
    let (is_permanent, name) = (call.flag("permanent")?, subject.clone());
    let decide = move |catalog: &Catalog| delete::subject(&catalog.read(), &subject, is_permanent);
    let change = call.registry.change(&call.caller, decide, move |state, numbers| {
        changes::deleted_subject(state, &name, numbers, is_permanent)
    });
    json(change.await?)
}

pub(super) async fn delete_version(call: &Call) -> Reply {
    let subject = open(call, Operation::Delete).await?.subject;
    let (number, is_permanent, name) = (call.version()?, call.flag("permanent")?, subject.clone());
    let decide = move |all: &Catalog| delete::version(&all.read(), &subject, number, is_permanent);
    let change = call.registry.change(&call.caller, decide, move |state, number| {
        changes::deleted_version(state, &name, *number, is_permanent)
    });
    json(change.await?)
}
