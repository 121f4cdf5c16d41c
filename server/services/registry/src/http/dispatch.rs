//! From an HTTP request to its route's handler, and back.

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::{ACCEPT, ALLOW, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use corelog_client::nonblocking::Caller;
use corelog_http_listener::{ApiError, Charged, LogGate, charged_body, read_body};
use corelog_metadata::acl::Operation;
use serde_json::json;

use super::call::Call;
use super::reply::{Reply, json};
use super::routes::{Action, Path, Route};
use super::{openapi, schemas, server, settings, subjects};
use crate::error::{Code, Result};
use crate::limits::BODY_BYTES;
use crate::registry::Registry;

/// The registry's routes. Each request must have a [`Caller`] among its extensions.
pub fn router(registry: Arc<Registry>) -> Router {
    Router::new().fallback(serve).with_state(registry)
}

async fn serve(State(registry): State<Arc<Registry>>, request: Request) -> Response {
    let mut media_type = negotiate(request.headers());
    let outcome = match find(request.method(), request.uri().path()) {
        Ok((route, path)) => {
            if route.action == Action::OpenApi {
                media_type = "application/json";
            }
            respond(registry, route, path, request).await
        }
        Err(refusal) => Ok(*refusal),
    };
    let mut response = outcome.unwrap_or_else(refuse);
    if response.status() != StatusCode::NO_CONTENT {
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    }
    response
}

/// The client's favourite among our media types, or else the first of those.
fn negotiate(headers: &HeaderMap) -> &'static str {
    let accepted = headers.get(ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let offers = accepted.split(',').filter_map(|offer| {
        let mut parts = offer.split(';').map(str::trim);
        let name = parts.next()?;
        let ours = openapi::MEDIA_TYPES.into_iter().find(|ours| ours.eq_ignore_ascii_case(name))?;
        let weight = parts.find_map(|part| part.strip_prefix("q=")?.parse().ok());
        Some((ours, weight.unwrap_or(1.0_f32)))
    });
    let best = offers.reduce(|best, offer| if offer.1 > best.1 { offer } else { best });
    best.map_or(openapi::MEDIA_TYPES[0], |(name, _)| name)
}

fn find(method: &Method, path: &str) -> std::result::Result<(&'static Route, Path), Box<Response>> {
    let parsed = Path::parse(path).map_err(refuse)?;
    let wanted = if method == Method::HEAD { "GET" } else { method.as_str() };
    let route = parsed.routes().find(|route| route.method == wanted);
    if let Some(route) = route {
        return Ok((route, parsed));
    }
    let allowed = Vec::from_iter(parsed.routes().map(|route| route.method)).join(", ");
    let lack = parsed.unsupported().map(|what| format!("Corelog does not support {what}."));
    if allowed.is_empty() {
        let unknown = || format!("No route {path}. /openapi.json lists the registry's routes.");
        return Err(refuse(Code::NoRoute.error(lack.unwrap_or_else(unknown))).into());
    }
    let why = lack.unwrap_or_else(|| format!("{path} takes {allowed}, not {method}."));
    let mut response = refuse(Code::WrongMethod.error(why));
    response.headers_mut().insert(ALLOW, allowed.parse().expect("names of methods"));
    Err(response.into())
}

async fn respond(
    registry: Arc<Registry>,
    route: &'static Route,
    path: Path,
    request: Request,
) -> Result<Response> {
    let (mut head, body) = request.into_parts();
    let caller = head.extensions.remove::<Caller>().expect("the listener has logged the caller in");
    let query = form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes());
    let query = query.into_owned().collect();
    let next_offset = OnceLock::new();
    let mut call =
        Call { registry, caller, route, path, query, body: Charged::default(), next_offset };
    if !route.body.is_empty() {
        call.access().require(right_to_send(route.action), &call.subject()).await?;
        call.body = read(&head.headers, body).await?;
    }
    let reply = match route.action {
        // The busiest route needs no room for the others' futures.
        Action::SchemaById => schemas::by_id(&call).await,
        _ => Box::pin(handle(&call)).await,
    };
    let bytes = call.registry.confirm(reply).await?;
    if route.action == Action::DeleteContext {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    let mut response = Response::new(charged_body(bytes)?);
    if let Some(offset) = call.next_offset.get() {
        response.headers_mut().insert(openapi::NEXT_OFFSET, HeaderValue::from(*offset));
    }
    Ok(response)
}

/// The right without which a body is not read. The handler checks what depends on the body.
fn right_to_send(action: Action) -> Operation {
    match action {
        Action::Register => Operation::Write,
        Action::SetConfig | Action::SetMode => Operation::AlterConfigs,
        _ => Operation::Describe,
    }
}

async fn read(headers: &HeaderMap, body: Body) -> Result<Charged> {
    // An unread body would make the client see a reset instead of the refusal.
    let body = read_body(body, BODY_BYTES).await?;
    let given = headers.get(CONTENT_TYPE).map(|value| String::from_utf8_lossy(value.as_bytes()));
    let Some(given) = given else { return Ok(body) };
    let name = given.split(';').next().unwrap_or_default().trim();
    let mut known = openapi::MEDIA_TYPES.into_iter().chain(["application/octet-stream"]);
    if known.any(|known| known.eq_ignore_ascii_case(name)) {
        return Ok(body);
    }
    Code::WrongMediaType.refuse(format!(
        "The Content-Type '{name}' is not supported. Use application/json or {}.",
        openapi::MEDIA_TYPES[0]
    ))
}

async fn handle(call: &Call) -> Reply {
    match call.route.action {
        Action::Root => json(json!({})),
        Action::Ready => server::ready(call).await,
        Action::OpenApi => json(openapi::document(call.registry.settings.version)),
        Action::ClusterId => server::cluster_id(call).await,
        Action::ServerVersion => Ok(server::version(call)),
        Action::Deployment => json(json!({"attributes": []})),
        Action::Types => json(["JSON", "PROTOBUF", "AVRO"]),
        Action::Schemas => schemas::list(call).await,
        Action::SchemaById => schemas::by_id(call).await,
        Action::TextById => schemas::text_by_id(call).await,
        Action::SubjectsOfId => schemas::subjects_of_id(call).await,
        Action::VersionsOfId => schemas::versions_of_id(call).await,
        Action::SchemaByGuid => schemas::by_guid(call).await,
        Action::IdsOfGuid => schemas::ids_of_guid(call).await,
        Action::Subjects => subjects::list(call).await,
        Action::LookUp => subjects::look_up(call).await,
        Action::DeleteSubject => subjects::delete_subject(call).await,
        Action::ByMetadata => subjects::by_metadata(call).await,
        Action::Versions => subjects::versions(call).await,
        Action::Register => subjects::register(call).await,
        Action::Version => subjects::version(call).await,
        Action::DeleteVersion => subjects::delete_version(call).await,
        Action::TextOfVersion => subjects::text(call).await,
        Action::ReferencedBy => subjects::referenced_by(call).await,
        Action::Test => subjects::test(call).await,
        Action::Config => settings::config(call).await,
        Action::SetConfig => settings::set_config(call).await,
        Action::DeleteConfig => settings::delete_config(call).await,
        Action::Mode => settings::mode(call).await,
        Action::SetMode => settings::set_mode(call).await,
        Action::DeleteMode => settings::delete_mode(call).await,
        Action::Contexts => settings::contexts(call).await,
        Action::DeleteContext => settings::delete_context(call).await,
        Action::HighestIds => settings::highest_ids(call).await,
        Action::Associations => json(json!([])),
    }
}

fn refuse(error: ApiError) -> Response {
    static LOG: LogGate = LogGate::new();
    let is_logged =
        [Code::TooLarge, Code::InvalidSubject, Code::Throttled, Code::Store, Code::Timeout];
    if is_logged.iter().any(|code| code.is(&error)) && LOG.opens() {
        let why = format!("{:.500}", error.message);
        tracing::warn!(code = error.code, ?why, "the schema registry refused a request");
    }
    error.into_response()
}
