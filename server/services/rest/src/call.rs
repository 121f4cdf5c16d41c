//! One request: its caller, parameters and body, and the forms of its response.

use std::fmt::Display;
use std::str::FromStr;
use std::sync::{Arc, Mutex, OnceLock};

use axum::body::Body;
use axum::extract::{FromRequestParts, Query, RawPathParams};
use axum::http::header::{ACCEPT, CONTENT_TYPE, HOST, LOCATION};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use corelog_client::nonblocking::{Caller, Client, Identity, Pool};
use corelog_http_listener::{ApiError, Charged, Rights, Scheme, charged_body, read_body};
use corelog_registry::Registry;
use serde::de::DeserializeOwned;

use crate::admin::topics;
use crate::consumer::Consumers;
use crate::context::Context;
use crate::error::{Result, bad_request, brief, not_found};
use crate::json::{self, Object};
use crate::limits;
use crate::link::Link;
use crate::media::{self, Embedded};

pub(crate) type Reply = Result<Response>;

/// What all requests share.
pub(crate) struct Proxy {
    pub(crate) pool: Arc<Pool>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) rights: Arc<dyn Rights>,
    pub(crate) advertised_url: Option<String>,
    pub(crate) consumers: Arc<Consumers>,
    pub(crate) cluster_id: OnceLock<String>,
}

/// A request that has found its route.
pub(crate) struct Call {
    pub(crate) proxy: Arc<Proxy>,
    pub(crate) context: Context,
    parts: Parts,
    path: Vec<(String, String)>,
    query: Vec<(String, String)>,
    /// A body is not `Sync`.
    body: Mutex<Body>,
}

impl Call {
    /// Also checks the cluster's id, if the path has one.
    pub(crate) async fn new(proxy: Arc<Proxy>, mut parts: Parts, body: Body) -> Result<Call> {
        let caller = parts.extensions.remove::<Caller>().expect("the listener names the caller");
        let client = proxy.pool.client(Identity::Caller(caller.clone()));
        let context = Context { caller, client, registry: Arc::clone(&proxy.registry) };
        let path = RawPathParams::from_request_parts(&mut parts, &()).await;
        let path = path.map_err(|why| bad_request(why.body_text()))?;
        let path = path.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let query = Query::try_from_uri(&parts.uri).map_err(|why| bad_request(why.body_text()))?.0;
        let call = Call { proxy, context, parts, path, query, body: Mutex::new(body) };
        if call.has("cluster_id") {
            let (given, own) = (call.path("cluster_id"), Box::pin(call.cluster_id()).await?);
            if given != own {
                let given = brief(given);
                return Err(not_found(format!("there is no cluster `{given}`; this is `{own}`")));
            }
        }
        Ok(call)
    }

    pub(crate) fn client(&self) -> &Client {
        &self.context.client
    }

    pub(crate) async fn cluster_id(&self) -> Result<&str> {
        if let Some(id) = self.proxy.cluster_id.get() {
            return Ok(id);
        }
        let id = topics::cluster(self.client()).await?.cluster_id.unwrap_or_default();
        Ok(self.proxy.cluster_id.get_or_init(|| id.to_string()))
    }

    /// The cluster of the path.
    pub(crate) fn cluster(&self) -> Link {
        Link::cluster(&self.base_url(), self.path("cluster_id"))
    }

    /// The URL of this node's proxy, without a slash at the end.
    pub(crate) fn base_url(&self) -> String {
        if let Some(url) = &self.proxy.advertised_url {
            return url.trim_end_matches('/').to_owned();
        }
        let is_tls = matches!(self.parts.extensions.get::<Scheme>(), Some(Scheme::Https));
        let host = self.header(HOST.as_str()).unwrap_or("localhost");
        format!("{}://{host}", if is_tls { "https" } else { "http" })
    }

    pub(crate) fn uri(&self) -> &Uri {
        &self.parts.uri
    }

    pub(crate) fn method(&self) -> &Method {
        &self.parts.method
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.parts.headers.get(name)?.to_str().ok()
    }

    pub(crate) fn accepted(&self) -> impl Iterator<Item = &str> {
        accepted(&self.parts)
    }

    pub(crate) fn content_type(&self) -> Option<&str> {
        media::listed(self.header(CONTENT_TYPE.as_str())?).next()
    }

    /// Whether the route's path has this parameter.
    pub(crate) fn has(&self, name: &str) -> bool {
        find(&self.path, name).is_some()
    }

    pub(crate) fn path(&self, name: &str) -> &str {
        find(&self.path, name).expect("the route has this parameter")
    }

    /// The number of a partition or broker in the path.
    pub(crate) fn id(&self, name: &str) -> Result<i32> {
        let text = self.path(name);
        text.parse().map_err(|_| not_found(format!("`{}` is not a {name}", brief(text))))
    }

    /// Refuses other parameters, where a misspelt one would change what is read or deleted. A
    /// name that begins with `_` only defeats a cache.
    pub(crate) fn check_parameters(&self, known: &[&str]) -> Result<()> {
        let mut names = self.query.iter().map(|pair| pair.0.as_str());
        let Some(name) = names.find(|name| !name.starts_with('_') && !known.contains(name)) else {
            return Ok(());
        };
        let (name, known) = (brief(name), known.join(", "));
        Err(bad_request(format!("there is no parameter `{name}`; use {known}")))
    }

    /// A parameter of the query, unparsed.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        find(&self.query, name)
    }

    pub(crate) fn query<T: FromStr<Err: Display>>(&self, name: &str) -> Result<Option<T>> {
        let parsed = self.text(name).map(str::parse).transpose();
        parsed.map_err(|why| bad_request(format!("the parameter `{name}` is not valid: {why}")))
    }

    /// A parameter that has one of these names as its value, in any case.
    pub(crate) fn choice<T: Copy>(&self, name: &str, all: &[(&str, T)]) -> Result<Option<T>> {
        let chosen = self.text(name).map(|text| choose(text, all)).transpose();
        chosen.map_err(|names| bad_request(format!("the parameter `{name}` must be {names}")))
    }

    /// A boolean parameter, which is true if it has no value.
    pub(crate) fn flag(&self, name: &str) -> Result<Option<bool>> {
        match self.text(name) {
            Some("") => Ok(Some(true)),
            _ => self.choice(name, &[("true", true), ("false", false)]),
        }
    }

    pub(crate) fn take_body(&self) -> Body {
        std::mem::take(&mut *self.body.lock().expect("a panic ends the process"))
    }

    /// Refuses a body that is declared as something other than JSON.
    pub(crate) fn check_json(&self) -> Result<()> {
        let Some(given) = self.content_type() else { return Ok(()) };
        let is_v2 =
            given.eq_ignore_ascii_case(media::V2) || Embedded::from_media_type(given).is_some();
        match is_v3(&self.parts) {
            _ if given.eq_ignore_ascii_case(media::JSON) => Ok(()),
            false if is_v2 => Ok(()),
            false => Err(unsupported(given, media::V2)),
            true => Err(unsupported(given, media::JSON)),
        }
    }

    /// A body of JSON, unparsed.
    async fn bytes(&self) -> Result<Charged> {
        let bytes = read_body(self.take_body(), limits::OTHER_BODY).await?;
        if !bytes.is_empty() {
            self.check_json()?;
        }
        Ok(bytes)
    }

    pub(crate) async fn body<T: DeserializeOwned>(&self) -> Result<T> {
        json::parse(&self.bytes().await?)
    }

    pub(crate) async fn optional_body<T: DeserializeOwned>(&self) -> Result<Option<T>> {
        let bytes = self.bytes().await?;
        let is_absent = matches!(bytes.trim_ascii(), b"" | b"null");
        (!is_absent).then(|| json::parse(&bytes)).transpose()
    }

    pub(crate) fn reply(&self, status: StatusCode, json: Vec<u8>) -> Reply {
        Ok(respond(status, media_type(&self.parts), charged_body(json)?))
    }

    pub(crate) fn ok(&self, object: Object) -> Reply {
        self.reply(StatusCode::OK, object.finish())
    }
}

fn find<'a>(pairs: &'a [(String, String)], name: &str) -> Option<&'a str> {
    pairs.iter().find(|pair| pair.0 == name).map(|pair| pair.1.as_str())
}

/// The value with this name, in any case, or else all names for a message.
pub(crate) fn choose<T: Copy>(text: &str, all: &[(&str, T)]) -> std::result::Result<T, String> {
    let found = all.iter().find(|one| one.0.eq_ignore_ascii_case(text));
    let names = || format!("one of {}", Vec::from_iter(all.iter().map(|one| one.0)).join(", "));
    found.map(|one| one.1).ok_or_else(names)
}

fn accepted(parts: &Parts) -> impl Iterator<Item = &str> {
    let headers = parts.headers.get_all(ACCEPT).into_iter();
    headers.filter_map(|header| header.to_str().ok()).flat_map(media::listed)
}

fn is_v3(parts: &Parts) -> bool {
    parts.uri.path().starts_with("/v3/")
}

/// The media type of the response to a request, and of its error.
pub(crate) fn media_type(parts: &Parts) -> &'static str {
    let accepts = |wanted: &str| accepted(parts).any(|one| one.eq_ignore_ascii_case(wanted));
    match is_v3(parts) || (accepts(media::JSON) && !accepts(media::V2)) {
        true => media::JSON,
        false => media::V2,
    }
}

pub(crate) fn unsupported(given: &str, wanted: &str) -> ApiError {
    ApiError::new(415, format!("the Content-Type is `{}`; send {wanted}", brief(given)))
}

pub(crate) fn respond(status: StatusCode, media_type: &'static str, body: Body) -> Response {
    (status, [(CONTENT_TYPE, HeaderValue::from_static(media_type))], body).into_response()
}

pub(crate) fn no_content() -> Response {
    StatusCode::NO_CONTENT.into_response()
}

/// Adds the URL of a new resource.
pub(crate) fn located(mut response: Response, url: &str) -> Response {
    if let Ok(url) = HeaderValue::from_str(url) {
        response.headers_mut().insert(LOCATION, url);
    }
    response
}
