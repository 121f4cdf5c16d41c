//! A client of Confluent's schema registry API, for Corelog's registry or any other.
//!
//! - `local`: the registry of this process, for the console
//! - `login`: which credentials the registry may get
//! - `part`: keys and values
//! - `transport`: HTTP with retries
//! - `version`: registered schemas and their names

mod local;
mod login;
mod part;
mod transport;
mod version;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use corelog_client::ClientSettings;
use corelog_console::Invocation;
use corelog_security::secret::Secret;
use hyper::{Method, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::embedded;
use crate::failure::{Failure, RegistryRefusal};
use crate::rest::Endpoint;
pub(super) use crate::rest::encoded;
pub(super) use part::Part;
use transport::Transport;
pub(super) use version::{Name, Reference, Version, avro, context, guid_bytes, within};

/// Names the default of `--registry`.
pub(super) const REGISTRY_VARIABLE: &str = "CORELOG_SCHEMA_REGISTRY_URL";
const DEFAULT_URL: &str = "http://127.0.0.1:8081";

/// Items that one request for a list asks for.
const PAGE: usize = 10_000;
/// A registry may cap a page, but not at fewer items than this.
const SHORTEST_PAGE: usize = 100;

#[derive(Debug, Args)]
pub(super) struct RegistryFlag {
    /// The schema registry, or several nodes separated by commas [default: schema.registry.url in
    /// the file of --command-config, else http://127.0.0.1:8081 if the brokers are local]
    #[arg(long, value_name = "URL", env = REGISTRY_VARIABLE, hide_env_values = true)]
    registry: Option<String>,
}

/// `/config` or `/mode` for a subject or a context, or for the registry if `scope` is empty.
pub(super) fn setting_path(setting: &str, scope: &str) -> String {
    match scope {
        "" => format!("/{setting}"),
        _ => format!("/{setting}/{}", encoded(scope)),
    }
}

/// `None` in place of the status 404.
pub(super) fn found<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match result {
        Err(Failure::RegistryRefused(refusal)) if refusal.status == 404 => Ok(None),
        other => other.map(Some),
    }
}

/// Whether the default registry may be that of these brokers. The ids of another cluster's registry
/// would name the wrong schemas.
fn fits_default(brokers: &str) -> bool {
    brokers.is_empty() || Endpoint::list(DEFAULT_URL).is_ok_and(|it| it[0].is_host_of(brokers))
}

/// How requests reach the registry.
enum Route {
    Http(Box<Transport>),
    Local(Arc<Invocation>),
}

pub(super) struct Registry {
    route: Route,
    /// No URL was given, and the default does not fit. A command may still need no request.
    is_unknown: bool,
}

impl Registry {
    /// Connects at the first request. `bootstrap` has the brokers, if the command has that flag.
    pub(super) fn new(flag: &RegistryFlag, bootstrap: Option<&str>) -> Result<Registry, Failure> {
        if let Some(invocation) = embedded::current() {
            return Ok(Registry { route: Route::Local(invocation), is_unknown: false });
        }
        let settings = ClientSettings::current();
        let in_file = settings.properties().text("schema.registry.url");
        let given = flag.registry.as_deref().filter(|url| !url.is_empty());
        let endpoints = Endpoint::list(given.or(in_file).unwrap_or(DEFAULT_URL));
        let endpoints = endpoints.map_err(|why| Failure::Usage(format!("the registry's {why}")))?;
        let is_argument =
            given.is_some() && given != std::env::var(REGISTRY_VARIABLE).ok().as_deref();
        if is_argument && endpoints.iter().any(|endpoint| endpoint.user_info.is_some()) {
            return Err(Failure::Usage(format!(
                "a password in --registry shows in the process list; put the URL into \
                 {REGISTRY_VARIABLE}, or basic.auth.user.info into the file of --command-config"
            )));
        }
        let brokers = bootstrap.or(settings.bootstrap_servers()).unwrap_or_default();
        let is_unknown = given.or(in_file).is_none() && !fits_default(brokers);
        let route = Route::Http(Box::new(Transport::new(endpoints, brokers, None)?));
        Ok(Registry { route, is_unknown })
    }

    /// The registry of `--old` and `--old-config`, which gets no credentials but those of `file`.
    pub(super) fn old(url: Option<&str>, file: Option<PathBuf>) -> Result<Registry, Failure> {
        assert!(embedded::current().is_none(), "the console reaches only its node's registry");
        let usage = |why: &str| Failure::Usage(format!("the old registry's {why}"));
        let settings = file.map(ClientSettings::of_file).transpose();
        let settings = settings.map_err(|why| usage(&format!("file: {why}")))?.unwrap_or_default();
        let urls = url.or(settings.properties().text("schema.registry.url"));
        let urls = urls.ok_or_else(|| usage("file has no schema.registry.url; add --old URL"))?;
        let endpoints = Endpoint::list(urls).map_err(|why| usage(&why))?;
        if url.is_some() && endpoints.iter().any(|endpoint| endpoint.user_info.is_some()) {
            return Err(usage(
                "password shows in the process list; put basic.auth.user.info into the file of \
                 --old-config",
            ));
        }
        let brokers = settings.bootstrap_servers().unwrap_or_default().to_owned();
        let route = Route::Http(Box::new(Transport::new(endpoints, &brokers, Some(settings))?));
        Ok(Registry { route, is_unknown: false })
    }

    /// Without credentials.
    pub(super) fn url(&self) -> String {
        match &self.route {
            Route::Http(transport) => transport.endpoint().to_string(),
            Route::Local(_) => local::NAME.to_owned(),
        }
    }

    /// The nodes that may get [`Self::login`], separated by commas.
    pub(super) fn urls(&self) -> String {
        match &self.route {
            Route::Http(transport) => transport.urls(),
            Route::Local(_) => self.url(),
        }
    }

    /// The `Authorization` header that the registry has accepted, if it has asked for one.
    pub(super) fn login(&self) -> Option<Secret> {
        match &self.route {
            Route::Http(transport) => transport.login(),
            Route::Local(_) => None,
        }
    }

    pub(super) fn get<T: DeserializeOwned>(&mut self, path: &str) -> Result<T, Failure> {
        self.call(&Method::GET, path, None)
    }

    pub(super) fn post<T: DeserializeOwned>(
        &mut self,
        path: &str,
        body: &Value,
    ) -> Result<T, Failure> {
        self.call(&Method::POST, path, Some(body))
    }

    pub(super) fn put(&mut self, path: &str, body: &Value) -> Result<(), Failure> {
        self.call::<Value>(&Method::PUT, path, Some(body)).map(drop)
    }

    pub(super) fn delete<T: DeserializeOwned>(&mut self, path: &str) -> Result<T, Failure> {
        self.call(&Method::DELETE, path, None)
    }

    /// All pages of a list. `path` has a query. A registry that ignores the paging repeats itself.
    pub(super) fn list<T: DeserializeOwned + Ord>(
        &mut self,
        path: &str,
    ) -> Result<BTreeSet<T>, Failure> {
        self.list_by(path, PAGE)
    }

    /// As [`Registry::list`], with at most `limit` items in a response.
    pub(super) fn list_by<T: DeserializeOwned + Ord>(
        &mut self,
        path: &str,
        limit: usize,
    ) -> Result<BTreeSet<T>, Failure> {
        let (mut all, mut offset) = (BTreeSet::new(), 0);
        loop {
            let page: Vec<T> = self.get(&format!("{path}&offset={offset}&limit={limit}"))?;
            let (before, count) = (all.len(), page.len());
            all.extend(page);
            if count < SHORTEST_PAGE.min(limit) || all.len() == before {
                return Ok(all);
            }
            offset += count;
        }
    }

    /// The numbers of a subject's versions.
    pub(super) fn numbers(
        &mut self,
        subject: &str,
        with_deleted: bool,
    ) -> Result<BTreeSet<i32>, Failure> {
        self.list(&format!("/subjects/{}/versions?deleted={with_deleted}", encoded(subject)))
    }

    /// All versions of a subject, the oldest first.
    pub(super) fn versions(
        &mut self,
        subject: &str,
        with_deleted: bool,
    ) -> Result<Vec<Version>, Failure> {
        let all = self.numbers(subject, with_deleted)?;
        // Only Confluent 8 and Corelog mark a version as deleted.
        let live = match with_deleted {
            true => found(self.numbers(subject, false))?.unwrap_or_default(),
            false => all.clone(),
        };
        let read = |number| {
            Ok(Version { deleted: !live.contains(&number), ..self.version(subject, Some(number))? })
        };
        all.into_iter().map(read).collect()
    }

    /// A version, which may be soft-deleted, or the latest that is not.
    pub(super) fn version(
        &mut self,
        subject: &str,
        number: Option<i32>,
    ) -> Result<Version, Failure> {
        let rest = number.map_or("latest".to_owned(), |number| format!("{number}?deleted=true"));
        self.get(&format!("/subjects/{}/versions/{rest}", encoded(subject)))
    }

    fn call<T: DeserializeOwned>(
        &mut self,
        method: &Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, Failure> {
        if self.is_unknown {
            return Err(Failure::Usage(
                "the brokers are on another host, so name their registry: use --registry, or \
                 schema.registry.url in the file of --command-config"
                    .to_owned(),
            ));
        }
        let body = body.map(Value::to_string).unwrap_or_default().into();
        let (status, body) = match &mut self.route {
            Route::Http(transport) => transport.send(method, path, &body)?,
            Route::Local(invocation) => local::send(invocation, method, path, &body)?,
        };
        let foreign = |why: String| Failure::Registry {
            url: self.url(),
            why: format!("{method} {path}: {why}; is this the URL of a schema registry?"),
        };
        if status.is_success() {
            let body = if status == StatusCode::NO_CONTENT { &b"null"[..] } else { &body };
            return serde_json::from_slice(body)
                .map_err(|error| foreign(format!("unexpected response: {error}")));
        }
        let refusal = serde_json::from_slice(&body).map_err(|_| foreign(status.to_string()))?;
        Err(Failure::RegistryRefused(RegistryRefusal { status: status.as_u16(), ..refusal }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_local_brokers_have_the_default_registry() {
        for (brokers, fits) in
            [("", true), ("localhost:1", true), ("[::1]:1", true), ("b:1", false)]
        {
            assert_eq!(fits_default(brokers), fits, "{brokers}");
        }
    }
}
