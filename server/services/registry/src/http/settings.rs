//! The routes under `/config`, `/mode` and `/contexts`.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_http_listener::ApiError;
use corelog_metadata::acl::Operation;
use serde_json::{Value, json};

use super::call::Call;
use super::reply::{Reply, json};
use super::routes::context_name;
use crate::catalog::Catalog;
use crate::changes;
use crate::config::{Config, ConfigUpdate, Mode};
use crate::decide::{delete, describe, settings};
use crate::error::{Code, Result};
use crate::state::State;
use crate::store::doubt;
use crate::subject::{self, DEFAULT_CONTEXT};

/// The scope, and why the state may be behind. Any user may read what all subjects inherit.
async fn readable(call: &Call) -> Result<(String, Option<ApiError>)> {
    let scope = call.subject();
    if !subject::is_wide(&scope) {
        call.access().require(Operation::Describe, &scope).await?;
    }
    Ok((scope, call.registry.refresh().await?))
}

async fn changeable(call: &Call) -> Result<String> {
    let scope = call.subject();
    call.access().require(Operation::AlterConfigs, &scope).await?;
    Ok(scope)
}

async fn mode_changeable(call: &Call) -> Result<String> {
    let scope = changeable(call).await?;
    match call.registry.settings.is_mode_mutable {
        true => Ok(scope),
        false => Code::NotPermitted
            .refuse("Mode changes are not allowed: this node has mode.mutability=false."),
    }
}

fn unset(code: Code, what: &str, scope: &str) -> ApiError {
    code.error(format!(
        "No {what} is configured for {}. Add defaultToGlobal=true for the {what} that applies.",
        describe(scope)
    ))
}

pub(super) async fn config(call: &Call) -> Reply {
    let (scope, behind) = readable(call).await?;
    let state = call.registry.catalog.read();
    if call.flag("defaultToGlobal")? {
        return json(state.effective_config(&scope).with_checks_of(state.defaults));
    }
    let missing = || doubt(unset(Code::NoConfig, "compatibility level", &scope), behind.as_ref());
    let own = settings::own_config(&state, &scope).ok_or_else(missing)?;
    match scope.is_empty() && !call.registry.settings.has_legacy_responses {
        true => json(own.with_checks_of(state.defaults)),
        false => json(own),
    }
}

pub(super) async fn set_config(call: &Call) -> Reply {
    let scope = changeable(call).await?;
    subject::check_scope(&scope)?;
    let update = Arc::new(ConfigUpdate::parse(call.json()?)?);
    let (name, given) = (scope.clone(), Arc::clone(&update));
    let what = move |state: &State, _: &Config| changes::config(state, &name, Some(&given));
    let decide = move |all: &Catalog| settings::set_config(&all.read(), &scope, &update);
    json(call.registry.change(&call.caller, decide, what).await?)
}

pub(super) async fn delete_config(call: &Call) -> Reply {
    let scope = changeable(call).await?;
    let name = scope.clone();
    let what = move |state: &State, _: &Config| changes::config(state, &name, None);
    let decide = move |all: &Catalog| settings::delete_config(&all.read(), &scope);
    json(call.registry.change(&call.caller, decide, what).await?)
}

pub(super) async fn mode(call: &Call) -> Reply {
    let (scope, behind) = readable(call).await?;
    let state = call.registry.catalog.read();
    let missing = || doubt(unset(Code::NoMode, "mode", &scope), behind.as_ref());
    let mode = match call.flag("defaultToGlobal")? {
        true => state.effective_mode(&scope),
        false => settings::own_mode(&state, &scope).ok_or_else(missing)?,
    };
    json(json!({"mode": mode}))
}

/// A null deletes the mode.
pub(super) async fn set_mode(call: &Call) -> Reply {
    let scope = mode_changeable(call).await?;
    subject::check_scope(&scope)?;
    let force = call.flag("force")?;
    let mode = match call.json::<Value>()?.get("mode") {
        Some(Value::Null) => {
            return match delete_mode(call).await {
                Err(error) if !Code::NoSubject.is(&error) => Err(error),
                Ok(_) | Err(_) => json(json!({})),
            };
        }
        mode => Mode::parse(mode.and_then(Value::as_str).unwrap_or_default())?,
    };
    if mode == Mode::Import {
        call.access().require(Operation::AlterConfigs, "").await?;
    }
    let name = scope.clone();
    let what = move |state: &State, (): &()| changes::set_mode(state, &name, mode);
    let decide = move |all: &Catalog| settings::set_mode(&all.read(), &scope, mode, force);
    call.registry.change(&call.caller, decide, what).await?;
    json(json!({"mode": mode}))
}

pub(super) async fn delete_mode(call: &Call) -> Reply {
    let (scope, is_recursive) = (mode_changeable(call).await?, call.flag("recursive")?);
    let name = scope.clone();
    let what =
        move |_: &State, old: &Option<Mode>| changes::deleted_mode(&name, *old, is_recursive);
    let decide = move |all: &Catalog| settings::delete_mode(&all.read(), &scope, is_recursive);
    let old = call.registry.change(&call.caller, decide, what).await?;
    json(BTreeMap::from_iter(old.map(|mode| ("mode", mode))))
}

/// Without Describe on the cluster, a caller sees the contexts of the visible subjects.
pub(super) async fn contexts(call: &Call) -> Reply {
    let (prefix, page) = (call.text("contextPrefix").unwrap_or_default(), call.page(usize::MAX)?);
    call.registry.refresh().await?;
    let all = Vec::from_iter(call.registry.catalog.read().contexts().map(str::to_owned));
    let (sees_all, mut seen) = (call.access().sees("").await?, Vec::new());
    for context in all {
        if context.starts_with(prefix)
            && (sees_all || context == DEFAULT_CONTEXT || sees_into(call, &context).await?)
        {
            seen.push(context);
        }
    }
    json(page.of(seen))
}

/// The caller sees the same contexts as in their list, and with Describe on the cluster also the
/// deleted ones.
pub(super) async fn highest_ids(call: &Call) -> Reply {
    call.registry.refresh().await?;
    let mut all = call.registry.catalog.read().highest_ids();
    all.entry(DEFAULT_CONTEXT.to_owned()).or_default();
    let (sees_all, mut seen) = (call.access().sees("").await?, BTreeMap::new());
    for context in all.into_keys() {
        if sees_all || context == DEFAULT_CONTEXT || sees_into(call, &context).await? {
            let id = call.registry.catalog.read().used_id(&context);
            seen.insert(context, id);
        }
    }
    json(seen)
}

async fn sees_into(call: &Call, context: &str) -> Result<bool> {
    call.registry.sees_any(&call.caller, &subject::join(context, "")).await
}

pub(super) async fn delete_context(call: &Call) -> Reply {
    call.access().require(Operation::AlterConfigs, "").await?;
    let context = context_name(call.parameter("{context}").expect("the route has a context"))?;
    let name = context.clone();
    let what = move |_: &State, (): &()| changes::deleted_context(&name);
    let decide = move |all: &Catalog| delete::context(&all.read(), &context);
    call.registry.change(&call.caller, decide, what).await?;
    Ok(Vec::new())
}
