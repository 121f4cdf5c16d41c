//! Turns the table of routes into a router.

mod openapi;
mod route;
mod shapes;
mod table;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::response::Response;
use axum::routing::{MethodFilter, MethodRouter, get};
use corelog_http_listener::ApiError;

use route::{Handler, Route};

use crate::call::{Call, Proxy, media_type, respond};
use crate::error::{brief, not_found};
use crate::json::Object;
use crate::media;

pub(crate) fn router() -> Router<Arc<Proxy>> {
    static DOCUMENT: LazyLock<String> =
        LazyLock::new(|| openapi::document(table::ROUTES).to_string());
    let mut paths = BTreeMap::<String, MethodRouter<Arc<Proxy>>>::new();
    for route in table::ROUTES {
        let methods = paths.remove(&route.path()).unwrap_or_default();
        paths.insert(route.path(), add(methods, route));
    }
    let document = async || respond(StatusCode::OK, media::JSON, Body::from(DOCUMENT.as_str()));
    let mut router = Router::new().route(openapi::PATH, get(document));
    for (path, methods) in paths {
        // Confluent's server ignores a slash at the end, and its manual has some.
        if path != "/" {
            router = router.route(&format!("{path}/"), methods.clone());
        }
        router = router.route(&path, methods);
    }
    router.method_not_allowed_fallback(wrong_method).fallback(no_route)
}

fn add(methods: MethodRouter<Arc<Proxy>>, route: &Route) -> MethodRouter<Arc<Proxy>> {
    let method = Method::from_bytes(route.method().as_bytes()).expect("a method");
    let (filter, handler) = (MethodFilter::try_from(method).expect("a method"), route.handler);
    methods.on(filter, move |State(proxy), request| serve(proxy, handler, request))
}

async fn serve(proxy: Arc<Proxy>, handler: Handler, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let media_type = media_type(&parts);
    let reply = match Call::new(proxy, parts, body).await {
        Ok(call) => handler(call).await,
        Err(error) => Err(error),
    };
    reply.unwrap_or_else(|error| refuse(media_type, error))
}

fn refuse(media_type: &'static str, error: ApiError) -> Response {
    let body = Object::new().with("error_code", error.code).with("message", error.message);
    respond(error.status, media_type, body.finish().into())
}

async fn wrong_method(request: Request) -> Response {
    let message = format!("this path has no {}; see the header Allow", brief(request.method()));
    refuse(media_type(&request.into_parts().0), ApiError::new(405, message))
}

async fn no_route(request: Request) -> Response {
    let message = format!("there is no {}; see {}", brief(request.uri().path()), openapi::PATH);
    refuse(media_type(&request.into_parts().0), not_found(message))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_document_has_each_route_once_and_each_schema_that_it_names() {
        assert!(router().has_routes(), "no two routes conflict");
        let document = openapi::document(table::ROUTES);
        let paths = document["paths"].as_object().expect("paths");
        let operations =
            paths.values().flat_map(|path| path.as_object().expect("methods").values());
        assert_eq!(operations.count(), table::ROUTES.len() + 1);
        let mut ids = BTreeSet::new();
        for route in table::ROUTES {
            let operation = &paths[&route.path()][route.method().to_ascii_lowercase()];
            assert!(ids.insert(operation["operationId"].as_str()), "{}", route.line);
            let parameters = operation["parameters"].as_array().expect(route.line);
            let in_path = parameters.iter().filter(|parameter| parameter["in"] == "path");
            assert_eq!(in_path.count(), route.path().matches('{').count(), "{}", route.line);
        }
        let text = document.to_string();
        for reference in text.split("#/components/schemas/").skip(1) {
            let name = reference.split('"').next().expect("a name");
            assert!(document["components"]["schemas"][name].is_object(), "{name}");
        }
    }
}
